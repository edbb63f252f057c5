"""Binary records as JSON, filters on their fields, and the pages of the schema registry."""

import json
import pathlib
import struct
from collections.abc import Callable, Iterator

import pytest
import requests
from confluent_kafka import TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from playwright.sync_api import expect

from harness.console import Console, consumer, create, produce, with_console
from harness.node import Node
from harness.ports import free_port

MARKUP = "<img src=x onerror=alert(1)>"
FIELDS = [{"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"], "default": None}]
ORDER = {"type": "record", "name": "Order", "doc": MARKUP, "fields": FIELDS}


@pytest.fixture(scope="module")
def registry() -> str:
    return f"http://127.0.0.1:{free_port()}"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, registry: str) -> Iterator[Node]:
    shared = with_console(Node(tmp_path_factory.mktemp("console"), schema_registry_listeners=registry, offsets_topic_num_partitions=1))
    yield shared
    shared.kill()


def register(registry: str, subject: str, schema: str, kind: str = "AVRO") -> int:
    url = f"{registry}/subjects/{requests.utils.quote(subject, safe='')}/versions"
    response = requests.post(url, json={"schema": schema, "schemaType": kind}, timeout=60)
    assert response.ok, response.text
    return response.json()["id"]


def framed(schema_id: int, payload: bytes) -> bytes:
    return struct.pack(">bi", 0, schema_id) + payload


def test_avro_records_are_shown_searched_and_filtered_as_json(console: Console, node: Node, registry: str, topic: str) -> None:
    create(node.address, topic)
    serialize = AvroSerializer(SchemaRegistryClient({"url": registry}), json.dumps(ORDER))
    orders = [{"id": 2**53 + 1, "note": MARKUP}, {"id": 7, "note": None}, {"id": 8, "note": "long " * 1000 + "end"}]
    produce(node.address, topic, [{"value": serialize(order, SerializationContext(topic, MessageField.VALUE))} for order in orders])
    console.go("topic", name=topic, **{"from": "oldest"})
    values = console.column("Messages", 5)
    expect(values).to_contain_text([f'{{"id":9007199254740993,"note":"{MARKUP}"}}', '{"id":7,"note":null}', '{"id":8,'])
    for search, offsets in [({"fields": "id > 7"}, ["0", "2"]), ({"fields": "id > 7 && note ~ end"}, ["2"]), ({"text": '"id":7'}, ["1"])]:
        console.fill(**{"fields": "", "text": "", **search})
        console.press("Search")
        expect(console.column("Messages", 3)).to_have_text(offsets)
    console.fill(text="", fields="id is 7")
    console.press("Search")
    expect(console.main.get_by_role("alert")).to_contain_text("FIELD = VALUE")
    console.fill(fields="id = 8")
    console.press("Search")
    console.press("Open offset 2 of partition 0")
    expect(console.dialog.locator("[aria-pressed=true]")).to_contain_text("Avro, schema")
    expect(console.dialog.locator("pre .string")).to_contain_text("long end")


def test_other_formats_are_decoded_and_invalid_records_say_why(console: Console, node: Node, registry: str, topic: str) -> None:
    create(node.address, topic)
    protobuf = register(registry, f"{topic}-a", 'syntax = "proto3"; message Ping { string host = 1; }', "PROTOBUF")
    json_schema = register(registry, f"{topic}-b", '{"type":"object"}', "JSON")
    values = [framed(protobuf, b"\x00\x0a\x02db"), framed(json_schema, b'{"a":1}'), b"\x81\xa2ok\xc3", framed(99_999, b"?")]
    produce(node.address, topic, [{"key": struct.pack(">q", n - 1), "value": value} for n, value in enumerate(values)])
    console.go("topic", name=topic, key_format="integer", **{"from": "oldest"})
    expect(console.column("Messages", 4)).to_have_text(["-1", "0", "1", "2"])
    expect(console.column("Messages", 5)).to_have_text(['{"host":"db"}', '{"a":1}', '{"ok":true}', "0x000001869f3f"])
    console.fill(key="2")
    console.press("Search")
    expect(console.column("Messages", 3)).to_have_text(["3"])
    console.press("Open offset 3 of partition 0")
    expect(console.dialog).to_contain_text("the registry has no schema 99999")

    reader = consumer(node.address, "auditors")
    reader.commit(offsets=[TopicPartition(topic, 0, 3)], asynchronous=False)
    reader.close()
    console.go("topic", name="__consumer_offsets", text="auditors", fields="data.offset = 3")
    expect(console.column("Messages", 4)).to_contain_text(['"group":"auditors"'])


def test_the_versions_of_a_subject_are_compared(console: Console, registry: str) -> None:
    subject = "../<b>orders</b>?#"
    register(registry, subject, json.dumps({**ORDER, "fields": [{"name": "id", "type": "int"}, FIELDS[1]]}))
    register(registry, subject, json.dumps(ORDER))
    console.go("schemas", filter="<b>")
    expect(console.rows("Subjects").locator("td")).to_contain_text([subject, "Avro", "2"])
    console.main.get_by_role("link", name=subject).click()
    expect(console.figure("Compatibility")).to_have_text("BACKWARD")
    expect(console.main.locator("pre")).to_contain_text(f'"doc": "{MARKUP}"')
    console.fill(against="1")
    expect(console.main.locator("del")).to_have_text(['- "type": "int"'])
    expect(console.main.locator("ins")).to_have_text(['+ "type": "long"'])


def test_a_search_says_so_if_the_registry_is_down(open_console: Callable[..., Console], tmp_path: pathlib.Path) -> None:
    node = Node(tmp_path, console_schema_registry_url=f"http://127.0.0.1:{free_port()}")
    try:
        with_console(node)
        create(node.address, "orders")
        produce(node.address, "orders", [{"value": framed(1, b"\x0e")}])
        console = open_console(node.console)
        console.go("topic", name="orders", fields="id = 7")
        expect(console.main).to_contain_text("Some messages are searched and shown undecoded")
    finally:
        node.kill()
