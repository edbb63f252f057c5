"""The audit log has a JSON record of every change, through any interface, and counts what clients can repeat."""

import contextlib
import json
import os
import socket
import struct
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from harness.guarded import ALICE, BOB, GuardedNode
from harness.load import QUIET, create_topic
from harness.node import Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.rest import RestProcess

Record = dict[str, Any]
WAIT_S = 30
PERSON = "127.0.0.7"


def read(path: Path) -> list[Record]:
    return [json.loads(line) for line in path.read_text().splitlines(keepends=True) if line.endswith("\n")]


def matching(records: list[Record], **wanted: object) -> list[Record]:
    return [record for record in records if wanted.items() <= record.items()]


def wait_for(path: Path, **wanted: object) -> Record:
    found: list[Record] = poll(f"a record has {wanted}", lambda: matching(read(path), **wanted), WAIT_S, explain=path.read_text)
    return found[0]


@pytest.fixture
def audit(tmp_path: Path) -> Path:
    return tmp_path / "audit.log"


@pytest.fixture
def guarded(tmp_path: Path, audit: Path) -> Iterator[GuardedNode]:
    node = GuardedNode(tmp_path)
    node.settings["audit.log.file"] = audit
    yield node
    node.kill()


def login(node: GuardedNode, user: tuple[str, str]) -> dict[str, Any]:
    security = {"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "ssl.ca.location": str(node.authority.path)}
    return {"bootstrap.servers": node.sasl, **security, "sasl.username": user[0], "sasl.password": user[1], **QUIET}


def test_without_a_file_a_grant_is_in_the_log_at_any_level(guarded: GuardedNode) -> None:
    del guarded.settings["audit.log.file"]
    guarded.start(wrapper=("env", "DOHLE_LOG=error"))
    guarded.allow("alice", "--operation", "All", "--cluster")
    line = poll("the grant is logged", lambda: [it for it in guarded.log().splitlines() if "CreateAcls" in it], WAIT_S)[0]
    record = json.loads(line.partition(" INFO audit: ")[2])
    assert matching([record], principal="User:ANONYMOUS", address="127.0.0.1", result="success", node=1)
    assert matching([record["details"]], principal="User:alice", operation="ALL", resource_type="CLUSTER")
    assert "ACL created" not in guarded.log()


@pytest.mark.parametrize(
    ("level", "settings", "sentences", "records", "notices"),
    [("error", {}, 0, 0, 1), ("info", {}, 1, 0, 0), ("info,audit=debug", {}, 1, 1, 0), ("error", {"audit.log.enable": "true"}, 0, 1, 0)],
)
def test_the_log_level_applies_to_a_node_without_authentication(
    make_node: Callable[..., Node], level: str, settings: dict[str, str], sentences: int, records: int, notices: int
) -> None:
    node = make_node(**settings).start(wrapper=("env", f"DOHLE_LOG={level}"))
    create_topic(node.address, "orders", 1)
    assert node.stop() == 0
    found = [node.log_path.read_text().count(text) for text in ("topic orders created", '"CreateTopics"', "the log level hides")]
    assert found == [sentences, records, notices]


def test_changes_are_recorded_with_their_results_and_without_secrets(guarded: GuardedNode, audit: Path, tmp_path: Path) -> None:
    guarded.start()
    guarded.allow("alice", "--operation", "All", "--topic", "a-", "--resource-pattern-type", "prefixed")
    admin = AdminClient(login(guarded, ALICE))
    admin.create_topics([NewTopic("a-dry", 1, 1)], validate_only=True)["a-dry"].result()
    for future in admin.create_topics([NewTopic("a-new", 2, 1), NewTopic("a-wide", 1, 9), NewTopic("b-other", 1, 1)]).values():
        future.exception()
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "a-new", "partition": at, "offset": 7 * at} for at in range(2)]}))
    dohle("delete-records", "--bootstrap-server", guarded.address, "--offset-json-file", str(plan), check=False)
    guarded.set_password("carol", "hunter2")
    secrets = "ssl.key.password=hunter2,plugin.secret=hunter2,log.retention.ms=5000"
    dohle("configs", "--bootstrap-server", guarded.address, "--alter", "--broker", "1", "--add-config", secrets, check=False)
    guarded.tool("acls", "--remove", "--force", "--topic", "a-", "--resource-pattern-type", "prefixed")
    guarded.tool("topics", "--delete", "--topic", "a-new")
    guarded.stop()

    records = read(audit)
    created = matching(records, operation="CreateTopics", principal="User:alice", address="127.0.0.1", interface="kafka")
    assert {it["resource"]: (it["result"], it.get("error_code")) for it in created} == {
        "a-new": ("success", None),
        "a-wide": ("failure", "INVALID_REPLICATION_FACTOR"),
        "b-other": ("denied", None),
    }
    assert matching(records, type="denial", principal="User:alice", operation="CREATE", resource="b-other")
    assert matching(records, operation="DeleteRecords", result="partial")[0]["details"]["failed_partitions"] == [1]
    assert matching(records, operation="AlterUserScramCredentials", resource="carol", result="success")
    settings = matching(records, resource_type="broker", result="failure")[0]["details"]["set"]
    assert settings == {"ssl.key.password": "[hidden]", "plugin.secret": "[hidden]", "log.retention.ms": "5000"}
    assert matching(records, operation="DeleteAcls")[0]["details"]["removed"][0]["principal"] == "User:alice"
    assert matching(records, operation="DeleteTopics", resource="a-new", result="success")
    assert [it["sequence"] for it in records] == list(range(1, len(records) + 1))
    assert (records[0]["type"], records[-1]["type"]) == ("start", "stop")
    assert "hunter2" not in audit.read_text() and ALICE[1] not in audit.read_text()


def test_authentications_and_first_accesses_are_recorded_once(guarded: GuardedNode, audit: Path) -> None:
    guarded.settings["audit.log.interval.ms"] = 3_600_000
    guarded.start()
    guarded.allow("alice", "--operation", "All", "--topic", "*", "--group", "*")
    for _ in range(3):
        producer = Producer(login(guarded, ALICE))
        producer.produce("t", b"value")
        assert producer.flush(WAIT_S) == 0
    consumer = Consumer({**login(guarded, ALICE), "group.id": "g", "auto.offset.reset": "earliest"})
    consumer.subscribe(["t"])
    assert len(consumer.consume(3, WAIT_S)) == 3
    consumer.close()
    with pytest.raises(KafkaException):
        Producer(login(guarded, (BOB[0], "wrong-secret"))).list_topics(timeout=1)
    assert "bob" in wait_for(audit, type="authentication", result="failure", operation="PLAIN")["error_message"]
    guarded.stop()

    records = read(audit)
    first, repeats = matching(records, type="authentication", principal="User:alice", operation="PLAIN", result="success")
    assert first["count"] == 1 and repeats["count"] >= 3
    assert [it["operation"] for it in matching(records, type="access", principal="User:alice", resource="t")] == ["WRITE", "READ"]
    assert matching(records, operation="AutoCreateTopics", principal="User:alice", resource="t")
    assert "wrong-secret" not in audit.read_text()


def test_a_flood_of_denials_is_counted_when_the_interval_ends(guarded: GuardedNode, audit: Path) -> None:
    guarded.settings |= {"super.users": "User:nobody", "audit.log.interval.ms": 3000}
    guarded.start()
    names = [f"topic-{number}".encode() for number in range(20_000)]
    request = struct.pack(">hhihi", 3, 1, 1, -1, len(names)) + b"".join(struct.pack(">h", len(name)) + name for name in names)
    with socket.create_connection(("127.0.0.1", guarded.port)) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        assert connection.recv(4)

    def total() -> int:
        return sum(it["count"] for it in matching(read(audit), type="denial", principal="User:ANONYMOUS"))

    poll("every denial is counted", lambda: total() == len(names), WAIT_S, explain=lambda: str(total()))
    assert len(read(audit)) < 1000


def test_a_change_is_recorded_although_its_client_disconnects(make_node: Callable[..., Node], audit: Path) -> None:
    node = make_node(audit_log_file=audit).start()
    create_topic(node.address, "t", 1)
    request = struct.pack(">hhihih1si", 20, 1, 1, -1, 1, 1, b"t", 30_000)
    with socket.create_connection(("127.0.0.1", node.port)) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
    assert wait_for(audit, operation="DeleteTopics", resource="t")["result"] in {"success", "unknown"}


class FromPerson(requests.adapters.HTTPAdapter):
    """Connects from another loopback address than the servers use among themselves."""

    def init_poolmanager(self, *arguments: Any, **options: Any) -> None:
        super().init_poolmanager(*arguments, source_address=(PERSON, 0), **options)


def session_of(user: tuple[str, str]) -> requests.Session:
    session = requests.Session()
    session.mount("http://", FromPerson())
    session.auth, session.trust_env = (user[0].encode(), user[1].encode()), False
    session.headers["x-dohle-console"] = "1"
    return session


def test_http_servers_record_the_person_and_the_address(guarded: GuardedNode, audit: Path) -> None:
    rest, console, registry = (f"http://127.0.0.1:{free_port()}" for _ in range(3))
    guarded.settings |= {"rest.listeners": rest, "console.listener": console, "schema.registry.listeners": registry}
    guarded.settings["rest.authentication.method"] = "BASIC"
    guarded.start()
    guarded.allow("alice", "--operation", "All", "--topic", "*", "--cluster")
    alice, bob = session_of(ALICE), session_of(BOB)
    topics = f"/v3/clusters/{alice.get(f'{rest}/v3/clusters').json()['data'][0]['cluster_id']}/topics"
    by_alice = {"principal": "User:alice", "address": PERSON, "result": "success"}
    for interface, url in (("rest", rest), ("console", console)):
        assert alice.post(url + topics, json={"topic_name": interface}).ok
        assert wait_for(audit, type="change", interface=interface, **by_alice)["details"] == {"topic_name": interface}
        wait_for(audit, type="authentication", interface=interface, **by_alice)
        wait_for(audit, operation="CreateTopics", principal="User:alice", resource=interface)
        assert not bob.delete(f"{url}{topics}/rest").ok
        assert wait_for(audit, type="change", interface=interface, principal="User:bob", address=PERSON)["result"] != "success"
        assert session_of(("bob", "wrong-secret")).get(url + topics).status_code == 401
        wait_for(audit, type="authentication", interface=interface, address=PERSON, result="failure")
    password = {"kind": "set_password", "user": "carol", "mechanism": "SCRAM-SHA-512", "password": "hunter2"}
    assert alice.post(f"{console}/api/change/apply", json={"id": "1", "change": password}).json()["outcome"] == "applied"
    assert wait_for(audit, operation="POST /api/change/apply", **by_alice)["details"] == {
        "change": {"kind": "set_password", "user": "carol"}
    }
    assert alice.post(f"{rest}{topics}/rest/records", json={"value": {"type": "STRING", "data": "x"}}).ok
    for _ in range(2):
        assert alice.post(f"{registry}/subjects/rest-value/versions", json={"schema": '"int"'}).ok
    assert bob.delete(f"{registry}/subjects/rest-value").status_code == 403
    guarded.stop()

    records = read(audit)
    assert len(matching(records, type="change", interface="registry", resource="rest-value", **by_alice)) == 1
    assert matching(records, type="change", interface="registry", principal="User:bob", address=PERSON, result="denied")
    assert len(matching(records, type="change", interface="rest", **by_alice)) == 1, "producing is no change"
    assert "hunter2" not in audit.read_text() and "wrong-secret" not in audit.read_text()


def test_a_standalone_proxy_has_its_own_file(make_node: Callable[..., Node], audit: Path) -> None:
    node = make_node().start()
    proxy = RestProcess(node.address, audit_log_file=audit)
    try:
        cluster = requests.get(f"{proxy.url}/v3/clusters", timeout=WAIT_S).json()["data"][0]["cluster_id"]
        assert requests.post(f"{proxy.url}/v3/clusters/{cluster}/topics", json={"topic_name": "t"}, timeout=WAIT_S).ok
        proxy.stop()
    finally:
        proxy.kill()
    assert [(it["type"], it.get("result")) for it in read(audit)] == [("start", None), ("change", "success"), ("stop", None)]


def test_a_file_that_hangs_blocks_no_request_and_the_loss_is_recorded(make_node: Callable[..., Node], audit: Path) -> None:
    os.mkfifo(audit)
    changes, chunks = 2000, list[bytes]()
    with contextlib.closing(os.fdopen(os.open(audit, os.O_RDONLY | os.O_NONBLOCK), "rb")) as pipe:
        # The short interval renews the principal's budget, so that every change gets a full record.
        node = make_node(audit_log_file=audit, audit_log_interval_ms=100).start()
        create_topic(node.address, "t", 1)
        admin = AdminClient({"bootstrap.servers": node.address, **QUIET})
        # Deleting an unset key succeeds, and makes a large record.
        entries = [ConfigEntry(f"{number}{'k' * 400}", None, incremental_operation=AlterConfigOpType.DELETE) for number in range(30)]
        for _ in range(changes):
            (future,) = admin.incremental_alter_configs([ConfigResource("topic", "t", incremental_configs=entries)]).values()
            future.result(WAIT_S)
        os.set_blocking(pipe.fileno(), True)
        reader = threading.Thread(target=lambda: chunks.append(pipe.read()))
        reader.start()
        node.stop()
        reader.join()
    records = [json.loads(line) for line in chunks[0].splitlines()]
    lost = sum(it["count"] for it in matching(records, type="loss", reason="queue_full"))
    assert lost > 0 and lost + len(matching(records, operation="IncrementalAlterConfigs")) == changes
    assert records[-1]["sequence"] == len(records) + lost


def test_records_wait_while_the_disk_is_full(make_node: Callable[..., Node], audit: Path) -> None:
    audit.symlink_to("/dev/full")
    node = make_node(audit_log_file=audit).start()
    create_topic(node.address, "t", 1)
    poll("the failure is logged", lambda: "cannot write the audit log" in node.log(), WAIT_S)
    audit.unlink()
    poll("the file is opened again", audit.exists, WAIT_S)
    assert wait_for(audit, operation="CreateTopics", resource="t")["sequence"] == 2


def test_a_kill_is_recorded_as_a_loss_and_a_stop_is_not(make_node: Callable[..., Node], audit: Path) -> None:
    node = make_node(audit_log_file=audit).start()
    wait_for(audit, type="start")
    node.restart_after_kill().stop()
    node.start().stop()
    assert [it.get("reason", it["type"]) for it in read(audit)] == ["start", "start", "unclean_stop", "stop", "start", "stop"]


def test_a_node_does_not_start_without_its_file(make_node: Callable[..., Node], tmp_path: Path) -> None:
    node = make_node(audit_log_file=tmp_path / "missing/audit.log")
    with pytest.raises(AssertionError):
        node.start()
    assert "missing/audit.log: cannot open it" in node.log()
