"""A started backup has the id of its cluster, and can still be a source. The cluster itself cannot, at any address."""

import json
import shutil
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from harness.mirror import Mirror, commit, create_topic, read, send
from harness.node import Node, dohle
from harness.relay import Relay

AUTHORIZER = {"authorizer_class_name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super_users": "User:ANONYMOUS"}


def test_a_topic_comes_back_from_a_backup_but_not_from_the_cluster_itself(start: Callable[..., Node], tmp_path: Path) -> None:
    node = start("original", **AUTHORIZER)
    server = ("--bootstrap-server", node.address)
    create_topic(node.address, "orders")
    send(node.address, "orders", "a b")
    commit(node.address, "billing", "orders", 1)
    permission = ("--allow-principal", "User:gone", "--operation", "Read", "--topic", "orders")
    dohle("acls", *server, "--add", *permission)
    node.stop()
    for name in ("backup", "careless"):
        shutil.copytree(node.data, tmp_path / name / "data")
    node.start()
    dohle("acls", *server, "--remove", "--force", *permission)
    dohle("topics", *server, "--delete", "--topic", "orders")

    backup = start("backup", **AUTHORIZER)
    mirror = Mirror(backup.address, node.address)
    with closing(Relay(node.port)) as proxy:
        # This copy sends its clients back to the original.
        careless = start("careless", advertised_listeners=f"PLAINTEXT://127.0.0.1:{proxy.port}")
        for address in (f"localhost:{node.port}", f"127.0.0.1:{proxy.port}", careless.address):
            assert "cannot mirror itself" in Mirror(address, node.address).text("create", "--topics", "orders", status=1)
        mirror.create("--topics", "orders").create("--topics", "orders")
        assert "cannot mirror itself" in mirror.text("resume", "--source", f"127.0.0.1:{proxy.port}", status=1)
    mirror.text("promote")
    mirror.text("delete")
    send(node.address, "orders", "c")
    assert (read(node.address, "orders"), read(backup.address, "orders")) == ("a b c", "a b")
    assert "User:gone" not in dohle("acls", *server, "--list").stdout
    (position,) = json.loads(dohle("consumer-groups", *server, "--describe", "--group", "billing", "--format", "json").stdout)
    assert position["offset"] == 1
