"""The balancer: what filling a new broker costs, and how planning time grows with the cluster."""

import os
import pathlib
import re
import subprocess
import sys

import pytest
from confluent_kafka import Producer

from harness.balancing import configure, counts, state
from harness.cluster import DohleCluster
from harness.node import BINARY
from page import Page
from rounds import QUICK
from tables import Goal

PARTITIONS = 24
RECORD_BYTES = 100_000
MIB = 1 << 20
WAIT_S = 600
# The topic's size, and the rate of moves per second. 50 is the default.
TOPIC_MIB, RATE_MIB = (96, 8) if QUICK else (1200, 50)


def fill(cluster: DohleCluster, mebibytes: int) -> None:
    """Leaves the records out of the page cache, so that the copies read from the disk."""
    producer, value = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True}), os.urandom(RECORD_BYTES)
    for _ in range(mebibytes * MIB // RECORD_BYTES // PARTITIONS):
        for partition in range(PARTITIONS):
            producer.produce("bulk", value, partition=partition)
        assert producer.flush(WAIT_S) == 0
    for segment in cluster.folder.glob("node*/data/bulk-*/*.log"):
        with segment.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def p99_ms(cluster: DohleCluster, seconds: float) -> float:
    probe = pathlib.Path(__file__).with_name("produce_latency.py")
    return float(subprocess.check_output([sys.executable, probe, cluster.bootstrap, "probe", "1000", "100", str(seconds)]))


def test_filling_a_new_broker(page: Page, tmp_path: pathlib.Path, request: pytest.FixtureRequest) -> None:
    # The nodes share one disk, whose other contents must not count.
    cluster = DohleCluster(tmp_path, timings={}, cluster_balancer_max_disk_percent=95)
    request.addfinalizer(cluster.kill)
    cluster.start().create("bulk", PARTITIONS)
    fill(cluster, TOPIC_MIB)
    cluster.members[4] = cluster.member(4, "broker")
    cluster.recover()
    cluster.create("probe", assignment=[[1, 2, 3, 4]], flush_policy="commit")
    # The new broker's share is three quarters of the partitions. The probe ends before they have arrived.
    least, seconds = PARTITIONS * 3 // 4, 0.6 * TOPIC_MIB / RATE_MIB
    # A warm-up, in which the nodes create their journals.
    p99_ms(cluster, 7)
    # A chance stall of the disk must not flatter the ratio.
    before, fenced = min(p99_ms(cluster, seconds / 2) for _ in range(3)), cluster.times_logged(" is fenced: ")
    configure(cluster, f"cluster.balancer.mode=continuous,cluster.balancer.throttled.rate={RATE_MIB * MIB}")
    cluster.wait("the moves begin", lambda: counts(cluster, "bulk")[4], WAIT_S)
    during = p99_ms(cluster, seconds)
    cluster.wait("the moves end", lambda: not any(map(state(cluster).get, ("moves", "queued_moves", "waiting"))), WAIT_S)
    assert counts(cluster, "bulk")[4] == least and cluster.times_logged(" is fenced: ") == fenced
    moved = sum(member.said().count("moving a replica of bulk-") for member in cluster.all())
    sizes = {"dohle": [moved * TOPIC_MIB / PARTITIONS], "base": [least * TOPIC_MIB / PARTITIONS]}
    page.balancer.add("a fourth broker joins three: data moved; base: the minimum", "MiB", sizes, [Goal(1.2, "base")])
    measure = f"a synced producer during moves at {RATE_MIB} MiB/s: p99; base: without moves"
    page.balancer.add(measure, "ms", {"dohle": [during], "base": [before]}, [Goal(2, "base")])


def test_planning_time(page: Page) -> None:
    program = pathlib.Path(BINARY).with_name("examples") / "plan_time"
    printed = subprocess.check_output([program, *(["--quick"] if QUICK else [])], text=True)
    (_, tenth_ms), (replicas, whole_ms) = re.findall(r"(\d+) replicas: .* in ([\d.]+) ms", printed)
    measure = f"a plan for 1,000 brokers and {int(replicas):,} replicas; base: a tenth of both"
    page.balancer.add(measure, "ms", {"dohle": [float(whole_ms)], "base": [float(tenth_ms)]}, [Goal(15, "base")])
