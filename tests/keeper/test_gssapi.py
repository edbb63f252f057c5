"""Kerberos with MIT's KDC. The long run checks the same expectations against Apache ZooKeeper."""

import contextlib
import struct
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness import gss, jute
from harness.kdc import TIMEOUT_S, Kdc
from harness.keeper import SERVERS, ApacheMember, Ensemble, Member, wait_until
from harness.node import Node, dohle

Start = Callable[..., Member]
SERVICE = "zookeeper/localhost"
SASL, WHO_AM_I, AUTH_REQUIRED = 102, 107, -124
SETTINGS = {
    "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    "sessionRequireClientSASLAuth": "true",
    "kerberos.removeHostFromPrincipal": "true",
    "kerberos.removeRealmFromPrincipal": "true",
    "security.auth_to_local": "RULE:[2:$1](regionserver)s/.*/hbase/ DEFAULT",
}


@pytest.fixture
def start(kdc: Kdc, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    with contextlib.ExitStack() as running:

        def start(kind: type[Member] = Member) -> Member:
            ensemble = Ensemble(tmp_path, kind=kind)
            running.callback(ensemble.kill)
            ensemble.members[0].lines += [f"{key}={value}" for key, value in SETTINGS.items()]
            monkeypatch.setenv("JDK_JAVA_OPTIONS", kdc.jaas_options(Server=SERVICE))
            return ensemble.start().members[0]

        yield start


@pytest.mark.parametrize("kind", [Member, pytest.param(ApacheMember, marks=pytest.mark.long)])
def test_javas_client_and_ours_own_nodes_by_their_short_names(
    kind: type[Member], kdc: Kdc, start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    member = start(kind)
    monkeypatch.setenv("JDK_JAVA_OPTIONS", f"{kdc.jaas_options(Client='regionserver/one')} -Dzookeeper.server.principal={SERVICE}")
    script = "create /a hidden auth::cdrwa\ngetAcl /a\n"
    said = subprocess.check_output([SERVERS / "zookeeper", "cli", member.address], input=script, text=True, timeout=TIMEOUT_S)
    assert "'sasl,'hbase\n: cdrwa" in said, said
    for principal, expected in (("hbase/two", "hidden"), ("bob", "Insufficient permission")):
        monkeypatch.setenv("CLIENT_JVMFLAGS", kdc.jaas_options(Client=principal))
        done = dohle("zookeeper", "shell", f"localhost:{member.port}", "get", "/a", check=False)
        assert expected in done.stdout + done.stderr


def test_a_foreign_realm_an_authorization_id_and_a_replay_gain_nothing(
    kdc: Kdc, start: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    member = start()
    with Kdc(tmp_path / "other", "OTHER.TEST") as other:
        kdc.trust(other)
        monkeypatch.setenv("KRB5CCNAME", str(other.kinit("hbase")))
        context = gss.Context(SERVICE)

    def call(op: int, body: bytes = b"") -> tuple[int, bytes]:
        connection.sendall(jute.framed(struct.pack(">ii", 1, op) + body))
        return jute.reply_from(connection)[1:]

    with jute.session_at(member.port) as connection:
        _, offer = call(SASL, jute.framed(context.token))
        assert call(SASL, jute.framed(context.choose(offer[4:], b"hbase"))) == (0, struct.pack(">i", -1))
        assert call(WHO_AM_I)[1].endswith(jute.string("sasl") + jute.string("hbase@OTHER.TEST"))
    # The empty token begins DIGEST-MD5.
    for token in (context.token, b""):
        with jute.session_at(member.port) as connection:
            assert call(SASL, jute.framed(token))[0] == AUTH_REQUIRED
    wait_until("the cause is logged", lambda: "hbase@OTHER.TEST: the request is a replay" in member.said())


def test_a_keytab_rotates_without_a_restart(kdc: Kdc, start: Start) -> None:
    member = start()
    (keytab,) = kdc.directory.glob("*.keytab")

    def error_for(token: bytes) -> int:
        with jute.session_at(member.port) as connection:
            connection.sendall(jute.framed(struct.pack(">ii", 1, SASL) + jute.framed(token)))
            return int(jute.reply_from(connection)[1])

    kdc.kinit("alice")
    old = [gss.Context(SERVICE).token for _ in range(3)]
    assert error_for(old[0]) == 0
    kdc.admin(f"ktadd -k {keytab} {SERVICE}")
    kdc.kinit("alice")
    assert (error_for(gss.Context(SERVICE).token), error_for(old[1])) == (0, 0)
    kdc.admin(f"ktremove -k {keytab} {SERVICE} old")
    assert (error_for(gss.Context(SERVICE).token), error_for(old[2])) == (0, AUTH_REQUIRED)


def test_a_broker_registers_with_the_login_of_its_client_section(
    kdc: Kdc, start: Start, make_node: Callable[..., Node], monkeypatch: pytest.MonkeyPatch
) -> None:
    address = f"localhost:{start().port}"
    monkeypatch.setenv("KAFKA_OPTS", kdc.jaas_options(Client="kafka/one"))
    make_node(zookeeper_connect=address).start()
    wait_until("it registers", lambda: "[1" in dohle("zookeeper", "shell", address, "ls", "/brokers/ids", check=False).stdout, 0.2)


def test_an_unusable_login_does_not_keep_a_tool_from_an_open_server(
    make_ensemble: Callable[..., Ensemble], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hosts = make_ensemble().start().hosts
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={tmp_path}/missing")
    done = dohle("zookeeper", "shell", hosts, "ls", "/")
    assert "zookeeper" in done.stdout and "without SASL" in done.stderr
