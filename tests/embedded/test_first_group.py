"""The first group of an ordinary node."""

import logging
import struct
from collections.abc import Callable
from contextlib import closing
from types import SimpleNamespace

import pytest
from confluent_kafka import Consumer

from harness.node import Node
from harness.polling import poll
from harness.wire import Connection

FIND_COORDINATOR, TRANSACTION, NOT_AVAILABLE = 10, 1, 15


@pytest.mark.parametrize("disabled", ["", "eager-coordinator"])
def test_the_first_lookup_of_a_coordinator_succeeds(
    make_node: Callable[..., Node], caplog: pytest.LogCaptureFixture, disabled: str
) -> None:
    partitions = {"offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3}
    node = make_node(**partitions, **{"kafka.differences.disable": disabled}).start()
    caplog.set_level(logging.DEBUG)
    with closing(Consumer({"bootstrap.servers": node.address, "group.id": "g", "debug": "cgrp"}, logger=logging.getLogger())) as consumer:
        poll("the coordinator is found", lambda: consumer.poll(0.05) or "coordinator is" in caplog.text.replace("is not", ""), 60)
    assert ("COORDINATOR_NOT_AVAILABLE" in caplog.text) == bool(disabled)
    response = Connection(SimpleNamespace(host="127.0.0.1", port=node.port)).call(FIND_COORDINATOR, 1, b"\0\1t" + bytes([TRANSACTION]))
    assert struct.unpack_from(">ih", response)[1] == (NOT_AVAILABLE if disabled else 0)
