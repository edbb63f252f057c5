"""A cluster has gone back to a copy of its disks, so its store holds the objects of two histories."""

import pathlib
import shutil

from harness.node import Node, dohle
from harness.restore import NEVER_MS, MakeNode, in_directory, restore
from harness.tiered import Partition


def write_and_flush(node: Node, numbers: range) -> None:
    Partition(node.address, "events").write(numbers, size=10)
    dohle("cluster", "flush", "--bootstrap-server", node.address)


def test_a_restore_leaves_out_the_undone_records(make_node: MakeNode, directory: pathlib.Path, tmp_path: pathlib.Path) -> None:
    old, new = (make_node(name, **in_directory(directory)) for name in ("old", "new"))
    Partition(old.start().address, "events").create(segment_ms=NEVER_MS, file_delete_delay_ms=NEVER_MS)
    write_and_flush(old, range(10))
    old.stop()
    shutil.copytree(old.data, tmp_path / "disk")
    shutil.copytree(directory / "backup", tmp_path / "backup")
    old.start()
    for _ in range(3):
        write_and_flush(old, range(100, 120))
    old.stop()
    shutil.rmtree(old.data)
    (tmp_path / "disk").rename(old.data)
    (directory / "owner").unlink()
    write_and_flush(old.start(), range(10, 15))
    old.stop()

    # Without a backup that names the new object, neither history is known to be the committed one.
    (directory / "backup").rename(tmp_path / "newest")
    (tmp_path / "backup").rename(directory / "backup")
    refused = restore(new, check=False)
    assert refused.returncode != 0 and "two histories from offset 10" in refused.stdout
    shutil.rmtree(directory / "backup")
    (tmp_path / "newest").rename(directory / "backup")

    restore(new, "--execute", "--accept", "running")
    assert Partition(new.start().address, "events").read() == list(range(15))
