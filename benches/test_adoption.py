"""What the switch from Apache Kafka costs, beside a restart of Kafka on the same files."""

import os
import signal
import time
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.cluster_view import client_settings
from harness.manual import wait_until
from harness.migration import EXECUTE, TIMEOUT_S, Migration
from harness.node import dohle
from page import Page
from rounds import QUICK
from tables import Goal

PARTITIONS = 100 if QUICK else 1000


def wait_for_records(cluster: Migration, count: int) -> None:
    """Until every log responds, and has this many records."""
    expected = {f"many:{index}:{count}" for index in range(PARTITIONS)}
    command = ("get-offsets", "--bootstrap-server", cluster.address, "--topic", "many")
    wait_until("every log responds", lambda: set(dohle(*command, check=False).stdout.split()) == expected)


def stop_cleanly(cluster: Migration) -> None:
    """`down` alone kills a Kafka that is slow to stop, whose restart would then include a recovery."""
    os.kill(int((cluster.home() / "pid").read_text()), signal.SIGTERM)
    wait_until("Kafka has closed its logs", lambda: len(list(cluster.home().glob("data*/.kafka_cleanshutdown"))) == 2)
    cluster.kafka("down")


@pytest.mark.timeout(900)
def test_p10_adoption(page: Page, tmp_path: Path) -> None:
    cluster = Migration(tmp_path, "4.4.0")
    try:
        cluster.create()
        dohle("topics", "--bootstrap-server", cluster.address, "--create", "--topic", "many", "--partitions", str(PARTITIONS))
        wait_for_records(cluster, 0)
        producer = Producer(client_settings(cluster.address) | {"enable.idempotence": True})
        for index in range(PARTITIONS):
            producer.produce("many", bytes(100), partition=index)
        assert producer.flush(TIMEOUT_S) == 0
        del producer
        stop_cleanly(cluster)
        begin = time.monotonic()
        cluster.start_kafka()
        wait_for_records(cluster, 1)
        restart_s = time.monotonic() - begin
        stop_cleanly(cluster)
        begin = time.monotonic()
        cluster.run(EXECUTE)
        cluster.start_dohle()
        wait_for_records(cluster, 1)
        adoption_s = time.monotonic() - begin
    finally:
        cluster.kill()
    measure = f"{PARTITIONS:,} partitions of a stopped Kafka: adopt and start (Kafka: restart) until every log responds"
    page.many.add(measure, "s", {"dohle": [adoption_s], "kafka": [restart_s]}, [Goal(1, "kafka")])
