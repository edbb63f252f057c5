"""`ssl.crl.location` at a node's listener and at its HTTP servers."""

import socket
import ssl
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from harness.certificates import Authority, RevocationList, openssl
from harness.guarded import GuardedNode
from harness.load import QUIET, eventually
from harness.node import dohle
from harness.ports import free_port
from harness.secure import SecureNode

TIMEOUT_S = 60
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)


class Client:
    """Connects with one certificate, and can resume its last session."""

    def __init__(self, node: GuardedNode, certificate: str, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> None:
        self.port = int(node.mutual.rpartition(":")[2])
        self.context = ssl.create_default_context(cafile=node.authority.path)
        self.context.maximum_version = version
        self.context.load_cert_chain(certificate)

    def connect(self, session: ssl.SSLSession | None = None) -> ssl.SSLSocket:
        connection = socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S)
        return self.context.wrap_socket(connection, server_hostname="localhost", session=session)

    def gets_in(self, session: ssl.SSLSession | None = None) -> bool:
        try:
            with self.connect(session) as connection:
                return is_served(connection)
        except ssl.SSLError, ConnectionError:
            return False


def is_served(connection: ssl.SSLSocket) -> bool:
    try:
        connection.sendall(API_VERSIONS)
        with connection.makefile("rb") as response:
            return bool(response.read(int.from_bytes(response.read(4))))
    except ssl.SSLError, ConnectionError:
        return False


@pytest.fixture
def node(tmp_path: Path) -> Iterator[GuardedNode]:
    made = GuardedNode(tmp_path)
    yield made
    made.kill()


@pytest.fixture
def crl(node: GuardedNode) -> RevocationList:
    made = RevocationList(node.authority)
    node.settings["ssl.crl.location"] = made.path
    return made


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_a_revocation_ends_connections_and_sessions_of_that_certificate_only(
    node: GuardedNode, crl: RevocationList, version: ssl.TLSVersion
) -> None:
    revoked = node.authority.sign("alice")
    alice, bob = Client(node, revoked, version), Client(node, node.authority.sign("bob"), version)
    node.start()
    with alice.connect() as of_alice, bob.connect() as of_bob:
        assert is_served(of_alice) and is_served(of_bob)
        with alice.connect(of_alice.session) as resumed:
            assert is_served(resumed) and resumed.session_reused
            session = resumed.session
        # A damaged key store keeps the old configuration, with its sessions. It must not hold up the list.
        Path(node.settings["ssl.keystore.location"]).write_text("damaged")
        crl.revoke(revoked)
        eventually(lambda: not is_served(of_alice))
        assert is_served(of_bob)
    assert not alice.gets_in(session) and not alice.gets_in()
    assert bob.gets_in()
    eventually(lambda: "is revoked" in node.log())


def test_librdkafka_is_told_that_its_certificate_is_revoked(node: GuardedNode, crl: RevocationList) -> None:
    revoked, valid = node.authority.sign("alice"), node.authority.sign("bob")
    crl.revoke(revoked)
    openssl("crl", "-in", crl.path, "-outform", "DER", "-out", der := crl.path.with_suffix(".der"))
    node.settings["ssl.crl.location"] = der
    node.start()
    errors: list[KafkaError] = []

    def admin(certificate: str) -> AdminClient:
        files = {"ssl.ca.location": node.authority.path, "ssl.certificate.location": certificate, "ssl.key.location": certificate}
        return AdminClient({"bootstrap.servers": node.mutual, "security.protocol": "SSL", "error_cb": errors.append, **files, **QUIET})

    assert admin(valid).list_topics(timeout=TIMEOUT_S).brokers
    refused = admin(revoked)
    eventually(lambda: refused.poll(0.1) and any("certificate revoked" in error.str() for error in errors))
    with pytest.raises(KafkaException):
        refused.list_topics(timeout=0.2)


def test_a_broken_or_expired_file_lets_no_revoked_client_in_and_keeps_no_other_out(node: GuardedNode, crl: RevocationList) -> None:
    revoked = node.authority.sign("alice")
    alice, bob = Client(node, revoked), Client(node, node.authority.sign("bob"))
    crl.revoke(revoked)
    node.start()
    forged = RevocationList(Authority(node.folder / "other")).path.read_text()
    for text, reason in (
        ("", "holds no CRL"),
        (crl.path.read_text()[:100], "truncated"),
        (forged, "is not signed by"),
        (None, "No such file"),
    ):
        crl.path.unlink() if text is None else crl.path.write_text(text)
        eventually(lambda reason=reason: any("keeping the previous" in line and reason in line for line in node.log().splitlines()))
        assert not alice.gets_in() and bob.gets_in()

    node.kill()
    with pytest.raises(AssertionError, match=r"ssl\.crl\.location=.*No such file"):
        node.start()
    crl.write("-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z")
    node.start()
    eventually(lambda: "the CRL of CN=authority has expired" in node.log())
    assert not alice.gets_in() and bob.gets_in()


@pytest.mark.parametrize("is_trusted", [False, True], ids=["presented", "in-the-trust-store"])
def test_a_revoked_intermediate_takes_its_certificates_with_it(node: GuardedNode, crl: RevocationList, is_trusted: bool) -> None:
    root, team = node.authority, Authority(node.authority.folder / "team", "team")
    openssl(
        "x509",
        "-in",
        team.path,
        "-CA",
        root.path,
        "-CAkey",
        root.key,
        "-CAcreateserial",
        "-days",
        9,
        "-out",
        signed := team.folder / "signed",
    )
    certificate = Path(team.sign("alice"))
    if is_trusted:
        node.settings["ssl.truststore.location"] = store = team.folder / "store.pem"
        store.write_text(Path(root.path).read_text() + signed.read_text())
    else:
        certificate.write_text(certificate.read_text() + signed.read_text())
    alice, bob = Client(node, str(certificate)), Client(node, root.sign("bob"))
    node.start()
    assert alice.gets_in()
    crl.revoke(str(signed))
    assert not alice.gets_in() and bob.gets_in()


@pytest.mark.parametrize(("listener", "path"), [("rest.listeners", "topics"), ("schema.registry.listeners", "")])
def test_an_http_server_refuses_a_revoked_caller(node: GuardedNode, crl: RevocationList, listener: str, path: str) -> None:
    url, revoked, valid = f"https://127.0.0.1:{free_port()}", node.authority.sign("alice"), node.authority.sign("bob")
    tls = {"client.authentication": "REQUIRED", "truststore.location": node.authority.path, "crl.location": crl.path}
    node.settings |= {listener: url} | {f"{listener.rpartition('.')[0]}.ssl.{key}": value for key, value in tls.items()}
    node.start()
    eventually(lambda: "is ready" in node.log())

    def call(certificate: str) -> requests.Response:
        return requests.get(f"{url}/{path}", cert=certificate, verify=node.authority.path, timeout=TIMEOUT_S)

    status = call(revoked).status_code
    crl.revoke(revoked)
    with pytest.raises(requests.ConnectionError):
        call(revoked)
    assert call(valid).status_code == status


def test_a_refused_certificate_is_named_and_its_client_gets_the_specific_alert(node: GuardedNode, crl: RevocationList) -> None:
    crl.revoke(stolen := node.authority.sign("stolen"))
    node.start()
    with pytest.raises(ssl.SSLError, match="CERTIFICATE_REVOKED"):
        Client(node, stolen, ssl.TLSVersion.TLSv1_2).connect()
    assert not Client(node, Authority(node.folder, "other").sign("foreign")).gets_in()
    eventually(lambda: all(f"it is CN={name}, serial number" in node.log() for name in ("stolen", "foreign")))


def test_lists_that_are_outdated_or_would_prevent_a_start_are_findings(node: GuardedNode, crl: RevocationList) -> None:
    def findings() -> str:
        return str(dohle("security", "report", "--bootstrap-server", node.address, "--timeout", "60000", check=False).stdout)

    node.start()
    assert "CRL" not in findings()
    crl.write("-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z")
    eventually(lambda: "the CRL of CN=authority has expired" in findings())
    with crl.path.with_suffix(".cnf").open("a") as config:
        config.write("[delta]\n2.5.29.27 = critical, DER:02:01:01\n")
    crl.write("-crlexts", "delta")
    eventually(lambda: "is a delta CRL" in findings())
    assert "would not start again: ssl.crl.location" in findings()
    crl.path.write_text("")
    eventually(lambda: "would not start again: ssl.crl.location" in findings())
    eventually(lambda: "holds no CRL" in node.tool("status").stdout)
    crl.write()
    eventually(lambda: "CRL" not in findings())


def test_a_secure_node_takes_client_certificates_and_their_list(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    company, node, port = Authority(tmp_path, "company"), SecureNode(tmp_path / "node"), free_port()
    request.addfinalizer(node.kill)
    crl = RevocationList(company)
    crl.revoke(stolen := company.sign("stolen"))
    settings = {
        "listeners": f"EXTERNAL://127.0.0.1:{port}",
        "listener.name.external.ssl.client.auth": "required",
        "ssl.truststore.location": company.path,
        "ssl.crl.location": crl.path,
    }
    node.start(*(f"--set={key}={value}" for key, value in settings.items())).wait_until_ready()

    def gets_in(certificate: str) -> bool:
        file = tmp_path / "client.properties"
        file.write_text(f"{(node.security / 'admin.properties').read_text()}ssl.keystore.type=PEM\nssl.keystore.location={certificate}\n")
        return bool(
            dohle("topics", "--list", "--bootstrap-server", f"127.0.0.1:{port}", "--command-config", str(file), check=False).returncode == 0
        )

    assert gets_in(company.sign("valid")) and not gets_in(stolen)
    node.tool("topics", "--list")
