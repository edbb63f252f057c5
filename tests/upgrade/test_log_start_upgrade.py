"""DeleteRecords during a rolling upgrade, and once the metadata hold the log start offsets."""

import pytest

from harness.cluster import DohleCluster
from harness.node import BINARY, dohle
from harness.tiered import EARLIEST, Partition, wait
from harness.upgrading import restart


def fill(cluster: DohleCluster) -> None:
    cluster.create("t", 1)
    Partition(cluster.leader("t").address, "t").write(range(10), size=10)


def delete(cluster: DohleCluster, offset: int) -> None:
    cluster.wait_in_sync("t")
    assert wait("the deletion", lambda: Partition(cluster.leader("t").address, "t").delete_records(offset)) == offset


def log_start(cluster: DohleCluster) -> int:
    return wait("the start", lambda: Partition(cluster.leader("t").address, "t").offset(EARLIEST))


def delete_and_kill(cluster: DohleCluster, offset: int) -> None:
    delete(cluster, offset)
    cluster.kill()
    cluster.recover()
    assert log_start(cluster) == offset


def finish_upgrade(cluster: DohleCluster) -> None:
    delete_and_kill(cluster, 4)
    dohle("features", "upgrade", "--bootstrap-server", cluster.bootstrap, "--feature", "dohle.metadata=5")
    delete_and_kill(cluster, 5)


@pytest.mark.since("0.2.0")
@pytest.mark.before("0.5.0")
def test_deletions_survive_a_kill_of_all_nodes_at_every_step(cluster: DohleCluster) -> None:
    fill(cluster)
    for number, node in cluster.members.items():
        node.command[0] = BINARY
        delete_and_kill(cluster, number)
    finish_upgrade(cluster)


@pytest.mark.before("0.2.0")
def test_deletions_survive_the_upgrade_from_0_1_0_and_kills_after_it(cluster: DohleCluster) -> None:
    """0.1.0 itself loses deletions when all nodes are killed."""
    fill(cluster)
    for number, node in cluster.members.items():
        delete(cluster, number)
        restart(cluster, node, BINARY)
        assert log_start(cluster) == number
    finish_upgrade(cluster)
