"""Merging, expiry and the sweep keep a table small, and never cost a row."""

import shutil
from pathlib import Path

import pytest

from harness.store_proxy import StoreProxy
from harness.tables import EAGER, Lake


@pytest.mark.parametrize("commits", [30, pytest.param(1000, marks=pytest.mark.long)])
def test_many_small_commits_leave_few_files(lake: Lake, commits: int) -> None:
    writer = lake.start(**EAGER | {"commit.interval.ms": 20})
    lake.commit_one_by_one(writer, commits)

    def is_tidy() -> bool:
        stored = len(list(lake.path.rglob("*.parquet")))
        return stored == writer.metric("data_files") < 12 and len(list(lake.path.rglob("*.avro"))) < 12

    writer.wait("only live files are left", is_tidy)
    writer.stop()
    lake.once(maintenance_enable=False)
    lake.check()
    assert len(list(lake.path.rglob("*.metadata.json"))) <= 102


def test_rows_that_are_deleted_during_a_merge_stay_deleted(lake: Lake, catalog: StoreProxy) -> None:
    writer = lake.start(maintenance_enable=False, partition_by="none", commit_interval_ms=20)
    lake.commit_one_by_one(writer, 7)
    writer.stop()
    merge = catalog.inject("hold", "POST", lake.topic, times=1)
    writer = lake.start(maintenance_interval_ms=200)
    writer.wait("it commits a merge", merge.reached.is_set)
    lake.table().delete("kafka_offset = 2")
    del lake.expected[2]
    merge.release()
    writer.wait_for(merged_files_total=6)
    lake.check()
    assert len(lake.live_files()) == 1


def test_the_sweep_deletes_only_unused_files_of_its_own_under_any_spelling(lake: Lake, catalog: StoreProxy) -> None:
    lake.produce(5)
    lake.once()
    live = Path(lake.live_files()[0])
    orphan = shutil.copy(live, live.with_stem(live.stem[:-16] + "0" * 16))
    others = [shutil.copy(live, live.with_name(name)) for name in ("spark.parquet", "dohle-00000000-1-0-1.parquet")]
    (lake.folder / "link").symlink_to(lake.path)
    from pyiceberg.table.update import SetLocationUpdate

    table = lake.table()
    table.catalog.commit_table(table, (), (SetLocationUpdate(location=f"file:{lake.folder}/link"),))
    lake.once()
    assert orphan.exists(), "it is less than a day old"
    lake.once(commit_interval_ms=1, orphan_retention_ms=2)
    assert not orphan.exists() and all(path.exists() for path in others)
    lake.check()


def test_a_slow_writer_never_commits_a_file_that_was_swept(lake: Lake, store: StoreProxy) -> None:
    writer = lake.start(maintenance_enable=False, commit_interval_ms=20)
    lake.commit_one_by_one(writer, 1)
    uploaded = store.inject("hold_response", "PUT", ".parquet", times=1)
    lake.produce(1)
    writer.wait("it has uploaded a file", uploaded.reached.is_set)
    # The sweeper cannot commit the record itself, so only the fence tells the slow writer.
    store.inject("fail", "PUT", ".parquet", status=403)
    sweeper = lake.start(group_id="other", **EAGER)
    sweeper.wait("the file is swept", lambda: sum(name.endswith(".parquet") for name in store.store.sizes(f"lake/{lake.topic}/")) == 1)
    sweeper.kill()
    store.heal()
    lake.catch_up(writer)
    lake.check()


def test_old_partitions_are_dropped_only_if_asked(lake: Lake) -> None:
    lake.produce([{"value": b"old", "timestamp": 1}, b"new"])
    lake.once()
    lake.check()
    lake.settings["partition.retention.ms"] = 86_400_000
    lake.once()
    assert lake.sql("select value from t") == [("new",)]
    assert lake.verify()["rows"] == 1


def test_a_damaged_file_fails_maintenance_and_not_the_writer(lake: Lake) -> None:
    writer = lake.start(maintenance_interval_ms=200, commit_interval_ms=20, partition_by="none")
    lake.commit_one_by_one(writer, 1)
    damaged = Path(lake.live_files()[0])
    damaged.write_bytes(b"damaged")
    lake.commit_one_by_one(writer, 5)
    writer.wait("describe names the file", lambda: damaged.name in str(lake.describe()["notes"]))
    lake.produce(1)
    writer.wait_for(maintenance_failing=1, rows=7)
    assert damaged.name in lake.verify(status=1)["notes"][0]
