"""A source with TLS, SASL and ACLs."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.guarded import GuardedNode
from harness.mirror import Mirror, create_topic, send
from harness.node import Node, dohle

PASSWORDS = ("first-password-1", "second-password-2")


@pytest.fixture
def guarded(tmp_path: Path) -> Iterator[GuardedNode]:
    node = GuardedNode(tmp_path / "guarded")
    yield node.start()
    node.kill()


def log_in(source: GuardedNode, password: str) -> str:
    """Sets the password of the mirror's user, and returns the flag with its settings."""
    source.set_password("mirror", password)
    path = source.folder / "source.properties"
    path.write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.location={source.authority.path}\nsasl.mechanism=SCRAM-SHA-512\n"
        f'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="{password}";\n'
    )
    return f"--source-config={path}"


def test_read_permissions_suffice_acls_follow_and_no_secret_is_kept_in_clear_text(
    guarded: GuardedNode, start: Callable[..., Node], tmp_path: Path
) -> None:
    store = tmp_path / "target/store"
    store.mkdir(parents=True)
    authorizer = {key: guarded.settings[key] for key in ("authorizer.class.name", "super.users")}
    target = start("target", **authorizer, remote_log_storage_url=f"file://{store}")
    mirror, config = Mirror(guarded.sasl, target.address), log_in(guarded, PASSWORDS[0])
    create_topic(guarded.address, "t")
    assert "permission on topic t" in mirror.text("create", config, "--topics=t", "--no-acls", status=1)
    assert "permission on group *" in mirror.text("create", config, "--no-acls", status=1)
    guarded.allow("mirror", "--operation=Describe", "--topic=t", "--group=*")
    for operation, resource in (("Read", "--topic=t"), ("Describe", "--cluster")):
        assert f"needs {operation} permission" in mirror.text("create", config, status=1)
        guarded.allow("mirror", f"--operation={operation}", resource)
    guarded.allow("reader", "--operation=Read", "--topic=t")
    guarded.allow("admin", "--operation=Alter", "--cluster")
    acls = ("acls", "--bootstrap-server", target.address)
    dohle(*acls, "--add", "--allow-principal=User:local", "--operation=Read", "--topic=t")

    def principals() -> set[str]:
        return set(re.findall(r"User:(\w+)", dohle(*acls, "--list").stdout))

    assert "needs DescribeConfigs permission" in mirror.text("create", config, "--start-time=2100-01-01T00:00:00.000", status=1)
    assert "needs DescribeConfigs permission" in mirror.create(config).text("promote", status=1)
    guarded.allow("mirror", "--operation=DescribeConfigs", "--topic=t")
    assert "Quotas are not copied" in mirror.text("promote", "--dry-run")
    mirror.text("delete", "--delete-topics")
    assert principals() == {"local"}
    mirror.create(config)
    assert principals() == {"local", "mirror", "reader"}
    guarded.tool("acls", "--remove", "--force", "--allow-principal=User:reader", "--operation=Read", "--topic=t")
    mirror.wait("the ACL is removed", lambda: principals() == {"local", "mirror"})

    # The stored login expires.
    config = log_in(guarded, PASSWORDS[1])
    target.restart_after_kill()
    send(guarded.address, "t", "a")
    shown = mirror.wait("the login fails", lambda: text if "authentication" in (text := mirror.text("describe")).lower() else "")
    mirror.wait_for("t-0", state="stalled", lag=None)
    assert "needs --source-config again" in mirror.text("resume", "--source", guarded.sasl, status=1)
    shown += mirror.text("resume", config, "--format=json")
    mirror.wait_for("t-0", end_offset=1, lag=0)

    # An application that has moved keeps its permissions.
    grant = ("--operation=Read", "--topic=t", "--group=g", "--resource-pattern-type=prefixed")
    guarded.allow("moved", *grant)
    mirror.text("promote", "--topics=t")
    guarded.tool("acls", "--remove", "--force", "--allow-principal=User:moved", *grant)
    guarded.allow("later", "--operation=Read", "--topic=u")
    mirror.wait("the next sync", lambda: "later" in principals())
    assert dohle(*acls, "--list").stdout.count("User:moved") == 2

    dohle("cluster", "flush", "--bootstrap-server", target.address)
    target.kill()
    stored = [path.read_bytes() for path in target.folder.rglob("*") if path.is_file()]
    assert not any(password.encode() in content for password in PASSWORDS for content in [shown.encode(), *stored])

    target.settings["mirror.secret.key"] = "another"
    target.start()
    mirror.wait_for_problem("cannot decrypt")
    mirror.text("failover")
