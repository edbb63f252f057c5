"""`dohle restore`: all disks are lost, and a new cluster starts from the store."""

import collections
import concurrent.futures
import pathlib
import re
import shutil
import struct
import time

import pytest
import requests
from confluent_kafka import Consumer, Producer, TopicPartition
from kafka.record.util import calc_crc32c

from harness import cluster_view, tiered
from harness.cluster import DohleCluster
from harness.node import Node, dohle
from harness.ports import free_port
from harness.restore import NEVER_MS, NODE, MakeNode, commit, files, fill, in_directory, restore, row, wait_for_backup
from harness.secure import SecureNode
from harness.store import Store
from harness.store_proxy import StoreProxy
from harness.tiered import LATEST, LATEST_TIERED, TIMEOUT_S, Partition, wait, wait_for_status

SECRET = "remote.log.backup.secret"
# Transactions that are this much older than the last backup are known to it.
CLOCK_SKEW_MS = 2000


def test_a_node_comes_back_with_records_settings_users_offsets_and_schemas(
    make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str
) -> None:
    registry = f"http://127.0.0.1:{free_port()}"
    settings = NODE | proxy.settings(prefix) | {SECRET: "open sesame", "schema.registry.listeners": registry}
    settings |= {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
    old = make_node("old", **settings).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS)
    fill(events, 0, 31)
    for line in [
        "topics --create --topic local --config retention.ms=12345678",
        "acls --add --allow-principal User:ann --operation Read --topic events",
        "configs --alter --user ann --add-config SCRAM-SHA-256=[password=hers]",
        "configs --alter --client slow --add-config producer_byte_rate=1000",
    ]:
        tool, *words = line.split()
        dohle(tool, "--bootstrap-server", old.address, *words)
    commit(old.address, "behind", "events", 7)
    commit(old.address, "ahead", "events", 31)
    schema_id = requests.post(f"{registry}/subjects/s/versions", json={"schema": '"long"'}, timeout=TIMEOUT_S).json()["id"]
    before = cluster_view.view(old.address)
    wait_for_status(old.address, r"Tiered storage: 2\.86 MiB in the store, 0 B waiting")
    wait_for_backup(lambda: store.sizes(prefix))
    old.kill()
    backups = store.sizes(f"{prefix}/backup/metadata/")
    assert len(backups) <= 6 and len(store.sizes(f"{prefix}/backup/progress/")) <= 6

    new = make_node("new", **settings)
    owner = store.get(f"{prefix}/owner")
    assert row(restore(new).stdout, "events-0") == ["0", "30", "1", "0"]
    refused = restore(new, "--execute", "--accept", "running", "--set", f"{SECRET}=mistyped", check=False)
    assert refused.returncode == 1 and "is not the one that encrypted them" in refused.stdout and "--accept secrets" in refused.stderr
    assert store.get(f"{prefix}/owner") == owner and not new.data.exists()
    report = restore(new, "--execute", "--accept", "running").stdout
    assert "Topics without tiered storage start empty: local." in report and "restored end: 1." in report
    after = cluster_view.view(new.start().address)
    assert after["cluster"] != before["cluster"] and after["cluster"] in report
    for part in ("topics", "configs", "acls", "users", "clients"):
        assert after[part] == before[part], part
    assert after["offsets"] == {"behind": [("events", 0, 7)], "ahead": [("events", 0, 30)]}
    assert after["records"]["events-0"] == before["records"]["events-0"][:30]
    assert requests.get(f"{registry}/schemas/ids/{schema_id}", timeout=TIMEOUT_S).json()["schema"] == '"long"'
    assert requests.post(f"{registry}/subjects/t/versions", json={"schema": '"int"'}, timeout=TIMEOUT_S).json()["id"] > 100_000
    described = dohle("configs", "--bootstrap-server", new.address, "--describe", "--all", "--topic", "__consumer_offsets").stdout
    assert "min.compaction.lag.ms=600 " in described
    wait_for_status(new.address, "The cluster is well")
    assert "ERROR" not in new.log()
    assert "lost" not in new.log() and Partition(new.address, "events").epoch_end(0) == (0, 30)
    assert "needs empty" in restore(new, "--execute", check=False).stderr

    # The restored cluster can be restored in turn.
    fill(Partition(new.address, "events"), 30, 11)
    commit(new.address, "behind", "events", 35)
    wait_for_backup(lambda: store.sizes(prefix))
    new.kill()
    third = make_node("third", **settings)
    restore(third, "--execute", "--accept", "running")
    events = Partition(third.start().address, "events")
    assert events.read() == list(range(40))
    assert cluster_view.group_offsets(events.admin)["behind"] == [("events", 0, 35)]


@pytest.mark.parametrize("interrupted", [False, True])
def test_a_transaction_that_is_only_partly_in_the_store_is_aborted_everywhere(
    make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str, interrupted: bool
) -> None:
    settings = NODE | proxy.settings(prefix)
    old = make_node("old", **settings).start()
    source, fast, slow = (Partition(old.address, name).create(segment_ms=NEVER_MS) for name in ("source", "fast", "slow"))
    fill(source, 0, 11)
    consumer = Consumer(cluster_view.client_settings(old.address) | {"group.id": "pipeline"})
    pipeline, bystander = fast.producer(transactional_id="pipeline"), fast.producer(transactional_id="bystander")

    def transact(producer: Producer, number: int, *partitions: Partition) -> None:
        producer.begin_transaction()
        for partition in partitions:
            partition.write([number], producer, size=10)
        if producer is pipeline:
            producer.send_offsets_to_transaction([TopicPartition("source", 0, number)], consumer.consumer_group_metadata(), TIMEOUT_S)
        producer.commit_transaction(TIMEOUT_S)

    pipeline.init_transactions(TIMEOUT_S)
    bystander.init_transactions(TIMEOUT_S)
    transact(pipeline, 1, fast, slow)
    wait("the marker is written", lambda: slow.offset(LATEST) == 2)
    fill(slow, 100, 11)
    transact(pipeline, 2, fast, slow)
    transact(bystander, 3, fast)
    wait("the markers are written", lambda: fast.offset(LATEST) == 6)
    fill(fast, 100, 11)
    fill(fast, 111, 10)
    consumer.close()
    wait_for_backup(lambda: store.sizes(prefix), after_ms=CLOCK_SKEW_MS)
    old.kill()

    new = make_node("new", **settings)
    if interrupted:
        proxy.inject("fail", "PUT", "-00000000000000000016-", status=403)
        failure = restore(new, "--execute", "--accept", "running", check=False).stderr
        assert "the old cluster is fenced already" in failure and "cannot abort the incomplete transactions of fast-0" in failure
        proxy.heal()
    report = restore(new, "--execute", "--accept", "running").stdout
    assert row(report, "fast-0") == ["0", "26", "1", "2"]
    if not interrupted:
        # The restored cluster is lost before it has copied its group offsets.
        proxy.inject("fail", "PUT", "backup/logs", status=403)
        new.start()
        wait_for_backup(lambda: store.sizes(prefix))
        new.kill()
        proxy.heal()
        new, reset = make_node("third", **settings), proxy.inject("close", "PUT", "backup/restores", times=1)
        assert "no leader has reported on __consumer_offsets" in restore(new, "--execute", "--accept", "running,transactions").stdout
        assert reset.hits == 1
    fast, slow = Partition(new.start().address, "fast"), Partition(new.address, "slow")
    assert fast.read("read_committed") == [1, *range(100, 120)]
    assert fast.read() == [1, 2, 3, *range(100, 120)]
    assert slow.read("read_committed") == [1, *range(100, 110)]
    assert cluster_view.group_offsets(fast.admin) == {"pipeline": [("source", 0, 1)]}
    again = fast.producer(transactional_id="pipeline")
    again.init_transactions(TIMEOUT_S)
    transact(again, 2, fast, slow)
    wait("the transaction is repeated", lambda: fast.read("read_committed")[-1] == slow.read("read_committed")[-1] == 2)


def test_a_broker_without_a_store_is_named_by_status_and_by_a_restore(
    make_node: MakeNode, tmp_path: pathlib.Path, directory: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster = DohleCluster(tmp_path, brokers=2, controllers=1, **in_directory(directory), min_insync_replicas=1)
    request.addfinalizer(cluster.kill)
    cluster.write_properties(cluster.members[3], remote_log_storage_url="")
    cluster.start()
    wait_for_status(cluster.address, r"node 3.*it has no remote\.log\.storage\.url, unlike other brokers")
    partitions = []
    for name, replicas in [("stored", [2]), ("unreported", [3])]:
        cluster.create(name, assignment=[replicas], **tiered.TOPIC, **{"segment.ms": NEVER_MS})
        partitions.append(Partition(cluster.leader(name).address, name))
    wait_for_backup(lambda: files(directory))
    new = make_node("new", **in_directory(directory))
    wait("the partition is named", lambda: "No leader has reported on unreported-0, so the loss there is unknown" in restore(new).stdout)
    producer = partitions[0].producer(transactional_id="both")
    producer.init_transactions(TIMEOUT_S)
    write_transaction(producer, 1, *partitions)
    fill(partitions[0], 100, 11)
    wait_for_backup(lambda: files(directory), after_ms=CLOCK_SKEW_MS)
    refused = restore(new, check=False)
    assert re.search("`transactions`: no leader has reported on .*unreported-0", refused.stdout) and refused.returncode == 1


def test_a_transaction_whose_marker_is_not_in_the_store_holds_nobody_up(make_node: MakeNode, directory: pathlib.Path) -> None:
    old = make_node("old", **in_directory(directory)).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS)
    producer = events.producer(transactional_id="long")
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    events.write(range(15), producer)
    producer.commit_transaction(TIMEOUT_S)
    wait("the first segment is uploaded", lambda: events.offset(LATEST_TIERED) == 9)
    wait_for_backup(lambda: files(directory))
    old.kill()
    new = make_node("new", **in_directory(directory))
    assert row(restore(new, "--execute", "--accept", "running").stdout, "events-0") == ["0", "11", "6", "1"]
    events = Partition(new.start().address, "events")
    events.write([99], size=10)
    assert events.read("read_committed") == [99] and events.read() == [*range(10), 99]


def test_10_a_cluster_that_still_runs_is_fenced(make_node: MakeNode, directory: pathlib.Path) -> None:
    # It counts as running for two intervals after a backup.
    settings = in_directory(directory) | {"remote.log.backup.interval.ms": 3_600_000}
    old = make_node("old", **settings).start()
    fill(Partition(old.address, "events").create(segment_ms=NEVER_MS), 0, 11)
    old.stop()
    # The first backup after a start.
    before = set(files(directory / "backup/progress"))
    old.start()
    wait("there is a backup", lambda: set(files(directory / "backup/progress")) - before)
    new = make_node("new", **settings)
    assert "--accept running" in restore(new, "--execute", check=False).stderr
    restore(new, "--execute", "--accept", "running")
    Partition(old.address, "events").write(range(1000, 1020))
    wait(
        "the old cluster reports it",
        lambda: "Nodes that cannot use tiered storage" in dohle("status", "--bootstrap-server", old.address, check=False).stdout,
    )
    events = Partition(new.start().address, "events")
    fill(events, 10, 11)
    assert events.read() == list(range(21))
    assert events.check_objects(tiered.objects_in(directory))


def test_a_takeover_that_the_old_cluster_overwrites_is_repeated(make_node: MakeNode, directory: pathlib.Path) -> None:
    settings = in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}
    make_node("old", **settings).start().stop()
    owner, new = directory / "owner", make_node("new", **settings)
    old_owner = shutil.copy(owner, directory.with_name("late"))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        restoring = pool.submit(restore, new, "--execute", "--accept", "running")
        wait("the store is taken over", lambda: owner.read_text() != old_owner.read_text())
        old_owner.replace(owner)
    assert f"The new cluster is {owner.read_text().split()[0].removeprefix('cluster.id=')}." in restoring.result().stdout


def lose_cluster_of_three_objects(make_node: MakeNode, directory: pathlib.Path, retention_ms: int = -1) -> list[pathlib.Path]:
    old = make_node("old", **in_directory(directory)).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS, retention_ms=retention_ms)
    fill(events, 0, 11)
    fill(events, 11, 10)
    fill(events, 21, 10)
    commit(old.address, "group", "events", 25)
    wait_for_backup(lambda: files(directory))
    old.kill()
    return sorted(directory.glob("topics/*/0/*.log"))


def wait_for_sweep(node: Node, directory: pathlib.Path) -> None:
    """Restarts the node, and waits until it has deleted a failed attempt at its last upload."""
    newest = max(directory.glob("topics/*/0/*.log"))
    garbage = newest.with_name(f"{newest.name[:-20]}{0:016}.log")
    shutil.copy(newest, garbage)
    node.restart_after_kill()
    wait("the partition is swept", lambda: not garbage.exists())


def test_damage_is_named_and_a_missing_object_costs_only_its_own_records(make_node: MakeNode, directory: pathlib.Path) -> None:
    new = make_node("new", **in_directory(directory))
    assert "holds no backup" in restore(new, check=False).stderr
    assert "remote.log.storage.url is not set" in restore(make_node("unset"), check=False).stderr
    _, lost, _ = lose_cluster_of_three_objects(make_node, directory)
    copy = lost.rename(directory.parent / lost.name)
    (chunk,) = directory.glob("backup/logs/*/*/*")
    chunk.write_bytes(chunk.read_bytes()[:-1])
    refused = restore(new, "--execute", "--accept", "running", check=False)
    assert lost.name in refused.stdout and chunk.name in refused.stdout and "--accept damage" in refused.stderr
    assert row(restore(new, "--execute", "--accept", "running,damage").stdout, "events-0")[:2] == ["0", "30"]
    events = Partition(new.start().address, "events")
    wait("the first object is read", lambda: events.fetch(0).batches)
    assert events.fetch(10).error == tiered.STORAGE_ERROR
    copy.rename(lost)
    assert events.read() == list(range(30))


def test_an_older_copy_of_the_offsets_is_named_if_the_log_has_lost_records(make_node: MakeNode, directory: pathlib.Path) -> None:
    old = make_node("old", **in_directory(directory)).start()
    Partition(old.address, "events").create()
    for _ in range(2):
        commit(old.address, "group", "events", 0)
        wait_for_backup(lambda: files(directory))
    old.kill()
    new = make_node("new", **in_directory(directory))
    assert "an older copy" not in restore(new).stdout
    # A leader with only the first commit has begun another copy.
    first, last = sorted(directory.glob("backup/logs/*/*/*"))
    shorter = shutil.copy(first, first.with_name(f"{1:010}{first.name[10:]}"))
    report = restore(new, "--accept", "damage").stdout
    assert "it ends at offset 1, and an older copy at 2" in report and last.name in report
    pathlib.Path(shorter).unlink()
    assert "cannot be restored" not in restore(new).stdout


def test_backups_that_are_much_older_than_the_reports_are_damage(make_node: MakeNode, directory: pathlib.Path) -> None:
    lose_cluster_of_three_objects(make_node, directory)
    new = make_node("new", **in_directory(directory))
    assert "although the cluster went on" not in restore(new).stdout
    # An hour later, from a broker that does not back up the metadata and leads nothing.
    later_ms = int(time.time() * 1000) + 3_600_000
    report = b"DOHLEPRO" + struct.pack(">hq?qBx", 0, later_ms, False, 200, 1)
    (cluster,) = (directory / "backup/progress").iterdir()
    (cluster / "2").mkdir()
    (cluster / f"2/{later_ms:020}").write_bytes(report + struct.pack(">I", calc_crc32c(report)))
    refused = restore(new, "--execute", "--accept", "running", check=False)
    assert "the backup of the metadata is of" in refused.stdout and "--accept damage" in refused.stderr
    assert "__consumer_offsets-0: its last complete backup is of" in refused.stdout
    shutil.rmtree(cluster / "1")
    assert "__consumer_offsets-0: no leader has reported on it lately" in restore(new, check=False).stdout


def test_a_corrupt_owner_does_not_prevent_a_restore(make_node: MakeNode, directory: pathlib.Path) -> None:
    lose_cluster_of_three_objects(make_node, directory)
    (directory / "owner").write_bytes(b"")
    report = restore(make_node("new", **in_directory(directory)), "--execute", "--accept", "running").stdout
    assert "owner is corrupt" in report and row(report, "events-0")[:2] == ["0", "30"]
    assert (directory / "owner").read_text().split()[0].removeprefix("cluster.id=") in report


def test_no_loss_of_objects_is_silent_and_a_corrupt_head_leaves_the_older_ones(make_node: MakeNode, directory: pathlib.Path) -> None:
    oldest, _, head = lose_cluster_of_three_objects(make_node, directory)
    new = make_node("new", **in_directory(directory))
    for lost, text in [
        (oldest, "events-0: offsets 0 to 9 are no longer in the store, although they do not expire"),
        (directory / "topics", f"{head.name}: there is no such object"),
        (directory / "backup/logs", "offsets 0 to 0 were uploaded, but cannot be restored"),
    ]:
        away = lost.rename(directory.parent / "away")
        refused = restore(new, "--execute", "--accept", "running", check=False)
        assert text in refused.stdout and "--accept damage" in refused.stderr
        away.rename(lost)
    dumped = dohle("dump-log", "--files", str(head)).stdout
    assert "baseOffset: 20 lastOffset: 29 logStartOffset: 0" in dumped and f"Earlier object: {oldest.name}" in dumped
    head.write_bytes(head.read_bytes()[:-1])
    assert "Damaged object" in dohle("dump-log", "--files", str(head), check=False).stderr
    report = restore(new, "--execute", "--accept", "running,damage").stdout
    assert row(report, "events-0")[:2] == ["0", "20"] and "offsets 20 to 29 were uploaded, but cannot be restored" in report
    events = Partition(new.start().address, "events")
    fill(events, 20, 11)
    assert events.read() == list(range(31))
    events.delete_records(25)
    wait("the object of the deleted records is removed", lambda: not oldest.exists())
    wait_for_sweep(new, directory)
    assert head.exists()


def test_of_several_attempts_at_one_upload_the_longest_counts(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str) -> None:
    settings = NODE | proxy.settings(prefix)
    old = make_node("old", **settings).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS)
    wait_for_backup(lambda: store.sizes(prefix))
    proxy.inject("fail", "PUT", "backup/metadata", status=403)
    proxy.inject("fail", "DELETE", "topics/", status=403)
    # The node cannot learn that its uploads have succeeded.
    faults = [proxy.inject("drop", "PUT", "topics/"), proxy.inject("fail", "GET", "topics/", status=403)]
    events.write(range(11))
    wait("an attempt is stored", lambda: store.sizes(f"{prefix}/topics/"))
    events.write(range(11, 21))
    wait("a longer attempt is stored", lambda: max(store.sizes(f"{prefix}/topics/").values()) > 2_000_000)
    for fault in faults:
        fault.release()
    wait("it is committed", lambda: events.offset(LATEST_TIERED) == 19)
    wait_for_backup(lambda: store.sizes(prefix))
    old.kill()
    proxy.heal()
    report = restore(make_node("new", **settings)).stdout
    assert row(report, "events-0") == ["0", "20", "1", "0"] and "`damage`" not in report


def test_a_cluster_that_is_started_on_the_prefix_by_mistake_leaves_the_backup(make_node: MakeNode, directory: pathlib.Path) -> None:
    lose_cluster_of_three_objects(make_node, directory)
    (cluster_id,) = [folder.name for folder in directory.glob("backup/metadata/*")]
    (directory / "owner").unlink()
    mistake = make_node("mistake", **in_directory(directory)).start()
    for number in range(6):
        Partition(mistake.address, f"other-{number}").create(segment_ms=NEVER_MS)
        wait_for_backup(lambda: files(directory))
    mistake.kill()
    new = make_node("new", **in_directory(directory))
    assert f"--from-cluster restores another cluster that has used this store: {cluster_id}" in restore(new).stdout
    assert "holds no backup of cluster x, but of" in restore(new, "--from-cluster", "x", check=False).stderr
    restore(new, "--from-cluster", cluster_id, "--execute", "--accept", "running")
    events = Partition(new.start().address, "events")
    assert events.read() == list(range(30))
    assert wait("the offset is back", lambda: cluster_view.group_offsets(events.admin)) == {"group": [("events", 0, 25)]}


def write_transaction(producer: Producer, number: int, *partitions: Partition) -> None:
    """Returns when its markers are written."""
    ends = [partition.offset(LATEST) + 2 for partition in partitions]
    producer.begin_transaction()
    for partition in partitions:
        partition.write([number], producer, size=10)
    producer.commit_transaction(TIMEOUT_S)
    wait("the markers are written", lambda: [partition.offset(LATEST) for partition in partitions] == ends)


def test_aborting_old_transactions_has_to_be_accepted(make_node: MakeNode, directory: pathlib.Path) -> None:
    old = make_node("old", **in_directory(directory)).start()
    events, idle = (Partition(old.address, name).create(segment_ms=NEVER_MS) for name in ("events", "idle"))
    producer = events.producer(transactional_id="both")
    producer.init_transactions(TIMEOUT_S)
    write_transaction(producer, 1, events, idle)
    fill(events, 100, 11)
    wait_for_backup(lambda: files(directory), after_ms=CLOCK_SKEW_MS)
    old.kill()
    new = make_node("new", **in_directory(directory), **{"remote.log.roll.ms": 500})
    refused = restore(new, "--execute", "--accept", "running", check=False)
    assert "furthest behind is idle-0" in refused.stdout and "--accept transactions" in refused.stderr
    assert row(restore(new, "--execute", "--accept", "running", "--keep-partial").stdout, "events-0")[3] == "0"
    assert Partition(new.start().address, "events").read("read_committed") == [1, *range(100, 110)]


def test_a_partition_keeps_its_last_report_while_a_transaction_from_before_a_restart_is_open(
    make_node: MakeNode, directory: pathlib.Path
) -> None:
    old, new = (make_node(name, **in_directory(directory)) for name in ("old", "new"))
    events = Partition(old.start().address, "events").create(segment_ms=NEVER_MS)
    producer = events.producer(transactional_id="open", transaction_timeout_ms=600_000)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    events.write([0], producer, size=10)
    wait_for_backup(lambda: files(directory))
    old.restart_after_kill()
    events.write([1], size=10)
    # More than the store keeps.
    for _ in range(6):
        wait_for_backup(lambda: files(directory))
    wait("the last report is kept", lambda: row(restore(new).stdout, "events-0")[2] == "1")
    producer.commit_transaction(TIMEOUT_S)
    wait("the partition is reported again", lambda: row(restore(new).stdout, "events-0")[2] == "3")


def test_a_compacted_topic_is_restored_and_its_open_transaction_aborted(make_node: MakeNode, directory: pathlib.Path) -> None:
    old = make_node("old", **in_directory(directory)).start()
    table = Partition(old.address, "table").create(segment_ms=NEVER_MS, cleanup_policy="compact", min_cleanable_dirty_ratio=0.01)

    def write(numbers: range, producer: Producer) -> None:
        for number in numbers:
            producer.produce("table", tiered.value(number), str(number % 5) if number < 100 else str(number))
        assert producer.flush(TIMEOUT_S) == 0

    # The first upload of a compacted log closes the active segment, wherever that ends. So the log stands still until then.
    write(range(10), table.producer())
    table.alter(segment_ms=1000)
    wait("the first segment is uploaded", lambda: table.offset(LATEST_TIERED) == 9)
    table.alter(segment_ms=NEVER_MS)
    write(range(10, 21), table.producer())
    wait("the objects are compacted", lambda: table.read() == list(range(15, 21)))
    wait_for_backup(lambda: files(directory))
    early = make_node("early", **in_directory(directory))
    wait("a dry run finds the records", lambda: row(restore(early).stdout, "table-0") == ["0", "20", "1", "0"])

    def copy_without_reports() -> pathlib.Path:
        shutil.rmtree(directory.with_name("copy"), ignore_errors=True)
        return shutil.copytree(directory, directory.with_name("copy"), ignore=shutil.ignore_patterns("progress", "*#*"))

    # The defaults are unknown without the reports, as with those of 0.3.0.
    without_reports = wait("the node deletes no object during the copy", copy_without_reports)
    assert "table-0 (min.compaction.lag.ms)" in restore(make_node("unsure", **in_directory(without_reports)), check=False).stdout
    table.alter(min_cleanable_dirty_ratio=1)
    producer = table.producer(transactional_id="long")
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    write(range(100, 112), producer)
    producer.commit_transaction(TIMEOUT_S)
    wait("a part of it is uploaded", lambda: table.offset(LATEST_TIERED) == 29)
    wait_for_backup(lambda: files(directory))
    old.kill()
    new = make_node("new", **in_directory(directory))
    assert row(restore(new, "--execute", "--accept", "running").stdout, "table-0") == ["0", "31", "4", "1"]
    table = Partition(new.start().address, "table")
    write(range(200, 201), table.producer())
    assert table.read("read_committed") == [*range(15, 21), 200]


@pytest.mark.parametrize(("missing", "start"), [(2, 0), (3, 30)])
def test_objects_that_arrive_after_the_restore_are_kept(make_node: MakeNode, directory: pathlib.Path, missing: int, start: int) -> None:
    late = {path: path.read_bytes() for path in lose_cluster_of_three_objects(make_node, directory, retention_ms=NEVER_MS)[:missing]}
    for path in late:
        path.unlink()
    new = make_node("new", **in_directory(directory))
    dry_run = restore(new, check=False)
    assert dry_run.returncode == 1 and "--accept damage" in dry_run.stderr
    restore(new, "--execute", "--accept", "running,damage")
    for path, content in late.items():
        path.write_bytes(content)
    fill(Partition(new.start().address, "events"), 30, 11)
    wait_for_sweep(new, directory)
    assert all(path.exists() for path in late) and Partition(new.address, "events").read() == list(range(start, 41))


def test_late_objects_are_kept_if_only_a_report_knew_of_them(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str) -> None:
    settings = NODE | proxy.settings(prefix)
    old = make_node("old", **settings).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS)
    fill(events, 0, 11)
    wait_for_backup(lambda: store.sizes(prefix))
    proxy.inject("fail", "PUT", "backup/metadata", status=403)
    fill(events, 11, 10)
    wait_for_backup(lambda: store.sizes(prefix))
    old.kill()
    proxy.heal()
    name = max(store.sizes(f"{prefix}/topics/"))
    late = b"a sweep goes by the name"
    store.delete(name)
    new = make_node("new", **settings)
    assert "offsets 10 to 19 were uploaded" in restore(new, "--execute", "--accept", "running,damage").stdout
    store.put(name, late)
    events = Partition(new.start().address, "events")
    fill(events, 10, 21)
    events.delete_records(25)
    # A failed attempt at the last upload, which the sweep after a restart deletes.
    garbage = max(store.sizes(f"{prefix}/topics/"))[:-20] + f"{0:016}.log"
    store.put(garbage, late)
    new.restart_after_kill()
    wait("the partition is swept", lambda: not store.sizes(garbage))
    assert store.get(name) == late


@pytest.mark.parametrize(("key", "value"), [("retention.ms", "-1"), ("cleanup.policy", "compact")])
def test_the_defaults_of_the_lost_file_stay_in_force(make_node: MakeNode, directory: pathlib.Path, key: str, value: str) -> None:
    old = make_node("old", **in_directory(directory), **{f"log.{key}": value}).start()
    dohle("topics", "--bootstrap-server", old.address, "--create", "--topic", "archive", "--config", "remote.storage.enable=true")
    producer = Partition(old.address, "archive").producer()
    producer.produce("archive", "7", "key", timestamp=tiered.FIRST_MS)
    assert producer.flush(TIMEOUT_S) == 0
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    old.kill()
    new = make_node("new", **in_directory(directory))
    # The defaults are unknown without the reports, as with those of 0.3.0.
    reports = (directory / "backup/progress").rename(directory.parent / "away")
    assert "--accept retention" in restore(new, "--execute", check=False).stderr
    reports.rename(directory / "backup/progress")
    assert f"{key}={value} becomes a setting of archive" in restore(new, "--execute", "--accept", "running").stdout
    assert f"{key}={value}" in dohle("topics", "--bootstrap-server", new.start().address, "--describe", "--topic", "archive").stdout
    assert Partition(new.address, "archive").read() == [7]


def test_each_history_of_a_partition_stays_apart_and_added_partitions_come_back(make_node: MakeNode, directory: pathlib.Path) -> None:
    old = make_node("old", **in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS)
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    dohle("topics", "--bootstrap-server", old.address, "--alter", "--topic", "events", "--partitions", "2")
    fill(Partition(old.address, "events", 1), 0, 11)
    fill(events, 0, 11)
    fill(events, 11, 10)
    old.kill()
    (first,), (folder,) = directory.glob("backup/metadata/*"), directory.glob("topics/*/0")
    late = folder.rename(directory.parent / "late")
    second = make_node("second", **in_directory(directory))
    assert row(restore(second, "--execute", "--accept", "running").stdout, "events-1")[:2] == ["0", "10"]
    late.rename(folder)
    fill(Partition(second.start().address, "events"), 100, 11)
    wait_for_sweep(second, directory)
    second.stop()
    third = make_node("third", **in_directory(directory))
    assert row(restore(third, "--from-cluster", first.name).stdout, "events-0")[:2] == ["0", "20"]
    restore(third, "--execute", "--accept", "running")
    assert Partition(third.start().address, "events").read() == list(range(100, 110))
    assert Partition(third.address, "events", 1).read() == list(range(10))


def test_a_clean_stop_reports_what_is_missing_and_a_flush_uploads_it(make_node: MakeNode, directory: pathlib.Path) -> None:
    old, new = (make_node(name, **in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}) for name in ("old", "new"))
    events = Partition(old.start().address, "events").create(segment_ms=NEVER_MS, local_retention_bytes=-2, remote_copy_lag_ms=NEVER_MS)
    consumer = Consumer(cluster_view.client_settings(old.address) | {"group.id": "app"})
    producer = events.producer(transactional_id="app")
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    events.write(range(5), producer, size=10)
    producer.send_offsets_to_transaction([TopicPartition("events", 0, 1)], consumer.consumer_group_metadata(), TIMEOUT_S)
    consumer.close()
    blocked = dohle("cluster", "flush", "--bootstrap-server", old.address, "--timeout-ms", "1", check=False)
    assert blocked.returncode == 1 and "events-0 are not uploaded: a transaction is open" in blocked.stderr
    producer.commit_transaction(TIMEOUT_S)
    wait("the flush goes on", lambda: events.offset(LATEST_TIERED) == 4)
    wait("the offset is committed", lambda: cluster_view.group_offsets(events.admin) == {"app": [("events", 0, 1)]})
    events.write(range(5, 8), size=10)
    old.stop()
    refused = restore(new, check=False)
    assert row(refused.stdout, "events-0")[2] == "4"
    assert "auto.offset.reset: app events-0" in refused.stdout and "--accept transactions" in refused.stderr
    dohle("cluster", "flush", "--bootstrap-server", old.start().address)
    old.kill()
    assert row(restore(new, "--execute", "--accept", "running").stdout, "events-0")[3] == "0"
    assert Partition(new.start().address, "events").read("read_committed") == list(range(8))


def test_a_secure_node_comes_back_with_its_users_and_another_joins(
    tmp_path: pathlib.Path, directory: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    flags = [word for key, value in (in_directory(directory) | {SECRET: "open sesame"}).items() for word in ("--set", f"{key}={value}")]
    old, new, second = (SecureNode(tmp_path / name) for name in ("old", "new", "second"))
    for node in (old, new, second):
        request.addfinalizer(node.kill)
    old.start(*flags).wait_until_ready().tool("configs", "--alter", "--user", "ann", "--add-config", "SCRAM-SHA-256=[password=hers]")
    wait_for_backup(lambda: files(directory))
    old.kill()
    dohle("restore", "--secure", "--data-dir", str(new.data), "--listen", new.address, *flags, "--execute", "--accept", "running")
    assert "SCRAM-SHA-256" in new.start(*flags).wait_until_ready().tool("configs", "--describe", "--user", "ann").stdout
    second.start("--join", str(new.security / "join.token"), "--set", "node.id=2", *flags).wait_until_ready()
    wait("both are controllers", lambda: new.voters() == [1, 2])


def test_three_nodes_are_restored_onto_three_and_outlive_one(tmp_path: pathlib.Path, directory: pathlib.Path) -> None:
    cluster = DohleCluster(tmp_path, **in_directory(directory))
    try:
        cluster.start().create("events", **tiered.TOPIC)
        fill(Partition(cluster.leader("events").address, "events"), 0, 21)
        commit(cluster.address, "group", "events", 5)
        wait_for_backup(lambda: files(directory), brokers=3)
        cluster.kill()
        options = ["--accept", "running"]
        for member in cluster.all():
            shutil.rmtree(member.data)
            command = ["restore", str(member.folder / "server.properties"), "--execute", *options]
            if "--cluster-id" in options:
                refused = dohle(*command, "--set", "log.retention.bytes=1", check=False)
                assert "retention.bytes=1 may delete records of events" in refused.stdout and "--accept retention" in refused.stderr
                # The topic has its own retention.ms, and a longer lag keeps more.
                command += ["--set", "log.retention.hours=1", "--set", "log.cleaner.min.compaction.lag.ms=1"]
            report = dohle(*command).stdout
            options = ["--cluster-id", found[1]] if (found := re.search(r"--cluster-id (\S+)", report)) else options
        cluster = DohleCluster(tmp_path, quorum_ports=cluster._quorum_ports, **in_directory(directory)).start()
        cluster.wait_in_sync("events")
        leader = cluster.leader("events")
        Partition(leader.address, "events").write([20])
        leader.kill()
        cluster.wait_for_leaders("events", among=[member.id for member in cluster.running])
        address = cluster.leader("events").address
        # librdkafka lists the groups of every broker that it has ever heard of.
        wait("the dead broker is fenced", lambda: leader.id not in Partition(address, "events").admin.list_topics(timeout=5).brokers)
        events = Partition(address, "events")
        assert events.read() == list(range(21))
        assert wait("the offset is back", lambda: cluster_view.group_offsets(events.admin)) == {"group": [("events", 0, 5)]}
    finally:
        cluster.kill()


@pytest.mark.parametrize("has_schemas", [False, True])
def test_no_schema_id_is_issued_twice(make_node: MakeNode, directory: pathlib.Path, has_schemas: bool) -> None:
    registry, ids = f"http://127.0.0.1:{free_port()}", collections.defaultdict(list)
    settings = in_directory(directory) | {"schema.registry.listeners": registry, "remote.log.backup.interval.ms": NEVER_MS}

    def register(context: str) -> None:
        name = f"s{len(ids[context])}"
        body = {"schema": f'{{"type": "fixed", "name": "{name}", "size": 1}}'}
        ids[context].append(requests.post(f"{registry}/subjects/{context}{name}/versions", json=body, timeout=TIMEOUT_S).json()["id"])

    def lose(node: Node) -> None:
        dohle("cluster", "flush", "--bootstrap-server", node.address)
        register("")
        register(":.newer:")
        node.kill()

    old = make_node("old", **settings).start()
    if has_schemas:
        register("")
    lose(old)
    (first,) = directory.glob("backup/metadata/*")
    for name, options in [("second", []), *((name, ["--from-cluster", first.name]) for name in ("third", "fourth"))]:
        # Brokers delete the plans of other clusters after a month.
        for plan in sorted(directory.glob("backup/restores/*"), key=lambda path: path.stat().st_mtime)[:-1]:
            plan.unlink()
        new = make_node(name, **settings)
        restore(new, "--execute", "--accept", "running", *options)
        lose(new.start())
    assert ids[":.newer:"] == [1, 100_001, 200_001, 300_001] and ids[""] == sorted(set(ids[""]))


def test_an_unknown_retention_needs_consent_before_any_record_has_expired(make_node: MakeNode, directory: pathlib.Path) -> None:
    old = make_node("old", **in_directory(directory), log_retention_ms=-1).start()
    dohle("topics", "--bootstrap-server", old.address, "--create", "--topic", "archive", "--config", "remote.storage.enable=true")
    producer = Partition(old.address, "archive").producer()
    producer.produce("archive", "7")
    assert producer.flush(TIMEOUT_S) == 0
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    old.kill()
    # The reports of 0.3.0 have no defaults.
    shutil.rmtree(directory / "backup/progress")
    new, forever = make_node("new", **in_directory(directory)), ["--set", "log.retention.ms=-1"]
    for options, limit in [([], "retention.ms=604800000"), ([*forever, "--set", "log.retention.bytes=9000000"], "retention.bytes=9000000")]:
        refused = restore(new, "--execute", *options, check=False)
        assert f"archive-0 (later, by {limit})" in refused.stdout and "--accept retention" in refused.stderr and not new.data.exists()
    restore(new, *forever)
    restore(new, "--execute", "--accept", "retention")


@pytest.mark.parametrize(
    ("entity", "setting"),
    [("--topic events", "retention.ms=-1"), ("--topic events", "cleanup.policy=delete"), ("--broker-defaults", "log.retention.bytes=-1")],
)
def test_a_change_of_retention_is_backed_up_at_once(make_node: MakeNode, directory: pathlib.Path, entity: str, setting: str) -> None:
    old, new = (make_node(name, **in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}) for name in ("old", "new"))
    Partition(old.start().address, "events").create(retention_ms=1000, cleanup_policy="compact")
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    dohle("configs", "--bootstrap-server", old.address, *entity.split(), "--alter", "--add-config", setting)
    record = re.compile(setting.replace("=", ".").encode(), re.DOTALL)
    wait(
        "it is backed up",
        lambda: any(record.search(pathlib.Path(name).read_bytes()) for name in files(*directory.glob("backup/metadata/*"))),
    )
    old.kill()
    restore(new, "--execute", "--accept", "running")
    assert setting in dohle("configs", "--bootstrap-server", new.start().address, *entity.split(), "--describe").stdout


@pytest.mark.parametrize("is_backed_up", [True, False])
def test_a_topic_that_has_just_become_tiered_is_restored_or_keeps_its_objects(
    make_node: MakeNode, directory: pathlib.Path, is_backed_up: bool
) -> None:
    old = make_node("old", **in_directory(directory) | {"remote.log.backup.interval.ms": NEVER_MS}).start()
    events = Partition(old.address, "events").create(segment_ms=NEVER_MS, remote_storage_enable="false")
    dohle("cluster", "flush", "--bootstrap-server", old.address)
    earlier = shutil.copytree(directory / "backup", directory.parent / "earlier")
    events.alter(remote_storage_enable="true")
    fill(events, 0, 11)
    new = make_node("new", **in_directory(directory))
    wait("it is backed up", lambda: "events-0 " in restore(new, check=False).stdout)
    old.kill()
    objects = list(directory.glob("topics/*/0/*.log"))
    if not is_backed_up:
        shutil.rmtree(directory / "backup")
        earlier.rename(directory / "backup")
    assert ("start empty: events" in restore(new, "--execute", "--accept", "running").stdout) != is_backed_up
    events = Partition(new.start().address, "events")
    events.alter(remote_storage_enable="true")
    fill(events, 100, 11)
    wait_for_sweep(new, directory)
    assert events.read() == [*range(10 if is_backed_up else 0), *range(100, 111)]
    assert objects and all(path.exists() for path in objects)
