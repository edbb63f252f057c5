"""Adoptions of real Kafka clusters that were stopped at a bad moment."""

import json
import shutil
import subprocess
from collections.abc import Callable

import pytest
from confluent_kafka import Producer
from confluent_kafka import admin as api

from harness.cluster_view import client_settings, settled, values, view
from harness.manual import wait_until
from harness.migration import EXECUTE, METADATA, READ, TIMEOUT_S, UNDO, USE_PLAN, Migration
from harness.node import dohle
from harness.stopped_kafka import KRAFT, ZOOKEEPER, unpack

pytestmark = pytest.mark.long
Make = Callable[..., Migration]
FIRST_SEGMENT = "00000000000000000000.log"


def connect(cluster: Migration, topic: str, acks: str = "all") -> Producer:
    producer = Producer(client_settings(cluster.address) | {"acks": acks})
    producer.list_topics(topic, timeout=TIMEOUT_S)
    return producer


def write(producer: Producer, topic: str, *texts: str) -> None:
    errors: list[object] = []
    for text in texts:
        producer.produce(topic, text.encode(), partition=0, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(TIMEOUT_S) == 0
    assert errors == [None] * len(texts)


def create(cluster: Migration, topic: str, replicas: str) -> None:
    dohle("topics", "--bootstrap-server", cluster.address, "--create", "--topic", topic, "--replica-assignment", replicas)


def test_diverged_replicas_an_old_voter_and_a_torn_metadata_log(make: Make) -> None:
    cluster = make(KRAFT, nodes=3, settings={"min.insync.replicas": "2", "replica.fetch.max.bytes": "1"}).create()
    create(cluster, "t", "2:1:3")
    careless = connect(cluster, "t", acks="1")
    write(connect(cluster, "t"), "t", "a1")
    write(careless, "t", "a2")
    write(connect(cluster, "t"), "t", "a3")
    for node in (1, 3):
        cluster.kafka("pause", node)
    # The fetches in flight may still take one batch.
    write(careless, "t", "perhaps replicated", "only on node 2")
    cluster.kafka("kill", 2)
    for node in (1, 3):
        cluster.kafka("resume", node)
    write(connect(cluster, "t"), "t", "b1", "b2")
    create(cluster, "unknown-to-node-2", "1:3")
    leader = connect(cluster, "t").list_topics("t", timeout=TIMEOUT_S).topics["t"].partitions[0].leader
    cluster.kafka("kill")
    behind = 4 - leader
    for log in (cluster.partition("t-0", behind) / FIRST_SEGMENT, cluster.home(3) / "data" / METADATA / FIRST_SEGMENT):
        log.write_bytes(log.read_bytes()[:-7])

    assert "--metadata-copy" in cluster.run(READ, node=2, status=1)
    cluster.run(READ, "--metadata-copy", f"1=../node1/data/{METADATA}", "--write-plan", "adopt.plan", node=2)
    for node in (1, 3):
        shutil.copy(cluster.home(2) / "adopt.plan", cluster.home(node))
    if "Make the plan again" in cluster.run(READ, "--plan", "adopt.plan", node=3, status=None):
        cluster.share_plan("--write-plan adopt.plan", "adopt.plan")
    for node in (2, behind):
        cluster.run(USE_PLAN, node=node)
        cluster.launch_dohle(node)
    wait_until("two nodes have a quorum", lambda: "is ready" in (cluster.home(behind) / "log").read_text(errors="replace"))
    cluster.run(USE_PLAN, node=leader)
    cluster.start_dohle()
    assert "unknown-to-node-2" in settled(api.AdminClient(client_settings(cluster.address))).topics
    assert [it for it in values(cluster.address, "t", 1) if it != "perhaps replicated"] == ["a1", "a2", "a3", "b1", "b2"]
    cluster.stop_dohle()
    assert len({(cluster.partition("t-0", node) / FIRST_SEGMENT).read_bytes() for node in cluster.ids}) == 1


@pytest.mark.parametrize("version", [KRAFT, ZOOKEEPER])
def test_a_half_done_reassignment_finishes(make: Make, version: str) -> None:
    cluster = make(version, nodes=3, zookeeper=version == ZOOKEEPER, settings={"broker.session.timeout.ms": "30000"}).create()
    # ZooKeeper replaces a killed controller only when its session ends, and by then the tool rejects it as a target.
    controller = api.AdminClient(client_settings(cluster.address)).list_topics(timeout=TIMEOUT_S).controller_id
    kept, added = (3, 2) if controller == 3 else (2, 3)
    create(cluster, "t", f"1:{kept}")
    write(connect(cluster, "t"), "t", "a", "b")
    moves = cluster.folder / "moves.json"
    moves.write_text(json.dumps({"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [kept, added]}]}))
    reassign = ("reassign-partitions", "--bootstrap-server", cluster.address)
    # The tool takes only brokers that are registered, as a killed one is until its session ends.
    cluster.kafka("kill", added)
    dohle(*reassign, "--execute", "--reassignment-json-file", str(moves))
    assert "t-0" in dohle("reassign-partitions", "--bootstrap-server", f"127.0.0.1:{cluster.port}", "--list").stdout
    cluster.kafka("kill")
    cluster.adopt()
    cluster.start_dohle()
    admin = api.AdminClient(client_settings(cluster.address))
    wait_until("the replicas have moved", lambda: settled(admin).topics["t"].partitions[0].replicas == [kept, added])
    assert values(cluster.address, "t", 1) == ["a", "b"]


def test_controllers_of_different_plans_refuse_each_other_and_can_return(make: Make) -> None:
    cluster = make(ZOOKEEPER, nodes=3, zookeeper=True).create()
    create(cluster, "t", "1:2:3")
    cluster.kafka("down")
    cluster.run("--controllers", node=1)
    controllers = f"1@127.0.0.1:{cluster.port + 101},2@127.0.0.1:{cluster.port + 102}"
    cluster.run(EXECUTE, "--controllers", controllers, node=2)
    for node in (1, 2):
        cluster.launch_dohle(node)
    logs = [cluster.home(node) / "log" for node in (1, 2)]
    wait_until("a node refuses the other", lambda: any("adopted with plan" in log.read_text(errors="replace") for log in logs))
    cluster.stop_dohle()
    assert "add --accept other-nodes\n" in cluster.run(UNDO, status=1)
    cluster.run(UNDO, "--accept", "other-nodes")


@pytest.mark.parametrize("version", [KRAFT, ZOOKEEPER])
def test_kafka_starts_until_the_point_of_decision_and_never_after_it(make: Make, version: str) -> None:
    cluster = make(version, zookeeper=version == ZOOKEEPER)
    expected = unpack(cluster)
    if cluster.zookeeper_port:
        cluster.start_zookeeper()
        wait_until("ZooKeeper has no brokers", lambda: "Nothing was changed" in cluster.run(READ, status=None))

    def kill_at_rename_of(path: str) -> None:
        renames = "?rename,?renameat,?renameat2"
        fault = ["-P", cluster.home() / path, "-e", f"trace={renames}", "-e", f"inject={renames}:signal=KILL"]
        command = ["strace", "-f", "-o", "/dev/null", *fault, *cluster.words(EXECUTE)]
        assert subprocess.run(command, cwd=cluster.home(), capture_output=True, timeout=TIMEOUT_S, check=False).returncode == -9

    kill_at_rename_of("data/meta.properties.tmp")
    cluster.start_kafka()
    assert view(cluster.address)["records"] == expected["records"]
    create(cluster, "between-the-runs", "1")
    cluster.kafka("down")
    kill_at_rename_of("data2/meta.properties.kafka.tmp")
    assert cluster.kafka("start", 1, check=False).returncode == 1
    cluster.run(EXECUTE)
    cluster.start_dohle()
    assert view(cluster.address)["records"] == expected["records"] | {"between-the-runs-0": []}
