"""Three nodes: how long nobody is served when one dies, what replication costs, how fast a node is back. Ours, then Apache Kafka.

Everything is measured on one cluster after the other, since three nodes of Kafka take a machine's memory and some of its time even when idle."""

import contextlib
import json
import operator
import shutil
import subprocess
import time
import traceback
from collections.abc import Callable, Sequence
from typing import NamedTuple

import pytest
from confluent_kafka import KafkaError, KafkaException

import jvm
import steady
from harness.cluster import DohleCluster, KafkaCluster
from harness.kafka import Kafka
from harness.ledger import Writer
from harness.node import BINARY
from peers import KAFKA_DELETES_AT_ONCE, Dohle, cpu_s, load, resident_mib, wait_until_deleted
from rounds import DEAR_ROUNDS, MAIN_ROUNDS, QUICK, Report, column, measured, measured_to_disk, per_gb, rate_mb, sample, wait_until_quiet, warm_page_cache
from stage import KIB, latency, produce
from tables import Goal, Table

PARTITIONS = 6
PROBES_PER_S = 600
SETTLE_S = 2
IDLE_S = 5 if QUICK else 10
SESSION_S = 9
STEADY_RECORDS_PER_S = 50_000
# A load that neither cluster is short of processors for.
LIGHT_RECORDS_PER_S = 1000
KEYED_PARTITIONS = 100
# Three compilers share the cores.
KEYED_WARM_UP_S, WARM_UP_S = 200, 80
STEADY_S = 5 if QUICK else 15
MOVED_PARTITIONS = 200 if QUICK else 1000
AFTER_FAULT_S = {"dohle": 15, "kafka": 60}
CREATE_TIMEOUT_S = 60
CREATE_ATTEMPT_S = 5


class Probe(Writer):
    """As impatient as librdkafka can be, so that what is measured is the servers."""

    SETTINGS = {
        "linger.ms": 0, "reconnect.backoff.ms": 10, "reconnect.backoff.max.ms": 50, "retry.backoff.ms": 10, "retry.backoff.max.ms": 50,
        "topic.metadata.refresh.fast.interval.ms": 10, "socket.timeout.ms": 1000, "request.timeout.ms": 900, "delivery.timeout.ms": 120_000,
        "enable.idempotence": True, "acks": "all",
    }  # fmt: skip


class Peer:
    """A cluster as what is measured."""

    def __init__(self, name, cluster):
        self.name, self.cluster, self.folder = name, cluster, cluster.folder
        self.topics = 0

    @property
    def pids(self):
        return [member.pid for member in self.cluster.members.values()]

    @property
    def address(self):
        return self.cluster.bootstrap

    def topic(self, partitions=PARTITIONS, policy="os", **how):
        """Only Dohle has a flush policy."""
        self.topics += 1
        how |= {"flush_policy": policy} if self.name == "dohle" else {}
        name = f"t{self.topics}"
        self.cluster.create(name, partitions, timeout_s=CREATE_TIMEOUT_S, **how)
        return name

    def delete(self, topic):
        self.cluster.admin().delete_topics([topic])[topic].result(CREATE_TIMEOUT_S)
        wait_until_deleted([member.data for member in self.cluster.members.values()], topic)

    @contextlib.contextmanager
    def probed(self):
        """A topic with a probe on it; afterwards all runs again and is in sync."""
        topic = self.topic(policy="commit")
        probe = Probe(self.address, topic, range(PARTITIONS), "probe", PROBES_PER_S).start()
        probe.wait_for(2 * PROBES_PER_S)
        try:
            yield topic, probe
        finally:
            probe.stop(flush=False)
            self.cluster.recover()
            self.cluster.wait_in_sync(topic, 120)
            time.sleep(SETTLE_S)

    def served_again_after(self, probe, moment):
        """How long it took until every partition acknowledged a record that was sent after `moment`."""
        deadline = time.monotonic() + AFTER_FAULT_S[self.name]
        while len(first := probe.ledger.first_ack_after(moment)) < PARTITIONS:
            assert time.monotonic() < deadline, f"only {sorted(first)} of {PARTITIONS} partitions took records again"
            time.sleep(0.05)
        return max(first.values()) - moment


def leader_killed(peer):
    with peer.probed() as (topic, probe):
        killed = time.monotonic()
        peer.cluster.leader(topic).kill()
        return peer.served_again_after(probe, killed)


def leader_paused(peer):
    with peer.probed() as (topic, probe):
        paused = time.monotonic()
        peer.cluster.leader(topic).pause()
        return peer.served_again_after(probe, paused)


def leader_stopped(peer):
    with peer.probed() as (topic, probe):
        leader = peer.cluster.leader(topic)
        begin = time.monotonic()
        leader.stop()
        time.sleep(1)
        return max(probe.ledger.longest_silence(begin, time.monotonic()).values())


def controller_killed(peer):
    with peer.probed() as (topic, probe):
        controller = peer.cluster.members[peer.cluster.controller()]
        killed = time.monotonic()
        controller.kill()
        return peer.served_again_after(probe, killed)


def topic_after_controller_killed(peer):
    """From the kill to the answer that a topic is created, with an admin client that was there before."""
    with peer.probed():
        controller = peer.cluster.members[peer.cluster.controller()]
        others = [number for number in peer.cluster.members if number != controller.id]
        peer.cluster.admin(others).list_topics(timeout=5)
        killed = time.monotonic()
        controller.kill()
        peer.topics += 1
        peer.cluster.wait("a topic is created", lambda: created(peer, f"t{peer.topics}", others), CREATE_TIMEOUT_S)
        return time.monotonic() - killed


def created(peer, topic, brokers):
    """Whether `topic` is there now. An attempt that is not answered may have been carried out all the same."""
    try:
        peer.cluster.create(topic, assignment=[brokers], via=brokers, timeout_s=CREATE_ATTEMPT_S)
    except KafkaException as error:
        return error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS
    return True


def back_in_sync(peer):
    """From the start of a killed node until it is in sync everywhere."""
    with peer.probed() as (topic, _):
        victim = peer.cluster.leader(topic)
        victim.kill()
        peer.cluster.wait_for_leaders(topic, set(peer.cluster.members) - {victim.id})
        time.sleep(SETTLE_S)
        begin = time.monotonic()
        victim.start(wait=False)
        peer.cluster.wait("it is in sync everywhere", lambda: all(len(at.isr) == 3 for at in peer.cluster.partitions(topic).values()), 60)
        return time.monotonic() - begin


def warm_up(peer):
    """For Kafka's compiler: large requests, and many small ones."""

    def turn():
        topic = peer.topic(1)
        produce(peer, topic, KIB)
        latency(peer, topic, LIGHT_RECORDS_PER_S)
        peer.delete(topic)

    jvm.warm_up(peer.pids, turn, WARM_UP_S)
    wait_until_quiet(peer)


def keyed_load(peer: Peer, policies: Sequence[str]) -> dict[str, list[Report]]:
    """The steady load, by flush policy."""
    client, topics = steady.Librdkafka(), {policy: peer.topic(KEYED_PARTITIONS, policy) for policy in policies}
    if "commit" in topics:
        steady.create_journals(client, peer, topics["commit"], LIGHT_RECORDS_PER_S)
    for topic in topics.values():
        steady.warm(client, peer, topic, LIGHT_RECORDS_PER_S, KEYED_WARM_UP_S)
    reports, seconds = {policy: [] for policy in policies}, steady.headline_seconds(LIGHT_RECORDS_PER_S)
    for policy in list(policies) * MAIN_ROUNDS:
        reports[policy].append(steady.measure(client, peer, topics[policy], LIGHT_RECORDS_PER_S, seconds))
    for topic in topics.values():
        peer.delete(topic)
    return reports


def add_keyed_load(table: Table, reports: dict[str, list[Report]]) -> None:
    columns = {"dohle": reports["commit"], "base": reports["os"], "kafka": reports["kafka"]}
    what = f"Dohle syncs on every replica; steady load, {KEYED_PARTITIONS} partitions, {LIGHT_RECORDS_PER_S:,} records/s"
    for name in ("p50", "p99", "cpu"):
        text, unit = steady.MEASURES[name]
        table.add(f"{what}: {text}; base: Dohle with `os`", unit, column(columns, operator.itemgetter(name)))


def bulk(peer, policy):
    topic = peer.topic(1, policy)
    warm_page_cache(peer.folder, 2 << 30)
    report = measured_to_disk(peer, lambda: produce(peer, topic, KIB))
    peer.delete(topic)
    values = {"cpu": per_gb(report), "machine": per_gb(report, "machine_cpu_s"), "rate": rate_mb(report)}
    return {name: sample(value, report) for name, value in values.items()}


def light_latency(peer, policy):
    topic = peer.topic(1, policy)
    warm_page_cache(peer.folder, 128 << 20)
    report = measured(peer, lambda: latency(peer, topic, LIGHT_RECORDS_PER_S))
    peer.delete(topic)
    return {quantile: sample(report["delivery_us"][quantile] / 1000, report) for quantile in ("p50", "p99")}


def steady_latency(peer):
    """Milliseconds until a record is on all three, at 50 MB/s: the 99th percentile. A follower does not lag longer than that."""
    topic = peer.topic(PARTITIONS)
    arguments = ["--topic", topic, "--rate", STEADY_RECORDS_PER_S, "--seconds", STEADY_S, "--warm-up-seconds", 3]
    report = load("latency", "--bootstrap-server", peer.address, *arguments)
    peer.delete(topic)
    return report["delivery_us"]["p99"] / 1000


def transactions_per_s(peer):
    """Of one record each, by 32 producers."""
    topic = peer.topic(PARTITIONS)
    arguments = ["--topic", topic, "--partitions", PARTITIONS, "--producers", 32, "--seconds", STEADY_S]
    report = load("transactions", "--bootstrap-server", peer.address.split(",")[0], *arguments)
    peer.delete(topic)
    return report["transactions"] / report["seconds"]


def idle_cpu(peer):
    time.sleep(SETTLE_S)
    begin, used = time.monotonic(), [cpu_s(pid) for pid in peer.pids]
    time.sleep(IDLE_S)
    return sum(cpu_s(pid) - before for pid, before in zip(peer.pids, used)) / (time.monotonic() - begin) * 100


def memory(peer):
    time.sleep(SETTLE_S)
    return sum(resident_mib(pid) for pid in peer.pids)


def reassigned(peer):
    """The longest time without an acknowledgement for a producer while all partitions move to other brokers."""
    numbers = sorted(peer.cluster.members)
    topic = peer.topic(assignment=[[numbers[index % 3], numbers[(index + 1) % 3]] for index in range(MOVED_PARTITIONS)])
    moves = [[numbers[(index + 1) % 3], numbers[(index + 2) % 3]] for index in range(MOVED_PARTITIONS)]
    plan = {"version": 1, "partitions": [{"topic": topic, "partition": index, "replicas": to} for index, to in enumerate(moves)]}
    path = peer.folder / "plan.json"
    path.write_text(json.dumps(plan))
    probe = Probe(peer.address, topic, range(0, MOVED_PARTITIONS, MOVED_PARTITIONS // 10), "probe", PROBES_PER_S).start()
    probe.wait_for(2 * PROBES_PER_S)
    begin = time.monotonic()
    words = ["reassign-partitions", "--bootstrap-server", peer.address, "--reassignment-json-file", path, "--execute"]
    subprocess.run([BINARY, *map(str, words)], check=True, capture_output=True, timeout=120)

    def done():
        return all(list(at.replicas) == moves[index] for index, at in peer.cluster.partitions(topic).items())

    peer.cluster.wait("all partitions have moved", done, 300)
    end = time.monotonic()
    time.sleep(1)
    stall = max(probe.ledger.longest_silence(begin, end).values())
    print(f"{peer.name}: {MOVED_PARTITIONS} partitions moved in {end - begin:.1f} s", flush=True)
    probe.stop(flush=False)
    return stall


def all_stopped(peer):
    took = peer.cluster.stop()
    peer.cluster.start()
    return took


class Measure(NamedTuple):
    text: str
    unit: str
    take: Callable
    rounds: int
    goals: Sequence[Goal]
    more_is_better: bool = False
    key: str | None = None


IDLE = [
    Measure("idle: memory", "MiB", memory, 1, [Goal(120)]),
    Measure("idle: CPU", "% of a core", idle_cpu, 1, [Goal(1)]),
]
FAILOVERS = [
    Measure("failover from a leader that hangs (SIGSTOP)", "s", leader_paused, MAIN_ROUNDS, [Goal(SESSION_S + 2)], key="failover"),
    Measure("failover from a leader that is killed (SIGKILL)", "s", leader_killed, MAIN_ROUNDS, [Goal(0.5)]),
]
OTHERS = [
    Measure("SIGTERM of a leader: longest time without an acknowledgement", "s", leader_stopped, DEAR_ROUNDS, [Goal(0.05)]),
    Measure("active controller killed: until all partitions take records", "s", controller_killed, DEAR_ROUNDS, [Goal(1.5)]),
    Measure("active controller killed: until a topic is created", "s", topic_after_controller_killed, DEAR_ROUNDS, [Goal(1.5)]),
    Measure("killed node started again: until it is in sync everywhere", "s", back_in_sync, DEAR_ROUNDS, [Goal(2)]),
    Measure("produce latency at 50 MB/s, 1 KiB: p99", "ms", steady_latency, 1, [Goal(100)]),
    Measure("transactions of one record, 32 producers: rate", "1/s", transactions_per_s, 1, [Goal(2000)], True),
    Measure(f"{MOVED_PARTITIONS:,} partitions reassigned: longest time without an acknowledgement", "s", reassigned, 1, [Goal(1)]),
    Measure("SIGTERM to all three at once: until all are gone", "s", all_stopped, 1, [Goal(8)]),
]


@contextlib.contextmanager
def running(name, folder):
    cluster = DohleCluster(folder / name, timings={}) if name == "dohle" else KafkaCluster(folder / name, **KAFKA_DELETES_AT_ONCE)
    try:
        yield Peer(name, cluster.start())
    finally:
        # A Kafka cluster whose start has failed does not know its processes.
        (Kafka(cluster.folder) if name == "kafka" else cluster).kill()
    shutil.rmtree(cluster.folder)


class Taken:
    """Values by measure and peer. One failure must not cost the other measures."""

    def __init__(self):
        self.values, self.errors = {}, []

    def take(self, peer, measures):
        for measure in measures:
            try:
                values = [measure.take(peer) for _ in range(measure.rounds)]
                self.values.setdefault(measure.text, {})[peer.name] = values
                print(f"{peer.name}: {measure.text}: {values} {measure.unit}", flush=True)
            except Exception as error:  # Whatever it is, `add` raises it.
                traceback.print_exc()
                self.errors.append(error)
                peer.cluster.recover()

    def add(self, table, measures):
        for measure in measures:
            table.add(measure.text, measure.unit, self.values.get(measure.text, {}), measure.goals, measure.more_is_better, measure.key)
        if self.errors:
            raise self.errors[0]


def one_node(folder):
    peer = Dohle(folder).start()
    try:
        values = []
        for number in range(MAIN_ROUNDS):
            peer.create(f"t{number}")
            warm_page_cache(peer.folder)
            values.append(per_gb(measured(peer, lambda: produce(peer, f"t{number}", KIB))))
        return values
    finally:
        peer.discard()


def add_loads(table, loads, base):
    """`loads` has what `bulk` and `light_latency` report, by flush policy and for Kafka."""
    texts = {
        "cpu": ("produce 1 KiB: broker CPU", "s/GB"),
        "machine": ("produce 1 KiB: CPU of the whole machine but the client, until the records are on disk", "s/GB"),
        "rate": ("produce 1 KiB: rate", "MB/s"),
        "p50": (f"produce latency at {LIGHT_RECORDS_PER_S:,} records/s, 1 KiB: p50", "ms"),
        "p99": (f"produce latency at {LIGHT_RECORDS_PER_S:,} records/s, 1 KiB: p99", "ms"),
    }
    for policy, who in (("commit", "Dohle syncs on every replica"), ("os", "neither syncs")):
        for name, (text, unit) in texts.items():
            values = {peer: [report[name] for report in loads[kind]] for peer, kind in (("dohle", policy), ("kafka", "kafka"))}
            goals = []
            if (policy, name) == ("os", "cpu"):
                goals = [Goal(4, "base")]
                text, values["base"] = f"{text}; base: one node", base
            table.add(f"{who}; {text}", unit, values, goals, name == "rate")


@pytest.mark.timeout(1500)
def test_three_nodes(page, tmp_path):
    """Needs more than two cores: on those, three JVMs never get warm."""
    base, loads, keyed = one_node(tmp_path / "one"), {}, {}
    for name, kinds in (("dohle", ["commit", "os"]), ("kafka", ["kafka"])):
        with running(name, tmp_path) as peer:
            keyed |= keyed_load(peer, kinds)
            if name == "kafka":
                warm_up(peer)
            for kind in kinds * MAIN_ROUNDS:
                loads.setdefault(kind, []).append(bulk(peer, kind) | light_latency(peer, kind))
                print(f"{kind}: {loads[kind][-1]}", flush=True)
    add_keyed_load(page.three, keyed)
    add_loads(page.three, loads, base)


@pytest.mark.timeout(1500)
def test_failover(page, tmp_path):
    taken = Taken()
    for name in ("dohle", "kafka"):
        with running(name, tmp_path) as peer:
            taken.take(peer, IDLE[:1])
            if name == "kafka":
                warm_up(peer)
            taken.take(peer, [*IDLE[1:], *FAILOVERS])
    taken.add(page.three, [*FAILOVERS, *IDLE])


@pytest.mark.timeout(3600)
def test_three_nodes_in_operation(page, tmp_path):
    taken = Taken()
    for name in ("dohle", "kafka"):
        with running(name, tmp_path) as peer:
            if name == "kafka":
                warm_up(peer)
            taken.take(peer, OTHERS)
    taken.add(page.three, OTHERS)
