"""The balancer in a rolling upgrade, from releases with and without one."""

import pytest

from harness.balancing import counts, state, tool
from harness.cluster import DohleCluster
from harness.cluster_view import values
from harness.node import BINARY, dohle
from harness.upgrading import make_active, restart


@pytest.mark.before("0.4.0")
def test_the_tools_work_below_level_4_and_the_balancer_starts_off(cluster: DohleCluster) -> None:
    cluster.create("t", assignment=[[1, 2]] * 3, min_insync_replicas=1)
    cluster.write("t", b"record")
    tool(cluster, "balance", "--execute")
    cluster.wait("all brokers have as many", lambda: counts(cluster, "t") == {1: 2, 2: 2, 3: 2})
    for number, node in cluster.members.items():
        # The check needs one upgraded broker.
        tool(cluster, "can-stop", "--id", number, "--wait-ms", 60_000, status=2 if number == 1 else 0)
        assert node.stop() == 0
        node.command[0] = BINARY
        cluster.recover()
    assert "dohle.metadata=4" in tool(cluster, "drain", "--id", 3, status=1)
    cluster.wait_in_sync("t")
    assert cluster.members[3].stop() == 0
    cluster.wait("broker 3 is fenced", lambda: "are down: 3" in tool(cluster, "balance", status=1))
    assert "no longer registered" in tool(cluster, "decommission", "--id", 3)
    cluster.recover()
    dohle("features", "upgrade", "--bootstrap-server", cluster.bootstrap, "--feature", "dohle.metadata=4")
    assert (state(cluster)["mode"], counts(cluster, "t")) == ("off", {1: 3, 2: 3})


@pytest.mark.since("0.4.0")
def test_an_upgraded_controller_finishes_the_drain_that_the_release_began(cluster: DohleCluster) -> None:
    cluster.create("t", assignment=[[2, 3]], min_insync_replicas=1)
    cluster.create("moved", assignment=[[1]])
    written = {letter * 1_000_000 for letter in "abcdefghijklmnop"}
    for value in written:
        cluster.write("moved", value.encode())
    tool(cluster, "drain", "--id", 1, "--throttle", 1)
    (move,) = cluster.wait("the move has begun", lambda: state(cluster)["moves"])
    restart(cluster, cluster.members[move["to"]], BINARY)
    make_active(cluster, BINARY)
    assert [state(cluster)[key] for key in ("mode", "draining", "bytes_per_second")] == ["heal", [1], 1]
    tool(cluster, "drain", "--id", 1, "--throttle", 100 << 20, "--wait-ms", 120_000)
    cluster.wait("the replica has moved", lambda: counts(cluster, "moved") == {move["to"]: 1})
    assert set(values(cluster.bootstrap, "moved", 1)) == written


@pytest.mark.since("0.4.0")
def test_can_stop_counts_brokers_of_the_release_that_respond(cluster: DohleCluster) -> None:
    cluster.create("t", assignment=[[1, 2, 3]])
    restart(cluster, cluster.members[1], BINARY)
    tool(cluster, "can-stop", "--id", 2, "--wait-ms", 120_000)
