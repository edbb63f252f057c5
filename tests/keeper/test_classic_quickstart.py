"""The quickstart of Kafka before version 3, line by line, with the scripts and files of this repository."""

import re
import subprocess

import pytest

from harness.node import ROOT
from harness.polling import poll
from harness.ports import free_port

START_TIMEOUT_S = 90


def run(script, *arguments, text=None):
    command = [str(ROOT / "bin" / script), *arguments]
    finished = subprocess.run(command, input=text, capture_output=True, text=True, timeout=60)
    assert finished.returncode == 0, finished.stdout + finished.stderr
    return finished.stdout


@pytest.fixture
def start(tmp_path):
    """Starts a server by its script, and waits until it has said something."""
    servers = []

    def begin(script, properties, said):
        log = tmp_path / f"{script}.log"
        with open(log, "w") as out:
            server = subprocess.Popen(
                [str(ROOT / "bin" / script), str(properties)], cwd=tmp_path, stdin=subprocess.DEVNULL, stdout=out, stderr=out
            )
        servers.append(server)
        poll(f"{script} prints {said!r}", lambda: said in log.read_text(), START_TIMEOUT_S, explain=log.read_text, process=server)
        return server

    yield begin
    for server in servers:
        server.kill()
        server.wait()


def test_the_lines_work_as_written(start, tmp_path):
    ports = {port: str(free_port()) for port in ("2181", "9092", "9093")}
    for name in ("zookeeper.properties", "server.properties"):
        text = (ROOT / "config" / name).read_text()
        # In one pass: a free port may contain one of the others.
        (tmp_path / name).write_text(re.sub("|".join(ports), lambda port: ports[port[0]], text))
    zookeeper, broker = f"localhost:{ports['2181']}", f"localhost:{ports['9092']}"
    keeper = start("zookeeper-server-start.sh", tmp_path / "zookeeper.properties", "is ready after")
    node = start("kafka-server-start.sh", tmp_path / "server.properties", "registered in ZooKeeper")
    one = ("--replication-factor", "1", "--partitions", "1")
    assert run("kafka-topics.sh", "--create", "--zookeeper", zookeeper, *one, "--topic", "test") == "Created topic test.\n"
    assert run("kafka-topics.sh", "--list", "--zookeeper", zookeeper) == "test\n"
    run("kafka-console-producer.sh", "--broker-list", broker, "--topic", "test", text="This is a message\n")
    read = run("kafka-console-consumer.sh", "--bootstrap-server", broker, "--topic", "test", "--from-beginning", "--max-messages", "1")
    assert read == "This is a message\n"
    assert run("zookeeper-shell.sh", zookeeper, "ls", "/brokers/ids").endswith("\n[1]\n")
    stopped = run("zookeeper-server-stop.sh", "--data-dir", str(tmp_path / "dohle-keeper-data"))
    assert f"process id {keeper.pid}" in stopped and keeper.wait(START_TIMEOUT_S) == 0
    # The node goes on without.
    assert run("kafka-topics.sh", "--list", "--bootstrap-server", broker) == "test\n"
    node.terminate()
    assert node.wait(START_TIMEOUT_S) == 0
