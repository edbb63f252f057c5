"""Keeper members of a release and of this version in one ensemble, whichever of them leads."""

import contextlib
import pathlib
import subprocess

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError, NodeExistsError
from kazoo.security import make_digest_acl

from harness.certificates import Authority
from harness.keeper import WAIT_S, Ensemble, Member, wait_until
from harness.node import BINARY

ELECTIONS_MAX = 30
OWNER = [make_digest_acl("ann", "secret", all=True)]


def connect(stack: contextlib.ExitStack, hosts: str, *credentials: str) -> KazooClient:
    tries = {"max_tries": -1, "delay": 0.05, "max_delay": 0.5}
    auth_data = [("digest", credential) for credential in credentials]
    client = KazooClient(hosts, timeout=WAIT_S, connection_retry=tries, command_retry=tries, auth_data=auth_data)
    stack.callback(client.close)
    stack.callback(client.stop)
    client.start(WAIT_S)
    return client


def restart(ensemble: Ensemble, member: Member, binary: str) -> None:
    assert member.stop() == 0
    ensemble.leader()
    member.command = (binary, *member.command[1:])
    member.start()
    wait_until("the member serves again", member.mode)


def make_leader(ensemble: Ensemble, binary: str) -> None:
    """Restarts the leader until it is a member that runs this binary."""
    for _ in range(ELECTIONS_MAX):
        leader = ensemble.leader()
        if leader.command[0] == binary:
            return
        restart(ensemble, leader, leader.command[0])
    raise AssertionError(f"no member that runs {binary} became the leader")


def write_at_each_member(ensemble: Ensemble, written: list[str]) -> None:
    """Each member also has all earlier nodes, and enforces their ACL."""
    for member in ensemble.members:
        with contextlib.ExitStack() as stack:
            owner, stranger = connect(stack, member.address, "ann:secret"), connect(stack, member.address)
            written.append(str(len(written)))
            owner.retry(owner.ensure_path, f"/written/{written[-1]}", OWNER)
            owner.retry(owner.sync, "/written")
            assert set(owner.retry(owner.get_children, "/written")) == set(written)
            with pytest.raises(NoAuthError):
                stranger.retry(stranger.set, "/written/0", b"")


def test_an_ensemble_is_upgraded_member_by_member(released: str, is_before_0_3: bool, tmp_path: pathlib.Path) -> None:
    if subprocess.run([released, "zookeeper", "start", "--help"], capture_output=True, check=False).returncode != 0:
        pytest.skip("0.1.0 has no keeper")
    ensemble, authority = Ensemble(tmp_path, 3, maxSessionTimeout=600_000), Authority(tmp_path / "authority")
    # The first step of the switch to TLS may be part of the upgrade.
    stores = [f"ssl.quorum.keyStore.location={authority.sign('member')}", f"ssl.quorum.trustStore.location={authority.path}"]
    written: list[str] = []
    with contextlib.ExitStack() as stack:
        stack.callback(ensemble.kill)
        for member in ensemble.members:
            member.command = (released, *member.command[1:])
            # 0.2.0 refuses the key that shortens them.
            member.short_timings = not is_before_0_3
        leader = ensemble.start().leader()
        holder = connect(stack, ensemble.hosts)
        with contextlib.suppress(NodeExistsError):
            holder.retry(holder.create, "/ephemeral", ephemeral=True)
        session = holder.retry(holder.exists, "/ephemeral").ephemeralOwner
        write_at_each_member(ensemble, written)

        first, second = (member for member in ensemble.members if member is not leader)
        for member, leaders in ((first, [released]), (second, [released, BINARY]), (leader, [BINARY])):
            member.lines = [*member.lines, "portUnification=true", *stores]
            restart(ensemble, member, BINARY)
            for binary in leaders:
                make_leader(ensemble, binary)
                write_at_each_member(ensemble, written)
        assert holder.retry(holder.exists, "/ephemeral").ephemeralOwner == session
