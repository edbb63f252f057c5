"""A real Apache Kafka 4.x node, and Apache's own tools, from the jars that the setup fetched."""

import pathlib
import shutil
import subprocess

from harness import resident_tools
from harness.node import ROOT
from harness.ports import free_ports

SCRIPT = str(ROOT / "tests/servers/kafka")
# The script gives the clients of its nodes the first ones, and the controllers those that begin 101 later.
PORTS = 104

# Full names, so that the script need not search the jars.
TOOLS = {
    "ConsoleProducer": "org.apache.kafka.tools.ConsoleProducer",
    "ConsoleConsumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "TopicCommand": "org.apache.kafka.tools.TopicCommand",
    "ConfigCommand": "org.apache.kafka.tools.ConfigCommand",
    "GetOffsetShell": "org.apache.kafka.tools.GetOffsetShell",
    "DeleteRecordsCommand": "org.apache.kafka.tools.DeleteRecordsCommand",
    "ProducerPerformance": "org.apache.kafka.tools.ProducerPerformance",
    "DumpLogSegments": "org.apache.kafka.tools.DumpLogSegments",
    "ConsumerGroupCommand": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "ConsumerPerformance": "org.apache.kafka.tools.ConsumerPerformance",
}


def run_in_own_jvm(command: list[str], stdin: str | bytes | None = None, timeout: float = 180) -> subprocess.CompletedProcess:
    """`command` is a class and its arguments."""
    text = not isinstance(stdin, bytes)
    return subprocess.run([SCRIPT, "tool", *command], input=stdin, capture_output=True, timeout=timeout, text=text, check=False)


def tool(name, *arguments, stdin=None, check=True, timeout=180):
    """Runs one of Apache's tools, in the resident JVM if it can; returns the finished process."""
    command = [TOOLS.get(name, name), *map(str, arguments)]
    finished = resident_tools.SHARED.run(command, stdin, timeout) or run_in_own_jvm(command, stdin, timeout)
    if check and finished.returncode != 0:
        raise AssertionError(f"{name} ended with {finished.returncode}:\n{finished.stdout}\n{finished.stderr}")
    return finished


class Kafka:
    """One real node; its data lies in `data`."""

    def __init__(self, folder, **settings):
        self.folder = pathlib.Path(folder)
        self.port = free_ports(PORTS)
        self.settings = settings

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    @property
    def data(self):
        return self.folder / "node1/data"

    def start(self):
        settings = [f"{key.replace('_', '.')}={value}" for key, value in self.settings.items()]
        try:
            self._run("up", str(self.folder), "1", str(self.port), *settings)
        except BaseException:
            self.kill()
            raise
        return self

    def stop(self):
        self._run("down", str(self.folder))

    def kill(self):
        self._run("kill", str(self.folder))

    def copy_while_paused(self, partition, target):
        """A partition's files as a crash in this moment would leave them: nothing is deleted or renamed during the copy."""
        self._run("pause", str(self.folder), "1")
        try:
            shutil.copytree(self.data / partition, target)
        finally:
            self._run("resume", str(self.folder), "1")

    def restart_after_kill(self):
        self.kill()
        self._run("start", str(self.folder), "1")
        return self

    def _run(self, verb, *arguments):
        finished = subprocess.run([SCRIPT, verb, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=180)
        assert finished.returncode == 0, finished.stdout
