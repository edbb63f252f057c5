"""One node that tiers into a directory: what clients see, retention, deletion and settings."""

import os
import pathlib
import shutil
import signal
import time
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import KafkaException
from kafka.record.default_records import DefaultRecordBatchBuilder

from harness import cluster_view, kafka, share_consumer, tiered
from harness.node import Node, dohle
from harness.tiered import EARLIEST, EARLIEST_LOCAL, FIRST_MS, LATEST, LATEST_TIERED, MAX_TIMESTAMP, PENDING_UPLOAD, Partition, wait


class TieredNode(Node):
    def __init__(self, folder: pathlib.Path, **settings: object) -> None:
        self.store = folder / "store"
        self.store.mkdir(parents=True, exist_ok=True)
        super().__init__(folder, **(tiered.NODE | {"remote.log.storage.url": f"file://{self.store}"} | settings))

    def said(self) -> str:
        return self.log_path.read_text(errors="replace")


class Topic(Partition):
    """The first partition of a topic, and its objects."""

    def __init__(self, node: TieredNode, topic: str, **config: object) -> None:
        super().__init__(node.address, topic)
        self.store = node.store
        self.create(**config)
        (metadata,) = (node.data / f"{topic}-0").glob("partition.metadata")
        self.folder = f"topics/{metadata.read_text().split()[-1]}/"

    def objects(self) -> dict[str, bytes]:
        return {str(path.relative_to(self.store)): path.read_bytes() for path in sorted(self.store.glob(f"{self.folder}*/*.log"))}

    def wait_until_exact(self) -> None:
        wait("the store holds exactly the tiered records", lambda: self.check_objects(self.objects()))

    def write_segments(self, count: int) -> None:
        """One object for each, and one record in the active segment."""
        producer = self.producer()
        self.write([0], producer)
        for first in range(1, count * 10, 10):
            self.write(range(first, first + 10), producer)
            self.wait_until_tiered(first + 9)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TieredNode]:
    node = TieredNode(tmp_path_factory.mktemp("tiered")).start()
    yield node
    node.kill()


@pytest.fixture
def own(tmp_path: pathlib.Path) -> Iterator[Callable[..., TieredNode]]:
    made: list[TieredNode] = []

    def make(name: str = "node", **settings: object) -> TieredNode:
        made.append(TieredNode(tmp_path / name, **settings))
        return made[-1]

    yield make
    for node in made:
        node.kill()


def test_consumers_read_both_tiers_and_find_offsets_in_them(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    assert [log.offset(which) for which in (EARLIEST_LOCAL, LATEST_TIERED, PENDING_UPLOAD)] == [0, -1, -1]
    log.write(range(35))
    log.wait_until_tiered(30)
    log.wait_until_exact()
    assert [log.offset(which) for which in (EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, PENDING_UPLOAD, LATEST)] == [0, 30, 29, 30, 35]
    assert [log.offset(FIRST_MS + number) for number in (-5, 0, 9, 10, 17, 29, 30, 34, 35)] == [0, 0, 9, 10, 17, 29, 30, 34, -1]
    assert log.offset(MAX_TIMESTAMP) == 34
    assert log.read() == log.read("read_committed") == list(range(35))
    fetched = log.fetch(17)
    assert (fetched.error, fetched.log_start, fetched.batches[0]) == (0, 0, (17, 18))
    arguments = ["--bootstrap-server", shared.address, "--topic", topic, "--partition", 0, "--offset", "earliest", "--max-messages", 35]
    assert kafka.tool("ConsoleConsumer", *arguments).stdout.split() == [str(number) for number in range(35)]


def test_the_newest_timestamp_is_found_in_the_store_also_after_its_record_was_deleted(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    log.write([1, 900, 2, 3, 4, 5, 700, 700, *range(6, 20)])
    log.wait_until_tiered(20)
    assert log.list_offset(MAX_TIMESTAMP) == (0, FIRST_MS + 900, 1, 0)
    log.delete_records(3)
    assert log.list_offset(MAX_TIMESTAMP) == (0, FIRST_MS + 700, 6, 0)


def test_a_share_group_reads_tiered_records(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    log.write_segments(2)
    share_consumer.configure_group(shared.address, topic)
    member, numbers = share_consumer.join(shared.address, topic), []
    while len(numbers) < 21:
        numbers += [int(message.value()) for message in share_consumer.receive(member)]
    member.close()
    assert numbers == list(range(21))


def test_schedule_1_a_restart_keeps_the_earliest_offset_and_the_epochs(own: Callable[..., TieredNode]) -> None:
    node = own().start()
    log = Topic(node, "t")
    log.write(range(15))
    for first, stop in [(15, node.stop), (30, node.kill)]:
        stop()
        node.start()
        log.write(range(first, first + 15))
        log.wait_until_tiered(first + 5)
    log.wait_until_tiered(40)
    node.restart_after_kill()
    wait("it leads", lambda: log.offset(LATEST) == 45)
    # The only broker keeps its epoch over a clean stop, so the first kill ends it.
    assert (log.offset(EARLIEST), log.epoch_end(0)) == (0, (0, 30))
    assert log.read() == list(range(45))


def test_schedule_2_retention_counts_each_offset_once(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic, local_retention_bytes=-2, retention_bytes=3_200_000)
    for end in (10, 20, 30):
        log.write(range(log.offset(LATEST), end + 1))
        wait("the segment is uploaded", lambda end=end: log.offset(LATEST_TIERED) == end - 1)
    assert log.read() == list(range(31))
    log.write(range(31, 45))
    wait("the oldest object expires", lambda: log.offset(EARLIEST) >= 10)
    log.wait_until_exact()
    assert (log.offset(EARLIEST_LOCAL), log.read()) == (10, list(range(10, 45)))


def test_schedule_11_nothing_below_the_start_is_served(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    log.write_segments(3)
    assert log.fetch(3).batches[0] == (3, 4)
    assert log.delete_records(14) == log.delete_records(5) == 14
    assert (log.fetch(13).error, log.fetch(3).error) == (tiered.OFFSET_OUT_OF_RANGE,) * 2
    assert (log.offset(EARLIEST), log.offset(FIRST_MS), log.read()) == (14, 14, list(range(14, 31)))
    log.wait_until_exact()
    assert len(log.objects()) == 2
    with pytest.raises(KafkaException, match="OFFSET_OUT_OF_RANGE"):
        log.delete_records(32)


def test_schedule_12_a_transaction_over_several_objects_is_hidden_once_aborted(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    log.write([0])
    producer = log.producer(transactional_id=topic)
    producer.init_transactions()
    producer.begin_transaction()
    log.write(range(100, 132), producer)
    log.write([1])
    assert log.offset(LATEST_TIERED) == -1, "nothing above the last stable offset is uploaded"
    producer.abort_transaction()
    producer.begin_transaction()
    log.write(range(2, 15), producer)
    producer.commit_transaction()
    log.wait_until_tiered(40)
    assert log.read("read_committed") == list(range(15))
    assert len(log.read()) == 47
    assert log.fetch(15, committed=True).aborted == [1]


def test_schedule_13_and_24_a_lost_log_continues_at_the_tiered_end_and_knows_its_producers(own: Callable[..., TieredNode]) -> None:
    node = own().start()
    log = Topic(node, "t")
    assert log.append(0, producer_id=77, sequence=0) == (0, 0)
    log.write(range(1, 25))
    log.wait_until_tiered(21)
    node.kill()
    shutil.rmtree(node.data / "t-0")
    node.start()
    tiered.accept_loss(node.address)
    wait("it leads", lambda: log.offset(LATEST) == 21)
    assert "It continues at their end, offset 21" in node.said()
    assert log.append(0, producer_id=77, sequence=0) == (0, 0)
    log.write(range(21, 35))
    log.wait_until_tiered(31)
    assert (log.read(), log.epoch_end(0)) == (list(range(35)), (0, 21))


def test_schedule_17_uploads_go_on_after_a_deletion_beyond_the_tiered_end(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    log.write_segments(1)
    log.alter(remote_log_copy_disable="true", local_retention_bytes=-2)
    log.write(range(11, 35))
    assert (log.offset(LATEST_TIERED), log.read()) == (9, list(range(35)))
    assert log.delete_records(24) == 24
    log.alter(remote_log_copy_disable="false", local_retention_bytes=1)
    log.wait_until_tiered(30)
    log.wait_until_exact()
    assert log.read() == list(range(24, 35))


def test_schedule_18_cold_and_hot_partitions_all_advance_within_the_limits(own: Callable[..., TieredNode]) -> None:
    node = own(remote_log_reader_memory_bytes=4 << 20).start()
    log = Topic(node, "t", partitions=11, segment_bytes=4 << 20, max_message_bytes=4 << 20)
    producer, parts = log.producer(), [Partition(node.address, "t", index) for index in range(11)]
    for part in parts[:10]:
        part.write(range(3), producer, size=2_500_000)
    parts[10].write(range(3), producer, size=10)
    for part in parts[:10]:
        part.wait_until_tiered(2)
    offsets = dict.fromkeys(range(11), 0)
    while offsets:
        fetched = log.fetch_all(offsets, bytes_max=3 << 20)
        assert {it.error for it in fetched.values()} == {0}
        assert 0 < sum(it.size for it in fetched.values()) <= 3 << 20
        offsets |= {index: it.batches[-1][1] for index, it in fetched.items() if it.batches}
        offsets = {index: offset for index, offset in offsets.items() if offset < 3}


@pytest.mark.parametrize("damage", ["batch", "footer", "missing"])
def test_schedule_19_a_bad_object_is_named_and_never_skipped(own: Callable[..., TieredNode], damage: str) -> None:
    node = own().start()
    log = Topic(node, "t")
    log.write_segments(3)
    node.stop()
    name, good = sorted(log.objects().items())[1]
    position = 500 if damage == "batch" else len(good) - 40
    (node.store / name).write_bytes(good[:position] + bytes([good[position] ^ 1]) + good[position + 1 :])
    if damage == "missing":
        (node.store / name).unlink()
    node.start()
    wait("the first object is read", lambda: log.fetch(0).batches)
    assert log.fetch(10).error == log.list_offset(FIRST_MS + 10)[0] == tiered.STORAGE_ERROR
    assert name in node.said()
    (node.store / name).write_bytes(good)
    assert log.read() == list(range(31))


def test_schedule_21_a_silent_topic_is_uploaded_and_expires(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic, segment_ms=100, local_retention_ms=1)
    log.write(range(3), size=10)
    log.wait_until_tiered(3)
    assert log.read() == [0, 1, 2]
    log.alter(retention_ms=int(time.time() * 1000) - FIRST_MS - 1000)
    wait("the records expire", lambda: log.offset(EARLIEST) == 3 and not log.objects())


@pytest.mark.parametrize(
    ("key", "offset"), [("retention_ms", EARLIEST), ("retention_bytes", EARLIEST), ("local_retention_ms", EARLIEST_LOCAL)]
)
def test_a_lowered_retention_also_covers_the_active_segment(shared: TieredNode, topic: str, key: str, offset: int) -> None:
    log = Topic(shared, topic, local_retention_ms=-2, local_retention_bytes=-2)
    log.write(range(3), size=10)
    log.alter(**{key: 0 if key == "retention_bytes" else 1})
    wait("the records expire", lambda: log.offset(offset) == 3)
    assert offset == EARLIEST or log.read() == [0, 1, 2]


def test_schedule_22_a_topic_that_was_compacted_is_read_across_its_gaps(own: Callable[..., TieredNode]) -> None:
    node = own(log_cleaner_backoff_ms=50).start()
    log = Topic(node, "t", remote_storage_enable="false", cleanup_policy="compact", min_cleanable_dirty_ratio=0)
    producer = log.producer(enable_idempotence=False)
    for number in range(21):
        producer.produce("t", tiered.value(number), key=b"first" if number == 0 else b"other", partition=0)
    producer.flush()
    wait("it is compacted", lambda: log.read() == [0, 19, 20])
    log.alter(cleanup_policy="delete", remote_storage_enable="true")
    log.wait_until_tiered(20)
    # The cleaner keeps the last batch of each segment, as an empty one.
    assert (log.read(), log.fetch(5).batches[0], log.fetch(10).batches[0]) == ([0, 19, 20], (9, 10), (19, 20))


def test_schedule_9_a_compacted_object_may_span_more_offsets_than_an_int32(own: Callable[..., TieredNode]) -> None:
    node = own().start()
    log = Topic(node, "t", remote_storage_enable="false", cleanup_policy="compact,delete", min_compaction_lag_ms=1 << 50)
    node.stop()
    # What compaction has left of billions of records. Offsets that differ by 2^32 are the same in 32 bits.
    written = {0: b"first", 1 << 31: b"changed", (1 << 31) + 1: b"middle", 1 << 32: b"changed", (1 << 32) + 1: b"last"}
    for path in (node.data / "t-0").glob("0*"):
        path.unlink()
    for number, (offset, key) in enumerate(written.items()):
        builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
        builder.append(0, FIRST_MS + number, key, tiered.value(number, 10), [])
        (node.data / f"t-0/{offset:020}.log").write_bytes(offset.to_bytes(8, "big") + bytes(builder.build())[8:])
    node.start()
    wait("the log is loaded", lambda: log.read() == [0, 1, 2, 3, 4])
    log.alter(remote_storage_enable="true", segment_ms=100)
    wait("it is uploaded", lambda: log.offset(LATEST_TIERED) == (1 << 32) + 1)
    log.alter(min_compaction_lag_ms=0, min_cleanable_dirty_ratio=0)
    wait("they are one object", lambda: sorted(it.suffix for it in node.store.glob(f"{log.folder}*/*")) == [".cleaned", ".list"])
    node.stop()
    node.start()
    wait("the partition has a leader", lambda: log.offset(LATEST) == (1 << 32) + 2)
    assert (log.offset(EARLIEST), log.read()) == (0, [0, 2, 3, 4])
    assert [log.fetch(offset).batches[0][0] for offset in (0, 1, (1 << 31) + 2)] == [0, (1 << 31) + 1, 1 << 32]
    assert [log.offset(FIRST_MS + number) for number in (1, 3)] == [(1 << 31) + 1, 1 << 32]
    assert log.delete_records(1 << 32) == 1 << 32
    assert log.read() == [3, 4]


def test_a_compacted_topic_is_compacted_in_the_store(own: Callable[..., TieredNode]) -> None:
    node = own().start()
    settings = {"min_cleanable_dirty_ratio": 0, "delete_retention_ms": 0, "min_compaction_lag_ms": 3_600_000}
    log = Topic(node, "t", cleanup_policy="compact", local_retention_bytes=-2, segment_ms=100, **settings)
    producer = log.producer(transactional_id="t")
    producer.init_transactions()

    def write(commits: bool = True, **values: bytes | None) -> None:
        producer.begin_transaction()
        for key, value in values.items():
            producer.produce("t", value, key=key, partition=0)
        assert producer.flush(tiered.TIMEOUT_S) == 0
        (producer.commit_transaction if commits else producer.abort_transaction)()
        wait("the marker is written", lambda: log.fetch(log.offset(LATEST) - 1, wait_ms=100, committed=True).batches)
        wait("it is uploaded", lambda: log.offset(PENDING_UPLOAD) == log.offset(LATEST))

    def read(isolation: str = "read_uncommitted") -> list[tuple[bytes | None, bytes | None]]:
        return [(key, value) for _, _, key, value in cluster_view.records(node.address, [("t", 0)], isolation)["t-0"]]

    write(kept=b"1", changed=b"1", deleted=b"1")
    write(commits=False, kept=b"aborted")
    write(changed=b"2", deleted=None)
    assert (len(read()), len(read("read_committed")), log.offset(EARLIEST_LOCAL)) == (6, 5, 0), "the records are too young"
    log.alter(min_compaction_lag_ms=0)
    live = [(b"kept", b"1"), (b"changed", b"2")]
    wait("older and aborted records go", lambda: read() in (live, [*live, (b"deleted", None)]))
    write(new=b"1")
    live.append((b"new", b"1"))
    wait("the tombstone goes", lambda: read() == live)
    wait(
        "one object and its list are left", lambda: sorted(it.suffix for it in node.store.glob(f"{log.folder}*/*")) == [".cleaned", ".list"]
    )
    node.kill()
    shutil.rmtree(node.data / "t-0")
    node.start()
    tiered.accept_loss(node.address)
    wait("it leads", lambda: log.offset(LATEST) > 0)
    assert read("read_committed") == live


def test_schedule_10_of_two_copies_of_a_cluster_one_stops_writing(own: Callable[..., TieredNode]) -> None:
    first = own("first").start()
    log = Topic(first, "t")
    log.write_segments(1)
    first.stop()
    copy = own("copy", **{"remote.log.storage.url": f"file://{first.store}"})
    shutil.copytree(first.data, copy.data)
    first.start()
    log.write(range(11, 21))
    log.wait_until_tiered(20)
    before = log.objects()
    copy.start()
    other = Partition(copy.address, "t")
    other.write(range(11, 31))
    other.delete_records(15)
    wait("the copy notices", lambda: "cannot upload to tiered storage" in copy.said() and "a copy of this cluster" in copy.said())
    assert (log.objects(), log.read()) == (before, list(range(21)))


def upload_until_the_token_is_replaced(log: Topic, first: int) -> None:
    owner = (log.store / "owner").read_text()
    log.write(range(first, first + 10))
    log.wait_until_tiered(first + 9)
    wait("the token is replaced", lambda: (log.store / "owner").read_text() != owner)


def test_a_late_write_of_its_own_token_does_not_fence_a_cluster(own: Callable[..., TieredNode]) -> None:
    log = Topic(own(**{"remote.log.backup.interval.ms": 200}).start(), "t")
    log.write_segments(1)
    late = shutil.copy(log.store / "owner", log.store.with_name("late"))
    for number in (11, 21):
        upload_until_the_token_is_replaced(log, number)
    os.replace(late, log.store / "owner")
    upload_until_the_token_is_replaced(log, 31)


@pytest.mark.parametrize("stops_cleanly", [False, True])
def test_a_snapshot_of_a_running_node_does_not_delete_later_uploads(own: Callable[..., TieredNode], stops_cleanly: bool) -> None:
    first = own("first", **{"remote.log.backup.interval.ms": 3_600_000 if stops_cleanly else 200}).start()
    log = Topic(first, "t")
    log.write_segments(1)
    copy = own("copy", **{"remote.log.storage.url": f"file://{first.store}"})
    first.process.send_signal(signal.SIGSTOP)
    os.waitpid(first.process.pid, os.WUNTRACED)
    shutil.copytree(first.data, copy.data)
    first.process.send_signal(signal.SIGCONT)
    if stops_cleanly:
        log.write(range(11, 31))
        log.wait_until_tiered(30)
        first.stop()
    else:
        # The snapshot may know a token that had not reached the store yet.
        for number in (11, 21):
            upload_until_the_token_is_replaced(log, number)
        first.kill()
    before = log.objects()
    Partition(copy.start().address, "t").write(range(11, 21))
    wait("the copy notices", lambda: "cannot upload to tiered storage" in copy.said() and "a later state of it" in copy.said())
    assert log.objects() == before


def test_a_snapshot_that_takes_over_the_store_sets_later_uploads_aside(own: Callable[..., TieredNode]) -> None:
    first = own("first", **{"remote.log.backup.interval.ms": 3_600_000}).start()
    log = Topic(first, "t")
    log.write_segments(1)
    copy = own("copy", **{"remote.log.storage.url": f"file://{first.store}"})
    first.process.send_signal(signal.SIGSTOP)
    os.waitpid(first.process.pid, os.WUNTRACED)
    shutil.copytree(first.data, copy.data)
    first.process.send_signal(signal.SIGCONT)
    known = set(first.store.glob("topics/*/0/*.log"))
    log.write(range(11, 31))
    log.wait_until_tiered(30)
    first.kill()
    later = {path: path.read_bytes() for path in first.store.glob("topics/*/0/*.log") if path not in known}
    other = Partition(copy.start().address, "t")
    other.write(range(111, 141))
    wait("the partition is swept", lambda: not any(path.exists() for path in later))
    assert later and {path: path.with_name(f"set-aside-{path.name}").read_bytes() for path in later} == later
    assert other.read() == [*range(11), *range(111, 141)]
    assert "were set aside" in copy.said()


def test_a_snapshot_that_takes_over_the_store_sets_a_later_compaction_aside(own: Callable[..., TieredNode]) -> None:
    first = own("first", **{"remote.log.backup.interval.ms": 3_600_000}).start()
    log = Topic(first, "t", cleanup_policy="compact", min_cleanable_dirty_ratio=0, min_compaction_lag_ms=1 << 50, segment_ms=100)
    producer = log.producer()
    # The last record is too young for compaction, so the head stays.
    for key, timestamp in [(b"kept", FIRST_MS), (b"changed", FIRST_MS), (b"changed", FIRST_MS), (b"young", int(time.time() * 1000))]:
        producer.produce("t", b"value", key=key, partition=0, timestamp=timestamp)
        assert producer.flush(tiered.TIMEOUT_S) == 0
        wait("it is uploaded", lambda: log.offset(PENDING_UPLOAD) == log.offset(LATEST))
    log.wait_until_tiered(3)
    copy = own("copy", **{"remote.log.storage.url": f"file://{first.store}"})
    first.process.send_signal(signal.SIGSTOP)
    os.waitpid(first.process.pid, os.WUNTRACED)
    shutil.copytree(first.data, copy.data)
    first.process.send_signal(signal.SIGCONT)
    # The result has only offsets that the copy knows, but the objects that the copy names are gone.
    log.alter(min_compaction_lag_ms=3_600_000)
    wait("the old objects are replaced", lambda: len(log.objects()) == 1)
    first.kill()
    later = {path: path.read_bytes() for path in first.store.glob("topics/*/0/*.cleaned")}
    copy.start()
    wait("the partition is swept", lambda: not any(path.exists() for path in later))
    assert later and {path: path.with_name(f"set-aside-{path.name}").read_bytes() for path in later} == later


def test_the_file_of_an_upload_that_was_killed_is_deleted(own: Callable[..., TieredNode]) -> None:
    node = own()
    left = node.store / "topics/deleted/0/object.log#1"
    left.parent.mkdir(parents=True)
    left.write_bytes(b"half")
    os.utime(left, (0, 0))
    node.start()
    wait("it is deleted with its folders", lambda: not (node.store / "topics/deleted").exists())


def test_a_directory_that_is_not_mounted_gets_no_uploads(own: Callable[..., TieredNode]) -> None:
    node = own().start()
    log = Topic(node, "t")
    log.write_segments(1)
    node.stop()
    away = node.store.rename(node.store.with_name("away"))
    node.store.mkdir()
    node.start()
    log.write(range(11, 21))
    wait("the node notices", lambda: "cannot upload to tiered storage" in node.said() and "All brokers need the same store" in node.said())
    node.stop()
    assert [path for path in node.store.rglob("*") if path.is_file() and "probe" not in str(path.relative_to(node.store))] == []
    shutil.rmtree(node.store)
    away.rename(node.store)
    node.start()
    log.wait_until_tiered(20)
    assert log.read() == list(range(21))


def test_a_directory_that_is_unmounted_just_after_an_upload_gets_no_more(own: Callable[..., TieredNode]) -> None:
    node = own().start()
    log = Topic(node, "t")
    log.write_segments(1)
    node.store.rename(node.store.with_name("away"))
    node.store.mkdir(exist_ok=True)
    log.write(range(11, 21))
    wait("the node notices", lambda: "All brokers need the same store" in node.said())
    assert not (node.store / "topics").exists()


def test_deleting_a_topic_or_disabling_tiering_empties_its_folder(shared: TieredNode, topic: str) -> None:
    log = Topic(shared, topic)
    log.write_segments(2)
    with pytest.raises(KafkaException, match=r"remote\.log\.delete\.on\.disable=true"):
        log.alter(remote_storage_enable="false")
    log.alter(remote_storage_enable="false", remote_log_delete_on_disable="true")
    wait("the objects are deleted", lambda: not log.objects())
    assert [log.offset(which) for which in (EARLIEST, LATEST_TIERED, PENDING_UPLOAD)] == [20, -1, -1]
    log.write(range(21, 35))
    log.alter(remote_storage_enable="true")
    log.wait_until_tiered(30)
    log.wait_until_exact()
    assert log.read() == list(range(20, 35))
    log.delete()
    wait("the objects are deleted", lambda: not log.objects())


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"retention_ms": 5, "local_retention_ms": 6}, "local.retention.ms=6 keeps more than retention.ms=5"),
        ({"retention_bytes": 5, "local_retention_bytes": -1}, "local.retention.bytes=-1 keeps more"),
        ({"remote_log_copy_disable": "true"}, "must be -2 or equal to retention.bytes"),
        ({"remote_copy_lag_bytes": 2}, "must not exceed the local retention"),
    ],
)
def test_contradictory_settings_are_refused(shared: TieredNode, config: dict[str, object], message: str) -> None:
    with pytest.raises(KafkaException, match=f"INVALID_CONFIG.*{message}"):
        Partition(shared.address, "refused").create(**config)


def test_a_malformed_url_stops_the_start(tmp_path: pathlib.Path) -> None:
    finished = dohle("start", "--data-dir", str(tmp_path), "--listen", "127.0.0.1:0", "--set", "remote.log.storage.url=bucket", check=False)
    assert finished.returncode == 1
    assert "remote.log.storage.url" in finished.stderr and "s3://BUCKET/PREFIX" in finished.stderr
