"""The console shows the balancer's moves, and what it cannot mend."""

import pathlib
import re
from collections.abc import Callable, Iterator

import pytest
from playwright.sync_api import expect

from harness.balancing import tool
from harness.cluster import DohleCluster
from harness.console import Console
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
    expect(cells).to_have_text(["t-0", "Drain", "Node 2", "Node 1", re.compile(r"KiB of 2\.6 MiB"), re.compile(r"\d")])
    pair.members[2].kill()
    expect(cells.last).to_contain_text("the partition has no leader")
    expect(console.page.get_by_text("Cannot move t-1 off broker 2")).to_be_visible()
