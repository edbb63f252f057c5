"""Nodes of a release and of this version in one cluster, whichever of them is the active controller.

`DOHLE_RELEASED_BINARY` names the binary of a release in xtask/src/released.rs."""

import json
import subprocess

import pytest

from harness.cluster import DohleCluster
from harness.node import BINARY, dohle
from harness.stand import Stand
from harness.upgrading import binaries, make_active, restart

UPGRADE_ORDER = (3, 1, 2)
RECORDS_PER_SECOND = 100
RECORDS_PER_STEP = 50


def has_status(binary: str) -> bool:
    """Tells the releases apart: both print 0.1.0 as their version, and `status` came with 0.2.0."""
    return subprocess.run([binary, "status", "--help"], capture_output=True, check=False).returncode == 0


def version_and_commit(binary: str) -> tuple[str, str | None]:
    _, version, *commit = subprocess.check_output([binary, "--version"], text=True).split()
    return version, commit[0].strip("()") if commit else None


def status(cluster: DohleCluster, binary: str) -> dict[int, tuple[str | None, str | None]]:
    """The version and the commit of each node, according to this binary's `status`."""
    command = [binary, "status", "--bootstrap-server", cluster.bootstrap, "--format", "json"]
    finished = subprocess.run(command, capture_output=True, text=True, check=False)
    assert finished.returncode in (0, 1), finished.stderr
    return {node["id"]: (node["version"], node.get("commit")) for node in json.loads(finished.stdout)["nodes"]}


def force_elections(cluster: DohleCluster) -> None:
    def all_have_leaders() -> bool:
        dohle("leader-election", "--bootstrap-server", cluster.bootstrap, "--election-type=unclean", "--all-topic-partitions", check=False)
        topics = cluster.admin().list_topics(timeout=5).topics.values()
        return all(partition.leader >= 0 for topic in topics for partition in topic.partitions.values())

    cluster.wait("unclean elections give each partition a leader", all_have_leaders)


def test_a_cluster_is_upgraded_node_by_node_under_load(cluster: DohleCluster, released: str, released_version: str) -> None:
    stand = Stand(cluster, per_second=RECORDS_PER_SECOND)
    for number in UPGRADE_ORDER:
        restart(cluster, cluster.members[number], BINARY)
        for binary in binaries(cluster):
            make_active(cluster, binary)
            cluster.create(f"created-{number}-{binary == BINARY}", 3)
            victim = cluster.leader("t")
            victim.kill()
            stand.flow(RECORDS_PER_STEP)
            victim.start()
            cluster.wait_in_sync("t")
            cluster.kill()
            cluster.recover()
            # Its brokers do not report their logs, so the controller cannot find the longest. The next test has the other way out.
            if released_version == "0.1.0" and released in binaries(cluster):
                force_elections(cluster)
            stand.flow(RECORDS_PER_STEP, timeout_s=120)
            cluster.wait_in_sync("t")
    stand.judge()


@pytest.mark.before("0.2.0")
@pytest.mark.parametrize("remedy", ["upgrade", "election"])
def test_after_a_crash_of_all_a_broker_of_0_1_0_is_named_and_waited_for(cluster: DohleCluster, remedy: str) -> None:
    stand = Stand(cluster, per_second=RECORDS_PER_SECOND)
    old, *upgraded = cluster.members.values()
    for member in upgraded:
        restart(cluster, member, BINARY)
    cluster.kill()
    # These two elect the controller before the old node is back.
    for member in upgraded:
        member.start(wait=False)
    for member in upgraded:
        member.wait_until_ready()
    cluster.recover()
    cluster.wait("the controller logs the cause", lambda: cluster.times_logged("they wait for a broker that still runs 0.1.0"))
    assert {partition.leader for partition in cluster.partitions("t").values()} == {-1}
    shown = dohle("status", "--bootstrap-server", cluster.bootstrap, check=False).stdout
    assert f"waits for the upgrade of node {old.id} (runs 0.1.0)" in shown
    if remedy == "upgrade":
        restart(cluster, old, BINARY)
    else:
        force_elections(cluster)
    stand.flow(RECORDS_PER_STEP, timeout_s=120)
    stand.judge()


@pytest.mark.before("0.5.0")
def test_the_newest_metadata_level_waits_for_the_last_node(cluster: DohleCluster, released: str) -> None:
    cluster.create("t", 1)
    upgrade = ("features", "upgrade", "--bootstrap-server", cluster.bootstrap, "--feature", "dohle.metadata=5")
    for number in UPGRADE_ORDER:
        for binary in binaries(cluster):
            make_active(cluster, binary)
            raised = dohle(*upgrade, check=False)
            assert raised.returncode == 1
            assert binary == released or "runs an older release that" in raised.stdout + raised.stderr
        restart(cluster, cluster.members[number], BINARY)
    dohle(*upgrade)


def test_status_shows_which_nodes_are_upgraded(cluster: DohleCluster, released: str, is_before_0_3: bool) -> None:
    cluster.create("t", 1)
    restart(cluster, cluster.members[3], BINARY)
    old = ("0.2.0" if has_status(released) else None, None) if is_before_0_3 else version_and_commit(released)
    expected = {1: old, 2: old, 3: version_and_commit(BINARY)}
    cluster.wait(f"status shows {expected}", lambda: status(cluster, BINARY) == expected)
    if has_status(released):
        cluster.wait("the release's status reads the new node's report", lambda: status(cluster, released)[3][0] == expected[3][0])
