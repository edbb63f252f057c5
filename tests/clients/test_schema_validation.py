"""Topics that validate their records against the schema registry."""

import json
import pathlib
import re
import subprocess
import uuid
from typing import Any

import pytest
import requests
from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from harness.formats import SCHEMAS, USER, RegistryNode
from harness.load import eventually
from harness.node import BINARY, dohle
from harness.ports import free_port
from harness.registry import INVALID_RECORD, WAIT_S, Registry, framed, numbered, produce_batch

VALUES = {"confluent.value.schema.validation": "true"}
RECORDS = VALUES | {"schema.validation.depth": "record"}
ACCEPTED: tuple[int, dict[int, str]] = (0, {})
GZIP = 1


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> RegistryNode:
    node = RegistryNode(
        tmp_path_factory.mktemp("node"), transaction_state_log_num_partitions=1, metrics_listener=f"127.0.0.1:{free_port()}"
    )
    request.addfinalizer(node.kill)
    return node.start()


def create(node: RegistryNode, topic: str, config: dict[str, str], partitions: int = 1) -> Registry:
    admin = AdminClient({"bootstrap.servers": node.address})
    admin.create_topics([NewTopic(topic, partitions, 1, config=config)])[topic].result(WAIT_S)
    return Registry(node.registry)


@pytest.mark.parametrize("codec", [0, GZIP])
def test_a_batch_is_rejected_with_the_index_of_each_bad_record(node: RegistryNode, topic: str, codec: int) -> None:
    registry = create(node, topic, VALUES | {"strict.validation": "false"})
    own, foreign = registry.register(f"{topic}-value", numbered(1)), registry.register(f"{topic}-key", numbered(2))
    values = [framed(own), b"plain text", None, framed(foreign), framed(own), framed(999_999), b""]
    error, rejected = produce_batch(node.address, topic, values, codec=codec)
    assert (error, list(rejected)) == (INVALID_RECORD, [1, 3, 5, 6])
    assert "no schema id" in rejected[1] and f"subject {topic}-value" in rejected[3] and "999999 is not registered" in rejected[5]
    # Records of one size take the fastest path.
    assert list(produce_batch(node.address, topic, [framed(own)] * 90 + [framed(foreign)] + [framed(own)] * 9, codec=codec)[1]) == [90]
    assert produce_batch(node.address, topic, [framed(own, b"unchecked"), None], key=b"unchecked", codec=codec) == ACCEPTED
    assert [record.offset() for record in node.consume(topic, 2)] == [0, 1]


def test_changes_of_the_registry_and_of_the_topic_take_effect(node: RegistryNode, topic: str) -> None:
    registry = create(node, topic, {})
    assert produce_batch(node.address, topic, [b"v"], key=b"k") == ACCEPTED
    alter = ("configs", "--bootstrap-server", node.address, "--alter", "--topic", topic)
    dohle(*alter, "--add-config", "confluent.key.schema.validation=true")
    key = framed(registry.register(f"{topic}-other", numbered(1)))
    assert "the key's schema" in produce_batch(node.address, topic, [b"v"], key=key)[1][0]
    registry.register(f"{topic}-key", numbered(1))
    assert produce_batch(node.address, topic, [b"v"], key=key) == ACCEPTED
    registry.json("DELETE", f"/subjects/{topic}-key")
    eventually(lambda: produce_batch(node.address, topic, [b"v"], key=key)[0] == INVALID_RECORD)
    dohle(*alter, "--delete-config", "confluent.key.schema.validation")
    assert produce_batch(node.address, topic, [b"v"], key=key) == ACCEPTED


def test_a_guid_in_a_header_counts_instead_of_the_prefix(node: RegistryNode, topic: str) -> None:
    version = create(node, topic, VALUES).json("POST", f"/subjects/{topic}-value/versions", numbered(1))
    own, other = ([("__value_schema_id", b"\x01" + guid)] for guid in (uuid.UUID(version["guid"]).bytes, bytes(16)))
    assert produce_batch(node.address, topic, [b"\x02"], headers=own) == ACCEPTED
    assert produce_batch(node.address, topic, [framed(version["id"])], headers=[("trace", b"1")]) == ACCEPTED
    assert produce_batch(node.address, topic, [framed(version["id"])], headers=other)[0] == INVALID_RECORD


def test_a_strategy_chooses_the_subject(node: RegistryNode, topic: str) -> None:
    strategy = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
    registry = create(node, topic, VALUES | {"confluent.value.subject.name.strategy": strategy})
    values = [framed(registry.register(f"{topic}-{name}", numbered(number))) for number, name in enumerate(["R", "value"])]
    assert list(produce_batch(node.address, topic, values)[1]) == [1]


@pytest.mark.parametrize("format", SCHEMAS)
def test_the_depth_record_checks_the_data(node: RegistryNode, topic: str, format: str) -> None:
    create(node, topic, VALUES | {"schema.validation.depth": "record"})
    good = node.serialize(format, topic, USER)
    bad = good[:5] + b'{"age": "old"}' if format == "jsonschema" else good[:-3]
    error, rejected = produce_batch(node.address, topic, [good, bad, good])
    assert (error, list(rejected)) == (INVALID_RECORD, [1]) and "does not match schema" in rejected[1]
    assert produce_batch(node.address, topic, [good, None]) == ACCEPTED


@pytest.mark.parametrize("depth", ["id", "record"])
@pytest.mark.parametrize("kind", ["idempotent", "transactional"])
def test_batches_keep_their_order_while_new_ids_are_looked_up(node: RegistryNode, topic: str, kind: str, depth: str) -> None:
    registry = create(node, topic, VALUES | {"schema.validation.depth": depth}, partitions=2)
    ids = [registry.register(f"{topic}-value", numbered(number)) for number in range(5)]
    settings = {"enable.idempotence": True} if kind == "idempotent" else {"transactional.id": topic}
    producer, errors = Producer({"bootstrap.servers": node.address, "batch.num.messages": 2, **settings}), []
    if kind == "transactional":
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
    values = [framed(ids[number // 8], bytes([number])) for number in range(40)]
    for value in values:
        for partition in (0, 1):
            producer.produce(topic, value, partition=partition)
    if kind == "transactional":
        producer.commit_transaction(WAIT_S)
        producer.begin_transaction()
    assert producer.flush(WAIT_S) == 0
    assert [[record.value() for record in node.consume(topic, 40, partition)] for partition in (0, 1)] == [values, values]
    producer.produce(topic, b"plain text", on_delivery=lambda error, _: errors.append(error.code()))
    eventually(lambda: producer.poll(0.05) or errors)
    assert errors == [KafkaError.INVALID_RECORD]


def with_json_schema(node: RegistryNode, topic: str, schema: Any, config: dict[str, str] = RECORDS) -> int:
    return create(node, topic, config).register(f"{topic}-value", {"schemaType": "JSON", "schema": json.dumps(schema)})


def send(node: RegistryNode, topic: str, values: list[bytes], settings: dict[str, Any]) -> set[int | None]:
    producer, results = Producer({"bootstrap.servers": node.address, **settings}), set()
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: results.add(error and error.code()))
    assert producer.flush(WAIT_S) == 0
    return results


def memory_mib(node: RegistryNode, kind: str) -> int:
    return int(re.findall(rf"{kind}:\s+(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[0]) >> 10


def test_a_full_batch_of_valid_records_is_accepted(node: RegistryNode, topic: str) -> None:
    schema_id = with_json_schema(node, topic, {"items": {"oneOf": [{"const": f"c{n}", "title": str(n)} for n in range(250)]}})
    value = framed(schema_id, json.dumps([f"c{n}" for n in range(30)]).encode())
    assert produce_batch(node.address, topic, [value] * 3000, codec=GZIP) == ACCEPTED


def test_a_large_record_takes_memory_near_its_size(node: RegistryNode, topic: str) -> None:
    schema_id = with_json_schema(node, topic, {"type": "array"})
    before, settings = memory_mib(node, "VmHWM"), {"compression.type": "zstd", "message.max.bytes": 10**7}
    assert send(node, topic, [framed(schema_id, b"[" + b"0," * 2_500_000 + b"0]")], settings) == {None}
    assert memory_mib(node, "VmHWM") - before < 80


def test_topics_with_unicode_patterns_take_little_memory(node: RegistryNode, topic: str) -> None:
    before = memory_mib(node, "RssAnon")
    for most in range(250, 256):
        schema_id = with_json_schema(node, f"{topic}-{most}", {"pattern": rf"^[\p{{L}}\p{{N}} ]{{1,{most}}}$"})
        values = [framed(schema_id, json.dumps("é" * count).encode()) for count in (most, most + 1)]
        assert list(produce_batch(node.address, f"{topic}-{most}", values)[1]) == [1]
    assert memory_mib(node, "RssAnon") - before < 40


def test_a_slow_batch_holds_up_neither_its_partition_nor_other_connections(tmp_path: pathlib.Path) -> None:
    node = RegistryNode(tmp_path).start()
    try:
        schema_id = with_json_schema(node, "t", {"items": {"allOf": [{"minimum": -n} for n in range(2000)]}})
        # This batch takes minutes. With acks=0 it is on its way when the call returns.
        send(node, "t", [framed(schema_id, b"[" + b"1," * 400_000 + b"1]")], {"acks": 0})
        for _ in range(10):
            assert produce_batch(node.address, "t", [framed(schema_id, b"[]")]) == ACCEPTED
        assert {record.value() for record in node.consume("t", 10)} == {framed(schema_id, b"[]")}
    finally:
        node.kill()


def test_a_batch_that_outlasts_its_producer_is_logged_and_counted(node: RegistryNode, topic: str) -> None:
    schema_id = with_json_schema(node, topic, {"items": {"allOf": [{"minimum": -n} for n in range(2000)]}})
    settings = {"socket.timeout.ms": 2000, "retries": 0, "compression.type": "lz4", "linger.ms": 1000}
    assert None not in send(node, topic, [framed(schema_id, b"[" + b"1," * 50 + b"1]")] * 8000, settings)
    eventually(lambda: any(topic in line and "abandoned a batch" in line for line in node.log_path.read_text().splitlines()))
    page = requests.get(f"http://{node.settings['metrics_listener']}/metrics", timeout=WAIT_S).text
    assert re.search("dohle_schema_validation_abandoned_batches_total [1-9]", page)


@pytest.mark.long
def test_batches_behind_one_that_timed_out_are_retried_without_validation(node: RegistryNode, topic: str) -> None:
    schema_id = with_json_schema(node, topic, {"items": {"allOf": [{"minimum": -n} for n in range(10_000)]}})
    slow, retry = [framed(schema_id, b"[" + b"1," * 500 + b"1]")] * 900, (KafkaError.NOT_ENOUGH_REPLICAS, {})
    assert produce_batch(node.address, topic, slow, sequence=0) == retry
    assert produce_batch(node.address, topic, [b"invalid"], sequence=len(slow)) == retry
    for sequence in range(2):
        assert produce_batch(node.address, topic, [framed(schema_id, b"[]")], sequence=sequence) == ACCEPTED


def test_the_append_time_is_taken_after_validation(node: RegistryNode, topic: str) -> None:
    schema = {"items": {"allOf": [{"minimum": -n} for n in range(2000)]}}
    schema_id = with_json_schema(node, topic, schema, RECORDS | {"message.timestamp.type": "LogAppendTime"})
    slow, count = Producer({"bootstrap.servers": node.address}), 1
    slow.produce(topic, framed(schema_id, b"[" + b"1," * 60 + b"1]"))
    while slow.flush(0.01):
        assert produce_batch(node.address, topic, [framed(schema_id, b"[]")]) == ACCEPTED
        count += 1
    times = [record.timestamp() for record in node.consume(topic, count)]
    assert times == sorted(times)


def test_records_without_acknowledgement_outlive_their_connection(node: RegistryNode, topic: str) -> None:
    schema_id = with_json_schema(node, topic, {"items": {"allOf": [{"minimum": -n} for n in range(100)]}})
    values = [framed(schema_id, json.dumps([n] * 200).encode()) for n in range(10)]
    send(node, topic, values, {"acks": 0, "batch.num.messages": 1})
    assert [record.value() for record in node.consume(topic, 10)] == values


def test_the_reason_reaches_the_log_and_a_metric(node: RegistryNode, topic: str) -> None:
    schema_id = with_json_schema(node, topic, {"properties": {"due": {"format": "date"}}}, RECORDS | {"schema.validation.formats": "true"})
    values = [framed(schema_id, data) for data in (b'{"due":"2024-02-29"}', b'{"due":"soon"}', b"[" * 300 + b"]" * 300)]
    rejected = produce_batch(node.address, topic, [*values, b"text"])[1]
    assert list(rejected) == [1, 2, 3] and "cannot be checked" in rejected[2]
    eventually(lambda: any(topic in line and "$.due" in line for line in node.log_path.read_text().splitlines()))
    page = requests.get(f"http://{node.settings['metrics_listener']}/metrics", timeout=WAIT_S).text
    counts = re.findall(rf'dohle_schema_validation_topic_rejected_records_total{{topic="{topic}",reason="(\w+)"}} (\d+)', page)
    assert dict(counts) == {"mismatch": "1", "limit": "1", "no_schema_id": "1"}


def test_a_topic_validates_through_an_alias_in_its_context(node: RegistryNode, topic: str) -> None:
    registry = create(node, topic, RECORDS | {"confluent.schema.validation.context.name": ".eu"})
    value = framed(registry.register(":.eu:shared", {"schema": '"string"'}), b"\x04hi")
    registry.json("PUT", f"/config/{topic}-value", {"alias": ":.eu:shared"})
    assert f":.eu:{topic}-value" in produce_batch(node.address, topic, [value])[1][0]
    registry.json("PUT", f"/config/:.eu:{topic}-value", {"alias": "shared"})
    assert produce_batch(node.address, topic, [value]) == ACCEPTED


def test_the_tools_warn_of_a_setting_that_checks_nothing(node: RegistryNode, topic: str) -> None:
    def warnings(tool: str, *flags: str) -> str:
        command = [BINARY, tool, "--bootstrap-server", node.address, "--topic", topic, *flags]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=WAIT_S).stderr

    assert "depth checks nothing without confluent.value" in warnings("topics", "--create", "--config", "schema.validation.depth=record")
    turn_on = ("configs", "--alter", "--add-config", "confluent.value.schema.validation=true")
    assert f"{topic}-value has no schema yet" in warnings(*turn_on)
    Registry(node.registry).register(f"{topic}-value", numbered(1))
    assert warnings(*turn_on) == ""
