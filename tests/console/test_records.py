"""Producing with a schema, finding and handling a bad record, changing schemas, and downloads."""

import csv
import io
import json
import pathlib
import re
from collections.abc import Callable

import pytest
from confluent_kafka import Producer, TopicPartition
from playwright.sync_api import expect

from harness.console import Console, consumer, create, produce, with_console
from harness.formats import SCHEMAS, USER, RegistryNode
from harness.load import eventually
from harness.node import Node
from harness.ports import free_port
from harness.registry import WAIT_S, Registry, framed, numbered, produce_batch

WAYS = ["button", "command"]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> RegistryNode:
    node = RegistryNode(tmp_path_factory.mktemp("console"), transaction_state_log_num_partitions=1)
    request.addfinalizer(node.kill)
    return with_console(node)


def press_in_dialog(console: Console, name: str) -> None:
    console.dialog.last.get_by_role("button", name=name, exact=True).click()


@pytest.mark.parametrize("format", SCHEMAS)
def test_produce_encodes_with_the_topics_schemas(console: Console, node: RegistryNode, topic: str, format: str) -> None:
    create(node.address, topic)
    node.serialize(format, topic, USER)
    key_id = Registry(node.registry).register(f"{topic}-key", {"schema": '"long"'})
    console.go("topic", name=topic)
    console.press("Produce")
    press_in_dialog(console, "Insert a template for the value")
    assert json.loads(console.dialog.locator("[name=value]").input_value()) == {"name": "", "age": 0}
    console.fill(value='{"name": "Ann", "age": "old"}')
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text(re.compile("does not match.*age"))
    press_in_dialog(console, "Cancel")
    for how in WAYS:
        console.change(how, "Produce", key="1", value=json.dumps(USER, indent=2), key_encoding="0", value_encoding="0")
    assert [(one.key(), node.deserialize(format, topic, one.value())) for one in node.consume(topic, 2)] == [(framed(key_id), USER)] * 2


def test_produce_finds_a_subject_of_another_name_by_the_records(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic)
    good = node.serialize("avro", "elsewhere", USER)
    node.produce(topic, good)
    console.go("topic", name=topic)
    console.change("button", "Produce", value=json.dumps(USER))
    console.change("button", "Produce", value="on purpose", value_encoding="text")
    assert [record.value() for record in node.consume(topic, 3)] == [good, good, b"on purpose"]


def test_a_message_shows_its_branch_or_type_and_is_produced_with_the_same_bytes(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic, f"{topic}-pb")
    records = [{"type": "record", "name": name, "fields": [{"name": "id", "type": "int"}]} for name in ("Order", "Refund")]
    refund = framed(Registry(node.registry).register(f"{topic}-value", {"schema": json.dumps(records)}), b"\x02\x0e")
    node.produce(topic, refund)
    console.go("topic", name=topic, fields="id = 7")
    expect(console.column("Messages", 5)).to_have_text(['{"Refund":{"id":7}}'])
    for how in WAYS:
        console.change(how, "Produce", value='{"Refund":{"id":7}}', value_encoding="0")
    assert [record.value() for record in node.consume(topic, 3)] == [refund] * 3

    text = 'syntax = "proto3"; message Order { int32 id = 1; } message Refund { int32 id = 1; }'
    schema_id = Registry(node.registry).register(f"{topic}-pb-value", {"schemaType": "PROTOBUF", "schema": text})
    refund = framed(schema_id, b"\x02\x02\x08\x07")
    node.produce(f"{topic}-pb", refund)
    console.go("topic", name=f"{topic}-pb")
    expect(console.column("Messages", 6)).to_have_text([f"Protobuf, schema {schema_id}, Refund"])
    console.change("button", "Produce", value='{"id":7}', value_encoding="1")
    assert [record.value() for record in node.consume(f"{topic}-pb", 2)] == [refund] * 2


def test_a_key_is_found_as_typed_and_deleted_in_older_versions_of_its_schema(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic)
    fields = [{"name": "id", "type": "int"}, {"name": "shop", "type": "int", "default": 0}]
    versions = [json.dumps({"type": "record", "name": "Key", "fields": fields[:count]}) for count in (1, 2)]
    old, new = (Registry(node.registry).register(f"{topic}-key", {"schema": schema}) for schema in versions)
    node.produce(topic, b"v", key=framed(old, b"\x0e"))
    console.go("topic", name=topic, key='{ "id": 7 }')
    expect(console.column("Messages", 5)).to_have_text(["v"])
    console.press("Produce")
    console.fill(key='{ "id": 7 }', key_encoding="0")
    console.dialog.locator("[name=tombstone]").check()
    console.submit()
    deleted = [(record.key(), record.value()) for record in node.consume(topic, 3)[1:]]
    assert deleted == [(framed(new, b"\x0e\x00"), None), (framed(old, b"\x0e"), None)]


def test_each_row_shows_its_format_or_its_problem(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic)
    good = node.serialize("jsonschema", topic, USER)
    node.produce(topic, good, good[5:], good[:-1], good[:5] + b'{"age":"old"}', b"", None)
    console.go("topic", name=topic, **{"from": "oldest"})
    bad = "Cannot be decoded"
    expect(console.column("Messages", 6)).to_have_text([re.compile("JSON Schema, schema"), bad, bad, "Violates its schema", bad, ""])
    console.press("Open offset 3 of partition 0")
    expect(console.dialog).to_contain_text("at $.age: expected integer")
    expect(console.dialog.locator("summary")).to_have_text(f"Schema: {topic}-value, version 1")


def test_a_record_near_a_groups_offset_is_copied_and_skipped(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic, f"{topic}-dead")
    good, headers = node.serialize("avro", topic, USER), [("trace", b"\xff")]
    node.produce(topic, good, b"poison", good, key=b"k", headers=headers)
    reader = consumer(node.address, topic)
    try:
        reader.subscribe([topic])
        eventually(lambda: reader.poll(0.05) or reader.assignment())
        reader.commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)
        console.go("group", name=topic)
        console.press(f"Messages of {topic} 0")
        press_in_dialog(console, "Open offset 1 of partition 0")
        expect(console.dialog.last).to_contain_text(re.compile("poison.*no schema id.*Expected schema.*age", re.DOTALL))
        press_in_dialog(console, "Produce again")
        console.submit()
        expect(console.dialog.get_by_role("alert")).to_contain_text("could stop the consumers")
        press_in_dialog(console, "Cancel")
        press_in_dialog(console, "Copy to another topic")
        console.fill(target=f"{topic}-dead")
        console.submit()
        assert [(one.key(), one.value(), one.headers()) for one in node.consume(f"{topic}-dead", 1)] == [(b"k", b"poison", headers)]
        press_in_dialog(console, "Skip this message")
        console.submit()
        expect(console.dialog.last).to_contain_text("Stop the group's 1 consumer")
        assert node.committed(topic, topic) == 1
    finally:
        reader.close()
    expect(console.dialog).to_have_count(0)
    expect(console.figure("State")).to_have_text("Empty")
    assert node.committed(topic, topic) == 2


@pytest.mark.parametrize("reads_committed", [False, True])
def test_aborted_records_near_a_groups_offset_are_listed_and_marked(
    console: Console, node: RegistryNode, topic: str, reads_committed: bool
) -> None:
    create(node.address, topic)
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": topic})
    producer.init_transactions(WAIT_S)
    for value, end in [(b"poison", producer.abort_transaction), (b"good", producer.commit_transaction), (b"", producer.abort_transaction)]:
        producer.begin_transaction()
        producer.produce(topic, value)
        assert producer.flush(WAIT_S) == 0
        end(WAIT_S)
    reader = consumer(node.address, topic)
    reader.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
    reader.close()
    console.go("group", name=topic)
    console.press(f"Messages of {topic} 0")
    expect(console.rows("Messages")).to_have_text([re.compile(text) for text in ("poisonNot committed", "goodText", "Not committed")])
    press_in_dialog(console, f"Open offset {2 if reads_committed else 0} of partition 0")
    press_in_dialog(console, "Skip this message")
    console.submit()
    expect(console.dialog).to_have_count(0)
    assert node.committed(topic, topic) == (3 if reads_committed else 1)


def test_a_copy_needs_a_schema_of_the_targets_subject(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic, f"{topic}-other", f"{topic}-retry")
    node.produce(topic, node.serialize("avro", topic, USER))
    Registry(node.registry).register(f"{topic}-other-value", numbered(1))
    Registry(node.registry).json("PUT", f"/config/{topic}-retry-value", {"alias": f"{topic}-value"})
    console.go("topic", name=topic)
    console.press("Open offset 0 of partition 0")
    press_in_dialog(console, "Copy to another topic")
    console.fill(target=f"{topic}-other")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text(f"not a version of {topic}-other-value")
    console.fill(target=f"{topic}-retry")
    console.submit()
    assert node.deserialize("avro", topic, node.consume(f"{topic}-retry", 1)[0].value()) == USER


def test_a_copy_is_confirmed_while_the_registry_is_down(
    open_console: Callable[..., Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    node = Node(tmp_path, console_schema_registry_url=f"http://127.0.0.1:{free_port()}")
    request.addfinalizer(node.kill)
    console = open_console(with_console(node).console)
    create(node.address, "t")
    produce(node.address, "t", [{"value": "text"}])
    console.go("topic", name="t")
    console.press("Open offset 0 of partition 0")
    press_in_dialog(console, "Produce again")
    console.submit()
    expect(console.dialog.last.get_by_role("alert")).to_contain_text(re.compile("could stop the consumers.*registry"))
    console.dialog.locator("[name=force]").check()
    console.submit()
    expect(console.column("Messages", 5)).to_have_text(["text", "text"])


def test_a_search_validates_only_its_matches(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic)
    schema = json.dumps({"items": {"allOf": [{"minimum": -n} for n in range(2000)]}})
    schema_id = Registry(node.registry).register(f"{topic}-value", {"schemaType": "JSON", "schema": schema})
    # Validating these would take minutes.
    node.produce(topic, *[framed(schema_id, b"[" + b"1," * 20_000 + b"1]")] * 30)
    node.produce(topic, framed(schema_id, b"[-1]"), key=b"k")
    console.go("topic", name=topic, key="k")
    expect(console.column("Messages", 6)).to_have_text(["Violates its schema"])


def test_rejections_and_warnings_are_shown_with_the_topic(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic, config={"confluent.value.schema.validation": "true", "schema.validation.formats": "true"})
    produce_batch(node.address, topic, [b"text"])
    console.go("topic", name=topic)
    expect(console.main).to_contain_text(re.compile("formats checks nothing.*rejected 1 record.*the value has no schema id"))


@pytest.mark.parametrize("how", WAYS)
def test_schemas_are_checked_and_registered_and_levels_set(console: Console, node: RegistryNode, topic: str, how: str) -> None:
    console.go("schemas")
    console.change(how, "Register a schema", subject=topic, schema=numbered(1)["schema"])
    level = {"button": "FULL", "command": "BACKWARD_TRANSITIVE"}[how]
    console.change(how, "Default compatibility", level=level)
    console.go("schema", name=topic)
    expect(console.figure("Compatibility")).to_have_text(level)
    console.press("New version")
    press_in_dialog(console, "Check compatibility")
    expect(console.dialog.get_by_role("status")).to_have_text("The schema is compatible.")
    console.fill(schema='"string"')
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("cannot read data of version 1")
    press_in_dialog(console, "Cancel")
    console.change(how, "Set compatibility", level="NONE")
    console.change(how, "New version", schema='["null", "R"]', references=f"R={topic}:1")
    assert Registry(node.registry).json("GET", f"/subjects/{topic}/versions/2")["schema"] == '["null","R"]'


def test_a_new_version_starts_from_the_latest_and_a_misleading_subject_is_refused(console: Console, node: RegistryNode, topic: str) -> None:
    def record(*names: str) -> str:
        return json.dumps({"type": "record", "name": "R", "fields": [{"name": name, "type": "int", "default": 0} for name in names]})

    registry = Registry(node.registry)
    registry.register(topic, {"schema": record("first")})
    console.go("schema", name=topic, version=1)
    console.change("button", "New version", schema=record("first", "second"))
    console.press("New version")
    expect(console.dialog.locator("[name=schema]")).to_have_value(re.compile("second"))
    registry.register(topic, {"schema": record("first", "second", "meanwhile")})
    console.fill(schema=record("first", "second", "third"))
    console.submit()
    expect(console.dialog).to_contain_text(re.compile("edited version 2, but the latest is 3.*Nothing was changed"))
    console.fill(subject=f"{topic} ")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("ends with white space")
    assert registry.json("GET", f"/subjects/{topic}/versions") == [1, 2, 3]
    console.go("topic", name="_schemas", tab="partitions")
    expect(console.figure("Partitions")).to_have_text("1")
    expect(console.main.get_by_role("button", name=re.compile("Produce|Delete"))).to_have_count(0)


def test_an_old_tombstone_is_produced_again_only_after_a_warning(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic, config={"cleanup.policy": "compact"})
    produce(node.address, topic, [{"key": "k", "value": None}, {"key": "k", "value": "new"}])
    console.go("topic", name=topic, **{"from": "oldest"})
    console.press("Open offset 0 of partition 0")
    press_in_dialog(console, "Produce again")
    console.submit()
    expect(console.dialog.last).to_contain_text(re.compile("deletes the key's current value.*Nothing was changed", re.DOTALL))
    console.submit()
    expect(console.column("Messages", 5)).to_have_count(3)


def test_messages_are_produced_again_and_deleted(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic, partitions=2)
    node.produce(topic, b"a", b"b", b"c", partition=1)
    console.go("topic", name=topic, **{"from": "oldest"})
    console.press("Open offset 0 of partition 1")
    press_in_dialog(console, "Produce again")
    console.submit()
    expect(console.dialog).to_have_count(1)
    press_in_dialog(console, "Close")
    for before, how in enumerate(WAYS, 1):
        console.change(how, "Delete messages", partition=1, before=before, confirm=topic)
        expect(console.column("Messages", 5)).to_have_text(list("abca"[before:]))
    console.change("button", "Delete messages", confirm=topic)
    expect(console.main).to_contain_text("There are no messages here.")


def test_filters_take_alternatives_and_both_names_of_a_protobuf_field(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic)
    text = 'syntax = "proto3"; message M { int32 order_id = 1; int32 line_no = 2 [json_name = "line"]; }'
    schema_id = Registry(node.registry).register(f"{topic}-value", {"schemaType": "PROTOBUF", "schema": text})
    node.produce(topic, *(framed(schema_id, bytes([0, 8, n, 16, n])) for n in range(5)))
    console.go("topic", name=topic, fields="order_id = 1 || orderId = 2 || line_no > 2 && line < 4")
    expect(console.column("Messages", 3)).to_have_text(["3", "2", "1"])


def test_a_download_has_every_match_whole_and_text_stays_text(console: Console, node: RegistryNode, topic: str) -> None:
    create(node.address, topic)
    number = framed(Registry(node.registry).register(topic, {"schemaType": "JSON", "schema": "{}"}), b'{"n":9007199254740993}')
    texts = ["=1+1", "007", "a;-5;=F(1)\n@c", 'a,"b"\nc', "é" * 40_000, *["more"] * 120]
    matches = [{"key": "k", "value": value, "headers": [("h", "v")]} for value in [number, b"\xff", None, *texts]]
    produce(node.address, topic, [{"key": "other"}, *matches])
    console.go("topic", name=topic, key="k", **{"from": "oldest"})

    def download(name: str) -> str:
        with console.page.expect_download() as started:
            console.press(f"Download {name}")
        return started.value.path().read_bytes().decode("utf-8-sig")

    lines = [json.loads(line) for line in download("JSON lines").splitlines()]
    assert [line["value"] for line in lines] == [{"n": 2**53 + 1}, "/w==", None, *texts]
    assert [line["value_encoding"] for line in lines[:4]] == ["json", "base64", "null", "text"]
    assert lines[0]["headers"] == [{"name": "h", "encoding": "text", "value": "v"}]
    rows = list(csv.DictReader(io.StringIO(download("CSV"))))
    assert [row["value"] for row in rows[3:]] == ["'=1+1", "'007", "a;-5;'=F(1)\n@c", *texts[3:]]
