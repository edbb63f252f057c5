"""`dohle status` and `dohle explain` name the broker, disk or partition behind an incident, and nobody if there is none."""

import json
import os
import pathlib
import re
import shutil
import tarfile
import tempfile
from collections.abc import Callable
from typing import Any

import pytest
from confluent_kafka import Producer

from harness.cluster import WAIT_S, DohleCluster, Member
from harness.console import create, produce, run_in_shell
from harness.guarded import BOB, PLAIN, GuardedNode
from harness.load import QUIET
from harness.node import Node, dohle
from harness.polling import poll
from harness.power import CAN_BE_CUT, PowerCutDisk
from harness.slow_link import SlowLink
from harness.timings import STABLE_LEADERS

Json = dict[str, Any]
SPREAD = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
MIB = 1 << 20


def tool(address: str, *words: str, status: int | None = None) -> str:
    done = dohle(*words, "--bootstrap-server", address, "--timeout", "30000", check=False)
    assert status in (None, done.returncode), done.stdout + done.stderr
    return str(done.stdout)


def report(address: str, *words: str) -> Json:
    return dict(json.loads(tool(address, *words, "--format", "json")))


def is_own_disk_low() -> bool:
    """If so, the nodes rightly report the disk that the tests run on. Their limit is 10%, and other tests free space meanwhile."""
    usage = shutil.disk_usage(tempfile.gettempdir())
    return usage.free < usage.total * 0.12


def findings(address: str, *words: str) -> dict[str, Json]:
    """By kind, in the order of the report."""
    found = {finding["kind"]: finding for finding in report(address, *words or ["status"])["findings"]}
    if is_own_disk_low():
        found.pop("disk_low", None)
    return found


def wait_for(address: str, kind: str) -> Json:
    return dict(poll(f"status reports {kind}", lambda: findings(address).get(kind), WAIT_S, explain=lambda: tool(address, "status")) or {})


def timeline(address: str, *subject: str) -> list[str]:
    return [event["message"] for event in report(address, "explain", *subject)["timeline"]]


def wait_until_unlisted(cluster: DohleCluster, gone: Member) -> None:
    """Until then, a tool waits for that broker."""
    cluster.wait(
        "it is fenced", lambda: all(gone.id not in cluster.admin([it.id]).list_topics(timeout=5).brokers for it in cluster.running)
    )


def culprits(finding: Json) -> set[str]:
    return {"{type} {name}".format(**case["about"][0]) for case in finding["first"]}


def assert_in_order(events: list[str], *patterns: str) -> None:
    rest = iter(events)
    for pattern in patterns:
        assert any(re.search(pattern, event) for event in rest), "\n".join([f"missing or too early: {pattern}", *events])


def test_a_dead_broker_stands_above_the_writes_that_it_fails_and_stays_in_the_timeline(tmp_path: pathlib.Path, own: Callable) -> None:
    cluster = own(DohleCluster(tmp_path, **STABLE_LEADERS)).start()
    alive = cluster.members[cluster.controller()]
    dead = cluster.members[alive.id % 3 + 1]
    cluster.create("orders", assignment=[[dead.id, alive.id], [alive.id, dead.id % 3 + 1]])
    cluster.create("spared", assignment=[[alive.id]])
    dead.kill()
    wait_until_unlisted(cluster, dead)
    wait_for(alive.address, "under_min_in_sync")
    wait_for(alive.address, "voter_away")
    text = tool(alive.address, "status", status=1)
    assert text.startswith("The cluster is NOT WELL. Writes with acks=all FAIL on 1 of 3 partitions."), text
    assert_in_order(text.splitlines()[1:], f"^  node {dead.id} at ", "^Likely consequences", "^  orders-0: 1 of 2 in sync")
    found = findings(alive.address, "explain", "topic", "orders")
    assert next(iter(found)) == "node_away" and found["under_min_in_sync"]["caused_by"] == "node_away"
    assert culprits(found["node_away"]) == culprits(found["under_min_in_sync"]) == {f"broker {dead.id}"}
    partitions = report(alive.address, "explain", "topic", "orders")["tables"]["partitions"]
    assert [row["write_failure"] for row in partitions] == ["the ISR is below min.insync.replicas", None]
    assert not findings(alive.address, "explain", "topic", "spared")
    assert not findings(alive.address, "explain", "broker", str(alive.id))

    dead.start()
    cluster.wait_in_sync("orders")
    events = timeline(alive.address, "topic", "orders")
    assert_in_order(
        events,
        f"Broker {dead.id} was fenced: ",
        f"Broker {dead.id} lost the leadership of orders-0, because it is fenced",
        "orders-0 fell below min.insync.replicas",
        f"Broker {dead.id} started",
        f"Broker {dead.id} joined the ISR of orders-0",
        "orders-0 reached min.insync.replicas",
    )
    assert len(set(events)) == len(events), events
    (created,) = timeline(alive.address, "topic", "spared")
    assert created.startswith("Created topic spared ")

    dohle("support-bundle", "--bootstrap-server", alive.address, "--output", str(tmp_path / "bundle.tar.gz"), "--log", os.devnull)
    with tarfile.open(tmp_path / "bundle.tar.gz") as bundle:
        files = {pathlib.Path(it.name).name: file.read().decode() for it in bundle if (file := bundle.extractfile(it))}
    assert f"Broker {dead.id} was fenced" in files["explain.txt"]
    assert "below_min_isr" in {event["kind"] for event in json.loads(files["explain.json"])["timeline"]}


def test_an_idle_cluster_and_a_rolling_restart_blame_nobody(tmp_path: pathlib.Path, own: Callable) -> None:
    cluster = own(DohleCluster(tmp_path, **STABLE_LEADERS)).start()
    cluster.create("t", assignment=SPREAD)
    assert not findings(cluster.bootstrap)
    assert tool(cluster.bootstrap, "status", "--strict", status=0).startswith("The cluster is well.\n")
    for member in cluster.members.values():
        member.stop()
        wait_until_unlisted(cluster, member)
        for partition in range(3):
            cluster.write("t", b"record", partition)
        # The stopped node is reported as such, and no other.
        for finding in findings(cluster.running[0].address).values():
            assert not finding["advisory"] and culprits(finding) <= {f"broker {id}" for id in range(1, member.id + 1)}, finding
            assert not finding["trouble"] or culprits(finding) == {f"broker {member.id}"}, finding
        member.start()
        cluster.wait_in_sync("t")
    cluster.wait("the cluster is well", lambda: tool(cluster.bootstrap, "status", "--strict", status=0))
    assert findings(cluster.bootstrap).keys() <= {"not_preferred"}
    events = timeline(cluster.bootstrap)
    assert_in_order(events, "Broker 2 began a controlled shutdown", "Broker 2 joined the ISR", "Broker 3 left the ISR .* it shuts down")
    assert not [event for event in events if re.search("although|below|No replica|missing", event)]
    assert re.search(r"Broker 3 started \w+ ago\. Its history before that is lost\.", tool(cluster.bootstrap, "explain", "broker", "3"))

    controller = cluster.members[cluster.controller()]
    controller.stop()
    wait_until_unlisted(cluster, controller)
    election, address = f"Node {cluster.controller()} became the active controller", cluster.running[0].address
    assert [event for event in timeline(address) if event.startswith("Node ")][-1].startswith(election)


def test_a_follower_on_a_slow_link_is_named(tmp_path: pathlib.Path, own: Callable) -> None:
    cluster = own(DohleCluster(tmp_path, timings={}, cluster_balancer_slow_broker_demotion_enable="false"))
    links = [own(SlowLink(member.port, client_id=None if member.id == 3 else "(node|broker)-3")) for member in cluster.members.values()]
    for member, link in zip(cluster.members.values(), links, strict=True):
        with open(member.folder / "server.properties", "a") as properties:
            properties.write(f"advertised.listeners=PLAINTEXT://{link.address}\n")
    cluster.start().create("t", assignment=SPREAD[:2])
    producer, address = Producer({"bootstrap.servers": cluster.bootstrap, **QUIET}), cluster.members[1].address

    def write_and_check() -> Json | None:
        for _ in range(5):
            for partition in 0, 1:
                producer.produce("t", "record", partition=partition)
            assert producer.flush(WAIT_S) == 0
        return findings(address).get("node_slow")

    assert not write_and_check()
    for link in links:
        link.delay_s = 0.25
    assert culprits(cluster.wait("status names the follower", write_and_check)) == {"broker 3"}
    text = tool(address, "status", status=0)
    assert text.startswith("The cluster is DEGRADED. Writes succeed.") and "dohle explain broker 3" in text, text
    tool(address, "status", "--strict", status=1)
    write_and_check()
    explained = report(address, "explain", "broker", "3")
    longest = explained["tables"]["write_waits"][0]
    assert (longest["waits_for"], longest["which"]) == ("follower", 3), explained
    assert "broker_slow" in {event["kind"] for event in explained["timeline"]}
    assert "node_slow" in findings(address, "explain", "topic", "t")


def test_the_partitions_of_an_offline_directory_reject_writes(tmp_path: pathlib.Path, own: Callable) -> None:
    second = tmp_path / "second"
    cluster = own(DohleCluster(tmp_path, brokers=1, default_replication_factor=1))
    cluster.write_properties(cluster.members[1], log_dirs=f"{cluster.data},{second}")
    cluster.start().create("t", 4, replicas=1, segment_bytes=MIB)
    folders = sorted(second.glob("t-*"))
    shutil.rmtree(folders[0])
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "message.timeout.ms": 1000, **QUIET})

    def write_and_check() -> Json | None:
        producer.produce("t", b"x" * (MIB // 2), partition=int(folders[0].name[-1]))
        producer.flush(WAIT_S)
        return findings(cluster.bootstrap).get("writes_rejected")

    rejected = cluster.wait("the directory goes offline at a roll", write_and_check)
    assert [case["what"] for case in rejected["first"]] == [folder.name for folder in folders]
    assert rejected["caused_by"] == "directory_offline"
    assert f"Writes with acks=all FAIL on {len(folders)} of 4 partitions." in tool(cluster.bootstrap, "status", status=1)
    assert_in_order(timeline(cluster.bootstrap, "broker", "1"), f"{second} of broker 1 went offline: .*{folders[0].name}")


@pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a loop device needs root")
def test_a_full_disk_shows_what_fills_it_and_the_printed_commands_free_it(tmp_path: pathlib.Path, own: Callable) -> None:
    disk = own(PowerCutDisk(tmp_path / "disk", 128 * MIB).mount())
    node = own(Node(tmp_path))
    node.data = disk.mount_point / "data"
    node.start()
    create(node.address, "clicks", "orders", config={"segment.bytes": str(MIB)})
    produce(node.address, "orders", [{"value": b"x" * 100_000}] * 10)
    folder = node.data / "set-aside" / "orders-0" / "truncated-0-9.1"
    folder.mkdir(parents=True)
    (folder / f"{0:020}.log").write_bytes(b"x" * 60 * MIB)
    assert findings(node.address)["records_set_aside"]["first"][0]["reason"].startswith("60.00 MiB")
    tool(node.address, "status", "--strict", status=0)
    producer = Producer({"bootstrap.servers": node.address, "message.timeout.ms": 1000, **QUIET})

    def fill() -> Json | None:
        for _ in range(40):
            producer.produce("clicks", b"x" * 500_000)
        producer.flush(WAIT_S)
        # A write can also time out on a disk that is only nearly full.
        changes = re.findall(r"the log directory (rejects|accepts) writes", node.log_path.read_text())
        return findings(node.address).get("disk_full") if changes[-1:] == ["rejects"] else None

    for largest, command in ("set-aside records", "rm -r "), ("topic clicks", "dohle configs "):
        full = poll("the disk is full", fill, WAIT_S) or {}
        assert f"Largest: {largest} (" in full["first"][0]["reason"], full
        assert "Writes with acks=all FAIL" in tool(node.address, "status", status=1)
        assert report(node.address, "explain", "broker", "1")["tables"]["disk_usage"][0]["what"] == largest
        run_in_shell(full["next"][full["next"].index(command) : full["next"].index("; dohle explain")])
        poll("the disk has recovered", lambda: report(node.address, "status")["well"], WAIT_S)
        produce(node.address, "orders", [{"value": "again"}])
    assert_in_order(
        timeline(node.address), "rejects writes: out of disk space", "accepts writes again", "Changed retention.bytes of topic clicks"
    )


def test_a_user_learns_nothing_of_other_topics_or_the_brokers(tmp_path: pathlib.Path, own: Callable) -> None:
    node = own(GuardedNode(tmp_path)).start()
    create(node.address, "a-secret", "his")
    node.allow("bob", "--operation", "Describe", "--topic", "his")
    settings = tmp_path / "bob.properties"
    settings.write_text(
        f"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.type=PEM\nssl.truststore.location={node.authority.path}\n"
        f'sasl.jaas.config={PLAIN} required username="{BOB[0]}" password="{BOB[1]}";\n'
    )
    as_bob = ("--command-config", str(settings))
    assert "a-secret" in tool(node.address, "explain")
    created = "Created topic his with 1 partition and 1 replica, by client rdkafka at 127.0.0.1"
    assert [event for event in timeline(node.sasl, *as_bob) if "bob" not in event] == [created]
    assert str(node.data) not in tool(node.sasl, "explain", "broker", "1", *as_bob)
    for name in "a-secret", "absent":
        assert tool(node.sasl, "explain", "topic", name, *as_bob, status=1).startswith(f"Nothing is known about topic {name}.")
