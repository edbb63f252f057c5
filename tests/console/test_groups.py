"""What happened to a group before anybody looked, and what happens while somebody does."""

import contextlib
import re
import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from confluent_kafka import TopicPartition
from playwright.sync_api import APIResponse, expect

from harness.console import Console, consumer, create, produce, with_console
from harness.load import eventually
from harness.node import Node
from harness.wire import Connection

OFFSET_COMMIT, FIND_COORDINATOR = 8, 10


def settle(readers, shares):
    def has_settled():
        for reader in readers:
            reader.poll(0.01)
        return [len(reader.assignment()) for reader in readers] == shares

    eventually(has_settled)


def test_rebalances_and_lag_are_shown_from_before_the_page_was_opened(console, node, topic):
    create(node.address, topic, partitions=4)
    first, second = (consumer(node.address, topic, client) for client in ("first", "second"))
    try:
        first.subscribe([topic])
        settle([first], [4])
        produce(node.address, topic, [{"value": "v", "partition": 0}] * 100)
        first.commit(offsets=[TopicPartition(topic, 0, 30)], asynchronous=False)
        second.subscribe([topic])
        settle([first, second], [2, 2])
        first.commit(offsets=[TopicPartition(topic, 0, 90)], asynchronous=False)

        console.go("group", name=topic)
        expect(console.figure("Total lag")).to_have_text("10")
        generations = console.page.get_by_role("list", name="Rebalances").get_by_role("listitem")
        expect(generations).to_have_count(2)
        expect(generations.first).to_contain_text(re.compile(rf"2 members.*joined.*second.*{topic} 2–3.*gave up.*first.*{topic} 2–3"))
        chart, reading = console.page.get_by_role("img", name="Lag over time"), console.page.locator("output strong")
        chart.press("Home")
        expect(reading).to_have_text("70")

        console.press("Delete")
        console.submit()
        expect(console.dialog.get_by_role("alert")).to_contain_text("Stop its consumers first")
        console.page.keyboard.press("Escape")
        second.close()
        settle([first], [4])
        produce(node.address, topic, [{"value": "v", "partition": 0}] * 5)
        expect(generations.first).to_contain_text(re.compile("1 member.*left.*second.*got.*first"))
        expect(console.figure("Total lag")).to_have_text("15")
        chart.press("End")
        expect(reading).to_have_text("15")
        console.go()
        expect(console.rows("Groups with the highest lag").filter(has_text=topic).locator("td").last).to_have_text("15")
    finally:
        first.close()
        second.close()


def test_a_past_that_cannot_be_read_is_asked_for_again_after_a_minute(console, node, topic):
    create(node.address, topic)
    reader = consumer(node.address, topic)
    reader.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
    reader.close()
    page, asked = console.page, []

    def refuse(route):
        asked.append(route)
        route.fulfill(status=503, json={"error_code": 503, "message": "Not now."})

    page.route(re.compile("/api/group/history"), refuse)
    page.add_init_script("window.now = 0; performance.now = () => window.now")
    console.go("group", name=topic)
    expect(console.main).to_contain_text("Not now.")
    for _ in range(2):
        with page.expect_response(re.compile(r"/api/group\?")):
            page.evaluate("dispatchEvent(new Event('changed'))")
    assert len(asked) == 1
    with page.expect_request(re.compile("/api/group/history")):
        page.evaluate("window.now = 60000")


@pytest.fixture
def crowded(tmp_path: Path) -> Iterator[Node]:
    """A node with more groups than fit into one response. The lag of `g0042` is 42, and only `g0007` reads `rare`."""
    node = with_console(Node(tmp_path, offsets_topic_num_partitions=3, log_flush_policy="os"))

    def string(text: str) -> bytes:
        return struct.pack(">h", len(text)) + text.encode()

    def commit(number: int, topic: str, offset: int) -> bool:
        group = string(f"g{number:04}")
        connection.call(FIND_COORDINATOR, 0, group)
        offsets = struct.pack(">i", 1) + string(topic) + struct.pack(">iiqh", 1, 0, offset, 0)
        return connection.call(OFFSET_COMMIT, 2, group + struct.pack(">ihq", -1, 0, -1) + offsets)[-2:] == b"\0\0"

    try:
        create(node.address, "orders", "rare")
        produce(node.address, "orders", [{"value": "v"}] * 1010)
        with contextlib.closing(Connection(SimpleNamespace(host="127.0.0.1", port=node.port))) as connection:
            for number in range(1010):
                eventually(lambda number=number: commit(number, "orders", 1010 - number))
            eventually(lambda: commit(7, "rare", 0))
        yield node
    finally:
        node.kill()


@pytest.mark.long
def test_the_node_pages_sorts_and_filters_a_long_list_of_groups(crowded: Node, open_console: Callable[[str], Console]) -> None:
    console = open_console(crowded.console)
    console.go()
    expect(console.column("Groups with the highest lag", 1)).to_have_text([f"g{number}" for number in range(1009, 1004, -1)])
    console.go("groups")
    names = console.column("Groups", 1)
    expect(console.main).to_contain_text("1–50 of 1,010")
    console.press("Next")
    expect(names.first).to_have_text("g0050")
    console.press("Total lag")
    expect(names.first).to_have_text("g1009")
    console.fill(filter="G100")
    expect(names).to_have_text([f"g{number}" for number in range(1009, 999, -1)])
    console.fill(filter="rare")
    expect(names).to_have_text(["g0007"])
    console.go("topic", name="rare", tab="groups")
    expect(names).to_have_text(["g0007"])

    def get(query: str) -> APIResponse:
        return console.page.request.get(f"{crowded.console}/api/groups?{query}", headers={"X-Dohle-Console": "1"})

    assert (len(get("").json()), get("").headers["x-total-count"]) == (1000, "1010")
    row = {"name": "g0042", "type": "classic", "state": "Empty", "members": 0, "topics": ["orders"], "lag": 42}
    assert get("offset=42&limit=1").json() == [row]
    assert get("offset=5000").json() == []
    assert [get(query).status for query in ("limit=1001", "offset=-1", "sort=colour")] == [400] * 3
