"""Which node's file decides a setting, and what a controller needs from its own."""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka.admin import ConfigResource

from harness.cluster import DohleCluster
from harness.node import dohle

Make = Callable[..., DohleCluster]


@pytest.fixture
def make(tmp_path: Path) -> Iterator[Make]:
    made: list[DohleCluster] = []

    def make(**settings: object) -> DohleCluster:
        made.append(DohleCluster(tmp_path, **settings))
        return made[-1]

    yield make
    for cluster in made:
        cluster.kill()


def tool(cluster: DohleCluster, command: str, check: bool = True) -> str:
    done = dohle(*command.split(), "--bootstrap-server", cluster.bootstrap, check=check)
    return done.stdout + done.stderr


def test_each_setting_comes_from_the_node_that_kafka_takes_it_from(make: Make) -> None:
    cluster = make(brokers=2, controllers=1, default_replication_factor=1, min_insync_replicas=1, offsets_topic_num_partitions=1)
    cluster.write_properties(cluster.controllers[1], num_partitions=4, min_insync_replicas=2, delete_topic_enable="false")
    for broker in cluster.members.values():
        cluster.write_properties(
            broker, default_replication_factor=2, offsets_topic_replication_factor=1, unclean_leader_election_enable="true"
        )
    cluster.start()

    def replicas(topic: str) -> list[int]:
        return [len(it.replicas) for it in cluster.admin().list_topics(timeout=60).topics[topic].partitions.values()]

    cluster.write("automatic", b"x")
    tool(cluster, "topics --create --topic requested")
    tool(cluster, "consumer-groups --describe --group g", check=False)
    # Internal topics grow when a broker is unfenced.
    cluster.members[2].stop()
    cluster.members[2].start()
    assert [replicas(topic) for topic in ("automatic", "requested", "__consumer_offsets")] == [[2] * 4, [1] * 4, [1]]
    assert "false on the controller" in tool(cluster, "topics --delete --topic requested", check=False)
    in_force = {"min.insync.replicas=2", "unclean.leader.election.enable=false"}
    assert in_force <= set(tool(cluster, "configs --describe --all --topic automatic").split())
    in_force |= {"num.partitions=4", "default.replication.factor=2", "delete.topic.enable=false"}
    assert in_force <= set(tool(cluster, "configs --describe --all --broker 2").split())
    assert cluster.times_logged("unclean.leader.election.enable=true has no effect")
    tool(cluster, "configs --alter --entity-type brokers --entity-default --add-config min.insync.replicas=1")
    cluster.wait("the lowered value is logged", lambda: cluster.times_logged("NOT ENFORCED: min.insync.replicas=2"))


@pytest.mark.parametrize("disabled", ["", "dynamic-leader-rebalance"])
def test_leader_rebalancing_is_dynamic_only_with_the_difference(make: Make, disabled: str) -> None:
    key = "auto.leader.rebalance.enable"
    cluster = make(brokers=1, default_replication_factor=1, min_insync_replicas=1, kafka_differences_disable=disabled).start()
    tool(cluster, f"configs --alter --entity-type brokers --entity-default --add-config {key}=false", check=not disabled)
    (described,) = cluster.admin().describe_configs([ConfigResource("broker", "1")]).values()
    entry = described.result(60)[key]
    assert (entry.value, entry.is_read_only) == (("true", True) if disabled else ("false", False))


def test_a_controller_with_a_new_disk_rejoins_a_quorum_that_uses_scram(make: Make, tmp_path: Path) -> None:
    login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="{}";'
    settings = {
        "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "listener.name.controller.scram-sha-256.sasl.jaas.config": login.format("secret"),
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "sasl.mechanism.controller.protocol": "SCRAM-SHA-256",
    }
    # The nodes are no super users, which was possible with ZooKeeper.
    settings["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    cluster = make(**settings, allow_everyone_if_no_acl_found="true")
    user = ["--add-scram", "SCRAM-SHA-256=[name=node,password=secret]"]
    for member in cluster.all():
        dohle("storage", "format", "-t", "AInY07pnSWObwD49BC1fGQ", "-c", str(member.folder / "server.properties"), *user)
    cluster.start()

    def authenticates(password: str) -> bool:
        client = tmp_path / "client.properties"
        client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config={login.format(password)}\n")
        options = ["--bootstrap-controller", cluster.voters.rpartition("@")[2], "--command-config", str(client)]
        done = dohle("metadata-quorum", *options, "describe", "--status", check=False)
        return "Invalid username or password" not in done.stderr

    assert authenticates("secret") and not authenticates("wrong")
    cluster.create("t")
    cluster.write("t", b"x")
    replaced = cluster.members[3]
    replaced.kill()
    shutil.rmtree(replaced.data)
    replaced.start()
    cluster.wait_in_sync("t")
    cluster.check_identical("t")
    tool(cluster, "configs --alter --user node --delete-config SCRAM-SHA-256")
    cluster.wait("the deleted credential is rejected", lambda: not authenticates("secret"))
