"""Background I/O is charged to its log directory's budget, which shrinks while syncs are slow."""

import json
import os
import pathlib
import subprocess
import threading
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

from harness.node import Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.traced import Injected

RECORDS, RECORD_BYTES = 32, 256 << 10
BACKLOG_BYTES = RECORDS * RECORD_BYTES
WAIT_S = 60
SPENT, LIMIT = "dohle_background_io_bytes_total", "dohle_background_io_limit_bytes_per_second"


class Backlog:
    """A node with a topic `old` that is only in files."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.port, self.directories = free_port(), [folder / "a", folder / "b"]
        self.node = Node(
            folder,
            log_dirs=",".join(map(str, self.directories)),
            metrics_listener=f"127.0.0.1:{self.port}",
            log_background_io_min_bytes_per_second=1 << 20,
            log_cleaner_backoff_ms=10,
            # So that every sync is an fdatasync.
            log_journal_enable="false",
        )

    def tool(self, name: str, *arguments: object) -> None:
        dohle(name, "--bootstrap-server", self.node.address, *arguments)

    def configure(self, setting: str) -> None:
        self.tool("configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", setting)

    def metric(self, name: str) -> float:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/metrics", timeout=WAIT_S) as page:
            return next(float(line.split()[1]) for line in page.read().decode().splitlines() if line.startswith(f"{name} "))

    def read(self, is_cold: bool) -> None:
        for path in self.node.folder.glob("*/old-0/*.log") if is_cold else []:
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        command = ["kcat", "-C", "-q", "-b", self.node.address, "-t", "old", "-c", str(RECORDS), "-f", "%k\n"]
        keys = subprocess.run(command, capture_output=True, check=True, timeout=120).stdout.split()
        assert list(map(int, keys)) == list(range(RECORDS))


@pytest.fixture
def backlog(tmp_path: pathlib.Path) -> Iterator[Backlog]:
    made = Backlog(tmp_path)
    try:
        made.node.start()
        made.tool("topics", "--create", "--topic", "old", "--config", f"segment.bytes={2 << 20}")
        with Producer({"bootstrap.servers": made.node.address, "enable.idempotence": True}) as producer:
            for number in range(RECORDS):
                producer.produce("old", bytes(RECORD_BYTES), str(number))
        made.node.restart_after_kill()
        yield made
    finally:
        made.node.kill()


def test_cold_reads_are_charged_and_cached_ones_are_not(backlog: Backlog) -> None:
    backlog.read(is_cold=True)
    cold = backlog.metric(SPENT)
    assert cold > BACKLOG_BYTES * 0.9
    backlog.read(is_cold=False)
    assert backlog.metric(SPENT) - cold < BACKLOG_BYTES / 2


@pytest.mark.parametrize("task", ["scrub", "cleaner", "move"])
def test_background_tasks_are_charged(backlog: Backlog, task: str, tmp_path: pathlib.Path) -> None:
    if task == "scrub":
        backlog.configure("log.scrub.interval.ms=100")
    elif task == "cleaner":
        backlog.tool("configs", "--alter", "--topic", "old", "--add-config", "cleanup.policy=compact")
    else:
        other = [str(directory) for directory in backlog.directories if not (directory / "old-0").exists()]
        move = {"topic": "old", "partition": 0, "replicas": [1], "log_dirs": other}
        (tmp_path / "plan").write_text(json.dumps({"version": 1, "partitions": [move]}))
        backlog.tool("reassign-partitions", "--execute", "--reassignment-json-file", tmp_path / "plan")
    poll(f"the {task} is charged", lambda: backlog.metric(SPENT) > BACKLOG_BYTES / 2, WAIT_S)


def test_slow_syncs_limit_a_cold_reader_until_the_floor_is_raised(backlog: Backlog) -> None:
    done = threading.Event()

    def read() -> None:
        while not done.is_set():
            backlog.read(is_cold=True)

    def limit_after_a_sync() -> float:
        producer.produce("old", b"new")
        assert producer.flush(60) == 0
        return backlog.metric(LIMIT)

    def spent_after_a_sync() -> float:
        limit_after_a_sync()
        return backlog.metric(SPENT)

    assert backlog.metric(LIMIT) == 0
    # The scrub keeps the disk busy between two readers. Otherwise the slow syncs would become the baseline.
    backlog.configure(f"log.scrub.interval.ms=100,log.scrub.io.max.bytes.per.second={64 << 20}")
    with Producer({"bootstrap.servers": backlog.node.address}) as producer, ThreadPoolExecutor(1) as threads:
        slow = Injected(backlog.node.process.pid, "fdatasync:delay_enter=300000")
        reader = threads.submit(read)
        try:
            poll("the reads have begun", lambda: backlog.metric(SPENT) > 0, WAIT_S)
            poll("the budget is limited", lambda: limit_after_a_sync() >= 1 << 20, WAIT_S)
            spent = backlog.metric(SPENT)
            poll("the reads continue", lambda: spent_after_a_sync() > spent + (2 << 20), WAIT_S)
            backlog.configure("log.background.io.min.bytes.per.second=10000000000")
            poll("the limit is lifted", lambda: limit_after_a_sync() == 0, WAIT_S)
        finally:
            done.set()
            slow.kill()
        reader.result()
