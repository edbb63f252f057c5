"""The ids of a topic's records through an upgrade of the agent and a restore of the broker."""

import json
import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.agent import Agent, pipeline
from harness.node import Node
from harness.polling import poll
from harness.search import Search

WAIT_S = 180


def test_a_backlog_keeps_its_ids_and_reused_offsets_get_new_ones(
    make_node: Callable[..., Node], make_agent: Callable[..., Agent], tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    search = Search().start()
    request.addfinalizer(search.stop)
    node = make_node(offsets_topic_num_partitions=1).start()
    channel = {"type": "log", "kafka.bootstrap.servers": node.address, "kafka.topic": "events"}
    agent = make_agent(*pipeline(None, channel, {"type": "opensearch", "hostNames": search.address, "indexNameBuilder": "simple"}))
    # What 0.4.0 leaves behind.
    (agent.folder / ".flume/topics").mkdir(parents=True)
    (agent.folder / ".flume/topics/a1.channel.c1.json").write_text('{"reader":"","topics":{}}')

    def deliver(body: str) -> None:
        producer = Producer({"bootstrap.servers": node.address})
        producer.produce("events", body, partition=0, timestamp=1)
        assert producer.flush(WAIT_S) == 0
        agent.start()
        poll("it is delivered", lambda: agent.counted("SINK.k1", "EventDrainSuccessCount") == 1, WAIT_S, explain=agent.log)
        assert agent.stop() == 0
        node.stop()

    deliver("Monday")
    shutil.copytree(node.data, tmp_path / "backup")
    node.start()
    deliver("Tuesday")
    shutil.rmtree(node.data)
    (tmp_path / "backup").rename(node.data)
    node.start()
    deliver("Wednesday")
    ids = {json.loads(document)["@message"]: name for (_, name), document in search.documents.items()}
    assert list(ids) == ["Monday", "Tuesday", "Wednesday"]
    assert re.fullmatch("events-[0-9a-f]{32}-0-0", ids["Monday"])
    assert ids["Tuesday"].split(".")[0] == ids["Wednesday"].split(".")[0]
