"""The HBase sink against real HBase, whose ZooKeeper is keeper. DOHLE_AGENT_PAUSE_S is the length of the outage."""

import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.agent import FlumeWithHBase
from harness.hbase import HBaseCluster, payloads
from harness.sink_driver import KEY_FROM_HEADER, Drive, SinkDriver, keyed

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

OUTAGE_S = int(os.environ.get("DOHLE_AGENT_PAUSE_S", "120"))
LIMITS = {
    "hbase.server.keyvalue.maxsize": 100_000,
    "hbase.ipc.max.request.size": 1_000_000,
    "hbase.hregion.keyvalue.timestamp.slop.millisecs": 3_600_000,
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[HBaseCluster]:
    with HBaseCluster(tmp_path_factory.mktemp("hbase"), LIMITS) as cluster:
        yield cluster


def test_events_wait_for_their_table_and_family(cluster: HBaseCluster, drive: Drive) -> None:
    cluster.do("create", "logs:lat", "other")
    driver = drive({"type": "hbase", "table": "logs:late", "columnFamily": "d"}, environment=cluster.environment)
    driver.expect_held_back("the table logs:late does not exist", "a")
    cluster.do("create", "logs:late", "d")
    driver.drain()
    assert payloads(cluster.rows("logs:late")) == ["a"]
    cluster.do("disable", "logs:late")
    driver.expect_held_back("the table is disabled", "b")
    cluster.do("truncate", "logs:late")
    driver.drain()
    assert payloads(cluster.rows("logs:late")) == ["b"]
    driver = drive(cluster.sink("logs:lat"))
    driver.expect_held_back("Column family d does not exist", "c")
    cluster.do("add-family", "logs:lat", "d")
    driver.drain()
    assert payloads(cluster.rows("logs:lat")) == ["c"]


def test_only_invalid_rows_are_dead_letters(cluster: HBaseCluster, drive: Drive) -> None:
    cluster.do("create", "mixed", "d", "a,", "a,b", "k")
    driver = drive(cluster.sink("mixed") | KEY_FROM_HEADER | {"serializer.timestampHeader": "at", "enableWal": "false"})
    good = ["k" * 32_767, "\0", "a", "a,", "a,:", "a,b", "a!", "é", *(f"a{number}" for number in range(500))]
    bad = [keyed("a1-", "c" * 200_000), keyed("a2-", "r" * 5_000_000), keyed("a3-", "t", at=str(2**60)), keyed("k" * 32_768, "k")]
    events = [keyed(key, "good") for key in good]
    driver.deliver(keyed("a", "older"), *events[:200], *bad, *events[200:])
    assert [letter["body"][0] for letter in driver.agent.dead_letters()] == list("crtk")
    assert cluster.rows("mixed") == {key.encode(): {b"pCol": b"good"} for key in good}


@pytest.mark.parametrize(
    ("name", "keys"),
    [
        ("Simple", {"payloadColumn": "a,b", "incrementColumn": "n", "incrementRow": "key-count"}),
        ("Regex", {"regex": "(KEY.),(.*),(.*)", "colNames": "ROW_KEY, b,c,", "rowKeyIndex": 0, "regexIgnoreCase": "true"}),
    ],
)
def test_serializers_write_the_same_cells_as_flume(cluster: HBaseCluster, drive: Drive, name: str, keys: dict[str, object]) -> None:
    settings = {f"serializer.{key}": value for key, value in (keys | {"depositHeaders": name == "Regex", "charset": "GBK"}).items()}
    settings["serializer"] = f"org.apache.flume.sink.hbase2.{name}HBase2EventSerializer"
    events = [keyed("中", "key1,é,two\nlines"), "no match", "key2,,"]

    def content(table: str) -> list[object]:
        """Without the row keys that were generated."""
        return sorted((key if key.startswith(b"key") else key[:7], sorted(cells.items())) for key, cells in cluster.rows(table).items())

    for table in (f"dohle{name}", f"flume{name}"):
        cluster.do("create", table, "d")
    drive(cluster.sink(f"dohle{name}") | settings).deliver(*events)
    flume = drive(cluster.sink(f"flume{name}") | settings, kind=FlumeWithHBase)
    flume.post(*events)
    expected = content(f"dohle{name}")
    assert len(expected) == {"Simple": 4, "Regex": 2}[name]
    flume.wait(f"Flume writes {expected}", lambda: content(f"flume{name}") == expected)


def feed(drivers: list[SinkDriver], stop: threading.Event) -> None:
    """Posts numbered events. Their reversed digits spread the ids over all regions."""
    while not stop.wait(0.1):
        for driver in drivers:
            driver.post(*(keyed(str(number)[::-1], str(number)) for number in range(driver.posted, driver.posted + 30)))


def test_every_event_is_stored_once_through_splits_moves_kills_and_an_outage(cluster: HBaseCluster, drive: Drive) -> None:
    cluster.do("create", "spread", "d", "2", "4", "6")
    cluster.do("create", "plain", "d")
    drivers, stop = [drive(cluster.sink("spread") | KEY_FROM_HEADER), drive(cluster.sink("plain"))], threading.Event()

    def wait_for_new_events() -> None:
        for driver in drivers:
            driver.wait("new events arrive", lambda d=driver, old=driver.posted: d.agent.counted("SINK.k1", "EventDrainSuccessCount") > old)

    with ThreadPoolExecutor(1) as pool:
        feeder = pool.submit(feed, drivers, stop)
        try:
            moves = ["split spread 8", "move spread", "move hbase:meta", "merge spread 2 4", "split plain default", "move plain"]
            for command in [*moves, "abort-server hbase:meta any", "abort-server plain z"]:
                wait_for_new_events()
                cluster.do(*command.split())
            wait_for_new_events()
            cluster.kill()
            cluster.keeper.kill()
            time.sleep(OUTAGE_S / 2)
            cluster.keeper.start()
            time.sleep(OUTAGE_S / 2)
            cluster.start()
            wait_for_new_events()
        finally:
            stop.set()
        feeder.result()
    for table, driver in zip(["spread", "plain"], drivers):
        driver.drain()
        rows = cluster.rows(table)
        assert len({key[0] for key in rows}) == {"spread": 10, "plain": 1}[table]
        stored = sorted(map(int, payloads(rows)))
        print(f"{table}: {len(stored):,} of {driver.posted:,} events")
        assert stored == list(range(driver.posted)) and driver.agent.dead_letters() == []
