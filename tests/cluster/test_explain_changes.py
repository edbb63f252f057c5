"""`dohle status` and `dohle explain` name who changed what, show a group's whole state, and check the cluster's own settings."""

import contextlib
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.cluster import WAIT_S, DohleCluster
from harness.console import create, produce, with_console
from harness.consumer_thread import ConsumerThread
from harness.guarded import ALICE, BOB, PLAIN, GuardedNode
from harness.load import QUIET
from harness.node import dohle
from harness.polling import poll
from harness.ports import free_port
from harness.timings import STABLE_LEADERS

Json = dict[str, Any]


class Site(GuardedNode):
    """A guarded node with a console. Alice is a super user."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.files = folder
        self.console = ""
        self.settings["super.users"] = "User:ANONYMOUS;User:alice"

    def login(self, user: tuple[str, str]) -> list[str]:
        """The flags of a tool that runs as this user."""
        config = self.files / f"{user[0]}.properties"
        config.write_text(
            f"client.id={user[0]}-tool\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.type=PEM\n"
            f'ssl.truststore.location={self.authority.path}\nsasl.jaas.config={PLAIN} required username="{user[0]}" password="{user[1]}";\n'
        )
        return ["--bootstrap-server", self.sasl, "--command-config", str(config)]

    def report(self, *words: str, user: tuple[str, str] = ALICE) -> Json:
        return report(*words, *self.login(user))

    def events(self, *subject: str, user: tuple[str, str] = ALICE) -> list[str]:
        return [event["message"] for event in self.report("explain", *subject, user=user)["timeline"]]

    def until_group(self, group: str, **expected: object) -> Json:
        """Waits until the table `group` has these values, and returns the explanation."""

        def explain() -> Json | None:
            explained = self.report("explain", "group", group)
            return explained if expected.items() <= explained["tables"].get("group", [{}])[0].items() else None

        return dict(
            poll(f"{group} has {expected}", explain, WAIT_S, pause_s=0.5, explain=lambda: self.tool("explain", "group", group).stdout)
        )

    def api(self, path: str) -> Any:
        login = (ALICE[0].encode(), ALICE[1].encode())
        response = requests.get(f"{self.console}/api/{path}", headers={"X-Dohle-Console": "1"}, auth=login, timeout=WAIT_S)
        response.raise_for_status()
        return response.json()

    def lags(self, group: str) -> list[int]:
        """The lag in `status`, in the console's list and on its page."""
        status = sum(it["lag"] for it in self.report("status")["groups"]["worst"] if it["group"] == group)
        (listed,) = (it["lag"] for it in self.api("groups") if it["name"] == group)
        return [status, listed, sum(it["lag"] or 0 for it in self.api(f"group?group={group}")["partitions"])]


def report(*words: str) -> Json:
    return dict(json.loads(dohle(*words, "--format", "json", "--timeout", "30000", check=False).stdout))


def reasons(found: Json, kind: str) -> list[str]:
    return [case["reason"] for finding in found["findings"] if finding["kind"] == kind for case in finding["first"]]


def fill(address: str, topic: str, count: int, partition: int = 0, size: int = 1) -> None:
    produce(address, topic, [{"value": "x" * size, "partition": partition}] * count)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    site = Site(tmp_path_factory.mktemp("changes"))
    try:
        yield with_console(site)
    finally:
        site.kill()


@pytest.fixture
def consume(site: Site) -> Iterator[Callable[..., ConsumerThread]]:
    with contextlib.ExitStack() as running:

        def start(group: str, topic: str, **settings: Any) -> ConsumerThread:
            application = ConsumerThread(site.address, group, topic, **{"client_id": group, **settings})
            running.callback(application.stop)
            return application

        yield start


def test_changes_of_a_topic_have_their_author_and_values_for_those_who_may_see_them(site: Site) -> None:
    fill(site.address, "typo", 1)
    as_alice = site.login(ALICE)
    for value in (5_000_000, 7_000_000):
        dohle("configs", *as_alice, "--alter", "--topic", "typo", "--add-config", f"retention.ms={value}")
    dohle("topics", *as_alice, "--alter", "--topic", "typo", "--partitions", "3")
    dohle("topics", *as_alice, "--delete", "--topic", "typo")
    by_alice = ", by client alice-tool at 127.0.0.1"
    assert site.events("topic", "typo") == [
        "Created topic typo with 1 partition and 1 replica, automatically for client rdkafka at 127.0.0.1",
        f"Changed retention.ms of topic typo: from the default to 5000000{by_alice} (User:alice)",
        f"Changed retention.ms of topic typo: from 5000000 to 7000000{by_alice} (User:alice)",
        f"Added partitions to topic typo: from 1 to 3{by_alice} (User:alice)",
        f"Deleted topic typo with 3 partitions{by_alice} (User:alice)",
    ]
    site.allow("bob", "--operation", "Describe", "--topic", "typo")
    seen_by_bob = site.events("topic", "typo", user=BOB)
    assert f"Changed retention.ms of topic typo{by_alice}" in seen_by_bob
    assert not [event for event in seen_by_bob if "000000" in event or "User:" in event]


def test_changes_of_brokers_quotas_and_acls_are_shown_without_secrets(site: Site) -> None:
    alter = ["configs", *site.login(ALICE), "--alter"]
    dohle(*alter, "--broker", "1", "--add-config", "listener.name.ssl.ssl.key.password=hunter2")
    dohle(*alter, "--broker-defaults", "--add-config", "log.cleaner.backoff.ms=12345")
    dohle(*alter, "--client", "nobody", "--add-config", "producer_byte_rate=4096")
    site.allow("carl", "--operation", "Read", "--topic", "ledger")
    explained = site.report("explain")
    events = "\n".join(event["message"] for event in explained["timeline"])
    assert "log.cleaner.backoff.ms of all brokers: from the default to 12345, by client alice-tool" in events
    assert "producer_byte_rate of a quota: from the default to 4096, for client-id 'nobody', by client alice-tool" in events
    assert [line for line in events.splitlines() if "created an ACL" in line and "User:carl" in line]
    assert "hunter2" not in json.dumps(explained)
    assert not [event for event in site.events(user=BOB) if "quota" in event or "of broker" in event or "carl" in event]


def test_resets_and_deletions_of_offsets_are_recorded_but_not_the_commits_of_a_consumer(site: Site) -> None:
    create(site.address, "alerts")
    fill(site.address, "alerts", 20)
    with contextlib.closing(Consumer({"bootstrap.servers": site.address, "group.id": "pager", **QUIET})) as consumer:
        for offset in (5, 10, 15):
            consumer.commit(offsets=[TopicPartition("alerts", 0, offset)], asynchronous=False)
    assert site.events("group", "pager") == []
    script = AdminClient({"bootstrap.servers": site.address, "client.id": "script", **QUIET})
    script.alter_consumer_group_offsets([ConsumerGroupTopicPartitions("pager", [TopicPartition("alerts", 0, 0)])])["pager"].result(WAIT_S)
    dohle("consumer-groups", *site.login(ALICE), "--reset-offsets", "--group", "pager", "--topic", "alerts", "--to-latest", "--execute")
    script.delete_consumer_groups(["pager"])["pager"].result(WAIT_S)
    assert site.events("group", "pager") == [
        "Client script at 127.0.0.1 reset offsets of group pager: alerts-0 from 15 to 0",
        "Client alice-tool at 127.0.0.1 (User:alice) reset offsets of group pager: alerts-0 from 0 to 20",
        "Client script at 127.0.0.1 deleted offsets of group pager: alerts-0 from 20 to none",
    ]
    for target in ("--to-earliest", "--to-latest"):
        site.tool("share-groups", "--reset-offsets", "--group", "workers", "--topic", "alerts", target, "--execute")
    last = site.report("explain", "group", "workers")["timeline"][-1]
    assert (last["kind"], last["offsets"]) == ("offsets_reset", [{"topic": "alerts", "partition": 0, "old": 0, "new": 20}])


def test_all_views_count_added_partitions_but_no_deleted_records_or_left_topics(site: Site, consume: Callable[..., ConsumerThread]) -> None:
    create(site.address, "old", "new")
    fill(site.address, "old", 10)
    first = consume("movers", "old")
    poll("the records are read", lambda: first.handled == 10, WAIT_S)
    first.stop()
    site.until_group("movers", lag=0, members=0)
    fill(site.address, "old", 30)
    site.tool("topics", "--alter", "--topic", "old", "--partitions", "2")
    fill(site.address, "old", 7, partition=1)
    admin = AdminClient({"bootstrap.servers": site.address, **QUIET})
    admin.delete_records([TopicPartition("old", 0, 15)])[TopicPartition("old", 0, 15)].result(WAIT_S)
    explained = site.until_group("movers", lag=25 + 7, missed_records=5)
    assert reasons(explained, "group_stopped") == ["32 records behind, 7 of them in partitions without an offset"]
    assert site.lags("movers") == [32] * 3

    fill(site.address, "new", 1)
    consume("movers", "new")
    explained = site.until_group("movers", lag=0, members=1)
    assert [row["topic"] for row in explained["tables"]["left_topics"]] == ["old"]
    assert site.lags("movers") == [0] * 3


def test_the_skipped_start_of_an_added_partition_is_missed(site: Site, consume: Callable[..., ConsumerThread]) -> None:
    create(site.address, "readings")
    fill(site.address, "readings", 1)
    for reset in ("earliest", "latest"):
        application = consume(reset, "readings")
        site.until_group(reset, lag=0)
        application.stop()
    site.tool("topics", "--alter", "--topic", "readings", "--partitions", "2")
    fill(site.address, "readings", 9, partition=1)
    skipping = consume("latest", "readings", auto_offset_reset="latest")
    consume("earliest", "readings")
    written = 9

    def write_one() -> int:
        nonlocal written
        fill(site.address, "readings", 1, partition=1)
        written += 1
        return skipping.handled

    poll("the consumer has begun", write_one, WAIT_S, pause_s=0.5)
    site.until_group("latest", lag=0)
    explained = site.until_group("latest", missed_records=written - skipping.handled)
    assert reasons(explained, "group_missed_records")[0].endswith("auto.offset.reset skipped them")
    assert "retention.ms" not in json.dumps(explained["findings"])
    assert not site.until_group("earliest", lag=0, missed_records=0)["findings"]


def test_a_group_is_shown_with_its_isolation_level_and_the_aborted_transactions(site: Site, consume: Callable[..., ConsumerThread]) -> None:
    create(site.address, "transfers")
    producer = Producer({"bootstrap.servers": site.address, "transactional.id": "bank", **QUIET})
    producer.init_transactions(WAIT_S)
    for finish in (producer.abort_transaction, producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        producer.produce("transfers", b"1")
        assert producer.flush(WAIT_S) == 0
        finish(WAIT_S)
    for level, outcome in (("read_uncommitted", "gets"), ("read_committed", "skips")):
        consume(level, "transfers", isolation_level=level)
        (aborted,) = site.until_group(level, isolation_level=level)["tables"]["aborted"]
        assert (aborted["transactions"], aborted["first_offset"], aborted["last_offset"]) == (2, 2, 3)
        assert f"This group {outcome} their records" in site.tool("explain", "group", level).stdout
        assert site.api(f"group?group={level}")["isolation_level"] == level
    tables = site.report("explain", "topic", "transfers")["tables"]
    readers = {row["client_id"]: row["isolation_level"] for row in tables["clients"] if row["action"] == "reads"}
    assert (readers, len(tables["aborted"])) == ({level: level for level in ("read_uncommitted", "read_committed")}, 1)


def test_only_the_group_that_a_quota_throttles_is_shown_with_it(site: Site, consume: Callable[..., ConsumerThread]) -> None:
    create(site.address, "pageviews")
    site.tool("configs", "--alter", "--client", "slowed", "--add-config", "consumer_byte_rate=10000")
    fill(site.address, "pageviews", 300, size=10_000)
    consume("slowed", "pageviews", max_partition_fetch_bytes=20_000)
    consume("free", "pageviews")
    assert reasons(site.until_group("slowed", quota="consumer_byte_rate"), "client_throttled")
    assert site.api("group?group=slowed")["quota"] == "consumer_byte_rate"
    assert not site.until_group("free", lag=0, quota=None)["findings"]


def test_an_expired_certificate_is_blamed_instead_of_the_client(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    node = GuardedNode(tmp_path)
    node.settings["listener.name.ssl.ssl.keystore.location"] = node.authority.sign("expired", days="0")
    request.addfinalizer(node.kill)
    node.start()
    client = Producer({"bootstrap.servers": node.mutual, "security.protocol": "SSL", "ssl.ca.location": str(node.authority.path), **QUIET})

    def blamed() -> Json | None:
        client.poll(0.5)
        status = report("status", "--bootstrap-server", node.address)
        return status if reasons(status, "client_cannot_connect") else None

    status = poll("the client fails", blamed, WAIT_S)
    (reason,) = reasons(status, "certificate_invalid")
    assert reason.startswith("the certificate CN=expired on the listener SSL expired ")
    (failing,) = (it for it in status["findings"] if it["kind"] == "client_cannot_connect")
    assert (failing["caused_by"], "credentials" in failing["next"]) == ("certificate_invalid", False)
    assert "Writes of some clients FAIL" in node.tool("status").stdout


def test_a_shared_address_and_a_starving_throttle_are_named(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    cluster = DohleCluster(tmp_path, brokers=2, **STABLE_LEADERS)
    shared = f"127.0.0.2:{free_port()}"
    for member in cluster.members.values():
        file = member.folder / "server.properties"
        properties = dict(line.split("=", 1) for line in file.read_text().splitlines())
        properties["listeners"] += f",OUTSIDE://127.0.0.1:{free_port()}"
        properties["advertised.listeners"] += f",OUTSIDE://{shared}"
        properties["listener.security.protocol.map"] += ",OUTSIDE:PLAINTEXT"
        file.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
    request.addfinalizer(cluster.kill)
    cluster.start()
    server = ("--bootstrap-server", cluster.bootstrap)
    assert reasons(report("status", *server), "address_shared")[0].startswith("brokers 1, 2 advertise it on the listener OUTSIDE")

    cluster.create("clicks", assignment=[[1]], min_insync_replicas=1)
    fill(cluster.bootstrap, "clicks", 600, size=10_000)
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "clicks", "partition": 0, "replicas": [1, 2]}]}))
    dohle("reassign-partitions", *server, "--execute", "--reassignment-json-file", str(plan), "--throttle", "1000")

    def starving() -> Json | None:
        fill(cluster.bootstrap, "clicks", 10, size=10_000)
        explained = report("explain", "topic", "clicks", *server)
        return explained if reasons(explained, "throttle_too_low") and " copied" in reasons(explained, "moving")[0] else None

    explained = poll("the throttle and the progress are shown", starving, WAIT_S, pause_s=0.5)
    assert "replication.throttled.rate=1000 allows 1000 B/s for clicks-0" in reasons(explained, "throttle_too_low")[0]
