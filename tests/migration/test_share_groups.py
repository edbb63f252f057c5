"""The position of a share group on the way back to a real Kafka."""

from collections.abc import Callable
from contextlib import closing

import pytest

from harness.load import create_topic
from harness.migration import Migration
from harness.node import dohle
from harness.share_consumer import commit, configure_group, join, produce, receive
from harness.stopped_kafka import configure, stopped

STATE_TOPIC = [f"share.coordinator.state.topic.{it}" for it in ("num.partitions=7", "replication.factor=1", "min.isr=1")]


def consume(cluster: Migration, topic: str) -> list[bytes]:
    with closing(join(cluster.address, topic)) as member:
        received = [message.value() for message in receive(member)]
        commit(member)
    return received


@pytest.mark.long
def test_kafka_continues_where_the_group_stopped_and_can_reset_it(make: Callable[..., Migration]) -> None:
    cluster, _ = stopped(make)
    configure(cluster, *STATE_TOPIC)
    cluster.adopt()
    cluster.start_dohle()
    topics = ("jobs", "mails")
    for topic in topics:
        create_topic(cluster.address, topic, 1)
        configure_group(cluster.address, topic)
        produce(cluster.address, topic, ["done"])
        assert consume(cluster, topic) == [b"done"]
        produce(cluster.address, topic, ["waiting"])
    cluster.stop_dohle()
    cluster.undo()
    cluster.start_kafka()
    for topic in topics:
        assert consume(cluster, topic) == [b"waiting"]
    reset = ["--group", "jobs", "--topic", "jobs", "--reset-offsets", "--to-earliest", "--execute"]
    dohle("share-groups", "--bootstrap-server", cluster.address, *reset)
    assert consume(cluster, "jobs")[0] == b"done"
