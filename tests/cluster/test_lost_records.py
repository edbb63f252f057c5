"""The alarm "this replica has lost records" is raised when a log is gone, and not by kills alone. A possible loss is a warning."""

import shutil
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from harness.cluster import DohleCluster
from harness.node import dohle
from harness.ports import free_port
from harness.tiered import metrics
from harness.wire import Connection

ALARM = "this replica has lost records"


def test_only_a_log_that_existed_can_be_lost(tmp_path: Path, own: Callable[[DohleCluster], DohleCluster]) -> None:
    cluster = own(DohleCluster(tmp_path, brokers=2, controllers=1, broker_session_timeout_ms=60_000, min_insync_replicas=1)).start()
    other, victim = cluster.members.values()
    for topic, assignment in (("single", [victim.id]), ("replicated", [other.id, victim.id])):
        cluster.create(topic, assignment=[assignment])
        cluster.write(topic, b"record")

    # The victim is still unfenced, so it leads the new partitions, or is in their ISR, and dies before it hears of them.
    victim.pause()
    for topic, replicas in (("alone", f"{victim.id}"), ("shared", f"{other.id}:{victim.id}")):
        dohle("topics", "--bootstrap-server", other.address, "--create", "--topic", topic, "--replica-assignment", replicas)
    victim.kill()
    cluster.wait("the victim has left the ISR", lambda: cluster.partitions("shared", [other.id])[0].isr == {other.id})
    # With the last in-sync replica killed, the controller asks every replica how far its log goes.
    other.kill()
    cluster.recover()
    for topic in ("alone", "shared", "single", "replicated"):
        cluster.wait_in_sync(topic)
    assert "creating empty logs for 2 partitions" in victim.said()
    assert ALARM not in victim.said() + other.said()

    # No checkpoint knows of this topic yet.
    cluster.create("recent", assignment=[[victim.id]])
    cluster.write("recent", b"record")
    victim.kill()
    lost = ("recent-0", "single-0", "replicated-0")
    for log in lost:
        shutil.rmtree(victim.data / log)
    victim.start()
    assert all(f"{log}: {ALARM}" in victim.said() for log in lost), victim.log()
    assert victim.said().count(ALARM) == len(lost)


def test_the_last_in_sync_replica_warns_when_it_starts_after_a_crash(tmp_path: Path, own: Callable[[DohleCluster], DohleCluster]) -> None:
    """No other replica runs, and the leader has committed without them."""
    cluster = own(DohleCluster(tmp_path, brokers=2, controllers=1, min_insync_replicas=1)).start()
    last, other = cluster.members.values()
    cluster.create("t", assignment=[[last.id, other.id]], flush_policy="os")
    cluster.write("t", b"record")
    other.kill()
    cluster.wait("one replica is in sync", lambda: cluster.partitions("t", [last.id])[0].isr == {last.id})
    cluster.write("t", b"alone")
    metadata_log = cluster.controllers[1].data / "__cluster_metadata-0" / f"{0:020}.log"
    dump = ("dump-log", "--cluster-metadata-decoder", "--files", str(metadata_log))
    cluster.wait("no election needs the other", lambda: '"isRedundant":true' in dohle(*dump, check=False).stdout)
    last.kill()
    last.start()
    cluster.wait("the leader warns", lambda: "t-0: acknowledged records may be missing" in last.said())


def test_a_stop_that_gives_up_acknowledged_records_exits_with_1(tmp_path: Path, own: Callable[[DohleCluster], DohleCluster]) -> None:
    cluster = own(DohleCluster(tmp_path, brokers=2, controllers=1, broker_session_timeout_ms=120_000, min_insync_replicas=1)).start()
    leader, follower = cluster.members.values()
    cluster.create("t", assignment=[[leader.id, follower.id]])
    cluster.write("t", b"copied")
    follower.pause()
    with closing(Connection(leader)) as connection:
        assert connection.produce("t", 0, b"behind", acks=1) == (0, 1)
    assert leader.stop() == 1
    assert "acknowledged with acks=1 may be lost" in leader.said()
    follower.go_on()
    assert follower.stop() == 0


def test_single_replicas_that_do_not_sync_get_one_warning_per_crash(tmp_path: Path, own: Callable[[DohleCluster], DohleCluster]) -> None:
    cluster = own(DohleCluster(tmp_path, brokers=1, min_insync_replicas=1)).start()
    (node,) = cluster.members.values()
    for policy in ("commit", "interval", "os"):
        cluster.create(policy, replicas=1, flush_policy=policy)
        cluster.write(policy, b"record")
    node.kill()
    node.start()
    assert "acknowledged records may be missing from 2 partitions" in node.said(), node.log()
    assert node.stop() == 0
    node.start()
    assert node.said().count("acknowledged records may be missing") == 1, node.log()


def test_lost_offsets_are_counted_at_the_end_of_a_log_and_within_it(tmp_path: Path, own: Callable[[DohleCluster], DohleCluster]) -> None:
    port = free_port()
    cluster = own(DohleCluster(tmp_path, brokers=1, metrics_listener=f"127.0.0.1:{port}")).start()
    (node,) = cluster.members.values()
    cluster.create("t", assignment=[[node.id]])
    for value in (b"first", b"middle", b"third", b"last"):
        cluster.write("t", value)
    node.stop()
    (segment,) = (node.data / "t-0").glob("*.log")
    segment.write_bytes(segment.read_bytes().replace(b"middle", b"#iddle")[:-3])
    node.start()
    cluster.write("t", b"new")
    counter = "dohle_lost_offsets_total"
    assert metrics(port, counter) == {counter: 1}
    accept = ("accept-loss", "--bootstrap-server", node.address, "--execute")
    cluster.wait("the loss is accepted", lambda: "offset 1 to 1" in dohle(*accept, check=False).stdout)
    assert metrics(port, counter) == {counter: 2}
    # A past loss is in the first line, but must not hold up a script that waits for a healthy cluster.
    status = ("status", "--bootstrap-server", node.address, "--strict")
    assert cluster.wait("the status exits with 0", lambda: dohle(*status).stdout).startswith("The cluster has LOST RECORDS.")
