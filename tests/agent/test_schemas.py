"""A Kafka source decodes records into JSON documents."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.agent import Agent, pipeline
from harness.formats import SCHEMAS, USER, WAIT_S, Gateway, RegistryNode
from harness.node import BINARY, dohle


def test_an_outage_loses_nothing_and_an_undecodable_record_is_a_dead_letter(
    make_agent: Callable[..., Agent], soon: Callable[..., None], tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    node = RegistryNode(tmp_path / "node")
    request.addfinalizer(node.kill)
    gateway = Gateway(node.start())
    request.addfinalizer(gateway.close)
    optional = json.dumps({"type": "record", "name": "Note", "fields": [{"name": "text", "type": ["null", "string"]}]})
    values = [node.serialize(format, format, USER) for format in SCHEMAS]
    key = node.serialize("avro", "keys", "k1", '"string"')
    node.produce("in", b"no schema", *values, b"\0\x7f\0\0\0", node.serialize("avro", "notes", {"text": "a"}, optional), key=key)
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", "out")
    source = {
        "type": "org.apache.flume.source.kafka.KafkaSource",
        "kafka.bootstrap.servers": node.address,
        "kafka.topics": "in",
        "kafka.consumer.auto.offset.reset": "earliest",
        "schema.registry.url": gateway.url,
        "schema.decodeKeys": "true",
    }
    sink = {
        "type": "org.apache.flume.sink.kafka.KafkaSink",
        "kafka.bootstrap.servers": node.address,
        "kafka.topic": "out",
        "header.schemaId": "schemaId",
    }
    agent = make_agent(*pipeline(source, {"type": "memory"}, sink)).start()
    soon(lambda: "cannot reach the schema registry" in agent.log(), WAIT_S, agent)
    assert agent.stop() == 0 and node.committed("flume", "in") in (None, 0) and agent.losses() == []

    # The source also waits for a schema that the registry lacks, until that is abandoned.
    gateway.is_open = True
    agent.start()
    soon(lambda: "add 2130706432 to schema.abandonedIds" in agent.log(), WAIT_S, agent)
    assert agent.stop() == 0 and node.committed("flume", "in") in (None, 0) and agent.dead_letters() == []

    gateway.is_open = False
    connections = gateway.connections
    agent.lines = [*agent.lines, "sources.r1.schema.abandonedIds=2130706432"]
    agent.start()
    soon(lambda: gateway.connections > connections + 1, WAIT_S, agent)
    gateway.is_open = True
    records = node.consume("out", 4)
    assert [(record.key(), json.loads(record.value())) for record in records] == [(b"k1", value) for value in [USER] * 3 + [{"text": "a"}]]
    assert records[0].headers() == [("schemaId", str(int.from_bytes(values[0][1:5])).encode())]
    soon(lambda: node.committed("flume", "in") == 6, WAIT_S, agent)
    letters = [(letter["headers"]["offset"], letter["body"]) for letter in agent.dead_letters()]
    assert letters == [("0", "no schema"), ("4", "\0\x7f\0\0\0")] and agent.counted("SOURCE.r1", "DeadLetterCount") == 2

    # A schema that comes late.
    late = max(int.from_bytes(value[1:5]) for value in [*values, key]) + 2
    node.produce("in", b"\0" + late.to_bytes(4) + b"\x02", key=key)
    soon(lambda: f"the registry has no schema {late}" in agent.log(), WAIT_S, agent)
    assert int.from_bytes(node.serialize("avro", "late", 1, '"int"')[1:5]) == late
    assert node.consume("out", 5)[-1].value() == b"1"
    assert agent.stop() == 0 and agent.losses() == []


@pytest.mark.parametrize("channel", ["memory", "log"])
def test_a_replay_decodes_and_masks_the_letters_of_a_source(
    make_agent: Callable[..., Agent], soon: Callable[..., None], tmp_path: Path, request: pytest.FixtureRequest, channel: str
) -> None:
    node = RegistryNode(tmp_path / "node")
    request.addfinalizer(node.kill)
    gateway = Gateway(node.start())
    request.addfinalizer(gateway.close)
    gateway.is_open = True
    late = int.from_bytes(node.serialize("avro", "first", "a", '"string"')[1:5]) + 1
    # 1234, as an Avro int.
    node.produce("in", b"no schema", b"\0" + late.to_bytes(4) + b"\xa4\x13")
    kafka, out = {"kafka.bootstrap.servers": node.address}, tmp_path / "out"
    source = {"type": "kafka", "kafka.topics": "in", "kafka.consumer.auto.offset.reset": "earliest", **kafka}
    source |= {"schema.registry.url": gateway.url, "schema.abandonedIds": late, "interceptors": "i1"}
    source |= {"interceptors.i1.type": "search_replace", "interceptors.i1.searchPattern": "23", "interceptors.i1.replaceString": "**"}
    buffer = {"type": channel, **(kafka if channel == "log" else {})}
    agent = make_agent(*pipeline(source, buffer, {"type": "file_roll", "sink.directory": out})).start()
    soon(lambda: agent.counted("SOURCE.r1", "DeadLetterCount") == 2, WAIT_S, agent)

    def replay() -> str:
        arguments = [BINARY, "agent", "replay", agent.folder / "collector.conf", "--component", "r1"]
        done = subprocess.run(arguments, env=agent.environment, capture_output=True, text=True, check=False, timeout=WAIT_S)
        assert done.returncode == 1 and "dead letters are left for source r1" in done.stderr, done.stdout + done.stderr
        return done.stdout

    assert "0 delivered, 2 rejected again" in replay()
    assert int.from_bytes(node.serialize("avro", "late", 1, '"int"')[1:5]) == late
    assert "1 delivered, 1 rejected again" in replay()
    assert "0 delivered, 1 rejected again" in replay()
    soon(lambda: "".join(path.read_text() for path in out.glob("*")) == "1**4\n", WAIT_S, agent)
