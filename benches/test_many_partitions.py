"""Three nodes with ten times as many partitions: idle CPU, failover and restart must not grow faster than the partitions do.

One cluster is measured, grown, and measured again. Every partition has three replicas, so every node holds all of them."""

import contextlib
import pathlib
import shutil
import time
import urllib.request
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from harness.cluster import DohleCluster, Member
from harness.load import QUIET
from harness.node import dohle
from harness.ports import free_port
from harness.wire import RETRIABLE, Connection
from page import Page
from peers import cpu_s, resident_mib
from rounds import DEAR_ROUNDS, QUICK
from tables import Goal

FEW, MANY = (1000, 10_000) if QUICK else (10_000, 100_000)
PARTITIONS_PER_TOPIC = 100
TOPICS_PER_REQUEST = 50
PROBED_TOPICS = 10
SETTLE_S = 3
IDLE_S = 5 if QUICK else 15
TIMEOUT_S = 300
POLL_S = 0.01

# Key -> text, unit.
MEASURES = {
    "idle_cpu": ("idle CPU of three nodes", "% of a core"),
    "memory": ("memory of three idle nodes", "MiB"),
    "failover": ("broker killed with -9: until its partitions take records", "s"),
    "restart": ("killed broker started again: until it is in sync everywhere", "s"),
}


def wait(what: str, reached: Callable[[], bool]) -> None:
    """A check takes longer with more partitions. The pause grows with it, so that the nodes keep most of the CPU."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        begin = time.monotonic()
        with contextlib.suppress(OSError):
            if reached():
                return
        assert begin < deadline, f"not within {TIMEOUT_S} s: {what}"
        time.sleep(min(max(POLL_S, 2 * (time.monotonic() - begin)), 0.5))


class GrowingCluster:
    def __init__(self, folder: pathlib.Path) -> None:
        self.cluster = DohleCluster(folder, timings={})
        self.members: list[Member] = list(self.cluster.members.values())
        self.metrics_ports = {member.id: free_port() for member in self.members}
        for member in self.members:
            self.cluster.write_properties(member, metrics_listener=f"127.0.0.1:{self.metrics_ports[member.id]}")
        self.topics: list[str] = []

    @property
    def partitions(self) -> int:
        return len(self.topics) * PARTITIONS_PER_TOPIC

    def gauges(self, member: Member) -> dict[str, float]:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.metrics_ports[member.id]}/metrics", timeout=TIMEOUT_S) as response:
            lines = response.read().decode().splitlines()
        return {name: float(value) for name, value in (line.split() for line in lines if line.startswith("dohle_") and "{" not in line)}

    def is_in_sync(self) -> bool:
        led = 0.0
        for member in self.members:
            gauges = self.gauges(member)
            if gauges["dohle_partitions"] != self.partitions or gauges["dohle_under_replicated_partitions"]:
                return False
            led += gauges["dohle_led_partitions"]
        return led == self.partitions

    def grow_to(self, partitions: int) -> None:
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, **QUIET})
        while self.partitions < partitions:
            end = min(len(self.topics) + TOPICS_PER_REQUEST, partitions // PARTITIONS_PER_TOPIC)
            names = [f"t{number:05}" for number in range(len(self.topics), end)]
            new = [NewTopic(name, num_partitions=PARTITIONS_PER_TOPIC, replication_factor=3) for name in names]
            for created in admin.create_topics(new, operation_timeout=60, request_timeout=70).values():
                created.result()
            self.topics += names
            wait("every node has the new partitions", self.is_in_sync)

    def idle_cpu(self) -> float:
        time.sleep(SETTLE_S)
        begin, before = time.monotonic(), sum(cpu_s(member.pid) for member in self.members)
        time.sleep(IDLE_S)
        return (sum(cpu_s(member.pid) for member in self.members) - before) / (time.monotonic() - begin) * 100

    def probes(self, victim: Member) -> list[tuple[str, int]]:
        """Some of the partitions that `victim` leads. Brokers apply a change in the order of the topics, so the last topic is among them."""
        found = []
        with contextlib.closing(Connection(victim)) as connection:
            for topic in self.topics[:: -(len(self.topics) // PROBED_TOPICS)]:
                led = [index for index, (leader, _, _) in connection.partitions(topic).items() if leader == victim.id]
                assert led, f"broker {victim.id} leads nothing of {topic}"
                found += [(topic, index) for index in led[-2:]]
        return found

    def failover(self, victim: Member) -> float:
        """Until the other two lead all partitions, and each probed one has acknowledged a record with acks=all."""
        waiting = self.probes(victim)
        survivors = [member for member in self.members if member is not victim]
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(contextlib.closing(Connection(member, TIMEOUT_S))) for member in survivors]

            def are_written() -> bool:
                while waiting and any(takes_record(connection, *waiting[0]) for connection in connections):
                    del waiting[0]
                return not waiting

            begin = time.monotonic()
            victim.kill()
            wait("the probed partitions take records", are_written)
            took = time.monotonic() - begin
        assert sum(self.gauges(member)["dohle_led_partitions"] for member in survivors) == self.partitions
        return took

    def restart(self, victim: Member) -> float:
        begin = time.monotonic()
        victim.start()
        wait(f"broker {victim.id} is in sync everywhere", self.is_in_sync)
        return time.monotonic() - begin

    def elect_preferred_leaders(self, victim: Member) -> None:
        words = ["--bootstrap-server", self.cluster.bootstrap, "--election-type", "preferred", "--all-topic-partitions"]
        dohle("leader-election", *words, timeout=TIMEOUT_S)
        wait(f"broker {victim.id} leads again", lambda: self.gauges(victim)["dohle_led_partitions"] > 0 and self.is_in_sync())

    def measure(self) -> dict[str, list[float]]:
        found = {"idle_cpu": [self.idle_cpu()], "failover": [], "restart": []}
        found["memory"] = [sum(resident_mib(member.pid) for member in self.members)]
        for _ in range(DEAR_ROUNDS):
            # Not the active controller: an election takes the same time at any size, and would hide the growth.
            controller = self.cluster.controller()
            victim = next(member for member in self.members if member.id != controller)
            found["failover"].append(self.failover(victim))
            time.sleep(SETTLE_S)
            found["restart"].append(self.restart(victim))
            self.elect_preferred_leaders(victim)
            time.sleep(SETTLE_S)
        print(f"{self.partitions:,} partitions: {found}", flush=True)
        return found


def takes_record(connection: Connection, topic: str, partition: int) -> bool:
    error, _ = connection.produce(topic, partition, b"probe")
    assert not error or error in RETRIABLE, f"{topic}-{partition}: error {error}"
    return not error


@pytest.fixture
def growing(tmp_path: pathlib.Path) -> Iterator[GrowingCluster]:
    made = GrowingCluster(tmp_path)
    try:
        made.cluster.start()
        yield made
    finally:
        made.cluster.kill()
        for member in made.members:
            shutil.rmtree(member.data, ignore_errors=True)


@pytest.mark.timeout(3600)
def test_ten_times_the_partitions(page: Page, growing: GrowingCluster) -> None:
    growing.grow_to(FEW)
    few = growing.measure()
    growing.grow_to(MANY)
    many = growing.measure()
    for key, (text, unit) in MEASURES.items():
        values = {"dohle": many[key], "base": few[key]}
        page.three.add(f"{MANY:,} partitions: {text}; base: with {FEW:,}", unit, values, [Goal(MANY // FEW, "base")])
