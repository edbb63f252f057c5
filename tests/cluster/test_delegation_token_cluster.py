"""Delegation tokens on three nodes that were started with `--secure`."""

import functools
import json
import pathlib
from collections.abc import Callable
from typing import Any

from harness import kafka as apache
from harness.load import eventually
from harness.node import dohle
from harness.secure import SecureCluster, SecureNode


def with_token(node: SecureNode, token: dict[str, Any]) -> list[str]:
    """The flags of a tool that authenticates at this node with the token."""
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    path = node.folder / "token.properties"
    path.write_text(
        (node.security / "admin.properties").read_text()
        + "sasl.mechanism=SCRAM-SHA-512\n"
        + f'sasl.jaas.config={module} required username="{token["token_id"]}" password="{token["hmac"]}" tokenauth=true;\n'
    )
    return ["--bootstrap-server", node.address, "--command-config", str(path)]


def accepts(node: SecureNode, token: dict[str, Any]) -> bool:
    return dohle("cluster", "cluster-id", *with_token(node, token), check=False).returncode == 0


def test_every_node_accepts_a_token_until_it_is_revoked(tmp_path: pathlib.Path, own: Callable[[SecureCluster], SecureCluster]) -> None:
    cluster = own(SecureCluster(tmp_path))
    for node in cluster.nodes:
        node.start = functools.partial(node.start, "--set", "delegation.token.secret.key=key")
    first, second, third = cluster.start().nodes
    eventually(lambda: first.voters() == [1, 2, 3])
    first.tool("topics", "--create", "--topic", "t", "--partitions", "3")
    first.tool("acls", "--add", "--allow-principal", "User:alice", "--producer", "--topic", "t")
    created = second.tool("delegation-tokens", "--create", "--max-life-time-period", "-1", "--format", "json",
                          "--owner-principal", "User:alice", "--renewer-principal", "User:admin")  # fmt: skip
    [token] = json.loads(created.stdout)
    eventually(lambda: all(accepts(node, token) for node in cluster.nodes))
    # Each node leads a partition.
    apache.tool("ConsoleProducer", *with_token(third, token), "--topic", "t", "--reader-property", "parse.key=true",
                stdin="".join(f"{number}\tvalue\n" for number in range(20)))  # fmt: skip
    ends = [int(line.rpartition(":")[2]) for line in first.tool("get-offsets", "--topic", "t").stdout.split()]
    assert sum(ends) == 20 and all(ends), ends

    [controller] = [node for node in cluster.nodes if f"delegation token {token['token_id']} created" in node.said()]
    controller.kill()
    survivor = next(node for node in cluster.nodes if node is not controller)
    survivor.tool("delegation-tokens", "--renew", "--renew-time-period", "-1", "--hmac", token["hmac"])
    survivor.tool("delegation-tokens", "--expire", "--expiry-time-period", "-1", "--hmac", token["hmac"])
    controller.start().wait_until_ready()
    eventually(lambda: not any(accepts(node, token) for node in cluster.nodes))
    assert not any(token["hmac"] in node.said() for node in cluster.nodes)
