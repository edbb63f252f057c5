"""Processes of a cluster are killed and paused under load, and a clock jumps. Rows F2, F3, F5, F6, F15 and F17 of docs/internals/faults.md;
F1 are the leader kills of tests/cluster."""

import ctypes.util
import glob
import itertools
import time

import pytest
from confluent_kafka.admin import AdminClient

from harness.cluster import NEVER_MS, WAIT_S, DohleCluster
from harness.group_history import check as check_group
from harness.group_member import Confluent
from harness.ledger import read_all
from harness.node import dohle
from harness.stand import SESSION_S, Stand, chance

FAKETIME = next(iter(glob.glob("/usr/lib/*/faketime/libfaketime.so.1")), ctypes.util.find_library("faketime"))


@pytest.fixture
def cluster(tmp_path, own):
    """A broker leaves the ISR only by being fenced."""
    return own(DohleCluster(tmp_path, replica_lag_time_max_ms=NEVER_MS)).start()


@pytest.fixture
def rounds(request):
    return range(request.config.getoption("--rounds"))


@pytest.mark.long
def test_f2_followers_die_and_come_back_at_any_time(cluster, rounds, request):
    stand, dice = Stand(cluster), chance(request)
    for _ in rounds:
        leader = cluster.leader("t")
        victim = dice.choice([member for member in cluster.members.values() if member is not leader])
        victim.kill()
        stand.flow_without(victim)
        time.sleep(dice.uniform(0, 3))
        victim.start()
        stand.flow()
        cluster.wait_in_sync("t")
    stand.judge()


def test_f3_the_active_controller_dies(cluster, rounds):
    """Also where it leads partitions. What was created is known to all that live, and to the dead one when it is back."""
    stand, names = Stand(cluster), map("after-{}".format, itertools.count())

    def kill():
        """Returns whether the election began because the controller's connections closed, before its lease expired."""
        name, victim = next(names), cluster.members[cluster.controller()]
        cause = f"the active controller, node {victim.id}, is down: this node starts an election"
        before = cluster.times_logged(cause)
        victim.kill()
        cluster.create(name, 1, assignment=[[other for other in cluster.members if other != victim.id]])
        stand.flow_without(victim)
        victim.start()
        cluster.wait_in_sync("t")
        assert cluster.partitions(name, [victim.id])
        return cluster.times_logged(cause) > before

    # The lease is no setting, and lasts about a second: it expires first if the machine stalls just then. So the majority of five counts.
    for _ in rounds:
        noticed = []
        while noticed.count(True) < 3:
            noticed.append(kill())
            assert noticed.count(False) < 3, f"most elections waited for the lease to expire: {noticed}"
    stand.judge()


@pytest.mark.long
def test_f5_a_leader_sleeps_longer_than_its_session(cluster, rounds, request):
    stand, dice = Stand(cluster), chance(request)
    for _ in rounds:
        sleeper = cluster.leader("t", dice.randrange(stand.count))
        sleeper.pause()
        slept = time.monotonic()
        stand.flow_without(sleeper)
        print(f"all partitions took records again {stand.gap_since(slept):.2f} s after the leader fell asleep")
        time.sleep(dice.uniform(0, 3))
        sleeper.go_on()
        stand.flow()
        cluster.wait_in_sync("t")
    stand.judge()


@pytest.mark.long
def test_f15_leaders_freeze_with_batches_under_way(cluster, rounds, request):
    """What was on its way to a frozen leader is sent to the next one, with what comes later. Then the frozen one goes on, and finds it."""
    stand, dice = Stand(cluster, per_second=3000), chance(request)
    for _ in range(2 * len(rounds)):
        partition = dice.randrange(stand.count)
        frozen = cluster.leader("t", partition)
        frozen.pause()
        others = [number for number in cluster.members if number != frozen.id]
        cluster.wait_for_leaders("t", others)
        # Batches of the same producers are in the log of the next leader.
        stand.flow()
        frozen.go_on()
        stand.flow(2000)
        cluster.wait_in_sync("t")
    stand.judge()


@pytest.mark.long
def test_f5_the_active_controller_sleeps(cluster, rounds):
    stand = Stand(cluster)
    for _ in rounds:
        sleeper = cluster.members[cluster.controller()]
        sleeper.pause()
        stand.flow()
        time.sleep(SESSION_S)
        sleeper.go_on()
        stand.flow()
        cluster.wait_in_sync("t")
    stand.judge()


@pytest.mark.long
def test_f6_the_coordinator_of_a_group_sleeps(cluster, tmp_path, own, rounds):
    """The group goes on elsewhere; nobody misses a record, and no partition has two readers in one generation."""
    stand = Stand(cluster)
    members = [own(Confluent(tmp_path, cluster.bootstrap, "t", "group", 6000)) for _ in range(2)]
    cluster.wait("both read", lambda: all(member.held() for member in members) and all(member.records() for member in members))
    for _ in rounds:
        # A client that was asked before goes on asking where the coordinator was then.
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        described = cluster.wait("the group is described", lambda: admin.describe_consumer_groups(["group"])["group"].result(WAIT_S))
        sleeper = cluster.members[described.coordinator.id]
        sleeper.pause()
        stand.flow()
        time.sleep(SESSION_S)
        sleeper.go_on()
        stand.flow()
        cluster.wait_in_sync("t")
    stand.judge()
    read = read_all(cluster.bootstrap, "t", stand.count)

    def all_read():
        return len({(record.partition, record.offset) for member in members for record in member.records()}) == len(read)

    cluster.wait("the group has read all", all_read, 60)
    for member in members:
        member.end()
    for member in members:
        member.wait()
    assert [member.fault() for member in members] == [None, None]
    found = check_group({member.name: list(member.events()) for member in members}, read)
    assert not found, found


@pytest.mark.long
def test_f17_a_clock_jumps(tmp_path, own, rounds):
    """By an hour, there and back, on one node: no leader changes, since time that counts is measured by a clock that does not jump."""
    if not FAKETIME:
        pytest.skip("libfaketime is not installed")
    jump = tmp_path / "jump"
    jump.write_text("+0")
    cluster = own(DohleCluster(tmp_path / "cluster"))
    odd = cluster.members[2]
    odd.environment = {
        "LD_PRELOAD": str(FAKETIME), "FAKETIME_TIMESTAMP_FILE": str(jump), "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_CACHE_DURATION": "1",
    }  # fmt: skip
    cluster.start()
    stand = Stand(cluster)
    before = {number: at.leader for number, at in cluster.partitions("t").items()}
    for _ in rounds:
        for offset in ("+1h", "-1h", "+0"):
            jump.write_text(offset)
            time.sleep(SESSION_S + 1)
            stand.flow()
    assert {number: at.leader for number, at in cluster.partitions("t").items()} == before
    stand.judge()


def test_a_broker_that_is_gone_after_a_crash_of_all_is_named_and_can_be_done_without(tmp_path, own):
    """Without syncs, the others do not know whether it had more."""
    timings = {"broker_session_timeout_ms": 1000, "broker_heartbeat_interval_ms": 300}
    cluster = own(DohleCluster(tmp_path / "cluster", log_flush_policy="os", **timings)).start()
    cluster.create("t", 3)
    cluster.kill()
    *others, gone = cluster.members.values()
    for member in others:
        member.start(wait=False)
    advice = f"`dohle cluster unregister --id {gone.id}`"
    cluster.wait("somebody says how to go on", lambda: any(advice in member.said() for member in others), 60)
    assert all(at.leader == -1 for at in cluster.partitions("t").values())
    dohle("cluster", "unregister", "--bootstrap-server", others[0].address, "--id", str(gone.id))
    cluster.wait_for_leaders("t", among={member.id for member in others})
