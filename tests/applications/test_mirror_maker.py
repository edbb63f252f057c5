"""MirrorMaker 2 in dedicated mode, exactly once, between the server under test and a real Apache Kafka."""

import pathlib
import re

import pytest
from confluent_kafka import Consumer, Message, Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ConfigSource

from connect import FAST_START, RELEASE, write_properties
from harness.kafka import Kafka
from harness.load import QUIET
from harness.node import Node
from harness.offsets import committed_offsets
from harness.ports import free_port
from jvm import WAIT_S, Launch, wait_until
from topics import Record, Topic, batch, by_key, decode

pytestmark = pytest.mark.long

PARTITIONS = 3


def settings(source: Topic, target: Topic, group: str) -> dict[str, object]:
    intervals = ("refresh.topics", "refresh.groups", "sync.topic.configs", "sync.group.offsets", "emit.checkpoints")
    internal_topics = ("checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "config.storage", "offset.storage", "status.storage")
    return {
        "clusters": "source, target",
        "source.bootstrap.servers": source.address,
        "target.bootstrap.servers": target.address,
        "source->target.enabled": "true",
        "topics": re.sub(r"\W", ".", source.name),
        "groups": re.sub(r"\W", ".", group),
        "target.exactly.once.source.support": "enabled",
        "dedicated.mode.enable.internal.rest": "true",
        "listeners": f"http://127.0.0.1:{free_port()}",
        "source.consumer.isolation.level": "read_committed",
        "sync.group.offsets.enabled": "true",
        # Offsets are translated exactly, not to within 100 records.
        "offset.lag.max": 0,
        "offset.flush.interval.ms": 1000,
        "replication.factor": 1,
        **{f"{name}.replication.factor": 1 for name in internal_topics},
        **{f"{name}.interval.seconds": 2 for name in intervals},
        **FAST_START,
    }


def write_transaction(topic: Topic, records: list[Record], commit: bool) -> list[Record]:
    producer = Producer({"bootstrap.servers": topic.address, "transactional.id": topic.name, **QUIET})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    for number, (key, value) in enumerate(records):
        producer.produce(topic.name, value, key, int(key[1:]) % topic.partitions, headers={"number": str(number)})
    assert producer.flush(WAIT_S) == 0
    (producer.commit_transaction if commit else producer.abort_transaction)(WAIT_S)
    return records


def consume(topic: Topic, group: str, last: list[Record]) -> list[Record]:
    """What a member of the group gets until it has seen all of `last`. It then commits its position and leaves."""
    member = Consumer({"bootstrap.servers": topic.address, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    records: list[Record] = []

    def poll() -> bool:
        records.extend(decode(message) for message in member.consume(1000, 0.1) if not message.error())
        return set(last) <= set(records)

    try:
        member.subscribe([topic.name])
        wait_until(f"{group} has read {topic.name}", poll)
        member.commit(asynchronous=False)
    finally:
        member.close()
    return by_key(records)


def set_retention(topic: Topic, milliseconds: str) -> None:
    admin = AdminClient({"bootstrap.servers": topic.address})
    entry = ConfigEntry("retention.ms", milliseconds, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("topic", topic.name, incremental_configs=[entry])
    admin.incremental_alter_configs([resource])[resource].result(WAIT_S)


def overrides(topic: Topic) -> dict[str, str]:
    """The settings of the topic itself, without those that it inherits."""
    admin, resource = AdminClient({"bootstrap.servers": topic.address}), ConfigResource("topic", topic.name)
    entries = admin.describe_configs([resource])[resource].result(WAIT_S)
    return {name: entry.value for name, entry in entries.items() if entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG.value}


def group_offsets(topic: Topic, group: str) -> dict[int, int]:
    return committed_offsets(topic.address, group, topic.name, topic.partitions)


def contents(messages: list[Message]) -> list[tuple]:
    """All that is mirrored of each record, in the order of its partition."""
    ordered = sorted(messages, key=lambda message: (message.partition(), message.offset()))
    return [(message.partition(), *decode(message), message.timestamp(), message.headers()) for message in ordered]


@pytest.mark.parametrize("direction", ["from-kafka", "to-kafka"])
def test_records_configs_and_group_offsets(
    launch: Launch, server: Node, kafka: Kafka, topic: str, tmp_path: pathlib.Path, direction: str
) -> None:
    origin, destination = (kafka, server) if direction == "from-kafka" else (server, kafka)
    source = Topic(origin.address, topic, PARTITIONS).create()
    target = Topic(destination.address, f"source.{topic}", PARTITIONS)
    group = f"group-of-{topic}"
    set_retention(source, "86400000")
    # The aborted records are not mirrored, so the two clusters give the others different offsets.
    write_transaction(source, batch("aborted"), commit=False)
    consumed = write_transaction(source, batch("transactional"), commit=True) + source.write(batch("plain"))
    assert consume(source, group, consumed) == by_key(consumed)

    properties = write_properties(tmp_path / "mirror.properties", settings(source, target, group))
    mirror = launch("mirror", RELEASE, "org.apache.kafka.connect.mirror.MirrorMaker", properties)
    target.assert_committed(consumed, mirror)
    assert overrides(target) == {"retention.ms": "86400000"}

    translated = {message.partition(): message.offset() + 1 for message in target.messages()}
    assert translated != group_offsets(source, group)
    wait_until(f"the group has the offsets {translated}", lambda: group_offsets(target, group) == translated, mirror)

    set_retention(source, "172800000")
    wait_until("the new retention is mirrored", lambda: overrides(target) == {"retention.ms": "172800000"}, mirror)
    unread = source.write(batch("unread"))
    target.assert_committed(consumed + unread, mirror)
    assert contents(target.messages()) == contents(source.messages())

    mirror.kill()
    assert consume(target, group, unread) == by_key(unread)
