"""Measures brokers that already run, given by address. It creates topics of its own, and touches no others."""

import argparse
import contextlib
import dataclasses
import datetime
import json
import pathlib
import re
import signal
import socket
import subprocess
import sys
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from http.client import HTTPException
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

from harness.node import answers
from rounds import per_gb, rate_mb
from stage import KIB, consume, latency, produce
from tables import Table

TOPIC_PREFIX = "dohle-bench-"
CONNECT_TIMEOUT_S = 5
ADMIN_TIMEOUT_S = 60
LATENCY_RATE = 1000
CPU_METRIC = re.compile(r"^process_cpu_seconds_total(?:\{.*\})? +(\S+)", re.MULTILINE)
# What is measured: whose broker, and with which topic settings.
KINDS = {"commit": ("dohle", {"flush.policy": "commit"}), "os": ("dohle", {"flush.policy": "os"}), "kafka": ("kafka", {})}
# A name in what `turn` reports, its text, its unit, and whether more is better.
MEASURES = [
    ("produce rate", "produce 1 KiB: rate", "MB/s", True),
    ("produce cpu", "produce 1 KiB: broker CPU", "s/GB", False),
    ("consume rate", "consume a backlog, 1 KiB: rate", "MB/s", True),
    ("consume cpu", "consume a backlog, 1 KiB: broker CPU", "s/GB", False),
    *(
        (f"{key} {quantile}", f"{text} latency at {LATENCY_RATE:,} records/s, 1 KiB: {quantile}", "ms", False)
        for key, text in (("delivery_us", "produce"), ("end_to_end_us", "end-to-end"))
        for quantile in ("p50", "p99")
    ),
]


class Failure(Exception):
    """Its text is all that the user needs."""


@dataclasses.dataclass(frozen=True)
class Size:
    rounds: int
    # For Kafka's compiler. They are not counted.
    warm_up_rounds: int
    records: int
    latency_s: int


FULL, QUICK = Size(3, 2, 500_000, 5), Size(1, 0, 20_000, 1)


def reach(what: str, host: str, port: int) -> None:
    try:
        socket.create_connection((host, port), CONNECT_TIMEOUT_S).close()
    except (OSError, UnicodeError) as error:
        raise Failure(f"{what}: cannot connect to {host}:{port}: {error}") from None
    if not answers(port, host):
        raise Failure(f"{what}: {host}:{port} does not respond as a plaintext Kafka listener")


def cpu_s(url: str) -> float:
    if not url.startswith(("http://", "https://")):
        raise Failure(f"`{url}` is not an http:// or https:// URL")
    try:
        with urllib.request.urlopen(url, timeout=CONNECT_TIMEOUT_S) as response:
            found = CPU_METRIC.search(response.read().decode(errors="replace"))
        if found:
            return float(found[1])
    except (OSError, ValueError, HTTPException) as error:
        raise Failure(f"cannot read {url}: {error}") from None
    raise Failure(f"{url} has no metric process_cpu_seconds_total")


class Remote:
    """A broker or a cluster, checked to be reachable."""

    def __init__(self, name: str, address: str, metrics: str | None) -> None:
        self.name, self.address, self.urls = name, address, metrics.split(",") if metrics else []
        for server in address.split(","):
            host, _, port = server.rpartition(":")
            if not (host and port.isdecimal() and 0 < int(port) < 1 << 16):
                raise Failure(f"--{name}: `{server}` is not HOST:PORT, with a port from 1 to 65535")
            reach(f"--{name}", host.strip("[]"), int(port))
        self.admin = AdminClient({"bootstrap.servers": address, "log_level": 2})
        try:
            self.brokers = self.admin.list_topics(timeout=2 * CONNECT_TIMEOUT_S).brokers
        except KafkaException as error:
            raise Failure(f"--{name}: {address} gives no metadata; does it need authentication? {error.args[0].str()}") from None
        for broker in self.brokers.values():
            reach(f"--{name}: the advertised listener of broker {broker.id}", broker.host, broker.port)
        if self.urls and not len(self.urls) == len(set(self.urls)) == len(self.brokers):
            raise Failure(f"--{name}-metrics needs one URL for each broker, and the cluster has {len(self.brokers)}")
        self.cpu_s()
        self.replicas = 0

    def cpu_s(self) -> float:
        return sum(map(cpu_s, self.urls))

    @contextlib.contextmanager
    def topic(self, config: dict[str, str]) -> Iterator[str]:
        """A creation that times out may still take place, so the name is deleted in any case."""
        name = f"{TOPIC_PREFIX}{uuid.uuid4()}"
        try:
            try:
                self.admin.create_topics([NewTopic(name, 1, -1, config=config)], request_timeout=ADMIN_TIMEOUT_S)[name].result()
            except KafkaException as error:
                raise Failure(f"--{self.name}: cannot create {name}: {error.args[0].str()}") from None
            yield name
        finally:
            self.delete(name)

    def delete(self, topic: str) -> None:
        try:
            self.admin.delete_topics([topic], request_timeout=ADMIN_TIMEOUT_S)[topic].result()
        except KafkaException as error:
            if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                raise Failure(f"--{self.name}: cannot delete {topic}; delete it yourself if it exists: {error.args[0].str()}") from None

    def bulk(self, verb: str, work: Callable[[], dict[str, Any]]) -> dict[str, float]:
        before = self.cpu_s()
        report = work()
        report["broker_cpu_s"] = self.cpu_s() - before
        if report["broker_cpu_s"] < 0:
            raise Failure(f"--{self.name}: a broker has restarted during the run")
        return {f"{verb} rate": rate_mb(report)} | ({f"{verb} cpu": per_gb(report)} if self.urls else {})

    def turn(self, config: dict[str, str], size: Size) -> dict[str, float]:
        with self.topic(config) as topic:
            try:
                taken = self.bulk("produce", lambda: produce(self, topic, KIB, records=size.records))
                taken |= self.bulk("consume", lambda: consume(self, topic, KIB, records=size.records))
                times = latency(self, topic, LATENCY_RATE, size.latency_s)
                self.replicas = len(self.admin.list_topics(timeout=ADMIN_TIMEOUT_S).topics[topic].partitions[0].replicas)
            except (AssertionError, OSError, subprocess.TimeoutExpired, KafkaException) as error:
                raise Failure(f"--{self.name}: the load on {self.address} failed: {error}") from None
        return taken | {f"{key} {quantile}": us / 1000 for key, quantiles in times.items() for quantile, us in quantiles.items()}

    def description(self) -> str:
        cpu = "CPU is from process_cpu_seconds_total" if self.urls else f"CPU is not measured (no --{self.name}-metrics)"
        return f"- {self.name.capitalize()} at {self.address}: brokers {len(self.brokers)}, replicas {self.replicas}. {cpu}.\n"


def measure(remotes: dict[str, Remote], size: Size) -> dict[str, list[dict[str, float]]]:
    taken: dict[str, list[dict[str, float]]] = {kind: [] for kind, (name, _) in KINDS.items() if name in remotes}
    for number in range(size.warm_up_rounds + size.rounds):
        print(f"round {number + 1} of {size.warm_up_rounds + size.rounds}", flush=True)
        for kind, turns in taken.items():
            name, config = KINDS[kind]
            turns.append(remotes[name].turn(config, size))
    return {kind: turns[size.warm_up_rounds :] for kind, turns in taken.items()}


def report(remotes: dict[str, Remote], taken: dict[str, list[dict[str, float]]]) -> str:
    tables = {}
    for policy in ("commit", "os") if "dohle" in remotes else ("kafka",):
        title = "Kafka" if policy == "kafka" else f"Dohle with `flush.policy={policy}`"
        table = tables[policy] = Table(title, "One partition and `acks=all`. All other settings are the cluster's.")
        for name, text, unit, more_is_better in MEASURES:
            values = {KINDS[kind][0]: [turn[name] for turn in taken.get(kind, []) if name in turn] for kind in (policy, "kafka")}
            table.add(text, unit, values, more_is_better=more_is_better)
    head = f"# Benchmarks by address\n\nMeasured from {socket.gethostname()} on {datetime.datetime.now(datetime.UTC).date()}.\n"
    described = "".join(remote.description() for remote in remotes.values())
    return "\n".join([head, described, *(table.markdown() for table in tables.values())])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("dohle", "kafka"):
        parser.add_argument(f"--{name}", metavar="HOST:PORT")
        parser.add_argument(f"--{name}-metrics", metavar="URL")
    parser.add_argument("--quick", action="store_true", help="one round of 20 MB, without a warm-up")
    parser.add_argument("--check", action="store_true", help="only check the addresses")
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / "target/bench/remote", help="folder for the results")
    options = parser.parse_args()
    given = {name: (getattr(options, name), getattr(options, f"{name}_metrics")) for name in ("dohle", "kafka")}
    for name, (address, metrics) in given.items():
        if metrics is not None and address is None:
            raise Failure(f"--{name}-metrics needs --{name} HOST:PORT")
    remotes = {name: Remote(name, *where) for name, where in given.items() if where[0] is not None}
    if not remotes:
        raise Failure("give --dohle HOST:PORT, --kafka HOST:PORT or both")
    if options.check:
        return
    taken = measure(remotes, QUICK if options.quick else FULL)
    text = report(remotes, taken)
    options.out.mkdir(parents=True, exist_ok=True)
    (options.out / "results.json").write_text(json.dumps(taken, indent=1) + "\n")
    (options.out / "results.md").write_text(text)
    print(f"\n{text}\nWritten to {options.out}")


if __name__ == "__main__":
    # So that the topic is deleted, as it is after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except Failure as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit("interrupted")
