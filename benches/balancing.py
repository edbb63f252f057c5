"""Adds a fourth broker to three, and measures the bytes moved, a synced producer's p99 meanwhile, and fenced brokers.

DOHLE_BINARY=target/release/dohle PYTHONPATH=tests python benches/balancing.py [--quick] [--idle-partitions N]
"""

import argparse
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from confluent_kafka import Producer

from harness.balancing import configure, counts, state
from harness.cluster import DohleCluster

PARTITIONS = 24
RECORD_BYTES = 100_000
MIB = 1 << 20
WAIT_S = 1800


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


def measure(cluster: DohleCluster, mebibytes: int, rate: int, idle_partitions: int) -> None:
    cluster.start().create("bulk", PARTITIONS)
    fill(cluster, mebibytes)
    cluster.members[4] = cluster.member(4, "broker")
    cluster.recover()
    cluster.create("probe", assignment=[[1, 2, 3, 4]], flush_policy="commit")
    for number in range(idle_partitions // 1000):
        cluster.create(f"idle{number}", 1000, replicas=1)
    # The new broker's share is three quarters of the partitions. The probe ends before they have arrived.
    least, seconds = PARTITIONS * 3 // 4, 0.6 * mebibytes / rate
    before, fenced = p99_ms(cluster, seconds), cluster.times_logged(" is fenced: ")
    configure(cluster, f"cluster.balancer.mode=continuous,cluster.balancer.throttled.rate={rate * MIB}")
    cluster.wait("the moves begin", lambda: counts(cluster, "bulk")[4], WAIT_S)
    began = time.monotonic()
    during = p99_ms(cluster, seconds)
    cluster.wait("the moves end", lambda: not any(map(state(cluster).get, ("moves", "queued_moves", "waiting"))), WAIT_S)
    moved = sum(len(re.findall("moving a replica of bulk-", member.said())) for member in cluster.all())
    print(f"moved {moved * mebibytes // PARTITIONS} MiB in {time.monotonic() - began:.1f} s at a limit of {rate} MiB/s")
    print(f"bytes moved: {moved / least:.2f} of the minimum (goal: 1.2)")
    print(f"producer's p99: {before:.1f} ms before, {during:.1f} ms during, {during / before:.2f} times (goal: 2)")
    print(f"log lines of fenced brokers: {cluster.times_logged(' is fenced: ') - fenced} (goal: 0)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="96 MiB at 8 MiB/s, instead of 2,400 MiB at the default rate")
    parser.add_argument("--idle-partitions", type=int, default=0, help="further partitions to plan for, in multiples of 1,000")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        # The nodes share one disk, whose other contents must not count.
        cluster = DohleCluster(folder, timings={}, cluster_balancer_max_disk_percent=95)
        try:
            measure(cluster, *((96, 8) if options.quick else (2400, 50)), options.idle_partitions)
        finally:
            cluster.kill()


if __name__ == "__main__":
    main()
