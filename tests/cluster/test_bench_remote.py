"""The benchmark against brokers that are given by address, on loopback."""

import json
import os
import pathlib
import socket
import subprocess
import sys
from collections.abc import Iterator

import pytest

from harness.kafka import Kafka
from harness.node import ROOT, Node, dohle
from harness.ports import free_port

# A name like those of the benchmark's own topics.
OTHER_TOPIC = "dohle-bench-of-somebody-else"


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    own = Node(tmp_path_factory.mktemp("broker"), metrics_listener=f"127.0.0.1:{free_port()}").start()
    try:
        dohle("topics", "--bootstrap-server", own.address, "--create", "--topic", OTHER_TOPIC)
        yield own
    finally:
        own.kill()


def bench(out: pathlib.Path, *arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, ROOT / "benches/remote.py", "--quick", "--out", out, *arguments]
    variables = os.environ | {"no_proxy": "127.0.0.1"} | environment
    return subprocess.run(command, capture_output=True, text=True, check=False, env=variables)


def topics(address: str) -> list[str]:
    return dohle("topics", "--bootstrap-server", address, "--list", "--exclude-internal").stdout.split()


def test_bad_addresses_are_named(broker: Node, tmp_path: pathlib.Path) -> None:
    metrics = broker.settings["metrics_listener"]
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        closed = f"127.0.0.1:{reserved.getsockname()[1]}"
        for arguments, expected in [
            (["--dohle", broker.address, "--kafka", closed], f"--kafka: cannot connect to {closed}"),
            (["--dohle", "127.0.0.1"], "`127.0.0.1` is not HOST:PORT"),
            (["--dohle", broker.address, "--dohle-metrics", f"http://{closed}/metrics"], f"cannot read http://{closed}/metrics"),
            (["--dohle", broker.address, "--dohle-metrics", f"http://{metrics}/metrics,http://{metrics}/metrics"], "one URL for each"),
            (["--dohle", broker.address, "--kafka-metrics", f"http://{metrics}/metrics"], "--kafka-metrics needs --kafka"),
        ]:
            finished = bench(tmp_path, *arguments)
            assert finished.returncode == 1 and expected in finished.stderr and "Traceback" not in finished.stderr, finished.stderr
    assert not any(tmp_path.iterdir())


def test_a_failed_run_deletes_its_topic_and_no_other(broker: Node, tmp_path: pathlib.Path) -> None:
    load = tmp_path / "dohle-load"
    load.write_text('#!/bin/sh\necho "out of order: $*" >&2\nexit 1\n')
    load.chmod(0o755)
    finished = bench(tmp_path / "out", "--dohle", broker.address, DOHLE_BINARY=str(tmp_path / "dohle"))
    assert finished.returncode == 1 and f"out of order: produce --bootstrap-server {broker.address} --topic dohle-bench-" in finished.stderr
    assert topics(broker.address) == [OTHER_TOPIC]


@pytest.mark.long
def test_dohle_beside_kafka(broker: Node, kafka: Kafka, tmp_path: pathlib.Path) -> None:
    """Needs `dohle-load` beside the binary."""
    url = f"http://{broker.settings['metrics_listener']}/metrics"
    finished = bench(tmp_path, "--dohle", broker.address, "--dohle-metrics", url, "--kafka", kafka.address)
    assert finished.returncode == 0, finished.stderr
    taken = json.loads((tmp_path / "results.json").read_text())
    assert list(taken) == ["commit", "os", "kafka"]
    for kind, (turn,) in taken.items():
        assert min(turn[name] for name in ("produce rate", "consume rate", "delivery_us p99", "end_to_end_us p99")) > 0
        assert ("produce cpu" in turn) == (kind != "kafka")
    text = (tmp_path / "results.md").read_text()
    assert "CPU is not measured (no --kafka-metrics)" in text and text.count("| Produce 1 KiB: rate") == 2
    assert topics(broker.address) == [OTHER_TOPIC] and topics(kafka.address) == []


@pytest.mark.long
def test_the_compiler_threads_of_a_jvm_are_found(broker: Node, kafka: Kafka) -> None:
    """Otherwise a cold JVM would be measured, and no row would say so."""
    program = "import jvm, sys; print(*(sum(jvm.compiler_times([pid]).values()) > 0 for pid in sys.argv[1:]))"
    pids = [(kafka.folder / "node1/pid").read_text().strip(), str(broker.process.pid)]
    environment = os.environ | {"PYTHONPATH": f"{ROOT}/benches:{ROOT}/tests"}
    assert subprocess.check_output([sys.executable, "-c", program, *pids], env=environment, text=True) == "True False\n"


LATE_JVM = """
import jvm, subprocess
with subprocess.Popen(["sh", "-c", "read line; exec java Wait.java"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
    meter = jvm.CompilerMeter([process.pid])
    assert meter.share() is None
    process.stdin.write(b"start\\n")
    assert process.stdout.readline() == b"ready\\n"
    assert meter.share() is not None
"""


def test_a_jvm_that_starts_during_a_warm_up_is_recognised(tmp_path: pathlib.Path) -> None:
    """Otherwise its warm-up would end after one turn."""
    main = 'public static void main(String[] arguments) throws Exception { System.out.println("ready"); System.in.read(); }'
    (tmp_path / "Wait.java").write_text(f"class Wait {{ {main} }}")
    environment = os.environ | {"PYTHONPATH": f"{ROOT}/benches:{ROOT}/tests"}
    subprocess.run([sys.executable, "-c", LATE_JVM], cwd=tmp_path, env=environment, check=True)
