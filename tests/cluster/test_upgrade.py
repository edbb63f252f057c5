"""Nodes of the first release and of this version in one cluster, whoever of them is the active controller.

`DOHLE_RELEASED_BINARY` names the program of the first release (commit 26cad3e, built as this one is)."""

import os
import pathlib
from collections.abc import Callable

import pytest

from harness.cluster import DohleCluster
from harness.node import BINARY, dohle
from harness.stand import Stand

RELEASED = os.environ.get("DOHLE_RELEASED_BINARY")

pytestmark = [pytest.mark.skipif(not RELEASED, reason="DOHLE_RELEASED_BINARY is not set"), pytest.mark.timeout(600)]


def make_active(cluster, binary):
    """Restarts the active controller until it is a node that runs this program."""
    while (active := cluster.members[cluster.controller()]).command[0] != binary:
        assert active.stop() == 0
        active.start()
        cluster.wait_in_sync("t")


def test_a_cluster_is_upgraded_node_by_node_under_load(tmp_path, own):
    cluster = own(DohleCluster(tmp_path))
    for member in cluster.members.values():
        member.command[0] = RELEASED
    cluster.start()
    stand = Stand(cluster)
    for member in cluster.members.values():
        assert member.stop() == 0
        member.command[0] = BINARY
        member.start()
        cluster.wait_in_sync("t")
        for binary in {other.command[0] for other in cluster.members.values()}:
            make_active(cluster, binary)
            cluster.create(f"created-{member.id}-{binary == BINARY}", 3)
            victim = cluster.leader("t")
            victim.kill()
            stand.flow()
            victim.start()
            cluster.wait_in_sync("t")
            cluster.kill()
            cluster.recover()
            stand.flow(timeout_s=90)
            cluster.wait_in_sync("t")
    stand.judge()


def test_the_level_of_delegation_tokens_waits_for_the_last_node(
    tmp_path: pathlib.Path, own: Callable[[DohleCluster], DohleCluster]
) -> None:
    cluster = own(DohleCluster(tmp_path, delegation_token_secret_key="key"))
    for member in cluster.members.values():
        member.command[0] = RELEASED
    cluster.start()
    cluster.create("t", 1)
    for member in cluster.members.values():
        upgrade = ("features", "upgrade", "--bootstrap-server", cluster.bootstrap, "--feature", "dohle.metadata=3")
        for binary in {other.command[0] for other in cluster.members.values()}:
            make_active(cluster, binary)
            refused = dohle(*upgrade, check=False)
            assert refused.returncode == 1 and (binary == RELEASED or "has an older release" in refused.stdout + refused.stderr)
        assert member.stop() == 0
        member.command[0] = BINARY
        member.start()
        cluster.wait_in_sync("t")
    dohle(*upgrade)
