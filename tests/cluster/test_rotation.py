"""The procedures of docs/operating/rotation.md, on clusters that have a snapshot."""

import base64
import http.server
import json
import shutil
import socket
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.certificates import Authority, openssl
from harness.cluster import WAIT_S, Member
from harness.kdc import Kdc
from harness.ledger import Writer
from harness.load import eventually
from harness.node import answers, dohle
from harness.rotation import RotatingCluster, Settings, accepts_scram
from harness.secure import SecureCluster, SecureNode
from harness.tokens import AUDIENCE, ISSUER, Provider

Own = Callable[[Any], Any]
SCRAM = "SCRAM-SHA-256"
LAYOUTS = {
    "combined-static": {},
    "combined-dynamic": {"dynamic": True},
    "dedicated-static": {"dedicated": True},
    "dedicated-dynamic": {"dedicated": True, "dynamic": True},
}


def layouts(quick: str | None = None) -> pytest.MarkDecorator:
    """All layouts. Those other than `quick` are for the long run."""
    cases = [pytest.param(layout, id=name, marks=[] if name == quick else pytest.mark.long) for name, layout in LAYOUTS.items()]
    return pytest.mark.parametrize("layout", cases)


def super_users(*names: str) -> Settings:
    return {"super.users": ";".join(f"User:{name}" for name in ("ANONYMOUS", *names))}


def login(mechanism: str, module: str) -> Settings:
    modules = {f"listener.name.{name}.{mechanism.lower()}.sasl.jaas.config": module for name in ("inner", "controller")}
    keys = ("sasl.enabled.mechanisms", "sasl.mechanism.inter.broker.protocol", "sasl.mechanism.controller.protocol")
    return modules | dict.fromkeys(keys, mechanism)


def scram(user: str, password: str) -> Settings:
    return login(SCRAM, f'org.apache.kafka.common.security.scram.ScramLoginModule required username="{user}" password="{password}";')


def plain_module(user: str, password: str, more: str = "") -> str:
    options = f'username="{user}" password="{password}" user_{user}="{password}" {more}'
    return f"org.apache.kafka.common.security.plain.PlainLoginModule required {options};"


def scram_cluster(folder: Path, own: Own, **layout: bool) -> RotatingCluster:
    cluster: RotatingCluster = own(RotatingCluster(folder, "SASL_PLAINTEXT", scram("node", "old") | super_users("node"), **layout))
    return cluster.form("--add-scram", f"{SCRAM}=[name=node,password=old]", "--add-scram", f"{SCRAM}=[name=guest,password=guest]")


def set_password(cluster: RotatingCluster, user: str, password: str) -> None:
    cluster.tool("configs", "--alter", "--user", user, "--add-config", f"{SCRAM}=[password={password}]")


def delete_user(cluster: RotatingCluster, user: str) -> None:
    cluster.tool("configs", "--alter", "--user", user, "--delete-config", SCRAM)


def allow_as_node(cluster: RotatingCluster, user: str, verb: tuple[str, ...] = ("--add",)) -> None:
    cluster.tool("acls", *verb, "--allow-principal", f"User:{user}", "--operation", "ClusterAction", "--cluster")


def start_alone(cluster: RotatingCluster, voter: Member, changes: Settings) -> int:
    """Starts one voter of a stopped cluster, and returns its controller's port."""
    port: int = cluster.ports["CONTROLLER"][voter.id]
    cluster.configure(voter, changes)
    voter.start(wait=False)
    cluster.wait("the controller listens", lambda: answers(port))
    return port


@layouts("dedicated-dynamic")
def test_the_nodes_move_to_a_second_user_that_has_only_an_acl(tmp_path: Path, own: Own, layout: dict[str, bool]) -> None:
    cluster = scram_cluster(tmp_path, own, **layout)
    stand = cluster.load()
    set_password(cluster, "next", "new")
    allow_as_node(cluster, "next")
    cluster.roll(scram("next", "new"), stand)
    delete_user(cluster, "node")
    cluster.settle()
    for port in (*cluster.ports["CONTROLLER"].values(), *cluster.ports["INNER"].values()):
        eventually(lambda port=port: not accepts_scram(port, "node", "old"))
        assert accepts_scram(port, "next", "new")
    stand.judge()
    cluster.restart(super_users())


@layouts("combined-static")
def test_a_new_password_starts_the_cluster_and_old_credentials_stay_out(tmp_path: Path, own: Own, layout: dict[str, bool]) -> None:
    cluster = scram_cluster(tmp_path, own, **layout)
    first, _, absent = cluster.voter_members()
    absent.stop()
    delete_user(cluster, "guest")
    set_password(cluster, "node", "new")
    first_log = first.data / "__cluster_metadata-0"
    snapshots = set(first_log.glob("*.checkpoint"))
    cluster.shut_down()
    assert set(first_log.glob("*.checkpoint")) == snapshots, "the changes are only in the log"

    port = start_alone(cluster, first, scram("node", "new"))
    assert [accepts_scram(port, *it) for it in (("node", "new"), ("node", "old"), ("guest", "guest"))] == [True, False, False]
    first.kill()

    # The absent voter has never seen the new password, and must accept the leader to learn it.
    cluster.restart(scram("node", "new"))
    for port in (*cluster.ports["CONTROLLER"].values(), *cluster.ports["INNER"].values()):
        assert [accepts_scram(port, *it) for it in (("node", "new"), ("node", "old"), ("guest", "guest"))] == [True, False, False]


def test_an_operator_with_the_disks_gets_back_in(tmp_path: Path, own: Own) -> None:
    cluster = scram_cluster(tmp_path, own)
    cluster.create("old")
    cluster.write("old", b"kept")
    delete_user(cluster, "node")
    for port in cluster.ports["CONTROLLER"].values():
        eventually(lambda port=port: not accepts_scram(port, "node", "old"))

    both = {"sasl.enabled.mechanisms": f"PLAIN,{SCRAM}"} | super_users("rescue", "node")
    cluster.restart(login("PLAIN", plain_module("rescue", "temporary")) | both)
    set_password(cluster, "node", "new")
    stand = cluster.load()
    cluster.roll(scram("node", "new") | both, stand)
    stand.judge()
    cluster.restart(scram("node", "new") | super_users("node"))
    assert cluster.tool("console-consumer", "--topic", "old", "--partition", "0", "--offset", "0", "--max-messages", "1") == "kept\n"


@layouts()
def test_the_controllers_move_to_a_secure_listener(tmp_path: Path, own: Own, layout: dict[str, bool]) -> None:
    cluster = own(RotatingCluster(tmp_path, "PLAINTEXT", super_users("node"), **layout)).form()
    stand, authority = cluster.load(), Authority(tmp_path / "authority")
    keys = {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:SASL_SSL",
        "listener.name.second.plain.sasl.jaas.config": plain_module("node", "secret"),
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "ssl.keystore.location": authority.sign("node"),
        "ssl.truststore.location": authority.path,
    }
    for names in ("CONTROLLER,SECOND", "SECOND,CONTROLLER", "SECOND"):
        cluster.roll(keys | {"controller.listener.names": names}, stand)
    stand.judge()
    status = cluster.tool("metadata-quorum", "describe", "--status")
    assert all(f"127.0.0.1:{port}" in status for port in cluster.ports["SECOND"].values()), status
    for port in cluster.ports["CONTROLLER"].values():
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port), WAIT_S)


@pytest.mark.long
def test_the_nodes_move_to_certificates_of_another_authority_and_subject(tmp_path: Path, own: Own) -> None:
    old, new = Authority(tmp_path / "old", "old"), Authority(tmp_path / "new", "new")
    (both := tmp_path / "both.pem").write_text(Path(old.path).read_text() + Path(new.path).read_text())
    keys = {"ssl.keystore.location": old.sign("node"), "ssl.truststore.location": old.path, "ssl.client.auth": "required"}
    cluster = own(RotatingCluster(tmp_path, "SSL", keys | super_users("CN=node"))).form()
    stand = cluster.load()
    allow_as_node(cluster, "CN=next")
    cluster.roll({"ssl.truststore.location": both}, stand)
    cluster.roll({"ssl.keystore.location": new.sign("next")}, stand)
    cluster.roll({"ssl.truststore.location": new.path} | super_users(), stand)
    stand.judge()
    cluster.restart({})


def test_a_voter_does_not_admit_a_peer_whose_acl_was_removed_after_the_snapshot(tmp_path: Path, own: Own) -> None:
    authority = Authority(tmp_path / "authority")
    keys = {"ssl.keystore.location": authority.sign("node"), "ssl.truststore.location": authority.path, "ssl.client.auth": "required"}
    cluster = own(RotatingCluster(tmp_path, "SSL", keys | super_users("CN=node")))
    cluster.form(before_snapshot=lambda: allow_as_node(cluster, "CN=former"))
    allow_as_node(cluster, "CN=former", ("--remove", "--force"))
    allow_as_node(cluster, "CN=node")
    cluster.settle()
    cluster.shut_down()

    first, second, _ = cluster.voter_members()
    start_alone(cluster, first, super_users())
    start_alone(cluster, second, {"ssl.keystore.location": authority.sign("former")} | super_users("CN=former"))
    cluster.wait("the peer is denied", lambda: "authorization denied: User:CN=former" in first.said())
    second.kill()
    first.kill()
    cluster.restart(keys | super_users())


@pytest.mark.long
def test_a_plain_password_is_replaced_through_an_alternate_one(tmp_path: Path, own: Own) -> None:
    cluster = own(RotatingCluster(tmp_path, "SASL_PLAINTEXT", login("PLAIN", plain_module("node", "old")) | super_users("node"))).form()
    stand = cluster.load()
    for password, more in (("old", 'alternate_node="new"'), ("new", 'alternate_node="old"'), ("new", "")):
        cluster.roll(login("PLAIN", plain_module("node", password, more)), stand)
    stand.judge()


@pytest.mark.long
def test_the_oauth_client_and_the_signing_key_are_replaced(tmp_path: Path, own: Own, request: pytest.FixtureRequest) -> None:
    old, new = Provider(tmp_path, "old"), Provider(tmp_path, "new")
    signers, secrets = [old], {"node": "one", "next": "two"}

    class Endpoint(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.respond(200, {"keys": [key for signer in signers for key in json.loads(signer.keys.read_text())["keys"]]})

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            client, _, secret = base64.b64decode(self.headers["Authorization"].split()[1]).decode().partition(":")
            self.respond(*((200, {"access_token": signers[0].token(client)}) if secrets.get(client) == secret else (401, {})))

        def respond(self, status: int, body: Settings) -> None:
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    def client(name: str) -> Settings:
        module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
        return login("OAUTHBEARER", f'{module} clientId="{name}" clientSecret="{secrets[name]}";')

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Endpoint)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    request.addfinalizer(server.shutdown)
    url = f"http://127.0.0.1:{server.server_port}"
    provider = {"jwks.endpoint.url": url, "token.endpoint.url": url, "expected.issuer": ISSUER, "expected.audience": AUDIENCE}
    keys = {f"sasl.oauthbearer.{key}": value for key, value in provider.items()} | client("node") | super_users("node")
    cluster = own(RotatingCluster(tmp_path, "SASL_PLAINTEXT", keys)).form()
    stand = cluster.load()
    allow_as_node(cluster, "next")
    signers.insert(0, new)
    cluster.roll(client("next"), stand)
    stand.judge()
    del secrets["node"], signers[1]
    cluster.restart(super_users())


@pytest.mark.long
def test_the_kerberos_key_of_the_nodes_is_replaced(tmp_path: Path, own: Own) -> None:
    with Kdc(tmp_path / "kdc") as kdc:
        principal = "kafka/127.0.0.1"
        keytab = kdc.keytab(principal)
        keys = login("GSSAPI", kdc.module(principal, keytab)) | {"sasl.kerberos.service.name": "kafka"} | super_users("kafka")
        cluster = own(RotatingCluster(tmp_path, "SASL_PLAINTEXT", keys))
        for member in cluster.all():
            member.environment = kdc.environment
        stand = cluster.form().load()
        kdc.admin(f"ktadd -k {keytab} {principal}")
        cluster.roll({}, stand)
        kdc.admin(f"ktremove -k {keytab} {principal} old")
        cluster.roll({}, stand)
        stand.judge()


@pytest.mark.long
def test_a_secure_cluster_replaces_its_node_password_and_its_authority(tmp_path: Path, own: Own) -> None:
    cluster = own(SecureCluster(tmp_path)).start()
    first = cluster.nodes[0]
    eventually(lambda: first.voters() == [1, 2, 3])
    first.tool("topics", "--create", "--topic", "t", "--replica-assignment", "1:2:3")
    first.tool("acls", "--add", "--allow-principal", "User:filler", "--operation", "Read", *(f"--topic=f{number}" for number in range(500)))
    dohle("generate-secrets", str(fresh := tmp_path / "fresh"))
    openssl("x509", "-in", fresh / "authority-key.pem", "-out", fresh / "authority.pem")
    old = Path(shutil.copytree(first.security, tmp_path / "old"))
    (both := tmp_path / "both.pem").write_text((old / "authority.pem").read_text() + (fresh / "authority.pem").read_text())
    settings = cluster.librdkafka() | {"ssl.ca.location": str(both), "enable.idempotence": True}
    del settings["log_level"]
    writer = Writer(settings.pop("bootstrap.servers"), "t", [0], "writer", 100, **settings).start()

    def roll(files: dict[str, Path | None]) -> None:
        for node in cluster.nodes:
            node.process.terminate()
            node.process.wait(WAIT_S)
            for name, source in files.items():
                shutil.copy(source, node.security / name) if source else (node.security / name).unlink()
            node.start().wait_until_ready()
            eventually(lambda node=node: "Isr" not in node.tool("topics", "--describe", "--under-replicated-partitions").stdout)
            writer.wait_for(10)

    def accepts(password: Path) -> bool:
        text = (first.security / "admin.properties").read_text().replace('"admin"', f'"{(old / "node.user").read_text().strip()}"')
        (file := tmp_path / "node.properties").write_text(text.replace(settings["sasl.password"], password.read_text().strip()))
        listed = dohle("topics", "--bootstrap-server", first.address, "--command-config", str(file), "--list", check=False)
        return "t" in listed.stdout.splitlines()

    def alternates(folder: Path) -> dict[str, Path | None]:
        return {"node.alternate-password": folder / "node.password", "alternate-authority.pem": folder / "authority.pem"}

    assert not accepts(fresh / "node.password")
    roll(alternates(fresh) | {"mirror.key": old / "node.password"})
    assert accepts(fresh / "node.password") and accepts(old / "node.password")
    roll(alternates(old) | {name: fresh / name for name in ("node.password", "authority-key.pem")})
    roll(dict.fromkeys(alternates(old)))
    assert accepts(fresh / "node.password") and not accepts(old / "node.password")
    assert not writer.stop().failed
    assert all((node.security / "node.pem").read_text().endswith((fresh / "authority.pem").read_text()) for node in cluster.nodes)
    assert all(list(node.data.glob("__cluster_metadata-0/*.checkpoint")) for node in cluster.nodes)

    fourth = own(SecureNode(tmp_path / "node4")).join(first, 4).wait_until_ready()
    assert (fourth.security / "mirror.key").read_text() == (old / "node.password").read_text()
    fourth.kill()
    (fourth.security / "mirror.key").rename(fourth.security / "node.alternate-password")
    assert fourth.start().process.wait(WAIT_S) == 1
    assert "mirror.key" in fourth.said().splitlines()[-1]
