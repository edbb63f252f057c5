"""Dead letters are replayed with their ids, and events for an unavailable index wait without holding up the others."""

import json
import pathlib
import subprocess
import threading
from collections.abc import Callable, Iterator

import pytest
import requests
from confluent_kafka import Consumer, TopicPartition

from harness.agent import Agent, pipeline
from harness.node import BINARY, Node
from harness.ports import free_port
from harness.search import Search

WAIT_S = 300
MISMATCH = (400, "mapper_parsing_exception", "failed to parse \x1b[2J")
READ_ONLY = (403, "cluster_block_exception", "index [old] blocked by: [FORBIDDEN/8/index write (api)];")
EVENTS = 30

MakeAgent = Callable[..., Agent]
Soon = Callable[[Callable[[], bool], int, Agent], None]


@pytest.fixture
def search() -> Iterator[Search]:
    server = Search().start()
    yield server
    server.stop()


def sink(search: Search) -> dict[str, object]:
    return {"type": "opensearch", "hostNames": search.address, "serializer": "dynamic", "indexNameBuilder": "simple", "batchSize": 10}


def start_replay(agent: Agent, *options: str) -> subprocess.Popen[str]:
    command = [BINARY, "agent", "replay", "collector.conf", "--name", "a1", *options]
    return subprocess.Popen(command, cwd=agent.folder, env=agent.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def replay(agent: Agent, status: int, *options: str) -> str:
    with start_replay(agent, *options) as process:
        output = process.communicate(timeout=WAIT_S)[0]
    assert process.returncode == status, output
    return output


def refuse_all(make_agent: MakeAgent, search: Search, soon: Soon, settings: dict[str, object]) -> Agent:
    """Returns a running agent whose events, the numbers below EVENTS, are all dead letters."""
    search.reject = lambda *_: MISMATCH
    channel = {"type": "file", "minimumRequiredSpace": 1048576}
    agent = make_agent(*pipeline({"type": "seq", "totalEvents": EVENTS}, channel, sink(search) | settings)).start()
    soon(lambda: agent.counted("SINK.k1", "DeadLetterCount") == EVENTS, WAIT_S, agent)
    return agent


def numbers(search: Search) -> list[int]:
    return sorted(int(json.loads(document)["body"]) for document in search.documents.values())


def test_replay_keeps_what_it_cannot_deliver(make_agent: MakeAgent, search: Search, soon: Soon) -> None:
    agent = refuse_all(make_agent, search, soon, {})
    ids = {letter["id"] for letter in agent.dead_letters()}
    search.reject = lambda _, document: document["body"] == "7" and MISMATCH
    output = replay(agent, 1)
    assert "29 delivered, 1 rejected again" in output and "failed to parse" in output and "\x1b" not in output
    [letter] = agent.dead_letters()
    search.stop()
    assert "the rest is kept" in replay(agent, 1) and agent.dead_letters() == [letter]
    search.reject = None
    search.start()
    file = agent.folder / ".flume/dead-letters/a1.k1.jsonl"
    others = json.dumps(letter | {"by": "k2"}) + '\n{"body":"cut sho'
    file.write_text(file.read_text() + others)
    assert "1 delivered, 0 rejected again, 1 unreadable, 1 left for other components" in replay(agent, 1)
    assert file.read_text() == others + "\n"
    assert {key for _, key in search.documents} == ids and numbers(search) == list(range(EVENTS))
    assert "no sink, log channel or decoding source k9, only k1" in replay(agent, 1, "--component", "k9")


def test_a_killed_replay_is_resumed(make_agent: MakeAgent, search: Search, soon: Soon) -> None:
    agent = refuse_all(make_agent, search, soon, {})
    reached, released = threading.Event(), threading.Event()

    def stall_in_the_second_batch(_: str, document: dict[str, str]) -> None:
        if document["body"] == "15":
            reached.set()
            released.wait(WAIT_S)

    search.reject = stall_in_the_second_batch
    with start_replay(agent) as first:
        try:
            assert reached.wait(WAIT_S)
            assert "another process is replaying it" in replay(agent, 1)
        finally:
            first.kill()
            released.set()
    assert "20 delivered" in replay(agent, 0)
    assert numbers(search) == list(range(EVENTS)) and agent.dead_letters() == []
    assert "0 delivered" in replay(agent, 0)


def test_replay_from_a_topic_and_into_a_channel(make_node: Callable[..., Node], make_agent: MakeAgent, search: Search, soon: Soon) -> None:
    node = make_node(num_partitions=3).start()
    agent = refuse_all(make_agent, search, soon, {"deadLetters.topic": "dead", "deadLetters.kafka.bootstrap.servers": node.address})
    search.reject = lambda _, document: document["body"] == "7" and MISMATCH
    assert "topic dead: 29 delivered, 1 rejected again" in replay(agent, 1)
    search.reject = None
    assert "topic dead: 1 delivered, 0 rejected again" in replay(agent, 0)
    assert "topic dead: 0 delivered" in replay(agent, 0)
    assert numbers(search) == list(range(EVENTS))
    assert all(list(json.loads(document)) == ["body"] for document in search.documents.values())

    port = free_port()
    source, channel = {"type": "http", "bind": "127.0.0.1", "port": port}, {"type": "log", "kafka.bootstrap.servers": node.address}
    strict = make_agent(*pipeline(source, channel | {"kafka.producer.max.request.size": 1000}, None), name="strict").start()
    strict.connect(port).close()
    requests.post(f"http://127.0.0.1:{port}", json=[{"body": "x" * 2000}]).raise_for_status()
    assert strict.stop() == 0
    assert "0 delivered, 1 rejected again" in replay(strict, 1)
    config = strict.folder / "collector.conf"
    config.write_text(config.read_text().replace("size=1000", "size=10000"))
    assert "1 delivered" in replay(strict, 0, "--component", "c1")
    with Consumer({"bootstrap.servers": node.address, "group.id": "test"}) as consumer:
        assert sum(consumer.get_watermark_offsets(TopicPartition("a1.c1", partition), WAIT_S)[1] for partition in range(3)) == 1


def test_deferred_events_survive_a_kill_and_expire_into_dead_letters(
    make_agent: MakeAgent, search: Search, soon: Soon, tmp_path: pathlib.Path
) -> None:
    search.reject = lambda index, _: index == "old" and READ_ONLY
    port = free_port()
    source = {"type": "http", "bind": "127.0.0.1", "port": port}
    agent = make_agent(*pipeline(source, {"type": "memory"}, sink(search) | {"indexName": "%{index}", "deferEvents": "true"}))
    deferred = tmp_path / "agent/.flume/deferred-events/a1.k1.jsonl"
    deferred.parent.mkdir(parents=True)
    deferred.write_text(json.dumps({"time": 0, "by": "k1", "id": "c-0-0", "headers": {"index": "old"}, "body": "expired"}) + "\n")
    agent.start().connect(port).close()
    for number, index in enumerate(["old", "new"]):
        requests.post(f"http://127.0.0.1:{port}", json=[{"headers": {"index": index}, "body": str(number)}]).raise_for_status()
    soon(lambda: agent.counted("CHANNEL.c1", "EventTakeSuccessCount") == 2, WAIT_S, agent)
    assert numbers(search) == [1] and agent.counted("SINK.k1", "DeferredEventCount") == 1
    agent.kill()
    search.reject = None
    agent.start()
    assert search.wait_for(2, WAIT_S), agent.log()
    soon(lambda: list(deferred.parent.iterdir()) == [deferred], WAIT_S, agent)
    assert numbers(search) == [0, 1] and [letter["body"] for letter in agent.dead_letters()] == ["expired"]
