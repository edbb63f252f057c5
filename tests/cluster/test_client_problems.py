"""`dohle status` and `dohle explain` name the client behind a problem, and blame no ordinary one."""

import contextlib
import itertools
import json
import re
import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition, libversion
from kafka import KafkaProducer
from kafka.record.default_records import DefaultRecordBatchBuilder

from harness.cluster import DohleCluster
from harness.guarded import ALICE, BOB, PLAIN, GuardedNode
from harness.load import QUIET
from harness.network import CAN_BE_MADE
from harness.node import BINARY, Node, dohle
from harness.polling import poll

WAIT_S = 90
HOSTILE_ID = "evil\x1b[2J; reboot"
Json = dict[str, Any]


class Clients(contextlib.ExitStack):
    """Runs clients in threads until it is closed."""

    def repeat(self, step: Callable[[], object], pause_s: float) -> None:
        stop = threading.Event()

        def run() -> None:
            while not stop.wait(pause_s):
                step()

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self.callback(thread.join)
        self.callback(stop.set)

    def write(self, client_id: str, settings: Json, topic: str, size: int = 100, key: bytes | None = None) -> None:
        """Sends 20 records a second, and ignores errors."""
        producer = Producer({"client.id": client_id, "message.timeout.ms": 20_000, **settings, **QUIET})

        def step() -> None:
            with contextlib.suppress(Exception):
                producer.produce(topic, bytes(size), key)
            producer.poll(0)

        self.repeat(step, 0.05)

    def read(self, client_id: str, settings: Json, topic: str, partitions: int = 1) -> None:
        consumer = Consumer({"client.id": client_id, "group.id": "unused", "enable.auto.commit": False, **settings, **QUIET})
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
        self.callback(consumer.close)
        self.repeat(lambda: consumer.consume(1000, 0), 0.05)


def report(address: str, *words: str) -> Json:
    return json.loads(dohle(*words, "--bootstrap-server", address, "--format", "json", check=False).stdout)


def cases(found: Json, kind: str) -> list[str]:
    findings = [finding for finding in found["findings"] if finding["kind"] == kind]
    return [f"{case['what']}: {case['reason']}" for finding in findings for case in finding["first"]]


def wait_for_case(address: str, kind: str, pattern: str, *words: str) -> Json:
    """Returns the report of `dohle status`, or of the command in `words`, once it has such a case."""

    def has_it() -> Json | None:
        found = report(address, *(words or ["status"]))
        return found if any(re.search(pattern, case) for case in cases(found, kind)) else None

    return poll(f"{kind} matches {pattern}", has_it, WAIT_S, explain=lambda: json.dumps(report(address, "explain"), indent=1))


def findings_about_clients(found: Json) -> list[tuple[str, int, bool]]:
    return [(it["kind"], it["count"], it["advisory"]) for it in found["findings"] if re.match("client_|hot_|loopback_", it["kind"])]


def test_a_hot_partition_is_found_and_even_load_blames_nobody_even_in_a_rolling_restart(tmp_path: Path, own: Callable) -> None:
    cluster = own(DohleCluster(tmp_path)).start()
    address, settings = cluster.bootstrap, {"bootstrap.servers": cluster.bootstrap}
    for topic in ("even", "skewed"):
        cluster.create(topic, 3)
    with Clients() as clients:
        for number in range(4):
            clients.write(f"shop-{number}", settings | {"enable.idempotence": True}, "even", size=20_000)
            clients.read(f"billing-{number}", settings, "even", partitions=3)
        clients.write("background", settings, "skewed", size=1_000)
        clients.write("tracker", settings, "skewed", size=15_000, key=b"one key")
        found = wait_for_case(address, "hot_partition", r"^skewed-\d: got 9\d% .* client tracker at 127\.0\.0\.1 .* sent 9\d%")
        busiest = report(address, "explain", "topic", "skewed")["tables"]["busiest_partitions"][0]

        def busy_even_topic() -> Json | None:
            tables = (even := report(address, "explain", "topic", "even"))["tables"]
            actions = sorted(row["action"] for row in tables.get("clients", []))
            return even if actions == ["reads"] * 4 + ["writes"] * 4 and len(tables["busiest_partitions"]) == 3 else None

        even = poll("all clients of the even topic are listed", busy_even_topic, WAIT_S)
        assert findings_about_clients(found) == [("hot_partition", 1, False)] and not findings_about_clients(even)
        for member in cluster.members.values():
            member.stop()
            member.start()
            cluster.wait_in_sync("even")
            assert findings_about_clients(report(address, "status")) in ([], [("hot_partition", 1, False)])
            assert not findings_about_clients(report(address, "explain", "topic", "even"))
    assert busiest["client_id"] == "tracker"
    assert not [entry for entry in even["timeline"] if entry["host"]]


@pytest.mark.skipif(not CAN_BE_MADE, reason="network namespaces need root")
def test_a_remote_client_that_is_told_localhost_leads_to_advertised_listeners(tmp_path: Path, own: Callable) -> None:
    """In a namespace of its own, with only a loopback device, connections to 192.0.2.1 come from 192.0.2.2."""
    settings = {
        "listeners": "OUTSIDE://192.0.2.1:9092,INSIDE://127.0.0.1:9093",
        "advertised.listeners": "OUTSIDE://localhost:9092,INSIDE://127.0.0.1:9093",
        "listener.security.protocol.map": "OUTSIDE:PLAINTEXT,INSIDE:PLAINTEXT",
        "inter.broker.listener.name": "INSIDE",
        "log.dirs": tmp_path / "data",
    }
    (tmp_path / "server.properties").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    script = 'ip link set lo up && ip address add 192.0.2.2/24 dev lo && exec "$0" start server.properties >log 2>&1'
    broker = own(subprocess.Popen(["unshare", "--net", "sh", "-c", script, BINARY], cwd=tmp_path))
    log = tmp_path / "log"
    poll("the node is ready", lambda: " is ready after " in log.read_text(), WAIT_S, ignoring=(OSError,), process=broker)
    enter = ["nsenter", "--target", str(broker.pid), "--net"]

    def status(address: str, *flags: str) -> Json:
        command = [*enter, BINARY, "status", "--bootstrap-server", address, "--format", "json", *flags]
        return json.loads(subprocess.run(command, capture_output=True, check=False, timeout=WAIT_S).stdout)

    assert status("127.0.0.1:9093")["summary"] == "The cluster is well."
    program = "import confluent_kafka as k; p = k.Producer({'bootstrap.servers': '192.0.2.1:9092', 'client.id': 'remote'})"
    own(subprocess.Popen([*enter, sys.executable, "-c", f"{program}; p.produce('t', b'x'); p.flush()"], stderr=subprocess.DEVNULL))
    (case,) = poll("the broker reports it", lambda: cases(status("127.0.0.1:9093"), "loopback_advertised"), WAIT_S)
    assert re.search(r"client remote at 192\.0\.2\.2 .* at localhost:9092", case)
    findings = status("192.0.2.1:9092", "--timeout", "1000")["findings"]
    assert findings[0]["kind"] == "loopback_unreachable" and "advertised.listeners" in findings[0]["next"]
    assert "start controllers" not in json.dumps(findings)


def write_with_ids(connection: socket.socket, numbers: range) -> None:
    """Each request has a long client id with a pattern of its own, a record for a topic, and one that another topic rejects."""
    builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1_000)
    builder.append(0, 0, None, b"x", [])
    batch = bytes(builder.build())
    topics = b"".join(struct.pack(">h1siii", 1, name, 1, 0, len(batch)) + batch for name in (b"t", b"c"))
    responses = connection.makefile("rb")
    for chunk in (numbers[start : start + 50] for start in range(0, len(numbers), 50)):
        for number in chunk:
            client_id = f"z{number}".ljust(240, "z").encode()
            request = struct.pack(">hhih", 0, 8, number, len(client_id)) + client_id + struct.pack(">hhii", -1, 1, 30_000, 2) + topics
            connection.sendall(struct.pack(">i", len(request)) + request)
        for _ in chunk:
            responses.read(struct.unpack(">i", responses.read(4))[0])


def resident_mib(node: Node) -> float:
    return int(Path(f"/proc/{node.process.pid}/status").read_text().split("RssAnon:")[1].split()[0]) / 1024


@pytest.mark.long
def test_a_flood_of_client_ids_takes_bounded_memory(tmp_path: Path, own: Callable) -> None:
    node = own(Node(tmp_path)).start()
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", "t")
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", "c", "--config", "cleanup.policy=compact")
    with socket.create_connection(("127.0.0.1", node.port)) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        write_with_ids(connection, range(5_000))
        full_mib = resident_mib(node)
        write_with_ids(connection, range(5_000, 25_000))
    # Rows for all of them would take more than 40 MiB.
    assert resident_mib(node) - full_mib < 15
    explanation = report(node.address, "explain", "client", "z24999".ljust(240, "z"))
    assert len(explanation["tables"]["clients"]) == len(explanation["timeline"]) == 1
    assert any("has dropped some" in gap for gap in explanation["gaps"])


def login(node: GuardedNode, user: tuple[str, str]) -> Json:
    sasl = {"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "sasl.username": user[0], "sasl.password": user[1]}
    return {"bootstrap.servers": node.sasl, "ssl.ca.location": node.authority.path, **sasl}


def use_producer_once(address: str, client_id: str, is_idempotent: bool) -> None:
    producer = KafkaProducer(bootstrap_servers=address, client_id=client_id, enable_idempotence=is_idempotent)
    producer.send("orders", b"x").get(WAIT_S)
    producer.close()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[GuardedNode]:
    """A node on which all the problems happen at once, beside a producer and a consumer that have none."""
    node = GuardedNode(tmp_path_factory.mktemp("guarded"))
    node.settings["auto.create.topics.enable"] = "false"
    with Clients() as clients:
        clients.callback(node.start().kill)
        configs = {"orders": "max.message.bytes=10000", "prices": "cleanup.policy=compact", "payroll": "retention.ms=-1"}
        for topic, config in configs.items():
            node.tool("topics", "--create", "--topic", topic, "--config", config)
        node.allow("alice", "--producer", "--topic", "orders")
        node.allow("alice", "--operation", "Describe", "--topic", "payroll")
        node.allow("bob", "--operation", "Describe", "--topic", "prices")
        node.tool("configs", "--alter", "--client", "greedy", "--add-config", "producer_byte_rate=1000")
        plain, alice = {"bootstrap.servers": node.address}, login(node, ALICE)
        retrying = {"reconnect.backoff.max.ms": 500}
        clients.write("shop", alice, "orders")
        clients.read("billing", plain, "orders")
        clients.write("uploader", plain, "orders", size=20_000)
        clients.write(HOSTILE_ID, plain, "prices")
        clients.write("intern", alice, "payroll")
        clients.read("snoop", alice, "payroll")
        clients.write("typo", plain, "oders")
        clients.write("greedy", plain | {"batch.size": 5_000}, "orders", size=400)
        clients.write("forgetful", login(node, ("alice", "last year's")) | retrying, "orders")
        clients.write("eager", alice | plain | retrying | {"security.protocol": "SASL_PLAINTEXT"}, "orders")
        without_certificate = {"ssl.ca.location": node.authority.path, "security.protocol": "SSL", "bootstrap.servers": node.mutual}
        clients.write("stranger", without_certificate | retrying, "orders")
        numbers = itertools.count()
        clients.repeat(lambda: use_producer_once(node.address, f"lambda-{next(numbers)}", True), 0.1)
        clients.repeat(lambda: use_producer_once(node.address, "cron", False), 0.1)
        yield node


@pytest.mark.parametrize(
    ("client_id", "kind", "reason"),
    [
        ("uploader", "client_writes_rejected", r"topic orders with MESSAGE_TOO_LARGE: .* limit of 10000 \(max.message.bytes\)"),
        (HOSTILE_ID, "client_writes_rejected", r"topic prices with INVALID_RECORD: .* without a key"),
        ("intern", "client_writes_rejected", r"User:alice.* topic payroll with TOPIC_AUTHORIZATION_FAILED"),
        ("snoop", "client_denied", r"User:alice.* denied Read on topic payroll"),
        ("greedy", "client_throttled", r"by the quota producer_byte_rate=1000 of client-id 'greedy'"),
        ("forgetful", "client_cannot_connect", r"listener SASL_SSL: authentication failed for alice with PLAIN"),
        ("eager", "client_cannot_connect", r"listener PLAINTEXT: its security.protocol has SASL"),
        ("cron", "client_connection_churn", r"kafka-python.* opened a connection to write or read"),
        ("lambda-*", "client_producer_churn", r"kafka-python.* created a producer"),
        ("typo", "client_unknown_topic", r"topic oders, which did not exist"),
    ],
    ids=lambda value: re.sub(r"\W+", "_", value)[:24],
)
def test_the_culprit_is_named_with_the_cause(node: GuardedNode, client_id: str, kind: str, reason: str) -> None:
    pattern = rf"^client {re.escape(client_id)} at 127\.0\.0\.1.*{reason}"
    wait_for_case(node.address, kind, pattern)
    explanation = report(node.address, "explain", "client", client_id)
    assert [case for case in cases(explanation, kind) if re.search(pattern, case)]
    assert [entry for entry in explanation["timeline"] if re.search(reason, entry["message"])]


def test_failed_connections_are_listed_by_cause_and_source(node: GuardedNode) -> None:
    pattern = r"^client at 127\.0\.0\.1: .* listener SSL: TLS handshake failed: it sent no certificate"
    wait_for_case(node.address, "client_cannot_connect", pattern)
    broker = str(report(node.address, "status")["nodes"][0]["id"])
    rows = report(node.address, "explain", "broker", broker)["tables"]["failed_connections"]
    assert {(row["client_id"], row["host"], row["listener"], row["cause"]) for row in rows} == {
        (None, "127.0.0.1", "SSL", "tls_handshake"),
        ("forgetful", "127.0.0.1", "SASL_SSL", "authentication"),
        ("eager", "127.0.0.1", "PLAINTEXT", "security_protocol"),
    }


def test_a_topic_lists_its_clients_and_the_ordinary_ones_are_not_blamed(node: GuardedNode) -> None:
    explanation = wait_for_case(node.address, "client_throttled", "greedy", "explain", "topic", "orders")
    rows = {row["client_id"]: row for row in explanation["tables"]["clients"]}
    shop, billing = rows["shop"], rows["billing"]
    assert (shop["action"], shop["user"], billing["action"], billing["user"]) == ("writes", "User:alice", "reads", None)
    assert "confluent-kafka-python" in shop["software"] and libversion()[0] in shop["version"]
    assert 0 < shop["records_per_second"] <= 21 and shop["bytes_per_second"] > 100 and billing["bytes_per_second"] > 100
    for client_id in ("shop", "billing"):
        explanation = report(node.address, "explain", "client", client_id)
        assert explanation["known"] and not explanation["findings"] and not explanation["timeline"]


def test_a_client_id_stays_text_and_the_exit_status_is_unchanged(node: GuardedNode) -> None:
    wait_for_case(node.address, "client_writes_rejected", "evil")
    status = dohle("status", "--bootstrap-server", node.address).stdout
    assert status.startswith("The cluster is well, but some clients are not.")
    for text in (status, dohle("explain", "topic", "prices", "--bootstrap-server", node.address).stdout):
        assert "evil" in text and "\x1b" not in text


def test_a_user_sees_only_the_clients_of_topics_that_it_may_describe(node: GuardedNode, tmp_path: Path) -> None:
    wait_for_case(node.address, "client_writes_rejected", "evil")
    wait_for_case(node.address, "client_cannot_connect", "forgetful")
    config = tmp_path / "bob.properties"
    config.write_text(
        f"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.type=PEM\nssl.truststore.location={node.authority.path}\n"
        f'sasl.jaas.config={PLAIN} required username="{BOB[0]}" password="{BOB[1]}";\n'
    )

    def as_bob(*words: str) -> str:
        return json.dumps(report(node.sasl, *words, "--command-config", str(config)))

    for seen in (as_bob("status"), as_bob("explain")):
        assert "topic prices with INVALID_RECORD" in seen
        # The reason may quote a record, and Bob may not read any.
        assert not re.search("without a key|orders|payroll|oders|alice|uploader|greedy|forgetful|lambda|cron", seen)
    for subject in (("topic", "orders"), ("client", "shop"), ("client", "greedy")):
        assert not json.loads(as_bob("explain", *subject))["known"]
    explained = report(node.address, "explain")
    explained["timeline"] = [event for event in explained["timeline"] if event["kind"] != "acl_created"]
    assert "User:bob" not in json.dumps(explained), "asking is no offence"
