"""Three brokers in three zones, each product with its default durability: Dohle beside a warm Kafka, under Java's clients."""

import contextlib
import functools
import time
from collections.abc import Iterator

import pytest

from comparison import (
    CLUSTER_COLUMNS,
    COLUMNS,
    MARKS,
    PARTITIONS,
    STEADY_S,
    TOOL_S,
    Comparison,
    Load,
    Reports,
    Site,
    Target,
    rehearsed,
    turns,
    values,
)
from page import Page
from peers import Floor
from plan import BUSY_RATE, LIGHT_RATE, SLOW_MS, VERY_SLOW_MS
from rounds import QUICK
from steady import VALUE_BYTES
from tables import Goal
from volumes import CloudVolume, cloud_volume
from zones import IDS

pytestmark = MARKS

CLOUD_GIB = 6
MANY_PARTITIONS = 30 if QUICK else 1000
# By then Dohle should have demoted a very slow broker.
DEMOTION_S = 2 if QUICK else 45
CPU_GOAL = Goal(0.4, "kafka")


@pytest.fixture(scope="module")
def volumes() -> Iterator[list[CloudVolume]]:
    """They outlast Kafka, which would stop if the files of a partition went away before it has deleted them."""
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(cloud_volume(CLOUD_GIB)) for _ in IDS]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, volumes: list[CloudVolume]) -> Iterator[Site]:
    assert "floor" not in COLUMNS or Floor.PROGRAM.exists(), f"{Floor.PROGRAM} is missing: build the package dohle-floor"
    with contextlib.ExitStack() as stack:
        yield Site(tmp_path_factory, stack)


@pytest.fixture
def local(site: Site) -> Iterator[Comparison]:
    with site.comparison() as comparison:
        yield comparison


@pytest.fixture
def cloud(site: Site, volumes: list[CloudVolume]) -> Iterator[Comparison]:
    with site.comparison([volume.folder for volume in volumes]) as comparison:
        yield comparison
    for volume in volumes:
        volume.trim()


def tool_beside_the_floor(site: Site, local: Comparison, partitions: int, size: int = VALUE_BYTES) -> Reports:
    load = functools.partial(site.tool, size=size)
    with contextlib.ExitStack() as stack:
        targets = stack.enter_context(local.targets(partitions))
        if "floor" in COLUMNS:
            floor = Floor(site.volumes[0] / "floor", "recycled")
            stack.callback(floor.discard)
            targets["floor"] = Target(floor.start(), f"floor.{partitions}")
        return turns(rehearsed(targets, load), load, TOOL_S)


def with_a_slow_disk(cloud: Comparison, volume: CloudVolume, load: Load, seconds: int) -> Reports:
    with cloud.targets() as targets, volume.slowed(SLOW_MS):
        return turns(rehearsed(targets, load), load, seconds)


def test_tool_with_one_partition(site: Site, local: Comparison, page: Page) -> None:
    reports, what = tool_beside_the_floor(site, local, 1), "producer tool, 1 partition"
    page.production.add(f"{what}: rate", "MiB/s", values(reports, "rate"), [Goal(3, "kafka")], True, "rate 1 partition")


def test_tool_with_twelve_partitions(site: Site, local: Comparison, page: Page) -> None:
    reports, what = tool_beside_the_floor(site, local, PARTITIONS), f"producer tool, {PARTITIONS} partitions"
    page.production.add(f"{what}: rate", "MiB/s", values(reports, "rate"), [Goal(2, "kafka")], True, "rate 12 partitions")
    page.production.add(f"{what}: broker CPU per record", "µs", values(reports, "cpu"), [CPU_GOAL])


def test_tool_with_small_records(site: Site, local: Comparison, page: Page) -> None:
    reports = tool_beside_the_floor(site, local, PARTITIONS, size=100)
    page.production.add("producer tool, records of 100 B: rate", "MiB/s", values(reports, "rate"), [Goal(2, "kafka")], True)


def test_latency_on_local_disks(site: Site, local: Comparison, page: Page) -> None:
    reports, what = local.run(site.steady, STEADY_S + 1), f"{BUSY_RATE:,} records/s"
    page.production.add(f"{what}: p50", "ms", values(reports, "p50"))
    page.production.add(f"{what}: p99", "ms", values(reports, "p99"), [Goal(2, "os")], key="p99")
    page.production.add(f"{what}: broker CPU per record", "µs", values(reports, "cpu"), [CPU_GOAL], key="cpu")


@pytest.mark.timeout(600)
def test_latency_with_many_partitions(site: Site, page: Page) -> None:
    """The columns do not take turns, so that none shares the machine with the idle partitions of another."""
    reports: Reports = {}
    for name in CLUSTER_COLUMNS:
        with site.comparison() as local, local.target(name, MANY_PARTITIONS) as target:
            target.brokers.write_to_all(target.topic, MANY_PARTITIONS)
            reports |= turns(rehearsed({name: target}, site.steady), site.steady, STEADY_S)
    what = f"{BUSY_RATE:,} records/s, {MANY_PARTITIONS:,} partitions"
    page.production.add(f"{what}: p99", "ms", values(reports, "p99"))
    page.production.add(f"{what}: broker CPU per record", "µs", values(reports, "cpu"))


def test_tool_on_cloud_volumes(site: Site, cloud: Comparison, page: Page) -> None:
    page.production.add("cloud volumes, producer tool: rate", "MiB/s", values(cloud.run(site.tool, TOOL_S), "rate"), more_is_better=True)


def test_latency_on_cloud_volumes(site: Site, cloud: Comparison, page: Page) -> None:
    page.production.add(f"cloud volumes, {BUSY_RATE:,} records/s: p99", "ms", values(cloud.run(site.steady, STEADY_S), "p99"))


def test_tool_with_a_slow_disk(site: Site, cloud: Comparison, volumes: list[CloudVolume], page: Page) -> None:
    rates = values(with_a_slow_disk(cloud, volumes[-1], site.tool, TOOL_S), "rate")
    page.production.add(f"one cloud volume {SLOW_MS} ms slower, producer tool: rate", "MiB/s", rates, [], True, "slow disk rate")


def test_latency_with_a_slow_disk(site: Site, cloud: Comparison, volumes: list[CloudVolume], page: Page) -> None:
    """The load is light, because at `BUSY_RATE` Kafka's queues would hide that it does not wait for the disk."""
    p99 = values(with_a_slow_disk(cloud, volumes[-1], functools.partial(site.steady, rate=LIGHT_RATE), STEADY_S), "p99")
    page.production.add(f"one cloud volume {SLOW_MS} ms slower, {LIGHT_RATE} records/s: p99", "ms", p99, key="slow disk p99")


def test_latency_with_a_very_slow_disk(site: Site, cloud: Comparison, volumes: list[CloudVolume], page: Page) -> None:
    """The disk turns slow for one column after the other. Dohle's default comes last, because its demotion would help `os` too."""
    load, what = functools.partial(site.steady, rate=LIGHT_RATE), f"one cloud volume {VERY_SLOW_MS} ms slower, {LIGHT_RATE} records/s"
    first: Reports = {}
    later: Reports = {}
    with cloud.targets() as targets:
        for name in sorted(rehearsed(targets, load), key="dohle".__eq__):
            with volumes[-1].slowed(VERY_SLOW_MS):
                demoted_at = time.monotonic() + DEMOTION_S
                first |= turns({name: targets[name]}, load, STEADY_S)
                if name == "dohle":
                    load(targets[name], max(2, round(demoted_at - time.monotonic())))
                    later = turns({name: targets[name]}, load, STEADY_S)
    page.production.add(f"{what}: p99 at first", "ms", values(first, "p99"), key="very slow disk p99")
    page.production.add(f"{what}: p99 {DEMOTION_S} s later", "ms", values(first | later, "p99"))
