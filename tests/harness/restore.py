"""Fills a store with records and backups, and runs `dohle restore` on it."""

import collections
import pathlib
import re
import subprocess
import time
from collections.abc import Callable, Iterable

from confluent_kafka import Consumer, TopicPartition

from harness import cluster_view, tiered
from harness.node import Node, dohle
from harness.tiered import LATEST, LATEST_TIERED, Partition, wait

NODE = tiered.NODE | {"remote.log.backup.interval.ms": 200, "offsets.topic.num.partitions": 2, "transaction.state.log.num.partitions": 2}
# Markers are years newer than the records, which must not close a segment.
NEVER_MS = 1 << 50
MakeNode = Callable[..., Node]


def in_directory(directory: pathlib.Path) -> dict[str, object]:
    return NODE | {"remote.log.storage.url": f"file://{directory}"}


def files(directory: pathlib.Path) -> list[str]:
    return [str(path) for path in directory.rglob("*") if "#" not in path.name]


def wait_for_backup(names: Callable[[], Iterable[str]], brokers: int = 1, after_ms: int = 0) -> None:
    """A report is named after the time at which its backup ended. So only the second one is sure to have begun after this call."""
    since_ms = time.time() * 1000 + after_ms

    def reported() -> bool:
        reports = [found for name in names() if (found := re.search(r"backup/progress/[^/]+/(\d+)/(\d+)$", name))]
        counts = collections.Counter(found[1] for found in reports if int(found[2]) > since_ms)
        return sum(count >= 2 for count in counts.values()) == brokers

    wait("each broker has made a backup", reported)


def restore(node: Node, *options: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    settings = [word for key, value in node.settings.items() for word in ("--set", f"{key}={value}")]
    finished: subprocess.CompletedProcess[str] = dohle("restore", "--data-dir", str(node.data), *settings, *options, check=check)
    return finished


def row(report: str, partition: str) -> list[str]:
    """Start, end, lost offsets and aborted transactions."""
    (cells,) = [line.split() for line in report.splitlines() if line.startswith(f"{partition} ")]
    return [cells[1], cells[2], cells[4], cells[5]]


def commit(address: str, group: str, topic: str, offset: int) -> None:
    consumer = Consumer(cluster_view.client_settings(address) | {"group.id": group})
    wait("the offset is committed", lambda: consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False))
    consumer.close()


def fill(partition: Partition, first: int, count: int) -> None:
    """Leaves the last record in the active segment, and waits until the others are in the store."""
    partition.write(range(first, first + count))
    wait("the closed segments are uploaded", lambda: partition.offset(LATEST_TIERED) == partition.offset(LATEST) - 2)
