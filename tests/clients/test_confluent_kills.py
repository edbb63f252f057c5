"""librdkafka writes, reads and administers while its node is killed and started again."""

import time
from collections.abc import Callable
from contextlib import closing
from itertools import islice
from typing import NamedTuple

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewTopic, ResourceType
from kafka import KafkaConsumer
from kafka import TopicPartition as KafkaPythonPartition
from kafka.record import MemoryRecords

from harness.load import QUIET, TIMEOUT_S, Load, create_topic, read_back
from harness.node import Node
from harness.polling import poll

MakeNode = Callable[..., Node]
# In the order of their ids in a batch's attributes.
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")


class Record(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes]]
    timestamp: int


def varied_records(count: int) -> list[Record]:
    """Records with null, empty and binary keys and values, and up to three headers."""
    first_ms = int(time.time() * 1000) - 3_600_000
    records = []
    for number in range(count):
        key = {0: None, 1: b""}.get(number % 7, b"key-%d" % number)
        value = {0: None, 1: b""}.get(number % 11, bytes(index * number % 256 for index in range(number * 37 % 2000)))
        headers = [(f"header-{index}", bytes([index]) * (number * index % 50)) for index in range(number % 4)]
        records.append(Record(key, value, headers, first_ms + 7 * number))
    return records


def settings(node: Node) -> dict[str, object]:
    return {"bootstrap.servers": node.address, "reconnect.backoff.ms": 10, **QUIET}


def make_producer(node: Node, delivered: list[Message], config: dict[str, object]) -> Producer:
    def on_delivery(error: KafkaError | None, message: Message) -> None:
        assert error is None
        delivered.append(message)

    return Producer(settings(node) | {"on_delivery": on_delivery} | config)


def make_consumer(node: Node, reset: str = "error") -> closing[Consumer]:
    return closing(Consumer(settings(node) | {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": reset}))


def consume(consumer: Consumer, count: int) -> list[Message]:
    messages = consumer.consume(count, TIMEOUT_S)
    assert [message.error() for message in messages] == [None] * count
    return messages


def read_with_librdkafka(node: Node, topic: str, count: int) -> list[tuple[int, Record]]:
    with make_consumer(node) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        return [(it.offset(), Record(it.key(), it.value(), it.headers() or [], it.timestamp()[1])) for it in consume(consumer, count)]


def read_with_kafka_python(node: Node, topic: str, count: int, partition: int = 0) -> list[tuple[int, Record]]:
    with closing(KafkaConsumer(bootstrap_servers=node.address, consumer_timeout_ms=TIMEOUT_S * 1000)) as consumer:
        consumer.assign([KafkaPythonPartition(topic, partition)])
        consumer.seek_to_beginning()
        return [(it.offset, Record(it.key, it.value, it.headers, it.timestamp)) for it in islice(consumer, count)]


def stored_codecs(node: Node, topic: str) -> set[str]:
    batches = MemoryRecords((node.data / f"{topic}-0" / f"{0:020}.log").read_bytes())
    return {CODECS[batch.compression_type] for batch in iter(batches.next_batch, None)}


def test_two_clients_read_every_codec_before_and_after_a_kill(make_node: MakeNode) -> None:
    node = make_node().start()
    records = varied_records(600)
    for codec in CODECS:
        create_topic(node.address, codec, 1)
        delivered: list[Message] = []
        producer = make_producer(node, delivered, {"compression.type": codec})
        producer.list_topics(codec, TIMEOUT_S)
        for record in records:
            producer.produce(codec, partition=0, **record._asdict())
        assert producer.flush(TIMEOUT_S) == 0
        assert [message.offset() for message in delivered] == list(range(len(records)))

    def check() -> None:
        for codec in CODECS:
            for read in (read_with_librdkafka, read_with_kafka_python):
                assert read(node, codec, len(records)) == list(enumerate(records)), f"{codec}: {read.__name__}"

    check()
    node.restart_after_kill()
    check()
    assert node.stop() == 0
    for codec in CODECS:
        # librdkafka does not compress a batch that would get no smaller.
        assert stored_codecs(node, codec) in ({codec}, {codec, "none"})


def test_an_idempotent_producer_and_a_live_consumer_see_each_record_once_across_kills(make_node: MakeNode) -> None:
    """Batches are in flight at each kill, some of them written but not acknowledged. The producer sends them all again."""
    node = make_node().start()
    create_topic(node.address, "once", 1)
    expected = [(number, b"record %d %s" % (number, b"x" * (number % 100))) for number in range(20_000)]
    delivered: list[Message] = []
    producer = make_producer(node, delivered, {"enable.idempotence": True, "batch.num.messages": 50, "linger.ms": 1})
    with make_consumer(node) as consumer:
        consumer.assign([TopicPartition("once", 0, 0)])
        read: list[Message] = []
        for start in range(0, len(expected), 5000):
            for _, value in expected[start : start + 5000]:
                producer.produce("once", value, partition=0)
            read += consume(consumer, start + 500 - len(read))
            node.restart_after_kill()
        assert producer.flush(TIMEOUT_S) == 0
        read += consume(consumer, len(expected) - len(read))
        assert consumer.get_watermark_offsets(TopicPartition("once", 0), TIMEOUT_S) == (0, len(expected))
    for messages in (delivered, read):
        assert [(message.offset(), message.value()) for message in messages] == expected
    assert [(offset, record.value) for offset, record in read_with_kafka_python(node, "once", len(expected))] == expected


def test_keyed_records_keep_their_order_in_many_partitions_across_a_kill(make_node: MakeNode) -> None:
    partitions = 200
    node = make_node().start()
    create_topic(node.address, "wide", partitions)
    delivered: list[Message] = []
    producer = make_producer(node, delivered, {"enable.idempotence": True, "linger.ms": 20})
    for number in range(20_000):
        producer.produce("wide", str(number), f"key-{number % 3000}")
    assert producer.flush(TIMEOUT_S) == 0
    logs: dict[int, list[tuple[int, bytes]]] = {}
    for message in sorted(delivered, key=lambda message: int(message.value())):
        log = logs.setdefault(message.partition(), [])
        assert message.offset() == len(log)
        log.append((message.offset(), message.value()))
    assert (len(logs), len(delivered)) == (partitions, 20_000)
    written = {(partition, offset): value.decode() for partition, log in logs.items() for offset, value in log}
    assert read_back(node.address, "wide", partitions) == written
    node.restart_after_kill()
    assert read_back(node.address, "wide", partitions) == written
    for partition in (0, 77, partitions - 1):
        read = read_with_kafka_python(node, "wide", len(logs[partition]), partition)
        assert [(offset, record.value) for offset, record in read] == logs[partition]


def test_a_member_resumes_at_the_committed_offsets_after_a_kill(make_node: MakeNode) -> None:
    node = make_node(group_initial_rebalance_delay_ms=0, offsets_topic_num_partitions=4).start()
    create_topic(node.address, "t", 6)
    load = Load(node.address)
    load.write_all(["t"], 6, 20)
    with make_consumer(node, "earliest") as first:
        first.subscribe(["t"])
        consume(first, 120)
        first.commit(offsets=[TopicPartition("t", index, index, "note") for index in range(6)], asynchronous=False)
    node.restart_after_kill()
    expected = {(partition, offset): value for (_, partition, offset), value in load.acked.items() if offset >= partition}
    with make_consumer(node) as second:
        second.subscribe(["t"])
        assert {(it.partition(), it.offset()): it.value().decode() for it in consume(second, len(expected))} == expected
        committed = second.committed([TopicPartition("t", index) for index in range(6)], TIMEOUT_S)
        assert [(it.offset, it.metadata) for it in committed] == [(index, "note") for index in range(6)]


@pytest.mark.filterwarnings("ignore:alter_configs has been deprecated")
def test_alter_configs_replaces_a_topics_configuration_durably(make_node: MakeNode) -> None:
    node = make_node(node_id=1, log_retention_ms=7_200_000).start()
    admin = AdminClient(settings(node))
    admin.create_topics([NewTopic("t", 1, 1, config={"max.message.bytes": "1234"})])["t"].result(TIMEOUT_S)

    def alter(config: dict[str, str]) -> None:
        resource = ConfigResource(ResourceType.TOPIC, "t", set_config=config)
        admin.alter_configs([resource])[resource].result(TIMEOUT_S)

    def check() -> None:
        resources = [ConfigResource(ResourceType.TOPIC, "t"), ConfigResource(ResourceType.BROKER, "1")]
        described = admin.describe_configs(resources)
        topic, broker = (described[resource].result(TIMEOUT_S) for resource in resources)
        found = {name: (entry.value, ConfigSource(entry.source)) for name, entry in topic.items()}
        assert found["retention.bytes"] == ("5555555", ConfigSource.DYNAMIC_TOPIC_CONFIG)
        assert found["max.message.bytes"] == ("1048588", ConfigSource.DEFAULT_CONFIG)
        assert found["retention.ms"] == ("7200000", ConfigSource.STATIC_BROKER_CONFIG)
        assert broker["node.id"].is_read_only and broker["node.id"].value == "1"

    alter({"retention.bytes": "5555555"})
    with pytest.raises(KafkaException, match="INVALID_CONFIG"):
        alter({"retention.ms": "soon"})
    check()
    node.restart_after_kill()
    poll("the client has reconnected", lambda: admin.list_topics(timeout=TIMEOUT_S), TIMEOUT_S, ignoring=(KafkaException,))
    check()
