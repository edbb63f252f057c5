"""Promote, failover and failback."""

import re
import threading
from collections.abc import Callable
from contextlib import closing

from harness.mirror import (
    TIMEOUT_S,
    Mirror,
    commit,
    consumer,
    create_topic,
    producer,
    read,
    send,
)
from harness.node import Node, dohle
from harness.offsets import committed_offsets
from harness.tiered import LATEST, Partition


def test_a_promote_refuses_a_written_topic_and_takes_a_still_one(source: Node, target: Node, mirror: Mirror) -> None:
    for name in ("busy", "still"):
        create_topic(source.address, name)
    send(source.address, "still", "a b")
    mirror.create()
    done, sender = threading.Event(), producer(source.address)

    def write() -> None:
        while not done.wait(0.05):
            send(sender, "busy", "x")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        assert "busy-0 is still written" in mirror.text("promote", "--quiet-ms", 600_000, status=1)
        for _ in range(2):
            assert "Promoted with all records" in mirror.text("promote", "--topics", "still")
    finally:
        done.set()
        writer.join()
    send(target.address, "still", "c")
    assert read(target.address, "still") == "a b c"
    mirror.wait_for("busy-0", state="mirroring", end_offset=Partition(source.address, "busy").offset(LATEST))


def test_a_producer_with_the_id_of_a_mirrored_one_is_no_duplicate_even_in_a_chain(
    source: Node, target: Node, mirror: Mirror, start: Callable[..., Node]
) -> None:
    assert create_topic(source.address, "t").append(0, producer_id=0, sequence=0) == (0, 0)
    mirror.create().wait_for("t-0", end_offset=1)
    third = start("third")
    chained = Mirror(target.address, third.address).create()
    mirror.text("failover")
    for _ in range(2):
        assert Partition(target.address, "t").append(1, producer_id=0, sequence=0) == (0, 2)
    chained.wait_for("t-0", end_offset=3)
    chained.text("failover")
    last = Partition(third.restart_after_kill().address, "t")
    assert last.append(2, producer_id=0, sequence=0) == (0, 4)
    assert last.read("read_committed") == [0, 1, 2]


def test_a_commit_beyond_the_copy_skips_nothing_after_a_failover(source: Node, target: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t", 2)
    send(source.address, "t", "a b")
    commit(source.address, "g", "t", 50, 7)
    mirror.create().wait("offsets", lambda: committed_offsets(target.address, "g", "t", 2) == {0: 2, 1: 0})
    source.kill()
    mirror.text("failover")
    for partition in (0, 1):
        send(target.address, "t", f"new{partition}", partition)
    with closing(consumer(target.address, "g")) as member:
        member.subscribe(["t"])
        assert {message.value() for message in member.consume(2, TIMEOUT_S)} == {b"new0", b"new1"}


def test_a_forgotten_producer_is_reported_and_a_failback_sets_its_records_aside(source: Node, target: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t")
    send(source.address, "t", "a b")
    commit(source.address, "g", "t", 1)
    mirror.create().text("promote")
    send(source.address, "t", "forgotten")
    send(target.address, "t", "c d")
    commit(target.address, "g", "t", 3)
    mirror.wait_for("t-0", left_behind=1)
    assert "t-0: written at the source after the promote" in dohle("status", "--bootstrap-server", target.address, check=False).stdout

    back = Mirror(target.address, source.address, "back").create("--failback")
    (path,) = re.findall(r"offsets 2 to 2 are in (\S+)", back.wait_for("t-0", end_offset=4, lag=0)["set_aside"])
    assert "forgotten" in dohle("dump-log", "--files", path, "--print-data-log").stdout
    mirror.wait_for("t-0", left_behind=0)
    source.restart_after_kill()
    back.text("promote")
    send(source.address, "t", "e")
    assert read(source.address, "t") == "a b c d e"
    assert committed_offsets(source.address, "g", "t", 1) == {0: 3}
    Mirror(source.address, target.address, "again").create("--failback").wait_for("t-0", end_offset=5)


def test_a_failback_keeps_the_records_before_the_start_time(source: Node, target: Node, mirror: Mirror) -> None:
    create_topic(source.address, "t")
    send(source.address, "t", "a b")
    commit(source.address, "g", "t", 1)
    assert "Group g is behind --start-time" in mirror.create("--start-time=2100-01-01T00:00:00.000").text("promote", status=1)
    mirror.text("promote", "--accept=groups")
    assert committed_offsets(target.address, "g", "t", 1) == {0: 2}
    send(target.address, "t", "c")
    Mirror(target.address, source.address, "back").create("--failback").text("promote")
    assert read(source.address, "t") == "a b c"


def test_a_group_that_reads_one_topic_here_still_gets_the_offsets_of_another(source: Node, target: Node, mirror: Mirror) -> None:
    for name in ("moved", "staying"):
        create_topic(source.address, name)
        send(source.address, name, "a b")
        commit(source.address, "g", name, 1)
    mirror.create().text("promote", "--topics=moved")
    with closing(consumer(target.address, "g")) as member:
        member.subscribe(["moved"])
        assert [message.value() for message in member.consume(1, TIMEOUT_S)] == [b"b"]
        commit(source.address, "g", "staying", 2)
        mirror.text("promote")
    assert committed_offsets(target.address, "g", "staying", 1) == {0: 2}
