"""Runs all pipelines in one process of Flume or of the agent, and returns the events of each case."""

import base64
import contextlib
import datetime
import io
import json
import os
import pathlib
import time
import zoneinfo

import fastavro

from harness.agent import Agent, Collector, Flume
from harness.java import folder_from
from harness.polling import poll
from harness.ports import free_port

from . import senders
from .cases import NOW, ZONE, Case, Event, Pipeline
from .senders import CASE_HEADER, MARKER, WAIT_S

PIPELINE_HEADER = "#pipeline"
RECORDER = pathlib.Path(__file__).with_name("FlumeRecorder.java")
CHANNEL = {"type": "memory", "capacity": "1000000", "transactionCapacity": "1000"}
DAY_MS = 86_400_000

# By pipeline, the events of each case.
Results = dict[str, list[list[Event]]]


def section(prefix: str, settings: dict[str, str]) -> list[str]:
    return [f"{prefix}.{key}={value}".replace("\\", "\\\\") for key, value in settings.items()]


def is_bound(port: int) -> bool:
    """Whether a UDP socket has this port."""
    tables = [table.read_text() for table in pathlib.Path("/proc/net").glob("udp*")]
    return any(line.split()[1].endswith(f":{port:04X}") for table in tables for line in table.splitlines())


class Run:
    def __init__(self, is_flume: bool, folder: pathlib.Path, pipelines: dict[str, Pipeline], cluster: str) -> None:
        self.is_flume, self.folder, self.pipelines, self.cluster = is_flume, folder, pipelines, cluster
        self.ports = {name: free_port() for name in pipelines}
        self.events: dict[str, list[Event]] = {name: [] for name in pipelines}
        self.bytes_read = 0
        self.began_ms = int(time.time() * 1000)
        self.collector = self.configure()

    def configure(self) -> Collector:
        lines = [line for name in self.pipelines for line in section(f"sources.{name}", self.source(name))]
        recorder = {"type": "file_roll", "sink.directory": "out", "sink.rollInterval": "0", "sink.serializer": "avro_event"}
        sinks = {"all": {"type": RECORDER.stem} if self.is_flume else recorder}
        for name, pipeline in self.pipelines.items():
            if pipeline.path and not self.is_flume:
                keys = pipeline.path | {"path": f"file://{self.folder}/{name}/{pipeline.path['path']}", "fileType": "DataStream"}
                sinks[name] = {"type": "hdfs", **{f"hdfs.{key}": value for key, value in keys.items()}}
        for name, sink in sinks.items():
            lines += section(f"channels.{name}", CHANNEL) + section(f"sinks.{name}", sink | {"channel": name})
        lines += [f"sources={' '.join(self.pipelines)}", f"channels={' '.join(sinks)}", f"sinks={' '.join(sinks)}"]
        if not self.is_flume:
            return Agent(self.folder, *lines, environment={"TZ": ZONE})
        classes = folder_from("javac-cached", folder_from("flume", "lib"), RECORDER)
        options = "-Xmx512m -Dfile.encoding=UTF-8 -Duser.language=en -Duser.country=US"
        return Flume(
            self.folder, *lines, environment={"TZ": ZONE, "FLUME_CLASSPATH": str(classes), "FLUME_JAVA_OPTS": options, "LOG_LEVEL": "ERROR"}
        )

    def source(self, name: str) -> dict[str, str]:
        """The settings of a pipeline's source. A source that reads files or a topic gets its input here."""
        pipeline, port = self.pipelines[name], str(self.ports[name])
        kind, file = pipeline.source["type"], self.folder / name / "input"
        if kind in ("exec", "spooldir", "TAILDIR"):
            file.parent.mkdir(parents=True)
            file.write_bytes(senders.stream(pipeline.cases))
            # An old file is known to be complete.
            os.utime(file, (0, time.time() - 3600))
        where = {
            "exec": {"command": f"cat {file}"},
            "spooldir": {"spoolDir": str(file.parent)},
            "TAILDIR": {"filegroups": "f", "filegroups.f": str(file), "positionFile": str(self.folder / "positions.json")},
            "multiport_syslogtcp": {"host": "127.0.0.1", "ports": port},
        }.get(kind, {"host" if kind.startswith("syslog") else "bind": "127.0.0.1", "port": port})
        if kind.endswith("KafkaSource"):
            where = {"kafka.bootstrap.servers": self.cluster, "kafka.topics": name, "kafka.consumer.group.id": self.folder.name}
            where["kafka.consumer.auto.offset.reset"] = "earliest"
        label = {"interceptors.label.type": "static", "interceptors.label.key": PIPELINE_HEADER, "interceptors.label.value": name}
        label["interceptors"] = pipeline.source.get("interceptors", "") + " label"
        return pipeline.source | where | label | {"channels": name if pipeline.path and not self.is_flume else "all"}

    def send(self, name: str) -> None:
        pipeline, port = self.pipelines[name], self.ports[name]
        kind, cases = pipeline.source["type"], pipeline.cases
        if kind.endswith("udp"):
            poll(f"{name} listens", lambda: is_bound(port), WAIT_S, explain=self.collector.log, process=self.collector.process)
            senders.over_udp(port, cases, lambda count: self.wait_for_markers(name, count))
        elif kind in ("avro", "http", "netcat", "syslogtcp", "multiport_syslogtcp"):
            with self.collector.connect(port) as connection:
                connection.sendall(senders.stream(cases) * (kind == "syslogtcp"))
        if kind == "avro":
            numbered = [Case(b"%d" % number, case.headers) for number, case in enumerate(cases)]
            senders.over_avro(
                port, numbered if pipeline.path else cases, {f"#{key}": value for key, value in (pipeline.path or {}).items()}
            )
        elif kind in ("http", "netcat", "multiport_syslogtcp"):
            (senders.over_http if kind == "http" else senders.over_connections)(port, cases)

    def read_new_events(self) -> None:
        if self.is_flume:
            data = (self.folder / "events.jsonl").read_bytes()[self.bytes_read :].rpartition(b"\n")[0]
            self.bytes_read += len(data)
            records = [record | {"body": base64.b64decode(record["body"])} for record in map(json.loads, filter(None, data.split(b"\n")))]
        else:
            records = self.new_avro_records()
        for record in records:
            self.events[record["headers"].pop(PIPELINE_HEADER)].append(Event(record["headers"], record["body"]))

    def new_avro_records(self) -> list:
        data = b"".join(path.read_bytes() for path in self.folder.glob("out/*"))
        # The last block may be incomplete.
        with contextlib.suppress(EOFError, ValueError, IndexError, StopIteration):
            blocks = [block for block in fastavro.block_reader(io.BytesIO(data)) if block.offset >= self.bytes_read]
            self.bytes_read = len(data)
            return [record for block in blocks for record in block]
        return []

    def wait_for_markers(self, name: str, count: int) -> None:
        def have_arrived() -> bool:
            self.read_new_events()
            return sum(event.body.endswith(MARKER) for event in self.events[name]) >= count

        poll(f"{count} markers of {name} arrive", have_arrived, WAIT_S, explain=self.collector.log, pause_s=0.02)

    def results(self) -> Results:
        self.collector.start()
        try:
            # The channel keeps the order, so the markers of the others come after all events of the avro sources.
            marked = [name for name, pipeline in self.pipelines.items() if pipeline.source["type"] != "avro"]
            for name in [name for name in self.pipelines if name not in marked] + marked:
                self.send(name)
            for name in marked:
                self.wait_for_markers(name, len(self.pipelines[name].cases))
            return {name: self.by_case(name) for name in self.pipelines}
        finally:
            self.collector.kill()

    def by_case(self, name: str) -> list[list[Event]]:
        pipeline = self.pipelines[name]
        found: list[list[Event]] = [[] for _ in pipeline.cases]
        if pipeline.path and isinstance(self.collector, Agent):
            agent = self.collector
            poll(
                f"{name} is written",
                lambda: agent.counted(f"CHANNEL.{name}", "EventTakeSuccessCount") == len(found),
                WAIT_S,
                explain=agent.log,
            )
            for file in (self.folder / name).rglob("FlumeData*"):
                for line in file.read_bytes().split():
                    found[int(line)].append(Event({}, bytes(file.parent.relative_to(self.folder / name))))
        markers = 0
        for headers, body in self.events[name]:
            if body.endswith(MARKER):
                markers += 1
                continue
            number = int(headers.pop(CASE_HEADER, markers))
            if headers.get("timestamp", "").isdigit():
                headers["timestamp"] = self.lasting(int(headers["timestamp"]), pipeline.cases[number])
            if "syslog" in pipeline.source["type"] and not self.is_flume:
                assert (headers.pop("timestampError", None) is not None) == (headers.get("timestamp") == NOW), (headers, body)
            if "decodeErrorPolicy" in pipeline.source and not self.is_flume:
                assert (headers.pop("encodingError", None) == "replaced") == ("\ufffd".encode() in body), (headers, body)
            found[number].append(Event({} if pipeline.path else headers, body))
        return found

    def lasting(self, timestamp: int, case: Case) -> str:
        """The timestamp in a form that does not depend on the time of the run."""
        if case.is_yearless and -340 * DAY_MS < timestamp - self.began_ms < 32 * DAY_MS:
            return f"{datetime.datetime.fromtimestamp(timestamp // 1000, zoneinfo.ZoneInfo(ZONE)):%m-%d %H:%M:%S}.{timestamp % 1000:03}"
        return NOW if self.began_ms <= timestamp <= time.time() * 1000 else str(timestamp)
