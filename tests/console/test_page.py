"""The page as a whole: its weight, themes and keys, a cluster that loses a node, and 10,000 topics."""

import os
import re
import shutil
import tempfile

import pytest
from playwright.sync_api import expect

from harness.cluster import DohleCluster
from harness.console import create, produce, with_console
from harness.node import Node
from harness.ports import free_port

FIRST_PAGE_BYTES_MAX = 300_000


def received_bytes(console):
    """Of each address once, however often the page has asked again by now."""
    sizes = console.page.evaluate("performance.getEntries().map((entry) => [entry.name, entry.transferSize ?? 0])")
    return sum(dict(sizes).values())


def test_the_theme_follows_the_system_until_the_other_is_chosen(open_console, node):
    console = open_console(node.console, color_scheme="dark")
    body = console.page.locator("body")
    console.go()
    expect(body).to_have_css("background-color", "rgb(15, 19, 25)")
    console.page.get_by_role("button", name="Light or dark").click()
    console.page.reload()
    expect(body).to_have_css("background-color", "rgb(246, 247, 249)")


def test_a_keyboard_is_enough(console, node):
    keys, title = console.page.keyboard, console.page.get_by_role("heading", level=1)
    console.go()
    expect(title).to_have_text("Overview")
    keys.type("gt")
    expect(title).to_have_text("Topics")
    keys.press("Tab")
    keys.press("Enter")
    keys.type("by-keys\n")
    expect(title).to_have_text("by-keys")
    produce(node.address, "by-keys", [{"value": "one"}, {"value": "two"}])
    keys.type("gt")
    expect(console.rows("Topics").filter(has_text="by-keys")).to_be_visible()
    keys.type("/by-ke\n")
    expect(console.rows("Messages")).to_have_count(2)
    keys.type("jj\n")
    expect(console.dialog.get_by_label("Value", exact=True)).to_have_text("one")
    keys.press("Escape")
    expect(console.page.get_by_role("button", name="Open offset 0")).to_be_focused()
    keys.type("gn")
    expect(title).to_have_text("Nodes and disks")
    keys.press("Control+k")
    keys.type("by-k")
    expect(console.dialog.get_by_role("link")).to_contain_text(["by-keys"])
    keys.press("Enter")
    expect(title).to_have_text("by-keys")


def test_a_hidden_tab_asks_nothing(console):
    console.page.clock.install()
    console.go("groups")
    expect(console.rows("Groups").first).to_be_visible()
    calls = console.page.evaluate_handle(
        "(() => { const calls = [], own = fetch; fetch = (...all) => (calls.push(1), own(...all)); return calls })()"
    )
    console.page.evaluate("Object.defineProperty(document, 'hidden', { value: true, configurable: true })")
    before = calls.evaluate("calls => calls.length")
    console.page.clock.run_for(600_000)
    assert calls.evaluate("calls => calls.length") == before
    with console.page.expect_request("**/api/groups"):
        console.page.evaluate("delete document.hidden; document.dispatchEvent(new Event('visibilitychange'))")


def test_a_node_that_is_killed_shows_everywhere(open_console, tmp_path, request):
    cluster, address = DohleCluster(tmp_path), f"127.0.0.1:{free_port()}"
    request.addfinalizer(cluster.kill)
    cluster.write_properties(cluster.members[1], console_listener=address)
    cluster.start()
    cluster.create("copied")
    cluster.create("single", assignment=[[1], [3]], partitions=2, **{"min.insync.replicas": 1})
    cluster.write("single", b"still there")
    console = open_console(f"http://{address}")
    console.go("nodes")
    expect(console.figure("Voters online")).to_have_text("3 of 3")
    expect(console.column("Disks", 2)).to_have_text([str(member.data) for member in cluster.members.values()])
    expect(console.column("Disks", 6).first).to_have_text(re.compile(r"\d+ % of ≈?[\d.]+ [MGTP]iB"))
    cluster.members[3].kill()
    expect(console.column("Brokers", 2)).to_have_text(["Up", "Up", "Down"])
    expect(console.figure("Voters online")).to_have_text("2 of 3")
    console.go()
    expect(console.page.locator(".verdict")).to_contain_text(
        re.compile("NOT WELL.*not in service: 1. node 3.*without a leader: 1. single-1")
    )
    expect(console.column("Unhealthy partitions", 1)).to_have_text(["single", "copied"])
    console.go("topic", name="single")
    expect(console.main).to_contain_text("Skipped because there is no leader: partition 1.")
    expect(console.column("Messages", 5)).to_have_text(["still there"])
    cluster.members[1].kill()
    console.go("topics")
    expect(console.page.get_by_role("alert")).to_contain_text("is not responding")


@pytest.mark.long
def test_ten_thousand_topics_are_one_light_page(open_console, tmp_path, request):
    # On a disk it takes longer to remove so many directories than to run the test.
    has_room = os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 2**30
    folder = tempfile.TemporaryDirectory(dir="/dev/shm" if has_room else tmp_path)
    request.addfinalizer(folder.cleanup)
    node = Node(folder.name)
    request.addfinalizer(node.kill)
    with_console(node)
    for first in range(0, 10_000, 1000):
        create(node.address, *(f"shop.orders.region-{number}" for number in range(first, first + 1000)))
    produce(node.address, "shop.orders.region-7777", [{"value": "v"}])
    console = open_console(node.console)
    console.go()
    expect(console.figure("Topics")).to_have_text("10,000")
    assert 10_000 < received_bytes(console) < FIRST_PAGE_BYTES_MAX
    console.go("topics")
    expect(console.main).to_contain_text("1–50 of 10,000")
    expect(console.rows("Topics")).to_have_count(50)
    console.press("Size")
    expect(console.column("Topics", 1).first).to_have_text("shop.orders.region-7777")
    assert received_bytes(console) < FIRST_PAGE_BYTES_MAX
    console.fill(filter="9999 ORDERS")
    expect(console.column("Topics", 1)).to_have_text(["shop.orders.region-9999"])
