"""An agent on loopback: started, stopped, killed and started again with the same configuration. Apache Flume and rsyslog the same way."""

import json
import os
import pathlib
import signal
import socket
import subprocess
import tempfile
import urllib.request

from harness.node import BINARY, ROOT, STOP_TIMEOUT_S
from harness.polling import poll
from harness.ports import free_port

# Long enough to fetch a program in Java, and to start it on a busy machine.
START_TIMEOUT_S = 600


def pipeline(source, channel, sink):
    """The lines for a source r1, a channel c1 and a sink k1 with these settings. Source or sink may be None."""
    parts = [("channels", "c1", channel)]
    parts += [("sources", "r1", {**source, "channels": "c1"})] if source else []
    parts += [("sinks", "k1", {**sink, "channel": "c1"})] if sink else []
    lists = [f"{kind}={name}" for kind, name, _ in parts]
    return lists + [f"{kind}.{name}.{key}={value}" for kind, name, settings in parts for key, value in settings.items()]


def expect_check(
    status: int, words: str, sink: dict, channel: dict | None = None, environment: dict[str, str] | None = None, source: dict | None = None
) -> None:
    """Runs `agent check --connect`, which must exit with `status` and print `words`."""
    with tempfile.TemporaryDirectory() as folder:
        config = pathlib.Path(folder, "flume.conf")
        config.write_text("".join(f"a1.{line}\n" for line in pipeline(source or {"type": "seq"}, channel or {"type": "memory"}, sink)))
        environment = Collector(folder, environment={"HOME": folder, **(environment or {})}).environment
        done = subprocess.run([BINARY, "agent", "check", "--connect", config], env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == status and words in done.stdout, done.stdout + done.stderr


def tailing(log):
    """A source that follows one file."""
    return {"type": "TAILDIR", "filegroups": "f1", "filegroups.f1": log, "positionFile": log.with_name("positions.json")}


def is_read(log):
    """Whether the source of `tailing` has written down that its channel has all of the file."""
    positions = log.with_name("positions.json")
    return positions.exists() and [file["pos"] for file in json.loads(positions.read_text())] == [log.stat().st_size]


def append_lines(path, lines):
    with open(path, "a") as file:
        file.writelines(f"{line}\n" for line in lines)


class Collector:
    """One process, with `lines` in its configuration. A subclass says how it is called."""

    prefix = "a1."

    def __init__(self, folder, *lines, environment=None):
        self.folder = pathlib.Path(folder)
        self.lines = lines
        # Whoever runs the tests may have an account at Amazon.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")} | (environment or {})
        self.process = None
        self.log_path = self.folder / "log"

    def start(self):
        self.folder.mkdir(parents=True, exist_ok=True)
        config = self.folder / "collector.conf"
        config.write_text("".join(f"{self.prefix}{line}\n" for line in self.lines))
        with open(self.log_path, "ab") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.process = subprocess.Popen(self.command(config), cwd=self.folder, env=self.environment, **streams)
        return self

    @property
    def pid(self):
        return self.process.pid

    def connect(self, port):
        """Waits until it listens there."""
        return poll(
            f"the agent listens on port {port}",
            lambda: socket.create_connection(("127.0.0.1", port), timeout=START_TIMEOUT_S),
            START_TIMEOUT_S,
            ignoring=(ConnectionRefusedError,),
            explain=self.log,
            process=self.process,
        )

    def stop(self):
        """SIGTERM, then the exit status."""
        self.process.send_signal(signal.SIGTERM)
        status = self.process.wait(2 * STOP_TIMEOUT_S)
        self.process = None
        return status

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def peak_mib(self):
        """The most memory that it has had."""
        return int(pathlib.Path(f"/proc/{self.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024

    def log(self):
        return self.log_path.read_text(errors="replace")[-8000:]


class Agent(Collector):
    name = "dohle"

    def __init__(self, folder, *lines, environment=None):
        super().__init__(folder, *lines, environment={"HOME": str(folder), **(environment or {})})
        self.metrics_port = free_port()

    def command(self, config):
        return [BINARY, "agent", "run", config, "--name", "a1", "--metrics", f"127.0.0.1:{self.metrics_port}"]

    def metrics(self, accept="text/plain"):
        self.connect(self.metrics_port).close()
        request = urllib.request.Request(f"http://127.0.0.1:{self.metrics_port}/metrics", headers={"Accept": accept})
        with urllib.request.urlopen(request, timeout=START_TIMEOUT_S) as answer:
            return answer.read().decode()

    def counted(self, component, name):
        """A value of Flume's metrics; -1 while it is not there."""
        return int(json.loads(self.metrics("application/json")).get(component, {}).get(name, -1))

    def losses(self) -> list[dict]:
        """The entries of its loss file, without a line that is still being written."""
        lines = [line for path in self.folder.glob(".flume/losses/*") for line in path.read_bytes().splitlines(keepends=True)]
        return [json.loads(line) for line in lines if line.endswith(b"\n")]

    def dead_letters(self):
        return [json.loads(line) for path in self.folder.glob(".flume/dead-letters/*") for line in path.read_bytes().splitlines()]


class Flume(Collector):
    name = "flume"

    def command(self, config):
        return [ROOT / "tests/servers/flume", "run", "a1", config]


class FlumeWithHBase(Flume):
    def command(self, config: pathlib.Path) -> list[str | pathlib.Path]:
        return [ROOT / "tests/servers/hbase", "flume", self.folder, "a1", config]


class Rsyslog(Collector):
    name = "rsyslog"
    prefix = ""

    def command(self, config):
        return [ROOT / "tests/servers/rsyslog", "run", config]
