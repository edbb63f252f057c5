"""Responses and settings that tools and test suites written for Kafka rely on."""

import contextlib
import pathlib
import re
import struct
from collections.abc import Callable

from confluent_kafka import AcknowledgeType, Consumer, Producer, ShareConsumer, TopicPartition

from harness.cluster import WAIT_S, Cluster, DohleCluster, Member
from harness.load import create_topic, eventually
from harness.node import Node, dohle
from harness.share_consumer import produce, receive
from harness.wire import Connection

CLUSTER = {
    "brokers": 2,
    "controllers": 1,
    "min_insync_replicas": 1,
    "offsets_topic_num_partitions": 8,
    "transaction_state_log_num_partitions": 1,
    "share_coordinator_state_topic_num_partitions": 1,
    "group_min_session_timeout_ms": 0,
}
LIST_GROUPS, WRITE_TXN_MARKERS = 16, 27
COORDINATOR_LOAD_IN_PROGRESS, INVALID_PRODUCER_EPOCH = 14, 47


def tool(server: Cluster | Node, command: str) -> str:
    name, *arguments = command.split()
    return dohle(name, "--bootstrap-server", server.address, *arguments).stdout


def producers(server: Cluster | Node, topic: str, flags: str = "") -> list[tuple[int, int]]:
    """The ids and epochs of the producers of partition 0."""
    table = tool(server, f"transactions describe-producers --topic {topic} --partition 0 {flags}")
    return [(int(producer_id), int(epoch)) for producer_id, epoch in re.findall(r"^(\d+)\s+(\d+)", table, re.MULTILINE)]


def test_a_follower_describes_its_producers(cluster: Cluster) -> None:
    cluster.create("described", assignment=[[2, 3]])
    produce(cluster.address, "described", [1])
    [of_leader] = producers(cluster, "described", "--broker-id 2")
    eventually(lambda: producers(cluster, "described", "--broker-id 3") == [of_leader])


def test_a_throttle_is_described_only_while_it_is_set(cluster: Cluster) -> None:
    def throttles() -> list[str]:
        described = tool(cluster, "configs --describe --all --broker 2")
        return re.findall(r"^\s*(\S+replication\.throttled\.rate|replica\.alter\S+)=", described, re.MULTILINE)

    key = "leader.replication.throttled.rate"
    assert throttles() == []
    tool(cluster, f"configs --alter --broker 2 --add-config {key}=1000000")
    eventually(lambda: throttles() == [key])
    tool(cluster, f"configs --alter --broker 2 --delete-config {key}")
    eventually(lambda: throttles() == [])


def test_observers_have_their_directory_ids(cluster: Cluster) -> None:
    def directory_id(member: Member) -> str:
        return re.findall(r"directory.id=(\S+)", (member.data / "meta.properties").read_text())[0]

    expected = {(str(member.id), directory_id(member)) for member in cluster.members.values()}
    observer = re.compile(r"^(\d+)\s+(\S+).*Observer", re.MULTILINE)
    eventually(lambda: set(observer.findall(tool(cluster, "metadata-quorum describe --replication"))) == expected)


def test_a_marker_of_an_older_epoch_is_rejected(cluster: Cluster) -> None:
    cluster.create("m", assignment=[[2]])
    for _ in range(2):
        producer = Producer({"bootstrap.servers": cluster.address, "transactional.id": "marked"})
        producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    producer.produce("m", "open")
    assert producer.flush(WAIT_S) == 0
    [(producer_id, epoch)] = producers(cluster, "m")

    def abort(epoch: int) -> int:
        marker = struct.pack(">qh?", producer_id, epoch, False) + b"\2\2m\2" + struct.pack(">ibib", 0, 0, 0, 0)
        with contextlib.closing(Connection(cluster.members[2])) as connection:
            return int.from_bytes(connection.call(WRITE_TXN_MARKERS, 1, b"\0\2" + marker + b"\0")[-6:-4], "big")

    assert [abort(epoch - 1), abort(epoch)] == [INVALID_PRODUCER_EPOCH, 0]


def test_an_acknowledgement_in_a_deleted_topic_names_no_other_leader(cluster: Cluster) -> None:
    cluster.create("deleted", assignment=[[2]])
    produce(cluster.address, "deleted", [1])
    dohle("configs", "--bootstrap-server", cluster.address, "--alter", "--group", "q", "--add-config", "share.auto.offset.reset=earliest")
    with ShareConsumer({"bootstrap.servers": cluster.address, "group.id": "q", "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe(["deleted"])
        [message] = receive(consumer)
        tool(cluster, "topics --delete --topic deleted")
        eventually(lambda: not (cluster.members[2].data / "deleted-0").exists())
        consumer.acknowledge(message, AcknowledgeType.ACCEPT)
        [failure] = consumer.commit_sync(WAIT_S).values()
        assert failure.args[0].name() == "UNKNOWN_TOPIC_ID"


def test_a_new_coordinator_lists_all_its_groups_or_none(tmp_path: pathlib.Path, own: Callable) -> None:
    cluster = own(DohleCluster(tmp_path, **CLUSTER)).start()
    # The more leaders move, the longer the broker's coordinators lag behind its metadata.
    cluster.create("t", 100, replicas=2)
    for group in range(8):
        with contextlib.closing(Consumer({"bootstrap.servers": cluster.address, "group.id": group})) as consumer:
            eventually(lambda consumer=consumer: consumer.commit(offsets=[TopicPartition("t", 0, 0)], asynchronous=False))
    cluster.wait_in_sync("__consumer_offsets")
    with contextlib.closing(Connection(cluster.members[2])) as connection:
        cluster.members[3].kill()
        while {leader for leader, *_ in connection.partitions("__consumer_offsets").values()} != {2}:
            pass
        while (listed := struct.unpack_from(">hi", connection.call(LIST_GROUPS, 0, b"")))[0] == COORDINATOR_LOAD_IN_PROGRESS:
            pass
    assert listed == (0, 8)


def test_producer_ids_expire_at_their_own_check_interval(tmp_path: pathlib.Path, own: Callable) -> None:
    node = own(Node(tmp_path, producer_id_expiration_check_interval_ms=100)).start()
    create_topic(node.address, "t", 1)
    produce(node.address, "t", [1])
    assert len(producers(node, "t")) == 1
    tool(node, "configs --alter --broker-defaults --add-config producer.id.expiration.ms=1")
    eventually(lambda: producers(node, "t") == [])


def test_group_configurations_are_exported_and_applied(tmp_path: pathlib.Path, own: Callable) -> None:
    source, target = (own(Node(tmp_path / name)).start() for name in ("source", "target"))
    tool(source, "configs --alter --group a:# --add-config share.auto.offset.reset=by_duration:PT1H,consumer.session.timeout.ms=50000")
    file = tmp_path / "cluster.yaml"
    file.write_text(tool(source, "export"))
    assert "consumer.session.timeout.ms: not set -> 50000" in tool(target, f"apply {file} --yes")
    assert tool(target, "export") == file.read_text()
    assert "unchanged: 1 groups" in tool(target, f"apply {file} --dry-run")

    file.write_text('topics: {new: }\ngroups:\n  "a:#":\n    configs:\n      consumer.session.timeout.ms: 1s\n')
    refused = dohle("apply", str(file), "--bootstrap-server", target.address, "--yes", check=False)
    assert refused.returncode == 1 and "cluster.yaml:5: group a:#:" in refused.stderr
    assert tool(target, "export") == tool(source, "export")

    file.write_text('groups:\n  "a:#":\n    configs: {consumer.session.timeout.ms: 1min}\n')
    assert "keeps configurations that are not in the file: share.auto" in tool(target, f"apply {file} --yes")
    file.write_text(file.read_text() + "    other-configs: reset\n")
    tool(target, f"apply {file} --yes")
    assert tool(target, "export") == 'groups:\n  "a:#":\n    configs:\n      consumer.session.timeout.ms: 60000\n'
