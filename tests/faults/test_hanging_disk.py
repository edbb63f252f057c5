"""A frozen file system blocks every write to it, as a disk that hangs does."""

import contextlib
import pathlib
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from confluent_kafka.admin import NewTopic

from harness.cluster import DohleCluster
from harness.node import BINARY
from harness.polling import poll
from harness.ports import free_port
from harness.power import CAN_BE_CUT, PowerCutDisk
from harness.stand import Stand

pytestmark = pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a loop device needs root")

Own = Callable[[Any], Any]
# The other disks must not time out on a busy machine.
TIMEOUT_MS = 8000


@contextlib.contextmanager
def frozen(disk: PowerCutDisk) -> Iterator[None]:
    subprocess.run(["fsfreeze", "--freeze", disk.mount_point], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk.mount_point], check=True)


def get(port: int, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def status(cluster: DohleCluster) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [BINARY, "status", "--bootstrap-server", cluster.bootstrap], check=False, capture_output=True, text=True, timeout=120
    )


@pytest.mark.parametrize("policy", ["os", pytest.param("commit", marks=pytest.mark.long)])
def test_the_other_directory_keeps_working_and_the_hung_one_comes_back(tmp_path: pathlib.Path, own: Own, policy: str) -> None:
    disk, port = own(PowerCutDisk(tmp_path / "disk").mount()), free_port()
    cluster = own(DohleCluster(tmp_path / "cluster", cluster_balancer_mode="off"))
    victim, second = cluster.members[2], disk.mount_point / "data"
    cluster.more_log_dirs[victim.id] = [second]
    cluster.write_properties(
        victim,
        log_dirs=f"{victim.data},{second}",
        log_dir_io_timeout_ms=TIMEOUT_MS,
        metrics_listener=f"127.0.0.1:{port}",
        cluster_balancer_max_disk_percent=95,
    )
    stand = Stand(cluster.start(), per_second=100, flush_policy=policy)
    hung = {int(folder.name.removeprefix("t-")) for folder in second.glob("t-*")}
    assert 0 < len(hung) < stand.count

    def only_those_are_out_of_sync() -> bool:
        return {index for index, partition in cluster.partitions("t").items() if victim.id not in partition.isr} == hung

    with frozen(disk):
        cluster.wait("the directory is offline", lambda: "its disk has not responded" in victim.said(), 60)
        cluster.wait("only its replicas have left the ISR", only_those_are_out_of_sync, 90)
        stand.flow(50, 120)
        cluster.wait("the others still replicate", only_those_are_out_of_sync, 90)
        cluster.create("later", assignment=[[victim.id]], min_insync_replicas=1)
        cluster.write("later", b"the broker still applies metadata")
        cluster.wait("the node is healthy", lambda: get(port, "/health")[0] == 200)
        assert "dohle_offline_log_dirs 1" in get(port, "/metrics")[1]
        report = status(cluster)
        assert report.returncode != 0 and str(second) in report.stdout, report.stdout
    # The writes that hung take effect now.
    cluster.wait_in_sync("t", 120)
    assert "dohle_offline_log_dirs 0" in get(port, "/metrics")[1]
    assert hung == {int(folder.name.removeprefix("t-")) for folder in second.glob("t-*")}
    stand.flow(50)
    stand.judge()


def test_status_names_a_disk_that_hangs_long_before_its_timeout(tmp_path: pathlib.Path, own: Own) -> None:
    disk = own(PowerCutDisk(tmp_path / "disk").mount())
    cluster = own(DohleCluster(tmp_path / "cluster", brokers=1))
    node = cluster.members[1]
    node.data = disk.mount_point / "data"
    cluster.write_properties(node, log_dir_io_timeout_ms=600_000)
    stand = Stand(cluster.start(), per_second=100, replicas=1, min_insync_replicas=1)

    def names_the_disk() -> bool:
        report = status(cluster)
        return report.returncode == 1 and f"node 1, {node.data}: it has not responded" in report.stdout and "BLOCKED" in report.stdout

    with frozen(disk):
        cluster.wait("status names the disk", names_the_disk, 60)
    cluster.wait("status finds no fault", lambda: status(cluster).returncode == 0, 60)
    stand.flow(50)
    stand.judge()


@pytest.mark.long
@pytest.mark.parametrize("policy", ["os", "commit"])
def test_a_single_node_goes_on_after_each_snapshot_of_its_second_disk(tmp_path: pathlib.Path, own: Own, policy: str) -> None:
    disk = own(PowerCutDisk(tmp_path / "disk").mount())
    cluster = own(DohleCluster(tmp_path / "cluster", brokers=1))
    node, second = cluster.members[1], disk.mount_point / "data"
    cluster.more_log_dirs[node.id] = [second]
    cluster.write_properties(node, log_dirs=f"{node.data},{second}", log_dir_io_timeout_ms=TIMEOUT_MS)
    stand = Stand(cluster.start(), per_second=100, replicas=1, flush_policy=policy, min_insync_replicas=1)

    def hangs() -> int:
        return sum("its disk has not responded" in line and str(second) in line for line in node.said().splitlines())

    def wait_for_hang() -> None:
        before = hangs()
        cluster.wait("the second directory is offline", lambda: hangs() > before, 60)

    for _ in range(2):
        with frozen(disk):
            wait_for_hang()
        stand.flow(50, 120)
    stand.judge()


@pytest.mark.long
def test_the_controller_hands_over_and_comes_back_with_its_only_disk(tmp_path: pathlib.Path, own: Own) -> None:
    cluster = DohleCluster(tmp_path / "cluster", log_dir_io_timeout_ms=TIMEOUT_MS)
    disks, ports = {}, {}
    for number, member in cluster.members.items():
        disks[number], ports[number] = own(PowerCutDisk(tmp_path / f"disk{number}").mount()), free_port()
        member.data = disks[number].mount_point / "data"
        cluster.write_properties(member, metrics_listener=f"127.0.0.1:{ports[number]}")
    stand = Stand(own(cluster).start(), per_second=100)
    victim = cluster.members[cluster.controller()]
    with frozen(disks[victim.id]):
        cluster.wait("the health check fails", lambda: "does not answer" in get(ports[victim.id], "/health")[1], 60)
        stand.flow_without(victim)
        cluster.wait("the metrics say so", lambda: "dohle_offline_log_dirs 1" in get(ports[victim.id], "/metrics")[1])
        assert status(cluster).returncode != 0
    cluster.wait("the node is healthy", lambda: get(ports[victim.id], "/health")[0] == 200, 60)
    stand.judge()


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.long)])
def test_health_and_metrics_respond_if_the_hang_begins_with_a_metadata_write(tmp_path: pathlib.Path, own: Own, nodes: int) -> None:
    cluster = DohleCluster(tmp_path / "cluster", brokers=nodes, log_dir_io_timeout_ms=TIMEOUT_MS)
    disks, ports = {}, {}
    for number, member in cluster.members.items():
        disks[number], ports[number] = own(PowerCutDisk(tmp_path / f"disk{number}").mount()), free_port()
        member.data = disks[number].mount_point / "data"
        cluster.write_properties(member, metrics_listener=f"127.0.0.1:{ports[number]}")
    victim = cluster.members[own(cluster).start().controller()]
    admin, port = cluster.admin([victim.id]), ports[victim.id]
    admin.list_topics(timeout=60)
    others = [number for number in cluster.members if number != victim.id]

    def create(topic: str, via: list[int]) -> bool:
        cluster.admin(via).create_topics([NewTopic(topic, 1, 1)])
        return topic in cluster.admin(via).list_topics(timeout=5).topics

    with frozen(disks[victim.id]):
        admin.create_topics([NewTopic("hangs", 1, 1)])
        cluster.wait("the directory is offline", lambda: "its disk has not responded" in victim.said(), 60)
        assert get(port, "/health")[0] == 503
        assert "dohle_offline_log_dirs 1" in get(port, "/metrics")[1]
        if others:
            cluster.wait("the others change the metadata", lambda: create("meanwhile", others))
    cluster.wait("the node is healthy", lambda: get(port, "/health")[0] == 200, 60)
    cluster.wait("the metadata can be changed", lambda: create("later", [victim.id]))


def test_a_start_names_the_disk_that_it_waits_for(tmp_path: pathlib.Path, own: Own) -> None:
    disk = own(PowerCutDisk(tmp_path / "disk").mount())
    cluster = own(DohleCluster(tmp_path / "cluster"))
    node, second = cluster.members[1], disk.mount_point / "data"
    cluster.write_properties(node, log_dirs=f"{node.data},{second}", log_dir_io_timeout_ms=1000)

    def is_named() -> bool:
        return any("the start waits for a disk" in line and str(second) in line for line in node.said().splitlines())

    with frozen(disk):
        node.start(wait=False)
        poll("the log names the directory", is_named, 60, explain=node.log)
    poll("the start continues", (second / ".lock").exists, 60, explain=node.log)
