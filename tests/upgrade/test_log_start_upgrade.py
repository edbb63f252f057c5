"""DeleteRecords during a rolling upgrade, and once the metadata hold the log start offsets."""

import pytest

from harness.cluster import DohleCluster
from harness.node import BINARY, dohle
from harness.tiered import EARLIEST, Partition, wait


@pytest.mark.before("0.5.0")
def test_deletions_survive_a_kill_of_all_nodes_at_every_step(cluster: DohleCluster) -> None:
    cluster.create("t", 1)
    Partition(cluster.leader("t").address, "t").write(range(10), size=10)

    def delete_and_kill(offset: int) -> None:
        cluster.wait_in_sync("t")
        assert wait("the deletion", lambda: Partition(cluster.leader("t").address, "t").delete_records(offset)) == offset
        cluster.kill()
        cluster.recover()
        assert wait("the start", lambda: Partition(cluster.leader("t").address, "t").offset(EARLIEST)) == offset

    for number, node in cluster.members.items():
        node.command[0] = BINARY
        delete_and_kill(number)
    delete_and_kill(4)
    dohle("features", "upgrade", "--bootstrap-server", cluster.bootstrap, "--feature", "dohle.metadata=5")
    delete_and_kill(5)
