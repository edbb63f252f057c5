"""`dohle consume`: ranges, filters, and the exit status when something is missing. `DOHLE_TEST_SERVER=kafka` reads from Apache Kafka."""

import base64
import json
import os
import pty
import shlex
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from harness.console import FOR_EVER, create, produce
from harness.formats import USER, WAIT_S, RegistryNode
from harness.node import BINARY, Node, dohle
from harness.ports import free_port
from harness.registry import Registry, framed
from harness.server import IS_CONTROL, make_server

T0 = 1_700_000_000_000


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> RegistryNode:
    node = RegistryNode(tmp_path_factory.mktemp("node"), transaction_state_log_num_partitions=1)
    request.addfinalizer(node.kill)
    return node.start()


@pytest.fixture(scope="module")
def address(node: RegistryNode, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> str:
    if not IS_CONTROL:
        return node.address
    kafka = make_server(tmp_path_factory.mktemp("kafka"))
    request.addfinalizer(kafka.kill)
    return kafka.start().address


def consume(address: str, topic: str, flags: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
    return dohle("consume", topic, "--bootstrap-server", address, *shlex.split(flags), check=check)


def values(address: str, topic: str, flags: str = "") -> list[str]:
    return consume(address, topic, flags).stdout.splitlines()


def fill(address: str, topic: str, partitions: int, rows: list[tuple[int, int, str | None, str | None]]) -> None:
    """A row is a partition, seconds since `T0`, a key and a value."""
    create(address, topic, partitions=partitions, config=FOR_EVER)
    produce(address, topic, [{"partition": p, "timestamp": T0 + 1000 * s, "key": key, "value": value} for p, s, key, value in rows])


@contextmanager
def running(address: str, topic: str, *flags: str) -> Iterator[Any]:
    command = [BINARY, "consume", topic, "--bootstrap-server", address, *flags]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def test_a_range_is_found_although_times_are_out_of_order(address: str, topic: str) -> None:
    times = [(0, 500), *((0, s) for s in range(10, 110)), (1, 300), (1, 3), (0, 2)]
    fill(address, topic, 3, [(p, s, None, json.dumps({"s": s, "odd": s % 2})) for p, s in times])

    def seconds(flags: str) -> list[int]:
        return [json.loads(line)["s"] for line in values(address, topic, flags)]

    assert sorted(seconds("")) == sorted(s for _, s in times)
    assert sorted(seconds("--from 2023-11-14T22:13:23Z --until 2023-11-14T22:13:32Z")) == [3, 10, 11]
    assert seconds("--from -1h") == []
    assert seconds("--from 1 --until 3 --partition 0 --partition 2") == [10, 11]
    assert seconds("--last 3") == [109, 300, 500]
    assert seconds("--last 3 --where 'odd = 1 && s < 14'") == [3, 11, 13]
    assert seconds("--last 2 --until 2023-11-14T22:13:40Z") == [18, 19]
    assert len(seconds("--last 1000")) == len(times)
    assert "is an offset" in consume(address, topic, f"--from {T0}", check=False).stderr
    assert "has no partition 3" in consume(address, topic, "--partition 3", check=False).stderr


def test_the_latest_value_of_a_key_is_found_in_any_partition(address: str, topic: str) -> None:
    rows = [(0, 1, "moved", '{"v":1}'), (1, 2, "moved", '{"v":2}'), (0, 3, "gone", '{"v":1}'), (1, 4, "gone", None)]
    fill(address, topic, 2, [*rows, (1, 5, "stays", '{"v":1}'), (0, 6, None, "keyless")])

    def keys(flags: str) -> list[tuple[str, str]]:
        return [(line["key"], line["value"]) for line in map(json.loads, values(address, topic, f"--format jsonl {flags}"))]

    assert keys("--latest") == [("moved", '{"v":2}'), ("stays", '{"v":1}')]
    assert keys("--latest --where v=1") == keys("--latest --last 1") == [("stays", '{"v":1}')]
    assert keys("--latest --key moved --until 2023-11-14T22:13:22Z") == [("moved", '{"v":1}')]
    assert sorted(values(address, topic, "--key gone")) == ["null", '{"v":1}']


def test_only_committed_records_count_and_those_behind_an_open_transaction_are_awaited(address: str, topic: str) -> None:
    create(address, topic)
    producer = Producer({"bootstrap.servers": address, "transactional.id": topic})
    producer.init_transactions(WAIT_S)
    for value, end in [("committed", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", None)]:
        producer.begin_transaction()
        producer.produce(topic, value)
        assert producer.flush(WAIT_S) == 0
        if end:
            end(WAIT_S)
    assert values(address, topic) == values(address, topic, "--last 1") == ["committed"]
    produce(address, topic, [{"value": "behind"}])
    held = consume(address, topic, check=False)
    assert (held.returncode, held.stdout) == (1, "committed\n")
    assert "partition 0 at offsets 4 to 5: an open transaction" in held.stderr
    with running(address, topic) as process:
        producer.abort_transaction(WAIT_S)
        assert (process.stdout.read(), process.wait()) == ("committed\nbehind\n", 0)


def test_records_are_decoded_or_named_as_missing(node: RegistryNode, address: str, topic: str) -> None:
    create(address, topic)
    any_json = Registry(node.registry).register(topic, {"schemaType": "JSON", "schema": "{}"})
    avro = node.serialize("avro", topic, USER)
    stored = [b"plain", avro, framed(any_json, b'{\n"age": 7\r\n}')]
    produce(address, topic, [{"value": value, "headers": [("h", "1"), ("h", None)]} for value in stored])
    flag = f"--schema-registry {node.registry}"
    assert values(address, topic, f"{flag} --where 'age < 10'") == ['{"age":7}']
    line = json.loads(values(address, topic, f"{flag} --format jsonl")[1])
    assert (line["value"], base64.b64decode(line["value_bytes"]), line["key_encoding"]) == (USER, avro, "null")
    assert [(header["name"], header["value"]) for header in line["headers"]] == [("h", "1"), ("h", None)]
    down = consume(address, topic, f"--schema-registry http://127.0.0.1:{free_port()}", check=False)
    assert (down.returncode, down.stdout) == (1, "plain\n") and "partition 0 at offsets 1 to 2" in down.stderr
    unnamed = consume(address, topic, "--where 'age < 10'", check=False)
    assert unnamed.returncode == 1 and "no schema registry is configured" in unnamed.stderr


def test_a_missing_topic_is_not_created(address: str, topic: str) -> None:
    create(address, topic)
    for _ in range(2):
        missing = consume(address, f"{topic}x", check=False)
        assert (missing.returncode, missing.stderr) == (1, f"Topic {topic}x does not exist. Did you mean {topic}?\n")


def fill_beyond_buffers(address: str, topic: str) -> None:
    create(address, topic)
    produce(address, topic, [{"value": "x" * 100_000}] * 100)


@pytest.mark.parametrize(("event", "cause"), [("deleted", "deleted before they were read"), ("recreated", "created again")])
def test_a_deletion_that_overtakes_the_read_is_named(address: str, topic: str, event: str, cause: str) -> None:
    fill_beyond_buffers(address, topic)
    with running(address, topic) as process:
        process.stdout.readline()
        if event == "deleted":
            plan = json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": 99}]})
            dohle("delete-records", "--bootstrap-server", address, "--offset-json-file", "/dev/stdin", stdin=plan)
        else:
            dohle("topics", "--bootstrap-server", address, "--delete", "--topic", topic)
            create(address, topic)
            produce(address, topic, [{"value": "new"}] * 101)
        lines, errors = process.stdout.read().splitlines(), process.stderr.read()
        assert process.wait() == 1 and "new" not in lines and cause in errors, errors
        first, last = (len(lines), 98) if event == "deleted" else (len(lines) + 1, 99)
        assert f"partition 0 at offsets {first} to {last}" in errors


def test_a_paused_broker_is_not_the_end_of_the_topic(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    node = Node(tmp_path).start()
    request.addfinalizer(node.kill)
    fill_beyond_buffers(node.address, "t")
    (tmp_path / "client").write_text("default.api.timeout.ms=2000")
    with running(node.address, "t", "--command-config", str(tmp_path / "client")) as process:
        process.stdout.readline()
        node.process.send_signal(signal.SIGSTOP)
        printed = 1 + len(process.stdout.readlines())
        assert process.wait() == 1 and f"partition 0 at offsets {printed} to 99: the leader sent nothing" in process.stderr.read()


def test_following_finds_added_partitions_and_ends_with_a_signal_or_its_pipe(address: str, topic: str) -> None:
    fill(address, topic, 1, [(0, 1, None, "old"), (0, 2, None, "last")])
    with running(address, topic, "--follow", "--last", "1") as process:
        assert process.stdout.readline() == "last\n"
        dohle("topics", "--bootstrap-server", address, "--alter", "--topic", topic, "--partitions", "2")
        for partition in range(2):
            produce(address, topic, [{"value": f"new {partition}", "partition": partition}])
            assert process.stdout.readline() == f"new {partition}\n"
        process.send_signal(signal.SIGINT)
        assert (process.wait(), process.stderr.read()) == (130, "")
    with running(address, topic, "--follow") as process:
        process.stdout.readline()
        process.stdout.close()
        assert (process.wait(), process.stderr.read()) == (0, "")


def test_control_characters_reach_a_pipe_and_no_terminal(address: str, topic: str) -> None:
    create(address, topic)
    value = "a\x1b[2J\u009b\r\n\t".encode() + b"\x9b"
    produce(address, topic, [{"value": value}])
    command = [BINARY, "consume", topic, "--bootstrap-server", address]
    assert subprocess.run(command, capture_output=True, check=True, timeout=WAIT_S).stdout == value + b"\n"
    ours, theirs = pty.openpty()
    subprocess.run(command, stdout=theirs, check=True, timeout=WAIT_S)
    shown = b""
    while not shown.endswith(b"\n"):
        shown += os.read(ours, 1000)
    os.close(theirs)
    os.close(ours)
    assert shown == rb"a\u{1b}[2J\u{9b}\r\n\t\x9b" + b"\r\n"
