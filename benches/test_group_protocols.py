"""P22: consumer groups (KIP-848) and share groups, beside Apache Kafka."""

import concurrent.futures
import itertools
import pathlib
import random
import time
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from harness.worker_history import Assigned
from harness.workers import Worker
from jvm import warm_up
from page import Page
from peers import ApacheKafka, Dohle, Peer, load
from rounds import DEAR_ROUNDS, QUICK, column, measured
from stage import produce
from tables import Goal

pytestmark = pytest.mark.timeout(1800)

# Groups that are timed side by side; they mostly wait.
SAMPLES = 3 if QUICK else 5
# Kafka's heartbeat interval. A member comes or dies at any point of it.
HEARTBEAT_S = 5
SESSION_S = 45
WAIT_S = 120
PARTITIONS = 12
# Records of 100 bytes in batches of 100.
QUEUE_PARTITIONS = 4
QUEUE_RECORDS = 8_000_000
QUEUE_SECONDS = 4 if QUICK else 10
QUEUE_WARM_UP_S = 120
# Records per poll, and a `fetch.max.bytes` that just holds them. Kafka walks all batches within that limit at every fetch.
POLLS = {500: 64 * 1024, 1: 16 * 1024}
# Kafka refuses to create 10,000 partitions with one request.
LARGE_TOPICS = [f"large-{number}" for number in range(10)]
LARGE_PARTITIONS = 1000
MEMBERS = 1000
groups = (f"g{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def peers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Peer]]:
    """Both with their defaults, and with the coordinators' topics created."""
    both = [Dohle(tmp_path_factory.mktemp("dohle")), ApacheKafka(tmp_path_factory.mktemp("kafka"))]
    try:
        for peer in both:
            peer.start().create("small", PARTITIONS)
            produce(peer, "small", 100, "--partitions", PARTITIONS, records=100 * PARTITIONS)
            consume_queue(peer, "small", PARTITIONS, 100, max_records=500, seconds=5)
        yield both
    finally:
        for peer in both:
            peer.discard()


def new_group(peer: Peer, settings: dict[str, str]) -> str:
    group = next(groups)
    if settings:
        entries = [ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET) for key, value in settings.items()]
        resource, admin = (
            ConfigResource(ResourceType.GROUP, group, incremental_configs=entries),
            AdminClient({"bootstrap.servers": peer.address}),
        )
        admin.incremental_alter_configs([resource])[resource].result(WAIT_S)
    return group


def sample(peers: list[Peer], measure: Callable[[Peer], object]) -> dict[str, list]:
    """All samples of one peer at once, started a second apart."""
    samples = {}
    for peer in peers:
        with concurrent.futures.ThreadPoolExecutor(SAMPLES) as threads:
            running = []
            for _ in range(SAMPLES):
                running.append(threads.submit(measure, peer))
                time.sleep(1)
            samples[peer.name] = [future.result() for future in running]
    return samples


def owns_at(worker: Worker, count: int) -> float:
    """Waits until the member has so many partitions; returns when it got them."""
    deadline = time.monotonic() + WAIT_S
    while len(worker.partitions()) != count:
        assert worker.runs and time.monotonic() < deadline, worker.said()
        time.sleep(0.05)
    return max(event.at for event in worker.events() if isinstance(event, Assigned))


def join_and_die(peer: Peer, folder: pathlib.Path) -> dict[str, float]:
    """A second member joins a group, and is killed."""
    group = new_group(peer, {"consumer.disconnect.grace.ms": "2000"} if peer.name == "dohle" else {})
    first, second = (Worker(folder, "librdkafka", "consumer", peer.address, "small", group) for _ in range(2))
    try:
        owns_at(first.start(), PARTITIONS)
        time.sleep(random.uniform(0, HEARTBEAT_S))
        joined_at = owns_at(second.start(), PARTITIONS // 2)
        time.sleep(random.uniform(0, HEARTBEAT_S))
        killed_at = time.monotonic()
        second.kill()
        return {"join": joined_at - second.events()[0].at, "kill": owns_at(first, PARTITIONS) - killed_at}
    finally:
        first.kill()
        second.kill()


def test_p22_a_member_joins_and_is_killed(peers: list[Peer], page: Page, tmp_path: pathlib.Path) -> None:
    taken = sample(peers, lambda peer: join_and_die(peer, tmp_path))
    page.groups.add("a new member has its partitions", "s", column(taken, lambda times: times["join"]), [Goal(1.1, "kafka")])
    what = "a killed member's partitions move, with `consumer.disconnect.grace.ms=2000`"
    page.groups.add(what, "s", column(taken, lambda times: times["kill"]), [Goal(0.3, "kafka")])


def first_record_s(peer: Peer) -> float:
    group = new_group(peer, {"share.auto.offset.reset": "earliest"})
    began = time.monotonic()
    with ShareConsumer({"bootstrap.servers": peer.address, "group.id": group, "log_level": 3}) as consumer:
        consumer.subscribe(["small"])
        while not len(consumer.poll(0.1)):
            assert time.monotonic() < began + WAIT_S
        return time.monotonic() - began


def test_p22_first_record_of_a_share_group(peers: list[Peer], page: Page) -> None:
    page.groups.add("first record of a new share group", "s", sample(peers, first_record_s), [Goal(0.1, "kafka")])


def consume_queue(peer: Peer, topic: str, partitions: int, records_each: int, max_records: int, seconds: int) -> dict:
    group = new_group(peer, {"share.partition.max.record.locks": "4000"})
    return load(
        "share", "--bootstrap-server", peer.address, "--topic", topic, "--group", group, "--partitions", partitions,
        "--records", records_each, "--max-records", max_records, "--max-bytes", POLLS[max_records], "--seconds", seconds,
    )  # fmt: skip


def test_p22_share_records_per_cpu_second(peers: list[Peer], page: Page) -> None:
    def consume(peer: Peer, max_records: int) -> dict:
        return consume_queue(peer, "queue", QUEUE_PARTITIONS, QUEUE_RECORDS // QUEUE_PARTITIONS, max_records, QUEUE_SECONDS)

    for peer in peers:
        peer.create("queue", QUEUE_PARTITIONS, file_delete_delay_ms=1000)
        produce(peer, "queue", 100, "--partitions", QUEUE_PARTITIONS, records=QUEUE_RECORDS, batch_num_messages=100)
    for max_records in POLLS:
        warm_up([peers[-1].pid], lambda max_records=max_records: consume(peers[-1], max_records), QUEUE_WARM_UP_S)
        reports = {peer.name: [] for peer in peers}
        for peer in peers * DEAR_ROUNDS:
            reports[peer.name].append(measured(peer, lambda peer=peer, max_records=max_records: consume(peer, max_records)))
        what = f"share group, {max_records} per poll"
        per_cpu_s = column(reports, lambda report: report["records"] / report["broker_cpu_s"])
        page.groups.add(f"{what}: records per CPU-second", "1/s", per_cpu_s, [Goal(5, "kafka")], more_is_better=True)
        rates = column(reports, lambda report: report["records"] / report["seconds"])
        page.groups.add(f"{what}: records per second", "1/s", rates, more_is_better=True)
    for peer in peers:
        peer.delete("queue")


def settle(peer: Peer) -> dict:
    topics = [word for topic in LARGE_TOPICS for word in ("--topic", topic)]
    sizes = ["--partitions", len(LARGE_TOPICS) * LARGE_PARTITIONS, "--members", MEMBERS]
    return load("settle", "--bootstrap-server", peer.address, "--group", next(groups), *topics, *sizes)


def test_p22_a_large_group_settles(peers: list[Peer], page: Page) -> None:
    """The last test of the file: it leaves the peers with 10,000 partitions."""
    reports = {}
    for peer in peers:
        for topic in LARGE_TOPICS:
            peer.create(topic, LARGE_PARTITIONS)
        if peer.name == "kafka":
            settle(peer)
        reports[peer.name] = []
        for _ in range(DEAR_ROUNDS):
            # The members of the last round must not expire during this one. A quick run is over before they do.
            time.sleep(0 if QUICK else SESSION_S + HEARTBEAT_S)
            reports[peer.name].append(measured(peer, lambda peer=peer: settle(peer)))
    what = "1,000 members start within 5 s, and settle over 10,000 partitions"
    page.groups.add(f"{what}: CPU", "s", column(reports, lambda report: report["broker_cpu_s"]), [Goal(0.2, "kafka")])
    page.groups.add(f"{what}: time", "s", column(reports, lambda report: report["seconds"]))
