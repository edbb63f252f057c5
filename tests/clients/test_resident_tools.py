"""Each of Apache's tools in a JVM of its own, and that the resident JVM, which the other tests use, gives the same results."""

import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

from harness.kafka import run_in_own_jvm
from harness.load import Load, create_topic
from harness.node import ROOT, Node
from harness.resident_tools import TOOLS, Jvm, Resident

CLASSES = {name.rpartition(".")[2]: name for name in TOOLS}
SERVER = "--bootstrap-server {address}"
# By default the console producer warns and retries after 1.5 s.
PRODUCER = f"{SERVER} --request-timeout-ms 60000"
# Tool: its arguments, its exit status, and a part of its output. None of these changes what another one prints.
CASES = {
    "AclCommand": (f"{SERVER} --list", 1, "SecurityDisabledException"),
    "ClusterTool": (f"cluster-id {SERVER}", 0, "Cluster ID: "),
    "ConfigCommand": (f"{SERVER} --describe --entity-type topics --entity-name read", 0, "configs for topic read"),
    "ConsoleConsumer": (f"{SERVER} --topic read --partition 0 --offset 0 --max-messages 3", 0, "Processed a total of 3 messages"),
    "ConsoleProducer": (f"{PRODUCER} --topic written --reader-property parse.key=true", 1, "No key separator found on line number 2"),
    "ConsumerGroupCommand": (f"{SERVER} --describe --group none", 0, "Group none not found"),
    "DelegationTokenCommand": (f"{SERVER} --describe --command-config /dev/null", 1, "Calling describe token operation"),
    "DumpLogSegments": ("--files {data}/0.log", 1, 'Exception in thread "main" java.nio.file.NoSuchFileException'),
    "GetOffsetShell": (f"{SERVER} --topic read", 0, "read:0:3"),
    "LeaderElectionCommand": (f"{SERVER} --election-type preferred --topic read --partition 0", 0, "Valid replica already elected"),
    "LogDirsCommand": (f"{SERVER} --describe --topic-list read", 0, '"partition":"read-0"'),
    "MetadataQuorumCommand": (f"{SERVER} describe --status", 0, "LeaderId:"),
    "ProducerPerformance": (f"{SERVER} --topic written --num-records 5 --record-size 9 --throughput -1", 0, "5 records sent"),
    "ReassignPartitionsCommand": (f"{SERVER} --list", 0, "No partition reassignments found."),
    "TopicCommand": (f"{SERVER} --create --topic read", 1, "already exists"),
}
# These print measurements.
VARYING_NUMBERS = ("MetadataQuorumCommand", "ProducerPerformance")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    own = Node(tmp_path_factory.mktemp("resident")).start()
    try:
        for topic in ("read", "written"):
            create_topic(own.address, topic, 1)
        Load(own.address).write_all(["read"], 1, 3)
        yield own
    finally:
        own.kill()


@pytest.fixture(scope="module")
def resident() -> Iterator[Resident]:
    own = Resident()
    yield own
    own.close()


def command(tool: str, arguments: str, server: Node) -> list[str]:
    return [CLASSES[tool], *(word.format(address=server.address, data=server.data) for word in arguments.split())]


def outcome(tool: str, finished: subprocess.CompletedProcess) -> list[object]:
    """Without times and stack frames. A slow machine adds progress lines to measurements."""
    texts = [re.sub(r"(?m)^\[\d{4}-.*?\] |^\t(at|\.\.\.) .*\n", "", text) for text in (finished.stdout, finished.stderr)]
    if tool in VARYING_NUMBERS:
        texts = [re.sub(r"[\d.]+", "0", re.sub(r"(?m)^.* ms max latency\.\n", "", text)) for text in texts]
    return [finished.returncode, *texts]


@pytest.mark.long
@pytest.mark.parametrize("tool", sorted(CLASSES))
def test_a_tool_behaves_as_in_its_own_jvm(server: Node, resident: Resident, tool: str) -> None:
    arguments, status, printed = CASES[tool]
    words, stdin = command(tool, arguments, server), "key\tvalue\nno key\n"
    real = run_in_own_jvm(words, stdin)
    assert real.returncode == status and printed in real.stdout + real.stderr, real
    for _ in range(2):
        assert outcome(tool, resident.run(words, stdin, 180)) == outcome(tool, real)


def test_bytes_pass_unchanged_and_the_jvm_is_reused(server: Node, resident: Resident, topic: str) -> None:
    create_topic(server.address, topic, 1)
    assert resident.run(command("ConsoleProducer", f"{PRODUCER} --topic {topic}", server), b"one\ntwo\n").returncode == 0
    jvm = resident.jvm
    consumer = command("ConsoleConsumer", f"{SERVER} --topic {topic} --partition 0 --offset 0 --max-messages 2", server)
    assert resident.run([*consumer, "--formatter-property", "line.separator=\r\n"], b"").stdout == b"one\r\ntwo\r\n"
    assert jvm and resident.jvm is jvm


def test_a_busy_jvm_takes_no_second_call_and_a_timeout_ends_it(server: Node, resident: Resident, tmp_path: pathlib.Path) -> None:
    config, version = tmp_path / "fifo", [CLASSES["TopicCommand"], "--version"]
    os.mkfifo(config)
    blocked = command("TopicCommand", f"{SERVER} --list --command-config {config}", server)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        first = threads.submit(resident.run, blocked, None, 180)
        with open(config, "w"):
            assert resident.run(version) is None
        assert "read" in first.result().stdout.split()
    process = resident.jvm.process
    with pytest.raises(subprocess.TimeoutExpired):
        resident.run(blocked, None, 0.1)
    assert process.poll() is not None and resident.jvm is None


def test_a_jvm_with_a_client_left_open_is_not_reused(server: Node) -> None:
    jvm = Jvm()
    try:
        listed = jvm.run(["org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server", server.address, "list"], None, 180)
        assert listed.returncode == 0 and not jvm.reusable
    finally:
        jvm.kill()


def test_jvm_options_and_benchmarks_get_a_jvm_of_their_own(resident: Resident) -> None:
    for name, value in {"JDK_JAVA_OPTIONS": "-Dkey=value", "DOHLE_JVM_PROFILE": "benchmark"}.items():
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(name, value)
            assert resident.run([CLASSES["TopicCommand"], "--version"]) is None


def test_the_jvm_ends_when_its_parent_is_killed() -> None:
    """The JVM shares its parent's standard error, so that pipe closes only when both have ended."""
    script = f"""
import os, signal
from harness.resident_tools import SHARED
print(SHARED.run(["{CLASSES["TopicCommand"]}", "--version"]).returncode, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""
    parent = subprocess.run([sys.executable, "-c", script], cwd=ROOT / "tests", capture_output=True, text=True, timeout=180, check=False)
    assert (parent.returncode, parent.stdout) == (-9, "0\n"), parent.stderr
