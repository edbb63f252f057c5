"""The steady load of keyed records with either client, and what it costs the broker and the disk."""

import json
import os
import pathlib
import subprocess
from collections.abc import Mapping
from typing import Any

from harness.java import classpath, folder_from
from harness.polling import poll
from rounds import QUICK, Report, load, measured, pids

# The first second of a run is not part of its latencies.
SECONDS = 2 if QUICK else 4
# Every round of a headline row includes a checkpoint of Dohle's journal, which small appends cause after about this many records.
CHECKPOINT_RECORDS = 20_000
# If records are missing at a lower p99, they are lost and not merely late.
OVERLOADED_MS = 1000
VALUE_BYTES = 1024
SECTOR_BYTES = 512
# What `measure` reports, with its label and unit.
MEASURES = {
    "p50": ("end-to-end p50", "ms"),
    "p99": ("end-to-end p99", "ms"),
    "cpu": ("broker CPU per record", "µs"),
    "writes": ("disk writes", "1/s"),
    "amplification": ("bytes written to disk per byte", ""),
}


class Librdkafka:
    def run(self, address: str, topic: str, rate: int, seconds: int) -> Report:
        return load("steady", "--bootstrap-server", address, "--topic", topic, "--rate", rate, "--seconds", seconds)


class Java:
    """The loads of Loads.java. The optimizing compiler competes with the brokers for minutes, but TLS and full speed need it."""

    def __init__(self, optimizes: bool = False) -> None:
        sources = [pathlib.Path(__file__).with_name(name) for name in ("Loads.java", "Steady.java")]
        options = ["-Xms1g", "-Xmx1g", "-XX:+AlwaysPreTouch", "-XX:+UseSerialGC", "-Dlog4j2.level=OFF", "-Duser.language=en"]
        options += ["-XX:-UseDynamicNumberOfCompilerThreads" if optimizes else "-XX:TieredStopAtLevel=1"]
        command = ["java", *options, "-cp", classpath(folder_from("kafka", "lib"), *sources), "Loads"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def load(self, name: str, settings: Mapping[str, object], **options: object) -> Report:
        try:
            words = [f"{key}={value}" for key, value in {**settings, **options}.items()]
            print(name, *words, sep="\t", file=self.process.stdin, flush=True)
            line = self.process.stdout.readline()
        except BaseException:
            # After a timeout, the next load would get this one's report.
            self.close()
            raise
        assert line, f"the Java client has exited with {self.process.wait()}"
        report: Report = json.loads(line)
        assert report, f"the load `{name}` has failed, and the Java client has printed why"
        return report

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def disk_writes(folder: pathlib.Path) -> tuple[int, int] | None:
    """Write requests and bytes so far on the folder's block device, once nothing is left to write back. None without such a device."""
    device = folder.stat().st_dev
    counters = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    os.sync()
    if not counters.exists():
        return None
    fields = counters.read_text().split()
    return int(fields[4]), int(fields[6]) * SECTOR_BYTES


def headline_seconds(rate: int) -> int:
    return SECONDS if QUICK else 2 + max(SECONDS, CHECKPOINT_RECORDS // rate)


def create_journals(client: Librdkafka, peer: Any, topic: str, rate: int) -> None:
    """Loads a topic with `commit` until each node has created its journal."""

    def are_created() -> bool:
        client.run(peer.address, topic, rate, 2)
        return len(list(peer.folder.rglob("dohle.journal"))) == len(pids(peer))

    poll("each node has a journal", are_created, 90)


def measure(client: Librdkafka, peer: Any, topic: str, rate: int, seconds: int = SECONDS) -> Report:
    before = disk_writes(peer.folder)
    attempts = []

    def work() -> Report:
        attempts.append(client.run(peer.address, topic, rate, seconds))
        return attempts[-1]

    report = measured(peer, work)
    report |= {name: report["end_to_end_us"][name] / 1000 for name in ("p50", "p99")}
    assert report["records"] == rate * seconds or report["p99"] > OVERLOADED_MS, f"{peer.name} has lost records: {report}"
    report["cpu"] = report["broker_cpu_s"] / report["records"] * 1e6
    if before and (after := disk_writes(peer.folder)):
        report["writes"] = (after[0] - before[0]) / (seconds * len(attempts))
        report["amplification"] = (after[1] - before[1]) / (sum(attempt["records"] for attempt in attempts) * VALUE_BYTES)
    return report
