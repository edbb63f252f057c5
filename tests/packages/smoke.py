"""The quickstart, TLS and crash recovery with nothing but a binary, for systems on which the other tests do not run.

Usage: python3 tests/packages/smoke.py path/to/dohle
"""

import contextlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TIMEOUT_S = 300
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
# Short and long batches are checksummed by different code.
RECORDS = ["one", "zwei \N{BIRD}", "three " * 20_000]


@dataclass
class Node:
    dohle: list[str]
    process: subprocess.Popen[str]
    address: str

    def tool(self, *arguments: str, stdin: str = "") -> str:
        command = [*self.dohle, *arguments, "--bootstrap-server", self.address]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, encoding="utf-8", timeout=TIMEOUT_S, check=True).stdout

    def create_topic(self, *options: str) -> None:
        assert "Created topic events." in self.tool("topics", "--create", "--topic", "events", *options)

    def produce(self, *options: str) -> None:
        self.tool("console-producer", "--topic", "events", "--sync", *options, stdin="\n".join(RECORDS))

    def consume(self, count: int, *options: str) -> list[str]:
        return self.tool("console-consumer", "--topic", "events", "--from-beginning", "--max-messages", str(count), *options).splitlines()


@contextlib.contextmanager
def running(dohle: list[str], data: Path, *options: str) -> Iterator[Node]:
    """Ends with SIGKILL."""
    command = [*dohle, "start", "--data-dir", str(data), "--listen", "127.0.0.1:0", "--set", "group.initial.rebalance.delay.ms=0", *options]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, encoding="utf-8") as process:
        deadline = threading.Timer(TIMEOUT_S, process.kill)
        deadline.start()
        try:
            ready = next(filter(None, (re.search(r"is ready .*?(127\.0\.0\.1:\d+)", line) for line in process.stdout)), None)
            assert ready, f"the node exited with {process.wait()}"
            yield Node(dohle, process, ready[1])
        finally:
            deadline.cancel()
            process.kill()


def quickstart(dohle: list[str], data: Path) -> None:
    with running(dohle, data) as node:
        node.create_topic()
        for codec in CODECS:
            node.produce("--compression-codec", codec)
        assert node.consume(len(RECORDS) * len(CODECS)) == RECORDS * len(CODECS)
        node.process.terminate()
        assert node.process.wait(TIMEOUT_S) == 0


def tls(dohle: list[str], data: Path) -> None:
    with running(dohle, data, "--secure") as node:
        settings = data / "security/admin.properties"
        assert "SASL_SSL" in settings.read_text()
        admin = ("--command-config", str(settings))
        node.create_topic(*admin)
        node.produce(*admin)
        assert node.consume(len(RECORDS), *admin) == RECORDS


def crash_recovery(dohle: list[str], data: Path) -> None:
    with running(dohle, data) as node:
        node.create_topic()
        node.produce()
        assert node.consume(1, "--group", "readers") == RECORDS[:1]
    with running(dohle, data) as node:
        node.produce()
        assert node.consume(2 * len(RECORDS) - 1, "--group", "readers") == RECORDS[1:] + RECORDS


def process_control(dohle: list[str], data: Path) -> None:
    """Linux and macOS have different code for this."""
    with running(["nohup", *dohle], data, "--set", "ssl.key.password=hunter2") as node:
        listed = subprocess.check_output(["ps", "-ww", "-o", "args=", "-p", str(node.process.pid)], text=True)
        assert "ssl.key.password=*******" in listed
        node.process.send_signal(signal.SIGHUP)
        node.create_topic()
        with subprocess.Popen([*dohle, "server-stop", "--data-dir", str(data)]) as stop:
            assert (node.process.wait(TIMEOUT_S), stop.wait(TIMEOUT_S)) == (0, 0)


def three_nodes(dohle: list[str], _data: Path) -> None:
    script = '"$@" topics --create --topic events --replication-factor 3 --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"'
    command = [*dohle, "test-cluster", "--nodes", "3", "--", "sh", "-c", script, "sh", *dohle]
    assert "Created topic events." in subprocess.check_output(command, text=True, timeout=TIMEOUT_S)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    for check in (quickstart, tls, crash_recovery, process_control, three_nodes):
        with tempfile.TemporaryDirectory() as folder:
            check([str(Path(sys.argv[1]).resolve())], Path(folder, "data"))
        print(f"{check.__name__}: passed", flush=True)
