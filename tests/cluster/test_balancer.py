"""The balancer, maintenance mode and `can-stop` on real nodes."""

import contextlib
import os
import pathlib
import shutil
from collections.abc import Callable
from typing import Any

import pytest
import requests

from harness.balancing import configure, counts, inside, state, tool, with_own_disk
from harness.cluster import DohleCluster
from harness.group_member import Confluent
from harness.node import dohle
from harness.polling import poll
from harness.ports import free_port
from harness.program import Program
from harness.stand import Stand
from harness.tiered import LATEST, Partition
from harness.traced import Injected

Own = Callable[[Any], Any]
MB = 1 << 20
QUICK = {"cluster.balancer.interval.ms": 300, "offsets.topic.num.partitions": 2, "log.segment.delete.delay.ms": 3000}
needs_root = pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("unshare"), reason="mounts a file system, or traces a node")


def fill(cluster: DohleCluster, topic: str, megabytes_each: int) -> None:
    for partition in cluster.partitions(topic):
        for _ in range(megabytes_each):
            cluster.write(topic, bytes(1_000_000), partition)


def used(path: pathlib.Path) -> float:
    usage = shutil.disk_usage(path)
    return 1 - usage.free / usage.total


def fill_disk(path: pathlib.Path, share: float) -> None:
    (path / "filler").write_bytes(bytes(int((share - used(path)) * shutil.disk_usage(path).total)))


@pytest.mark.long
@needs_root
def test_five_nodes_grow_heal_relieve_a_disk_and_roll_without_a_failed_write(tmp_path: pathlib.Path, own: Own) -> None:
    cluster = own(DohleCluster(tmp_path, cluster_balancer_mode="continuous", cluster_balancer_node_timeout_ms=8000, **QUICK))
    cluster.members |= {number: cluster.member(number, "broker") for number in (4, 5)}
    # The disks outlast the nodes' restarts in the namespace of this process.
    mounts = "".join(f"mount --mkdir -t tmpfs -o size=64m tmpfs {tmp_path}/disk{number} && " for number in range(1, 7))
    holder = own(Program(tmp_path / "mounts", ["unshare", "--mount", "sh", "-c", f"{mounts}echo mounted && exec sleep infinity"])).start()
    poll("the disks are mounted", lambda: "mounted" in holder.said(), 60)
    newcomer, ports = cluster.member(6, "broker"), {number: free_port() for number in range(1, 7)}
    for member in [*cluster.all(), newcomer]:
        member.wrapper, member.data = ["nsenter", "--mount", "--target", holder.process.pid], tmp_path / f"disk{member.id}/data"
        cluster.write_properties(member, metrics_listener=f"127.0.0.1:{ports[member.id]}")
        member.data = pathlib.Path(f"/proc/{holder.process.pid}/root{member.data}")
    cluster.start().create("bulk", 10)
    fill(cluster, "bulk", 2)
    stand = Stand(cluster, per_second=50)
    reader = own(Confluent(tmp_path, cluster.bootstrap, "t", "g", session_ms=30_000))
    cluster.wait("the group reads", reader.records)

    def is_even() -> bool:
        held = counts(cluster, "t", "bulk", "__consumer_offsets")
        return held.keys() == cluster.members.keys() and held.total() == 54 and max(held.values()) - min(held.values()) <= 1

    cluster.members[6] = newcomer.start()
    cluster.wait("the new broker has its share", is_even)
    cluster.members.pop(4).kill()
    cluster.wait("the dead broker's replicas are rebuilt", is_even)
    disk = cluster.members[5].data.parent
    cluster.wait("the moved logs are deleted", lambda: not list(disk.glob("data/*-delete")))
    fill_disk(disk, 0.81)
    cluster.wait("the disk is relieved", lambda: used(disk) < 0.71)
    for member in cluster.members.values():
        url = f"http://127.0.0.1:{ports[member.id]}/can-stop"
        cluster.wait(f"node {member.id} can stop", lambda url=url: requests.get(url, timeout=60).json() == {"can_stop": True})
        assert member.stop() == 0
        stand.flow(10)
        member.start()
    cluster.wait("nothing moves", lambda: not any(map(state(cluster).get, ("moves", "queued_moves", "waiting", "problems"))))
    acknowledged = stand.judge()
    cluster.wait("the group has read everything", lambda: len(set(reader.records())) == acknowledged)


def test_a_drain_outlasts_a_failover_and_keeps_an_only_replica_writable(tmp_path: pathlib.Path, own: Own) -> None:
    cluster = own(DohleCluster(tmp_path, **QUICK)).start()
    active = cluster.controller()
    source, target = (number for number in cluster.members if number != active)
    configure(cluster, "cordoned.log.dirs=*", active)
    configure(cluster, "follower.replication.throttled.rate=1234", target)
    cluster.create("t", assignment=[[source]])
    fill(cluster, "t", 4)
    assert "the replication factor is not above" in tool(cluster, "can-stop", "--id", source, "--wait-ms", 3_600_000, status=1)
    assert "The drain continues" in tool(cluster, "drain", "--id", source, "--throttle", 1, "--wait-ms", 1, status=1)
    cluster.wait("the copy has begun", lambda: any(move["copied_bytes"] for move in state(cluster)["moves"]))
    cluster.write("t", b"min.insync.replicas is 2")
    assert "The cluster is well" in dohle("status", "--bootstrap-server", cluster.bootstrap, "--timeout", "30000").stdout
    cluster.members[active].kill()
    (move,) = cluster.wait("the next controller knows the move", lambda: [move for move in state(cluster)["moves"] if move["bytes"]])
    assert (move["reason"], move["from"], move["to"]) == ("drain", source, target)
    assert move["copied_bytes"] < move["bytes"]
    line = f"t-0 from broker {source} to {target} (drain): "
    cluster.wait("status shows the move", lambda: line in dohle("status", "--bootstrap-server", cluster.bootstrap, check=False).stdout)
    cluster.wait("the quorum needs it", lambda: "quorum would have no majority" in tool(cluster, "can-stop", "--id", target, status=1))
    tool(cluster, "drain", "--id", source, "--throttle", 100 * MB, "--wait-ms", 120_000)
    cluster.wait("the throttle is gone", lambda: state(cluster)["bytes_per_second"] == 50 * MB and counts(cluster, "t") == {target: 1})
    assert "=1234" in dohle("configs", "--bootstrap-server", cluster.bootstrap, "--describe", "--broker", str(target)).stdout
    tool(cluster, "drain", "--id", source, "--cancel")

    cluster.create("u", assignment=[[source, target]])
    assert "leads no partitions" in tool(cluster, "maintenance", "--id", source, "--enable")
    assert [state(cluster)[key] for key in ("mode", "draining", "maintenance")] == ["heal", [], [source]]
    cluster.wait_for_leaders("u", [target])
    tool(cluster, "maintenance", "--id", source, "--disable")
    cluster.wait_for_leaders("u", [source])
    assert "Unknown broker 9" in tool(cluster, "can-stop", "--id", 9, status=2)


@pytest.mark.long
@pytest.mark.parametrize("returns", [True, False])
def test_an_only_replica_that_loses_its_disk_in_a_move_waits_for_it_or_an_operator(tmp_path: pathlib.Path, own: Own, returns: bool) -> None:
    cluster = own(DohleCluster(tmp_path, **QUICK))
    node, disk = cluster.members[1], tmp_path / "disk"
    cluster.write_properties(node, log_dirs=f"{node.data},{disk}", cordoned_log_dirs=str(node.data))
    cluster.start().create("t", assignment=[[1]])
    fill(cluster, "t", 8)
    tool(cluster, "drain", "--id", 1, "--throttle", 1)
    cluster.wait("the copy has begun", lambda: any(move["copied_bytes"] for move in state(cluster)["moves"]))
    node.stop()
    unmounted = disk.rename(tmp_path / "unmounted")
    node.start()
    cluster.wait("the loss is noticed", lambda: "its log was not found" in node.said())
    assert "The drain continues" in tool(cluster, "drain", "--id", 1, "--wait-ms", 3000, status=1)
    if returns:
        node.stop()
        shutil.rmtree(disk)
        unmounted.rename(disk)
        node.start()
    else:
        dohle("leader-election", "--bootstrap-server", cluster.bootstrap, "--election-type=unclean", "--all-topic-partitions")
    leader = cluster.leader("t")
    end = Partition(leader.address, "t").offset(LATEST)
    assert (leader is node and end == 8) if returns else (leader is not node and end > 0)


@needs_root
def test_a_failed_disk_moves_only_its_own_partitions(tmp_path: pathlib.Path, own: Own) -> None:
    cluster = own(DohleCluster(tmp_path, cluster_balancer_node_timeout_ms=2000, broker_session_timeout_ms=60_000, **QUICK))
    victim, second = cluster.members[1], tmp_path / "second"
    cluster.write_properties(victim, log_dirs=f"{victim.data},{second}")
    cluster.start().create("t", assignment=[[1, 2]] * 4, min_insync_replicas=1)
    failing = {int(folder.name[2:]) for folder in second.glob("t-*")}
    assert len(failing) == 2
    cluster.write("t", b"before", min(failing))
    own(Injected(victim.pid, "write,pwrite64,writev,pwritev,pwritev2:error=EIO", paths=list(second.glob("t-*/*.log"))))

    def has_healed() -> bool:
        # The write that meets the fault gets KAFKA_STORAGE_ERROR.
        with contextlib.suppress(RuntimeError):
            cluster.write("t", b"during", min(failing))
        found = {number: (at.leader, at.replicas) for number, at in cluster.partitions("t").items()}
        return found == {number: (2, (3, 2)) if number in failing else (1, (1, 2)) for number in range(4)}

    cluster.wait("only the partitions of that disk have moved", has_healed)
    fill(cluster, "t", 1)


@needs_root
def test_a_single_node_relieves_one_disk_into_another_unless_that_is_cordoned(tmp_path: pathlib.Path, own: Own) -> None:
    cluster = own(DohleCluster(tmp_path, brokers=1, cluster_balancer_mode="continuous", **QUICK))
    node, small, large = cluster.members[1], tmp_path / "small", tmp_path / "large"
    with_own_disk(node, small, 64)
    with_own_disk(node, large, 1024)
    cluster.write_properties(node, log_dirs=f"{large}/data,{small}/data", cordoned_log_dirs=f"{large}/data")
    cluster.start().create("t", 4, replicas=1)
    fill(cluster, "t", 5)
    fill_disk(inside(node, small), 0.82)
    cluster.wait("status names the disk", lambda: f"Cannot relieve {small}" in "".join(state(cluster)["problems"]))
    assert not list(inside(node, large).glob("data/t-*"))
    configure(cluster, "cordoned.log.dirs=", 1)
    cluster.wait("the disk is relieved", lambda: used(inside(node, small)) < 0.7)
    assert len(list(inside(node, large).glob("data/t-*"))) == 2
