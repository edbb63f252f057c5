"""Our console consumer and Apache's resume at the same offset after a log truncation (KIP-320)."""

from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition

from harness import kafka
from harness.load import create_topic
from harness.node import dohle
from harness.polling import poll
from harness.server import GROUP_SETTINGS, make_server

TIMEOUT_S = 120


def test_a_commit_behind_the_end_of_its_epoch_resumes_at_that_end(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    """Such a commit is what a group has after an unclean election."""
    server = make_server(tmp_path, **GROUP_SETTINGS).start()
    request.addfinalizer(server.kill)
    create_topic(server.address, "orders", 1)
    flags = ("--bootstrap-server", server.address, "--topic", "orders")
    dohle("console-producer", *flags, stdin="old\n" * 5)
    server.restart_after_kill()
    dohle("console-producer", *flags, stdin="".join(f"new at {offset}\n" for offset in range(5, 15)))

    for group in ("apache", "ours", "reset"):
        committer = Consumer({"bootstrap.servers": server.address, "group.id": group})
        request.addfinalizer(committer.close)
        commit = partial(committer.commit, offsets=[TopicPartition("orders", 0, 10, leader_epoch=0)], asynchronous=False)
        poll("the offset is committed", commit, TIMEOUT_S, ignoring=(KafkaException,))
    first_of = (*flags, "--max-messages", "1", "--group")
    assert kafka.tool("ConsoleConsumer", *first_of, "apache").stdout == dohle("console-consumer", *first_of, "ours").stdout == "new at 5\n"
    # The upgrade notes name this way to remove a wrong epoch.
    dohle("consumer-groups", *flags, "--group", "reset", "--reset-offsets", "--to-current", "--execute")
    assert dohle("console-consumer", *first_of, "reset").stdout == "new at 10\n"
