"""Nodes whose addresses change or lead to the wrong peer, and controllers that come back without their disks."""

import pathlib
import shutil
import subprocess
from collections.abc import Callable
from typing import Any

import pytest
from confluent_kafka.admin import NewTopic

from harness.cluster import WAIT_S, DohleCluster
from harness.cluster_view import values
from harness.node import BINARY, dohle
from harness.ports import free_port
from harness.relay import Relay

Own = Callable[[Any], Any]
SETTINGS = {"broker_session_timeout_ms": 3000, "broker_heartbeat_interval_ms": 500}


def with_a_record(cluster: DohleCluster) -> DohleCluster:
    cluster.start().create("t", assignment=[sorted(cluster.members)])
    cluster.write("t", b"before")
    return cluster


def assert_continues(cluster: DohleCluster, value: str = "later") -> None:
    cluster.wait_in_sync("t")
    cluster.write("t", value.encode())
    assert set(values(cluster.bootstrap, "t", 1)) == {"before", value}


@pytest.mark.long
@pytest.mark.parametrize("controllers", [0, 3])
def test_a_copy_runs_beside_its_original(tmp_path: pathlib.Path, own: Own, controllers: int) -> None:
    original = with_a_record(own(DohleCluster(tmp_path / "original", controllers=controllers, **SETTINGS)))
    original.kill()
    copy = own(DohleCluster(tmp_path / "copy", controllers=controllers, **SETTINGS))
    for source, target in zip(original.all(), copy.all(), strict=True):
        shutil.copytree(source.data, target.data)
    assert_continues(original.start(), "original")
    assert_continues(copy.start(), "copy")
    copy.check_identical("t")

    # The log has the new addresses now, so the files need not.
    copy.stop()
    servers = ",".join(voter.partition("@")[2] for voter in copy.voters.split(","))
    for node in copy.all():
        copy.write_properties(node, controller_quorum_voters="", controller_quorum_bootstrap_servers=servers)
    assert_continues(copy.start(), "copy")
    assert_continues(original, "original")


def test_a_copy_that_would_connect_to_its_original_is_refused(tmp_path: pathlib.Path, own: Own) -> None:
    original = own(DohleCluster(tmp_path / "original")).start()
    copy = own(DohleCluster(tmp_path / "copy"))
    node = copy.members[1]
    original.members[1].stop()
    shutil.copytree(original.members[1].data, node.data)
    original.members[1].start()
    reasons = {original.voters: "voter 1 is already running", copy.voters.rpartition(",")[0]: "no new address is configured for voter 3"}
    for voters, reason in reasons.items():
        copy.write_properties(node, controller_quorum_voters=voters)
        assert node.start(wait=False).process.wait(WAIT_S) != 0
        assert reason in node.said(), node.log()


def test_one_controller_moves_while_a_file_keeps_its_old_address(tmp_path: pathlib.Path, own: Own) -> None:
    ports = {number: free_port() for number in (1, 2, 3)}
    before = with_a_record(own(DohleCluster(tmp_path, quorum_ports=ports)))
    before.stop()
    after = own(DohleCluster(tmp_path, quorum_ports=ports | {3: free_port()}))
    first, second, moved = after.members.values()
    second.start(wait=False)
    moved.start()
    address = after.voters.rpartition("@")[2].encode()
    after.wait("the log has the address", lambda: any(address in log.read_bytes() for log in moved.data.glob("__cluster_metadata-0/*.log")))
    after.write_properties(first, controller_quorum_voters=before.voters)
    first.start()
    assert_continues(after)
    second.kill()
    after.create("without-the-second", assignment=[[1, 3]])


def test_connections_to_the_wrong_node_are_dropped(tmp_path: pathlib.Path, own: Own, request: pytest.FixtureRequest) -> None:
    """A relay stands for a host name: a new target applies to new connections only."""
    ports = {number: free_port() for number in (1, 2, 3)}
    cluster = own(DohleCluster(tmp_path, quorum_ports=ports))
    controllers = {number: Relay(ports[number % 3 + 1]) for number in ports}
    brokers = {number: Relay(node.port) for number, node in cluster.members.items()}
    for relay in [*controllers.values(), *brokers.values()]:
        request.addfinalizer(relay.close)
    cluster.voters = ",".join(f"{number}@127.0.0.1:{relay.port}" for number, relay in controllers.items())
    for number, node in cluster.members.items():
        cluster.write_properties(node)
        file, key = node.folder / "server.properties", "advertised.listeners=PLAINTEXT://127.0.0.1"
        file.write_text(file.read_text().replace(f"{key}:{node.port}", f"{key}:{brokers[number].port}"))
        node.start(wait=False)
    cluster.wait("each node names the cause", lambda: all("wrong peer at" in node.said() for node in cluster.all()))
    for number, relay in controllers.items():
        relay.retarget(ports[number])
    cluster.recover()

    brokers[1].retarget(cluster.members[2].port)
    through_third = ("--bootstrap-server", cluster.members[3].address)
    cluster.admin().create_topics([NewTopic("t", 1, replica_assignment=[[1, 2, 3]])])["t"].result(WAIT_S)
    cluster.wait("a fetcher names the cause", lambda: "the server there is not node 1" in cluster.members[3].said())
    command = [BINARY, "console-producer", *through_third, "--topic", "t"]
    (tmp_path / "records").write_text("before\n")
    with open(tmp_path / "records") as records, open(tmp_path / "producer", "w") as output:
        producer = own(subprocess.Popen(command, stdin=records, stderr=output))
    cluster.wait("the client names the cause", lambda: "the server there is not node 1" in (tmp_path / "producer").read_text())
    brokers[1].retarget(cluster.members[1].port)
    assert producer.wait(WAIT_S) == 0
    assert_continues(cluster)

    # A voter that remembers its leader, and finds itself at that address, must not flood itself with liveness probes.
    leader = cluster.controller()
    follower, stale = cluster.members[leader % 3 + 1], controllers[leader]
    follower.kill()
    cluster.kill()
    stale.retarget(ports[follower.id])
    (follower.folder / "log").unlink()
    before = stale.connections
    follower.start(wait=False)
    cluster.wait("the voter names the cause", lambda: "wrong peer at" in follower.said())
    assert stale.connections - before < 300


@pytest.mark.parametrize("survivor_ends", ["kill", "stop"])
def test_two_empty_controllers_go_on_from_the_one_with_the_data_only_by_choice(
    tmp_path: pathlib.Path, own: Own, survivor_ends: str
) -> None:
    cluster = with_a_record(own(DohleCluster(tmp_path, **SETTINGS)))
    *wiped, survivor = cluster.members.values()
    getattr(survivor, survivor_ends)()
    cluster.kill()
    for node in wiped:
        shutil.rmtree(node.data)
        (node.folder / "log").unlink()
        node.start(wait=False)
    cluster.wait("they explain the wait", lambda: all("only with all controllers" in node.said() for node in wiped))
    survivor.start(wait=False)
    cluster.wait("they name the way back", lambda: all("form.with.majority=true on these controllers" in node.said() for node in wiped))
    for node in wiped:
        node.kill()
        cluster.write_properties(node, controller_quorum_form_with_majority="true")
    cluster.recover()

    # The survivor has left the ISR before the others, so their volumes could have later records.
    def has_leader() -> bool:
        dohle("accept-loss", "--bootstrap-server", survivor.address, "--execute", check=False)
        return cluster.partitions("t")[0].leader == survivor.id

    cluster.wait("the survivor's log is accepted", has_leader)
    assert_continues(cluster)


def test_a_majority_forms_a_cluster_if_it_is_allowed_to(tmp_path: pathlib.Path, own: Own) -> None:
    cluster = own(DohleCluster(tmp_path, controller_quorum_form_with_majority="true"))
    del cluster.members[3]
    cluster.start().create("t", replicas=2)
