"""One node and MinIO, behind a proxy that fails, holds and counts requests."""

import concurrent.futures
import pathlib
import time
from collections.abc import Callable, Iterator

import pytest

from harness import tiered
from harness.node import Node, dohle
from harness.ports import free_port
from harness.store import Store
from harness.store_proxy import StoreProxy
from harness.tiered import EARLIEST_LOCAL, FIRST_MS, LATEST, LATEST_TIERED, Partition, wait

Objects = Callable[[], dict[str, bytes]]


@pytest.fixture
def node(tmp_path: pathlib.Path, proxy: StoreProxy, prefix: str) -> Iterator[Node]:
    """Not started yet."""
    own = Node(tmp_path, **tiered.NODE, **proxy.settings(prefix), metrics_listener=f"127.0.0.1:{free_port()}")
    yield own
    own.kill()


@pytest.fixture
def objects(store: Store, prefix: str) -> Objects:
    return lambda: {name: store.get(name) for name in store.sizes(f"{prefix}/topics/")}


def metrics(node: Node) -> dict[str, float]:
    return tiered.metrics(int(node.settings["metrics_listener"].rpartition(":")[2]))


def test_schedule_3_and_7_failed_uploads_count_for_nothing_and_are_deleted(node: Node, proxy: StoreProxy, objects: Objects) -> None:
    log = Partition(node.start().address, "t").create()
    # The object is stored, but the node can neither learn nor check that.
    proxy.inject("drop", "PUT", "topics/", times=1)
    proxy.inject("fail", "GET", "topics/", status=403)
    log.write(range(11))
    wait("an upload has failed", lambda: metrics(node)['dohle_remote_errors_total{operation="upload"}'])
    proxy.heal()
    log.wait_until_tiered(10)
    proxy.inject("drop", "PUT", "topics/", times=1)
    log.write(range(11, 21))
    log.wait_until_tiered(20)
    wait("the garbage is deleted", lambda: log.check_objects(objects()))
    assert 2_000_000 < metrics(node)['dohle_remote_bytes{topic="t"}'] < 2_010_000
    assert log.read() == list(range(21))


def test_schedule_7_a_kill_between_upload_and_pointer_deletes_nothing(node: Node, proxy: StoreProxy, objects: Objects) -> None:
    log = Partition(node.start().address, "t").create()
    held = proxy.inject("hold_response", "PUT", "topics/", times=1)
    log.write(range(15))
    (orphan,) = wait("the object is stored", objects)
    assert (log.offset(EARLIEST_LOCAL), log.offset(LATEST_TIERED)) == (0, -1)
    node.restart_after_kill()
    held.release()
    log.wait_until_tiered(10)
    wait("the garbage is deleted", lambda: log.check_objects(objects()))
    assert orphan not in objects()
    assert log.read() == list(range(15))


def test_schedule_8_a_topic_is_created_again_during_its_upload(node: Node, proxy: StoreProxy, objects: Objects) -> None:
    log = Partition(node.start().address, "t").create()
    held = proxy.inject("hold", "PUT", "topics/", times=1)
    log.write(range(15))
    assert held.reached.wait(tiered.TIMEOUT_S)
    log.delete()
    log.create().write(range(100, 125))
    log.wait_until_tiered(20)
    held.release()
    wait("the late object is deleted", lambda: proxy.count("DELETE", "topics/"))
    wait("only the new topic has objects", lambda: log.check_objects(objects()))
    assert log.read() == list(range(100, 125))


def test_schedule_14_and_16_without_the_store_the_node_serves_and_shows_the_lag(node: Node, proxy: StoreProxy) -> None:
    proxy.inject("fail", status=400)
    log = Partition(node.start().address, "t").create()
    log.write(range(25))
    wait("the log names the cause", lambda: "the store cannot be used" in node.log() and "ExpiredToken" in node.log())
    wait("an upload has failed", lambda: metrics(node)['dohle_remote_errors_total{operation="upload"}'])
    shown = metrics(node)
    assert (shown["dohle_remote_store_usable"], shown['dohle_remote_upload_lag_bytes{topic="t"}'] // 1_000_000) == (0, 2)
    assert (log.offset(EARLIEST_LOCAL), log.read()) == (0, list(range(25)))
    proxy.heal()
    log.wait_until_tiered(20)
    assert metrics(node)['dohle_remote_upload_lag_bytes{topic="t"}'] == 0
    wait("the next probe finds the store usable", lambda: metrics(node)["dohle_remote_store_usable"] == 1)

    proxy.inject("fail", status=403)
    assert log.fetch(0).error == tiered.STORAGE_ERROR
    assert log.fetch(20).batches[0] == (20, 21)
    proxy.heal()
    assert log.read() == list(range(25))


def test_a_wrong_bucket_is_reported_at_startup(node: Node) -> None:
    node.settings["remote.log.storage.url"] = "s3://no-such-bucket/prefix"
    node.start()
    wait("the log names the bucket", lambda: "the store cannot be used" in node.log() and "s3://no-such-bucket/prefix" in node.log())


def test_schedule_15_and_20_a_slow_store_holds_up_only_those_who_need_it(node: Node, proxy: StoreProxy) -> None:
    # Without the delay, the new leader's sweep would load the footer first.
    log = Partition(node.start().address, "t").create(partitions=2, file_delete_delay_ms=3_600_000)
    Partition(node.address, "t", 1).write([0])
    log.write(range(25))
    log.wait_until_tiered(20)
    node.restart_after_kill()
    wait("it leads", lambda: log.offset(LATEST) == 25)
    held, before = proxy.inject("hold", "GET", "topics/"), proxy.count("GET", "topics/")
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        searches = [pool.submit(log.offset, FIRST_MS + number) for number in range(20)]
        assert held.reached.wait(tiered.TIMEOUT_S)
        assert proxy.count("GET", "topics/") == before + 1, "the searches share the request for the footer"
        log.write([25])
        fetched = log.fetch_all({0: 0, 1: 0}, wait_ms=600_000)
        assert (fetched[0].error, fetched[0].batches, fetched[1].batches) == (0, [], [(0, 1)])
        assert log.fetch(0, wait_ms=10)[:5] == (0, 0, 26, [], [])
        waiting = pool.submit(log.fetch, 0, 600_000)
        held.release()
        assert waiting.result().batches[0] == (0, 1), "the download wakes the fetch"
        assert [search.result() for search in searches] == list(range(20))


def test_schedule_23_deletions_that_the_store_refuses_are_repeated(node: Node, proxy: StoreProxy, objects: Objects) -> None:
    log = Partition(node.start().address, "t").create()
    log.write([0])
    for first in (1, 11, 21):
        log.write(range(first, first + 10))
        log.wait_until_tiered(first + 9)
    refused = proxy.inject("fail", "DELETE", min(objects()), status=403)
    log.delete_records(25)
    wait("the other object is deleted", lambda: refused.hits > 1 and len(objects()) == 2)
    refused.release()
    wait("both are deleted", lambda: log.check_objects(objects()))


def status(node: Node) -> str:
    return str(dohle("status", "--bootstrap-server", node.address, check=False).stdout)


def test_status_names_failing_backups_and_reads_until_the_store_is_back(node: Node, proxy: StoreProxy) -> None:
    node.settings["remote.log.backup.interval.ms"] = 500
    log = Partition(node.start().address, "t").create()
    log.write(range(11))
    log.wait_until_tiered(10)
    proxy.inject("fail", "PUT", "backup/", status=403)
    proxy.inject("fail", "GET", "topics/", status=403)
    assert log.fetch(0).error == tiered.STORAGE_ERROR
    wait("the backups are named", lambda: "Nodes whose backups fail" in status(node))
    wait("the reads are named", lambda: "Topics with errors in tiered storage" in status(node))
    proxy.heal()
    wait("all is well, without another fetch", lambda: "The cluster is well" in status(node))


def test_status_names_a_deleted_topic_until_its_objects_are_gone(node: Node, proxy: StoreProxy, objects: Objects) -> None:
    log = Partition(node.start().address, "t").create()
    log.write(range(11))
    log.wait_until_tiered(10)
    proxy.inject("fail", "DELETE", "topics/", status=403)
    log.delete()
    wait("the topic is named", lambda: "deleted topic" in status(node))
    proxy.heal()
    wait("all is well", lambda: "The cluster is well" in status(node))
    assert not objects()


def test_a_search_for_a_local_record_needs_no_store(node: Node, proxy: StoreProxy) -> None:
    log = Partition(node.start().address, "t").create()
    log.write(range(11))
    log.wait_until_tiered(10)
    log.alter(local_retention_bytes=-2)
    log.write(range(11, 21))
    wait("a local segment is uploaded", lambda: log.offset(LATEST_TIERED) == 19)
    proxy.inject("fail", status=400)
    assert [log.offset(at) for at in (FIRST_MS + 10, FIRST_MS + 15, tiered.MAX_TIMESTAMP)] == [10, 15, 20]
    assert log.list_offset(FIRST_MS + 9)[0] == tiered.STORAGE_ERROR


def test_restarts_do_not_put_off_an_upload(node: Node, objects: Objects) -> None:
    node.settings["remote.log.roll.ms"] = 5000
    Partition(node.start().address, "t").create().write([0], size=10)

    def is_uploaded_in_a_short_life() -> bool:
        node.restart_after_kill()
        time.sleep(2)
        return bool(objects())

    wait("the record is uploaded", is_uploaded_in_a_short_life)


def test_small_objects_are_requested_concurrently(node: Node, proxy: StoreProxy, store: Store, prefix: str) -> None:
    log = Partition(node.start().address, "t").create(segment_ms=1, local_retention_ms=1)
    producer = log.producer()
    for number in range(16):
        log.write([number], producer, size=10)
        log.wait_until_tiered(number + 1)
    node.restart_after_kill()
    names = sorted(store.sizes(f"{prefix}/topics/"))
    held = proxy.inject("hold", "GET", names[2])
    wait("the first object is read", lambda: log.fetch(0).batches)
    log.fetch(1)
    wait("no footer waits for the one before it", lambda: all(proxy.count("GET", name) for name in names))
    held.release()
    wait("the batches are read ahead too", lambda: all(proxy.count("GET", name) >= 2 for name in names))
    assert log.read() == list(range(16))


@pytest.mark.long
def test_a_gibibyte_takes_few_requests(node: Node, proxy: StoreProxy) -> None:
    log = Partition(node.start().address, "t").create(segment_bytes=1 << 30)
    count, producer = 8 * 134, log.producer()
    for first in range(0, count + 1, 134):
        log.write(range(first, min(first + 134, count + 1)), producer, size=1_000_000)
    for end in range(134, count + 1, 134):
        log.wait_until_tiered(end)
    offset = 0
    while offset < count:
        offset = log.fetch(offset).batches[-1][1]
    assert proxy.count("PUT", "topics/") + proxy.count("PUT", "owner") <= 12
    # The object and the head are checked before a segment is deleted, unless it was just uploaded. Two rounds of retention can overlap.
    checks = sum(request.range == "bytes=0-0" and "topics/" in request.name for request in list(proxy.requests))
    assert checks <= 8 * 2 * 2
    assert proxy.count("GET", "topics/") - checks <= 80
    assert metrics(node)["dohle_remote_read_memory_bytes"] <= 256 << 20
