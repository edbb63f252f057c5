"""A topic rejects a batch as a whole for one record. Each writer loses only that record, and keeps the order of the others."""

import json
import subprocess
import time
from collections.abc import Callable

import pytest
import requests
from confluent_kafka import Consumer, TopicPartition

from harness.agent import Agent, pipeline
from harness.node import BINARY, Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.rest import RestProcess, embedded
from harness.sink_driver import WAIT_S, Drive

# They fill several batches.
VALUES = [f"{number:0100}" for number in range(600)]
CULPRITS = [VALUES[number] for number in (0, 50, 51, 300, 599)]
OTHERS = [value for value in VALUES if value not in CULPRITS]
HOUR_MS = 3_600_000
# It rejects a record without a key.
COMPACTED = "cleanup.policy=compact"


def create(node: Node, topic: str, setting: str) -> dict[str, str]:
    """Returns the keys that name the topic in an agent."""
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", topic, "--partitions", "1", "--config", setting)
    return {"kafka.bootstrap.servers": node.address, "kafka.topic": topic}


def stored(node: Node, topic: str) -> list[str]:
    with Consumer({"bootstrap.servers": node.address, "group.id": topic}) as consumer:
        end = consumer.get_watermark_offsets(TopicPartition(topic, 0), WAIT_S)[1]
        consumer.assign([TopicPartition(topic, 0, 0)])
        return [(record.value() or b"").decode() for record in consumer.consume(end, WAIT_S)]


def with_headers(of_culprits: dict[str, str], of_others: dict[str, str]) -> list[dict[str, object]]:
    return [{"headers": of_culprits if value in CULPRITS else of_others, "body": value} for value in VALUES]


@pytest.mark.parametrize(
    ("setting", "ahead_ms", "words"),
    [
        (f"message.timestamp.after.max.ms={HOUR_MS}", 9 * HOUR_MS, "is not between"),
        (f"message.timestamp.before.max.ms={HOUR_MS}", -9 * HOUR_MS, "is not between"),
        (COMPACTED, 0, "key"),
    ],
    ids=["ahead", "behind", "keyless"],
)
def test_a_sink_makes_dead_letters_only_of_the_culprits(
    node: Node, topic: str, drive: Drive, setting: str, ahead_ms: int, words: str
) -> None:
    driver = drive({"type": "kafka", "timestampHeader": "timestamp", **create(node, topic, setting)})
    driver.deliver(*with_headers({"timestamp": str(int(time.time() * 1000) + ahead_ms)}, {"key": "k"}))
    assert stored(node, topic) == OTHERS
    letters = driver.agent.dead_letters()
    assert [letter["body"] for letter in letters] == CULPRITS and all(words in letter["reason"] for letter in letters)


def test_a_sink_without_idempotence_keeps_the_order(node: Node, topic: str, drive: Drive) -> None:
    producer = {"kafka.producer.acks": "1", "kafka.producer.batch.size": "1000"}
    driver = drive({"type": "kafka", **producer, **create(node, topic, COMPACTED)})
    driver.deliver(*with_headers({}, {"key": "k"}))
    assert stored(node, topic) == OTHERS


def test_a_log_channel_does_the_same(node: Node, topic: str, make_agent: Callable[..., Agent]) -> None:
    port, channel = free_port(), {"type": "log", "parseAsFlumeEvent": "false", **create(node, topic, COMPACTED)}
    agent = make_agent(*pipeline({"type": "http", "bind": "127.0.0.1", "port": port}, channel, None)).start()
    agent.connect(port).close()
    poll(
        "the events are taken",
        lambda: requests.post(f"http://127.0.0.1:{port}", json=with_headers({}, {"key": "k"}), timeout=WAIT_S).ok,
        WAIT_S,
    )
    assert stored(node, topic) == OTHERS
    assert stored(node, f"{topic}.a1.c1.c1.dead-letters") == CULPRITS


def test_replay_delivers_the_letters_that_have_become_valid(node: Node, topic: str, drive: Drive) -> None:
    setting, now_ms = "message.timestamp.after.max.ms", int(time.time() * 1000)
    driver = drive({"type": "kafka", "timestampHeader": "timestamp", **create(node, topic, f"{setting}={HOUR_MS}")})
    driver.deliver(*with_headers({"timestamp": str(now_ms + 9 * HOUR_MS)}, {"timestamp": str(now_ms + 2 * HOUR_MS)}))
    agent = driver.agent
    assert len(agent.dead_letters()) == len(VALUES)
    dohle("configs", "--bootstrap-server", node.address, "--alter", "--topic", topic, "--add-config", f"{setting}={3 * HOUR_MS}")

    def replays() -> bool:
        command = [BINARY, "agent", "replay", "collector.conf"]
        subprocess.run(command, cwd=agent.folder, env=agent.environment, capture_output=True, check=False, timeout=WAIT_S)
        return len(agent.dead_letters()) < len(VALUES)

    poll("the new limit applies", replays, WAIT_S)
    # The limit may have changed during a replay.
    replays()
    assert sorted(stored(node, topic)) == OTHERS
    assert sorted(letter["body"] for letter in agent.dead_letters()) == CULPRITS


def test_the_rest_proxy_reports_only_the_culprits(node: Node, topic: str, request: pytest.FixtureRequest) -> None:
    create(node, topic, COMPACTED)
    proxy = RestProcess(node.address)
    request.addfinalizer(proxy.kill)
    body = json.dumps({"records": [{"value": value} | ({} if value in CULPRITS else {"key": "k"}) for value in VALUES]})
    response = requests.post(f"{proxy.url}/topics/{topic}", body, headers={"Content-Type": embedded("json")}, timeout=WAIT_S)
    assert [value for value, offset in zip(VALUES, response.json()["offsets"], strict=True) if offset["error_code"]] == CULPRITS
    assert [json.loads(value) for value in stored(node, topic)] == OTHERS


def test_the_console_producer_loses_only_the_culprits(node: Node, topic: str) -> None:
    create(node, topic, COMPACTED)
    lines = "".join(f"{'NULL' if value in CULPRITS else 'k'}\t{value}\n" for value in VALUES)
    command = [BINARY, "console-producer", "--bootstrap-server", node.address, "--topic", topic]
    command += ["--property", "parse.key=true", "--property", "null.marker=NULL"]
    done = subprocess.run(command, input=lines, capture_output=True, text=True, check=False, timeout=WAIT_S)
    assert done.returncode == 1 and f"{len(CULPRITS)} of {len(VALUES)} lines were not delivered" in done.stderr, done.stderr
    assert stored(node, topic) == OTHERS
