"""Committed, aborted and open transactions, with the offsets that each has sent, as releases since 0.2.0 store them."""

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness.load import QUIET, TIMEOUT_S, eventually
from harness.node import dohle

SETTINGS = {"transaction_state_log_num_partitions": 2}
TOPIC = "transactions"
GROUP = "processors"
RECORDS_EACH = 3
# Transactional ids in the order of the log. The last one commits behind the open one, and is not visible before that has ended.
IDS = ("committed", "aborted", "open", "committed-later")
# The states that the release itself lists for the other ids: `assert_open` compares them when the archives are written.
ENDED = {"committed": "CompleteCommit", "aborted": "Empty", "committed-later": "CompleteCommit"}


def write(address: str, replicas: int) -> Producer:
    """Returns the producer of the open transaction. Keep it until the node has ended, or the node may abort the transaction."""
    admin = AdminClient({"bootstrap.servers": address, **QUIET})
    admin.create_topics([NewTopic(TOPIC, len(IDS), replicas, config={"retention.ms": "-1"})])[TOPIC].result(TIMEOUT_S)
    consumer = _consumer(address, "read_committed")
    producers = {}
    for index, name in enumerate(IDS):
        producer = producers[name] = _producer(address, name)
        producer.begin_transaction()
        for value in _values(name):
            producer.produce(TOPIC, value, partition=0)
        # Each sends an offset for another partition, so that none hides that of another.
        producer.send_offsets_to_transaction([TopicPartition(TOPIC, index, index + 1)], consumer.consumer_group_metadata(), TIMEOUT_S)
        assert producer.flush(TIMEOUT_S) == 0
        if name == "aborted":
            producer.abort_transaction(TIMEOUT_S)
        elif name != "open":
            producer.commit_transaction(TIMEOUT_S)
    consumer.close()
    assert_open(address)
    return producers["open"]


def assert_open(address: str) -> None:
    eventually(lambda: _states(address) == ENDED | {"open": "Ongoing"})
    assert _read(address, "read_committed") == _values("committed")


def check(address: str) -> None:
    """The open transaction ends by its timeout, or at the latest when its id is used again. It never becomes visible."""
    eventually(lambda: _states(address).keys() == set(IDS))
    # The log may end with PrepareCommit. The coordinator then writes the markers again.
    eventually(lambda: _states(address).items() >= ENDED.items())
    assert _read(address, "read_uncommitted") == _values(*IDS)
    _producer(address, "open")
    eventually(lambda: _read(address, "read_committed") == _values("committed", "committed-later"))
    consumer = _consumer(address, "read_committed")
    offsets = consumer.committed([TopicPartition(TOPIC, index) for index in range(len(IDS))], TIMEOUT_S)
    consumer.close()
    assert {IDS[at.partition]: at.offset for at in offsets if at.offset >= 0} == {"committed": 1, "committed-later": 4}


def _values(*names: str) -> list[str]:
    return [f"{name} {number}" for name in names for number in range(RECORDS_EACH)]


def _states(address: str) -> dict[str, str]:
    """By transactional id; empty while a coordinator is loading."""
    listed = dohle("transactions", "--bootstrap-server", address, "list", check=False)
    rows = [line.split() for line in listed.stdout.splitlines()[1:]] if listed.returncode == 0 else []
    return {row[0]: row[-1] for row in rows}


def _producer(address: str, transactional_id: str) -> Producer:
    producer = Producer({"bootstrap.servers": address, "transactional.id": transactional_id, "transaction.timeout.ms": 120_000, **QUIET})
    producer.init_transactions(TIMEOUT_S)
    return producer


def _consumer(address: str, isolation: str) -> Consumer:
    settings = {"group.id": GROUP, "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 20}
    return Consumer({"bootstrap.servers": address, "isolation.level": isolation, **settings, **QUIET})


def _read(address: str, isolation: str) -> list[str]:
    consumer, values = _consumer(address, isolation), []
    consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
    while (message := consumer.poll(TIMEOUT_S)) is not None and not message.error():
        values.append(message.value().decode())
    assert message is not None and message.error().code() == KafkaError._PARTITION_EOF, message and message.error()
    consumer.close()
    return values
