"""Members and coordinators of a consumer group (KIP-848) and of a share group are killed and paused under load. Row F22 of
docs/internals/faults.md."""

import contextlib
import pathlib
import time
from collections.abc import Callable, Iterator, Sequence

import pytest
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from harness.cluster import Cluster, make_cluster
from harness.load import Load, read_back
from harness.node import dohle
from harness.offsets import committed_offsets
from harness.worker_history import Accepted, Committed, Delivered, Fault, check_consumer_group, check_share_group
from harness.workers import Client, Kind, Worker

TOPIC = "t"
PARTITIONS = 6
RECORDS_PER_SECOND = 30
KINDS: tuple[Kind, ...] = ("consumer", "share")
SESSION_MS = 6000
SETTINGS = {
    # One coordinator has both groups. Every node leads a share coordinator, and two partitions of the topic.
    "offsets.topic.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 3,
    **{f"group.{kind}.{bound}session.timeout.ms": SESSION_MS for kind in KINDS for bound in ("", "min.")},
    **{f"group.{kind}.{bound}heartbeat.interval.ms": 500 for kind in KINDS for bound in ("", "min.")},
    **{f"group.share.{bound}record.lock.duration.ms": SESSION_MS for bound in ("", "min.")},
    # No record may be archived.
    "group.share.delivery.count.limit": 10,
}


class Groups:
    """A consumer group and a share group on one topic, each named for its kind."""

    def __init__(self, folder: pathlib.Path, cluster: Cluster) -> None:
        self.folder, self.cluster = folder, cluster
        self.workers: dict[Kind, list[Worker]] = {kind: [] for kind in KINDS}
        self.active: dict[Kind, list[Worker]] = {kind: [] for kind in KINDS}
        self.faults: list[Fault] = []
        cluster.create(TOPIC, PARTITIONS)
        earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(ResourceType.GROUP, "share", incremental_configs=[earliest])
        cluster.admin().incremental_alter_configs([resource])[resource].result()
        # When every broker knows this topic, it also knows the setting.
        cluster.create("later")
        self.load = Load(cluster.bootstrap)
        self.load.begin([TOPIC], PARTITIONS, RECORDS_PER_SECOND)

    def add_members(self, client: Client) -> None:
        for kind in KINDS:
            worker = Worker(self.folder, client, kind, self.cluster.bootstrap, TOPIC, kind).start()
            self.workers[kind].append(worker)
            self.active[kind].append(worker)

    def wait(self, what: str, reached: Callable[[], object]) -> None:
        """Fails at once if a member has died by itself."""
        self.cluster.wait(what, lambda: all(worker.runs for kind in KINDS for worker in self.active[kind]) and reached())

    def wait_for_progress(self) -> None:
        """Until all members and all partitions have settled records that are written from now on."""
        ends = self.ends()

        def progress(worker: Worker) -> set[int]:
            settled = (event for event in worker.events() if isinstance(event, Committed | Accepted))
            return {event.partition for event in settled if settled_end(event) > ends[event.partition]}

        for kind in KINDS:
            active = self.active[kind]
            self.wait(f"every {kind} member makes progress", lambda active=active: all(map(progress, active)))
            self.wait(
                f"the {kind} group reads all partitions", lambda active=active: len(set().union(*map(progress, active))) == PARTITIONS
            )

    def ends(self) -> dict[int, int]:
        ends = dict.fromkeys(range(PARTITIONS), 0)
        for _, partition, offset in list(self.load.acked):
            ends[partition] = max(ends[partition], offset + 1)
        return ends

    @contextlib.contextmanager
    def fault(self) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.wait_for_progress()
        self.faults.append(Fault(began, time.monotonic()))
        # So that each partition has confirmations from outside a fault, which the next one must not undo.
        self.wait_for_progress()

    def take_victims(self) -> list[Worker]:
        """The oldest member of each group. That of the share group holds records."""
        holder = self.active["share"][0]
        holder.hold()
        self.wait("a member holds records", holder.is_holding)
        return [self.active[kind].pop(0) for kind in KINDS]

    def kill_members(self) -> None:
        with self.fault():
            for victim in self.take_victims():
                victim.kill()

    def pause_members(self) -> None:
        with self.fault():
            victims = self.take_victims()
            for victim in victims:
                victim.pause()
            self.wait_for_progress()
            for kind, victim in zip(KINDS, victims, strict=True):
                victim.resume()
                self.active[kind].append(victim)

    def kill_coordinator(self) -> None:
        with self.fault():
            victim = self.cluster.leader("__consumer_offsets")
            victim.kill()
            self.wait_for_progress()
            victim.start()
            self.wait_in_sync()

    def pause_coordinator(self) -> None:
        with self.fault():
            victim = self.cluster.leader("__consumer_offsets")
            victim.pause()
            self.wait_for_progress()
            victim.go_on()
            self.wait_in_sync()

    def wait_in_sync(self) -> None:
        for topic in (TOPIC, "__consumer_offsets", "__share_group_state"):
            self.cluster.wait_in_sync(topic)

    def committed_offsets(self) -> dict[int, int]:
        return committed_offsets(self.cluster.bootstrap, "consumer", TOPIC, PARTITIONS)

    def share_start_offsets(self) -> dict[int, int]:
        table = dohle("share-groups", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--group", "share").stdout
        header, *rows = (line.split() for line in table.splitlines() if line.strip())
        return {int(row[header.index("PARTITION")]): int(row[header.index("START-OFFSET")].replace("-", "0")) for row in rows}

    def check(self) -> None:
        self.load.end()
        ends = self.ends()
        self.wait("the consumer group has committed everything", lambda: self.committed_offsets() == ends)
        self.wait("the share group has no lag", lambda: self.share_start_offsets() == ends)
        written = read_back(self.cluster.bootstrap, TOPIC, PARTITIONS)
        consumer, share = ({worker.name: worker.events() for worker in self.workers[kind]} for kind in KINDS)
        assert check_consumer_group(consumer, written, self.faults) == []
        assert check_share_group(share, written, self.faults) == []
        deliveries = sum(isinstance(event, Delivered) for events in share.values() for event in events)
        assert deliveries > len(written), "the records of a killed member are delivered again"
        print(f"{len(written)} records, {deliveries} deliveries to the share group, {len(self.faults)} faults")

    def kill(self) -> None:
        for kind in KINDS:
            for worker in self.workers[kind]:
                worker.kill()
        self.load.abandon()


def settled_end(event: Committed | Accepted) -> int:
    return event.offset if isinstance(event, Committed) else max(event.offsets, default=-1) + 1


@pytest.fixture
def groups(tmp_path: pathlib.Path, own: Callable) -> Groups:
    return own(Groups(tmp_path, own(make_cluster(tmp_path / "cluster", **SETTINGS)).start()))


def grow(groups: Groups, clients: Sequence[Client]) -> None:
    """One member after the other, so that partitions are handed over."""
    for client in clients:
        groups.add_members(client)
        groups.wait_for_progress()


def test_f22_a_member_and_the_coordinator_are_killed(groups: Groups) -> None:
    grow(groups, ["librdkafka", "librdkafka"])
    groups.kill_coordinator()
    groups.kill_members()
    groups.check()


@pytest.mark.long
@pytest.mark.parametrize("client", ["librdkafka", "java"])
def test_f22_members_and_coordinators_are_killed_and_paused(groups: Groups, client: Client, request: pytest.FixtureRequest) -> None:
    grow(groups, [client, client])
    for _ in range(request.config.getoption("--rounds")):
        grow(groups, [client])
        groups.pause_members()
        groups.pause_coordinator()
        groups.kill_members()
        groups.kill_coordinator()
    groups.check()
