"""Three nodes that tier into one directory: new replicas, elections and kills."""

import pathlib
import shutil
import time
from collections.abc import Iterator

import pytest
from confluent_kafka import Producer

from harness import cluster_view, tiered
from harness.cluster import DohleCluster
from harness.node import dohle
from harness.tiered import EARLIEST, EARLIEST_LOCAL, LATEST, LATEST_TIERED, Partition, wait
from harness.timings import STABLE_LEADERS


class TieredCluster(DohleCluster):
    def __init__(self, folder: pathlib.Path) -> None:
        self.store = folder / "store"
        self.store.mkdir()
        super().__init__(folder, **tiered.NODE, **STABLE_LEADERS, remote_log_storage_url=f"file://{self.store}")

    def create_tiered(self, topic: str, replicas: list[int], **config: object) -> None:
        self.create(topic, assignment=[replicas], **(tiered.TOPIC | {key.replace("_", "."): it for key, it in config.items()}))

    def led(self, topic: str) -> Partition:
        def serving() -> Partition:
            log = Partition(self.leader(topic).address, topic)
            log.offset(LATEST)
            return log

        return wait(f"{topic} has a leader that serves", serving)

    def topic_id(self, topic: str) -> str:
        return str((self.leader(topic).data / f"{topic}-0/partition.metadata").read_text().split()[-1])

    def objects(self, topic: str) -> dict[str, bytes]:
        topic_id = self.topic_id(topic)
        return {name: data for name, data in tiered.objects_in(self.store).items() if topic_id in name}

    def check_names(self, topic: str) -> bool:
        assert set(self.objects(topic)) == tiered.named_by_chain(self.store, self.leader(topic).data, self.topic_id(topic))
        return True

    def wait_until_exact(self, topic: str) -> None:
        wait(
            "the store holds exactly what the chain names, and that is the tiered records",
            lambda: self.led(topic).check_objects(self.objects(topic)) and self.check_names(topic),
        )


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TieredCluster]:
    running = TieredCluster(tmp_path_factory.mktemp("cluster"))
    try:
        yield running.start()
    finally:
        running.kill()


@pytest.fixture
def cluster(three: TieredCluster) -> TieredCluster:
    three.recover()
    return three


def test_schedule_24_a_new_replica_copies_only_the_tail_and_knows_old_producers(cluster: TieredCluster, topic: str) -> None:
    cluster.create_tiered(topic, [1, 2], min_insync_replicas=1)
    log, follower = cluster.led(topic), cluster.members[2]
    assert log.append(0, producer_id=77, sequence=0) == (0, 0)
    log.write(range(1, 35))
    log.wait_until_tiered(31)
    follower.stop()
    assert log.fetch(5, replica=2).error == tiered.MOVED_TO_TIER
    shutil.rmtree(follower.data / f"{topic}-0")
    follower.start()
    wait("it restarts its log", lambda: f"{topic}-0: restarting the log at offset 31" in follower.said())
    cluster.wait_in_sync(topic)
    assert [path.name for path in (follower.data / f"{topic}-0").glob("*.log")] == [f"{31:020}.log"]
    assert Partition(follower.address, topic).fetch(5).batches[0] == (5, 6), "a follower serves tiered records too"
    cluster.members[1].stop()
    log = cluster.led(topic)
    assert log.append(0, producer_id=77, sequence=0) == (0, 0)
    assert (log.offset(EARLIEST), log.list_offset(EARLIEST)[3], log.read()) == (0, 0, list(range(35)))


@pytest.mark.parametrize("own_records", [0, 30])
def test_schedule_4_after_an_unclean_election_the_store_wins(cluster: TieredCluster, topic: str, own_records: int) -> None:
    cluster.create_tiered(topic, [1, 2], min_insync_replicas=1, unclean_leader_election_enable="true")
    first, second = cluster.members[1], cluster.members[2]
    cluster.led(topic).write(range(6))
    first.stop()
    if own_records:
        # Its log is longer than the tiered one will be, and differs from it.
        cluster.led(topic).write(range(1000, 1000 + own_records), size=10)
    second.stop()
    first.start()
    log = cluster.led(topic)
    log.write(range(6, 25))
    log.wait_until_tiered(20)
    first.stop()
    second.start()
    log = cluster.led(topic)
    assert log.offset(LATEST) == 20
    log.write(range(120, 135))
    first.start()
    cluster.wait_in_sync(topic)
    second.stop()
    assert cluster.led(topic).read() == [*range(20), *range(120, 135)]
    cluster.wait_until_exact(topic)


def test_schedule_6_a_node_without_the_store_deletes_nothing(cluster: TieredCluster, topic: str) -> None:
    member = cluster.members[3]
    member.stop()
    cluster.write_properties(member, remote_log_storage_url="")
    member.start()
    cluster.create_tiered(topic, [3], min_insync_replicas=1)
    log = cluster.led(topic)
    log.write(range(25))
    wait("it says why", lambda: f"{topic}-0: cannot upload to tiered storage; retrying: this node has no" in member.said())
    assert (log.offset(EARLIEST_LOCAL), log.offset(LATEST_TIERED), log.read()) == (0, -1, list(range(25)))
    member.stop()
    cluster.write_properties(member)
    member.start()
    log.wait_until_tiered(20)


@pytest.mark.parametrize("kills", [3, pytest.param(24, marks=pytest.mark.long)])
def test_schedule_5_under_kills_every_record_is_read_once_and_in_order(cluster: TieredCluster, topic: str, kills: int) -> None:
    cluster.create_tiered(topic, [1, 2, 3], retention_bytes=(kills + 2) * 1_000_000, segment_ms=1 << 40)
    settings = {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0, "reconnect.backoff.max.ms": 200}
    producer, errors, start, end = Producer(settings | {"batch.num.messages": 2}), [], 0, 0
    for _ in range(kills):
        leader = cluster.leader(topic)
        for number in range(end, end + 27):
            producer.produce(topic, tiered.value(number), partition=0, on_delivery=lambda error, _: errors.append(error))
        wait("some are acknowledged", lambda end=end: producer.poll(0.01) >= 0 and len(errors) > end + 12)
        end += 27
        leader.kill()
        assert producer.flush(tiered.TIMEOUT_S) == 0
        start, before = cluster.led(topic).offset(EARLIEST), start
        assert start >= before
        leader.start()
        cluster.wait_in_sync(topic)
    assert errors == [None] * end
    wait("the closed segments are uploaded", lambda: cluster.led(topic).offset(EARLIEST_LOCAL) > end - 12)
    cluster.wait_until_exact(topic)
    log = cluster.led(topic)
    log.alter(retention_bytes=-1)
    numbers = log.read()
    assert numbers == list(range(end - len(numbers), end))
    assert len(numbers) >= (kills + 2) * 10 - 1


def write_keys(cluster: TieredCluster, topic: str, values: dict[bytes, bytes | None], timestamp: int = 0) -> None:
    producer, errors = cluster.led(topic).producer(), []
    for key, value in values.items():
        producer.produce(topic, value, key=key, partition=0, timestamp=timestamp, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(tiered.TIMEOUT_S) == 0
    assert errors == [None] * len(values)


def read_keys(cluster: TieredCluster, topic: str) -> list[tuple[bytes | None, bytes | None]]:
    (records,) = cluster_view.records(cluster.leader(topic).address, [(topic, 0)]).values()
    offsets = [record[0] for record in records]
    assert offsets == sorted(set(offsets))
    return [(key, value) for _, _, key, value in records]


@pytest.mark.long
def test_compaction_under_leader_kills_keeps_the_last_value_of_each_key(cluster: TieredCluster, topic: str) -> None:
    cluster.create_tiered(topic, [1, 2, 3], cleanup_policy="compact", min_cleanable_dirty_ratio=0, delete_retention_ms=0, segment_ms=100)
    latest: dict[bytes, bytes | None] = {}
    for turn in range(8):
        values: dict[bytes, bytes | None] = {b"often-%d" % key: tiered.value(turn) for key in range(25)}
        values |= {b"once-%d" % turn: b"kept", b"brief-%d" % turn: b"deleted", b"brief-%d" % (turn - 1): None}
        before, leader = set(cluster.store.glob("topics/*/0/*.cleaned")), cluster.leader(topic)
        write_keys(cluster, topic, values)
        latest |= values
        if turn % 2:
            # Between the objects of a round, or just behind it. The other kills come during uploads.
            wait("a round has begun", lambda before=before: set(cluster.store.glob("topics/*/0/*.cleaned")) - before)
        leader.kill()
        cluster.led(topic)
        found = dict(read_keys(cluster, topic))
        assert {key: found.get(key) for key in latest} == latest
        leader.start()
        cluster.wait_in_sync(topic)
    live = {key: value for key, value in latest.items() if value is not None} | {b"last": b""}

    def is_compacted() -> bool:
        # A tombstone goes in a later round than the value that it deletes.
        write_keys(cluster, topic, {b"last": b""})
        records = [(key, value) for key, value in read_keys(cluster, topic) if key != b"last"]
        return len(records) == len(live) - 1

    wait("replaced values and tombstones go", is_compacted)
    assert dict(read_keys(cluster, topic)) == live
    wait("the store holds exactly what the chain names", lambda: cluster.check_names(topic))


@pytest.mark.long
def test_a_topic_with_compact_and_delete_loses_old_keys_and_replaced_values(cluster: TieredCluster, topic: str) -> None:
    day_ms, now_ms = 86_400_000, int(time.time() * 1000)
    settings = {"min_cleanable_dirty_ratio": 0, "retention_ms": 10 * day_ms, "segment_ms": 100}
    cluster.create_tiered(topic, [1, 2, 3], cleanup_policy="compact,delete", **settings)
    write_keys(cluster, topic, {b"old": b"1", b"changed": b"1"}, now_ms - 5 * day_ms)
    wait("they are uploaded", lambda: cluster.led(topic).offset(LATEST_TIERED) == 1)
    write_keys(cluster, topic, {b"new": b"1", b"changed": b"2"})
    wait("the replaced value goes", lambda: read_keys(cluster, topic) == [(b"old", b"1"), (b"new", b"1"), (b"changed", b"2")])
    cluster.leader(topic).kill()
    log = cluster.led(topic)
    log.alter(retention_ms=day_ms)
    wait("the old key expires", lambda: log.offset(EARLIEST) == 2)
    write_keys(cluster, topic, {b"changed": b"3"})
    wait("the new leader compacts", lambda: read_keys(cluster, topic) == [(b"new", b"1"), (b"changed", b"3")])
    wait("the store holds exactly what the chain names", lambda: cluster.check_names(topic))


def test_a_flush_uploads_on_every_broker(cluster: TieredCluster, topic: str) -> None:
    for leader in (1, 2):
        cluster.create_tiered(f"{topic}-{leader}", [leader, 3])
        cluster.led(f"{topic}-{leader}").write(range(3), size=10)
    dohle("cluster", "flush", "--bootstrap-server", cluster.address, "--timeout-ms", "60000")
    assert [cluster.led(f"{topic}-{leader}").offset(LATEST_TIERED) for leader in (1, 2)] == [2, 2]
