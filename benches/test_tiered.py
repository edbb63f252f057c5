"""P24: tiered storage, with MinIO behind a proxy that adds 50 ms to each request."""

import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from confluent_kafka import Producer

from harness.cloud_mocks import S3Bucket
from harness.cluster import DohleCluster
from harness.store import BUCKET
from harness.store_proxy import StoreProxy, running_store
from harness.tiered import EARLIEST_LOCAL, LATEST, TOPIC, Partition, wait
from peers import Dohle, load, resident_mib
from rounds import PAIRS, QUICK, rate_mb
from tables import Goal

# For a trial of this file with an unoptimised binary.
SCALE = float(os.environ.get("DOHLE_BENCH_SCALE", "1"))
MIB, GIB = 1 << 20, 1 << 30
DELAY_S = 0.05
# The size at which a tiered topic rolls, and the largest range that a broker reads.
OBJECT_BYTES, RANGE_BYTES = max(MIB, int(128 * MIB * SCALE)), 16 * MIB
RECORD_BYTES = 128 << 10
TIERED_BYTES = 8 * OBJECT_BYTES
# 20 MiB/s, which fills an object every 6.4 s.
LATENCY_RECORD_BYTES, LATENCY_RATE, LATENCY_PAIRS = 64 << 10, 320, min(PAIRS, 7)
PARTITIONS, FEW_OBJECTS, MANY_OBJECTS = max(1, int(100 * SCALE)), max(10, int(1000 * SCALE)), int(100_000 * SCALE)
# Of what takes a second or less.
REPEATS = 3 if QUICK else 5
PROGRESS_TIMEOUT_S = 120
HOURLY_OBJECTS, REPLAY_DELAY_S = 24 * (30 if QUICK else 365), 0.1
NODE = {"remote.log.manager.task.interval.ms": 1000, "log.segment.delete.delay.ms": 0}


@pytest.fixture(scope="module")
def proxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[StoreProxy]:
    """The store and the proxy stand for other machines. They inherit from the thread that starts them that they run only on an idle core."""
    folder = tmp_path_factory.mktemp("store")

    def start() -> StoreProxy:
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        return StoreProxy(stack.enter_context(running_store(folder)))

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as starter:
        slow = starter.submit(start).result()
        slow.delay_s = DELAY_S
        yield slow
        slow.stop()
    shutil.rmtree(folder)


def write(partition: Partition, size: int) -> None:
    producer, value = Producer({"bootstrap.servers": partition.address, "queue.buffering.max.kbytes": 1 << 21}), os.urandom(RECORD_BYTES)
    expected = partition.offset(LATEST) + size // RECORD_BYTES
    for _ in range(size // RECORD_BYTES):
        producer.produce(partition.topic, value, partition=0)
    assert producer.flush(PROGRESS_TIMEOUT_S) == 0 and partition.offset(LATEST) == expected


def wait_until_tiered(partition: Partition) -> int:
    """Until only the active segment is on the disk. Returns where that begins."""
    active_from = partition.offset(LATEST) - OBJECT_BYTES // RECORD_BYTES
    while (start := partition.offset(EARLIEST_LOCAL)) < active_from:
        wait("another segment is only in the store", lambda: partition.offset(EARLIEST_LOCAL) > start)
    return start


def read_rate(partition: Partition, records: int) -> float:
    """MB/s of one librdkafka consumer, from before its first fetch."""
    arguments = ["--bootstrap-server", partition.address, "--topic", partition.topic, "--records", records]
    return float(rate_mb(load("consume", *arguments, fetch_queue_backoff_ms=10)))


def raw_rate(proxy: StoreProxy, sizes: dict[str, int]) -> float:
    """MB/s of four connections that take turns at the ranges of these objects."""
    signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{proxy.store.key}:{proxy.store.secret}"]
    options = ["-sS", "--fail", "--noproxy", "*", *signed, "-o", os.devnull, "-w", "%{size_download} "]
    ranges = [(name, first) for name, size in sizes.items() for first in range(0, size, RANGE_BYTES)]
    requests = [
        ["--next", *options, "-r", f"{first}-{first + RANGE_BYTES - 1}", f"{proxy.address}/{BUCKET}/{name}"] for name, first in ranges
    ]
    commands = [[word for request in requests[turn::4] for word in request][1:] for turn in range(4)]
    begin = time.monotonic()
    readers = [subprocess.Popen(["curl", *words], stdout=subprocess.PIPE) for words in commands if words]
    received = sum(int(size) for reader in readers for size in reader.communicate()[0].split())
    assert received == sum(sizes.values())
    return received / 1e6 / (time.monotonic() - begin)


@pytest.mark.timeout(900)
def test_p24_requests_and_a_cold_reader(proxy: StoreProxy, own: Callable[[Dohle], Dohle], page: Any, tmp_path: pathlib.Path) -> None:
    peer = own(Dohle(tmp_path, **NODE, **proxy.settings("cold"))).start()
    partition = Partition(peer.address, "t").create(segment_bytes=OBJECT_BYTES)
    wait("the node owns the store", lambda: proxy.count("PUT", "cold/backup/progress"))
    before = proxy.count("PUT", "cold/")
    write(partition, TIERED_BYTES + OBJECT_BYTES // 2)
    records = wait_until_tiered(partition)
    gibibytes, sizes = records * RECORD_BYTES / GIB, proxy.store.sizes("cold/topics/")
    puts, gets, cold, raw = (proxy.count("PUT", "cold/") - before) / gibibytes, [], [], []
    for _ in range(REPEATS):
        raw.append(raw_rate(proxy, sizes))
        # Without cached footers and ranges.
        peer.stop()
        peer.start()
        wait("the node leads", lambda: partition.offset(LATEST))
        before = proxy.count("GET", "cold/topics/")
        cold.append(read_rate(partition, records))
        gets.append((proxy.count("GET", "cold/topics/") - before) / gibibytes)
    page.alone.add("P24 tiered storage: PUTs per GiB", "", {"dohle": [puts]}, [Goal(12)])
    page.alone.add("P24 tiered storage: GETs per GiB, read in order", "", {"dohle": gets}, [Goal(80)])
    what = "P24 tiered storage: one cold reader; base: four raw connections to the store"
    page.alone.add(what, "MB/s", {"base": raw, "dohle": cold}, [Goal(0.8, "base")], more_is_better=True)


@pytest.mark.timeout(900)
def test_p24_produce_latency(proxy: StoreProxy, own: Callable[[Dohle], Dohle], page: Any, tmp_path: pathlib.Path) -> None:
    """Two topics take turns. In each turn one of them gets a segment's worth, and closes and deletes a segment early on."""
    peer = own(Dohle(tmp_path, **NODE, **proxy.settings("latency"), log_retention_check_interval_ms=1000)).start()
    topics = {
        "base": Partition(peer.address, "local").create(segment_bytes=OBJECT_BYTES, remote_storage_enable="false", retention_bytes=1),
        "dohle": Partition(peer.address, "tiered").create(segment_bytes=OBJECT_BYTES),
    }
    for partition in topics.values():
        write(partition, OBJECT_BYTES * 7 // 8)
    program, seconds = pathlib.Path(__file__).with_name("produce_latency.py"), OBJECT_BYTES / LATENCY_RECORD_BYTES / LATENCY_RATE
    taken: dict[str, list[float]] = {kind: [] for kind in topics}
    for pair in range(LATENCY_PAIRS):
        for kind in sorted(topics, reverse=pair % 2 == 1):
            partition = topics[kind]
            end = partition.offset(LATEST)
            arguments = [peer.address, partition.topic, LATENCY_RECORD_BYTES, LATENCY_RATE, seconds]
            taken[kind].append(float(subprocess.check_output([sys.executable, program, *map(str, arguments)])))
            if kind == "dohle":
                partition.wait_until_tiered(end)
    page.alone.add("P24 produce p99 at 20 MiB/s while uploading; base: without tiering", "ms", taken, [Goal(1.1, "base")])


@pytest.mark.timeout(1800)
def test_p24_replay_of_a_quiet_topic(own: Callable[[Dohle], Dohle], page: Any, tmp_path: pathlib.Path) -> None:
    """The store is in memory, so that only its latency counts. The goal is a twentieth of a round trip for each object."""
    with S3Bucket() as store:
        store.page_size = 1000
        peer = own(Dohle(tmp_path, **store.settings(), remote_log_manager_task_interval_ms=5, remote_log_roll_ms=1)).start()
        partition = Partition(peer.address, "t").create(local_retention_ms=1)
        producer, records, taken = Producer({"bootstrap.servers": peer.address, "linger.ms": 0, "log_level": 0}), 0, []

        def objects() -> int:
            return sum("topics/" in name for name in list(store.objects))

        while objects() < HOURLY_OBJECTS:
            for _ in range(100):
                producer.produce("t", str(records), partition=0)
                assert producer.flush(PROGRESS_TIMEOUT_S) == 0
                records += 1
                time.sleep(0.005)
        partition.wait_until_tiered(records)
        store.delay_s = REPLAY_DELAY_S
        for _ in range(3):
            peer.stop()
            peer.start()
            wait("the node leads", lambda: partition.offset(LATEST))
            begin = time.monotonic()
            assert partition.read() == list(range(records))
            taken.append((time.monotonic() - begin) * 1000 / objects())
        what = f"P24 replay of {objects():,} small objects, at {REPLAY_DELAY_S * 1000:.0f} ms per request"
        page.alone.add(what, "ms per object", {"dohle": taken}, [Goal(REPLAY_DELAY_S * 1000 / 20)])


def make_objects(peer: Dohle, store: pathlib.Path, count: int) -> int:
    """The node uploads whatever a partition has as soon as it can. Returns how many objects there are."""
    producer, found, progress_at = Producer({"bootstrap.servers": peer.address, "linger.ms": 1, "log_level": 0}), 0, time.monotonic()
    while found < count:
        # A record makes one object at most.
        for _ in range(max(1, min(50, (count - found) // PARTITIONS))):
            for index in range(PARTITIONS):
                producer.produce("t", b"x", partition=index)
            assert producer.flush(PROGRESS_TIMEOUT_S) == 0
            time.sleep(0.01)
        if (now := sum(len(os.listdir(folder)) for folder in store.glob("topics/*/*"))) > found:
            found, progress_at = now, time.monotonic()
        assert time.monotonic() - progress_at < PROGRESS_TIMEOUT_S, peer.node.log()
    for index in range(PARTITIONS):
        partition = Partition(peer.address, "t", index)
        partition.wait_until_tiered(partition.offset(LATEST))
    return found


def restart(peer: Dohle) -> tuple[float, float, float]:
    """Milliseconds until the oldest record of a partition is read, and MiB of memory then and after that of every partition."""
    peer.stop()
    partitions = [Partition(peer.address, "t", index) for index in range(PARTITIONS)]
    begin = time.monotonic()
    peer.start()
    wait("the first record is read", lambda: partitions[0].fetch(0).batches)
    taken_ms, started_mib = (time.monotonic() - begin) * 1000, resident_mib(peer.pid, "RssAnon")
    for partition in partitions:
        wait("its first record is read", lambda: partition.fetch(0).batches)  # noqa: B023
    return taken_ms, started_mib, resident_mib(peer.pid, "RssAnon")


@pytest.mark.timeout(1800)
def test_p24_start_with_many_objects(own: Callable[[Dohle], Dohle], page: Any, tmp_path: pathlib.Path) -> None:
    """The store is a directory: MinIO would take a quarter of an hour for these objects."""
    store = tmp_path / "store"
    store.mkdir()
    peer = own(Dohle(tmp_path, **NODE, remote_log_storage_url=f"file://{store}", remote_log_roll_ms=1)).start()
    Partition(peer.address, "t").create(PARTITIONS, local_retention_ms=1)
    times, memory, with_cache, counts = {}, {}, {}, {}
    for kind, count in [("base", FEW_OBJECTS), ("dohle", MANY_OBJECTS)]:
        counts[kind] = make_objects(peer, store, count)
        times[kind], memory[kind], with_cache[kind] = zip(*(restart(peer) for _ in range(REPEATS)), strict=True)
    what = f"{counts['dohle']:,} objects in a directory; base: {counts['base']:,}"
    page.alone.add(f"P24 from the start to the oldest record, with {what}", "ms", times, [Goal(1.2, "base")])
    page.alone.add(f"P24 memory after that, with {what}", "MiB", memory, [Goal(1.2, "base")])
    page.alone.add(f"P24 memory after a read of each partition has filled the cache, with {what}", "MiB", with_cache, [])


def replace(cluster: DohleCluster, number: int) -> float:
    """Seconds from the start of a broker with an empty disk until it is in sync."""
    member = cluster.members[number]
    assert member.stop() == 0
    cluster.wait("it has left the ISR", lambda: number not in cluster.partitions("t", via=[min(cluster.members)])[0].isr)
    shutil.rmtree(member.data)
    begin = time.monotonic()
    member.start()
    cluster.wait_in_sync("t")
    return time.monotonic() - begin


@pytest.mark.timeout(900)
def test_p24_replacing_a_node(proxy: StoreProxy, page: Any, tmp_path: pathlib.Path, request: pytest.FixtureRequest) -> None:
    settings = NODE | proxy.settings("replace") | {"default.replication.factor": 2, "min.insync.replicas": 1}
    cluster = DohleCluster(tmp_path, brokers=2, controllers=1, **settings)
    request.addfinalizer(cluster.kill)
    leader, follower = sorted(cluster.members)
    cluster.start().create("t", assignment=[[leader, follower]], **(TOPIC | {"segment.bytes": OBJECT_BYTES}))
    partition, taken, sizes = Partition(cluster.members[leader].address, "t"), {}, {}
    # The same part of a segment stays local each time.
    for kind, more in [("base", OBJECT_BYTES * 3 // 2), ("dohle", TIERED_BYTES - OBJECT_BYTES)]:
        write(partition, more)
        sizes[kind] = wait_until_tiered(partition) * RECORD_BYTES // MIB
        taken[kind] = [replace(cluster, follower) for _ in range(REPEATS)]
    what = f"P24 replacing a node, with {sizes['dohle']:,} MiB tiered; base: {sizes['base']:,} MiB"
    page.alone.add(what, "s", taken, [Goal(1.2, "base")])
