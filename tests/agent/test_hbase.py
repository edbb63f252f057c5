"""The HBase sink against scripted region servers, found through a real keeper."""

import threading
from pathlib import Path

import pytest

from harness.hbase import payloads, write_site
from harness.scripted_hbase import CELL_BYTES_MAX, NO_RESULT, CallError, ScriptedHBase
from harness.sink_driver import KEY_FROM_HEADER, WAIT_S, Drive, Event, keyed


def events(keys: str) -> list[Event]:
    """One for each word, which is its key and its body."""
    return [keyed(key, key) for key in keys.split()]


def test_the_cluster_is_found_through_hbase_site_xml(hbase: ScriptedHBase, drive: Drive, tmp_path: Path) -> None:
    host, port = hbase.sink["zookeeperQuorum"].split(":")
    site = {"hbase.zookeeper.quorum": host, "hbase.zookeeper.property.clientPort": port, "zookeeper.znode.parent": hbase.parent}
    write_site(tmp_path / "conf/hbase-site.xml", site)
    sink = {"type": "asynchbase", "table": "default:t", "columnFamily": "d"}
    sink["serializer"] = "org.apache.flume.sink.hbase.SimpleAsyncHbaseEventSerializer"
    driver = drive(sink, environment={"HBASE_CONF_DIR": str(tmp_path / "conf"), "HADOOP_USER_NAME": "etl"})
    driver.deliver("one", "")
    driver.deliver("two")
    assert payloads(hbase.rows) == ["", "one", "two"] and len(hbase.rows) == 3
    assert (hbase.calls, hbase.users) == (["Scan", "Multi", "Multi"], ["etl", "etl"])


def test_the_regex_serializer_keeps_flumes_column_names(hbase: ScriptedHBase, drive: Drive) -> None:
    keys = {"regex": "(.*),(.*)", "colNames": r"ROW_KEY, caf\u00e9,", "rowKeyIndex": 0, "depositHeaders": "true", "charset": "ISO-8859-1"}
    sink = hbase.sink | {"serializer": "org.apache.flume.sink.hbase.RegexHbaseEventSerializer"}
    driver = drive(sink | {f"serializer.{key}": value for key, value in keys.items()})
    driver.deliver(keyed("é", "k,é"), "no comma")
    assert hbase.rows == {b"k": {b" caf\xe9": "Ã©".encode(), b"id": b"\xe9"}}
    assert [letter["body"] for letter in driver.agent.dead_letters()] == ["no comma"]


def test_rows_follow_splits_merges_and_moves(hbase: ScriptedHBase, drive: Drive) -> None:
    driver, expected = drive(hbase.sink | KEY_FROM_HEADER), []
    for step, layout in enumerate([{"": 0}, {"": 0, "m": 1}, {"": 1, "c": 0, "m": 1, "x": 0}, {"": 0, "x": 1}, {"": 1}]):
        hbase.assign(layout)
        hbase.move_meta(step % 2)
        keys = [f"{letter}{step}" for letter in "zamcxbn"]
        driver.deliver(*events(" ".join(keys)))
        expected += keys
    assert sorted(key.decode() for key in hbase.applied) == sorted(expected)


def test_stale_regions_do_not_hide_a_merged_one(hbase: ScriptedHBase, drive: Drive) -> None:
    hbase.assign({"": 0, "c": 1, "m": 0})
    driver = drive(hbase.sink | KEY_FROM_HEADER)
    driver.deliver(*events("a d"))
    split_parent = hbase.regions[2]._replace(is_split=True)
    hbase.assign({"": 1})
    hbase.regions.append(split_parent)
    hbase.calls.clear()
    driver.deliver(*events("x y b e"))
    assert hbase.calls == ["Scan", "Multi"] and len(hbase.rows) == 6


@pytest.mark.parametrize("hangs", [False, True])
def test_the_znode_is_read_again_when_the_meta_server_dies_in_a_lookup(hbase: ScriptedHBase, drive: Drive, hangs: bool) -> None:
    finished = threading.Event()

    def die(_method: str) -> None:
        hbase.before_call = lambda _: None
        hbase.move_meta(1)
        finished.wait(2 * WAIT_S if hangs else 0)
        raise ConnectionError

    hbase.before_call = die
    drive(hbase.sink | {"timeout": 1000 if hangs else 2000 * WAIT_S}).deliver("one")
    finished.set()
    assert payloads(hbase.rows) == ["one"]


def test_only_unconfirmed_rows_are_sent_again_and_the_last_value_wins(hbase: ScriptedHBase, drive: Drive) -> None:
    errors = {b"b": NO_RESULT, b"c": "RegionTooBusyException: busy", b"d": "FailedSanityCheckException: Requested row out of range"}
    hbase.row_error = lambda key: errors.pop(key, None)
    driver = drive(hbase.sink | KEY_FROM_HEADER)
    driver.deliver(*events("a b c d e"), keyed("c", "newer"))
    assert payloads(hbase.rows) == ["a", "b", "d", "e", "newer"]
    assert hbase.applied.count(b"a") == hbase.applied.count(b"e") == 1 and driver.agent.dead_letters() == []


def test_failed_calls_are_retried(hbase: ScriptedHBase, drive: Drive) -> None:
    errors = ["CallQueueTooBig", "RegionServerStopped", "ServerNotRunningYet", "RpcThrottling", "RequestTooBig"]

    def fail(method: str) -> None:
        if method == "Multi" and errors:
            raise CallError(f"{errors.pop()}Exception: not now")

    hbase.before_call = fail
    drive(hbase.sink).deliver(*"abcd")
    assert payloads(hbase.rows) == list("abcd") and not errors


def test_a_quota_causes_neither_bursts_nor_lookups(hbase: ScriptedHBase, drive: Drive) -> None:
    hbase.quota_rows = 2
    drive(hbase.sink).deliver(*"abcdef")
    # Rows per call: 6, 3, 2 (stored), 4, 1 (stored), 2 (stored), 1 (stored).
    assert payloads(hbase.rows) == list("abcdef") and hbase.calls == ["Scan", *["Multi"] * 7]


def test_a_missing_znode_table_family_or_permission_holds_events_back(hbase: ScriptedHBase, drive: Drive) -> None:
    driver = drive(hbase.sink | KEY_FROM_HEADER)
    hbase.zookeeper.delete(hbase.parent, recursive=True)
    driver.expect_held_back("uses another znode parent", *events("a"))
    hbase.move_meta(0)
    driver.drain()
    hbase.assign({})
    driver.expect_held_back("the table t does not exist", *events("b"))
    hbase.assign({"": 1})
    driver.drain()
    errors = ["NoSuchColumnFamilyException: d", "AccessDeniedException: Insufficient permissions", "DoNotRetryIOException: read only"]
    for number, error in enumerate(errors):
        hbase.row_error = {b"held%d" % number: error}.get
        driver.expect_held_back(error, *events(f"held{number} other{number}"))
        hbase.row_error = {}.get
        driver.drain()
    assert len(hbase.applied) == len(hbase.rows) == 8


def test_only_an_invalid_row_is_a_dead_letter(hbase: ScriptedHBase, drive: Drive) -> None:
    hbase.row_error = {b"future": "FailedSanityCheckException: Timestamp for KV out of range"}.get
    driver = drive(hbase.sink | KEY_FROM_HEADER)
    driver.deliver(*events("a b c"), keyed("big", "x" * CELL_BYTES_MAX), *events("d future e"), keyed("k" * 40_000, "long"), *events("f"))
    assert payloads(hbase.rows) == list("abcdef")
    reasons = [letter["reason"] for letter in driver.agent.dead_letters()]
    assert all(words in reason for words, reason in zip(["exceeds limit", "Timestamp", "40000 bytes"], reasons, strict=True))


def test_the_search_for_an_invalid_row_does_not_write_its_neighbours_again(hbase: ScriptedHBase, drive: Drive) -> None:
    hbase.row_error = {b"future": "FailedSanityCheckException: Timestamp for KV out of range"}.get
    driver = drive(hbase.sink | KEY_FROM_HEADER)
    driver.deliver(*events("future a b c d e f g"))
    assert hbase.applied == b"a b c d e f g".split() and len(driver.agent.dead_letters()) == 1


def test_the_last_event_of_a_row_wins_during_the_search_for_an_invalid_row(hbase: ScriptedHBase, drive: Drive) -> None:
    errors = {b"a": ["FailedSanityCheckException: Timestamp for KV out of range"]}
    hbase.row_error = lambda key: errors[key].pop() if errors.get(key) else None
    drive(hbase.sink | KEY_FROM_HEADER).deliver(keyed("a", "old"), *events("b c"), keyed("a", "new"))
    assert payloads(hbase.rows) == ["b", "c", "new"]


def test_a_lost_response_neither_adds_rows_nor_counts_twice(hbase: ScriptedHBase, drive: Drive) -> None:
    def lose_every_other(method: str) -> None:
        if method == "Multi" and hbase.calls.count(method) % 2:
            raise ConnectionError

    hbase.after_call = lose_every_other
    driver = drive(hbase.sink | {"serializer.incrementColumn": "n"})
    driver.deliver("a", "b")
    driver.deliver("c")
    assert payloads(hbase.rows) == list("abc") and hbase.rows[b"incRow"] == {b"n": (3).to_bytes(8)}
