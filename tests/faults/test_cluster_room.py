"""Transient faults: one disk or all are full, open files run out, and space is freed. Rows F11 and F18 of docs/internals/faults.md."""

import json
import os
import pathlib
import socket
import time

import pytest

from harness.cluster import DohleCluster
from harness.ledger import read_all
from harness.load import QUIET
from harness.node import Node, dohle
from harness.power import CAN_BE_CUT, PowerCutDisk
from harness.stand import Stand

from confluent_kafka import Producer

SMALL_DISK_BYTES = 160 << 20
CHECKPOINT_MS = 500


@pytest.fixture
def rounds(request):
    """At least two: a disk that is full again must be reported again."""
    return range(max(2, request.config.getoption("--rounds")))


def produce(address, topic, count, size=100_000):
    """Returns how many records were taken."""
    taken = []
    producer = Producer({"bootstrap.servers": address, "message.timeout.ms": 20_000, **QUIET})
    for _ in range(count):
        producer.produce(topic, os.urandom(size), on_delivery=lambda error, _: error or taken.append(1))
        producer.poll(0)
    producer.flush(30)
    return len(taken)


def holds_deleted_files(member):
    """Their room is not free, whatever the directory shows."""
    for descriptor in pathlib.Path(f"/proc/{member.pid}/fd").iterdir():
        try:
            if os.readlink(descriptor).endswith(".log (deleted)"):
                return True
        except OSError:
            pass
    return any("kept-0" in path.name for path in member.data.iterdir())


@pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a loop device needs root")
def test_f11_all_disks_are_full_for_longer_than_a_checkpoint(tmp_path, own, rounds):
    """Nobody takes records, what is there is read, and all go on by themselves when there is room, also one that is started meanwhile."""
    cluster = DohleCluster(tmp_path / "cluster", log_flush_offset_checkpoint_interval_ms=CHECKPOINT_MS)
    disks = {}
    for number, member in cluster.members.items():
        disks[number] = own(PowerCutDisk(tmp_path / f"disk{number}", SMALL_DISK_BYTES).mount())
        member.data = disks[number].mount_point / "data"
        cluster.write_properties(member)
    stand = Stand(own(cluster).start())
    for _ in rounds:
        before = {number: len(member.said()) for number, member in cluster.members.items()}
        fillers = [disk.fill() for disk in disks.values()]

        def refusing():
            return [number for number, member in cluster.members.items() if "rejects writes" in member.said()[before[number] :]]

        # With one left in sync nothing is written any more, so that one need not notice.
        cluster.wait("two say so", lambda: len(refusing()) > 1, 60)
        time.sleep(3 * CHECKPOINT_MS / 1000)
        assert read_all(cluster.bootstrap, stand.topic, stand.count)
        # It is ready now if it was the last to write to its disk, and not the filler; otherwise when there is room.
        cluster.members[2].kill()
        cluster.members[2].start(wait=False)
        for filler in fillers:
            filler.unlink()
        cluster.members[2].wait_until_ready()
        stand.flow(timeout_s=90)
    assert all(member.runs for member in cluster.members.values()), cluster.logs()
    stand.judge()


@pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a loop device needs root")
def test_f11_a_topic_is_deleted_to_make_room(tmp_path, own):
    """Its room is there at once, whatever `file.delete.delay.ms` says."""
    disk = own(PowerCutDisk(tmp_path / "disk", SMALL_DISK_BYTES).mount())
    node = own(Node(tmp_path / "node"))
    node.data = disk.mount_point / "data"
    node.start()
    for topic in ("large", "small"):
        dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", topic)
    assert produce(node.address, "large", 400) == 400
    disk.fill()
    dohle("topics", "--bootstrap-server", node.address, "--delete", "--topic", "large")
    assert produce(node.address, "small", 100) == 100


def test_f18_connections_are_leaked_until_no_file_can_be_opened(tmp_path, own):
    """Segments end meanwhile; afterwards everything is as before."""
    node = own(Node(tmp_path, log_segment_bytes=1 << 20)).start(wrapper=["prlimit", "--nofile=256:256"])
    for topic in ("a", "b"):
        dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", topic)
    assert produce(node.address, "a", 5) == 5
    leaked = []
    try:
        for _ in range(300):
            leaked.append(socket.create_connection(("127.0.0.1", node.port), 0.3))
    except OSError:
        pass
    producer = Producer({"bootstrap.servers": node.address, "message.timeout.ms": 3000, **QUIET})
    for _ in range(30):
        producer.produce("a", os.urandom(100_000))
    producer.flush(5)
    for connection in leaked:
        connection.close()
    assert [produce(node.address, topic, 30) for topic in ("a", "b")] == [30, 30], node.log()


def test_what_was_deleted_or_moved_while_a_node_was_down_leaves_its_disk(tmp_path, own):
    """And what nobody can vouch for stays."""
    # librdkafka asks for each topic that it knew when a broker is back, and would have it created again.
    cluster = own(DohleCluster(tmp_path, log_segment_delete_delay_ms=0, auto_create_topics_enable="false")).start()
    for topic in ("deleted", "again", "moved", "kept"):
        cluster.create(topic)
        assert produce(cluster.bootstrap, topic, 3) == 3
    away = cluster.members[3]
    assert away.stop() == 0
    via = cluster.members[1].address
    for topic in ("deleted", "again"):
        dohle("topics", "--bootstrap-server", via, "--delete", "--topic", topic)
    dohle("topics", "--bootstrap-server", via, "--create", "--topic", "again", "--replication-factor", "2")
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": [1, 2]}]}))
    dohle("reassign-partitions", "--bootstrap-server", via, "--execute", "--reassignment-json-file", plan)
    cluster.wait("it has moved", lambda: set(cluster.partitions("moved", [1])[0].replicas) == {1, 2})
    brought_along = away.data / "brought-0"
    brought_along.mkdir()
    (brought_along / "00000000000000000000.log").touch()
    away.start()

    def logs():
        return sorted(path.name for path in away.data.iterdir() if path.name.split("-")[0] in ("deleted", "again", "moved", "kept", "brought"))

    cluster.wait("only what belongs there is there", lambda: logs() == ["brought-0", "kept-0"])
    # Its leader has just proposed the node that is back as in sync.
    cluster.wait_in_sync("kept")
    dohle("topics", "--bootstrap-server", via, "--delete", "--topic", "kept")
    cluster.wait("no deleted file is open", lambda: not any(holds_deleted_files(member) for member in cluster.members.values()))
