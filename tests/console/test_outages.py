"""The console and `dohle status` name the cause of an outage, and say whether writes succeed."""

import pathlib
import re
from collections.abc import Callable

import pytest
from playwright.sync_api import expect

from harness.cluster import DohleCluster
from harness.console import Console
from harness.node import dohle
from harness.ports import free_port
from harness.power import CAN_BE_CUT, PowerCutDisk


def start_with_console(cluster: DohleCluster) -> str:
    """Returns the URL of the console, which node 1 serves."""
    address = f"127.0.0.1:{free_port()}"
    cluster.write_properties(cluster.members[1], console_listener=address)
    cluster.start()
    cluster.create("t", assignment=[[1, 2, 3]])
    return f"http://{address}"


def status_with(cluster: DohleCluster, *parts: str) -> str:
    """Waits until the report has all of these."""

    def report() -> str:
        text = dohle("status", "--bootstrap-server", cluster.members[1].address, check=False).stdout
        assert all(part in text for part in parts), text
        return text

    return cluster.wait("status names the cause", report)


@pytest.mark.skipif(not CAN_BE_CUT, reason="mounting a loop device needs root")
def test_a_full_disk_is_not_a_dead_node(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster = DohleCluster(tmp_path / "cluster")
    disk = PowerCutDisk(tmp_path / "disk", 64 << 20).mount()
    request.addfinalizer(disk.kill)
    request.addfinalizer(cluster.kill)
    cluster.members[3].data = disk.mount_point / "data"
    cluster.write_properties(cluster.members[3])
    url = start_with_console(cluster)
    disk.fill()
    dohle("console-producer", "--bootstrap-server", cluster.members[1].address, "--topic", "t", stdin=("x" * 100_000 + "\n") * 20)
    text = status_with(cluster, "Writes succeed.", "the node is running, but fenced", "without node 3 (its disk is full)")
    assert "Replace a dead node" not in text and "AWAY" not in text, text
    console = open_console(url)
    console.go()
    expect(console.page.locator(".verdict")).to_contain_text(re.compile("Writes succeed.*the node is running, but fenced"))
    expect(console.column("Brokers", 2)).to_have_text(["Up", "Up", "Disk full"])


def test_a_frozen_broker_is_reported_as_by_status_and_old_figures_are_marked(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    # The session outlasts the test, so the metadata never shows the outage.
    cluster = DohleCluster(tmp_path, broker_session_timeout_ms=600_000)
    request.addfinalizer(cluster.kill)
    console = open_console(start_with_console(cluster))
    frozen = 2 if cluster.controller() == 3 else 3
    cluster.create("single", assignment=[[frozen]], min_insync_replicas=1)
    console.go()
    age, up = console.main.locator(".age").first, console.figure("Brokers up")
    expect(up).to_have_text("3 of 3")
    up.select_text()
    expect(age).to_contain_text(re.compile(r"This is the state of .* UTC\. Updates are paused while text is selected"))
    cluster.members[frozen].pause()
    with console.page.expect_response(re.compile("/api/status")) as first:
        console.page.evaluate("getSelection().removeAllRanges(); dispatchEvent(new Event('changed'))")
    assert "Writes succeed" not in first.value.json()["headline"]
    expect(up).to_have_text("2 of 3")
    expect(console.column("Brokers", 2).nth(frozen - 1)).to_contain_text("Not responding")
    first_line = status_with(cluster, "Writes with acks=all FAIL", "Voters that are unreachable").splitlines()[0]
    expect(console.main.locator(".verdict")).to_contain_text(first_line)
    expect(age).to_be_empty()
    cluster.members[1].pause()
    expect(age).to_contain_text("It may be out of date")


def test_a_lost_majority_is_named_and_writes_fail(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster = DohleCluster(tmp_path)
    request.addfinalizer(cluster.kill)
    console = open_console(start_with_console(cluster))
    cluster.members[3].kill()
    cluster.members[2].kill()
    first_line = status_with(cluster, "Writes with acks=all FAIL on 1 of 1 partition", "voters that are down: 2").splitlines()[0]
    assert "lost its majority" in first_line
    console.go()
    expect(console.page.locator(".verdict")).to_contain_text(re.compile("Writes with acks=all FAIL on 1 of 1 partition.*lost its majority"))


def test_a_dead_controller_is_not_shown_as_the_leader(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster, address = DohleCluster(tmp_path, brokers=1, controllers=1), f"127.0.0.1:{free_port()}"
    request.addfinalizer(cluster.kill)
    cluster.write_properties(cluster.members[2], console_listener=address)
    cluster.start()
    console = open_console(f"http://{address}")
    console.go("nodes")
    expect(console.figure("Leader")).to_have_text("Node 1")
    cluster.controllers[1].kill()
    expect(console.figure("Leader")).to_have_text("None")
    expect(console.column("Quorum", 3).first).to_have_text("Unknown")
    expect(console.main).to_contain_text("The quorum has no majority")


def test_the_overview_reports_lost_records_and_links_to_their_offsets(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster = DohleCluster(tmp_path, brokers=1)
    request.addfinalizer(cluster.kill)
    node, address = cluster.members[1], f"127.0.0.1:{free_port()}"
    cluster.write_properties(node, console_listener=address)
    cluster.start()
    cluster.create("t", assignment=[[1]])
    for value in (b"kept", b"lost"):
        cluster.write("t", value)
    node.stop()
    (segment,) = (node.data / "t-0").glob("*.log")
    segment.write_bytes(segment.read_bytes()[:-3])
    node.start()
    status_with(cluster, "The cluster has LOST RECORDS.")
    console = open_console(f"http://{address}")
    console.go()
    reported = console.page.locator(".verdict.warn li", has_text="offsets 1 to 1")
    reported.get_by_role("link", name="Explain").click()
    expect(console.page.locator("h1")).to_contain_text("Diagnosis")
    expect(console.page.locator(".verdict.warn", has_text="offsets 1 to 1")).to_be_visible()
