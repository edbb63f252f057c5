"""The node's port for metrics and health: who may look, and whether /health says what is true."""

import contextlib
import subprocess

import pytest
import requests
from harness.cluster import DohleCluster
from harness.guarded import ALICE, BOB, GuardedNode
from harness.load import eventually
from harness.node import Node, dohle
from harness.ports import free_port
from harness.secure import SecureNode
from harness.wire import Connection

NO_MAJORITY = "this node reaches no controller that has a majority"


def protected(folder, request, listener):
    """A node whose cluster Alice and Carol may describe, and a function that asks its port."""
    node, address = GuardedNode(folder), f"127.0.0.1:{free_port()}"
    request.addfinalizer(node.kill)
    node.settings |= {"metrics.listener": address, "metrics.security.listener.name": listener}
    node.start().allow("alice", "--allow-principal", "User:carol", "--operation", "Describe", "--cluster")
    return node, lambda path, **login: requests.get(f"https://{address}{path}", verify=node.authority.path, timeout=60, **login)


def problems(address):
    answer = requests.get(f"http://{address}/health", timeout=60)
    found = answer.json().get("problems", [])
    assert (answer.status_code, answer.json()["status"]) == ((503, "failed") if found else (200, "ok"))
    return found


def test_metrics_are_for_users_who_may_describe_the_cluster(tmp_path, request):
    node, get = protected(tmp_path, request, "SASL_SSL")
    old = node.set_password("carol", "old")
    for login in ({"auth": ALICE}, {"auth": old}, {"headers": node.bearer("alice")}):
        assert "dohle_partitions" in get("/metrics", **login).text
    node.set_password("carol", "new")
    for login in ({}, {"auth": old}, {"auth": ("alice", "new")}, {"auth": ("nobody", "new")}, {"headers": node.bearer("alice", exp=1)}):
        refused = get("/metrics", **login)
        assert (refused.status_code, refused.headers["WWW-Authenticate"]) == (401, 'Basic realm="dohle"')
    assert get("/metrics", auth=BOB).status_code == 403
    assert list(get("/health").json()) == list(get("/health", auth=BOB).json()) == ["status"]
    assert get("/health", auth=ALICE).json()["node_id"] == 1


def test_certificates_name_users_at_the_port_too(tmp_path, request):
    node, get = protected(tmp_path, request, "SSL")
    assert [get("/metrics", cert=node.authority.sign(name)).status_code for name in ("alice", "bob")] == [200, 403]
    with pytest.raises(requests.ConnectionError):
        get("/metrics")


def test_a_secure_node_protects_its_metrics_unasked_and_answers_probes_in_plain_text(tmp_path, request):
    node, address = SecureNode(tmp_path), f"127.0.0.1:{free_port()}"
    request.addfinalizer(node.kill)
    node.start("--set", f"metrics.listener={address}").wait_until_ready()
    admin = ("admin", (node.security / "admin.password").read_text().strip())

    def get(scheme, path, auth=None):
        return requests.get(f"{scheme}://{address}{path}", auth=auth, verify=str(node.security / "authority.pem"), timeout=60)

    assert [get(scheme, "/metrics", auth).status_code for scheme in ("https", "http") for auth in (admin, None)] == [200, 401, 400, 400]
    for scheme, auth in [("http", None), ("http", admin), ("https", None)]:
        eventually(lambda scheme=scheme, auth=auth: get(scheme, "/health", auth).json() == {"status": "ok"})


def test_a_listener_that_does_not_exist_ends_the_start(tmp_path, request):
    with pytest.raises(AssertionError, match="metrics.security.listener.name=MISSPELT: it must be"):
        protected(tmp_path, request, "MISSPELT")


def test_a_node_whose_data_directory_is_gone_is_not_healthy(tmp_path, request):
    address = f"127.0.0.1:{free_port()}"
    node = Node(tmp_path, metrics_listener=address).start()
    request.addfinalizer(node.kill)
    eventually(lambda: problems(address) == [])
    node.data.rename(tmp_path / "elsewhere")
    eventually(lambda: "the data directory is gone" in problems(address))


def test_a_node_is_not_healthy_while_its_disk_is_full(tmp_path, request):
    address = f"127.0.0.1:{free_port()}"
    node = Node(tmp_path, metrics_listener=address)
    node.data.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", node.data], check=False).returncode:
        pytest.skip("a small file system needs root")
    request.addfinalizer(lambda: subprocess.run(["umount", node.data], check=True))
    request.addfinalizer(node.kill)
    dohle("topics", "--bootstrap-server", node.start().address, "--create", "--topic", "t")
    with pytest.raises(OSError, match="No space"):
        (node.data / "filler").write_bytes(bytes(64 << 20))
    node.host = "127.0.0.1"
    with contextlib.closing(Connection(node)) as connection:
        eventually(lambda: connection.produce("t", 0, bytes(500_000))[0] == 56)
    eventually(lambda: "no log directory takes records" in problems(address))
    (node.data / "filler").unlink()
    eventually(lambda: problems(address) == [])


@pytest.mark.parametrize("leader_stays", [True, False])
def test_no_node_is_healthy_without_a_majority(tmp_path, request, leader_stays):
    cluster = DohleCluster(tmp_path, brokers=1, controllers=3)
    request.addfinalizer(cluster.kill)
    ports = {member.id: f"127.0.0.1:{free_port()}" for member in cluster.all()}
    for member in cluster.all():
        cluster.write_properties(member, metrics_listener=ports[member.id], default_replication_factor=1)
    cluster.start()
    eventually(lambda: not any(map(problems, ports.values())))
    leader = cluster.controller()
    stays, *lost = sorted(cluster.controllers.values(), key=lambda member: (member.id == leader) != leader_stays)
    for member in lost:
        member.kill()
    left = [ports[number] for number in (stays.id, *cluster.members)]
    eventually(lambda: all(NO_MAJORITY in problems(port) for port in left))
    lost[0].start()
    eventually(lambda: not any(map(problems, left)))
