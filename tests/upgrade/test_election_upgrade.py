"""A rolling upgrade to the election rule of `dohle.metadata=8`, with a crash of all nodes at each stage."""

import pytest

from harness.cluster import DohleCluster
from harness.cluster_view import values
from harness.node import BINARY, dohle
from harness.upgrading import finalized_level, restart

POLICIES = ("commit", "os")


def create_topics(cluster: DohleCluster) -> None:
    for policy in POLICIES:
        settings = ("--config", f"flush.policy={policy}", "--config", "min.insync.replicas=2", "--replication-factor", "3")
        dohle("topics", "--bootstrap-server", cluster.bootstrap, "--create", "--topic", policy, *settings)
    cluster.create("t")


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_no_crash_while_a_node_is_down_for_its_upgrade_loses_a_record(cluster: DohleCluster, end: str) -> None:
    create_topics(cluster)
    written = []

    def write(value: str) -> None:
        written.append(value)
        for policy in POLICIES:
            cluster.write(policy, value.encode())

    for number, member in cluster.members.items():
        write(f"{number} before")
        getattr(member, end)()
        member.command[0] = BINARY
        write(f"{number} down")
        cluster.kill()
        cluster.recover()
        for policy in POLICIES:
            cluster.wait_in_sync(policy)
        assert [values(cluster.bootstrap, policy, 1) for policy in POLICIES] == [written, written]
    cluster.wait("the level is raised", lambda: finalized_level(cluster.bootstrap, "dohle.metadata") == 8)


def test_no_crash_during_the_upgrade_loses_a_record_and_afterwards_two_nodes_are_enough(cluster: DohleCluster) -> None:
    create_topics(cluster)
    topics = (*POLICIES, "t")
    written = []
    for number, member in cluster.members.items():
        assert finalized_level(cluster.bootstrap, "dohle.metadata") == 7
        restart(cluster, member, BINARY)
        written.append(f"stage {number}")
        for topic in topics:
            cluster.write(topic, written[-1].encode())
        # The old nodes do not sync `t`, which has the default policy.
        assert number == 3 or not list(member.data.glob("*/durable"))
        cluster.kill()
        cluster.recover()
        assert [values(cluster.bootstrap, topic, 1) for topic in topics] == [written] * 3

    marks = [member.data / log / "durable" for member in cluster.members.values() for log in ("commit-0", "t-0")]
    cluster.wait("all synced logs have the durable mark", lambda: all(mark.exists() for mark in marks))
    assert finalized_level(cluster.bootstrap, "dohle.metadata") == 8
    assert not any((member.data / "os-0" / "durable").exists() for member in cluster.members.values())
    cluster.kill()
    for member in [cluster.members[number].start(wait=False) for number in (1, 2)]:
        member.wait_until_ready()
    for topic in ("commit", "t"):
        cluster.write(topic, b"without node 3")
        assert values(cluster.bootstrap, topic, 1) == [*written, "without node 3"]
