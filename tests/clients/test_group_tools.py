"""Consumer, share and Streams groups in our tools and in the REST API. Where Apache has the same tool, both must print the same."""

import json
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import requests

from harness.load import create_topic, eventually
from harness.node import BINARY, Node, dohle
from harness.ports import free_port
from harness.resident_tools import Jvm
from harness.rest import wait_until_ready
from harness.streams_member import StreamsMember

CLASSES = {
    "client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
}
VIEWS = ["", "--verbose", "--members", "--members --verbose", "--state", "--state --verbose"]


class Tools:
    """Runs command lines against one node."""

    def __init__(self, node: Node, rest: str) -> None:
        self.node, self.rest = node, rest
        self.jvm = Jvm()
        self.members: list[subprocess.Popen] = []

    def words(self, line: str) -> list[str]:
        name, *arguments = line.split()
        return [name, *([] if name == "dump-log" else ["--bootstrap-server", self.node.address]), *arguments]

    def run(self, line: str, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess:
        return dohle(*self.words(line), stdin=stdin, check=check)

    def rows(self, line: str) -> Any:
        return json.loads(self.run(f"{line} --format json", check=False).stdout or "[]")

    def same(self, line: str, order: Callable[[list[str]], list[str]] = list) -> str:
        """Our output, which must be Apache's. `order` is `sorted` where Apache prints in the order of a hash table."""
        ours = self.run(line).stdout
        if not self.jvm.reusable:
            self.jvm.kill()
            self.jvm = Jvm()
        name, *arguments = self.words(line)
        theirs = self.jvm.run([CLASSES[name], *arguments], None, 180)
        assert order(ours.splitlines()) == order(theirs.stdout.splitlines()), f"{line}\n{theirs.stderr}"
        return ours

    def start(self, line: str) -> subprocess.Popen:
        self.members.append(subprocess.Popen([BINARY, *self.words(line)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        return self.members[-1]

    def fill(self, topic: str, count: int, partitions: int = 1) -> None:
        create_topic(self.node.address, topic, partitions)
        self.run(f"console-producer --topic {topic}", "".join(f"{number}\n" for number in range(count)))

    def v3(self, path: str) -> Any:
        cluster = requests.get(f"{self.rest}/v3/clusters", timeout=60).json()["data"][0]["cluster_id"]
        response = requests.get(f"{self.rest}/v3/clusters/{cluster}/consumer-groups{path}", timeout=60)
        assert response.status_code == 200, response.text
        return response.json()

    def assert_reported(self, group: str, kind: str, lag: int) -> None:
        """In everything that shows all groups."""
        assert [row["type"] for row in self.rows("groups --list") if row["group"] == group] == [kind]
        assert [row["type"] for row in self.v3("")["data"] if row["consumer_group_id"] == group] == [kind.upper()]
        assert self.v3(f"/{group}/lag-summary")["total_lag"] == lag
        assert [(row["type"], row["lag"]) for row in self.rows("status")["groups"]["worst"] if row["group"] == group] == [(kind, lag)]

    def segment(self, topic: str) -> pathlib.Path:
        return next(self.node.data.glob(f"{topic}-0/*.log"))


@pytest.fixture(scope="module")
def tools(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tools]:
    rest = f"http://127.0.0.1:{free_port()}"
    settings = {"offsets_topic_num_partitions": 1, "share_coordinator_state_topic_num_partitions": 1, "rest_listeners": rest}
    own = Tools(Node(tmp_path_factory.mktemp("tools"), group_streams_initial_rebalance_delay_ms=0, **settings), rest)
    try:
        own.node.start()
        wait_until_ready(rest)
        # Creates the internal topic, which a member that does not look for its coordinator would wait for in vain.
        own.run("consumer-groups --describe --group nobody --timeout 60000")
        yield own
    finally:
        for member in own.members:
            member.kill()
            member.wait()
        own.jvm.kill()
        own.node.kill()


def stop(member: subprocess.Popen) -> None:
    member.terminate()
    member.wait(60)


def test_a_consumer_group_is_shown_with_its_epochs_and_targets(tools: Tools) -> None:
    tools.fill("orders", 5, partitions=2)
    line = "console-consumer --topic orders --group billing --from-beginning --consumer-property group.protocol=consumer"
    member = tools.start(f"{line} --consumer-property auto.commit.interval.ms=100")
    eventually(lambda: sum(row["offset"] or 0 for row in tools.rows("consumer-groups --describe --group billing")) == 5)
    eventually(lambda: [row["lag"] for row in tools.rows("consumer-groups --describe --group billing")] == [0, 0])
    for view in VIEWS:
        assert "billing" in tools.same(f"consumer-groups --describe --group billing {view}")
    assert "Consumer" in tools.same("consumer-groups --list --type consumer --state")
    (row,) = tools.rows("consumer-groups --describe --group billing --members")
    assert row["epoch"] > 0 and row["partitions"] == row["target_partitions"] == ["orders-0", "orders-1"]
    assert len(tools.v3(f"/billing/consumers/{row['member_id']}/assignments")["data"]) == 2
    assert "is not a share group" in tools.run("share-groups --delete --group billing").stdout
    stop(member)
    tools.run("consumer-groups --reset-offsets --group billing --all-topics --to-earliest --execute")
    tools.assert_reported("billing", "consumer", 5)
    assert "assignedPartitions" in tools.same(
        f"dump-log --offsets-decoder --skip-record-metadata --files {tools.segment('__consumer_offsets')}"
    )


def test_a_queue_is_consumed_described_reset_and_deleted(tools: Tools) -> None:
    tools.fill("jobs", 10)
    tools.same("configs --alter --group workers --add-config share.auto.offset.reset=earliest")
    assert "earliest" in tools.same("configs --describe --entity-type groups --entity-name workers")
    assert "doesn't exist" in tools.same("configs --describe --group nobody")
    assert "share.auto.offset.reset: earliest" in tools.run("export").stdout
    consume = "console-share-consumer --topic jobs --group workers --formatter-property print.delivery=true"
    consume += " --max-messages 2"
    assert tools.run(f"{consume} --release").stdout == "Delivery:1\t0\nDelivery:1\t1\n"
    assert tools.run(consume).stdout == "Delivery:2\t0\nDelivery:2\t1\n"
    unprintable = tools.run(f"{consume} --value-deserializer LongDeserializer --reject-message-on-error")
    assert unprintable.stdout == "" and unprintable.stderr.count("rejecting this message") == 2
    eventually(lambda: [(row["start_offset"], row["lag"]) for row in tools.rows("share-groups --describe --group workers")] == [(4, 6)])
    tools.assert_reported("workers", "share", 6)
    eventually(lambda: "groups there: workers" in tools.run("waste --sample 0s --idle 1s", check=False).stdout)
    assert "use share-groups" in tools.run("consumer-groups --describe --group workers").stdout

    member = tools.start("console-share-consumer --topic jobs --group workers")
    eventually(lambda: [row["lag"] for row in tools.rows("share-groups --describe --group workers")] == [0])
    for view in VIEWS:
        assert "workers" in tools.same(f"share-groups --describe --group workers {view}")
    assert "Stable" in tools.same("share-groups --list --state")
    assert "workers" in tools.same("groups --list", sorted)
    reset = "share-groups --reset-offsets --group workers --all-topics --to-earliest --execute"
    assert "is not empty" in tools.run(reset, check=False).stdout
    stop(member)
    tools.same(reset)
    assert tools.run(consume).stdout == "Delivery:1\t0\nDelivery:1\t1\n"
    assert tools.run(consume).stdout == "Delivery:1\t2\nDelivery:1\t3\n", "the last run has acquired records that it did not print"
    assert "startOffset" in tools.same(f"dump-log --share-group-state-decoder --files {tools.segment('__share_group_state')}")
    for topic, formatter, field in [
        ("__share_group_state", "ShareGroupState", "stateEpoch"),
        ("__consumer_offsets", "ShareGroup", "topicName"),
    ]:
        line = f"console-consumer --topic {topic} --from-beginning --formatter {formatter}MessageFormatter"
        end = tools.run(f"get-offsets --topic {topic}").stdout.strip().rpartition(":")[2]
        assert field in tools.run(f"{line} --max-messages {end} --timeout-ms 30000").stdout
    assert "use share-groups" in tools.run("consumer-groups --delete --group workers").stdout
    tools.run("share-groups --reset-offsets --group workers --topic jobs --to-offset 7 --execute")
    assert tools.run(consume).stdout == "Delivery:1\t7\nDelivery:1\t8\n"
    assert "Successful" in tools.run("share-groups --delete-offsets --group workers --topic jobs").stdout
    assert "no offset information" in tools.same("share-groups --describe --group workers")
    assert "was successful" in tools.run("share-groups --delete --group workers").stdout
    assert tools.rows("share-groups --list") == []


def test_a_streams_group_is_described_reset_and_deleted_with_its_topics(tools: Tools) -> None:
    tools.fill("words", 7)
    tools.run("consumer-groups --reset-offsets --group counter --topic words --to-offset 3 --execute")
    member = StreamsMember(tools.node.address, "counter", "words")
    try:
        eventually(lambda: [row["active"] for row in tools.rows("streams-groups --describe --group counter --members")] == [["0_0"]])
        for view in VIEWS:
            assert "counter" in tools.same(f"streams-groups --describe --group counter {view}")
        assert "Stable" in tools.same("streams-groups --list --state")
        tools.assert_reported("counter", "streams", 4)
        reset = "streams-groups --reset-offsets --group counter --all-input-topics --to-offset 5 --execute"
        assert "can only be reset if" in tools.run(f"{reset} --delete-all-internal-topics").stdout
        assert "could not be deleted" in tools.run("streams-groups --delete --group counter --delete-all-internal-topics").stdout
    finally:
        member.leave()
    assert member.changelog in tools.run("topics --list").stdout
    tools.same(reset)
    assert [(row["offset"], row["lag"]) for row in tools.rows("streams-groups --describe --group counter")] == [(5, 2)]
    assert "Successful" in tools.run("streams-groups --delete-offsets --group counter --all-input-topics").stdout
    assert tools.run("streams-groups --delete --group counter --delete-all-internal-topics").stdout.count("was successful") == 2
    eventually(lambda: member.changelog not in tools.run("topics --list").stdout)
    assert "words" in tools.run("topics --list").stdout


def test_subscriptions_to_client_metrics(tools: Tools) -> None:
    tools.same("client-metrics --alter --name all --metrics org.apache.kafka.,other. --interval 60000 --match client_id=a.*")
    assert "  interval.ms=60000\n" in tools.same("client-metrics --describe")
    assert "client_id=a.*" in tools.same("configs --describe --entity-type client-metrics")
    assert tools.same("client-metrics --list") == "all\n"
    assert tools.run("client-metrics --alter --name all --interval 1", check=False).returncode == 1
    tools.run("client-metrics --delete --name all")
    assert "doesn't exist" in tools.same("client-metrics --describe --name all")


def test_the_features_of_the_group_protocols_are_listed_and_can_be_upgraded(tools: Tools) -> None:
    levels = {row["feature"]: row["level"] for row in tools.rows("features describe")}
    for feature in ("group.version", "share.version", "streams.version"):
        assert levels[feature] > 0
        assert "can be upgraded" in tools.run(f"features upgrade --feature {feature}={levels[feature]} --dry-run").stdout
