"""The return to Kafka after a crash that left acknowledged records in a journal."""

import signal
from collections.abc import Callable

from harness.journal import FENCE, JOURNAL, SMALL_JOURNAL_BYTES, JournaledTopic
from harness.migration import Migration
from harness.stopped_kafka import stopped


def test_undo_replays_the_journal(make: Callable[..., Migration]) -> None:
    cluster, _ = stopped(make)
    cluster.adopt()
    config = cluster.home() / "dohle.properties"
    adopted = config.read_text()
    config.write_text(f"{adopted}\nlog.journal.bytes={SMALL_JOURNAL_BYTES}\n")
    cluster.start_dohle()
    topic = JournaledTopic(cluster.address)
    topic.write()
    data = cluster.partition(f"{topic.name}-0").parent
    topic.write_until_journaled(data)
    cluster.stop_dohle(signal.SIGKILL)
    config.write_text(adopted)
    segment = topic.tear_last_record(data)
    cluster.undo()
    assert topic.values[-1].encode() in segment.read_bytes()
    assert not (data / JOURNAL).exists() and FENCE not in (data / "meta.properties").read_text()
