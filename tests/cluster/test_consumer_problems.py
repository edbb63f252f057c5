"""`dohle status` and `dohle explain` name the client that makes a group rebalance or fall behind, and blame nobody in harmless cases.

Most findings take half a minute to appear, so all cases are staged together. Each has its own group, and a topic of the same name."""

import contextlib
import json
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import requests
from confluent_kafka import Consumer, Message, Producer, TopicPartition

from harness.cluster import DohleCluster
from harness.consumer_thread import ConsumerThread, Handler
from harness.guarded import BOB, PLAIN, GuardedNode
from harness.kafka import SCRIPT
from harness.load import QUIET, Load
from harness.node import dohle
from harness.polling import poll
from harness.ports import free_port
from harness.streams_member import StreamsMember
from harness.timings import STABLE_LEADERS

TIMEOUT_S = 150
CRASHING_CONSUMER = Path(__file__).with_name("programs") / "crashing_consumer.py"
MODERN_TYPES = ("consumer", "share", "streams")
SETTINGS = {
    **STABLE_LEADERS,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "group.min.session.timeout.ms": 1000,
    "log.retention.check.interval.ms": 500,
    "log.initial.task.delay.ms": 0,
    **{f"group.{kind}.min.session.timeout.ms": 1000 for kind in MODERN_TYPES},
}
SHORT_POLL_INTERVAL = {"session_timeout_ms": 3000, "max_poll_interval_ms": 3000}
HOSTILE_ID = "evil\x1b[2J\nforged line"

Json = dict[str, Any]


class Stage(DohleCluster):
    """Three nodes, and the clients of the cases."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, **SETTINGS)
        # All cases create their topics at once, and their requests wait in line on one connection.
        self.socket_timeout_ms = TIMEOUT_S * 1000
        self.metrics_addresses = [f"127.0.0.1:{free_port()}" for _ in self.members]
        for member, address in zip(self.members.values(), self.metrics_addresses, strict=True):
            self.write_properties(member, metrics_listener=address)
        self.cleanup = contextlib.ExitStack()
        self.cases: dict[str, Future[Any]] = {}
        self.coordinator = self.members[1]

    def open(self) -> None:
        self.start()
        self.create("first")
        self.tool("consumer-groups", "--reset-offsets", "--group", "first", "--topic", "first", "--to-earliest", "--execute")
        self.coordinator = self.leader("__consumer_offsets")

    def tool(self, *words: str) -> str:
        return dohle(words[0], "--bootstrap-server", self.bootstrap, *words[1:], check=words[0] not in ("status", "explain")).stdout

    def topic(self, name: str, partitions: int = 1, per_second: int = 0, **config: object) -> None:
        """Its leader is not the groups' coordinator, which therefore has to ask another node."""
        replicas = sorted(self.members, key=lambda number: number == self.coordinator.id)
        self.create(name, assignment=[replicas] * partitions, **config)
        if per_second:
            load = Load(self.bootstrap)
            load.begin([name], partitions, per_second)
            self.cleanup.callback(load.abandon)

    def fill(self, topic: str, count: int) -> None:
        load = Load(self.bootstrap)
        load.write_all([topic], 1, count)

    def consume(self, group: str, handle: Handler = lambda *_: None, **settings: object) -> ConsumerThread:
        application = ConsumerThread(self.bootstrap, group, group, handle, **settings)
        self.cleanup.callback(application.stop)
        return application

    def commit(self, group: str, offset: int) -> None:
        with contextlib.closing(Consumer({"bootstrap.servers": self.bootstrap, "group.id": group, **QUIET})) as consumer:
            consumer.commit(offsets=[TopicPartition(group, 0, offset)], asynchronous=False)

    def shorten_session(self, group: str, group_type: str) -> None:
        self.tool("configs", "--alter", "--group", group, "--add-config", f"{group_type}.session.timeout.ms=2000")

    def explain(self, group: str) -> Json:
        return json.loads(self.tool("explain", "group", group, "--format", "json"))

    def until(self, group: str, what: str, find: Callable[[Json], Any]) -> Any:
        """Polls the explanation of the group."""
        return poll(what, lambda: find(self.explain(group)), TIMEOUT_S, pause_s=1, explain=lambda: self.tool("explain", "group", group))

    def finding(self, group: str, kind: str) -> str:
        """Waits for the finding, and returns its reason."""
        return self.until(group, f"{group} has the finding {kind}", lambda explained: reasons(explained, kind))[0]

    def event(self, group: str, kind: str) -> Json:
        return self.until(group, f"{group} has the event {kind}", lambda explained: events(explained, kind))[0]

    def metric(self, name: str, group: str) -> float:
        """Exactly one node must report it."""
        pages = "".join(requests.get(f"http://{address}/metrics", timeout=TIMEOUT_S).text for address in self.metrics_addresses)
        (value,) = re.findall(rf'(?m)^{name}{{group="{group}"}} (\S+)$', pages)
        return float(value)

    def staged(self, name: str) -> Any:
        """Waits until the case is set up, and returns its result."""
        return self.cases[name].result(TIMEOUT_S)


def reasons(report: Json, kind: str) -> list[str]:
    return [case["reason"] for finding in report["findings"] if finding["kind"] == kind for case in finding["first"]]


def events(explained: Json, kind: str) -> list[Json]:
    return [event for event in explained["timeline"] if event["kind"] == kind]


def blame(report: Json) -> list[Json]:
    """The findings about groups, and the past ones in a timeline. That a group has no members is a notice which blames nobody."""
    entries = report["findings"] + report.get("timeline", [])
    return [entry for entry in entries if entry["kind"].startswith("group_") and entry["kind"] != "group_stopped"]


def wait_until_handled(*applications: ConsumerThread) -> None:
    before = [application.handled for application in applications]
    poll("each consumer gets records", lambda: all(it.handled > count for it, count in zip(applications, before, strict=True)), TIMEOUT_S)


Case = Callable[[Stage, str], Any]
CASES: dict[str, Case] = {}


def case(*names: str) -> Callable[[Case], Case]:
    def register(function: Case) -> Case:
        CASES.update(dict.fromkeys(names, function))
        return function

    return register


@pytest.fixture(scope="module")
def stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    stage = Stage(tmp_path_factory.mktemp("consumers"))
    try:
        stage.open()
        with stage.cleanup, ThreadPoolExecutor(len(CASES)) as pool:
            stage.cases = {name: pool.submit(function, stage, name) for name, function in CASES.items()}
            yield stage
    finally:
        stage.kill()


@case("tardy-classic", "tardy-consumer")
def exceed_the_poll_interval(stage: Stage, group: str) -> None:
    stage.topic(group, partitions=2, per_second=4)
    protocol = group.removeprefix("tardy-")
    stage.consume(group, client_id="quick", group_protocol=protocol)
    stage.consume(group, lambda it, _: it.work(5), client_id="tardy", group_protocol=protocol, **SHORT_POLL_INTERVAL)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_member_that_exceeds_its_poll_interval_is_named_in_the_finding_the_timeline_and_the_log(stage: Stage, protocol: str) -> None:
    group = f"tardy-{protocol}"
    stage.staged(group)
    reason = stage.finding(group, "group_rebalancing")
    assert reason.startswith('client "tardy" at 127.0.0.1 probably exceeded max.poll.interval.ms=3000'), reason
    explained = stage.explain(group)
    assert len(reasons(explained, "group_rebalancing")) == 1
    assert {(event["client_id"], event["host"]) for event in events(explained, "rebalance_poll_interval_exceeded")} == {
        ("tardy", "127.0.0.1")
    }
    line = rf'client "tardy" at 127.0.0.1 .* group="{group}" protocol={protocol} cause=poll_interval_exceeded member="\S+"'
    assert re.search(line, stage.coordinator.said())


@case("tardy-java")
def block_the_java_consumer(stage: Stage, group: str) -> None:
    """It prints each record into a pipe that nobody reads."""
    stage.topic(group)
    stage.fill(group, 3000)
    config = stage.folder / "java.properties"
    config.write_text("client.id=java-app\nmax.poll.interval.ms=5000\nheartbeat.interval.ms=500\n")
    flags = ["--bootstrap-server", stage.bootstrap, "--topic", group, "--group-id", group, "--verbose", "--command-config", config]
    command = [SCRIPT, "tool", "org.apache.kafka.tools.VerifiableConsumer", *flags]
    process = stage.cleanup.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
    stage.cleanup.callback(process.kill)


def test_the_reason_that_a_java_consumer_gives_is_quoted(stage: Stage) -> None:
    stage.staged("tardy-java")
    message = stage.event("tardy-java", "rebalance_poll_interval_exceeded")["message"]
    assert 'client "java-app" at 127.0.0.1 exceeded max.poll.interval.ms=5000 and left (its reason: "consumer poll timeout' in message


@case("hanging")
def hang_beyond_the_poll_interval(stage: Stage, group: str) -> None:
    stage.topic(group)
    stage.fill(group, 1)
    stage.consume(group, lambda it, _: it.work(None), client_id=HOSTILE_ID, **SHORT_POLL_INTERVAL)


def test_a_member_that_hangs_for_good_is_told_from_one_that_was_stopped_and_its_id_stays_text(stage: Stage) -> None:
    stage.staged("hanging")
    assert stage.event("hanging", "rebalance_left_but_connected")["client_id"] == HOSTILE_ID
    for text in (stage.tool("explain", "group", "hanging"), stage.coordinator.said()):
        assert "forged line" in text
        assert "\x1b[2J" not in text
        assert "\nforged line" not in text


@case("crashing-classic", "crashing-consumer", "crashing-share")
def crash_again_and_again(stage: Stage, group: str) -> None:
    group_type = group.removeprefix("crashing-")
    stage.topic(group, per_second=4)
    if group_type != "classic":
        stage.shorten_session(group, group_type)
    for _ in range(3):
        subprocess.run([sys.executable, CRASHING_CONSUMER, stage.bootstrap, group_type, group, "fragile"], check=True, timeout=TIMEOUT_S)


@case("crashing-streams")
def crash_a_streams_application(stage: Stage, group: str) -> None:
    stage.topic(group)
    stage.shorten_session(group, "streams")
    for count in range(3):
        member = StreamsMember(stage.coordinator.address, group, group)
        stage.until(group, "the member joins", lambda explained, count=count: len(events(explained, "rebalance_joined")) > count)
        member.crash()
        stage.until(group, "it is removed", lambda explained, count=count: len(events(explained, "rebalance_session_expired")) > count)


@pytest.mark.parametrize("group_type", ["classic", *MODERN_TYPES])
def test_a_crash_loop_is_named_in_every_type_of_group(stage: Stage, group_type: str) -> None:
    group = f"crashing-{group_type}"
    stage.staged(group)
    client = "" if group_type == "streams" else "fragile"
    reason = stage.finding(group, "group_rebalancing")
    assert reason.startswith(f'client "{client}" at 127.0.0.1 keeps crashing, 3 times'), reason
    expired = stage.until(group, "all three are removed", lambda explained: events(explained, "rebalance_session_expired")[2:])
    assert "its session expired after 2000 ms without a heartbeat" in expired[0]["message"]
    assert stage.times_logged(f'group="{group}" protocol={group_type} cause=session_expired') == 3


@case("crashing-fast")
def crash_before_any_session_expires(stage: Stage, group: str) -> None:
    """The first crash makes the group wait for a session of five minutes, so that the later members never get an assignment."""
    stage.topic(group)
    command = [sys.executable, CRASHING_CONSUMER, stage.bootstrap, "classic", group, "fragile", "300000"]
    for count in range(3):
        with subprocess.Popen(command) as process:
            try:
                stage.until(group, "the member joins", lambda explained, count=count: len(events(explained, "rebalance_joined")) > count)
            finally:
                process.kill()
        stage.until(group, "it is gone", lambda explained, count=count: len(events(explained, "rebalance_connection_closed")) > count)


def test_a_crash_loop_is_named_before_a_session_expires(stage: Stage) -> None:
    stage.staged("crashing-fast")
    assert stage.finding("crashing-fast", "group_rebalancing").startswith('client "fragile" at 127.0.0.1 keeps crashing, 3 times')
    assert not events(stage.explain("crashing-fast"), "rebalance_session_expired")


def test_a_member_that_reconnects_has_not_crashed(stage: Stage) -> None:
    group = "reconnecting"
    stage.topic(group)
    with contextlib.closing(StreamsMember(stage.coordinator.address, group, group)) as member:
        stage.event(group, "rebalance_joined")
        member.crash()
        stage.event(group, "rebalance_connection_closed")
        member.reconnect()
        assert not events(stage.explain(group), "rebalance_connection_closed")


@case("fickle-classic", "fickle-consumer")
def change_the_subscription(stage: Stage, group: str) -> threading.Event:
    stage.topic(group, per_second=4)
    stage.topic(f"{group}-other")
    settings = {"partition_assignment_strategy": "cooperative-sticky"} if group == "fickle-classic" else {"group_protocol": "consumer"}
    is_named = threading.Event()

    def resubscribe(application: ConsumerThread, _: Message) -> None:
        if not is_named.is_set():
            application.consumer.subscribe([group] + [f"{group}-other"] * (application.handled % 2))
            application.work(1.5)

    stage.consume(group, resubscribe, client_id="fickle", **settings)
    return is_named


@pytest.mark.parametrize("group", ["fickle-classic", "fickle-consumer"])
def test_a_member_that_keeps_changing_its_subscription_is_named(stage: Stage, group: str) -> None:
    is_named = stage.staged(group)
    assert stage.finding(group, "group_rebalancing").startswith('client "fickle" at 127.0.0.1 changed its subscription')
    is_named.set()


@case("stuck")
def hang_on_one_record(stage: Stage, group: str) -> None:
    stage.topic(group, per_second=4)
    stage.consume(group, lambda it, message: it.work(None if message.offset() == 7 else 0), client_id="choking")


def test_a_member_that_is_stuck_is_named_with_its_offset_and_the_lag_is_shown_in_seconds(stage: Stage) -> None:
    stage.staged("stuck")
    assert stage.finding("stuck", "group_stuck").startswith('client "choking" at 127.0.0.1 has been stuck at offset 7 of stuck-0 for ')
    explained = stage.explain("stuck")
    (summary,), (partition,) = explained["tables"]["group"], explained["tables"]["partitions"]
    assert (summary["trend"], partition["offset"], partition["client_id"]) == ("grows", 7, "choking")
    assert 30_000 <= summary["lag_ms"] <= 1000 * stage.metric("dohle_group_lag_seconds", "stuck") < 1000 * 10 * TIMEOUT_S
    assert stage.metric("dohle_group_lag_records", "stuck") >= summary["lag"] > 0
    assert stage.metric("dohle_group_active", "stuck") == 1


@case("paused")
def pause_the_partition(stage: Stage, group: str) -> None:
    stage.topic(group, per_second=4)
    stage.consume(group, lambda it, _: it.consumer.pause(it.consumer.assignment()), client_id="resting")


def test_a_member_that_does_not_fetch_is_named(stage: Stage) -> None:
    stage.staged("paused")
    assert stage.finding("paused", "group_not_fetching").startswith('client "resting" at 127.0.0.1 has stopped fetching')


@case("uncommitted", "never-committed")
def read_without_committing(stage: Stage, group: str) -> None:
    stage.topic(group, per_second=4)
    if group == "uncommitted":
        stage.commit(group, 0)
    stage.consume(group, client_id="forgetful", enable_auto_commit=False)


@pytest.mark.parametrize(("group", "kind"), [("uncommitted", "group_not_committing"), ("never-committed", "group_never_commits")])
def test_a_member_that_fetches_without_committing_is_named(stage: Stage, group: str, kind: str) -> None:
    stage.staged(group)
    assert stage.finding(group, kind).startswith('client "forgetful" at 127.0.0.1 ')


@case("slow")
def read_more_slowly_than_is_written(stage: Stage, group: str) -> None:
    stage.topic(group, per_second=20)
    stage.consume(group, lambda it, _: it.work(1), client_id="plodding")


def test_a_lag_that_grows_is_reported_with_the_member(stage: Stage) -> None:
    stage.staged("slow")
    assert 'behind in slow-0, which client "plodding" at 127.0.0.1 reads, and that has grown by' in stage.finding("slow", "group_lag_grows")


@case("crowded")
def start_more_members_than_partitions(stage: Stage, group: str) -> None:
    stage.topic(group)
    for _ in range(3):
        stage.consume(group)


def test_members_without_a_partition_are_counted(stage: Stage) -> None:
    stage.staged("crowded")
    assert stage.finding("crowded", "group_idle_members") == "2 of its 3 members have no partition"


@case("blocked")
def leave_a_transaction_open(stage: Stage, group: str) -> Producer:
    stage.topic(group)
    stage.fill(group, 5)
    settings = {"bootstrap.servers": stage.bootstrap, "transactional.id": "payments-7", "transaction.timeout.ms": 900_000, **QUIET}
    producer = Producer(settings)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(group, b"open")
    assert producer.flush(TIMEOUT_S) == 0
    stage.fill(group, 5)
    stage.consume(group, isolation_level="read_committed")
    return producer


def test_the_transaction_that_blocks_a_group_is_named_also_after_it_has_ended(stage: Stage) -> None:
    producer = stage.staged("blocked")
    reason = stage.finding("blocked", "group_blocked")
    assert re.fullmatch(r"waits at offset 5 of blocked-0 for a transaction of producer \d+, .*, with transactional.id payments-7", reason)
    producer.commit_transaction(TIMEOUT_S)
    stage.event("blocked", "group_blocked_ended")
    explained = stage.explain("blocked")
    assert [entry["kind"] for entry in blame(explained)] == ["group_blocked", "group_blocked_ended"]


@case("expiring")
def stay_away_until_retention_is_near(stage: Stage, group: str) -> None:
    """The records are 50 minutes old when they arrive, and are kept for 60."""
    stage.topic(group, retention_ms=3_600_000)
    producer = Producer({"bootstrap.servers": stage.bootstrap, "enable.idempotence": True, **QUIET})
    for _ in range(100):
        producer.produce(group, b"old", timestamp=int(time.time() - 3000) * 1000)
    assert producer.flush(TIMEOUT_S) == 0
    stage.commit(group, 40)


def test_retention_is_announced_before_it_overtakes_a_group_and_the_missed_records_are_counted_after(stage: Stage) -> None:
    stage.staged("expiring")
    reason = stage.finding("expiring", "group_near_retention")
    deletion = r"retention can delete the record at its offset 40 in \d+min; its timestamp was 50min old when it arrived"
    assert re.fullmatch(rf"is \d+(s|min) behind in expiring-0, and {deletion}", reason)
    left, lag = (stage.metric(f"dohle_group_{name}_seconds", "expiring") for name in ("retention_left", "lag"))
    assert 0 < left <= 600
    assert left + lag == pytest.approx(600, abs=60)
    assert stage.metric("dohle_group_missed_records", "expiring") == 0

    stage.tool("configs", "--alter", "--topic", "expiring", "--add-config", "retention.ms=1800000")
    assert stage.finding("expiring", "group_missed_records").startswith("missed 60 records of expiring")
    assert stage.metric("dohle_group_missed_records", "expiring") == 60
    stage.fill("expiring", 5)
    application = stage.consume("expiring")
    stage.until("expiring", "the group catches up", lambda explained: explained["tables"]["group"][0]["lag"] == 0)
    assert application.handled == 5
    assert stage.explain("expiring")["tables"]["group"][0]["missed_records"] == 60


@case("reset")
def reset_to_the_latest_offset(stage: Stage, group: str) -> None:
    stage.topic(group)
    stage.fill(group, 100)
    stage.commit(group, 10)
    stage.admin().delete_records([TopicPartition(group, 0, 70)])[TopicPartition(group, 0, 70)].result(TIMEOUT_S)
    application = stage.consume(group, client_id="jumping", auto_offset_reset="latest")
    poll("the consumer reads new records", lambda: stage.fill(group, 1) or application.handled, TIMEOUT_S, pause_s=1)


def test_records_that_a_reset_skips_are_told_from_deleted_ones(stage: Stage) -> None:
    stage.staged("reset")
    pattern = r"missed \d+ records of reset.*: 60 were deleted before it got them, and auto.offset.reset skipped another [3-9]\d"
    stage.until("reset", "the skip is counted", lambda it: re.fullmatch(pattern, "".join(reasons(it, "group_missed_records"))))


def test_status_names_the_culprits_and_fails_only_with_strict(stage: Stage) -> None:
    stage.staged("stuck")
    stage.finding("stuck", "group_stuck")
    status = dohle("status", "--bootstrap-server", stage.bootstrap).stdout
    assert "but some clients are not" in status.splitlines()[0]
    assert 'client "choking" at 127.0.0.1 has been stuck at offset 7' in status
    assert "dohle explain group " in status
    assert dohle("status", "--bootstrap-server", stage.bootstrap, "--strict", check=False).returncode == 1


@case("deployed-classic", "deployed-consumer")
def deploy(stage: Stage, group: str) -> None:
    """Replaces each of four members, which all have one client id and one host."""
    stage.topic(group, partitions=4, per_second=8)
    settings = {"client_id": "app", "group_protocol": group.removeprefix("deployed-")}
    running = [stage.consume(group, **settings) for _ in range(4)]
    wait_until_handled(*running)
    for _ in range(4):
        running.pop(0).stop()
        running.append(stage.consume(group, **settings))
        wait_until_handled(*running)


@case("idle")
def wait_at_the_end_of_a_transactional_topic(stage: Stage, group: str) -> None:
    """The committed offset is that of the transaction's marker, so the lag stays 1."""
    stage.topic(group)
    producer = Producer({"bootstrap.servers": stage.bootstrap, "transactional.id": group, **QUIET})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(group, b"last")
    producer.commit_transaction(TIMEOUT_S)
    stage.consume(group)


@case("nightly")
def run_a_batch_job_repeatedly(stage: Stage, group: str) -> None:
    """Each run works off records of the day before, and ends."""
    stage.topic(group)
    producer = Producer({"bootstrap.servers": stage.bootstrap, "enable.idempotence": True, **QUIET})
    for night in range(5):
        for _ in range(50):
            producer.produce(group, b"old", timestamp=int(time.time() - 86_400) * 1000)
        assert producer.flush(TIMEOUT_S) == 0
        if night < 4:
            job = stage.consume(group, lambda it, _: it.work(0.02), client_id="job")
            poll("the job has read all", lambda job=job: job.handled == 50, TIMEOUT_S)
            job.stop()


@pytest.mark.parametrize("group", ["deployed-classic", "deployed-consumer", "idle", "nightly"])
def test_a_harmless_case_blames_nobody(stage: Stage, group: str) -> None:
    stage.staged(group)

    def after_the_tolerance(explained: Json) -> Json | None:
        samples = explained["lag_samples"]
        return explained if samples and samples[-1]["time_ms"] - samples[0]["time_ms"] > 35_000 else None

    explained = stage.until(group, "the group has been watched for longer than a stall is tolerated", after_the_tolerance)
    assert blame(explained) == []
    assert events(explained, "rebalance_joined")


def test_a_rolling_restart_blames_no_group(tmp_path: Path) -> None:
    stage, groups = Stage(tmp_path), ("classic", "consumer")
    with stage.cleanup:
        stage.cleanup.callback(stage.kill)
        stage.open()
        for group in groups:
            stage.topic(group, partitions=2, per_second=20)
        applications = [stage.consume(group, group_protocol=group) for group in groups for _ in range(2)]
        wait_until_handled(*applications)
        for node in stage.members.values():
            node.stop()
            assert blame(json.loads(stage.tool("status", "--format", "json"))) == []
            node.start()
            for topic in (*groups, "__consumer_offsets"):
                stage.wait_in_sync(topic)
            wait_until_handled(*applications)
            assert [blame(stage.explain(group)) for group in groups] == [[], []]
        assert any("history before that is lost" in gap for gap in stage.explain("classic")["gaps"])


def test_a_user_sees_only_the_groups_and_topics_that_it_may_describe(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    node = GuardedNode(tmp_path).start()
    request.addfinalizer(node.kill)
    producer = Producer({"bootstrap.servers": node.address, **QUIET})
    for topic in ("prices", "payroll"):
        node.tool("topics", "--create", "--topic", topic)
        for _ in range(2):
            producer.produce(topic, b"old", timestamp=int(time.time() - 6 * 86_400) * 1000)
    assert producer.flush(TIMEOUT_S) == 0
    for group, topic in (("shop", "prices"), ("shop", "payroll"), ("secret", "prices")):
        node.tool("consumer-groups", "--reset-offsets", "--group", group, "--topic", topic, "--to-earliest", "--execute")
    node.allow("bob", "--operation", "Describe", "--topic", "prices", "--group", "shop")
    config = tmp_path / "bob.properties"
    config.write_text(
        f"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.type=PEM\nssl.truststore.location={node.authority.path}\n"
        f'sasl.jaas.config={PLAIN} required username="{BOB[0]}" password="{BOB[1]}";\n'
    )

    def as_bob(*words: str) -> Json:
        flags = ("--bootstrap-server", node.sasl, "--command-config", str(config), "--format", "json")
        return json.loads(dohle(*words, *flags, check=False).stdout)

    def warnings() -> list[str]:
        return reasons(json.loads(node.tool("status", "--format", "json").stdout), "group_near_retention")

    poll("the administrator sees all three warnings", lambda: len(warnings()) == 3, TIMEOUT_S)
    for seen in (as_bob("status"), as_bob("explain"), as_bob("explain", "group", "shop")):
        (reason,) = reasons(seen, "group_near_retention")
        assert "prices-0" in reason
        assert not re.search("payroll|secret", json.dumps(seen))
    assert not as_bob("explain", "group", "secret")["known"]
