"""Keeper beside Apache ZooKeeper: requests, memory, the start, and a change of the leader."""

import collections
import contextlib
import functools
import itertools
import shutil
import subprocess
import time
import types

import pytest

from harness import jute
from harness.keeper import SERVERS, ApacheMember, Ensemble, Member, wait_until
from jvm import warm_up
from peers import TICKS_PER_S, resident_mib
from rounds import DEAR_ROUNDS, QUICK, ROUNDS, load, measured, sample
from tables import Goal

KINDS = {"dohle": Member, "zookeeper": ApacheMember}
OPERATIONS = ["create", "set", "get"]
REQUESTS = 40_000 if QUICK else 200_000
# Short, because the nodes of a warm-up stay in the heap.
WARM_UP_REQUESTS, WARM_UP_S = REQUESTS // 4, 15
NODES = 100_000 if QUICK else 1_000_000
MB_PER_MIB = 1.048576
_numbers = itertools.count()
pytestmark = pytest.mark.timeout(1200)


@pytest.fixture
def fresh(tmp_path):
    """Makes an ensemble that is not started yet, with the settings of ZooKeeper's sample file."""
    subprocess.run([SERVERS / "zookeeper", "lib"], stdout=subprocess.DEVNULL, check=True)

    @contextlib.contextmanager
    def make(kind, count=1):
        ensemble = Ensemble(tmp_path / kind, count, KINDS[kind], tickTime=2000, initLimit=10, syncLimit=5)
        for member in ensemble.members:
            member.short_timings = False
        try:
            yield ensemble
        finally:
            ensemble.kill()
            shutil.rmtree(tmp_path / kind)

    return make


def turns(rounds):
    return list(KINDS) * rounds


def ask(member, operation, prefix, nodes=REQUESTS):
    return load("znodes", operation, "--server", member.address, "--prefix", prefix, "--nodes", nodes)


def opens_a_session(member):
    """That is a write, so it needs a leader. ZooKeeper never answers on some connections that come too early."""
    with contextlib.suppress(OSError), jute.dial(member.port, jute.greeting(40_000)) as connection:
        connection.settimeout(0.5)
        return jute.frame_from(connection)


def seconds_until_it_serves(member, event):
    begin = time.monotonic()
    event()
    wait_until("a session is open", lambda: opens_a_session(member), pause_s=0.002)
    return time.monotonic() - begin


def test_keeper_requests(fresh, page):
    def work(member, operation, nodes=REQUESTS):
        return ask(member, operation, f"/{next(_numbers)}-" if operation == "create" else "/warm-", nodes)

    rates = {operation: collections.defaultdict(list) for operation in OPERATIONS}
    warm_up_turns = []

    def warm(member, operation):
        warm_up_turns.append(operation)
        work(member, operation, WARM_UP_REQUESTS)

    # ZooKeeper goes first, and Keeper repeats its warm-up, so that both hold as many nodes.
    for kind in reversed(turns(DEAR_ROUNDS)):
        with fresh(kind) as ensemble:
            (member,) = ensemble.start().members
            ask(member, "create", "/warm-")
            for operation in OPERATIONS:
                if kind == "zookeeper":
                    warm_up([member.process.pid], functools.partial(warm, member, operation), WARM_UP_S)
                while kind == "dohle" and operation in warm_up_turns:
                    warm_up_turns.remove(operation)
                    work(member, operation, WARM_UP_REQUESTS)
                done = measured(types.SimpleNamespace(name=kind, pid=member.process.pid), functools.partial(work, member, operation))
                rates[operation][kind].append(sample(done["requests"] / max(done["broker_cpu_s"], 1 / TICKS_PER_S), done))
    for operation, values in rates.items():
        page.keeper.add(f"`{operation}`, 100 B: requests per CPU second", "1/s", values, [Goal(5, "zookeeper")], more_is_better=True)


def test_keeper_memory(fresh, page):
    most = collections.defaultdict(list)
    for kind in turns(DEAR_ROUNDS):
        with fresh(kind) as ensemble:
            (member,) = ensemble.start().members
            ask(member, "create", "/node-", NODES)
            most[kind].append(resident_mib(member.process.pid, "VmHWM") * MB_PER_MIB)
    page.keeper.add(f"{NODES:,} nodes of 100 B: most memory", "MB", most, [] if QUICK else [Goal(250)])


def test_keeper_start(fresh, page):
    start, idle = collections.defaultdict(list), collections.defaultdict(list)
    for kind in turns(ROUNDS):
        with fresh(kind) as ensemble:
            (member,) = ensemble.members
            start[kind].append(1000 * seconds_until_it_serves(member, functools.partial(member.start, wait=False)))
            time.sleep(1)
            idle[kind].append(resident_mib(member.process.pid))
    page.keeper.add("from the start until the first session is open", "ms", start, [Goal(50)])
    page.keeper.add("idle: memory", "MiB", idle, [Goal(15)])


def test_keeper_change_of_leader(fresh, page):
    gaps = collections.defaultdict(list)
    for kind in turns(ROUNDS):
        with fresh(kind, 3) as ensemble:
            for member in ensemble.start().members:
                wait_until("each member serves", functools.partial(opens_a_session, member))
            leader = ensemble.leader()
            follower = next(member for member in ensemble.members if member is not leader)
            gaps[kind].append(seconds_until_it_serves(follower, leader.kill))
    page.keeper.add("three members: from SIGKILL of the leader until the next write", "s", gaps, [Goal(0.5)])
