"""Share groups with Apache's console share consumer, `kafka-share-groups` (Java's admin client) and `kafka-dump-log`."""

import json
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewPartitions

from harness.load import create_topic, eventually
from harness.node import dohle
from harness.resident_tools import Jvm
from harness.server import NODES, make_ours

CONSUMER = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
GROUPS = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
DUMP = "org.apache.kafka.tools.DumpLogSegments"
# No second heartbeat comes within a test, unless the broker asks for it.
SLOW_HEARTBEATS = {
    "group_share_heartbeat_interval_ms": 600_000,
    "group_share_max_heartbeat_interval_ms": 600_000,
    "group_share_session_timeout_ms": 900_000,
    "group_share_max_session_timeout_ms": 900_000,
}


class Queues:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.server = make_ours(
            folder,
            offsets_topic_num_partitions=1,
            share_coordinator_state_topic_num_partitions=NODES,
            share_coordinator_snapshot_update_records_per_snapshot=2,
            share_coordinator_state_topic_prune_interval_ms=300,
            **SLOW_HEARTBEATS,
        )
        self.jvm = Jvm()

    def java(self, *command: str) -> str:
        if not self.jvm.reusable:
            self.jvm.kill()
            self.jvm = Jvm()
        done = self.jvm.run(list(command), None, 120)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def groups(self, line: str) -> str:
        return self.java(GROUPS, "--bootstrap-server", self.server.address, "--timeout", "60000", *line.split())

    def consume(self, group: str, topic: str, count: int) -> list[str]:
        """Accepts exactly so many records, and leaves the group."""
        line = f"--group {group} --topic {topic} --max-messages {count} --timeout-ms 90000"
        line += " --command-property share.acquire.mode=record_limit --command-property max.poll.records=1"
        return self.java(CONSUMER, "--bootstrap-server", self.server.address, *line.split()).split()

    def produce(self, topic: str, partition: int, count: int) -> None:
        producer = Producer({"bootstrap.servers": self.server.address})
        for number in range(count):
            producer.produce(topic, f"{partition}.{number}", partition=partition)
        assert producer.flush(60) == 0

    def offsets(self, group: str) -> dict[str, tuple[str, str]]:
        """The start offset and the lag by partition, as Apache's tool prints them."""
        rows = [line.split() for line in self.groups(f"--describe --offsets --group {group}").splitlines()]
        return {row[2]: (row[3], row[4]) for row in rows if row[:1] == [group]}

    def dump(self, topic: str, decoder: str) -> list[dict[str, Any]]:
        """The values of the records, as Apache's decoder reads them."""
        files = ",".join(str(path) for path in self.folder.glob(f"**/{topic}-*/*.log"))
        dumped = self.java(DUMP, decoder, "--files", files)
        assert "Error" not in dumped and "Unknown" not in dumped, dumped
        payloads = [line.partition(" payload: ")[2] for line in dumped.splitlines()]
        return [json.loads(payload)["data"] for payload in payloads if payload.startswith("{")]

    def state_log_is_pruned(self) -> bool:
        line = ["get-offsets", "--bootstrap-server", self.server.address, "--topic", "__share_group_state", "--time", "earliest"]
        return any(not row.endswith(":0") for row in dohle(*line).stdout.split())


@pytest.fixture(scope="module")
def queues(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Queues]:
    own = Queues(tmp_path_factory.mktemp("queues"))
    try:
        own.server.start()
        yield own
    finally:
        own.jvm.kill()
        own.server.kill()


def test_the_first_share_consumer_needs_no_second_heartbeat_interval(queues: Queues, topic: str) -> None:
    create_topic(queues.server.address, topic, 1)
    queues.produce(topic, 0, 2)
    configs = ["configs", "--bootstrap-server", queues.server.address, "--alter", "--group", "first"]
    dohle(*configs, "--add-config", "share.auto.offset.reset=earliest")
    assert queues.consume("first", topic, 2) == ["0.0", "0.1"]


def test_offsets_are_reset_survive_pruning_and_a_crash_and_are_deleted(queues: Queues, topic: str) -> None:
    create_topic(queues.server.address, topic, 1)
    queues.produce(topic, 0, 10)
    queues.groups(f"--reset-offsets --group jobs --topic {topic} --to-earliest --execute")
    assert queues.offsets("jobs") == {"0": ("0", "10")}
    assert queues.consume("jobs", topic, 10) == [f"0.{number}" for number in range(10)]
    eventually(lambda: queues.offsets("jobs") == {"0": ("10", "0")})

    # The policy is `latest`, yet the first records of a new partition are not skipped.
    admin = AdminClient({"bootstrap.servers": queues.server.address})
    admin.create_partitions([NewPartitions(topic, 2)])[topic].result(60)
    eventually(lambda: len(admin.list_topics(topic, timeout=60).topics[topic].partitions) == 2)
    queues.produce(topic, 1, 3)
    assert queues.consume("jobs", topic, 3) == ["1.0", "1.1", "1.2"]
    queues.produce(topic, 1, 4)
    expected = {"0": ("10", "0"), "1": ("3", "4")}
    eventually(lambda: queues.offsets("jobs") == expected)

    eventually(queues.state_log_is_pruned)
    queues.server.restart_after_kill()
    eventually(lambda: queues.offsets("jobs") == expected)
    assert "Empty" in queues.groups("--describe --state --group jobs")
    assert {10, 3} <= {value["startOffset"] for value in queues.dump("__share_group_state", "--share-group-state-decoder")}
    records = queues.dump("__consumer_offsets", "--offsets-decoder")
    assert [0, 1] in [info["partitions"] for value in records for info in value.get("initializedTopics", [])]
    assert [topic] in [value.get("subscribedTopicNames") for value in records]

    assert "Successful" in queues.groups(f"--delete-offsets --group jobs --topic {topic}")
    assert queues.offsets("jobs") == {}
    assert "successful" in queues.groups("--delete --group jobs")
    assert "jobs" not in queues.groups("--list").split()


def test_offsets_are_exported_and_read_from_a_file_as_by_apaches_tool(queues: Queues, tmp_path: pathlib.Path) -> None:
    topic = "planned"
    create_topic(queues.server.address, topic, 1)
    queues.produce(topic, 0, 10)
    ours = ("share-groups", "--bootstrap-server", queues.server.address)
    (tmp_path / "plan.csv").write_text(f"{topic},0,4\n")
    dohle(*ours, "--reset-offsets", "--group", "planned", "--from-file", str(tmp_path / "plan.csv"), "--execute")
    export = "--reset-offsets --group planned --all-topics --to-current --export --dry-run"
    assert dohle(*ours, *export.split()).stdout.split() == queues.groups(export).split() == [f"{topic},0,4"]
