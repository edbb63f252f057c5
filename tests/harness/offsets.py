"""A group's committed offsets, also while its coordinator moves.

A consumer fetches them, because librdkafka's admin client crashes if OffsetFetch returns NOT_COORDINATOR (librdkafka issue 5040)."""

from contextlib import closing

from confluent_kafka import Consumer, KafkaException, TopicPartition

from harness.polling import poll

TIMEOUT_S = 60


def committed_offsets(address: str, group: str, topic: str, partitions: int) -> dict[int, int]:
    """By partition. Partitions without an offset are left out."""
    settings = {"bootstrap.servers": address, "group.id": group, "enable.auto.commit": False, "log_level": 0}
    wanted = [TopicPartition(topic, index) for index in range(partitions)]
    with closing(Consumer(settings)) as consumer:
        found = poll(f"the offsets of {group}", lambda: consumer.committed(wanted, TIMEOUT_S), TIMEOUT_S, ignoring=(KafkaException,))
    return {it.partition: it.offset for it in found if it.offset >= 0}
