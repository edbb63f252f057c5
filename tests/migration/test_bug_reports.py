"""Directories in the states that public bug reports about Kafka describe. Each case changes the files of a real Kafka; no JVM runs."""

import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster_view import values
from harness.migration import EXECUTE, METADATA, READ, Migration
from harness.stopped_kafka import KRAFT, ZOOKEEPER, assert_serves, configure, source, stopped

Make = Callable[..., Migration]
UNIQUE = "0123456789abcdef0123456789abcdef"


def edit(path: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, path.read_text())
    assert count
    path.write_text(text)


def other_disk(partition: Path) -> Path:
    return partition.parent.with_name("data2" if partition.parent.name == "data" else "data")


def foreign_files(cluster: Migration) -> None:
    """The root of an ext4 volume (Strimzi issue 1307), and a log that Kafka has set aside (KAFKA-14616)."""
    (cluster.home() / "data/lost+found").mkdir()
    (cluster.home() / "data/.DS_Store").write_bytes(b"\0")
    shutil.copytree(cluster.partition("orders-1"), cluster.home() / f"data2/orders-0.{UNIQUE}-stray")


def no_topic_ids(cluster: Migration) -> None:
    """KAFKA-16814: `partition.metadata` is written asynchronously."""
    (cluster.partition("orders-0") / "partition.metadata").unlink(missing_ok=True)
    (cluster.partition("orders-1") / "partition.metadata").write_bytes(b"")


def on_two_disks(cluster: Migration) -> None:
    """KAFKA-16234: while a disk was offline, Kafka created its partitions on another."""
    for name in ("orders-0", "payments-1"):
        log = cluster.partition(name)
        shutil.copytree(log, other_disk(log) / name, ignore=shutil.ignore_patterns("0*", "leader-epoch-checkpoint"))
        (other_disk(log) / name / "00000000000000000000.log").touch()


def zeroed_by_a_power_cut(cluster: Migration) -> None:
    """Checkpoints (linkedin/kafka pull request 401) and indexes (bitnami-docker-kafka issue 34) that hold only zeros."""
    for pattern in ("*/leader-epoch-checkpoint", "*/*index", "*/*.snapshot", "re*-offset-checkpoint"):
        for path in cluster.home().glob(f"data*/{pattern}"):
            path.write_bytes(bytes(48))
    for marker in cluster.home().glob("data*/.kafka_cleanshutdown"):
        marker.unlink()


def linked_elsewhere(cluster: Migration) -> None:
    """A partition and a whole directory that were moved to a larger disk."""
    for path in (cluster.partition("profiles-0"), cluster.home() / "data2"):
        path.symlink_to(path.rename(cluster.folder / path.name))


def unused_disk(cluster: Migration) -> None:
    (cluster.home() / "data3").mkdir()
    edit(cluster.home() / "server.properties", r"(log.dirs=.*)", rf"\1, {cluster.home()}/data3/")


def migrated_from_zookeeper(cluster: Migration) -> None:
    """Kafka never raises the version of `meta.properties`, and such a broker was never formatted."""
    for meta in cluster.home().glob("data*/meta.properties"):
        edit(meta, "node.id=", "broker.id=")
        edit(meta, "version=1", "version=0")
        meta.with_name("bootstrap.checkpoint").unlink(missing_ok=True)
    configure(cluster, "broker.id=1", "inter.broker.protocol.version=3.9")


def generated_id_and_no_cluster_id(cluster: Migration) -> None:
    """Kafka before 2.4 stored no cluster id (Kafka pull request 13130)."""
    edit(cluster.home() / "server.properties", r"broker.id=1\n", "")
    for meta in cluster.home().glob("data*/meta.properties"):
        edit(meta, r"cluster.id=.*\n", "")


FOR_BOTH = [foreign_files, no_topic_ids, on_two_disks, zeroed_by_a_power_cut, linked_elsewhere, unused_disk]
CASES = [
    *((KRAFT, case) for case in [*FOR_BOTH, migrated_from_zookeeper]),
    *(pytest.param(ZOOKEEPER, case, marks=pytest.mark.long) for case in FOR_BOTH),
    (ZOOKEEPER, generated_id_and_no_cluster_id),
]


@pytest.mark.parametrize(("version", "change"), CASES)
def test_everything_is_served(make: Make, version: str, change: Callable[[Migration], None]) -> None:
    cluster, expected = stopped(make, version)
    change(cluster)
    cluster.run(EXECUTE, *source(cluster))
    assert_serves(cluster, expected)


def test_a_broker_that_was_migrated_from_zookeeper_is_fenced_and_returned(make: Make) -> None:
    cluster, _ = stopped(make)
    migrated_from_zookeeper(cluster)
    metas = {meta: meta.read_text() for meta in cluster.home().glob("data*/meta.properties")}
    cluster.adopt()
    cluster.start_dohle()
    cluster.stop_dohle()
    assert (cluster.home() / "data/meta.properties").read_text().endswith("\nversion adopted-by-dohle\n")
    cluster.undo()
    assert {meta: meta.read_text() for meta in metas} == metas


def test_a_zookeeper_broker_with_a_kraft_configuration_is_refused(make: Make) -> None:
    cluster, _ = stopped(make)
    migrated_from_zookeeper(cluster)
    shutil.rmtree(cluster.home() / "data" / METADATA)
    assert "A migration to KRaft must be finished" in cluster.run(EXECUTE, status=1)


def test_a_future_log_without_its_current_log_is_named_and_kept(make: Make) -> None:
    """KAFKA-16082: the disk that a partition was leaving has failed."""
    cluster, _ = stopped(make)
    log = cluster.partition("profiles-0")
    records = (log / "00000000000000000000.log").read_bytes()
    log.rename(other_disk(log) / f"profiles-0.{UNIQUE}-future")
    report = cluster.run(READ)
    assert "[missing-logs] profiles-0" in report and "resumed" not in report
    cluster.run(EXECUTE, "--accept", "missing-logs")
    cluster.start_dohle()
    assert values(cluster.address, "profiles", 1) == []
    assert [path.read_bytes() for path in cluster.home().glob("data*/profiles-0.*-stray/*.log")] == [records]


def test_the_directories_of_another_cluster_are_refused(make: Make) -> None:
    """bitnami-docker-kafka issue 205: ZooKeeper has lost its data, and has made up another cluster id."""
    cluster, _ = stopped(make, ZOOKEEPER)
    for meta in cluster.home().glob("data*/meta.properties"):
        edit(meta, "cluster.id=.", "cluster.id=0")
    assert "but the plan is of cluster" in cluster.run(EXECUTE, *source(cluster), status=1)
