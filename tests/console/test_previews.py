"""A change shows its cost first, applies what it has shown, and reports what has happened."""

import contextlib
import pathlib
import re
from collections.abc import Callable

import pytest
from confluent_kafka import AcknowledgeType, Producer, ShareConsumer, TopicPartition
from playwright.sync_api import Locator, Route, expect

from harness.cluster import DohleCluster
from harness.console import FOR_EVER, NOON_MS, Console, consumer, create, produce
from harness.load import QUIET, eventually
from harness.node import Node, dohle
from harness.ports import free_port

OpenConsole = Callable[..., Console]
TIMEOUT_S = 60


def commit(address: str, topic: str, offset: int) -> None:
    """The group has the topic's name."""
    with contextlib.closing(consumer(address, topic)) as reader:
        reader.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)


def committed(address: str, topic: str) -> int:
    with contextlib.closing(consumer(address, topic)) as reader:
        return reader.committed([TopicPartition(topic, 0)], TIMEOUT_S)[0].offset


def end(address: str, topic: str) -> int:
    return int(dohle("get-offsets", "--bootstrap-server", address, "--topic", topic).stdout.rsplit(":", 1)[1])


def cells(console: Console, table: str) -> Locator:
    return console.rows(table).locator("td")


def press_in_dialog(console: Console, name: str) -> None:
    console.dialog.last.locator(".actions").get_by_role("button", name=name, exact=True).click()


def test_a_reset_shows_what_it_skips_applies_just_that_and_is_restored(open_console: OpenConsole, node: Node, topic: str) -> None:
    create(node.address, topic, config=FOR_EVER)
    produce(node.address, topic, [{"value": "v", "timestamp": NOON_MS + 1000 * n} for n in range(10)])
    commit(node.address, topic, 4)
    console = open_console(node.console, timezone_id="Asia/Tokyo")
    console.go("group", name=topic)
    console.press("Reset offsets")
    console.fill(to="time", when="2024-02-29T21:00:02")
    expect(console.dialog).to_contain_text("Asia/Tokyo, +09:00")
    expect(cells(console, "New offsets")).to_have_text([f"{topic}-0", "4", "2", "0", "2"])
    console.fill(when="2042-02-28T21:00:02")
    expect(console.dialog).to_contain_text(re.compile("No message is that late.*skips 6 messages"))

    produce(node.address, topic, [{"value": "after the preview"}])
    commit(node.address, topic, 1)
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("Nothing was changed. It would now cost more")
    expect(cells(console, "New offsets")).to_have_text([f"{topic}-0", "1", "10", "9", "0"])
    assert committed(node.address, topic) == 1
    console.submit()
    expect(console.dialog).to_have_count(0)
    assert committed(node.address, topic) == 10

    latest = console.page.get_by_role("list", name="Offset resets").get_by_role("listitem").first
    expect(latest).to_contain_text(re.compile("dohle-console"))
    latest.get_by_role("button").click()
    expect(cells(console, "New offsets")).to_have_text([f"{topic}-0", "10", "1", "0", "9"])
    console.submit()
    expect(console.dialog).to_have_count(0)
    assert committed(node.address, topic) == 1

    console.change("button", "Delete")
    console.go("group", name=topic)
    expect(console.page.get_by_role("alert")).to_contain_text("not found")
    expect(console.main.get_by_role("button", name="Reset offsets")).to_have_count(0)
    console.go("diagnosis", type="group", name=topic)
    console.main.get_by_role("button", name="Restore the offsets").first.click()
    expect(cells(console, "New offsets")).to_have_text([f"{topic}-0", "none", "1", "1", "0"])
    console.submit()
    expect(console.dialog).to_have_count(0)
    assert committed(node.address, topic) == 1


def test_a_shorter_retention_says_when_fresh_messages_expire(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    console.go("topic", name=topic, tab="configs", filter="retention.ms")
    console.press("Change retention.ms")
    console.fill(value=129_600_000)
    expect(cells(console, "Values")).to_have_text(["retention.ms", "604800000 (7 days)", "129600000 (36 hours)"])
    console.fill(value=86_400)
    expect(cells(console, "Values").last).to_have_text("86400 (86.4 seconds)")
    produce(node.address, topic, [{"value": "fresh"}] * 3)
    console.submit()
    expect(console.dialog).to_contain_text(re.compile(r"3 messages, and all of them expire .*gone by \d{4}-.* UTC.*Nothing was changed"))
    expect(console.dialog.get_by_role("button", name="Change", exact=True)).to_be_disabled()
    console.dialog.get_by_role("checkbox").check()
    console.submit()
    expect(console.page.locator("#toast")).to_contain_text("deleted in the background")


def test_a_brokers_retention_names_the_topics_that_inherit_it(console: Console, node: Node, topic: str) -> None:
    create(node.address, f"0-{topic}")
    create(node.address, f"0-{topic}-own", config=FOR_EVER)
    console.go("node", name=1, filter="log.retention.ms")
    console.press("Change log.retention.ms")
    console.fill(value=3_600_000)
    expect(console.column("Affected topics", 1).filter(has_text=topic)).to_have_text([f"0-{topic}"])
    expect(console.dialog.get_by_role("button", name="Change", exact=True)).to_be_disabled()


def test_changes_of_a_topic_name_its_groups_and_producers_and_it_stays_deleted(open_console: OpenConsole, node: Node, topic: str) -> None:
    create(node.address, topic)
    producer = Producer({"bootstrap.servers": node.address, "client.id": "checkout", **QUIET})
    for _ in range(5):
        producer.produce(topic, "v")
    assert producer.flush(TIMEOUT_S) == 0
    del producer
    commit(node.address, topic, 2)
    console, other_tab = open_console(node.console), open_console(node.console)
    other_tab.go("topic", name=topic)
    other_tab.press("Produce")
    console.go("topic", name=topic, tab="partitions")

    console.press("Add partitions")
    expect(console.dialog).to_contain_text("About 50% of the keys move")
    expect(cells(console, "Affected groups")).to_have_text([topic, "3"])
    press_in_dialog(console, "Cancel")
    console.press("Delete messages")
    console.fill(before=4)
    expect(console.dialog).to_contain_text("deletes up to 4 messages")
    expect(cells(console, "Affected groups")).to_have_text([topic, "2"])
    press_in_dialog(console, "Cancel")
    console.press("Delete")
    expect(console.dialog).to_contain_text(re.compile("up to 5 messages.*checkout at 127.0.0.1.*creates the topic again"))
    console.fill(confirm=topic)
    console.submit()
    expect(console.dialog).to_have_count(0)

    other_tab.fill(value="too late")
    other_tab.submit()
    expect(other_tab.dialog.get_by_role("alert")).to_have_text("There is no such topic. Nothing was changed.")
    assert topic not in dohle("topics", "--bootstrap-server", node.address, "--list").stdout


def test_a_share_group_skips_one_message_and_keeps_its_acknowledgements(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    produce(node.address, topic, [{"value": value} for value in ["poison", "done", "done"]])
    reset = ("--reset-offsets", "--group", topic, "--topic", topic, "--to-earliest", "--execute")
    dohle("share-groups", "--bootstrap-server", node.address, *reset)

    def consume(count: int) -> list[bytes]:
        """Releases the poison message, and accepts the others."""
        settings = {"bootstrap.servers": node.address, "group.id": topic, "share.acknowledgement.mode": "explicit", **QUIET}
        values: list[bytes] = []
        with contextlib.closing(ShareConsumer(settings)) as member:
            member.subscribe([topic])

            def has_all() -> bool:
                for message in member.poll(0.1):
                    values.append(message.value())
                    member.acknowledge(message, AcknowledgeType.RELEASE if message.value() == b"poison" else AcknowledgeType.ACCEPT)
                return len(values) >= count

            eventually(has_all)
            member.commit_sync()
        return values

    assert consume(3) == [b"poison", b"done", b"done"]
    produce(node.address, topic, [{"value": "new"}])
    console.go("group", name=topic)
    console.press(f"Move {topic} 0")
    expect(console.dialog).to_contain_text("skips 1 message, and reads 2 messages again")
    press_in_dialog(console, "Cancel")
    console.press(f"Messages of {topic} 0")
    console.dialog.get_by_role("button", name="Open offset 0").click()
    console.dialog.last.get_by_role("button", name="Skip this message").click()
    expect(console.dialog.last).to_contain_text("skips 1 message, offset 0")
    console.submit()
    expect(console.dialog).to_have_count(0)
    assert consume(1) == [b"new"]


def test_a_transaction_that_has_committed_meanwhile_is_not_aborted(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": topic, **QUIET})

    def begin() -> None:
        producer.begin_transaction()
        producer.produce(topic, "v")
        assert producer.flush(TIMEOUT_S) == 0

    producer.init_transactions(TIMEOUT_S)
    begin()
    console.go("transactions", filter=topic)
    console.press(f"Abort {topic}")
    expect(cells(console, "Partitions of the transaction")).to_have_text([f"{topic}-0"])
    producer.commit_transaction(TIMEOUT_S)
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("No transaction is open")
    begin()
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("It would now cost more")
    producer.commit_transaction(TIMEOUT_S)


@pytest.mark.parametrize("arrives", [True, False])
def test_a_message_whose_response_is_lost_is_not_written_twice(console: Console, node: Node, topic: str, arrives: bool) -> None:
    def lose(route: Route) -> None:
        if arrives:
            route.fetch()
        route.abort()

    create(node.address, topic)
    console.page.route(re.compile("/api/change/apply"), lose)
    console.go("topic", name=topic)
    console.press("Produce")
    console.fill(value="once")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("The message may have been written.")
    press_in_dialog(console, "Check the result")
    if arrives:
        expect(console.page.locator("#toast")).to_contain_text("The message has offset 0")
    else:
        expect(console.dialog.get_by_role("alert")).to_contain_text("The node has no record of it")
    assert end(node.address, topic) == int(arrives)


def test_cancel_cancels_or_is_too_late_while_a_node_hangs_and_maintenance_asks_can_stop(
    open_console: OpenConsole, tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    """Node 3 keeps its leadership and its place in the ISR while it is stopped."""
    cluster = DohleCluster(tmp_path, brokers=1, broker_session_timeout_ms=120_000, offsets_topic_num_partitions=1)
    request.addfinalizer(cluster.kill)
    cluster.members |= {number: cluster.member(number, "broker") for number in (2, 3)}
    url, address, hanging = f"http://127.0.0.1:{free_port()}", cluster.members[1].address, cluster.members[3]
    cluster.write_properties(cluster.members[1], console_listener=url)
    cluster.start()
    cluster.create("led", assignment=[[3, 1, 2]])
    cluster.create("followed", assignment=[[1, 2, 3]])
    produce(address, "led", [{"value": "v"}] * 3)
    commit(address, "led", 1)
    console, other_tab = open_console(url), open_console(url)
    console.go("group", name="led")
    console.press("Reset offsets")
    console.fill(to="latest")
    expect(console.dialog).to_contain_text("skips 2 messages")
    other_tab.go("topic", name="followed", tab="partitions")
    other_tab.press("Produce")
    other_tab.fill(value="irrevocable")

    hanging.pause()
    with console.page.expect_request(re.compile("/api/change/apply")):
        console.submit()
    expect(console.dialog).to_contain_text("Waiting for the cluster…")
    # Until the console has noticed the stall, the other tab's request for metadata may go to node 3 too.
    eventually(lambda: f"Waiting for {hanging.address} to respond" in cluster.members[1].said())
    press_in_dialog(console, "Cancel")
    expect(console.page.locator("#toast")).to_have_text("Cancelled. Nothing was changed.")
    other_tab.submit()
    (segment,) = (cluster.members[1].data / "followed-0").glob("*.log")
    eventually(lambda: b"irrevocable" in segment.read_bytes())
    press_in_dialog(other_tab, "Cancel")
    expect(other_tab.dialog).to_contain_text("It is too late to cancel")
    hanging.go_on()
    expect(other_tab.page.locator("#toast")).to_contain_text("It was too late to cancel. The message has offset 0")
    assert committed(address, "led") == 1

    console.go("nodes")
    console.press("Start maintenance: node 2")
    expect(console.dialog).to_contain_text("Node 2 can stop now.")
    hanging.kill()
    console.submit()
    expect(console.dialog).to_contain_text(re.compile("Node 2 cannot stop now. Writes to .* would fail.*Nothing was changed"))
