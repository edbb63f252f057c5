"""Nodes of the release live beside nodes with a schema registry, which works once the cluster's feature is raised."""

from harness.cluster import DohleCluster
from harness.node import BINARY, dohle
from harness.ports import free_port
from harness.registry import INVALID_RECORD, Registry, framed, numbered, produce_batch
from harness.rest import wait_until_ready


def test_the_registry_and_validation_wait_until_all_nodes_support_them(cluster: DohleCluster, is_before_0_3: bool) -> None:
    cluster.create("t")
    server = ("--bootstrap-server", cluster.bootstrap)
    validate = ("configs", *server, "--alter", "--topic", "t", "--add-config", "confluent.value.schema.validation=true")
    for node in cluster.members.values():
        assert node.stop() == 0
        registry, node.command[0] = Registry(f"http://127.0.0.1:{free_port()}"), BINARY
        cluster.write_properties(node, schema_registry_listeners=registry.url)
        node.start()
        wait_until_ready(registry.url)
        cluster.wait_in_sync("t")
        if not is_before_0_3:
            cluster.wait("the registry accepts writes", lambda at=registry: at.register("t-value", numbered(1)) == 1)
            continue
        assert registry.json("GET", "/subjects") == []
        assert "dohle.metadata=3" in registry.call("POST", "/subjects/t-value/versions", numbered(1)).json()["message"]
        assert dohle(*validate, check=False).returncode == 1
        cluster.write("t", b"plain text")

    if is_before_0_3:
        dohle("features", "upgrade", *server, "--feature", "dohle.metadata=3")
    cluster.wait("the registry accepts writes", lambda: registry.code("POST", "/subjects/t-value/versions", numbered(1)) == 200)
    dohle(*validate)
    cluster.wait("the leader validates", lambda: produce_batch(cluster.leader("t").address, "t", [b"plain text"])[0] == INVALID_RECORD)
    cluster.write("t", framed(1))
    assert "holds the schema registry" in str(dohle("topics", *server, "--delete", "--topic", "_schemas", check=False))
