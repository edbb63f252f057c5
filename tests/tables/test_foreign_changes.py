"""Generated sequences of other engines' changes, against one model of what each reader must find and what the store may hold."""

import random
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.other_engine import OtherEngine, local, read, used_files
from harness.store_proxy import StoreProxy
from harness.tables import Lake, answer

DAY_MS = 86_400_000
STEPS = 24


def values(table: Any, **scan: Any) -> list[str]:
    return sorted(table.scan(**scan).to_arrow()["value"].to_pylist())


class Trial:
    def __init__(self, lake: Lake, seed: int) -> None:
        self.lake, self.engine, self.random = lake, OtherEngine(lake), random.Random(seed)
        self.count = 0
        # The values in the topic, and those that the table must have. The ones that begin with `old` may be dropped.
        self.produced: list[str] = []
        self.rows: set[str] = set()
        # What each tag, branch and renamed table must go on showing.
        self.references: dict[str, list[str]] = {}
        self.renamed: dict[str, list[str]] = {}
        # Files that another table needs too.
        self.imported: set[Path] = set()
        self.of_renamed_tables: set[Path] = set()
        self.forget_table()

    def forget_table(self) -> None:
        self.rows, self.references = set(self.produced), {}
        self.time_column, self.is_partitioned = "kafka_timestamp", True
        self.has_dropped = False

    def name(self, kind: str) -> str:
        self.count += 1
        return f"{kind}_{self.count}"

    def victim(self) -> str | None:
        present = values(self.lake.table())
        value = self.random.choice(present) if present else None
        self.rows.discard(value or "")
        return value

    def erase(self) -> None:
        if value := self.victim():
            self.engine.erase(value)

    def hide(self) -> None:
        if value := self.victim():
            self.engine.hide(value, names_its_file=self.random.random() < 0.5)

    def import_file(self) -> None:
        if value := self.victim():
            self.engine.erase(value, self.lake.folder / "imported")
            self.imported |= set(self.lake.folder.glob("imported/*"))

    def repartition(self) -> None:
        transform = self.random.choice(["day", "hour", None])
        self.engine.partition_by(transform, self.time_column)
        self.is_partitioned = transform is not None

    def rename_column(self) -> None:
        old, self.time_column = self.time_column, self.name("time")
        self.engine.rename_column(old, self.time_column)

    def add_reference(self) -> None:
        table, name = self.lake.table(), self.name("reference")
        change = table.manage_snapshots()
        create = self.random.choice([change.create_tag, change.create_branch])
        age_ms = self.random.choice([None, DAY_MS, 1])
        create(table.current_snapshot().snapshot_id, name, age_ms).commit()
        if age_ms != 1:
            self.references[name] = values(table)

    def remove_reference(self) -> None:
        if self.references:
            self.lake.table().manage_snapshots().remove_tag(self.references.popitem()[0]).commit()

    def expire(self) -> None:
        self.engine.expire_all()

    def move(self) -> None:
        self.engine.move(self.lake.folder / self.name("moved"))

    def set_data_path(self) -> None:
        self.engine.set_properties({"write.data.path": str(self.lake.folder / self.name("data"))})

    def rename_table(self) -> None:
        table, name = self.lake.table(), self.name(self.lake.topic)
        self.renamed[name] = values(table)
        self.of_renamed_tables |= set(self.lake.folder.rglob("*.parquet"))
        table.catalog.rename_table(("kafka", self.lake.topic), ("kafka", name))
        self.forget_table()
        self.write(**answer(self.lake.once(status=1), "reread"))

    def roll_back(self) -> None:
        earlier = self.lake.table().current_snapshot().snapshot_id
        self.produce()
        self.lake.once(maintenance_enable=False)
        self.lake.table().manage_snapshots().rollback_to_snapshot(earlier).commit()
        said = self.lake.once(status=1)
        assert "rolled back" in said
        if "write the removed records again" in said:
            self.write(**answer(said, "reread"))
        else:
            self.rows &= set(values(self.lake.table()))
            self.write(**answer(said, "continue"))

    def produce(self) -> None:
        for _ in range(self.random.randint(1, 3)):
            is_old = self.random.random() < 0.3
            value = self.name("old" if is_old else "new")
            self.lake.produce([{"value": value, "timestamp": int(time.time() * 1000) - is_old * 50 * DAY_MS}])
            self.produced.append(value)
            self.rows.add(value)

    def write(self, is_eager: bool = False, **settings: Any) -> str:
        """Runs the writer, and checks all that must hold at any time."""
        if is_eager:
            settings |= {"commit_interval_ms": 1, "snapshot_retention_ms": 0, "orphan_retention_ms": 2}
        if is_eager and self.is_partitioned:
            settings["partition_retention_ms"], self.has_dropped = 30 * DAY_MS, True
        said = self.lake.once(**settings)
        table = self.lake.table()
        rows = table.scan().to_arrow()
        found = rows["value"].to_pylist()
        old = {value for value in self.rows if value.startswith("old")}
        assert len(found) == len(set(found)) and self.rows - (old if self.has_dropped else set()) <= set(found) <= self.rows
        assert rows[self.time_column].null_count == 0
        if "partition_retention_ms" in settings:
            assert old.isdisjoint(found) or "partition.retention.ms cannot drop" in said
        for name, expected in self.references.items():
            assert values(table, snapshot_id=table.refs()[name].snapshot_id) == expected
        others = {name: table.catalog.load_table(("kafka", name)) for name in self.renamed}
        assert {name: values(other) for name, other in others.items()} == self.renamed
        assert all(other.location() != table.location() for other in others.values())
        assert not [path for path in self.imported.union(*map(used_files, [table, *others.values()])) if not path.exists()]
        return said

    def check_store(self) -> None:
        """In the end one snapshot is left, and each other data file is reported or belongs to another table."""
        while self.references:
            self.remove_reference()
        self.engine.set_properties({"history.expire.max-snapshot-age-ms": "1"})
        said = [self.write(is_eager=True) for _ in range(3)][-1]
        table = self.lake.table()
        assert len(table.snapshots()) == 1 and list(table.refs()) == ["main"]
        lists = "".join(local(path).read_text() for key, path in table.properties.items() if key.startswith("dohle.expired-files."))
        assert bool(lists) == ("files of expired snapshots stay" in said)
        unused = set(self.lake.folder.rglob("*.parquet")) - used_files(table) - self.of_renamed_tables - self.imported
        assert not {str(path): read(path).to_pydict().get("value") for path in unused if str(path) not in lists}

    def run(self) -> None:
        changes: list[Callable[[], None]] = [self.erase, self.hide, self.repartition, self.add_reference] * 2
        changes += [self.import_file, self.rename_column, self.remove_reference, self.expire, self.move, self.set_data_path]
        changes += [self.erase, self.rename_table, self.roll_back]
        self.produce()
        self.write()
        for _ in range(STEPS):
            change = self.random.choice(changes)
            print(change.__name__)
            change()
            if self.random.random() < 0.6:
                self.produce()
                self.write(is_eager=self.random.random() < 0.5)
        self.check_store()


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 12))])
def test_the_writer_follows_each_change_or_says_why(lake: Lake, catalog: StoreProxy, seed: int) -> None:
    Trial(lake, seed).run()
