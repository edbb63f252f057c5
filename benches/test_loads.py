"""More loads on the clusters of test_production.py."""

import contextlib
import functools
from collections.abc import Iterator

import pytest

from comparison import MARKS, PARTITIONS, STEADY_S, TOOL_S, Comparison, Site, Target, rehearsed, turns, values
from page import Page
from peers import evict
from plan import BUSY_RATE, ROUND_TRIP_MS
from rounds import QUICK, Report
from steady import VALUE_BYTES
from tables import Goal
from zones import rack

pytestmark = MARKS

BACKLOG_RECORDS = 5000 if QUICK else 400_000
# Records per second.
FOLLOWER_RATE, FAN_OUT_RATE = 5, 1000


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        site = Site(tmp_path_factory, stack)
        site.warm_up_loads += [functools.partial(site.tool, has_tls=True), site.transactions]
        yield site


@pytest.fixture
def local(site: Site) -> Iterator[Comparison]:
    with site.comparison() as comparison:
        yield comparison


def test_consumer_of_a_follower(site: Site, local: Comparison, page: Page) -> None:
    """Records are so rare that a follower cannot learn the high watermark from the next one in time."""

    def read_in_zone(node: int, target: Target, seconds: int) -> Report:
        report = site.steady(target, seconds, settings={"client.rack": rack(node)}, rate=FOLLOWER_RATE)
        assert report["follower"] == (-1 if node == 1 else node), f"{target.brokers.name} has sent the consumer elsewhere: {report}"
        return report

    follower = values(local.run(functools.partial(read_in_zone, 2), STEADY_S, partitions=1), "p99")
    with local.target("dohle", 1) as target:
        load = functools.partial(read_in_zone, 1)
        leader = values(turns(rehearsed({"base": target}, load), load, STEADY_S), "p99")
    what = f"a consumer reads {FOLLOWER_RATE} records/s from a follower: p99; base: from Dohle's leader"
    page.loads.add(what, "ms", follower | leader, [Goal(1, "base", plus=2 * ROUND_TRIP_MS)])


def test_transactions(site: Site, local: Comparison, page: Page) -> None:
    reports = local.run(site.transactions, STEADY_S, partitions=3)
    for name in ("p50", "p99"):
        page.loads.add(f"a transaction with a record for each of 3 partitions: {name}", "ms", values(reports, name))


def test_eight_consumers(site: Site, local: Comparison, page: Page) -> None:
    reports = local.run(functools.partial(site.steady, rate=FAN_OUT_RATE, consumers=8), STEADY_S, partitions=3)
    page.loads.add(f"eight consumers each read {FAN_OUT_RATE:,} records/s: p99", "ms", values(reports, "p99"))
    page.loads.add("eight consumers: broker CPU per record", "µs", values(reports, "cpu"))


def test_backlog_under_load(site: Site, local: Comparison, page: Page) -> None:
    with local.targets(1) as backlogs, local.targets() as targets:
        for backlog in backlogs.values():
            settings = backlog.settings() | {"batch.size": 1 << 19}
            site.client.load("tool", settings, topic=backlog.topic, records=BACKLOG_RECORDS, size=VALUE_BYTES)
        backlog_of = {targets[name]: backlog.topic for name, backlog in backlogs.items()}

        def beside_the_reader(target: Target, seconds: int) -> Report:
            evict(target.brokers.members[1].data / f"{backlog_of[target]}-0")
            return site.steady(target, seconds, "backlog", backlog=backlog_of[target], records=BACKLOG_RECORDS)

        reports = turns(rehearsed(targets, beside_the_reader), beside_the_reader, STEADY_S)
    page.loads.add(f"{BUSY_RATE:,} records/s while a consumer reads a backlog from disk: p99", "ms", values(reports, "p99"))
    page.loads.add("that consumer's rate", "MiB/s", values(reports, "rate"), more_is_better=True)


def test_tls(site: Site, local: Comparison, page: Page) -> None:
    reports, what = local.run(functools.partial(site.tool, has_tls=True), TOOL_S), f"producer tool over TLS, {PARTITIONS} partitions"
    page.loads.add(f"{what}: rate", "MiB/s", values(reports, "rate"), more_is_better=True)
    page.loads.add(f"{what}: broker CPU per record", "µs", values(reports, "cpu"))
