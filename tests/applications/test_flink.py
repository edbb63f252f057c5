"""Flink's exactly-once sinks. A checkpoint holds the producer id and epoch of open transactions, and the process that restores it
commits them without InitProducerId. Their input is not read again, so the records of a transaction that cannot be committed are lost."""

import time

import pytest

from harness.node import Node
from jvm import Application, Launch, wait_until
from topics import Record, Topic, batch, by_key

# Release and program.
SINKS = {
    "2.2-KafkaSink": ("flink-2.2.1", "KafkaSinkCopy"),
    "2.2-KafkaSink-pooling": ("flink-2.2.1", "PoolingSinkCopy"),
    "1.20-KafkaSink": ("flink-1.20.5", "KafkaSinkCopy"),
    "1.20-FlinkKafkaProducer": ("flink-1.20.5", "FlinkKafkaProducerCopy"),
}
SUBTASKS = 2
# The longest timeout with which the coordinator may abort the transaction of a disconnected producer early, after at most 15 s.
TIMEOUT_MS = 60_000
DOWNTIME_S = 18


def sinks(quick: str | None = None) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("sink", [pytest.param(name, marks=[] if name == quick else pytest.mark.long) for name in SINKS])


class Job:
    """Copies one topic to another, in one process after the other."""

    def __init__(self, launch: Launch, address: str, name: str, sink: str) -> None:
        self._launch, self._sink = launch, sink
        self.source = Topic(address, f"{name}-in", SUBTASKS).create()
        self.target = Topic(address, f"{name}-out", 3).create()
        self.process: Application | None = None

    def start_process(self, name: str, timeout_ms: int = TIMEOUT_MS) -> Application:
        """The process connects to no broker before it is told to `run`."""
        return self._launch(name, *SINKS[self._sink], self.source.address, self.source.name, self.target.name, timeout_ms)

    def run(self, process: Application, checkpoint: str = "") -> None:
        self.process = process
        process.send(f"run {checkpoint}".strip())

    def copy(self, name: str) -> list[Record]:
        """Returns when a new batch is in the sink's open transactions."""
        records = self.source.write(batch(name))
        self.target.wait_until_written(records, self.process)
        return records

    def checkpoint(self) -> str:
        return self.process.call("checkpoint")

    def kill_between_checkpoint_and_commit(self) -> str:
        self.process.send("hold")
        checkpoint = self.checkpoint()
        wait_until("all subtasks know of the checkpoint", lambda: len(self.process.reports("held")) == SUBTASKS, self.process)
        self.process.kill()
        return checkpoint

    def assert_continues_after(self, earlier: list[Record]) -> None:
        later = self.copy("restored")
        self.checkpoint()
        self.target.assert_committed(earlier + later, self.process)


@pytest.fixture
def job(launch: Launch, server: Node, topic: str, sink: str) -> Job:
    return Job(launch, server.address, topic, sink)


@sinks(quick="2.2-KafkaSink")
def test_killed_between_checkpoint_and_commit(job: Job) -> None:
    # The second process starts now, so that its start does not use up the transaction's timeout on a busy machine.
    first, second = job.start_process("first"), job.start_process("second")
    job.run(first)
    committed = job.copy("committed")
    job.checkpoint()
    job.target.assert_committed(committed, first)
    wait_until("the second process is ready", lambda: second.reports("ready"), second)

    pending = job.copy("pending")
    checkpoint = job.kill_between_checkpoint_and_commit()
    time.sleep(DOWNTIME_S)
    assert job.target.committed() == by_key(committed)

    job.run(second, checkpoint)
    job.assert_continues_after(committed + pending)


@sinks()
def test_restore_of_an_idle_sink(job: Job) -> None:
    first, second = job.start_process("first"), job.start_process("second")
    job.run(first)
    committed = job.copy("committed")
    job.checkpoint()
    job.target.assert_committed(committed, first)
    job.checkpoint()
    checkpoint = job.kill_between_checkpoint_and_commit()

    job.run(second, checkpoint)
    job.assert_continues_after(committed)


@sinks()
def test_killed_after_the_commit_with_a_transaction_open(job: Job) -> None:
    """The restore commits the checkpoint's transactions a second time, aborts the later ones, and reads their input again."""
    first, second = job.start_process("first"), job.start_process("second")
    job.run(first)
    committed = job.copy("committed")
    checkpoint = job.checkpoint()
    job.target.assert_committed(committed, first)
    replayed = job.copy("replayed")
    first.kill()

    job.run(second, checkpoint)
    job.assert_continues_after(committed + replayed)
    assert job.target.written() == by_key(committed + replayed + replayed + batch("restored"))


@sinks()
def test_restore_after_the_transaction_timed_out(job: Job) -> None:
    """As on Kafka, the records of that transaction are lost, and the job continues."""
    first, second = job.start_process("first", timeout_ms=15_000), job.start_process("second")
    job.run(first)
    job.copy("lost")
    checkpoint = job.kill_between_checkpoint_and_commit()
    wait_until("the transactions have timed out", lambda: not job.target.has_open_transaction())

    job.run(second, checkpoint)
    job.assert_continues_after([])
