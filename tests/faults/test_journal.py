"""The journal for small appends: power cuts, a full or broken disk, and the tools after a crash."""

import pathlib
import time
import urllib.request
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import KafkaError, Producer

from harness.cluster_view import values
from harness.journal import FENCE, JOURNAL, SMALL_JOURNAL_BYTES, JournaledTopic
from harness.node import Node, dohle, free_port
from harness.polling import poll
from harness.power import CAN_BE_CUT, PowerCutDisk
from harness.traced import Injected

pytestmark = pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a loop device needs root")


@pytest.fixture
def disk(tmp_path: pathlib.Path, request: pytest.FixtureRequest) -> Iterator[PowerCutDisk]:
    file_system = getattr(request, "param", "ext4")
    made = PowerCutDisk(tmp_path / "disk", (320 if file_system == "xfs" else 64) << 20, file_system).mount()
    yield made
    made.kill()


@pytest.fixture
def node(disk: PowerCutDisk, make_node: Callable[..., Node]) -> Iterator[Node]:
    made = make_node(log_journal_bytes=SMALL_JOURNAL_BYTES)
    made.data = disk.mount_point / "data"
    yield made.start()
    made.kill()


def journaled(node: Node, partitions: int = 1) -> JournaledTopic:
    topic = JournaledTopic(node.address, partitions=partitions)
    topic.write_until_journaled(node.data)
    return topic


def cut_power(node: Node, disk: PowerCutDisk) -> None:
    disk.cut()
    node.kill()
    disk.remount()


def assert_has_all(node: Node, topic: JournaledTopic) -> None:
    assert values(node.address, topic.name, topic.partitions) == topic.values, node.log()


@pytest.mark.parametrize("disk", ["ext4", pytest.param("xfs", marks=pytest.mark.long)], indirect=True)
def test_a_start_restores_records_and_a_clean_stop_leaves_only_segments(node: Node, disk: PowerCutDisk) -> None:
    meta = (node.data / "meta.properties").read_text().removesuffix(f"{FENCE}\n")
    topic = journaled(node, partitions=10)
    cut_power(node, disk)
    assert (node.data / "meta.properties").read_text() == f"{meta}{FENCE}\n"
    assert_has_all(node.start(), topic)
    assert "restored records" in node.log()

    topic.write_until_journaled(node.data)
    assert node.stop() == 0
    cut_power(node, disk)
    assert (node.data / "meta.properties").read_text() == meta and not (node.data / JOURNAL).exists()
    assert_has_all(node.start(), topic)


def test_a_disabled_journal_is_still_replayed(node: Node, disk: PowerCutDisk) -> None:
    topic = journaled(node)
    cut_power(node, disk)
    node.settings["log_journal_enable"] = "false"
    node.start()
    for _ in range(50):
        topic.write()
    assert_has_all(node, topic)
    assert not list(node.data.glob(f"{JOURNAL}*"))


def test_the_rate_of_writes_is_limited_and_counted(make_node: Callable[..., Node]) -> None:
    listener = f"127.0.0.1:{free_port()}"
    node = make_node(log_journal_bytes=SMALL_JOURNAL_BYTES, log_journal_max_writes_per_second=10, metrics_listener=listener)
    topic, begin = journaled(node.start()), time.monotonic()
    for _ in range(6):
        topic.write()
    assert time.monotonic() - begin >= 0.5
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{listener}/metrics", timeout=30) as page:
        assert "dohle_journal_writes_total 7\n" in page.read().decode()


def test_a_recreated_topic_gets_no_records_of_the_deleted_one(node: Node, disk: PowerCutDisk) -> None:
    dohle("topics", "--bootstrap-server", node.address, "--delete", "--topic", journaled(node).name)
    topic = JournaledTopic(node.address)
    topic.write()
    cut_power(node, disk)
    assert_has_all(node.start(), topic)
    assert "truncated" not in node.log()


def test_a_replay_works_on_a_full_disk(node: Node, disk: PowerCutDisk) -> None:
    topic = journaled(node)
    # More than fits the segment's last block.
    for _ in range(70):
        topic.write()
    cut_power(node, disk)
    disk.fill()
    assert_has_all(node.start(), topic)


def test_a_failed_write_acknowledges_nothing_and_loses_nothing(node: Node, disk: PowerCutDisk) -> None:
    topic = journaled(node)
    injected, errors = Injected(node.process.pid, "pwrite64:error=EIO", paths=[node.data / JOURNAL]), []
    producer = Producer({"bootstrap.servers": node.address, "retries": 0, "log_level": 0})

    def fails() -> bool:
        producer.produce(topic.name, "later", on_delivery=lambda error, _: errors.append(error and error.code()))
        return producer.flush(60) == 0 and errors[-1] == KafkaError.KAFKA_STORAGE_ERROR

    try:
        poll("strace has reached all threads, and a write fails", fails, 60, explain=node.log)
    finally:
        injected.kill()
    assert "offline: writing the journal failed" in node.log()
    node.stop()
    cut_power(node, disk)
    acknowledged = topic.values + ["later"] * errors.count(None)
    assert values(node.start().address, topic.name, 1)[: len(acknowledged)] == acknowledged


def test_the_tools_refuse_an_incomplete_segment_until_the_journal_is_replayed(node: Node) -> None:
    topic = journaled(node)
    replay = ("storage", "replay-journal", "--data-dir", str(node.data))
    dump = ("dump-log", "--print-data-log", "--files", str(next(node.data.glob(f"{topic.name}-0/*.log"))))
    complete = dohle(*dump).stdout
    assert "in use" in dohle(*replay, check=False).stderr
    node.kill()
    topic.tear_last_record(node.data)
    refused = dohle(*dump, check=False)
    assert refused.returncode == 1 and "replay-journal" in refused.stderr
    assert "replayed the journal" in dohle(*replay).stdout
    assert dohle(*dump).stdout == complete
    assert "no journal" in dohle(*replay).stdout


def test_a_corrupt_journal_prevents_the_start_until_the_replay_is_forced(node: Node) -> None:
    topic = journaled(node)
    topic.write()
    node.kill()
    journal = node.data / JOURNAL
    journal.write_bytes(journal.read_bytes().replace(topic.values[-2].encode(), b"rotten"))
    with pytest.raises(AssertionError, match="it is corrupt at byte"):
        node.start()
    assert "may be lost" in dohle("storage", "replay-journal", "--data-dir", str(node.data), "--force").stderr
    # The page cache has outlived the process.
    assert_has_all(node.start(), topic)
