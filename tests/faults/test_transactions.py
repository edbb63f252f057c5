"""Transactions while brokers and clients fail: rows F19 to F21 of docs/internals/faults.md.

`dohle prove` tries the messages that no client sends on purpose."""

import contextlib
import itertools
import os
import pathlib
import signal
import sys

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, IsolationLevel, Producer, TopicPartition
from confluent_kafka.admin import OffsetSpec

from harness import franz_go
from harness.cluster import ANSWER_S, DohleCluster, make_cluster
from harness.load import QUIET, Load, eventually, read_back
from harness.network import CAN_BE_MADE, Network
from harness.node import dohle
from harness.program import Program, java
from harness.stand import chance
from programs.librdkafka_hop import again

PROGRAMS = pathlib.Path(__file__).with_name("programs")
CHAIN = ["first", "second", "third"]
PARTITIONS = 3
PER_SECOND = 100
# Longer than the timeouts of requests and transactions, which clients may wait for one after the other.
TIMEOUT_S = 180
STABLE_AFTER_S = 90


class Reader:
    """Follows what is committed to a topic; `values` has a list for each partition."""

    def __init__(self, cluster, topic, partitions):
        self.values = [[] for _ in range(partitions)]
        self._consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "unused", "enable.auto.commit": False, **QUIET})
        self._consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])

    def count(self):
        for message in self._consumer.consume(10_000, 0.1):
            if not message.error():
                self.values[message.partition()].append(message.value().decode())
        return sum(map(len, self.values))

    def kill(self):
        self._consumer.close()


def wait_until_stable(cluster):
    """The last stable offset is the high watermark, in every partition of every topic."""

    def ends(isolation):
        topics = cluster.admin().list_topics(timeout=ANSWER_S).topics
        wanted = {TopicPartition(name, number): OffsetSpec.latest() for name, topic in topics.items() for number in topic.partitions}
        asked = cluster.admin().list_offsets(wanted, isolation_level=isolation)
        return {(at.topic, at.partition): end.result(ANSWER_S).offset for at, end in asked.items()}

    cluster.wait(
        "no transaction is open", lambda: ends(IsolationLevel.READ_COMMITTED) == ends(IsolationLevel.READ_UNCOMMITTED), STABLE_AFTER_S
    )


@contextlib.contextmanager
def killed(_cluster, victim):
    victim.kill()
    yield
    victim.start()


@contextlib.contextmanager
def paused(_cluster, victim):
    victim.pause()
    yield
    victim.go_on()


@contextlib.contextmanager
def cut_off(cluster, victim):
    """From the other nodes; clients still reach it."""
    cluster.network.isolate(victim.id)
    yield
    cluster.network.heal()


@pytest.mark.long
def test_f19_a_chain_of_topics_while_brokers_and_clients_fail(tmp_path, own, request):
    """Read, process, write, by librdkafka (v1) and then by Kafka Streams (v2): the last topic has the input, once and in its order."""
    cluster = own(DohleCluster(tmp_path, network=own(Network(3)) if CAN_BE_MADE else None)).start()
    for topic in CHAIN:
        cluster.create(topic, PARTITIONS)
    command = [sys.executable, PROGRAMS / "librdkafka_hop.py", cluster.bootstrap, *CHAIN[:2], PARTITIONS]
    librdkafka = own(Program(tmp_path / "librdkafka", command)).start()
    streams = own(Program(tmp_path / "streams", java(PROGRAMS / "StreamsHop.java", cluster.bootstrap, *CHAIN[1:]))).start()
    reader, load = own(Reader(cluster, CHAIN[-1], PARTITIONS)), Load(cluster.bootstrap)

    def passed_on(count):
        cluster.wait(f"{count} records have come through", lambda: librdkafka.runs and streams.runs and reader.count() >= count, TIMEOUT_S)

    load.begin(CHAIN[:1], PARTITIONS, PER_SECOND)
    passed_on(1)
    dice = chance(request)
    for _ in range(request.config.getoption("--rounds")):
        for fault in [killed, paused, cut_off] if CAN_BE_MADE else [killed, paused]:
            victim = cluster.leader(dice.choice(CHAIN[1:]), dice.randrange(PARTITIONS))
            others = sorted(set(cluster.members) - {victim.id})
            with fault(cluster, victim):
                for topic in CHAIN:
                    cluster.wait_for_leaders(topic, among=others, via=others)
                if fault is killed:
                    passed_on(load.next + 1)
            for topic in CHAIN:
                cluster.wait_in_sync(topic)
            passed_on(load.next + 1)
        librdkafka.process.send_signal(signal.SIGUSR1)
        streams.kill()
        assert librdkafka.process.wait(TIMEOUT_S) == -signal.SIGKILL, librdkafka.said()
        librdkafka.start()
        streams.start()
        passed_on(load.next + 1)
    load.end()
    passed_on(load.next)
    wait_until_stable(cluster)
    print(f"{load.next} records came through")
    sent = [[value for (_, at, _), value in sorted(load.acked.items()) if at == partition] for partition in range(PARTITIONS)]
    expected = [[f"{before} {value}" for before, value in enumerate(values)] for values in sent]
    assert reader.values == expected
    assert [value for _, value in sorted(read_back(cluster.bootstrap, CHAIN[-1], PARTITIONS).items())] == list(itertools.chain(*expected))


@pytest.fixture(params=[1, 3], ids=["one node", "three nodes"])
def nodes(request, tmp_path, own):
    copies = {"default_replication_factor": request.param, "min_insync_replicas": min(request.param, 2)}
    return own(DohleCluster(tmp_path, request.param, **copies)).start()


@pytest.mark.parametrize("damage", ["zeroed", "cut"])
def test_f20_a_damaged_snapshot_of_producers_is_made_anew(nodes, damage):
    """What it said of an open transaction is in the log, too."""
    nodes.create("t", replicas=len(nodes.members))
    writer = Producer({"bootstrap.servers": nodes.bootstrap, "transactional.id": "writer", "transaction.timeout.ms": 600_000, **QUIET})
    again(writer.init_transactions)
    for value in ("committed", "open"):
        writer.begin_transaction()
        writer.produce("t", value, partition=0)
        assert writer.flush(TIMEOUT_S) == 0
        if value == "committed":
            again(writer.commit_transaction)
    nodes.stop()
    for member in nodes.all():
        snapshots = sorted((member.data / "t-0").glob("*.snapshot"))
        assert snapshots, f"node {member.id} has left no snapshot of its producers"
        for snapshot in snapshots:
            content = snapshot.read_bytes()
            snapshot.write_bytes(bytes(min(53, len(content))) + content[53:] if damage == "zeroed" else content[: len(content) // 2])
    nodes.start()
    eventually(lambda: list(read_back(nodes.bootstrap, "t", 1).values()) == ["committed"])
    again(writer.commit_transaction)
    eventually(lambda: list(read_back(nodes.bootstrap, "t", 1).values()) == ["committed", "open"])


@pytest.mark.long
@pytest.mark.parametrize("level", [1, 2], ids=["v1", "v2"])
def test_f21_no_producer_is_told_to_end_while_brokers_are_killed(tmp_path, own, request, level):
    """Apache's client commits 10,000 transactions for each round, with a kill after every 5,000. None is torn, lost or there twice."""
    cluster = own(DohleCluster(tmp_path)).start()
    if level == 1:
        dohle("features", "downgrade", "--bootstrap-server", cluster.bootstrap, "--feature", "transaction.version=1")
    cluster.create("t", 2)
    producers, each = 20, 500 * request.config.getoption("--rounds")
    writers = own(Program(tmp_path / "writers", java(PROGRAMS / "ManyTransactions.java", cluster.bootstrap, "t", producers, each))).start()
    reader = own(Reader(cluster, "t", 2))

    def committed(count):
        cluster.wait(f"{count} transactions are committed", lambda: not writers.runs or reader.count() >= 2 * count, TIMEOUT_S)

    for count in range(1000, producers * each, 5000):
        committed(count)
        cluster.restart_after_kill()
        cluster.wait_in_sync("t")
    cluster.wait("all transactions are committed", lambda: not writers.runs, TIMEOUT_S)
    wait_until_stable(cluster)
    found = sorted((partition, value) for (partition, _), value in read_back(cluster.bootstrap, "t", 2).items())
    assert found == sorted((at, f"{name}.{number}") for at in range(2) for name in range(producers) for number in range(each))
    print(f"{producers * each} transactions, no fatal error")


@pytest.mark.long
def test_the_chain_of_franz_go(tmp_path, own, request):
    """Its own test, TestTxnEtl: three groups in a row, whose members come and go in the middle of transactions."""
    cluster = own(make_cluster(tmp_path)).start()
    about = {"KGO_SEEDS": cluster.bootstrap, "KGO_TEST_RF": "3", "KGO_TEST_RECORDS": str(50_000 * request.config.getoption("--rounds"))}
    command = [franz_go.own_tests(), "-test.run", "^TestTxnEtl$", "-test.v"]
    test = own(Program(tmp_path / "franz-go", command, os.environ | about)).start()
    test.process.wait()
    assert not test.runs and "--- PASS: TestTxnEtl/" in test.said()


@pytest.mark.long
def test_the_last_epochs_of_a_producer(nodes):
    """More than 32,000 of them come before."""
    done = dohle("prove", nodes.bootstrap, "--only", "T9", check=False, timeout=700)
    print(done.stdout, done.stderr)
    assert "2 held, 0 broken" in done.stdout
    assert done.stdout.count("after an election" if len(nodes.members) > 1 else "with one coordinator") == 2
