"""A source that no longer continues the copy: the partition stops, keeps its records and names the cause, and the others go on."""

import shutil
import signal
from collections.abc import Callable

import pytest
import requests

from harness.mirror import COMPACTED, TIMEOUT_S, Mirror, create_topic, read, send
from harness.node import Node, dohle
from harness.ports import free_port
from harness.prometheus import Prometheus
from harness.tiered import Partition


def copy_two_topics(mirror: Mirror, records: str = "a b", **config: object) -> Partition:
    topic = create_topic(mirror.source, "t", **config)
    create_topic(mirror.source, "other")
    send(mirror.source, "t", records)
    mirror.create().wait_for("t-0", end_offset=len(records.split()))
    return topic


def assert_fails_alone(mirror: Mirror, cause: str) -> None:
    assert cause in mirror.wait_for("t-0", state="failed", lag=None)["error"]
    send(mirror.source, "other", "x")
    mirror.wait_for("other-0", state="mirroring", end_offset=1)
    assert cause in mirror.text("verify", status=1)
    assert "Nothing was promoted" in mirror.text("promote", status=1)
    status = dohle("status", "--bootstrap-server", mirror.destination, check=False)
    assert status.returncode == 1 and cause in status.stdout


@pytest.mark.parametrize("replacement", ["", "x y z"])
def test_a_source_that_loses_and_rewrites_records_is_never_mixed_in(source: Node, target: Node, mirror: Mirror, replacement: str) -> None:
    copy_two_topics(mirror)
    source.stop()
    shutil.copytree(source.data, source.folder / "older")
    send(source.start().address, "t", "c")
    mirror.wait_for("t-0", end_offset=3)
    target.kill()
    source.kill()
    shutil.rmtree(source.data)
    (source.folder / "older").rename(source.data)
    source.start()
    # Batches with the same boundaries, in the same leader epoch.
    for word in replacement.split():
        send(source.address, "t", word)
    target.start()
    assert_fails_alone(mirror, "diverged")
    assert read(target.address, "t") == "a b c"


def test_a_deleted_or_recreated_topic_keeps_its_copy_until_that_is_deleted(source: Node, target: Node, mirror: Mirror) -> None:
    copy_two_topics(mirror).delete()
    mirror.wait_for("t-0", state="source-deleted")
    create_topic(source.address, "t", 2)
    send(source.address, "t", "x y z")
    assert_fails_alone(mirror, "recreated")
    assert read(target.restart_after_kill().address, "t") == "a b"
    Partition(target.address, "t").delete()
    mirror.wait_for("t-0", state="mirroring", end_offset=3)
    assert read(target.address, "t") == "x y z"


def test_an_unreachable_source_or_another_cluster_there_never_shows_as_lag_0(source: Node, start: Callable[..., Node]) -> None:
    metrics = f"127.0.0.1:{free_port()}"
    target = start("target", metrics_listener=metrics)
    mirror = Mirror(source.address, target.address)
    copy_two_topics(mirror)
    source.process.send_signal(signal.SIGSTOP)
    assert mirror.wait_for("t-0", state="stalled", lag=None)["lag_ms"] > 0
    assert 'dohle_mirror_lag_records{mirror="m",topic="t"} NaN' in requests.get(f"http://{metrics}/metrics", timeout=TIMEOUT_S).text
    assert "lag: unknown" in dohle("status", "--bootstrap-server", target.address, check=False).stdout
    source.kill()
    other = start("other", port=source.port)
    create_topic(other.address, "t")
    send(other.address, "t", "x y z")
    mirror.wait_for_problem("another cluster is at")
    mirror.wait_for("t-0", state="stalled", lag=None, end_offset=2)
    assert "another cluster" in mirror.text("promote", status=1)
    source.port = free_port()
    send(source.start().address, "t", "c")
    mirror.text("resume", "--source", source.address)
    mirror.wait_for("t-0", lag=0)
    assert read(target.address, "t") == "a b c"


def test_a_hole_from_retention_is_named_and_skipped_only_on_request(source: Node, target: Node, mirror: Mirror) -> None:
    topic = copy_two_topics(mirror)
    mirror.text("pause", "--topics", "t")
    send(source.address, "t", "c d e")
    topic.delete_records(4)
    mirror.text("resume")
    assert_fails_alone(mirror, "deleted offsets 2 to 3")
    assert read(target.address, "t") == "a b"
    mirror.text("resume", "--skip-holes")
    mirror.wait_for("t-0", start_offset=4, end_offset=5)
    assert read(target.restart_after_kill().address, "t") == "e"


def test_a_later_name_clash_blocks_a_promote_until_the_topic_is_excluded(source: Node, target: Node, mirror: Mirror) -> None:
    copy_two_topics(mirror)
    for node in (target, source):
        create_topic(node.address, "both")
    assert "--exclude-topics" in mirror.text("promote", status=1)
    assert "is being mirrored" in mirror.text("resume", "--exclude-topics=t", status=1)
    mirror.text("resume", "--exclude-topics=both")
    mirror.text("promote")
    create_topic(source.address, "late")
    mirror.wait("a warning", lambda: "topic late that are not here" in mirror.text("describe"))


@pytest.mark.parametrize("change", ["k=", "k=new"])
def test_a_late_gap_fails_the_partition_only_if_a_tombstone_was_missed(source: Node, mirror: Mirror, change: str) -> None:
    copy_two_topics(mirror, "k=old filler=0", **COMPACTED, delete_retention_ms=1)
    mirror.text("pause")
    send(source.address, "t", f"filler=gone {change}")

    def is_cleaned() -> bool:
        send(source.address, "t", "filler=1")
        return not {"old", "gone", "-"} & set(read(source.address, "t").split())

    mirror.wait("compaction at the source", is_cleaned)
    mirror.text("resume")
    if change == "k=":
        assert_fails_alone(mirror, "offset 0, and its tombstone expired")
    else:
        mirror.text("promote")
        mirror.text("verify")


def test_create_refuses_a_wrong_address_a_local_topic_a_cycle_and_bad_flags(source: Node, target: Node, mirror: Mirror) -> None:
    for node in (source, target):
        create_topic(node.address, "both")
    assert "cannot connect to the source" in Mirror(f"127.0.0.1:{free_port()}", target.address).text("create", status=1)
    assert "cannot mirror itself" in Mirror(target.address, target.address).text("create", status=1)
    assert "The name of a mirror" in Mirror(source.address, target.address, "a b").text("create", status=1)
    refusals = {
        "--no-acls": "Topic both cannot be mirrored: A local topic",
        "--topics=(": "not a regular expression",
        "--topic-config=retention.ms=1": "follows the source",
        "--sync-interval-ms=0": "from 100 to",
        "--failback": "A failback needs",
    }
    for flag, reason in refusals.items():
        assert reason in mirror.text("create", flag, status=1)
    assert "There is no mirror" in mirror.text("describe", status=1)
    create_topic(source.address, "t")
    mirror.create("--topics=t").create("--topics=t")
    assert "other settings" in mirror.text("create", status=1)
    assert "No topic of mirror m matches 'typo'" in mirror.text("failover", "--topics=t,typo", status=1)
    assert "cycle" in Mirror(target.address, source.address).text("create", status=1)


@pytest.mark.long
def test_the_alerts_fire_and_clear(source: Node, start: Callable[..., Node]) -> None:
    metrics = f"127.0.0.1:{free_port()}"
    mirror = Mirror(source.address, start("target", metrics_listener=metrics).address)
    topic = copy_two_topics(mirror)
    with Prometheus(source.folder, [metrics]) as prometheus:
        source.kill()
        prometheus.wait_until_firing("MirrorErrors", "MirrorLagging")
        mirror.text("pause")
        send(source.start().address, "t", "c d")
        topic.delete_records(3)
        mirror.text("resume")
        prometheus.wait_until_firing("MirrorPartitionFailed")
        mirror.text("resume", "--skip-holes")
        prometheus.wait_until_clear("MirrorErrors", "MirrorLagging", "MirrorPartitionFailed")
        mirror.text("promote")
        send(source.address, "t", "forgotten")
        prometheus.wait_until_firing("MirrorSourceWritten")
        mirror.text("delete")
        prometheus.wait_until_clear("MirrorSourceWritten")
