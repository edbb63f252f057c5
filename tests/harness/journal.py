"""Writes records that are durable only through the journal of their log directory."""

import pathlib

from confluent_kafka import KafkaError, Producer

from harness.node import dohle
from harness.polling import poll

JOURNAL = "dohle.journal"
FENCE = "version=unreplayed-dohle-journal"
# Fits the tests' disks, and is created after a few syncs.
SMALL_JOURNAL_BYTES = 1 << 20


class JournaledTopic:
    """A new topic on a node with a small journal. `values` are the acknowledged ones, sorted."""

    def __init__(self, address: str, name: str = "journaled", partitions: int = 1) -> None:
        dohle("topics", "--bootstrap-server", address, "--create", "--topic", name, "--partitions", str(partitions))
        self.name, self.partitions = name, partitions
        self.producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "linger.ms": 0, "log_level": 0})
        self.values: list[str] = []

    def write(self) -> None:
        """One record to each partition."""
        errors: list[KafkaError | None] = []
        for partition in range(self.partitions):
            self.values.append(f"{len(self.values):06}")
            self.producer.produce(self.name, self.values[-1], partition=partition, on_delivery=lambda error, _: errors.append(error))
        assert self.producer.flush(60) == 0 and not any(errors), errors

    def write_until_journaled(self, data: pathlib.Path) -> None:
        """Afterwards the latest record of the last partition is in the journal of the log directory `data`."""

        def is_journaled() -> bool:
            self.write()
            return self.values[-1].encode() in (data / JOURNAL).read_bytes()

        poll("a record is in the journal", is_journaled, 60, ignoring=(FileNotFoundError,))

    def tear_last_record(self, data: pathlib.Path) -> pathlib.Path:
        """Does to the segment of a killed node what a power failure could do. Returns the segment."""
        segment = data / f"{self.name}-{self.partitions - 1}" / f"{0:020}.log"
        segment.write_bytes(segment.read_bytes()[:-10])
        return segment
