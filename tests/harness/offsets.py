"""A group's committed offsets, also while its coordinator moves.

A consumer fetches them, because librdkafka's admin client crashes if OffsetFetch returns NOT_COORDINATOR (librdkafka issue 5040)."""

import time
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, TopicPartition

from harness.polling import back_off

TIMEOUT_S = 60


def committed_offsets(address: str, group: str, topic: str, partitions: int) -> dict[int, int]:
    """By partition. Partitions without an offset are left out."""
    settings = {"bootstrap.servers": address, "group.id": group, "enable.auto.commit": False, "log_level": 0}
    begin = time.monotonic()
    with closing(Consumer(settings)) as consumer:
        while True:
            try:
                found = consumer.committed([TopicPartition(topic, index) for index in range(partitions)], TIMEOUT_S)
                return {it.partition: it.offset for it in found if it.offset >= 0}
            except KafkaException:
                if time.monotonic() - begin > TIMEOUT_S:
                    raise
                back_off(begin)
