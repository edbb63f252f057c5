"""Where consumer groups (KIP-848) differ from Kafka's on purpose: migration from librdkafka, old tools, and heartbeats that wait."""

import socket
import struct
import time
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import Consumer, ConsumerGroupType, KafkaError, Message
from confluent_kafka.admin import AdminClient

from harness.load import Load, create_topic, eventually
from harness.node import Node

TIMEOUT_S = 60
ALL = {0, 1, 2, 3}
FIND_COORDINATOR, CONSUMER_GROUP_HEARTBEAT = 10, 68
COOPERATIVE = {"partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 100}
NEW = {"group.protocol": "consumer"}

Start = Callable[..., Node]
Join = Callable[[Node, dict[str, object]], Consumer]


@pytest.fixture
def start(make_node: Start) -> Start:
    """Starts a node with the topic `t` of four partitions."""

    def create(**settings: object) -> Node:
        node = make_node(group_initial_rebalance_delay_ms=0, offsets_topic_num_partitions=1, **settings).start()
        create_topic(node.address, "t", 4)
        return node

    return create


@pytest.fixture
def join(start: Start) -> Iterator[Join]:
    """Creates members of the group `g`, and closes them before their node stops."""
    members = []

    def create(node: Node, config: dict[str, object]) -> Consumer:
        settings = {"bootstrap.servers": node.address, "group.id": "g", "auto.offset.reset": "earliest", "enable.auto.commit": False}
        members.append(Consumer(settings | config))
        members[-1].subscribe(["t"])
        return members[-1]

    yield create
    for member in members:
        member.close()


def held(consumer: Consumer) -> set[int]:
    return {partition.partition for partition in consumer.assignment()}


def poll_until(reached: Callable[[list[Message]], object], *consumers: Consumer) -> list[Message]:
    deadline, messages = time.monotonic() + TIMEOUT_S, []
    while not reached(messages):
        assert time.monotonic() < deadline, (len(messages), [held(consumer) for consumer in consumers])
        for consumer in consumers:
            messages += consumer.consume(100, 0.05)
        assert not any(message.error() for message in messages)
    return messages


def group_type(node: Node) -> ConsumerGroupType:
    admin = AdminClient({"bootstrap.servers": node.address})
    return admin.describe_consumer_groups(["g"])["g"].result(TIMEOUT_S).type


def exchange(node: Node, key: int, version: int, body: bytes) -> bytes:
    """The response after its correlation id."""
    request = struct.pack(">hhih", key, version, 0, -1) + body
    host, _, port = node.address.rpartition(":")
    with socket.create_connection((host, int(port)), TIMEOUT_S) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return stream.read(int.from_bytes(stream.read(4), "big"))[4:]


def heartbeat(node: Node, epoch: int) -> tuple[int, int]:
    """A full heartbeat of the member `m`, which is subscribed to `t` and owns nothing. Returns the error and the epoch."""
    body = b"\0\2g\2m" + struct.pack(">i", epoch) + b"\0\0" + struct.pack(">i", 60_000) + b"\2\2t\0\0\1\0"
    return struct.unpack_from(">5xh3xi", exchange(node, CONSUMER_GROUP_HEARTBEAT, 1, body))


def test_a_cooperative_sticky_group_is_upgraded_and_downgraded(start: Start, join: Join) -> None:
    node = start()
    Load(node.address).write_all(["t"], 4, 5)
    first = join(node, COOPERATIVE)
    poll_until(lambda messages: len(messages) == 20, first)
    first.commit(asynchronous=False)
    # From its second generation on a member has user data.
    second = join(node, COOPERATIVE)
    again = poll_until(lambda _: len(held(first)) == len(held(second)) == 2, first, second)

    new = join(node, NEW)
    members = (first, second, new)
    again += poll_until(lambda _: held(new) and sorted(index for it in members for index in held(it)) == sorted(ALL), *members)
    assert group_type(node) == ConsumerGroupType.CONSUMER

    new.close()
    again += poll_until(lambda _: len(held(first)) == 2 and held(second) == ALL - held(first), first, second)
    assert group_type(node) == ConsumerGroupType.CLASSIC
    Load(node.address).write_all(["t"], 4, 1)
    assert len(again + poll_until(lambda messages: len(messages) >= 4, first, second)) == 4, "nothing is read twice"


def test_without_the_difference_the_new_member_is_refused(start: Start, join: Join) -> None:
    node = start(kafka_differences_disable="sticky-upgrade")
    first = join(node, COOPERATIVE)
    poll_until(lambda _: held(first) == ALL, first)
    second = join(node, COOPERATIVE)
    poll_until(lambda _: len(held(first)) == len(held(second)) == 2, first, second)
    error = join(node, NEW).poll(TIMEOUT_S).error()
    assert error.code() == KafkaError._FATAL and "group id does not exist" in error.str()
    assert group_type(node) == ConsumerGroupType.CLASSIC


def test_an_old_tool_sees_the_members_of_a_consumer_group(start: Start, join: Join) -> None:
    node = start()
    member = join(node, NEW | {"client.id": "modern"})
    poll_until(lambda _: held(member) == ALL, member)
    # The oldest of librdkafka's calls uses DescribeGroups alone.
    with pytest.warns(DeprecationWarning):
        (group,) = AdminClient({"bootstrap.servers": node.address}).list_groups("g", TIMEOUT_S)
    assert (group.state, group.protocol_type, [it.client_id for it in group.members]) == ("Stable", "consumer", ["modern"])
    assert b"\0\1t" + struct.pack(">5i", 4, 0, 1, 2, 3) in group.members[0].assignment


def test_a_new_member_gets_released_partitions_in_the_response_that_it_waits_for(start: Start, join: Join) -> None:
    """Its next heartbeat would come long after the end of the test."""
    interval = {"group_consumer_heartbeat_interval_ms": 600_000, "group_consumer_max_heartbeat_interval_ms": 600_000}
    session = {"group_consumer_session_timeout_ms": 900_000, "group_consumer_max_session_timeout_ms": 900_000}
    node = start(kafka_differences_enable="parked-heartbeats", **session, **interval)
    eventually(lambda: exchange(node, FIND_COORDINATOR, 0, b"\0\1g")[:2] == b"\0\0" and heartbeat(node, 0) == (0, 2))
    new = join(node, NEW)
    # Once the new member has joined, this heartbeat releases its partitions.
    poll_until(lambda _: heartbeat(node, 2) == (0, 3), new)
    poll_until(lambda _: len(held(new)) == 2, new)
