"""What a cluster for each test costs: `dohle test-cluster` against franz-go's kfake and Apache Kafka."""

import contextlib
import itertools
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from dohle import Cluster

from harness import franz_go, java
from harness.embedded import receive, send
from harness.kafka import Kafka
from harness.node import BINARY
from page import Page
from rounds import DEAR_ROUNDS, PAIRS, QUICK, ROUNDS
from tables import Goal

# Starts a cluster, and gives its address.
Start = Callable[[], contextlib.AbstractContextManager[str]]
TESTS = 5 if QUICK else 100
_numbers = itertools.count()


@pytest.fixture(autouse=True)
def prepared(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """No download or compilation is timed, and all data is on the same disk."""
    java.folder_from("kafka", "lib")
    monkeypatch.setenv("DOHLE_BINARY", BINARY)
    monkeypatch.setenv("TMPDIR", str(tmp_path))


@contextlib.contextmanager
def dohle(nodes: int = 1) -> Iterator[str]:
    with Cluster(nodes) as cluster:
        yield cluster.bootstrap_servers


@contextlib.contextmanager
def kfake() -> Iterator[str]:
    with subprocess.Popen([franz_go.kfake()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process.stdout.readline().strip()


@contextlib.contextmanager
def apache_kafka() -> Iterator[str]:
    folder = Path(os.environ["TMPDIR"], f"kafka-{next(_numbers)}")
    node = Kafka(folder, group_initial_rebalance_delay_ms=0, offsets_topic_num_partitions=1).start()
    try:
        yield node.address
    finally:
        node.kill()


def one_test(servers: str) -> float:
    """Sends a record to a new topic, and reads it in a new group. Returns when it arrived."""
    name = f"test-{next(_numbers)}"
    assert send(Producer({"bootstrap.servers": servers}), name, b"a") == []
    with contextlib.closing(Consumer({"bootstrap.servers": servers, "group.id": name, "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe([name])
        assert receive(consumer).value() == b"a"
        return time.monotonic()


def seconds(start: Start, clusters: int = 1, tests_each: int = 1) -> float:
    """From the first start to the last record."""
    begin = time.monotonic()
    for _ in range(clusters):
        with start() as servers:
            arrivals = [one_test(servers) for _ in range(tests_each)]
    return arrivals[-1] - begin


def in_turns(rounds: int, **runs: Callable[[], float]) -> dict[str, list[float]]:
    taken = [{name: run() for name, run in runs.items()} for _ in range(rounds)]
    return {name: [of_round[name] for of_round in taken] for name in runs}


def test_start_to_first_record(page: Page) -> None:
    franz_go.kfake()
    one = in_turns(PAIRS, dohle=lambda: seconds(dohle), kfake=lambda: seconds(kfake))
    page.embedded.add("from the start to a group's first record, one node", "s", one, [Goal(1.5, "kfake")])
    three = in_turns(ROUNDS, dohle=lambda: seconds(lambda: dohle(3)), kafka=lambda: seconds(apache_kafka))
    page.embedded.add("the same with three nodes of Dohle and one of Kafka", "s", three, [Goal(0.2, "kafka")])


def test_suite(page: Page) -> None:
    taken = in_turns(DEAR_ROUNDS, dohle=lambda: seconds(dohle, clusters=TESTS), kafka=lambda: seconds(apache_kafka, tests_each=TESTS))
    page.embedded.add(f"{TESTS} such tests: a new Dohle for each, one Kafka for all", "s", taken, [Goal(1, "kafka")])
