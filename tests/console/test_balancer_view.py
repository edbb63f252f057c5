"""The console shows the balancer's work, and starts maintenance, a drain and a rebalance after their dry runs."""

import pathlib
import re
from collections.abc import Callable, Iterator

import pytest
import requests
from playwright.sync_api import expect

from harness.balancing import counts, state, tool
from harness.cluster import DohleCluster
from harness.console import Console
from harness.node import dohle
from harness.ports import free_port


@pytest.fixture
def pair(tmp_path: pathlib.Path) -> Iterator[DohleCluster]:
    cluster = DohleCluster(tmp_path, brokers=1, cluster_balancer_interval_ms=200, broker_session_timeout_ms=60_000)
    cluster.members[2] = cluster.member(2, "broker")
    yield cluster
    cluster.kill()


def test_a_move_shows_with_its_reason_and_progress(open_console: Callable[[str], Console], pair: DohleCluster) -> None:
    url = f"http://127.0.0.1:{free_port()}"
    pair.write_properties(pair.members[1], console_listener=url)
    pair.start().create("t", assignment=[[2], [2]])
    for _ in range(3):
        pair.write("t", bytes(900_000))
    tool(pair, "drain", "--id", 2, "--throttle", 1, "--max-moves", 1)
    console = open_console(url)
    console.go("nodes")
    cells = console.rows("Moves").locator("td")
    expect(cells).to_have_text(["t-0", "Drain", "Node 2", "Node 1", re.compile(r"KiB of ≈2\.6 MiB"), re.compile(r"\d")])
    expect(console.column("Brokers", 2)).to_have_text(["Up", "Draining"])
    pair.members[2].kill()
    expect(cells.last).to_contain_text("the partition has no leader")
    expect(console.page.get_by_text("Cannot move t-1 off broker 2")).to_be_visible()


def overview(open_console: Callable[[str], Console], cluster: DohleCluster, **settings: str) -> Console:
    url = f"http://127.0.0.1:{free_port()}"
    cluster.write_properties(cluster.members[1], console_listener=url, **settings)
    cluster.start()
    console = open_console(url)
    console.go()
    return console


def check_dry_run(console: Console, button: str, moves: list[str]) -> None:
    """Leaves the dialog without submitting it."""
    console.press(button)
    expect(console.rows("Planned moves")).to_have_text([re.compile(move) for move in moves])
    console.page.keyboard.press("Escape")


@pytest.mark.parametrize("how", ["button", pytest.param("command", marks=pytest.mark.long)])
def test_maintenance_drain_and_balance_follow_their_dry_runs(open_console: Callable[[str], Console], pair: DohleCluster, how: str) -> None:
    console = overview(open_console, pair)
    states = console.column("Brokers", 2)
    pair.create("both", assignment=[[2, 1]])
    check_dry_run(console, "Start maintenance: node 2", ["both-0.*Node 2.*Node 1"])
    assert state(pair)["maintenance"] == []
    console.change(how, "Start maintenance: node 2")
    expect(states).to_have_text(["Up", "In maintenance"])
    expect(console.page.locator(".verdict")).to_contain_text(re.compile("in maintenance: 1. node 2"))
    pair.wait_for_leaders("both", [1])
    console.change(how, "End maintenance: node 2")
    expect(states).to_have_text(["Up", "Up"])

    console.press("Drain: node 2")
    expect(console.dialog.get_by_role("alert")).to_contain_text("Cannot move both-0 off broker 2")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text(["Cannot move both-0 off broker 2"] * 2)
    console.page.keyboard.press("Escape")
    dohle("topics", "--bootstrap-server", pair.bootstrap, "--delete", "--topic", "both")
    pair.create("t", assignment=[[2], [2]])
    check_dry_run(console, "Drain: node 2", ["Drain.*Node 2.*Node 1"] * 2)
    assert state(pair)["draining"] == []
    console.change(how, "Drain: node 2")
    expect(states).to_have_text(["Up", "Drained"])
    expect(console.main).not_to_contain_text("is draining")
    expect(console.rows("Balancer history").filter(has_text="drain").first).to_be_visible()
    console.change(how, "Cancel drain: node 2")

    check_dry_run(console, "Balance", ["Node 1.*Node 2"])
    assert counts(pair, "t") == {1: 2}
    console.change(how, "Balance")
    pair.wait("the replicas are spread", lambda: counts(pair, "t") == {1: 1, 2: 1})


def test_a_read_only_console_shows_what_would_not_survive_and_only_plans_the_remedy(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster = DohleCluster(tmp_path, brokers=2, broker_rack="a", cluster_balancer_mode="off")
    request.addfinalizer(cluster.kill)
    cluster.members[3] = cluster.member(3, "broker")
    cluster.write_properties(cluster.members[3], broker_rack="b")
    console = overview(open_console, cluster, console_read_only="true")
    cluster.create("t", assignment=[[1, 2]], min_insync_replicas=1)
    console.page.reload()
    expect(console.page.locator(".verdict")).to_contain_text(re.compile("not survive its failure: 1. t-0.*Two voters"))
    console.press("Balance")
    expect(console.rows("Planned moves").first).to_contain_text("Rack spread")
    expect(console.dialog.get_by_role("button", name="Balance", exact=True)).to_be_disabled()
    api, headers = f"{console.url}/api/change", {"x-dohle-console": "1"}
    balance = {"id": "1", "change": {"kind": "start_job", "job": "balance"}}
    assert requests.post(f"{api}/apply", json=balance, headers=headers, timeout=60).status_code == 403
    assert requests.post(f"{api}/preview", json={"kind": "start_job", "job": "drain"}, headers=headers, timeout=60).status_code == 400
