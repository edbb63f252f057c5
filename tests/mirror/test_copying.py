"""What follows the source, and how a mirrored topic looks to clients."""

import json
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import KafkaException, TopicPartition

from harness import balancing, tiered
from harness.cluster import DohleCluster
from harness.mirror import (
    COMPACTED,
    NODE,
    TIMEOUT_S,
    Mirror,
    begin_transaction,
    commit,
    consumer,
    create_topic,
    log_bytes,
    read,
    send,
)
from harness.node import Node, dohle
from harness.offsets import committed_offsets
from harness.ports import free_port
from harness.registry import Registry, numbered
from harness.tiered import Partition

OFFSET_NOT_AVAILABLE = 78


def test_new_topics_partitions_and_settings_follow_and_are_read_only(start: Callable[..., Node], target: Node) -> None:
    source = start("source", log_retention_ms=-1)
    mirror = Mirror(source.address, target.address).create("--exclude-topics", "x{1,2},other")
    create_topic(source.address, "xx")
    topic = create_topic(source.address, "t", max_message_bytes=5000, min_insync_replicas=1)
    mirror.wait_for("t-0", lag=0)
    topic.alter(max_message_bytes=6000)
    dohle("topics", "--bootstrap-server", source.address, "--alter", "--topic", "t", "--partitions", "2")
    send(source.address, "t", "a b", partition=1)
    mirror.wait_for("t-1", end_offset=2, lag=0)
    assert list(mirror.partitions()) == ["t-0", "t-1"]
    assert read(target.address, "t", 1) == "a b"
    here = ("--bootstrap-server", target.address, "--topic", "t")
    configs = json.loads(dohle("configs", *here, "--describe", "--format", "json").stdout)
    assert {it["name"]: it["value"] for it in configs} == {"max.message.bytes": "6000", "retention.ms": "-1"}

    for tool, *flags in (
        ["console-producer"],
        ["topics", "--alter", "--partitions=3"],
        ["configs", "--alter", "--add-config=retention.ms=1"],
    ):
        refused = dohle(tool, *here, *flags, stdin="x\n", check=False)
        assert "read-only while mirror m copies it" in refused.stdout + refused.stderr
    with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
        Partition(target.address, "t", 1).delete_records(1)
    assert "--delete-topics" in mirror.text("delete", status=1)
    mirror.text("delete", "--delete-topics")
    assert dohle("topics", "--bootstrap-server", target.address, "--list", "--exclude-internal").stdout.split() == []
    assert dohle("topics", "--bootstrap-server", source.address, "--list", "--exclude-internal").stdout.split() == ["t", "xx"]


def test_the_log_start_follows_into_a_batch_while_idle_and_across_a_restart(source: Node, target: Node, mirror: Mirror) -> None:
    topic = create_topic(source.address, "t")
    send(source.address, "t", "0 1 2 3 4 5 6 7")
    topic.delete_records(2)
    mirror.create().wait_for("t-0", start_offset=2, end_offset=8)
    topic.delete_records(3)
    mirror.wait_for("t-0", start_offset=3)
    target.kill()
    topic.delete_records(6)
    target.start()
    mirror.wait_for("t-0", start_offset=6, lag=0)
    assert read(target.address, "t") == "6 7"
    mirror.text("pause")
    topic.delete_records(8)
    mirror.text("resume")
    mirror.wait_for("t-0", start_offset=8, lag=0)
    send(source.address, "t", "8")
    mirror.wait_for("t-0", end_offset=9)
    assert mirror.partitions("verify")["t-0"]["verified_records"] == 1


def test_a_start_time_beyond_the_end_copies_only_new_records(source: Node, target: Node, mirror: Mirror) -> None:
    for name, config in {"t": {}, "table": COMPACTED}.items():
        create_topic(source.address, name, **config)
        send(source.address, name, "k=old")
    mirror.create("--start-time", "2999-01-01T00:00:00.000Z")
    send(source.address, "t", "new")
    mirror.wait_for("t-0", start_offset=1, end_offset=2)
    mirror.wait_for("table-0", start_offset=0, end_offset=1)
    assert read(target.address, "t") == "new"


def test_a_consumer_ahead_of_the_mirror_waits_without_a_reset(source: Node, target: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t")
    send(source.address, "t", "0")
    mirror.create().wait_for("t-0", end_offset=1)
    mirror.text("pause")
    send(source.address, "t", "1 2 3")
    mirror.wait_for("t-0", state="paused", end_offset=1, lag=3)
    copy = Partition(target.address, "t")
    assert copy.fetch(3, wait_ms=0).error == OFFSET_NOT_AVAILABLE
    assert copy.epoch_end(0)[1] >= 3
    with closing(consumer(target.address, "g")) as client:
        client.assign([TopicPartition("t", 0, 3, leader_epoch=0)])
        assert client.poll(1) is None
        mirror.text("resume")
        assert client.poll(TIMEOUT_S).value() == b"3"


def test_a_transaction_that_stays_open_at_the_source_is_not_aborted(source: Node, target: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t")
    transaction = begin_transaction(source.address, "long")
    send(transaction, "t", "a")
    mirror.create().wait_for("t-0", end_offset=1)
    # A local coordinator exists, and is asked about hanging transactions many times during the fetch.
    begin_transaction(target.address, "local").abort_transaction(TIMEOUT_S)
    waited = Partition(target.address, "t").fetch(0, wait_ms=2000, committed=True)
    assert (waited.batches, waited.high_watermark) == ([], 1)
    assert "open transaction" in mirror.text("promote", status=1)
    transaction.commit_transaction(TIMEOUT_S)
    mirror.wait_for("t-0", end_offset=2)
    assert read(target.address, "t") == "a"


def test_the_offsets_of_a_group_that_has_moved_do_not_go_back(source: Node, target: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t")
    send(source.address, "t", "0 1 2 3")
    commit(source.address, "moved", "t", 1)
    commit(source.address, "staying", "t", 3)
    mirror.create().wait("offsets", lambda: committed_offsets(target.address, "moved", "t", 1) == {0: 1})
    with closing(consumer(target.address, "moved")) as member:
        member.subscribe(["t"])
        assert member.poll(TIMEOUT_S).value() == b"1"
        member.commit(offsets=[TopicPartition("t", 0, 4)], asynchronous=False)
    target.restart_after_kill()
    commit(source.address, "staying", "t", 2)
    assert "Group moved has consumed here" in mirror.text("promote", status=1)
    mirror.text("promote", "--accept=groups")
    assert [committed_offsets(target.address, group, "t", 1) for group in ("moved", "staying")] == [{0: 4}, {0: 2}]


def test_a_tiered_backlog_is_copied_into_a_tiered_mirror(start: Callable[..., Node], tmp_path: Path) -> None:
    for name in "ab":
        (tmp_path / f"{name}-store").mkdir()
    source, target = (start(name, **tiered.NODE, remote_log_storage_url=f"file://{tmp_path}/{name}-store") for name in "ab")
    topic, copy = Partition(source.address, "t").create(), Partition(target.address, "t")
    topic.write(range(25))
    topic.wait_until_tiered(20)
    mirror = Mirror(source.address, target.address).create(
        "--topic-config=remote.storage.enable=true", "--topic-config=local.retention.bytes=1"
    )
    mirror.wait_for("t-0", end_offset=25)
    copy.wait_until_tiered(10)
    assert mirror.partitions("verify")["t-0"]["verified_records"] == 25
    topic.delete_records(5)
    mirror.wait_for("t-0", start_offset=5)

    assert "--allow-tiered" in mirror.text("drill", status=1)
    mirror.text("drill", "--allow-tiered")
    copy.write(range(100, 125))
    copy.wait_until_tiered(30)
    assert "Topic t is copied anew" in mirror.text("drill", "--undo")
    mirror.text("promote")
    copy.write([25])
    assert copy.read() == list(range(5, 26))


def test_schemas_follow_and_the_registry_is_read_only_until_a_promote(start: Callable[..., Node]) -> None:
    urls = {name: f"http://127.0.0.1:{free_port()}" for name in "ab"}
    source, target = (start(name, schema_registry_listeners=url) for name, url in urls.items())
    theirs, ours = map(Registry, urls.values())
    mirror = Mirror(source.address, target.address)
    first = mirror.wait("a registry", lambda: theirs.register("s", numbered(1)))
    mirror.create().wait("the schema", lambda: ours.json("GET", "/subjects/s/versions/1")["id"] == first)
    assert "read-only while mirror m" in ours.call("POST", "/subjects/other/versions", numbered(2)).text
    mirror.text("promote")
    assert ours.register("other", numbered(2)) > first


def test_the_id_of_a_lost_schema_is_not_issued_again_after_a_failover_or_a_failback(start: Callable[..., Node]) -> None:
    urls = {name: f"http://127.0.0.1:{free_port()}" for name in "ab"}
    source, target = (start(name, schema_registry_listeners=url) for name, url in urls.items())
    main, standby = map(Registry, urls.values())
    mirror, back = Mirror(source.address, target.address), Mirror(target.address, source.address, "back")
    mirror.wait("a registry", lambda: main.json("PUT", "/mode/imported", {"mode": "IMPORT"}))
    main.register("imported", numbered(1) | {"id": 700_000, "version": 1})
    mirror.create().wait("the schema", lambda: standby.json("GET", "/subjects/imported/versions/1"))
    mirror.text("pause")
    lost = main.register("lost", numbered(2))
    assert "Risk (schemas)" in mirror.text("failover")
    back.create("--failback").text("promote")
    assert main.register("new", numbered(3)) > lost
    assert standby.register("new", numbered(3)) > lost


def test_a_backlog_of_many_fetches_arrives_byte_for_byte(source: Node, target: Node, mirror: Mirror) -> None:
    """Each fetch is sent before the last response is appended. Some partitions share a connection."""
    partitions, records = 6, 40
    create_topic(source.address, "t", partitions)
    for index in range(partitions):
        send(source.address, "t", " ".join(f"{index}-{number}".ljust(100_000, "x") for number in range(records)), index)
    mirror.create()
    for name in (f"t-{index}" for index in range(partitions)):
        mirror.wait_for(name, end_offset=records, lag=0)
        assert log_bytes(target.data, name) == log_bytes(source.data, name)


def test_a_throttled_mirror_shows_its_lag_until_the_throttle_is_lifted(source: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t").write(range(4))
    behind = mirror.create("--throttle", 10).wait_for("t-0", end_offset=1, lag=3, percent=25)
    assert behind["lag_ms"] > 0
    assert "it is at offset 1 of 4" in mirror.text("promote", "--timeout-ms", 1, status=1)
    mirror.text("resume", "--throttle", 0)
    mirror.wait_for("t-0", end_offset=4, lag=0, lag_ms=0)


@pytest.mark.long
@pytest.mark.parametrize("replicas", [1, 2])
def test_a_mirrored_partition_is_drained_with_an_open_transaction(
    source: Node, tmp_path: Path, request: pytest.FixtureRequest, replicas: int
) -> None:
    cluster = DohleCluster(tmp_path / "cluster", **NODE, offsets_topic_replication_factor=2)
    request.addfinalizer(cluster.kill)
    create_topic(source.address, "t")
    transaction = begin_transaction(source.address, "open")
    send(transaction, "t", "a")
    mirror = Mirror(source.address, cluster.start().address).create("--replication-factor", replicas)
    mirror.wait_for("t-0", end_offset=1)
    drained = cluster.leader("t")
    balancing.tool(cluster, "drain", "--id", drained.id, "--wait-ms", TIMEOUT_S * 1000)
    drained.stop()
    send(transaction, "t", "b")
    transaction.commit_transaction(TIMEOUT_S)
    mirror.wait_for("t-0", end_offset=3, lag=0)
    mirror.text("promote")
    send(cluster.address, "t", "c")
    assert read(cluster.address, "t") == "a b c"
