"""`dohle tables` as a process, and two independent readers of what it writes: pyiceberg and DuckDB.

No reader downloads anything or searches for credentials: extensions are loaded from files, and keys, region and endpoint are given."""

import collections
import functools
import importlib.resources
import json
import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

import requests
from confluent_kafka import Producer

from harness.node import BINARY, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.program import Program
from harness.store import BUCKET
from harness.store_proxy import StoreProxy

T = TypeVar("T")
TIMEOUT_S = 180
FAST = {"commit.interval.ms": 200, "session.timeout.ms": 3000, "heartbeat.interval.ms": 300, "metadata.max.age.ms": 1000}
# Maintenance that runs all the time, and keeps nothing for long.
EAGER = {"commit.interval.ms": 100, "maintenance.interval.ms": 300, "snapshot.retention.ms": 0, "orphan.retention.ms": 2000}
REGION = "us-east-1"


def answer(message: str, choice: str) -> dict[str, str]:
    """The setting that a stopped table offers for `reread` or `continue`."""
    return dict([re.findall(rf"set (\S+)=({choice}:\w+)", message)[-1]])


def extension_files() -> list[Path]:
    folders = (Path(str(importlib.resources.files(f"duckdb_extension_{name}"))) for name in ("avro", "httpfs", "iceberg"))
    return [next(folder.rglob("*.duckdb_extension")) for folder in folders]


@functools.cache
def duck() -> Any:
    # The readers are imported late, since every pytest process collects this file and few use them.
    import duckdb

    off = ("autoinstall_known_extensions", "autoload_known_extensions", "allow_persistent_secrets", "enable_external_file_cache")
    connection = duckdb.connect(config={"threads": 1, **dict.fromkeys(off, False)})
    for path in extension_files():
        connection.load_extension(str(path))
    connection.execute("set TimeZone = 'UTC'")
    return connection


class Writer(Program):
    """`dohle tables run`."""

    port: int

    def metric(self, name: str) -> int | None:
        lines = requests.get(f"http://127.0.0.1:{self.port}/metrics", timeout=TIMEOUT_S).text.splitlines()
        values = [int(line.split()[-1]) for line in lines if line.startswith((f"dohle_table_{name}{{", f"dohle_table_{name} "))]
        return sum(values) if values else None

    def peak_mib(self) -> float:
        (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())
        return int(kib) / 1024

    def wait(self, what: str, condition: Callable[[], T]) -> T:
        return poll(what, condition, TIMEOUT_S, ignoring=(requests.ConnectionError,), explain=self.said, process=self.process)

    def wait_for(self, **metrics: int) -> None:
        self.wait(f"the metrics are {metrics}", lambda: all(self.metric(name) == value for name, value in metrics.items()))

    def wait_for_log(self, text: str) -> None:
        self.wait(f"the log has {text!r}", lambda: text in self.said())

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(TIMEOUT_S) == 0, self.said()


class Lake:
    """One topic and its table. In keyword arguments that are settings, `_` stands for a dot."""

    def __init__(self, folder: Path, address: str, topic: str) -> None:
        self.folder, self.address, self.topic = folder, address, topic
        self.path = folder / "lake" / topic
        self.settings: dict[str, Any] = {"bootstrap.servers": address, "topics": topic, "location": self.path.parent, **FAST}
        # The partition and offset of each record that should be a row.
        self.expected: list[tuple[int, int]] = []
        self.catalog_url: str | None = None
        self._reader_properties: dict[str, str] = {}
        self._writers: list[Writer] = []

    def use_store(self, proxy: StoreProxy) -> None:
        """Only writers go through the proxy."""
        store = proxy.store
        self.settings |= {"location": f"s3://{BUCKET}/lake", "store.endpoint": proxy.address}
        self.settings |= {"store.access.key.id": store.key, "store.secret.access.key": store.secret}
        self._reader_properties = {
            "s3.endpoint": store.address,
            "s3.region": REGION,
            "s3.access-key-id": store.key,
            "s3.secret-access-key": store.secret,
        }
        duck().execute(
            f"create or replace secret store (type s3, key_id '{store.key}', secret '{store.secret}', region '{REGION}', "
            f"endpoint '127.0.0.1:{store.port}', url_style 'path', use_ssl false)"
        )

    def topics(self, *flags: str) -> None:
        dohle("topics", "--bootstrap-server", self.address, "--topic", self.topic, *flags)

    def create_topic(self, partitions: int = 1) -> None:
        self.topics("--create", "--partitions", str(partitions), "--config", "retention.ms=-1")

    @functools.cached_property
    def producer(self) -> Producer:
        return Producer({"bootstrap.servers": self.address, "enable.idempotence": True, "sticky.partitioning.linger.ms": 0})

    def produce(self, records: int | Iterable[Any], producer: Producer | None = None) -> None:
        """A number of text records, or values, or dictionaries with the arguments of `Producer.produce`."""
        producer = self.producer if producer is None else producer

        def delivered(error: Any, message: Any) -> None:
            assert not error, error
            self.expected.append((message.partition(), message.offset()))

        for record in map(str, range(records)) if isinstance(records, int) else records:
            producer.produce(self.topic, **(record if isinstance(record, dict) else {"value": record}), on_delivery=delivered)
        assert producer.flush(TIMEOUT_S) == 0

    def _command(self, words: Iterable[str], settings: dict[str, Any]) -> list[str]:
        merged = self.settings | {key.replace("_", "."): value for key, value in settings.items()}
        return [BINARY, "tables", *words, *(f"--set={key}={value}" for key, value in merged.items())]

    def _environment(self) -> dict[str, str]:
        """Without the variables and files that name a source of credentials."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "AZURE_", "GOOGLE_"))}
        return kept | {"HOME": str(self.folder)}

    def tool(self, *words: str, status: int | None = 0, **settings: Any) -> subprocess.CompletedProcess[str]:
        command = self._command(words, settings)
        done = subprocess.run(command, env=self._environment(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        assert status in (None, done.returncode), done.stdout + done.stderr
        return done

    def once(self, status: int = 0, **settings: Any) -> str:
        """Writes what the topic has, maintains the table, and returns all output."""
        done = self.tool("run", "--once", status=status, **{"commit_interval_ms": 60_000, **settings})
        return done.stdout + done.stderr

    def describe(self) -> dict[str, Any]:
        return json.loads(self.tool("describe", "--format=json", status=None).stdout)[0]

    def verify(self, status: int = 0, **settings: Any) -> dict[str, Any]:
        return json.loads(self.tool("verify", "--format=json", status=status, **settings).stdout)[0]

    def start(self, **settings: Any) -> Writer:
        port = free_port()
        command = self._command(["run"], {"metrics_listener": f"127.0.0.1:{port}", **settings})
        writer = Writer(self.folder / f"writer-{len(self._writers)}", command, self._environment())
        writer.port = port
        self._writers.append(writer)
        return writer.start()

    def catch_up(self, writer: Writer) -> None:
        writer.wait_for(rows=len(self.expected), waiting=0, stopped=0)

    def commit_one_by_one(self, writer: Writer, count: int) -> None:
        for _ in range(count):
            self.produce(1)
            writer.wait_for(rows=len(self.expected))

    def table(self) -> Any:
        """The current version, in pyiceberg. With a catalog it can be changed."""
        from pyiceberg.catalog.rest import RestCatalog
        from pyiceberg.table import StaticTable

        if self._reader_properties:
            assert os.environ.get("AWS_EC2_METADATA_DISABLED") == "true", "Arrow's S3 client would ask the metadata service"
        if self.catalog_url:
            return RestCatalog("test", uri=self.catalog_url, **self._reader_properties).load_table(("kafka", self.topic))
        return StaticTable.from_metadata(f"{self.settings['location']}/{self.topic}", self._reader_properties)

    def rows(self, **scan: Any) -> list[dict[str, Any]]:
        """As pyiceberg reads them, in the order of the topic."""
        return sorted(self.table().scan(**scan).to_arrow().to_pylist(), key=lambda row: (row["kafka_partition"], row["kafka_offset"]))

    def sql(self, query: str) -> list[tuple[Any, ...]]:
        """Runs a query in DuckDB, in which the table is `t`."""
        source = self.table().metadata_location if self.catalog_url else f"{self.settings['location']}/{self.topic}"
        return duck().execute(f"with t as (from iceberg_scan('{source}')) {query}").fetchall()

    def live_files(self) -> list[str]:
        return [task.file.file_path for task in self.table().scan().plan_files()]

    def check(self) -> None:
        """Both readers find exactly one row for each expected record."""
        columns = ("kafka_partition", "kafka_offset")
        of_pyiceberg = [tuple(row.values()) for row in self.rows(selected_fields=columns)]
        for reader, rows in [("pyiceberg", of_pyiceberg), ("DuckDB", self.sql(f"select {', '.join(columns)} from t"))]:
            found, expected = collections.Counter(rows), collections.Counter(self.expected)
            assert found == expected, f"{reader} misses {list(expected - found)[:9]}, and has too many of {list(found - expected)[:9]}"

    def close(self) -> None:
        for writer in self._writers:
            writer.kill()
        vars(self).pop("producer", None)
        assert not any("panicked" in writer.said() for writer in self._writers)
