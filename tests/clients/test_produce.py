"""`dohle produce`: round trips, schemas, bad lines and tombstones. `DOHLE_TEST_SERVER=kafka` writes to Apache Kafka."""

import io
import json
import random
import shlex
import subprocess
from pathlib import Path
from typing import Any

import fastavro
import pytest
from confluent_kafka import Consumer, KafkaError, Message, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.console import FOR_EVER, create, produce
from harness.formats import SCHEMAS, USER, WAIT_S, RegistryNode, UserMessage
from harness.load import QUIET
from harness.node import BINARY, dohle
from harness.polling import poll
from harness.registry import Registry, framed
from harness.server import IS_CONTROL, make_server

Finished = subprocess.CompletedProcess[str]
TYPES = {"avro": "AVRO", "protobuf": "PROTOBUF", "jsonschema": "JSON"}
# Its two branches look alike in JSON.
UNION = {"type": "record", "name": "R", "fields": [{"name": "n", "type": ["null", "int", "long"]}, {"name": "s", "type": "string"}]}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> list[RegistryNode]:
    nodes = [RegistryNode(tmp_path_factory.mktemp("node"), transaction_state_log_num_partitions=1) for _ in range(2)]
    for node in nodes:
        request.addfinalizer(node.kill)
        node.start()
    return nodes


@pytest.fixture(scope="module")
def address(nodes: list[RegistryNode], tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> str:
    if not IS_CONTROL:
        return nodes[0].address
    kafka = make_server(tmp_path_factory.mktemp("kafka"))
    request.addfinalizer(kafka.kill)
    return kafka.start().address


def write(address: str, topic: str, flags: str, lines: str = "", check: bool = True) -> Finished:
    return dohle("produce", topic, "--bootstrap-server", address, *shlex.split(flags), stdin=lines, check=check)


def export(address: str, topic: str, registry: str) -> str:
    return dohle("consume", topic, "--bootstrap-server", address, "--schema-registry", registry, "--format", "jsonl").stdout


def stored(address: str, topic: str, partitions: int = 1) -> list[Message]:
    """The committed records, as librdkafka reads them."""
    settings = {"group.id": "unused", "enable.partition.eof": True, "enable.auto.commit": False, "fetch.wait.max.ms": 10}
    consumer = Consumer({"bootstrap.servers": address, **settings, **QUIET})
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
    messages, ended = [], set()
    while len(ended) < partitions:
        message = consumer.poll(WAIT_S)
        assert message is not None
        if error := message.error():
            assert error.code() == KafkaError._PARTITION_EOF
            ended.add(message.partition())
        else:
            messages.append(message)
    consumer.close()
    return sorted(messages, key=lambda message: (message.partition(), message.offset()))


def register(node: RegistryNode, subject: str, format: str, schema: str | None = None) -> int:
    return Registry(node.registry).register(subject, {"schemaType": TYPES[format], "schema": schema or SCHEMAS[format]})


def avro(schema: dict[str, Any], value: dict[str, Any]) -> bytes:
    out = io.BytesIO()
    fastavro.schemaless_writer(out, schema, value)
    return out.getvalue()


def test_generated_records_come_back_the_same(nodes: list[RegistryNode], address: str, topic: str) -> None:
    rng, node = random.Random(1), nodes[0]
    union = register(node, f"{topic}-a", "avro", json.dumps(UNION))
    message, document = register(node, f"{topic}-p", "protobuf"), register(node, f"{topic}-j", "jsonschema")

    def text() -> str:
        return "".join(rng.choices('ab "\\\n\r\t\0\x1b\u2028é한😀', k=rng.randrange(6)))

    def data() -> bytes | None:
        number = rng.choice([("int", rng.randrange(9)), ("long", rng.randrange(9)), ("long", rng.randrange(2**63)), ("null", None)])
        unknown_field = rng.choice([b"", b"\x78\x01"])
        return rng.choice(
            [
                None,
                text().encode(),
                b"\xff" + rng.randbytes(rng.randrange(9)),
                framed(2**30, rng.randbytes(3)),
                framed(union, avro(UNION, {"n": number, "s": text()})),
                framed(message, b"\0" + UserMessage(name=text(), age=rng.randrange(99)).SerializeToString() + unknown_field),
                framed(document, json.dumps({"name": text(), "age": rng.randrange(2**70)}, indent=rng.choice([None, 1])).encode()),
            ]
        )

    def record() -> dict[str, Any]:
        headers = [(rng.choice("hé"), data()) for _ in range(rng.randrange(4))]
        return {"partition": rng.randrange(3), "timestamp": rng.randrange(1, 2**40), "key": data(), "value": data(), "headers": headers}

    def contents(name: str) -> list[tuple[Any, ...]]:
        return [(m.partition(), m.timestamp(), m.key(), m.value(), m.headers()) for m in stored(address, name, 3)]

    create(address, topic, f"{topic}-copy", partitions=3, config=FOR_EVER)
    produce(address, topic, [record() for _ in range(400)])
    lines = export(address, topic, node.registry)
    assert lines.count('"value_schema"') > 100
    # As another JSON tool would print them.
    lines = "".join(json.dumps(json.loads(line), sort_keys=True) + "\r\n" for line in lines.split("\n")[:-1])
    write(address, f"{topic}-copy", f"--format jsonl --keep partition,time --schema-registry {node.registry}", lines)
    assert contents(f"{topic}-copy") == contents(topic)


@pytest.mark.parametrize("format", TYPES)
def test_an_edit_or_another_meaning_of_the_id_is_encoded_again(nodes: list[RegistryNode], topic: str, format: str) -> None:
    source, target = nodes
    for node in nodes:
        create(node.address, topic)
    schema_id = register(source, f"{topic}-value", format)
    write(source.address, topic, f"--schema-registry {source.registry}", f"\ufeff{json.dumps(USER)}\r\n\r\n")
    line = export(source.address, topic, source.registry)
    edited = line.replace('"age":41', '"age":42')
    write(source.address, topic, f"--format jsonl --schema-registry {source.registry}", edited)
    both = [USER, USER | {"age": 42}]
    assert [source.deserialize(format, topic, message.value()) for message in stored(source.address, topic)] == both

    # The same id is a schema that takes any JSON.
    others = iter(range(1000))
    while (last := register(target, f"{topic}-{next(others)}", "jsonschema", json.dumps({"title": f"{topic} {next(others)}"}))) < schema_id:
        pass
    flags = f"--format jsonl --schema-registry {target.registry}"
    refused = write(target.address, topic, flags, line, check=False)
    assert refused.returncode == 1 and "Line 1:" in refused.stderr and "dohle schemas export" in refused.stderr
    new_id = register(target, f"{topic}-value", format)
    assert new_id > last
    write(target.address, topic, flags, line + edited)
    copies = stored(target.address, topic)
    assert [(copy.value()[:5], target.deserialize(format, topic, copy.value())) for copy in copies] == [
        (framed(new_id, b""), u) for u in both
    ]


def test_a_record_of_a_schema_that_the_destination_lacks_gets_its_latest(nodes: list[RegistryNode], topic: str) -> None:
    source, target = nodes
    for node in nodes:
        create(node.address, topic)
    source.produce(topic, source.serialize("avro", topic, USER))
    register(target, f"{topic}-value", "avro", SCHEMAS["avro"].replace("]}", ', {"name": "vip", "type": "boolean", "default": false}]}'))
    line = export(source.address, topic, source.registry).replace('"value_schema":"', '"value_schema":"other')
    write(target.address, topic, f"--format jsonl --schema-registry {target.registry}", line)
    assert target.deserialize("avro", topic, stored(target.address, topic)[0].value()) == USER | {"vip": False}


@pytest.mark.parametrize("format", TYPES)
def test_rows_become_records_of_the_topics_schemas(nodes: list[RegistryNode], topic: str, format: str, tmp_path: Path) -> None:
    node = nodes[0]
    create(node.address, topic)
    register(node, f"{topic}-value", format)
    key_id = Registry(node.registry).register(f"{topic}-key", {"schema": '"string"'})
    (tmp_path / "users.csv").write_text("name;age\r\nJörg;41\r\n007;1\r\nAnn;many\r\nBob;2\r\n", encoding="utf-16")
    failed = write(node.address, topic, f"{tmp_path}/users.csv --key name --schema-registry {node.registry}", check=False)
    assert failed.returncode == 1 and "Line 4: " in failed.stderr and f"Wrote 2 records to {topic}, up to line 3." in failed.stderr
    messages = stored(node.address, topic)
    assert [node.deserialize(format, topic, message.value()) for message in messages] == [USER, {"name": "007", "age": 1}]
    assert messages[1].key() == framed(key_id, b"\x06007")


def test_a_line_that_the_broker_refuses_is_named_and_ends_a_transaction(address: str, topic: str) -> None:
    create(address, topic, config={"max.message.bytes": "2000"})
    # Only the broker knows that it is too large with its batch.
    lines = f"a\n{'x' * 1990}\n"
    aborted = write(address, topic, "--atomic", lines, check=False)
    assert aborted.returncode == 1 and "Wrote no record" in aborted.stderr
    assert write(address, topic, "--atomic --format jsonl", '{"value":"b"}\nnonsense\n', check=False).returncode == 1
    assert write(address, topic, "--atomic", "c\nd\n").stderr == f"Wrote 2 records to {topic}.\n"
    failed = write(address, topic, "", lines, check=False)
    assert failed.returncode == 1 and failed.stderr.startswith("Line 2: ") and "Wrote 1 record " in failed.stderr
    assert "max.message.bytes is 2000" in write(address, topic, "", f"{'x' * 3000}\nlater\n", check=False).stderr
    assert [message.value() for message in stored(address, topic)] == [b"c", b"d", b"a"]


def test_a_deleted_topic_ends_the_command_and_is_not_created_again(address: str, topic: str) -> None:
    create(address, topic)
    command = [BINARY, "produce", topic, "--bootstrap-server", address]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        print("first", file=process.stdin, flush=True)
        poll("the line is written", lambda: stored(address, topic), WAIT_S)
        dohle("topics", "--bootstrap-server", address, "--delete", "--topic", topic)
        poll(
            "the topic is gone", lambda: topic not in AdminClient({"bootstrap.servers": address}).list_topics(timeout=WAIT_S).topics, WAIT_S
        )
        assert (process.communicate("second\n", WAIT_S)[1], process.returncode) == (f"Topic {topic} was deleted\n", 1)


def test_a_message_keeps_its_type_and_an_undecoded_one_is_refused(nodes: list[RegistryNode], topic: str) -> None:
    node, two = nodes[0], 'syntax = "proto3"; message Created { string id = 1; } message Deleted { string id = 1; }'
    create(node.address, topic)
    schema_id = register(node, f"{topic}-value", "protobuf", two)
    deleted = framed(schema_id, b"\x02\x02\x0a\x01a")
    node.produce(topic, deleted)
    flags = f"--format jsonl --schema-registry {node.registry}"
    undecoded = dohle("consume", topic, "--bootstrap-server", node.address, "--format", "jsonl").stdout
    assert "export it again" in write(node.address, topic, flags, undecoded, check=False).stderr
    write(node.address, topic, flags, export(node.address, topic, node.registry).replace('"value_schema":"', '"value_schema":"other'))
    assert [message.value() for message in stored(node.address, topic)] == [deleted, deleted]


def test_a_tombstone_deletes_its_key_in_every_version_of_the_schema(nodes: list[RegistryNode], topic: str) -> None:
    node = nodes[0]
    create(node.address, topic)
    flags = f"--format jsonl --schema-registry {node.registry}"
    for doc in ("old", "new"):
        register(node, f"{topic}-key", "avro", json.dumps({**json.loads(SCHEMAS["avro"]), "doc": doc}))
        write(node.address, topic, flags, json.dumps({"key": USER, "value": doc}))
    assert "no value" not in write(node.address, topic, flags, json.dumps({"key": USER, "value": None})).stderr
    assert list({message.key(): message.value() for message in stored(node.address, topic)}.values()) == [None, None]


def test_nothing_is_written_to_a_missing_topic_or_in_the_wrong_format(address: str, topic: str) -> None:
    create(address, topic)
    missing = write(address, f"{topic}x", "", "a\n", check=False)
    assert missing.returncode == 1 and f"Did you mean {topic}?" in missing.stderr
    assert f"{topic}x" not in AdminClient({"bootstrap.servers": address}).list_topics(timeout=WAIT_S).topics
    wrapped = write(address, topic, "", '{"offset":1,"value_encoding":"text","value":"a"}\n', check=False)
    assert wrapped.returncode == 1 and "--format jsonl" in wrapped.stderr
    assert stored(address, topic) == []
    produce(address, topic, [{"value": framed(7)}])
    plain = write(address, topic, "", "a\n", check=False)
    assert plain.returncode == 1 and "--schema-registry" in plain.stderr
    assert len(stored(address, topic)) == 1


def test_a_tombstone_reaches_every_partition_that_has_its_key(address: str, topic: str) -> None:
    keys = [f"c-{number}" for number in range(31)]
    create(address, topic, partitions=6)
    produce(address, topic, [{"key": key, "value": "old"} for key in [*keys, "stays"]])

    def alive() -> set[tuple[bytes, bytes]]:
        newest = {(message.partition(), message.key()): message.value() for message in stored(address, topic, 6)}
        return {(key, value) for (_, key), value in newest.items() if value}

    write(address, topic, "--format jsonl --partitioner crc32", "".join(json.dumps({"key": key, "value": "new"}) + "\n" for key in keys))
    assert alive() == {(b"stays", b"old"), *((key.encode(), b"new") for key in keys)}
    tombstones = [json.dumps({"key": key, "value": None}) + "\n" for key in keys]
    assert "more tombstones" in write(address, topic, "--format jsonl --atomic", "".join(tombstones[:15])).stderr
    # Also while the input stays open.
    command = [BINARY, "produce", topic, "--bootstrap-server", address, "--format", "jsonl"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, text=True) as process:
        assert process.stdin is not None
        process.stdin.writelines(tombstones[15:])
        process.stdin.flush()
        poll("the keys are deleted", lambda: alive() == {(b"stays", b"old")}, WAIT_S)
    assert process.returncode == 0

    assert "no value for 1 deleted key" in write(address, topic, "--format jsonl", '{"key":"misspelt","value":null}').stderr
    count = len(stored(address, topic, 6))
    write(address, topic, "--format jsonl --keep partition", '{"partition":0,"key":"c-1","value":null}\n')
    flags = ["--bootstrap-server", address, "--topic", topic, "--property", "parse.key=true", "--property", "null.marker=-"]
    assert "dohle produce" in dohle("console-producer", *flags, stdin="c-1\t-\n").stderr
    assert len(stored(address, topic, 6)) == count + 2
