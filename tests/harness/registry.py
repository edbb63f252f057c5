"""Calls of the schema registry's REST API, and Produce requests whose errors per record can be read."""

import contextlib
import json
import struct
import time
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import requests
from kafka.record.default_records import DefaultRecordBatchBuilder

from harness.wire import PRODUCE, PRODUCE_VERSION, Connection

WAIT_S = 120
INVALID_RECORD = 87


def numbered(number: int) -> dict[str, str]:
    """Avro schemas that differ, and are all compatible with each other."""
    fields = [{"name": f"f{number}", "type": "int", "default": 0}]
    return {"schema": json.dumps({"type": "record", "name": "R", "fields": fields}, separators=(",", ":"))}


def framed(schema_id: int, data: bytes = b"\x02") -> bytes:
    return struct.pack(">bi", 0, schema_id) + data


def stored(subject: str, version: int, schema_id: int, body: dict[str, str]) -> tuple[str, str]:
    """The key and value with which Confluent's registry stores a version."""
    key = {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}
    return json.dumps(key, separators=(",", ":")), json.dumps({"subject": subject, "version": version, "id": schema_id, **body})


class Registry:
    """`options` are those of `requests`."""

    def __init__(self, url: str, **options: Any) -> None:
        self.url, self.options = url, {"timeout": WAIT_S, **options}

    def call(self, method: str, path: str, body: Any = None) -> requests.Response:
        return requests.request(method, self.url + path, json=body, **self.options)

    def code(self, method: str, path: str, body: Any = None) -> int:
        response = self.call(method, path, body)
        return 200 if response.ok else response.json()["error_code"]

    def json(self, method: str, path: str, body: Any = None) -> Any:
        response = self.call(method, path, body)
        assert response.ok, response.text
        return response.json()

    def register(self, subject: str, body: dict[str, Any]) -> int:
        return self.json("POST", f"/subjects/{subject}/versions", body)["id"]


def produce_batch(
    address: str,
    topic: str,
    values: Sequence[bytes | None],
    key: bytes | None = None,
    headers: Sequence[Any] = (),
    codec: int = 0,
    sequence: int | None = None,
) -> tuple[int, dict[int, str]]:
    """Sends one batch to partition 0. Returns the error code, and the messages of the rejected records by their indexes."""
    producer = (-1, -1, -1) if sequence is None else (1, 0, sequence)
    builder = DefaultRecordBatchBuilder(2, codec, False, *producer, 1 << 20)
    for offset, value in enumerate(values):
        builder.append(offset, int(time.time() * 1000), key, value, list(headers))
    records, name = bytes(builder.build()), topic.encode()
    host, port = address.split(":")
    with contextlib.closing(Connection(SimpleNamespace(host=host, port=int(port)), WAIT_S)) as connection:
        head = struct.pack(">hhiih", -1, -1, WAIT_S * 1000, 1, len(name)) + name
        connection._send(PRODUCE, PRODUCE_VERSION, head + struct.pack(">iii", 1, 0, len(records)) + records)
        response = connection._exactly(struct.unpack(">i", connection._exactly(4))[0])
    layout, at, rejected = struct.Struct(">iihqqqi"), 10 + len(name), {}
    _, _, error, _, _, _, count = layout.unpack_from(response, at)
    at += layout.size
    for _ in range(count):
        index, length = struct.unpack_from(">ih", response, at)
        rejected[index] = response[at + 6 : at + 6 + length].decode()
        at += 6 + length
    return error, rejected
