"""Quotas, set by Kafka's tool and by ours, under real clients. Only lower bounds of time are asserted."""

import contextlib
import re
import time

import pytest
import requests
from confluent_kafka import Consumer, Producer, TopicPartition
from kafka import KafkaProducer

from harness import kafka as apache
from harness.cluster import DohleCluster
from harness.kafka_python import standalone_consumer
from harness.node import Node, dohle
from harness.ports import free_port

RATE = 50_000
# Each is a batch of its own, and takes a second.
VALUES = [bytes([number]) * RATE for number in range(4)]


def configs(server, line, **options):
    return dohle("configs", "--bootstrap-server", server.address, *line.split(), **options)


def topics(server, line, **options):
    return dohle("topics", "--bootstrap-server", server.address, *line.split(), **options)


@contextlib.contextmanager
def at_least(seconds):
    begun = time.monotonic()
    yield
    assert time.monotonic() - begun >= seconds


def held_to_the_rate():
    """The first value is the burst, and the last is answered before it is paid for."""
    return at_least(len(VALUES) - 2)


@pytest.fixture(scope="module")
def limited(tmp_path_factory):
    node = Node(tmp_path_factory.mktemp("limited"), metrics_listener=f"127.0.0.1:{free_port()}").start()
    try:
        configs(node, f"--alter --client-defaults --add-config producer_byte_rate={RATE},consumer_byte_rate={RATE}")
        yield node
    finally:
        node.kill()


def test_kafkas_tool_and_ours_agree(limited):
    def theirs(line):
        return apache.tool("ConfigCommand", "--bootstrap-server", limited.address, *line.split()).stdout

    pair = "--entity-type users --entity-name alice --entity-type clients --entity-default"
    address = "--entity-type ips --entity-name 127.0.0.9"
    for entity, key, shown in [
        (pair, "producer_byte_rate", "user-principal 'alice', the default client-id"),
        (address, "connection_creation_rate", "ip '127.0.0.9'"),
    ]:
        done = theirs(f"--alter {entity} --add-config {key}=10485760")
        assert f"quotas of {shown} altered: {key}=10485760, by client " in limited.log()
        describe = f"--describe {entity}"
        assert configs(limited, describe).stdout == theirs(describe) == f"Quota configs for {shown} are {key}=1.048576E7\n"
        assert configs(limited, f"--alter {entity} --delete-config {key}").stdout == done
        assert configs(limited, describe).stdout == ""
    configs(limited, "--alter --user bob --add-config request_percentage=0.5")
    assert configs(limited, "--describe --user bob").stdout == "Quota configs for user-principal 'bob' are request_percentage=0.5\n"


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("--client c --add-config producer_byte_rate=1MB", "a number without a unit"),
        ("--client c --add-config producer_byte_rate=-1", "greater than 0"),
        ("--client c --delete-config producer_rate", "Valid quotas: producer_byte_rate"),
        ("--ip localhost --add-config connection_creation_rate=1", "not a valid IP address"),
        ("--user u --add-config producer_byte_rate=1,SCRAM-SHA-256=[password=p]", "both quota and SCRAM"),
        ("--entity-type clients --add-config producer_byte_rate=1", "--entity-default must be specified"),
    ],
)
def test_a_wrong_quota_is_explained(limited, line, said):
    refused = configs(limited, f"--alter {line}", check=False)
    assert refused.returncode == 1 and said in refused.stderr


def test_the_java_producer_is_told_to_wait(limited, topic):
    topics(limited, f"--create --topic {topic}")
    shown = apache.tool(
        "ProducerPerformance", "--topic", topic, "--num-records", 1, "--record-size", 19 * RATE, "--throughput", -1, "--print-metrics",
        "--producer-props", f"bootstrap.servers={limited.address}", "client.id=java",
    ).stdout  # fmt: skip
    assert 0 < float(re.search(r"produce-throttle-time-max\S*\s*: ([\d.]+)", shown)[1]) < 19_000
    metrics = requests.get(f"http://{limited.settings['metrics_listener']}/metrics", timeout=60).text
    assert float(re.search(r'dohle_throttle_seconds_total\{quota="producer_byte_rate"\} (\S+)', metrics)[1]) >= 18


def test_librdkafka_is_slowed_down_and_loses_nothing(limited, topic):
    topics(limited, f"--create --topic {topic} --partitions 1")
    told = []
    settings = {"bootstrap.servers": limited.address, "client.id": "librdkafka", "throttle_cb": told.append}
    producer = Producer({**settings, "batch.num.messages": 1})
    with held_to_the_rate():
        for value in VALUES:
            producer.produce(topic, value)
        assert producer.flush(90) == 0
    with contextlib.closing(Consumer({**settings, "group.id": topic, "enable.auto.commit": False})) as consumer, held_to_the_rate():
        consumer.assign([TopicPartition(topic, 0, 0)])
        assert [message.value() for message in consumer.consume(len(VALUES), 90)] == VALUES
    assert any(event.throttle_time > 0 for event in told)


def test_kafka_python_is_slowed_down_and_loses_nothing(limited, topic):
    topics(limited, f"--create --topic {topic} --partitions 1")
    settings = {"bootstrap_servers": limited.address, "client_id": "python"}
    with contextlib.closing(KafkaProducer(**settings)) as producer, held_to_the_rate():
        assert [producer.send(topic, value).get(90).offset for value in VALUES] == list(range(len(VALUES)))
    with held_to_the_rate():
        consumer = standalone_consumer(topic, **settings, consumer_timeout_ms=90_000)
        assert [next(consumer).value for _ in VALUES] == VALUES
    consumer.close()


def test_our_tool_waits_for_its_mutation_quota(make_node):
    node = make_node(controller_quota_window_num=1).start()
    configs(node, "--alter --user-defaults --add-config controller_mutation_rate=2")
    with at_least(3):
        for line in ("--create --topic a --partitions 4", "--create --topic b --partitions 2", "--alter --topic b --partitions 4"):
            topics(node, line)
        topics(node, "--delete --topic a")
    assert topics(node, "--list").stdout == "b\n"


def test_followers_are_free_and_the_controller_counts_for_all_brokers(tmp_path):
    cluster = DohleCluster(tmp_path, brokers=2, controllers=1, default_replication_factor=2)
    try:
        cluster.start()
        first, second = cluster.members.values()
        cluster.create("copied", replicas=2)
        for broker in (first, second):
            configs(broker, "--alter --user-defaults --add-config consumer_byte_rate=1,controller_mutation_rate=0.001")
        # Each is acknowledged only when the follower has fetched again.
        for _ in range(3):
            cluster.write("copied", b"x" * 1000)
        topics(first, "--create --topic a")
        refused = topics(second, "--create --topic b", check=False)
        assert "throttling quota has been exceeded" in refused.stdout + refused.stderr
    finally:
        cluster.kill()
