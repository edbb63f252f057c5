"""Kafka Connect in distributed mode, with exactly-once source support."""

import pathlib

import pytest

from connect import Worker
from harness.node import Node, dohle
from jvm import Launch, wait_until
from topics import Record, Topic

pytestmark = pytest.mark.long


def append(path: pathlib.Path, name: str) -> list[Record]:
    lines = [f"{name}-{number}" for number in range(50)]
    with path.open("a") as file:
        file.write("".join(f"{line}\n" for line in lines))
    return [(None, line) for line in lines]


def test_a_worker_is_killed_with_a_transaction_open(launch: Launch, server: Node, topic: str, tmp_path: pathlib.Path) -> None:
    workers = [Worker(launch, tmp_path / name, server.address, f"{topic}-connect") for name in ("first", "second")]
    running = [worker.process for worker in workers]
    for worker in workers:
        worker.request("GET", "/health")
    lines, copy, target = tmp_path / "lines", tmp_path / "copy", Topic(server.address, topic, 1).create()
    source = {"connector.class": "FileStreamSource", "file": str(lines), "topic": topic, "exactly.once.support": "required"}

    committed = append(lines, "committed")
    workers[0].configure("source", source)
    target.assert_committed(committed, *running)

    # A task with this boundary commits only when it is stopped. The new setting restarts the task, after a round of fencing.
    transactional_id = f"{topic}-connect-source-0"
    epoch = producer_epoch(server, transactional_id)
    workers[1].configure("source", source | {"transaction.boundary": "interval", "transaction.boundary.interval.ms": "3600000"})
    wait_until("the old task is fenced", lambda: producer_epoch(server, transactional_id) != epoch, *running)
    replayed = append(lines, "replayed")
    target.wait_until_written(replayed, *running)
    owner = wait_until("the task runs", lambda: workers[0].task_owner("source"), *running)
    victim, survivor = workers if workers[0].id == owner else reversed(workers)
    victim.process.kill()
    assert target.committed() == committed

    wait_until("the other worker has written the lines again", lambda: target.written().count(replayed[-1]) >= 2, survivor.process)
    survivor.configure("source", source)
    expected = committed + replayed + append(lines, "later")
    target.assert_committed(expected, survivor.process)

    sink = {"connector.class": "FileStreamSink", "file": str(copy), "topics": topic, "consumer.override.isolation.level": "read_committed"}
    survivor.configure("sink", sink)
    wait_until("the sink has the last line", lambda: copy.exists() and copy.read_text().endswith(f"{expected[-1][1]}\n"), survivor.process)
    assert copy.read_text() == lines.read_text()


def producer_epoch(server: Node, transactional_id: str) -> int:
    described = dohle("transactions", "--bootstrap-server", server.address, "describe", "--transactional-id", transactional_id)
    header, row = (line.split() for line in described.stdout.splitlines()[:2])
    return int(row[header.index("ProducerEpoch")])
