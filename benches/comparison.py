"""Runs a load of Java's clients against three nodes of Dohle and of a warm Kafka, in turns."""

import contextlib
import dataclasses
import functools
import operator
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from jvm import warm_up
from peers import Floor
from plan import BUSY_RATE
from rounds import MAIN_ROUNDS, QUICK, Report, column, measured
from steady import OVERLOADED_MS, VALUE_BYTES, Java
from volumes import CAN_BE_MADE, local_volume
from zones import IDS, Zones

# The timeout leaves out the fixtures, which warm Kafka up.
MARKS = [pytest.mark.timeout(300, func_only=True), pytest.mark.skipif(not CAN_BE_MADE, reason="a loop device needs root")]

WARM_UP_S = 140
PARTITIONS = 12
# The length of a round, and of the unmeasured one before them. The first second of a steady load is not part of its latencies.
STEADY_S, TOOL_S, REHEARSAL_S = (2, 1, 2) if QUICK else (4, 3, 2)
LOCAL_GIB = 4 if QUICK else 8
# Of the producer tool: its first run, and the most that keeps a test's topics within a volume.
FIRST_BYTES, RUN_BYTES_MAX = (1 << 20, 1 << 20) if QUICK else (4 << 20, 400 << 20)
# Those of the tables, in the order in which they take turns.
COLUMNS = (os.environ.get("DOHLE_BENCH_COLUMNS") or "dohle,os,kafka,floor").split(",")
CLUSTER_COLUMNS = [name for name in COLUMNS if name != "floor"]


@dataclasses.dataclass(eq=False)
class Target:
    """A topic that a load runs against."""

    brokers: Zones | Floor
    topic: str
    # The producer tool's last rate.
    records_per_s: float | None = None

    def settings(self, has_tls: bool = False) -> dict[str, str]:
        if isinstance(self.brokers, Floor):
            return {"bootstrap.servers": self.brokers.address}
        return self.brokers.client_settings(has_tls)


# Takes the seconds that it runs for.
Load = Callable[[Target, int], Report]
Reports = dict[str, list[Report]]


class Site:
    """What the tests of a file share, because it has to stay warm. A Kafka or a client that has ended is replaced."""

    def __init__(self, folders: pytest.TempPathFactory, stack: contextlib.ExitStack) -> None:
        self.folders, self._stack = folders, stack
        self.volumes = [stack.enter_context(local_volume(LOCAL_GIB)) for _ in IDS]
        # Kafka is warmed up on the steady load and on these.
        self.warm_up_loads: list[Load] = [self.tool]
        self._kafka: Zones | None = None
        self._client: Java | None = None

    @property
    def client(self) -> Java:
        if not self._client or self._client.process.poll() is not None:
            self._client = Java(optimizes=not QUICK)
            self._stack.callback(self._client.close)
        return self._client

    def kafka(self) -> Zones:
        if not self._kafka or not self._kafka.runs:
            if self._kafka:
                self._kafka.discard()
            self._kafka = Zones("kafka", self.folders.mktemp("kafka"), self.volumes).start()
            self._stack.callback(self._kafka.discard)
            warm_up(self._kafka.pids, functools.partial(self._run_each_load, self._kafka), WARM_UP_S)
        return self._kafka

    def _run_each_load(self, cluster: Zones) -> None:
        with cluster.topic(PARTITIONS) as topic:
            target = Target(cluster, topic)
            self.steady(target, STEADY_S if QUICK else 12)
            for load in self.warm_up_loads:
                load(target, TOOL_S)

    @contextlib.contextmanager
    def comparison(self, volumes: Sequence[Path] = ()) -> Iterator[Comparison]:
        """With a new cluster of Dohle, on `volumes` or on the local ones."""
        kafka = self.kafka() if "kafka" in COLUMNS else None
        dohle = Zones("dohle", self.folders.mktemp("dohle"), volumes or self.volumes).start()
        try:
            yield Comparison(dohle, kafka, volumes)
        finally:
            dohle.discard()

    def tool(self, target: Target, seconds: int, size: int = VALUE_BYTES, has_tls: bool = False) -> Report:
        """The tool takes a count. Its last rate says which count lasts for `seconds`."""

        def run(records: int) -> Report:
            report = self.client.load("tool", target.settings(has_tls), topic=target.topic, records=records, size=size)
            target.records_per_s = report["rate"] * (1 << 20) / size
            return report

        if not target.records_per_s:
            run(FIRST_BYTES // size)
        return run(min(RUN_BYTES_MAX // size, round(target.records_per_s * seconds)))

    def transactions(self, target: Target, seconds: int) -> Report:
        report = self.client.load("transactions", target.settings(), topic=target.topic, seconds=seconds)
        return report | in_milliseconds(report["latency_us"])

    def steady(
        self, target: Target, seconds: int, name: str = "steady", settings: Mapping[str, object] | None = None, **options: object
    ) -> Report:
        options = {"topic": target.topic, "seconds": seconds, "rate": BUSY_RATE, "consumers": 1} | options
        report = self.client.load(name, {**target.settings(), **(settings or {})}, **options)
        report |= in_milliseconds(report["end_to_end_us"])
        is_complete = report["records"] == options["rate"] * seconds
        assert is_complete or report["p99.9"] > OVERLOADED_MS, f"{target.brokers.name} has lost records: {report}"
        return report


def in_milliseconds(percentiles_us: Mapping[str, int]) -> Report:
    return {name: value / 1000 for name, value in percentiles_us.items()}


@dataclasses.dataclass
class Comparison:
    """The clusters of one test. `elsewhere` has the volumes for Kafka's partitions, unless they are the local ones."""

    dohle: Zones
    kafka: Zones | None
    elsewhere: Sequence[Path]

    @contextlib.contextmanager
    def target(self, name: str, partitions: int = PARTITIONS) -> Iterator[Target]:
        """A new topic for that column."""
        if name == "kafka":
            with self.kafka.topic(partitions, self.elsewhere) as topic:
                yield Target(self.kafka, topic)
            return
        with self.dohle.topic(partitions, **({"flush_policy": "os"} if name == "os" else {})) as topic:
            config = self.dohle.config(topic)
            durability = (config["flush.policy"], config["min.insync.replicas"])
            assert durability == ("os" if name == "os" else "commit", "2"), f"the page does not describe a topic with {durability}"
            yield Target(self.dohle, topic)

    @contextlib.contextmanager
    def targets(self, partitions: int = PARTITIONS) -> Iterator[dict[str, Target]]:
        with contextlib.ExitStack() as stack:
            yield {name: stack.enter_context(self.target(name, partitions)) for name in CLUSTER_COLUMNS}

    def run(self, load: Load, seconds: int, partitions: int = PARTITIONS) -> Reports:
        with self.targets(partitions) as targets:
            return turns(rehearsed(targets, load), load, seconds)


def rehearsed(targets: Mapping[str, Target], load: Load) -> Mapping[str, Target]:
    for target in () if QUICK else targets.values():
        load(target, REHEARSAL_S)
    return targets


def turns(targets: Mapping[str, Target], load: Load, seconds: int) -> Reports:
    """A disturbed round is not repeated, so that a section's time stays fixed."""
    reports: Reports = {name: [] for name in targets}
    for name, target in list(targets.items()) * MAIN_ROUNDS:
        # Nobody pays for writing back what the turn before has left.
        os.sync()
        report = measured(target.brokers, functools.partial(load, target, seconds), attempts=1)
        without_compiler = report["broker_cpu_s"] * (1 - report["conditions"].get("compiler", 0))
        reports[name].append(report | {"cpu": without_compiler / report["records"] * 1e6})
    return reports


def values(reports: Reports, name: str) -> dict[str, list[float]]:
    return column(reports, operator.itemgetter(name))
