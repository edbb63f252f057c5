"""What an operator sees: the short form, positions and lag, and progress on a terminal."""

import json
import os
import pty
import subprocess

import pytest
import requests
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.agent import append_lines, pipeline, tailing
from harness.node import BINARY, dohle
from harness.ports import free_port

WAIT_S = 120
# One batch gets in, whatever its size.
TINY = {"type": "memory", "capacity": 1, "keep-alive": 0}


def produce(node, topic, count):
    producer = Producer({"bootstrap.servers": node.address})
    for _ in range(count):
        producer.produce(topic, "event", partition=0)
    assert producer.flush(WAIT_S) == 0


def test_a_translated_agent_runs_and_shows_its_progress_on_a_terminal(tmp_path):
    flume, short = tmp_path / "flume.conf", tmp_path / "short.conf"
    append_lines(flume, (f"a1.{line}" for line in pipeline({"type": "seq", "totalEvents": 1200}, {"type": "memory"}, {"type": "null"})))
    short.write_text(dohle("agent", "translate", flume, "--name", "a1").stdout)
    assert "[source r1]\ntype = seq\ntotalEvents = 1200\n\n" in short.read_text()
    assert dohle("agent", "check", short).stdout == "r1 -> c1 -> k1\nagent a1 can run: 1 source, 1 channel, 1 sink\n"
    screen, terminal = pty.openpty()
    agent = subprocess.Popen([BINARY, "agent", "run", short], stderr=terminal, env={"TERM": "xterm", "HOME": tmp_path})
    os.close(terminal)
    try:
        shown = b""
        while b"1,200 collected, 0 waiting, 1,200 delivered" not in shown:
            shown += os.read(screen, 4096)
    finally:
        agent.kill()
        agent.wait()
        os.close(screen)


@pytest.mark.parametrize("kind", ["TAILDIR", "spooldir"])
def test_the_lag_of_a_file_grows_while_its_source_waits(kind, make_agent, soon, tmp_path):
    log = tmp_path / "in" / 'a "b".log'
    log.parent.mkdir()
    # More than one batch.
    append_lines(log, ["x" * 99] * 10_000)
    source = tailing(log) if kind == "TAILDIR" else {"type": kind, "spoolDir": log.parent}
    agent = make_agent(*pipeline(source, TINY, {"type": "http", "endpoint": f"http://127.0.0.1:{free_port()}"})).start()
    soon(lambda: agent.counted("SOURCE.r1", "ChannelWriteFail") > 0 and agent.counted("SINK.k1", "Failing") == 1, WAIT_S, agent)
    append_lines(log, ["more"])
    taken = agent.counted("SOURCE.r1", "EventAcceptedCount")
    assert agent.counted("SOURCE.r1", f"Position.{log}") == taken * 100
    shown = agent.metrics()
    assert f'dohle_agent_source_lag_bytes{{source="r1",file={json.dumps(str(log))}}} {1_000_005 - taken * 100}\n' in shown
    assert f'dohle_agent_sink_lag_events{{sink="k1"}} {taken}\n' in shown
    assert "collected," not in agent.log()


def test_the_lag_of_a_topic_grows_while_its_source_waits(node, topic, make_agent, soon):
    produce(node, topic, 5)
    source = {"type": "kafka", "kafka.bootstrap.servers": node.address, "kafka.topics": topic, "batchSize": 1}
    source |= {"kafka.consumer.group.id": topic, "kafka.consumer.auto.offset.reset": "earliest"}
    agent = make_agent(*pipeline(source, TINY, None)).start()
    soon(lambda: agent.counted("SOURCE.r1", f"Lag.{topic}-0") == 4, WAIT_S, agent)
    produce(node, topic, 10)
    soon(lambda: agent.counted("SOURCE.r1", f"Lag.{topic}-0") == 14, WAIT_S, agent)
    assert agent.counted("SOURCE.r1", f"Position.{topic}-0") == 1


def test_events_that_a_topic_has_not_retained_are_counted(node, topic, make_agent, soon):
    produce(node, topic, 5)
    channel = {"type": "log", "kafka.bootstrap.servers": node.address, "kafka.topic": topic, "kafka.consumer.group.id": topic}
    agent = make_agent(*pipeline(None, channel, {"type": "null"})).start()
    soon(lambda: agent.counted("SINK.k1", "Position.0") == 5, WAIT_S, agent)
    assert agent.counted("CHANNEL.c1", "EventExpiredCount") == 0 and agent.stop() == 0
    produce(node, topic, 10)
    admin = AdminClient({"bootstrap.servers": node.address})
    [deleted] = admin.delete_records([TopicPartition(topic, 0, 12)]).values()
    deleted.result()
    agent.start()
    soon(lambda: agent.counted("SINK.k1", "Position.0") == 15, WAIT_S, agent)
    assert agent.counted("CHANNEL.c1", "EventExpiredCount") == 7 and f"7 events of {topic}-0 are lost" in agent.log()


@pytest.mark.parametrize("settings, status", [({}, 503), ({"fullStatus": 429}, 429)])
def test_a_full_channel_is_told_to_senders_and_counted(settings, status, make_agent):
    port = free_port()
    agent = make_agent(*pipeline({"type": "http", "bind": "127.0.0.1", "port": port, **settings}, TINY, None)).start()
    agent.connect(port).close()
    first, second = (requests.post(f"http://127.0.0.1:{port}", json=[{"body": "event"}]) for _ in range(2))
    assert (first.status_code, second.status_code, second.headers["Retry-After"]) == (200, status, "1")
    assert agent.counted("SOURCE.r1", "ChannelWriteFail") == 1
