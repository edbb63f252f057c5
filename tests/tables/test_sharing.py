"""The writer follows what another engine does to its table, or says why it cannot."""

import shutil
import time
from pathlib import Path

import pytest

from harness.other_engine import OtherEngine, local, read, used_files
from harness.store_proxy import StoreProxy
from harness.tables import Lake, answer

python_only = pytest.mark.parametrize("catalog", ["python"], indirect=True)
DAY_MS = 86_400_000
# One pass of maintenance that keeps nothing.
TIDY = {"commit_interval_ms": 1, "snapshot_retention_ms": 0, "orphan_retention_ms": 2}
OLD = {"value": "old", "timestamp": 10 * DAY_MS}


@pytest.fixture
def engine(lake: Lake, catalog: StoreProxy) -> OtherEngine:
    return OtherEngine(lake)


def values(lake: Lake) -> list[str]:
    return sorted(lake.table().scan().to_arrow()["value"].to_pylist())


def stored_values(folder: Path) -> set[str]:
    return {row.get("value") for path in folder.rglob("*.parquet") for row in read(path).to_pylist()}


def tidy(lake: Lake) -> str:
    """The sweep finds the files of the snapshots that the pass before it has expired."""
    return lake.once(**TIDY) + lake.once(**TIDY)


def test_erased_rows_leave_the_store_once_no_tag_needs_them(lake: Lake, engine: OtherEngine) -> None:
    lake.produce(["ann", "bob", "cy", "dan"])
    lake.once()
    engine.erase("ann")
    engine.erase("bob")
    table = lake.table()
    table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, "audit").commit()
    lake.produce(["eve"])
    lake.once()
    engine.erase("cy")
    assert "warn" not in tidy(lake).lower()
    assert stored_values(lake.path) == {"cy", "dan", "eve"}
    table = lake.table()
    table.manage_snapshots().create_tag(table.refs()["audit"].snapshot_id, "audit", max_ref_age_ms=1).commit()
    tidy(lake)
    assert stored_values(lake.path) == {"dan", "eve"} and values(lake) == ["dan", "eve"]
    assert list(lake.table().refs()) == ["main"] and not any("expired-files" in key for key in lake.table().properties)
    assert all(path.exists() for path in used_files(lake.table()))


@python_only
def test_a_writer_that_dies_after_the_expiry_leaves_no_erased_row(lake: Lake, catalog: StoreProxy, engine: OtherEngine) -> None:
    lake.produce(["ann", "bob", "cy"])
    lake.once()
    engine.erase("ann")
    engine.erase("bob")
    expiry = catalog.inject("hold_response", "POST", lake.topic, times=1)
    writer = lake.start(maintenance_interval_ms=100, snapshot_retention_ms=0)
    writer.wait("it has expired snapshots", lambda: expiry.reached.is_set() and len(lake.table().snapshots()) == 1)
    writer.kill()
    catalog.heal()
    assert "bob" in stored_values(lake.path)
    tidy(lake)
    assert stored_values(lake.path) == {"cy"}


@python_only
def test_no_file_is_deleted_while_the_table_forbids_it_or_a_manifest_is_unreadable(lake: Lake, engine: OtherEngine) -> None:
    lake.produce(["ann", "bob", "cy"])
    lake.once()
    engine.erase("ann")
    engine.erase("bob")
    before = used_files(lake.table())
    engine.set_properties({"gc.enabled": "false"})
    tidy(lake)
    engine.set_properties({"gc.enabled": "true"})
    table = lake.table()
    manifest = local(table.current_snapshot().manifests(table.io)[0].manifest_path)
    whole = manifest.read_bytes()
    manifest.write_bytes(b"damaged")
    assert manifest.name in lake.once(status=1, **TIDY)
    assert all(path.exists() for path in before)
    manifest.write_bytes(whole)
    tidy(lake)
    assert stored_values(lake.path) == {"cy"}


@python_only
def test_a_file_outside_the_table_is_never_deleted_and_raises_an_alert(lake: Lake, engine: OtherEngine) -> None:
    lake.produce(["ann", "bob", "cy", "dan"])
    lake.once()
    # The name of this folder begins like the table's, and the link leads out of the table.
    imported, linked = lake.path / "data2", lake.folder / "linked"
    linked.mkdir()
    (lake.path / "data/link").symlink_to(linked)
    engine.erase("ann", imported)
    engine.erase("bob", lake.path / "data/link")
    engine.erase("cy")
    writer = lake.start(maintenance_interval_ms=100, snapshot_retention_ms=0)
    writer.wait_for(warnings=1, maintenance_failing=0)
    writer.wait("describe has the warning", lambda: "2 files of expired snapshots stay" in str(lake.describe()["notes"]))
    assert stored_values(imported) == {"bob", "cy", "dan"} and stored_values(linked) == {"cy", "dan"}
    (key,) = [key for key in lake.table().properties if key in writer.said()]
    assert str(imported) in local(lake.table().properties[key]).read_text()
    # The alert outlives its list, which an engine may take for an orphan file.
    local(lake.table().properties[key]).unlink()
    writer.wait_for_log("was deleted or damaged")
    writer.wait_for(warnings=1)
    (key,) = [key for key in lake.table().properties if "expired-files" in key]
    lake.table().transaction().remove_properties(key).commit_transaction()
    writer.wait_for(warnings=0)


@python_only
@pytest.mark.parametrize("decision", ["true", "false"])
def test_other_engines_files_stay_until_the_owner_decides(lake: Lake, engine: OtherEngine, decision: str) -> None:
    def set_property(value: str) -> None:
        lake.table().transaction().set_properties({"dohle.gc.other-engines": value}).commit_transaction()

    lake.produce(["ann", "bob", "cy"])
    lake.once()
    assert lake.table().properties["dohle.gc.other-engines"] == "true"
    set_property("")
    engine.erase("ann")
    engine.erase("bob")
    assert "dohle.gc.other-engines" in tidy(lake)
    assert stored_values(lake.path) == {"bob", "cy"}
    set_property(decision)
    assert "warn" not in tidy(lake).lower()
    assert stored_values(lake.path) == ({"cy"} if decision == "true" else {"bob", "cy"})
    assert not any("expired-files" in key for key in lake.table().properties)


@pytest.mark.parametrize("knows_its_folders", [True, False])
def test_erased_rows_leave_a_former_folder_of_the_table(lake: Lake, engine: OtherEngine, knows_its_folders: bool) -> None:
    lake.produce(["ann", "bob"])
    lake.once()
    if not knows_its_folders:
        lake.table().transaction().remove_properties("dohle.folders").commit_transaction()
    engine.move(lake.folder / "moved")
    tidy(lake)
    assert values(lake) == ["ann", "bob"]
    engine.erase("ann")
    tidy(lake)
    assert stored_values(lake.folder) == {"bob"}
    tidy(lake)
    assert str(lake.path) not in lake.table().properties["dohle.folders"]


@pytest.mark.parametrize("is_running", [True, False])
def test_a_renamed_table_keeps_its_folder_to_itself(lake: Lake, catalog: StoreProxy, is_running: bool) -> None:
    lake.produce(3)
    writer = lake.start()
    lake.catch_up(writer)
    if not is_running:
        writer.stop()
    tables, name = lake.table().catalog, f"{lake.topic}_renamed"
    tables.rename_table(("kafka", lake.topic), ("kafka", name))
    lake.produce(1)
    if is_running:
        writer.wait_for_log("the table was dropped or renamed")
        writer.stop()
    assert "has the files of a renamed or dropped table" in lake.once(**answer(lake.once(status=1), "reread"))
    tidy(lake)
    lake.check()
    assert not any(path.is_relative_to(lake.path) for path in used_files(lake.table()))
    assert len(tables.load_table(("kafka", name)).scan().to_arrow()) == 3
    del lake.settings["topics"]
    lake.settings[f"table.{name}.topic"] = lake.topic
    assert "warn" not in tidy(lake).lower()
    assert len(tables.load_table(("kafka", name)).scan().to_arrow()) == 4


def test_a_folder_that_is_shared_already_is_reported(lake: Lake) -> None:
    lake.once()
    twin = Path(shutil.copy(next(lake.path.rglob("*.avro")), lake.path / "metadata/dohle-00000000-1-1-1.avro"))
    assert "destroys the other" in tidy(lake) and twin.exists()


@pytest.mark.parametrize(("before", "after"), [("day(kafka_timestamp)", "hour"), ("none", "day")])
def test_retention_drops_the_files_of_an_earlier_partitioning(lake: Lake, engine: OtherEngine, before: str, after: str) -> None:
    for record in (OLD, "new"):
        lake.produce([record])
        lake.once(partition_by=before)
    engine.partition_by(after)
    lake.produce([OLD, "newer"])
    assert "warn" not in lake.once(partition_retention_ms=DAY_MS).lower()
    assert values(lake) == ["new", "newer"] == [value for (value,) in lake.sql("select value from t order by 1")]


@python_only
def test_retention_names_what_it_cannot_drop_and_stops_without_partitions(lake: Lake, engine: OtherEngine) -> None:
    lake.produce([OLD, "new"])
    lake.once(partition_by="none")
    engine.partition_by("day")
    writer = lake.start(partition_retention_ms=DAY_MS, maintenance_interval_ms=100)
    writer.wait_for(warnings=1)
    assert "cannot drop 1 files" in writer.said() and values(lake) == ["new", "old"]
    engine.partition_by(None)
    writer.wait_for(stopped=1)
    engine.partition_by("month")
    writer.wait_for_log("only the day or hour of one column")


def test_renamed_columns_keep_their_values(lake: Lake, engine: OtherEngine) -> None:
    lake.settings["partition.by"] = "day(kafka_timestamp)"
    lake.produce(["new"])
    lake.once()
    engine.rename_column("kafka_timestamp", "event_time")
    engine.rename_column("kafka_offset", "position")
    columns = lake.table().schema().column_names
    lake.produce([OLD, "newer"])
    assert "warn" not in lake.once(partition_retention_ms=DAY_MS).lower()
    assert lake.sql(f"select value, position from t where epoch(event_time) > {time.time() - 86_400} order by 2") == [
        ("new", 0),
        ("newer", 2),
    ]
    assert lake.table().schema().column_names == columns and values(lake) == ["new", "newer"]
    assert lake.verify(partition_retention_ms=DAY_MS)["rows"] == 2
    lake.table().update_schema().delete_column("value").commit()
    lake.produce(["again"])
    assert 'the column "value" was dropped or renamed' in lake.once()


@python_only
@pytest.mark.parametrize("names_its_file", [False, True])
def test_a_deleted_row_stays_deleted_and_other_files_are_merged(lake: Lake, engine: OtherEngine, names_its_file: bool) -> None:
    lake.produce(["ann", "bob"])
    writer = lake.start(maintenance_enable=False, partition_by="none", commit_interval_ms=20)
    lake.catch_up(writer)
    lake.commit_one_by_one(writer, 2)
    engine.hide("ann", names_its_file)
    del lake.expected[0]
    for rows in range(5, 10):
        lake.produce(1)
        writer.wait_for(rows=rows)
    writer.stop()
    lake.once()
    lake.check()
    assert len(lake.live_files()) == (2 if names_its_file else 4)


def test_the_properties_for_paths_and_metrics_are_obeyed_and_others_are_named(lake: Lake, engine: OtherEngine) -> None:
    assert "ignores" not in lake.once()
    shared = lake.folder / "shared"
    engine.set_properties({"write.data.path": f"{shared}/data/", "write.metadata.path": f"{shared}/manifests", "owner": "sales"})
    engine.set_properties({"write.metadata.metrics.default": "none", "write.metadata.metrics.column.value": "truncate(2)"})
    lake.produce(["ann@example.org"])
    assert "ignores" not in lake.once()
    table = lake.table()
    (task,) = table.scan(row_filter="value = 'ann@example.org'").plan_files()
    assert (list(task.file.lower_bounds.values()), list(task.file.upper_bounds.values())) == ([b"an"], [b"ao"])
    assert task.file.file_path.startswith(f"{shared}/data/2") and table.current_snapshot().manifest_list.startswith(f"{shared}/manifests/")
    engine.set_properties({"write.parquet.compression-codec": "gzip"})
    assert "write.parquet.compression-codec" in lake.once() and "write.parquet.compression-codec" in lake.describe()["notes"][0]
    (shared / "data/of-another-table.parquet").write_text("rows")
    engine.erase("ann@example.org")
    tidy(lake)
    assert [path.name for path in shared.rglob("*.parquet")] == ["of-another-table.parquet"]


@python_only
def test_a_partition_column_that_has_lost_its_field_raises_an_alert(lake: Lake, engine: OtherEngine) -> None:
    from pyiceberg.types import TimestamptzType

    lake.once()
    engine.rename_column("kafka_timestamp", "event_time")
    lake.table().update_schema().add_column("kafka_timestamp", TimestamptzType()).commit()
    writer = lake.start()
    writer.wait_for(warnings=1)
    assert 'the partition column "event_time"' in writer.said()
    lake.table().update_schema().delete_column("kafka_timestamp").commit()
    writer.wait_for(warnings=0)
    lake.produce(1)
    lake.catch_up(writer)
    assert lake.sql("select count(event_time) from t") == [(1,)]


@python_only
def test_many_files_that_deletes_keep_from_being_merged_are_reported(lake: Lake, engine: OtherEngine) -> None:
    lake.produce({"value": str(day), "timestamp": day * DAY_MS} for day in range(1, 101))
    lake.once()
    engine.partition_by(None)
    lake.produce(["erased"])
    assert "warn" not in lake.once().lower()
    engine.hide("erased")
    engine.partition_by("day")
    assert "100 small files cannot be merged" in lake.once()
