"""The store loses objects: no replica deletes the last copy of their records, and no tool reports success."""

import pathlib
import shutil

import pytest

from harness import cluster_view
from harness.cluster import DohleCluster
from harness.node import Node, dohle
from harness.ports import free_port
from harness.restore import NEVER_MS, NODE, MakeNode, commit, fill, in_directory, restore
from harness.store import Store
from harness.store_proxy import StoreProxy
from harness.tiered import EARLIEST_LOCAL, TOPIC, Partition, metrics, wait, wait_for_status
from harness.timings import STABLE_LEADERS


def status(node: Node) -> str:
    return str(dohle("status", "--bootstrap-server", node.address, check=False).stdout)


def upload(events: Partition, objects: int) -> Partition:
    fill(events, 0, 11)
    for first in range(11, objects * 10, 10):
        fill(events, first, 10)
    return events


@pytest.mark.parametrize("objects", [3, 7], ids=["read", "listed"])
def test_local_retention_stops_at_a_lost_object(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str, objects: int) -> None:
    node = make_node("node", **NODE | proxy.settings(prefix)).start()
    events = upload(Partition(node.address, "events").create(segment_ms=NEVER_MS, local_retention_bytes=-2), objects)
    lost = sorted(store.sizes(f"{prefix}/topics/"))[-2]
    proxy.inject("fail", "PUT", f"-{objects * 10 - 20:020}-", status=403)
    store.delete(lost)
    events.alter(local_retention_bytes=1)
    wait("the object is named", lambda: lost in status(node))
    events.wait_until_tiered(objects * 10 - 20)
    fill(events, objects * 10 + 1, 10)
    outage = proxy.inject("fail", "GET", "topics/", status=403)
    wait("the check has failed several times", lambda: outage.hits > 3)
    assert events.offset(EARLIEST_LOCAL) == objects * 10 - 20
    proxy.heal()
    events.wait_until_tiered(objects * 10 + 10)
    assert events.read() == list(range(objects * 10 + 11))
    wait("all is well", lambda: "The cluster is well" in status(node))


def test_local_retention_goes_on_while_the_store_is_down(make_node: MakeNode, proxy: StoreProxy, prefix: str) -> None:
    port = free_port()
    node = make_node("node", **NODE | proxy.settings(prefix), metrics_listener=f"127.0.0.1:{port}").start()
    events = upload(Partition(node.address, "events").create(segment_ms=NEVER_MS, local_retention_bytes=-2), 2)
    proxy.inject("fail", "GET", "topics/", status=503)
    events.alter(local_retention_bytes=1)
    events.wait_until_tiered(20)
    assert "without checking their objects" in node.log()
    assert metrics(port)['dohle_remote_errors_total{operation="check"}'] > 0


def test_a_flush_notices_the_loss_of_a_cached_page(make_node: MakeNode, directory: pathlib.Path) -> None:
    node = make_node("node", **in_directory(directory) | {"remote.log.manager.task.interval.ms": 5}).start()
    events = Partition(node.address, "events").create(segment_ms=1)
    producer = events.producer()

    def pages() -> list[pathlib.Path]:
        return list(directory.glob("topics/*/0/*.page*"))

    for number in range(20_000):
        events.write([number * 2], producer, size=10)
        if pages():
            break
    flush = ["cluster", "flush", "--bootstrap-server", node.address]
    dohle(*flush)
    lost = min(pages())
    lost.unlink()
    wait("the flush names the page", lambda: lost.name in dohle(*flush, "--timeout-ms", "1000", check=False).stderr)


def test_all_replicas_keep_what_the_store_has_lost_and_can_upload_it_again(tmp_path: pathlib.Path, directory: pathlib.Path) -> None:
    cluster = DohleCluster(tmp_path, **in_directory(directory), **STABLE_LEADERS)
    try:
        cluster.start().create("events", **TOPIC | {"local.retention.bytes": -2})
        events = upload(Partition(cluster.leader("events").address, "events"), 2)
        cluster.wait_in_sync("events")
        shutil.rmtree(directory / "topics")
        events.alter(local_retention_bytes=1)
        events.wait_until_tiered(20)
        assert events.read() == list(range(21))
        wait_for_status(cluster.address, "The cluster is well")
    finally:
        cluster.kill()


def test_a_flush_fails_until_a_lost_object_is_given_up(make_node: MakeNode, directory: pathlib.Path) -> None:
    node = make_node("node", **in_directory(directory)).start()
    events = upload(Partition(node.address, "events").create(segment_ms=NEVER_MS), 2)
    events.wait_until_tiered(20)
    flush = ["cluster", "flush", "--bootstrap-server", node.address]
    dohle(*flush)
    lost = min(directory.glob("topics/*/0/*.log"))
    lost.unlink()
    wait("the flush names the object", lambda: lost.name in dohle(*flush, "--timeout-ms", "1000", check=False).stderr)
    events.delete_records(10)
    dohle(*flush)


def test_a_flush_replaces_lost_backups(make_node: MakeNode, directory: pathlib.Path) -> None:
    old, new = (make_node(name, **in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}) for name in ("old", "new"))
    upload(Partition(old.start().address, "events").create(segment_ms=NEVER_MS), 1)
    commit(old.address, "group", "events", 5)
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    shutil.rmtree(directory / "backup")
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    old.kill()
    restore(new, "--execute", "--accept", "running")
    events = Partition(new.start().address, "events")
    assert wait("the offset is back", lambda: cluster_view.group_offsets(events.admin)) == {"group": [("events", 0, 5)]}


def test_a_lost_newest_backup_of_the_metadata_is_damage(make_node: MakeNode, directory: pathlib.Path) -> None:
    old, new = (make_node(name, **in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}) for name in ("old", "new"))
    events = Partition(old.start().address, "events").create(cleanup_policy="compact")
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    events.alter(cleanup_policy="delete")
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    old.kill()
    restore(new)
    lost = max(directory.glob("backup/metadata/*/*"))
    lost.unlink()
    refused = restore(new, "--execute", "--accept", "running", check=False)
    assert f"{lost.name}, is missing" in refused.stdout and "--accept damage" in refused.stderr
