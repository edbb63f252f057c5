"""Large batches under `flush.policy=commit`, which bypass the page cache: power cuts, kills, a full disk, and other file systems."""

import os
import pathlib
import random
import subprocess
import urllib.request
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from harness.kafka import tool
from harness.load import QUICK_EOF
from harness.node import Node, dohle, free_port
from harness.power import CAN_BE_CUT, PowerCutDisk

TOPIC = "large"
MIB = 1 << 20

needs_root = pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a file system needs root")
MakeNode = Callable[..., Node]


@pytest.fixture
def disk(tmp_path: pathlib.Path) -> Iterator[PowerCutDisk]:
    made = PowerCutDisk(tmp_path / "disk").mount()
    yield made
    made.kill()


def start(make_node: MakeNode, data: pathlib.Path | None = None, **settings: object) -> Node:
    node = make_node(metrics_listener=f"127.0.0.1:{free_port()}", **settings)
    node.data = data or node.data
    node.start()
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", TOPIC, "--partitions", "1")
    return node


def direct_bytes(node: Node) -> int:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{node.settings['metrics_listener']}/metrics", timeout=30) as page:
        lines = page.read().decode().splitlines()
    return next(int(line.split()[-1]) for line in lines if line.startswith("dohle_direct_write_bytes_total"))


class Writer:
    """Sends each record as a batch of its own, most of them large, and keeps those that are acknowledged."""

    def __init__(self, node: Node, seed: int = 0) -> None:
        self.producer = Producer({
            "bootstrap.servers": node.address, "acks": "all", "retries": 0, "batch.num.messages": 1, "linger.ms": 0, "log_level": 0,
        })  # fmt: skip
        self.random = random.Random(seed)
        self.acknowledged: dict[int, bytes] = {}
        self.errors: list[KafkaError] = []

    def delivered(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.errors.append(error)
        else:
            self.acknowledged[message.offset()] = message.value()

    def send(self, count: int) -> None:
        for number in range(count):
            size = self.random.randint(1, 5000) if number % 4 == 3 else self.random.randint(300_000, 900_000)
            self.producer.produce(TOPIC, self.random.randbytes(size), partition=0, on_delivery=self.delivered)

    def write(self, count: int) -> dict[int, bytes]:
        self.send(count)
        assert self.producer.flush(60) == 0
        return self.acknowledged


def read(node: Node) -> dict[int, bytes]:
    consumer = Consumer({"bootstrap.servers": node.address, "group.id": "unused", "check.crcs": True, **QUICK_EOF})
    consumer.assign([TopicPartition(TOPIC, 0, 0)])
    values = {}
    while (message := consumer.poll(30)) is not None and not message.error():
        values[message.offset()] = message.value()
    assert message is not None and message.error().code() == KafkaError._PARTITION_EOF, message and message.error()
    consumer.close()
    return values


def missing(node: Node, acknowledged: dict[int, bytes]) -> list[int]:
    found = read(node)
    return [offset for offset, value in acknowledged.items() if found.get(offset) != value]


@pytest.mark.long
@needs_root
@pytest.mark.parametrize("loses_power", [True, False], ids=["power cut", "kill"])
def test_nothing_acknowledged_is_lost(disk: PowerCutDisk, make_node: MakeNode, loses_power: bool) -> None:
    node = start(make_node, disk.mount_point / "data")
    acknowledged: dict[int, bytes] = {}
    for cycle in range(4):
        writer = Writer(node, cycle)
        writer.write(2)
        assert direct_bytes(node) > 0
        writer.send(24)
        while len(writer.acknowledged) < 3 + 2 * cycle:
            assert writer.producer.poll(30) and not writer.errors, writer.errors
        acknowledged |= writer.acknowledged
        if loses_power:
            disk.cut()
        node.kill()
        writer.producer.purge()
        disk.remount()
        node.start()
        assert missing(node, acknowledged) == [], node.log()
    assert "is corrupt" not in node.log()
    node.kill()


def test_kafkas_tool_reads_the_open_segment(make_node: MakeNode) -> None:
    node = start(make_node)
    acknowledged = Writer(node).write(12)
    assert len(acknowledged) == 12 and missing(node, acknowledged) == []
    assert direct_bytes(node) > 0.9 * sum(map(len, acknowledged.values()))
    dumped = tool("DumpLogSegments", "--files", str(node.data / f"{TOPIC}-0" / f"{0:020}.log")).stdout
    assert dumped.count("isvalid: true") == 12 and "invalid" not in dumped, dumped


def test_a_segment_of_one_large_batch_keeps_its_empty_index(make_node: MakeNode) -> None:
    node = start(make_node)
    acknowledged = Writer(node).write(1)
    assert node.stop() == 0
    node.start()
    assert len(acknowledged) == 1 and missing(node, acknowledged) == []
    assert "rebuilding the indexes" not in node.log()


def test_a_clean_stop_under_load_needs_no_recovery(make_node: MakeNode) -> None:
    node = start(make_node)
    writer = Writer(node)
    writer.send(24)
    assert writer.producer.poll(30)
    assert node.stop() == 0
    writer.producer.poll(0)
    writer.producer.purge()
    node.start()
    assert missing(node, writer.acknowledged) == []
    assert "truncated" not in node.log() and "corrupt" not in node.log()


@pytest.mark.parametrize("settings", [{"log_direct_write_buffer_bytes": 0}, {"log_flush_policy": "os"}], ids=["setting", "policy"])
def test_the_setting_and_another_policy_turn_them_off(make_node: MakeNode, settings: dict[str, object]) -> None:
    node = start(make_node, **settings)
    assert len(Writer(node).write(4)) == 4
    assert direct_bytes(node) == 0


def test_records_acknowledged_after_a_change_of_policy_survive_a_kill(make_node: MakeNode) -> None:
    node = start(make_node)
    writer = Writer(node)
    writer.write(4)
    writer.send(12)
    change = ("--alter", "--entity-type", "topics", "--entity-name", TOPIC, "--add-config", "flush.policy=os")
    dohle("configs", "--bootstrap-server", node.address, *change)
    acknowledged = writer.write(8)
    node.restart_after_kill()
    assert len(acknowledged) == 24 and missing(node, acknowledged) == []


@pytest.mark.long
@needs_root
def test_a_full_disk_rejects_them_and_recovers(disk: PowerCutDisk, make_node: MakeNode) -> None:
    node = start(make_node, disk.mount_point / "data")
    writer = Writer(node)
    writer.write(4)
    filler = disk.fill()
    writer.write(12)
    assert {error.code() for error in writer.errors} == {KafkaError.KAFKA_STORAGE_ERROR}
    assert missing(node, writer.acknowledged) == []
    filler.unlink()
    again = Producer({"bootstrap.servers": node.address, "log_level": 0})
    again.produce(TOPIC, os.urandom(MIB // 2), partition=0, on_delivery=writer.delivered)
    before = len(writer.acknowledged)
    assert again.flush(60) == 0 and len(writer.acknowledged) == before + 1
    node.restart_after_kill()
    assert missing(node, writer.acknowledged) == []
    assert "offline" not in node.log()
    node.kill()


@pytest.mark.long
@needs_root
def test_a_file_system_without_direct_io_gets_buffered_writes(tmp_path: pathlib.Path, make_node: MakeNode) -> None:
    mount_point = tmp_path / "ramfs"
    mount_point.mkdir()
    subprocess.run(["mount", "-t", "ramfs", "ramfs", mount_point], check=True)
    try:
        node = start(make_node, mount_point / "data")
        acknowledged = Writer(node).write(8)
        assert len(acknowledged) == 8 and missing(node, acknowledged) == []
        assert direct_bytes(node) == 0
        assert node.log().count("direct writes are not supported") == 1
        node.kill()
    finally:
        subprocess.run(["umount", "--lazy", mount_point], check=True)


@pytest.mark.long
@needs_root
def test_ext4_that_journals_data_gets_buffered_writes(disk: PowerCutDisk, make_node: MakeNode) -> None:
    """It accepts `O_DIRECT`, and ignores it. Needs Linux 6.1."""
    disk.unmount()
    subprocess.run(["tune2fs", "-o", "journal_data", disk.image], check=True, stdout=subprocess.DEVNULL)
    node = start(make_node, disk.mount().mount_point / "data")
    acknowledged = Writer(node).write(8)
    assert len(acknowledged) == 8 and missing(node, acknowledged) == []
    assert direct_bytes(node) == 0 and node.log().count("direct writes are not supported") == 1
    node.kill()
