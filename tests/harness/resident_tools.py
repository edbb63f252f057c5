"""Runs Apache Kafka's tools in a JVM that stays (ResidentTools.java), at a fraction of the CPU time of a JVM for each call."""

import atexit
import locale
import os
import pathlib
import selectors
import subprocess
import tempfile
import threading

from harness.java import SERVERS

SOURCE = pathlib.Path(__file__).with_name("ResidentTools.java")
# Tools that exit only through Kafka's `Exit`, and have no static state but what ResidentTools resets. Read a tool's source before
# you add it, and give it a case in tests/clients/test_resident_tools.py. TransactionsCommand is left out: it never closes
# its client, so each call would cost a new JVM.
TOOLS = frozenset(
    {
        "org.apache.kafka.tools.ConfigCommand",
        "org.apache.kafka.tools.AclCommand",
        "org.apache.kafka.tools.ClusterTool",
        "org.apache.kafka.tools.ConsoleProducer",
        "org.apache.kafka.tools.DelegationTokenCommand",
        "org.apache.kafka.tools.DumpLogSegments",
        "org.apache.kafka.tools.GetOffsetShell",
        "org.apache.kafka.tools.LeaderElectionCommand",
        "org.apache.kafka.tools.LogDirsCommand",
        "org.apache.kafka.tools.MetadataQuorumCommand",
        "org.apache.kafka.tools.ProducerPerformance",
        "org.apache.kafka.tools.TopicCommand",
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    }
)
# Options from these take effect, and print, when a JVM starts.
JVM_OPTION_VARIABLES = ("JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS", "_JAVA_OPTIONS", "TOOL_JAVA_OPTS")


def _inherited() -> tuple[str, dict[str, str]]:
    """What a process that started now would inherit."""
    return os.getcwd(), {name: value for name, value in os.environ.items() if name != "PYTEST_CURRENT_TEST"}


class Jvm:
    """Runs one tool at a time."""

    def __init__(self) -> None:
        self.inherited = _inherited()
        self.reusable = True
        self.process = subprocess.Popen([SERVERS / "kafka", "tool", SOURCE], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def run(self, command: list[str], stdin: str | bytes | None, timeout: float | None) -> subprocess.CompletedProcess:
        self.reusable = False
        with tempfile.TemporaryDirectory(prefix="dohle-tool-") as name, selectors.DefaultSelector() as selector:
            folder = pathlib.Path(name)
            outputs = [folder / "stdout", folder / "stderr"]
            for output in outputs:
                output.touch()
            (folder / "command").write_bytes(b"".join(os.fsencode(word) + b"\0" for word in command))
            (folder / "stdin").write_bytes(stdin if isinstance(stdin, bytes) else (stdin or "").encode(locale.getpreferredencoding(False)))
            self.process.stdin.write(os.fsencode(folder) + b"\n")
            selector.register(self.process.stdout, selectors.EVENT_READ)
            if not selector.select(timeout):
                raise subprocess.TimeoutExpired(command, timeout, *(output.read_bytes() for output in outputs))
            response = self.process.stdout.readline()
            status, _, state = response.strip().partition(b" ")
            if state not in (b"clean", b"dirty"):
                raise RuntimeError(f"the resident JVM responded {response!r} to {command}:\n{outputs[1].read_text(errors='replace')}")
            self.reusable = state == b"clean"
            printed = [output.read_bytes() if isinstance(stdin, bytes) else output.read_text() for output in outputs]
            return subprocess.CompletedProcess(command, int(status), *printed)

    def kill(self) -> None:
        with self.process:
            self.process.kill()


class Resident:
    """Starts a JVM on first use, and another after a call that timed out or left something behind, or when the environment changes."""

    def __init__(self) -> None:
        self.jvm: Jvm | None = None
        self._busy = threading.Lock()

    def run(self, command: list[str], stdin: str | bytes | None = None, timeout: float | None = None) -> subprocess.CompletedProcess | None:
        """`command` is a class and its arguments. Returns None, and runs nothing, if the call needs a JVM of its own."""
        if os.environ.get("DOHLE_JVM_PROFILE") != "test" or command[0] not in TOOLS or any(map(os.environ.get, JVM_OPTION_VARIABLES)):
            return None
        if not self._busy.acquire(blocking=False):
            return None
        try:
            if self.jvm and (self.jvm.inherited != _inherited() or self.jvm.process.poll() is not None):
                self.close()
            self.jvm = self.jvm or Jvm()
            return self.jvm.run(command, stdin, timeout)
        finally:
            if self.jvm and not self.jvm.reusable:
                self.close()
            self._busy.release()

    def close(self) -> None:
        if self.jvm:
            self.jvm.kill()
            self.jvm = None


SHARED = Resident()
atexit.register(SHARED.close)
