"""A fresh broker and a fresh topic for each measurement, in turns, and nothing of it left behind."""

import contextlib
import itertools
from collections.abc import Callable
from typing import Any

import jvm
from peers import KAFKA_DELETES_AT_ONCE, ApacheKafka, Dohle, Floor, wait_until_deleted
from rounds import QUICK, ROUNDS, load, wait_until_quiet, warm_page_cache

KIB = 1024
# Records of a bulk measurement, by size: some half a gigabyte.
RECORDS = {KIB: 200_000, 100: 1_500_000} if QUICK else {KIB: 500_000, 100: 4_000_000}
FLOOR_MODES = ("sink", "buffered", "direct", "preallocated", "recycled", "wal")
# What is measured: whether it is Kafka, how the topic is set, and (below) how the broker is made.
TOPICS = {
    "floor": {},
    **{mode: {} for mode in FLOOR_MODES},
    "dohle": {"flush_policy": "os"},
    "lazy": {"flush_policy": "os", "strict_validation": "false"},
    "synced": {"flush_policy": "commit"},
    "unjournaled": {"flush_policy": "commit"},
    "kafka": {},
    "kafka synced": {"flush_messages": 1},
}
NODE_SETTINGS = {"unjournaled": {"log_journal_enable": "false"}}
# A new node has created its journal after this much of a light load.
JOURNAL_WARM_UP_S = 3
# For one workload, on a Kafka that has run others.
WARM_UP_S = 25
names = (f"t{number}" for number in itertools.count())


def produce(peer, topic, size, *arguments, records=None, **settings):
    return load(
        "produce", "--bootstrap-server", peer.address, "--topic", topic, "--size", size, "--records", records or RECORDS[size],
        *arguments, **settings,
    )  # fmt: skip


def consume(peer, topic, size, *arguments, records=None, **settings):
    """By itself librdkafka pauses for a second whenever 100,000 records are queued, to which only a quick broker brings it."""
    return load(
        "consume", "--bootstrap-server", peer.address, "--topic", topic, "--records", records or RECORDS[size], *arguments,
        **{"fetch_queue_backoff_ms": 10, **settings},
    )  # fmt: skip


def latency(peer, topic, rate, seconds=5, warm_up_seconds=1):
    """Single records of 1 KiB at a fixed rate, with a consumer that follows.

    Five requests are in flight, as in Java's producer. Without a limit librdkafka sends each record alone, however slow the responses are, and
    Kafka, which takes a connection's requests one after the other, would show the length of that queue.
    """
    arguments = ["--topic", topic, "--rate", rate, "--seconds", seconds, "--warm-up-seconds", warm_up_seconds]
    return load("latency", "--bootstrap-server", peer.address, *arguments, max_in_flight=5)


def warm_kafka(folder):
    """A first pass over the common workloads. Each test then warms Kafka on its own."""
    peer = ApacheKafka(folder, **KAFKA_DELETES_AT_ONCE).start()
    try:
        if not QUICK:
            warm(peer, next(names), KIB)
        wait_until_quiet(peer)
    except BaseException:
        peer.discard()
        raise
    return peer


def warm(peer, topic, size):
    peer.create(topic)
    for _ in range(2):
        produce(peer, topic, size)
        consume(peer, topic, size)
    # Many small batches, which is what Apache's own tools send.
    produce(peer, topic, size, batch_size=16 * KIB)
    for depth in (1, 8):
        load("requests", "--bootstrap-server", peer.address, "--topic", topic, "--depth", depth, "--seconds", 3)
    latency(peer, topic, 5000)
    produce(peer, topic, size, "--text", records=RECORDS[size] // 2, compression_codec="lz4")
    produce(peer, topic, size, "--text", records=RECORDS[size] // 2, compression_codec="zstd")
    load("transactions", "--bootstrap-server", peer.address, "--topic", topic, "--producers", 32, "--seconds", 4)
    # Again, since the other loads may have made the compiler discard its code for these.
    produce(peer, topic, KIB)
    consume(peer, topic, KIB)
    peer.delete(topic)
    wait_until_deleted([peer.data], topic)


@contextlib.contextmanager
def more_topics(peer, count):
    """Further topics on a peer of the stage. They are deleted together, after what is measured."""
    topics = [next(names) for _ in range(count)]
    for topic in topics:
        peer.create(topic)
    try:
        yield topics
    finally:
        if peer.name == "kafka":
            for topic in topics:
                peer.delete(topic)


def against_kafka(values, kind):
    """The columns of a row that compares a kind of Dohle with Kafka's defaults."""
    return {"dohle": values[kind], "kafka": values["kafka"]}


def synced_columns(values: dict[str, list[float]]) -> dict[str, list[float]]:
    """The columns of a row about Dohle with `commit`, whose baseline is Dohle with `os`."""
    return {{"synced": "dohle", "dohle": "base"}.get(kind, kind): taken for kind, taken in values.items()}


class Stage:
    """`kafka` gives the one Kafka that all share."""

    def __init__(self, folder, kafka):
        self.folder, self.kafka = folder, kafka
        self.numbers = itertools.count()

    @contextlib.contextmanager
    def on(self, kind, partitions=1, warm=True, **settings):
        """A peer of a kind with a topic of its own. `settings` are those of the node."""
        topic, config = next(names), TOPICS[kind]
        if kind.startswith("kafka"):
            peer = self.kafka()
        elif kind == "floor" or kind in FLOOR_MODES:
            peer = Floor(self.folder / str(next(self.numbers)), None if kind == "floor" else kind).start()
        else:
            peer = Dohle(self.folder / str(next(self.numbers)), config["flush_policy"], **NODE_SETTINGS.get(kind, {}), **settings).start()
        try:
            peer.create(topic, partitions, **config)
            if warm and kind == "synced":
                # Like the pages of the cache, those of the write buffers cost more the first time.
                with more_topics(peer, 1) as (scratch,):
                    produce(peer, scratch, KIB, records=150_000)
            if warm:
                warm_page_cache(peer.folder)
            yield peer, topic
        finally:
            if kind.startswith("kafka"):
                peer.delete(topic)
                wait_until_deleted([peer.data], topic)
            else:
                peer.discard()

    def warm_up(self, work: Callable[[Any, str], object], kind: str = "kafka", partitions: int = 1) -> None:
        """Warms Kafka on `work`. Each turn has a new topic, as in the measurement."""

        def turn() -> None:
            with self.on(kind, partitions, warm=False) as (peer, topic):
                work(peer, topic)

        jvm.warm_up([self.kafka().pid], turn, WARM_UP_S)

    def turns(self, kinds, work, rounds=ROUNDS, warm=True):
        """What `work` reports of each kind, round after round."""
        reports = {kind: [] for kind in kinds}
        if "kafka" in kinds:
            self.warm_up(work)
        for _ in range(rounds):
            for kind in kinds:
                with self.on(kind, warm=warm) as (peer, topic):
                    reports[kind].append(work(peer, topic))
        return reports
