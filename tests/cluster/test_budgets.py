"""What clients can grow has a limit: the client that reaches it is slowed or told why, and the others go on."""

import contextlib
import itertools
import re
import struct
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from kafka.record.default_records import DefaultRecordBatchBuilder

from harness.load import QUIET, TIMEOUT_S, create_topic
from harness.node import Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.tiered import metrics
from harness.wire import PRODUCE, Connection

FIND_COORDINATOR, JOIN_GROUP, SYNC_GROUP = 10, 11, 14
ENTRY_BYTES, ENTRIES_MAX, PARTITIONS = 256, 256, 16
PRODUCER_IDS = itertools.count(1_000_000)


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def blob(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class MeasuredNode(Node):
    def __init__(self, folder: Path, **settings: object) -> None:
        self.metrics_port = free_port()
        super().__init__(folder, metrics_listener=f"127.0.0.1:{self.metrics_port}", log_flush_policy="os", **settings)

    def producer_state(self, name: str) -> float:
        return metrics(self.metrics_port, "dohle_producer_state")[f"dohle_producer_state_{name}"]

    def connect(self) -> contextlib.closing[Connection]:
        return contextlib.closing(Connection(SimpleNamespace(host="127.0.0.1", port=self.port), TIMEOUT_S))

    def said(self) -> str:
        return self.log_path.read_text()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[MeasuredNode]:
    made = MeasuredNode(
        tmp_path, producer_state_max_bytes=ENTRIES_MAX * ENTRY_BYTES, offsets_topic_num_partitions=1, group_initial_rebalance_delay_ms=0
    )
    yield made.start()
    made.kill()


def send_batch(connection: Connection, client_id: str, producer_id: int, sequence: int, partitions: int = 1) -> None:
    builder = DefaultRecordBatchBuilder(2, 0, False, producer_id, 0, sequence, 1_000_000)
    builder.append(0, int(time.time() * 1000), None, b"value", [])
    batches = b"".join(struct.pack(">i", index) + blob(bytes(builder.build())) for index in range(partitions))
    body = struct.pack(">hhii", -1, -1, 60_000, 1) + string("t") + struct.pack(">i", partitions) + batches
    connection.socket.sendall(blob(struct.pack(">hhi", PRODUCE, 8, 0) + string(client_id) + body))


def write(node: MeasuredNode, producer_id: int, sequence: int) -> int:
    """Sends a batch of the client `shop` on a new connection, as a retry does. Returns its offset."""

    def written() -> list[int]:
        with node.connect() as connection:
            send_batch(connection, "shop", producer_id, sequence)
            error, offset = connection.produce_answer()
        return [] if error else [offset]

    return poll("the batch is written", written, TIMEOUT_S)[0]


def run_job(node: MeasuredNode, client_id: str) -> None:
    """A new producer writes to every partition. It would not outlast a series of errors."""
    settings = {"bootstrap.servers": node.address, "client.id": client_id, "enable.idempotence": True, "retries": 2}
    producer, errors = Producer(settings | QUIET), []
    producer.list_topics("t", TIMEOUT_S)
    for partition in range(PARTITIONS):
        producer.produce("t", b"value", partition=partition, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0 and errors == [None] * PARTITIONS


def test_a_job_with_many_producers_is_throttled_and_evicted_while_others_stay_idempotent(node: MeasuredNode) -> None:
    create_topic(node.address, "t", PARTITIONS)
    shop = next(PRODUCER_IDS)
    offsets = [write(node, shop, sequence) for sequence in (0, 1)]
    runs = itertools.count(1)
    while node.producer_state("throttled_total") == 0:
        assert node.producer_state("evicted_total") == 0, "the throttle comes first"
        run_job(node, f"job-{next(runs)}")
    assert node.producer_state("bytes") > ENTRIES_MAX * ENTRY_BYTES / 2, "nobody is throttled while there is room"
    assert 'throttling new producers of client "job-*"' in node.said()

    throttled = node.producer_state("throttled_total")
    run_job(node, "billing")
    assert node.producer_state("throttled_total") == throttled

    # These producers do not wait for their responses, so the throttle does not stop them.
    with node.connect() as connection:
        flood = 3 * ENTRIES_MAX // PARTITIONS
        for _ in range(flood):
            send_batch(connection, f"job-{next(runs)}", next(PRODUCER_IDS), 0, PARTITIONS)
        assert [connection.produce_answer()[0] for _ in range(flood)] == [0] * flood
    poll("the eviction is logged", lambda: 'Most new producers come from client "job-*"' in node.said(), TIMEOUT_S)
    assert node.producer_state("evicted_total") > 0
    for restart in (lambda: None, node.restart_after_kill):
        restart()
        assert [write(node, shop, sequence) for sequence in (0, 1)] == offsets
        poll("the state fits", lambda: node.producer_state("bytes") <= node.producer_state("max_bytes"), TIMEOUT_S)


@pytest.mark.parametrize("stop", [Node.stop, Node.kill], ids=["stop", "kill"])
def test_a_restart_neither_renews_nor_shortens_the_life_of_a_producer(node: MeasuredNode, stop: Callable[[Node], object]) -> None:
    create_topic(node.address, "t", 1)
    producer_id, expiration_s = next(PRODUCER_IDS), 3
    offset = write(node, producer_id, 0)
    written = time.time()
    stop(node)
    node.start()
    assert write(node, producer_id, 0) == offset
    if stop is Node.kill:
        # Recovery has rewritten the unsynced tail, and a producer that wrote at the file's time gets a grace period.
        written = time.time()

    stop(node)
    poll("the producer has expired", lambda: time.time() > written + expiration_s, TIMEOUT_S)
    node.settings["producer_id_expiration_ms"] = expiration_s * 1000
    node.start()
    assert write(node, producer_id, 0) == offset + 1


def test_a_group_that_outgrows_its_record_forms_after_the_command_in_the_log(node: MeasuredNode) -> None:
    def forms(group: str, size: int) -> bool:
        """The only member has a subscription and an assignment of this size each."""
        connection.call(FIND_COORDINATOR, 0, string(group))
        protocols = string("consumer") + struct.pack(">i", 1) + string("range") + blob(bytes(size))
        timeouts = struct.pack(">ii", 600_000, 600_000)
        joined = connection.call(JOIN_GROUP, 1, string(group) + timeouts + string(members.get(group, "")) + protocols)
        error, generation = struct.unpack_from(">hi", joined)
        if error:
            return False
        leader = joined[6 + len(string("range")) :]
        members[group] = leader[2 : 2 + struct.unpack_from(">h", leader)[0]].decode()
        member = string(members[group])
        assignments = struct.pack(">i", 1) + member + blob(bytes(size))
        return connection.call(SYNC_GROUP, 0, string(group) + struct.pack(">i", generation) + member + assignments)[:2] == b"\0\0"

    members: dict[str, str] = {}
    with node.connect() as connection:
        poll("a group that fits forms", lambda: forms("small", 400_000), TIMEOUT_S)
        assert "cannot rebalance" not in node.said()
        assert not forms("large", 600_000) and not forms("large", 600_000)
        advice = r'group "large" cannot rebalance.*`dohle (.*?)`'
        [command] = poll("the cause is logged once", lambda: re.findall(advice, node.said()), TIMEOUT_S)
        dohle(*command.split(), "--bootstrap-server", node.address)
        poll("the group forms", lambda: forms("large", 600_000), TIMEOUT_S)


def test_topics_beyond_the_limit_of_replicas_are_refused_until_it_is_raised(node: MeasuredNode) -> None:
    def set_limit(limit: int) -> None:
        change = ["--broker-defaults", "--add-config", f"max.replicas.per.broker={limit}"]
        dohle("configs", "--bootstrap-server", node.address, "--alter", *change)

    set_limit(3)
    create_topic(node.address, "fits", 3)
    with pytest.raises(KafkaException, match=r"would exceed max\.replicas\.per\.broker=3") as refusal:
        create_topic(node.address, "more", 1)
    assert refusal.value.args[0].code() == KafkaError.POLICY_VIOLATION
    with node.connect() as connection:
        poll("a coordinator is found", lambda: connection.call(FIND_COORDINATOR, 0, string("g"))[:2] == b"\0\0", TIMEOUT_S)
    set_limit(5)
    create_topic(node.address, "more", 1)
