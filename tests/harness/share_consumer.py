"""librdkafka's share consumer, in a group that is named like its topic."""

from collections.abc import Iterable

from confluent_kafka import Message, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from harness.polling import poll

TIMEOUT_S = 60


def join(address: str, topic: str, **config: object) -> ShareConsumer:
    settings = {"bootstrap.servers": address, "group.id": topic, "fetch.wait.max.ms": 100}
    member = ShareConsumer(settings | {key.replace("_", "."): value for key, value in config.items()})
    member.subscribe([topic])
    return member


def configure_group(address: str, group: str, config: dict[str, str] | None = None) -> None:
    """The group starts at the first record."""
    values = {"share.auto.offset.reset": "earliest"} | (config or {})
    entries = [ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET) for name, value in values.items()]
    admin = AdminClient({"bootstrap.servers": address})
    for future in admin.incremental_alter_configs([ConfigResource(ResourceType.GROUP, group, incremental_configs=entries)]).values():
        future.result(TIMEOUT_S)


def produce(address: str, topic: str, values: Iterable[object], batch_records: int = 1000) -> None:
    producer = Producer({"bootstrap.servers": address, "batch.num.messages": batch_records, "enable.idempotence": True})
    for value in values:
        producer.produce(topic, str(value).encode(), partition=0)
    assert producer.flush(TIMEOUT_S) == 0


def receive(member: ShareConsumer) -> list[Message]:
    messages = poll("records arrive", lambda: list(member.poll(0.2)), TIMEOUT_S, pause_s=0)
    assert [message.error() for message in messages] == [None] * len(messages)
    return messages


def commit(member: ShareConsumer) -> None:
    assert set(member.commit_sync(TIMEOUT_S).values()) <= {None}
