"""Apache Kafka as the source."""

import threading
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.cluster import DohleCluster
from harness.kafka import Kafka
from harness.migration import Migration
from harness.mirror import (
    CODECS,
    COMPACTED,
    NODE,
    TIMEOUT_S,
    Mirror,
    begin_transaction,
    commit,
    create_topic,
    log_bytes,
    producer,
    read,
    send,
)
from harness.node import Node, dohle
from harness.offsets import committed_offsets


def write_round(address: str, number: int) -> None:
    """Every codec, a committed and an aborted transaction, and keys that compaction removes."""
    for index, codec in enumerate(CODECS):
        sender = producer(address, compression_type=codec, enable_idempotence=True)
        send(sender, "events", f"{codec * 50}{number} " * 5, index % 3)
        send(sender, "table", f"key{number}=kept often={codec}")
    transaction = begin_transaction(address, "writer")
    send(transaction, "events", "aborted")
    transaction.abort_transaction(TIMEOUT_S)
    transaction.begin_transaction()
    send(transaction, "events", f"committed{number}")
    transaction.commit_transaction(TIMEOUT_S)


def populate(address: str) -> None:
    create_topic(address, "events", 3)
    create_topic(address, "table", **COMPACTED)
    write_round(address, 0)
    commit(address, "g", "events", 0, 0, 0)


def assert_promotes(mirror: Mirror, source_data: Path, replicas: list[Path]) -> None:
    def are_equal() -> bool:
        return all(len({log_bytes(data, f"events-{index}") for data in [source_data, *replicas]}) == 1 for index in range(3))

    mirror.wait("all replicas have the source's bytes", are_equal)
    commit(mirror.source, "g", "events", 3, 2, 1)
    mirror.wait("equal checksums", lambda: mirror.text("verify"))
    mirror.wait("a promote", lambda: mirror.text("promote"))
    assert committed_offsets(mirror.destination, "g", "events", 3) == {0: 3, 1: 2, 2: 1}
    send(mirror.destination, "events", "new")
    values = read(mirror.destination, "events")
    assert values == read(mirror.source, "events") + " new"
    assert "committed0" in values and "aborted" not in values


def test_kafka_is_mirrored_byte_for_byte_and_promoted(target: Node, tmp_path: Path) -> None:
    with ExitStack() as stack:
        kafka = Kafka(tmp_path / "kafka", **NODE).start()
        stack.callback(kafka.kill)
        populate(kafka.address)
        trimmed = create_topic(kafka.address, "trimmed")
        send(kafka.address, "trimmed", "0 1 2 3")
        trimmed.delete_records(1)
        mirror = Mirror(kafka.address, target.address).create()
        mirror.wait_for("trimmed-0", start_offset=1, end_offset=4)
        target.restart_after_kill()
        mirror.wait_for("trimmed-0", lag=0)
        trimmed.delete_records(2)
        mirror.wait_for("trimmed-0", start_offset=2)
        assert_promotes(mirror, kafka.data, [target.data])


@pytest.mark.long
@pytest.mark.parametrize("version", ["2.8.2", "4.4.0"])
def test_all_replicas_have_the_same_bytes_after_leaders_are_killed_on_both_sides(tmp_path: Path, version: str) -> None:
    settings = {key: str(value) for key, value in NODE.items()} | {"default.replication.factor": "3", "min.insync.replicas": "2"}
    kafka = Migration(tmp_path / "kafka", version, nodes=3, zookeeper=version < "3", settings=settings)
    # A mirror is not promoted if only its source enforces ACLs.
    acls = {key: kafka.settings[key] for key in ("authorizer.class.name", "allow.everyone.if.no.acl.found", "super.users")}
    cluster = DohleCluster(tmp_path / "dohle", **NODE, **acls, min_insync_replicas=2)
    with ExitStack() as stack:
        stack.callback(kafka.kill)
        stack.callback(cluster.kill)
        populate(kafka.create().address)
        mirror = Mirror(kafka.address, cluster.start().address).create()
        done, sender = threading.Event(), producer(kafka.address, enable_idempotence=True, linger_ms=0)

        def write() -> None:
            while not done.wait(0.05):
                sender.produce("events", "load", partition=0)

        stack.callback(done.set)
        threading.Thread(target=write).start()
        theirs = sender.list_topics("events", TIMEOUT_S).topics["events"].partitions[0].leader
        kafka.kafka("kill", theirs)
        for number in (1, 2):
            ours = cluster.leader("events")
            ours.kill()
            write_round(kafka.address, number)
            ours.start()
            cluster.wait_in_sync("events")
        done.set()
        assert sender.flush(TIMEOUT_S) == 0
        if version < "3":
            assert_old_formats_are_converted(mirror)
        # One folder for the logs, which Kafka spreads over two.
        (survivor := tmp_path / "survivor").mkdir()
        for index in range(3):
            (survivor / f"events-{index}").symlink_to(kafka.partition(f"events-{index}", theirs % 3 + 1))
        assert_promotes(mirror, survivor, [member.data for member in cluster.running])


def assert_old_formats_are_converted(mirror: Mirror) -> None:
    flags = ("--create", "--topic=old", "--replication-factor=2", "--config=message.format.version=0.10.2")
    dohle("topics", "--bootstrap-server", mirror.source, *flags)
    for count, codec in enumerate(("none", "gzip", "lz4"), 1):
        send(producer(mirror.source, compression_type=codec), "old", f"{'a' * 200} b")
        mirror.wait_for("old-0", end_offset=2 * count, lag=0)
    assert read(mirror.destination, "old") == read(mirror.source, "old")
    mirror.wait("equal records", lambda: mirror.text("verify", "--topics=old", "--accept=settings"))
    mirror.text("remove", "--topics=old", "--delete-topics")
