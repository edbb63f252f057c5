"""`dohle adopt` on the files of a real Kafka, whole or as a crash leaves them. No JVM runs."""

import re
import shutil
import struct
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.cluster_view import client_settings, values
from harness.manual import wait_until
from harness.migration import EXECUTE, METADATA, READ, START, TIMEOUT_S, UNDO, Migration
from harness.node import BINARY, answers
from harness.stopped_kafka import KRAFT, ZOOKEEPER, assert_serves, configure, source, stopped
from harness.tiered import Partition

Make = Callable[..., Migration]
UNIQUE = "0123456789abcdef0123456789abcdef"
FIRST_SEGMENT = "00000000000000000000.log"


def tree(folder: Path) -> dict[str, bytes | None]:
    return {str(path.relative_to(folder)): path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


def keep_batches(partition: Path, count: Callable[[list[bytes]], int]) -> None:
    """Truncates the log, as if the broker had been killed before it wrote the rest."""
    content, batches = (partition / FIRST_SEGMENT).read_bytes(), []
    while content:
        size = 12 + struct.unpack_from(">i", content, 8)[0]
        batches.append(content[:size])
        content = content[size:]
    kept = batches[: count(batches)]
    (partition / FIRST_SEGMENT).write_bytes(b"".join(kept))
    for derived in [*partition.glob("*index"), *partition.glob("*.snapshot")]:
        derived.unlink()
    for name in (".kafka_cleanshutdown", "recovery-point-offset-checkpoint", "replication-offset-checkpoint"):
        (partition.parent / name).unlink(missing_ok=True)


@pytest.mark.parametrize("version", [KRAFT, "4.3.1", ZOOKEEPER])
def test_reading_changes_nothing_and_the_adopted_node_shows_what_kafka_did(make: Make, version: str) -> None:
    cluster, expected = stopped(make, version)
    before = tree(cluster.folder)
    assert "Nothing was changed" in cluster.run(READ, *source(cluster))
    assert tree(cluster.folder) == before
    cluster.run(EXECUTE, *source(cluster))
    assert "adopted already" in cluster.run(EXECUTE, *source(cluster))
    assert (cluster.home() / "dohle.properties").stat().st_mode & 0o077 == 0
    assert "metrics.kafka.names=jmx\n" in (cluster.home() / "dohle.properties").read_text()
    assert_serves(cluster, expected)


@pytest.mark.parametrize("version", [KRAFT, ZOOKEEPER])
def test_scram_users_log_in_with_their_old_passwords(make: Make, version: str) -> None:
    cluster, _ = stopped(make, version)
    secured = f"127.0.0.1:{cluster.port + 1}"
    text = (cluster.home() / "server.properties").read_text()
    listeners = [f"{line},SASL_PLAINTEXT://{secured}" for line in text.splitlines() if "listeners=" in line]
    protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT"
    configure(cluster, *listeners, protocols + ("" if cluster.zookeeper_port else ",CONTROLLER:PLAINTEXT"))
    configure(cluster, "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512")
    cluster.run(EXECUTE, *source(cluster))
    cluster.start_dohle()
    for user, mechanism in (("alice", "SCRAM-SHA-256"), ("bob", "SCRAM-SHA-512")):
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": user}
        producer = Producer(client_settings(secured) | login | {"sasl.password": f"{user}-secret"})
        assert "orders" in producer.list_topics(timeout=TIMEOUT_S).topics


def test_an_older_kafka_keeps_its_defaults_and_what_it_ignored_blocks_nothing(make: Make) -> None:
    cluster, _ = stopped(make, ZOOKEEPER)
    configure(cluster, "sasl.enabled.mechanisms=GSSAPI", "ssl.client.auth=required", "kafka.ganglia.metrics.port=8671")
    cluster.run(EXECUTE, *source(cluster))
    cluster.start_dohle()
    producer, errors = Producer(client_settings(cluster.address)), []
    producer.produce("orders", b"due", timestamp=int(time.time() + 7200) * 1000, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert errors == [None]


def test_a_loss_must_be_accepted_by_its_name(make: Make) -> None:
    cluster, _ = stopped(make)
    configure(cluster, "metric.reporters=our.Reporter", "our.plugin.setting=1")
    shutil.rmtree(cluster.partition("profiles-0"))
    before = tree(cluster.folder)
    refused = cluster.run(EXECUTE, "--accept", "missing-logs", status=1)
    assert "[plug-ins] metric.reporters" in refused and "[missing-logs] profiles-0" in refused
    assert "add --accept plug-ins\n" in refused and tree(cluster.folder) == before
    cluster.run(EXECUTE, "--accept", "missing-logs,plug-ins")
    assert "our.plugin" not in (cluster.home() / "dohle.properties").read_text()
    # A node that lacks a log must not be trusted to lead.
    assert not any(cluster.home().glob("data*/.kafka_cleanshutdown"))


@pytest.mark.parametrize(("version", "is_started"), [(KRAFT, False), (KRAFT, True), (ZOOKEEPER, False)])
def test_a_node_that_never_served_returns_alone_and_leaves_kafkas_metadata_as_it_was(make: Make, version: str, is_started: bool) -> None:
    cluster, _ = stopped(make, version)
    voters = f"1@127.0.0.1:{cluster.port + 101},2@127.0.0.1:{cluster.port + 102}"
    if version == KRAFT:
        cluster.run(READ, "--write-plan", "adopt.plan")
        configure(cluster, f"controller.quorum.voters={voters}")

    def kafkas() -> dict[str, bytes | None]:
        return {name: it for name, it in tree(cluster.home()).items() if name.startswith(f"data/{METADATA}") or "meta.prop" in name}

    before = kafkas()
    cluster.run(EXECUTE, *(source(cluster) or ("--plan", "adopt.plan")))
    if is_started:
        cluster.launch_dohle(1)
        wait_until("the node waits for its quorum", lambda: answers(cluster.port + 101))
        cluster.stop_dohle()
    assert "Dohle has not run" in cluster.run(UNDO)
    assert kafkas() == before


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("authorizer.class.name=com.example.Ranger", "com.example.Ranger"),
        ("node.id=7", "belongs to node 1"),
        ("log.dirs=nowhere", "not a directory"),
        ("controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3", "--metadata-copy"),
    ],
)
def test_a_refusal_names_its_reason_and_changes_nothing(make: Make, line: str, reason: str) -> None:
    cluster, _ = stopped(make)
    configure(cluster, line)
    before = tree(cluster.folder)
    assert reason in cluster.run(EXECUTE, status=1)
    assert tree(cluster.folder) == before


def test_a_plan_that_is_damaged_or_older_than_the_node_is_refused(make: Make) -> None:
    cluster, _ = stopped(make)
    log, plan = cluster.home() / "data" / METADATA / FIRST_SEGMENT, cluster.home() / "old.plan"
    whole = log.read_bytes()
    log.write_bytes(whole[:-10])
    cluster.run(READ, "--write-plan", "old.plan")
    log.write_bytes(whole)
    assert "Make the plan again" in cluster.run(EXECUTE, "--plan", "old.plan", status=1)
    plan.write_bytes(plan.read_bytes()[:-1])
    assert "old.plan" in cluster.run(EXECUTE, "--plan", "old.plan", status=1)


def test_one_directory_is_no_majority(make: Make) -> None:
    cluster, _ = stopped(make)
    configure(cluster, "controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3")
    assert "of both node 2 and node 1" in cluster.run(READ, "--metadata-copy", f"2=data/{METADATA}", status=1)


def test_a_broker_that_has_served_refuses_an_undo_plan_from_before(make: Make) -> None:
    cluster, _ = stopped(make)
    cluster.adopt()
    cluster.run(READ, "--undo", "--write-plan", "early.plan")
    cluster.start_dohle()
    cluster.stop_dohle()
    # Only controllers have this log.
    shutil.rmtree(cluster.home() / "data" / METADATA)
    assert "the plan is from before that" in cluster.run(UNDO, "--plan", "early.plan", status=1)


def test_the_way_back_keeps_a_deletion_that_no_checkpoint_has(make: Make) -> None:
    cluster, _ = stopped(make)
    cluster.adopt()
    cluster.start_dohle()
    start = Partition(cluster.address, "orders").delete_records(-1)
    cluster.stop_dohle()
    checkpoint = cluster.partition("orders-0").parent / "log-start-offset-checkpoint"
    checkpoint.unlink()
    cluster.run(UNDO)
    assert start > 0 and f"orders 0 {start}" in checkpoint.read_text().splitlines()


def test_the_way_back_names_the_settings_that_only_dohle_has(make: Make) -> None:
    cluster, _ = stopped(make)
    configure(cluster, "log.flush.interval.ms=1000")
    # Release 0.3.0 derived this policy from the interval, so it is no loss.
    cluster.adopt("--set", "log.retention.hours=-1", "--set", "log.flush.policy=interval")
    cluster.start_dohle()
    cluster.stop_dohle()
    assert re.findall(r"\[node-settings\] (\S+)", cluster.run(UNDO, status=1)) == ["log.retention.hours"]
    (cluster.home() / "dohle.properties").rename(cluster.home() / "moved.properties")
    assert "dohle.properties does not exist" in cluster.run(UNDO, status=1)
    configure(cluster, "log.retention.hours=-1")
    cluster.run(UNDO, "--write-config", "moved.properties")


def test_a_plan_that_was_left_before_the_point_of_decision_is_no_adoption(make: Make) -> None:
    cluster, expected = stopped(make)
    cluster.run(READ, "--write-plan", "data/adoption.plan")
    cluster.run(EXECUTE)
    assert_serves(cluster, expected)


def test_an_edited_configuration_is_not_overwritten(make: Make) -> None:
    cluster, _ = stopped(make)
    (cluster.home() / "dohle.properties").write_text("num.partitions=7\n")
    assert "--write-config" in cluster.run(EXECUTE, status=1)
    assert (cluster.home() / "dohle.properties").read_text() == "num.partitions=7\n"


def test_a_metadata_directory_of_its_own_is_adopted_and_returned(make: Make) -> None:
    cluster, expected = stopped(make)
    data, metadata = cluster.home() / "data", cluster.home() / "metadata"
    metadata.mkdir()
    (data / METADATA).rename(metadata / METADATA)
    meta = re.sub(r"directory.id=.*\n", "", (data / "meta.properties").read_text())
    (metadata / "meta.properties").write_text(meta)
    configure(cluster, f"metadata.log.dir={metadata}")
    unadopted = [BINARY, "start", "server.properties"]
    refusal = subprocess.run(unadopted, cwd=cluster.home(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert refusal.returncode == 1 and f"{metadata / METADATA} was written by Apache Kafka" in refusal.stderr, refusal.stderr
    cluster.adopt()
    assert_serves(cluster, expected)
    cluster.stop_dohle()
    cluster.undo()
    assert (metadata / "meta.properties").read_text() == meta and not (data / METADATA).exists()
    assert any((metadata / METADATA).glob("*.checkpoint"))


def test_a_half_done_move_compaction_and_deletion_and_an_older_topics_folder(make: Make) -> None:
    cluster, expected = stopped(make)
    data, data2 = cluster.home() / "data", cluster.home() / "data2"

    def other_disk(partition: Path) -> Path:
        return data2 if partition.parent == data else data

    moving = cluster.partition("orders-0")
    future = shutil.copytree(moving, other_disk(moving) / f"orders-0.{UNIQUE}-future")
    keep_batches(future, lambda _: 1)
    compacting = cluster.partition("profiles-0") / FIRST_SEGMENT
    shutil.copy(compacting, f"{compacting}.swap")
    compacting.rename(f"{compacting}.deleted")
    shutil.copytree(cluster.partition("orders-1"), data / f"gone-0.{UNIQUE}-delete")
    current = cluster.partition("payments-1")
    shutil.copytree(cluster.partition("orders-1"), other_disk(current) / "payments-1")
    assert "[unassigned-logs]" in cluster.run(READ)
    cluster.run(EXECUTE, "--accept", "unassigned-logs")
    assert_serves(cluster, expected)
    assert any(cluster.home().glob("data*/payments-1.*-stray")) and not any(data.glob("*-delete"))


@pytest.mark.parametrize("version", [KRAFT, ZOOKEEPER])
@pytest.mark.parametrize("state", ["PrepareCommit", "CompleteCommit"])
def test_a_commit_that_lacks_a_marker_is_completed(make: Make, version: str, state: str) -> None:
    cluster, expected = stopped(make, version)
    # Its batches: aborted records and their marker, committed records and their marker, open records.
    keep_batches(cluster.partition("payments-0"), lambda batches: len(batches) - 2)
    if state == "PrepareCommit":
        (log,) = (it for it in cluster.home().glob("data*/__transaction_state-*") if b"settled" in (it / FIRST_SEGMENT).read_bytes())
        keep_batches(log, lambda batches: max(index for index, batch in enumerate(batches) if b"settled" in batch))
    cluster.run(EXECUTE, *source(cluster))
    cluster.start_dohle()
    committed = sorted(record[3].decode() for index in range(2) for record in expected["committed"][f"payments-{index}"])
    assert len(committed) == 10
    wait_until("the transaction is committed", lambda: values(cluster.address, "payments", 2) == committed)


def interrupted(cluster: Migration, words: list[str], fault: str) -> bool:
    """Runs a command under strace, which injects the fault. False if the command has made too few of these calls."""
    trace = cluster.folder / "trace"
    command = ["strace", "-f", "-o", trace, "-e", f"trace={fault.split(':')[0]}", "-e", f"inject={fault}", *words]
    done = subprocess.run(command, cwd=cluster.home(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert "panicked" not in done.stderr, done.stderr
    if "INJECTED" in trace.read_text() or "SIGKILL" in trace.read_text():
        return True
    assert done.returncode == 0, done.stderr
    return False


def outcome(cluster: Migration) -> dict[str, object]:
    """The node's files, without timestamps and without the indexes, which are rebuilt if they are missing."""
    found: dict[str, object] = {}
    for name, content in tree(cluster.home()).items():
        if name.endswith("meta.properties"):
            found[name] = sorted(line for line in content.splitlines() if not line.startswith(b"#"))
        elif not name.endswith((".tmp", "index")):
            found[name] = None if re.search(r"-0+1\.checkpoint$", name) else content
    return found


def is_fenced(cluster: Migration) -> bool:
    meta = (cluster.home() / "data/meta.properties").read_text()
    return "version=1" in meta if cluster.zookeeper_port else "adopted-by-dohle" in meta


# Each change is followed by a sync, so the long cases add the moments between the two.
FAULTS = [
    "?rename,?renameat,?renameat2:signal=KILL:when={}",
    pytest.param("fsync:signal=KILL:when={}", marks=pytest.mark.long),
    pytest.param("fdatasync:signal=KILL:when={}", marks=pytest.mark.long),
    pytest.param("?unlink,unlinkat:signal=KILL:when={}", marks=pytest.mark.long),
    pytest.param("write:error=ENOSPC:when={}+", marks=pytest.mark.long),
    "pwrite64:error=ENOSPC:when={}+",
]


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(("version", "block"), [(KRAFT, EXECUTE), (ZOOKEEPER, EXECUTE), (KRAFT, UNDO)])
def test_after_a_kill_or_a_full_disk_at_any_write_a_second_run_finishes(make: Make, version: str, block: str, fault: str) -> None:
    cluster, served = stopped(make, version)
    if block == UNDO:
        cluster.adopt()
        cluster.start_dohle()
        cluster.stop_dohle()
    start = shutil.copytree(cluster.home(), cluster.folder / "start")
    kafkas = {name: content for name, content in tree(start).items() if METADATA in name or name.endswith("/meta.properties")}
    cluster.run(block, *source(cluster))
    expected, call = outcome(cluster), 0
    while True:
        call += 1
        shutil.rmtree(cluster.home())
        shutil.copytree(start, cluster.home())
        if not interrupted(cluster, [*cluster.words(block), *source(cluster)], fault.format(call)):
            break
        if block == EXECUTE and not is_fenced(cluster):
            now = tree(cluster.home())
            assert kafkas.items() <= now.items(), call
            assert {name for name in now if now[name] is None} == {name for name, it in tree(start).items() if it is None}, call
        elif (cluster.home() / "data/adoption-unfinished").exists() and call % 4 == 0:
            assert "dohle adopt" in cluster.run(START, status=1)
        if block == UNDO and (cluster.home() / "data/adoption-unfinished").exists():
            # A full disk must have room for the rest.
            assert not any(cluster.home().glob("data*/.reserve")), call
        cluster.run(block, *source(cluster))
        assert outcome(cluster) == expected, call
        if block == EXECUTE and call == 3:
            assert_serves(cluster, served)
            cluster.stop_dohle()
    assert call > 1
