"""Settings do what the tools say of them, and none that is altered at run time locks the administrator out."""

import json
import os
import re
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.certificates import Authority
from harness.cluster import WAIT_S, DohleCluster
from harness.node import Node, dohle
from harness.ports import free_port
from harness.timings import STABLE_LEADERS

CLUSTER = STABLE_LEADERS


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    node = Node(tmp_path)
    yield node
    node.kill()


def alter(address: str, *arguments: str) -> None:
    dohle("configs", "--bootstrap-server", address, "--alter", *arguments)


def test_a_replicated_topic_shows_the_flush_policy_in_force(cluster: DohleCluster) -> None:
    cluster.create("single", assignment=[[1]], min_insync_replicas=1)
    cluster.create("replicated")
    cluster.create("unsynced", flush_policy="os")
    member, metrics = cluster.members[1], f"127.0.0.1:{free_port()}"
    member.stop()
    cluster.write_properties(member, metrics_listener=metrics)
    cluster.recover()
    with urllib.request.urlopen(f"http://{metrics}/metrics") as response:
        page = response.read().decode()
    for topic, policy in (("single", "commit"), ("replicated", "commit"), ("unsynced", "os")):
        assert f"flush.policy={policy}" in dohle("topics", "--bootstrap-server", member.address, "--describe", "--topic", topic).stdout
        assert f'dohle_flush_policy{{topic="{topic}",policy="{policy}"}} 1' in page


@pytest.mark.parametrize(("side", "policy"), [("leader", "os"), ("follower", "os"), ("follower", "commit")])
def test_a_throttle_holds_back_a_new_replica_until_it_is_removed(cluster: DohleCluster, tmp_path: Path, side: str, policy: str) -> None:
    topic, leader, broker = f"{side}-throttled-{policy}", cluster.members[1], "1" if side == "leader" else "3"
    cluster.create(topic, assignment=[[1, 2]], flush_policy=policy, **{f"{side}.replication.throttled.replicas": f"0:{broker}"})
    alter(leader.address, "--broker", broker, "--add-config", f"{side}.replication.throttled.rate=1")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"})
    for _ in range(40):
        producer.produce(topic, os.urandom(100_000))
    assert producer.flush(WAIT_S) == 0, "the in-sync follower is not held back"

    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": [1, 2, 3]}]}))
    dohle("reassign-partitions", "--bootstrap-server", leader.address, "--execute", "--reassignment-json-file", str(plan))
    cluster.wait("the new replica exists", (cluster.members[3].data / f"{topic}-0").exists)
    time.sleep(1.5)  # Nothing is to happen, so there is no event to wait for.
    assert cluster.partitions(topic, [1])[0].isr == {1, 2}

    alter(leader.address, "--broker", broker, "--delete-config", f"{side}.replication.throttled.rate")
    cluster.wait_in_sync(topic)
    cluster.check_identical(topic)


def test_limits_that_admit_nobody_are_refused(node: Node) -> None:
    node.start()
    for setting in ("max.connections=0", "max.connection.creation.rate=0", "max.connections.per.ip=0,max.connections.per.ip.overrides=[]"):
        refused = dohle("configs", "--bootstrap-server", node.address, "--alter", "--broker-defaults", "--add-config", setting, check=False)
        assert refused.returncode == 1 and re.search("at least 1|zero only if", refused.stderr), refused.stderr


@pytest.mark.parametrize(
    ("entity", "settings"),
    [
        ("--broker-defaults", "max.connections=1"),
        ("--broker-defaults", "max.connections.per.ip=1"),
        ("--broker-defaults", "max.connections.per.ip.overrides=[127.0.0.1:0]"),
        ("--broker-defaults", "max.connections.per.ip=0,max.connections.per.ip.overrides=[127.0.0.9:5]"),
        ("--broker-defaults", "max.connection.creation.rate=1"),
        ("--broker-defaults", "message.max.bytes=0,min.insync.replicas=2147483647,producer.id.expiration.ms=1,log.cleaner.backoff.ms=0"),
        ("--broker-defaults", "log.cleaner.threads=2147483647,log.cleaner.dedupe.buffer.size=9223372036854775807"),
        ("--user-defaults", "request_percentage=1e-300,controller_mutation_rate=1e-300,producer_byte_rate=1,consumer_byte_rate=1"),
        ("--ip-defaults", "connection_creation_rate=1"),
    ],
)
def test_an_extreme_setting_can_be_undone_after_a_restart(node: Node, entity: str, settings: str) -> None:
    alter(node.start().address, entity, "--add-config", settings)
    node.restart_after_kill()
    alter(node.address, entity, "--delete-config", ",".join(setting.partition("=")[0] for setting in settings.split(",")))


def test_a_certificate_for_the_name_of_the_listener_is_enough(node: Node, tmp_path: Path) -> None:
    authority, address = Authority(tmp_path), f"localhost:{free_port()}"
    keystore = authority.sign("broker", "DNS:localhost")
    node.settings = {"listeners": f"PLAINTEXT://{node.address},SSL://{address}", "ssl.keystore.location": keystore}
    node.start()
    client = tmp_path / "client.properties"
    client.write_text(f"security.protocol=SSL\nssl.truststore.location={authority.path}\n")
    assert "Created" in dohle("topics", "--bootstrap-server", address, "--command-config", str(client), "--create", "--topic", "t").stdout


def test_variables_of_kafkas_image_are_named_as_ignored(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_NODE_ID", "7")
    monkeypatch.setenv("KAFKA_PORT", "tcp://127.0.0.1:1")
    said = node.start().log()
    assert "starts as node 1" in said and "ignored: KAFKA_NODE_ID." in said, said
