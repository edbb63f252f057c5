"""Leaders are killed with -9 while four producers write into six partitions: at acks=all every acknowledged record is found once, in
its producer's order, on all replicas. The same run at acks=0 and acks=1 has to lose something, or it has proved nothing."""

import random
import time

import pytest

from harness.cluster import IS_CONTROL
from harness.history import check, check_seen
from harness.ledger import JavaWriter, Watcher, Writer, read_all

PARTITIONS = 6
# Why the controller fences a killed broker when it does not wait for the session to expire.
NOTICED = ("its process exited", "it was the active controller and stopped responding")
CLUSTER = {"replica_lag_time_max_ms": 10_000}


def times_noticed(cluster, member):
    return sum(cluster.times_logged(f"broker {member.id} is fenced: {cause}") for cause in NOTICED)


def kill_and_bring_back(cluster, topics, chance):
    """Kills a leader of the topics some time into the load, and starts it again when another leads; returns when it was killed, and
    whether the controller noticed before the session expired."""
    time.sleep(chance.uniform(0.2, 1.0))
    leader = cluster.leader(topics[0], chance.randrange(PARTITIONS))
    before = times_noticed(cluster, leader)
    leader.kill()
    killed = time.monotonic()
    others = set(cluster.members) - {leader.id}
    for topic in topics:
        cluster.wait_for_leaders(topic, others)
    time.sleep(chance.uniform(0, 0.5))
    leader.start()
    for topic in topics:
        cluster.wait_in_sync(topic)
    return killed, times_noticed(cluster, leader) > before


def lose_a_tail(cluster, topic, writer):
    """A leader dies with what it took while its followers slept. Two of three controllers sleep too: all stay in sync as far as anybody knows."""
    leader = cluster.leader(topic)
    followers = [member for member in cluster.members.values() if member is not leader]
    for follower in followers:
        follower.pause()
    # The first of these may still reach a follower, in the response to a fetch that it sent before the pause.
    for _ in range(3):
        # The next one for partition 0.
        sequence = -(-len(writer.ledger.sent_at) // PARTITIONS) * PARTITIONS
        cluster.wait("the leader takes a record alone", lambda: sequence in writer.ledger.acked)
    leader.kill()
    for follower in followers:
        follower.go_on()
    cluster.wait_for_leaders(topic, {follower.id for follower in followers})
    leader.start()
    cluster.wait_in_sync(topic)


def test_nothing_acknowledged_by_all_is_lost_when_leaders_are_killed(shared, tmp_path, request, own):
    cluster, chance = shared, random.Random(7)
    safe, unsafe, careless = topics = ("kills-all", "kills-1", "kills-0")
    for topic in topics:
        cluster.create(topic, PARTITIONS, min_insync_replicas=2)
    java = own(JavaWriter(tmp_path, cluster.bootstrap, safe, 9, 300))
    java.wait_for_first()
    load = [Writer(cluster.bootstrap, safe, range(PARTITIONS), f"p{number}", 500, enable_idempotence=True).start() for number in range(3)]
    one = Writer(cluster.bootstrap, unsafe, range(PARTITIONS), "one", 2000, acks=1, pad=200).start()
    none = Writer(cluster.bootstrap, careless, range(PARTITIONS), "none", 1000, acks=0).start()
    watcher = Watcher(cluster.bootstrap, safe, PARTITIONS).start()
    load[0].wait_for(100)
    gaps, noticed, kills = [], [], request.config.getoption("--kills")
    # Two processors for three nodes and six clients: more load would measure waiting.
    for _ in range(kills):
        killed, was_noticed = kill_and_bring_back(cluster, topics, chance)
        noticed.append(was_noticed)
        cluster.wait("every partition takes records", lambda: len(load[0].ledger.first_ack_after(killed)) == PARTITIONS)
        gaps.append(max(load[0].ledger.first_ack_after(killed).values()) - killed)
    # Some of these kills may have cost nothing.
    for topic, writer in ((unsafe, one), (careless, none)):
        lose_a_tail(cluster, topic, writer)
    ledgers = [writer.stop() for writer in load] + [java.stop()]
    lossy = {"acks=1": (unsafe, one.stop()), "acks=0": (careless, none.stop())}
    read = read_all(cluster.bootstrap, safe, PARTITIONS)
    seen = watcher.stop()
    acked = sum(len(ledger.acked) for ledger in ledgers)
    print(
        f"{kills} kills, {acked} records acknowledged by all; until each partition took records again: {sorted(round(gap, 2) for gap in gaps)} s"
    )
    assert not (found := check(ledgers, read)), found
    assert not any(ledger.failed for ledger in ledgers), [ledger.failed for ledger in ledgers]
    assert not (found := check_seen(seen, read)) and not watcher.findings, (found, watcher.findings)
    cluster.check_identical(safe)
    lost = {
        name: len(check([ledger], read_all(cluster.bootstrap, topic, PARTITIONS), exactly_once=False).lost)
        for name, (topic, ledger) in lossy.items()
    }
    print(f"noticed before the session expired: {noticed.count(True)}; lost where that is allowed: {lost}")
    assert all(lost.values()), f"a run in which acks=0 and acks=1 lose nothing proves nothing: {lost}"
    # In some of them the machine may have been busy with others.
    assert IS_CONTROL or noticed.count(True) > kills / 2, f"most failovers waited for the session to expire: {noticed}"
