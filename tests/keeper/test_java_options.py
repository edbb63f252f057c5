"""Settings that reach ZooKeeper as Java options of its start scripts."""

import pathlib
import subprocess
from collections.abc import Callable

import pytest

from harness.keeper import WAIT_S, Ensemble
from harness.node import BINARY

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "bin" / "zookeeper-server-start.sh"


def test_an_option_is_applied_and_logged(make_ensemble: Callable[..., Ensemble], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SERVER_JVMFLAGS", "-Xmx1g -Dzookeeper.4lw.commands.whitelist=ruok")
    [member] = make_ensemble().start().members
    assert member.word("ruok") == "imok"
    assert "4lw.commands.whitelist (SERVER_JVMFLAGS)" in member.said()


def test_kerberos_without_a_keytab_stops_the_start_script(
    make_ensemble: Callable[..., Ensemble], monkeypatch: pytest.MonkeyPatch, tmp_path: pathlib.Path
) -> None:
    jaas = tmp_path / "jaas.conf"
    jaas.write_text("Server { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true; };")
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={jaas}")
    monkeypatch.setenv("DOHLE_BINARY", str(BINARY))
    config = make_ensemble().members[0].configure()
    ended = subprocess.run([SCRIPT, config], capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert ended.returncode == 1
    assert "KAFKA_OPTS" in ended.stderr
    assert "but no keyTab" in ended.stderr
