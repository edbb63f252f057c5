"""The node's port for metrics and health: who may look, and whether /health says what is true."""

import contextlib
import subprocess
import tarfile
from base64 import b64decode, b64encode
from pathlib import Path

import pytest
import requests
from harness.cluster import DohleCluster
from harness.guarded import ALICE, BOB, GuardedNode
from harness.load import eventually
from harness.node import Node, dohle
from harness.ports import free_port
from harness.secure import SecureNode
from harness.wire import Connection
from kafka.net.sasl.scram import ScramClient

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


def test_a_support_bundle_logs_in_by_scram_where_there_is_no_tls(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    node, address = GuardedNode(tmp_path), f"127.0.0.1:{free_port()}"
    request.addfinalizer(node.kill)
    node.settings |= {"listeners": f"PLAINTEXT://{node.address},SASL_PLAINTEXT://{node.sasl}", "metrics.listener": address}
    del node.settings["listener.name.ssl.ssl.client.auth"]
    node.start().allow("carol", "--operation", "Describe", "--operation", "DescribeConfigs", "--cluster")
    for user in ("carol", "dave"):
        node.set_password(user, "hush")
    client, bundle = tmp_path / "client.properties", tmp_path / "bundle.tar.gz"
    client.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"
        'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="carol" password="hush";\n'
    )
    dohle("support-bundle", "--bootstrap-server", node.sasl, "--command-config", str(client), "--output", str(bundle))
    with tarfile.open(bundle) as archive:
        (metrics,) = (archive.extractfile(name).read() for name in archive.getnames() if name.endswith("brokers/1/metrics.txt"))
    assert b"dohle_partitions" in metrics

    def get(authorization: str) -> requests.Response:
        return requests.get(f"http://{address}/metrics", headers={"Authorization": authorization}, timeout=60)

    def final_header(user: str, password: str) -> str:
        scram = ScramClient(user, password, "SCRAM-SHA-512")
        first = get(f"SCRAM-SHA-512 data={b64encode(scram.first_message()).decode()}")
        session, challenge = first.headers["WWW-Authenticate"].split("data=")
        scram.process_server_first_message(b64decode(challenge))
        return f"{session}data={b64encode(scram.final_message()).decode()}"

    logins = [("carol", "hush"), ("dave", "hush"), ("carol", "wrong"), ("nobody", "hush")]
    headers = [final_header(*login) for login in logins]
    assert [get(header).status_code for header in headers] == [200, 403, 401, 401]
    assert get(headers[0]).status_code == 401, "a recorded request is of no use"
