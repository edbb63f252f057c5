"""P23: what schema validation costs a broker, and how the registry loads."""

import json
import os
import statistics
import time
from typing import Any

import pytest
from confluent_kafka import Producer

from harness.ports import free_port
from harness.registry import Registry, framed, stored
from harness.rest import wait_until_ready
from peers import cpu_s, resident_mib
from rounds import DEAR_ROUNDS, PAIRS, QUICK, measured, warm_page_cache
from stage import KIB, RECORDS, names, produce
from tables import Goal

# For a trial of this file with an unoptimised binary.
SCALE = float(os.environ.get("DOHLE_BENCH_SCALE", "1"))
VERSIONS = int((20_000 if QUICK else 100_000) * SCALE)
VERSIONS_PER_SUBJECT = 10


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("size", [100, KIB])
def test_p23_id_validation(stage: Any, page: Any, size: int) -> None:
    """Two topics of one broker get the same records in turns, and either is first as often as the other."""
    url, records = f"http://127.0.0.1:{free_port()}", int(RECORDS[size] // 4 * SCALE)
    with stage.on("dohle", warm=False, schema_registry_listeners=url) as (peer, _):
        wait_until_ready(url)

        def cost(is_validated: bool) -> float:
            topic = next(names)
            peer.create(topic, file_delete_delay_ms=0, confluent_value_schema_validation=str(is_validated).lower())
            arguments = ("--schema-id", Registry(url).register(f"{topic}-value", {"schema": '"bytes"'}))
            # The first batch makes the broker look the id up.
            produce(peer, topic, size, *arguments, records=1)
            warm_page_cache(peer.folder, max(1 << 20, 2 * size * records))
            taken = measured(peer, lambda: produce(peer, topic, size, *arguments, records=records))["broker_cpu_s"]
            peer.delete(topic)
            return taken

        def ratio() -> float:
            first, second, third, fourth = map(cost, (False, True, True, False))
            return (second + third) / (first + fourth)

        ratios = [statistics.median(ratio() for _ in range(PAIRS)) for _ in range(DEAR_ROUNDS)]
    page.alone.add(f"produce {size} B with schema id validation: CPU, as a multiple of none", "", {"dohle": ratios}, [Goal(1.05)])


def order(kind: str) -> tuple[str, bytes]:
    """The schema and the payload of the same order in each format: a customer, and ten lines with a text and a number."""
    customer, sku, lines = b"customer-0123456789", b"sku-01234567", range(1, 11)
    if kind == "AVRO":
        line = {"type": "record", "name": "Line", "fields": [{"name": "sku", "type": "string"}, {"name": "count", "type": "int"}]}
        fields = [{"name": "customer", "type": "string"}, {"name": "lines", "type": {"type": "array", "items": line}}]
        items = b"".join(bytes([2 * len(sku), *sku, 2 * count]) for count in lines)
        return json.dumps({"type": "record", "name": "Order", "fields": fields}), bytes(
            [2 * len(customer), *customer, 2 * len(lines), *items, 0]
        )
    if kind == "PROTOBUF":
        messages = "message Order { string customer = 1; repeated Line lines = 2; } message Line { string sku = 1; int32 count = 2; }"
        items = b"".join(bytes([0x12, len(sku) + 4, 0x0A, len(sku), *sku, 0x10, count]) for count in lines)
        return f'syntax = "proto3"; {messages}', bytes([0, 0x0A, len(customer), *customer, *items])
    line = {"type": "object", "properties": {"sku": {"type": "string"}, "count": {"type": "integer"}}, "required": ["sku", "count"]}
    schema = {"type": "object", "properties": {"customer": {"type": "string"}, "lines": {"type": "array", "items": line}}}
    data = {"customer": customer.decode(), "lines": [{"sku": sku.decode(), "count": count} for count in lines]}
    return json.dumps(schema), json.dumps(data, separators=(",", ":")).encode()


@pytest.mark.timeout(1800)
def test_p23_record_validation(stage: Any, page: Any) -> None:
    """The broker's CPU for the same records in a topic that checks only their ids, and in one that checks their data."""
    url, records = f"http://127.0.0.1:{free_port()}", int((100_000 if QUICK else 500_000) * SCALE)
    with stage.on("dohle", warm=False, schema_registry_listeners=url) as (peer, _):
        wait_until_ready(url)

        def send(topic: str, value: bytes, count: int) -> dict[str, Any]:
            errors: list[Any] = []
            reports = {"delivery.report.only.error": True, "on_delivery": lambda error, _: errors.append(error)}
            producer = Producer({"bootstrap.servers": peer.address, "linger.ms": 50, "queue.buffering.max.messages": count, **reports})
            for _ in range(count):
                producer.produce(topic, value)
            assert producer.flush(600) == 0
            return {"errors": len(errors)}

        def microseconds(kind: str, depth: str) -> float:
            topic, (schema, payload) = next(names), order(kind)
            peer.create(topic, file_delete_delay_ms=0, confluent_value_schema_validation="true", schema_validation_depth=depth)
            value = framed(Registry(url).register(f"{topic}-value", {"schemaType": kind, "schema": schema}), payload)
            # This makes the broker look the id up, and shows that the depth is in force.
            assert send(topic, value[:-1], 1)["errors"] == (depth == "record")
            warm_page_cache(peer.folder, max(1 << 20, 2 * len(value) * records))
            report = measured(peer, lambda: send(topic, value, records))
            assert report["errors"] == 0
            peer.delete(topic)
            return report["broker_cpu_s"] / records * 1e6

        for kind, name in {"AVRO": "Avro", "PROTOBUF": "Protobuf", "JSON": "JSON Schema"}.items():
            for depth, what in {"id": "the id", "record": "the whole record"}.items():
                label = f"produce an order in {name} ({len(order(kind)[1])} B), validating {what}: CPU per record"
                page.alone.add(label, "µs", {"dohle": [microseconds(kind, depth) for _ in range(DEAR_ROUNDS)]})


def load_versions(stage: Any, count: int) -> tuple[float, float, float]:
    """Seconds and CPU seconds from a cold registry to its first response, and its memory as a multiple of the records' size."""
    url = f"http://127.0.0.1:{free_port()}"
    with stage.on("dohle", warm=False, schema_registry_listeners=url) as (peer, _):
        wait_until_ready(url)
        # The node has started without the topic, so it loads at the first request.
        peer.create("_schemas")
        producer, size = Producer({"bootstrap.servers": peer.address, "queue.buffering.max.messages": count}), 0
        for number in range(count):
            fields = [{"name": f"field_{number}_{at}", "type": ["null", "string"], "default": None} for at in range(10)]
            body = {"schema": json.dumps({"type": "record", "name": "R", "fields": fields}, separators=(",", ":"))}
            key, value = stored(f"s{number // VERSIONS_PER_SUBJECT}-value", 1 + number % VERSIONS_PER_SUBJECT, 1 + number, body)
            producer.produce("_schemas", value, key)
            size += len(key) + len(value)
        assert producer.flush(300) == 0
        memory, cpu, begin = resident_mib(peer.pid, "RssAnon"), cpu_s(peer.pid), time.monotonic()
        assert Registry(url).json("GET", f"/schemas/ids/{count}")["schema"] == body["schema"]
        return time.monotonic() - begin, cpu_s(peer.pid) - cpu, (resident_mib(peer.pid, "RssAnon") - memory) * (1 << 20) / size


@pytest.mark.timeout(1800)
def test_p23_loading(stage: Any, page: Any) -> None:
    rounds = [(load_versions(stage, VERSIONS // 10), load_versions(stage, VERSIONS)) for _ in range(DEAR_ROUNDS)]
    what = f"loading {VERSIONS:,} schema versions"
    page.alone.add(f"{what}: time", "s", {"dohle": [large[0] for _, large in rounds]})
    page.alone.add(f"{what}: memory, as a multiple of their records", "", {"dohle": [large[2] for _, large in rounds]}, [Goal(3)])
    growth = [large[1] / small[1] / 10 for small, large in rounds]
    page.alone.add(f"{what}: CPU per version, as a multiple of that for a tenth", "", {"dohle": growth}, [Goal(1.5)])
