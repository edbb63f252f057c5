"""The journal's pacing: what it does on a disk with a limit on writes, and what it costs a client that waits for each response."""

import contextlib
import functools
import operator
import os
from collections.abc import Callable
from pathlib import Path

import pytest

import steady
from harness.node import BINARY
from limited_disk import can_limit, limited_disk
from page import Page
from peers import Dohle
from provenance import printed
from rounds import MAIN_ROUNDS, PAIRS, Report, column, load, measured

pytestmark = pytest.mark.timeout(600)

TOPIC, PARTITIONS, RATE = "paced", 16, 3000
# What a gp3 volume of AWS allows by default.
WRITES_PER_S = 3000
# A fixed limit replaces the pacing, and no disk reaches this one.
UNPACED = {"log_journal_max_writes_per_second": 2**31 - 1}


@pytest.mark.skipif(not can_limit(), reason="limiting a loop device needs root, and the I/O controller of cgroups")
def test_a_limited_disk(page: Page) -> None:
    client = steady.Librdkafka()
    reports: dict[str, list[Report]] = {"base": [], "dohle": []}
    with limited_disk() as disk, contextlib.ExitStack() as stack:
        peer = Dohle(disk.folder / "node", "commit").start()
        stack.callback(peer.kill)
        disk.add(peer.pid)
        peer.create(TOPIC, PARTITIONS)
        steady.create_journals(client, peer, TOPIC, RATE)
        # All rounds without a limit come first, because the node remembers one for a while.
        for kind, limit in (("base", None), ("dohle", WRITES_PER_S)):
            disk.limit(limit)
            reports[kind] = [steady.measure(client, peer, TOPIC, RATE, steady.headline_seconds(RATE)) for _ in range(MAIN_ROUNDS)]
    for name in ("p50", "p99", "writes"):
        text, unit = steady.MEASURES[name]
        what = f"on a disk that allows {WRITES_PER_S:,} writes a second: {text}; base: no limit"
        page.pacing.add(what, unit, column(reports, operator.itemgetter(name)), key=f"limited disk {name}")


def test_a_waiting_client(tmp_path: Path, own: Callable[[Dohle], Dohle], page: Page) -> None:
    """`DOHLE_BASELINE_BINARY` may name an optimised build of another version to compare with."""
    other = os.environ.get("DOHLE_BASELINE_BINARY")
    peers = {}
    for kind, binary, settings in (("base", other, {} if other else UNPACED), ("dohle", BINARY, {})):
        peer = peers[kind] = own(Dohle(tmp_path / kind, "commit", **settings))
        peer.node.start(binary=binary)
        peer.create(TOPIC)
        steady.create_journals(steady.Librdkafka(), peer, TOPIC, RATE)
    reports: dict[str, list[Report]] = {kind: [] for kind in peers}
    for kind, peer in list(peers.items()) * PAIRS:
        arguments = ["--bootstrap-server", peer.address, "--topic", TOPIC, "--connections", 1, "--seconds", 1]
        reports[kind].append(measured(peer, functools.partial(load, "requests", *arguments)))
    rates = column(reports, lambda report: report["requests"] / report["seconds"])
    base = printed(other, "--version") if other else "without pacing"
    what = f"one client that waits for each response: requests; base: {base}"
    page.pacing.add(what, "1/s", rates, more_is_better=True, key="waiting client")
