"""The quickstarts of Kafka, line by line, with the scripts and files of this repository, on the usual ports of a network namespace."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.manual import blocks_of
from harness.node import BINARY, ROOT
from harness.polling import poll

TIMEOUT_S = 90
KEEPER = "bin/zookeeper-server-start.sh config/zookeeper.properties"
BROKER = "bin/kafka-server-start.sh config/server.properties"
TOPICS = "bin/kafka-topics.sh --zookeeper localhost:2181"
SMALL = "--override offsets.topic.num.partitions=1"


class Server:
    def __init__(self, process: subprocess.Popen[bytes], log: Path) -> None:
        self.process, self.log = process, log

    def wait_for(self, text: str = "is ready after") -> "Server":
        poll(f"it prints {text!r}", lambda: text in self.log.read_text(), TIMEOUT_S, explain=self.log.read_text, process=self.process)
        return self

    def failure(self) -> str:
        assert self.process.wait(TIMEOUT_S) == 1, self.log.read_text()
        return self.log.read_text()

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(TIMEOUT_S) == 0


class Laptop:
    """An unpacked archive on a machine of its own."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.servers: list[Server] = []
        shutil.copytree(ROOT / "config", folder / "config")
        (folder / "bin").symlink_to(ROOT / "bin")
        setup = "ip link set lo up && echo localhost > /proc/sys/kernel/hostname && echo up && read -r end"
        self.holder = subprocess.Popen(["unshare", "--net", "--uts", "sh", "-c", setup], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout and self.holder.stdout.readline() == b"up\n"

    def _command(self, line: str) -> list[str]:
        return ["nsenter", f"--target={self.holder.pid}", "--net", "--uts", "env", f"DOHLE_BINARY={BINARY}", "sh", "-ec", line]

    def run(self, line: str, text: str = "") -> str:
        done = subprocess.run(
            self._command(line), check=False, cwd=self.folder, input=text, capture_output=True, text=True, timeout=TIMEOUT_S
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def start(self, line: str) -> Server:
        log = self.folder / f"server-{len(self.servers)}.log"
        with log.open("w") as out:
            process = subprocess.Popen(self._command(f"exec {line}"), cwd=self.folder, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        self.servers.append(Server(process, log))
        return self.servers[-1]

    def start_copy(self, *lines: str, of: str = "config/server.properties") -> Server:
        """Starts a broker from a file in which these lines replace those with the same keys."""
        name, keys = f"copy-{len(self.servers)}.properties", {line.partition("=")[0] for line in lines}
        kept = [line for line in (self.folder / of).read_text().splitlines() if line.partition("=")[0] not in keys]
        (self.folder / name).write_text("\n".join([*kept, *lines]))
        return self.start(f"bin/kafka-server-start.sh {name}")

    def brokers(self) -> list[str]:
        return sorted(re.findall(r"broker (\d+) at", self.run("kcat -b localhost:9092 -L")))


@pytest.fixture
def laptop(tmp_path: Path) -> Iterator[Laptop]:
    if os.geteuid() != 0:
        pytest.skip("a network namespace needs root")
    made = Laptop(tmp_path)
    yield made
    for process in [*(server.process for server in made.servers), made.holder]:
        process.kill()
        process.communicate()


def test_the_lines_work_as_written(laptop: Laptop) -> None:
    """Back to back, as in a script."""
    keeper, node = laptop.start(KEEPER), laptop.start(BROKER)
    assert laptop.run(f"{TOPICS} --create --replication-factor 1 --partitions 1 --topic test") == "Created topic test.\n"
    assert laptop.run(f"{TOPICS} --list") == "test\n"
    laptop.run("bin/kafka-console-producer.sh --broker-list localhost:9092 --topic test", "This is a message\n")
    read = laptop.run("bin/kafka-console-consumer.sh --bootstrap-server localhost:9092 --topic test --from-beginning --max-messages 1")
    assert read == "This is a message\n"
    assert laptop.run("bin/zookeeper-shell.sh localhost:2181 ls /brokers/ids").endswith("\n[0]\n")
    stopped = laptop.run("bin/zookeeper-server-stop.sh --data-dir dohle-keeper-data")
    assert f"process id {keeper.process.pid}" in stopped and keeper.process.wait(TIMEOUT_S) == 0
    # The node goes on without, and starts without.
    node.stop()
    assert "WARN" not in node.log.read_text() + laptop.start(BROKER).wait_for().log.read_text()
    assert laptop.run("bin/kafka-topics.sh --list --exclude-internal --bootstrap-server localhost:9092") == "test\n"


def test_the_lines_of_the_rest_quickstart_work_back_to_back(laptop: Laptop) -> None:
    curl = "curl -sS --fail-with-body -H 'Content-Type: application/vnd.kafka.json.v2+json' http://localhost:8082"
    instance = "/consumers/my_json_consumer/instances/my_consumer_instance"
    laptop.start(KEEPER)
    laptop.start(BROKER)
    # curl does not retry, so the proxy's script has to return only when it listens.
    proxy = int(re.findall(r"as process (\d+)", laptop.run("bin/kafka-rest-start -daemon config/kafka-rest.properties"))[0])
    try:
        laptop.run(f"""{curl}/topics/jsontest --data '{{"records":[{{"value":{{"foo":"bar"}}}}]}}'""")
        settings = '{"name": "my_consumer_instance", "format": "json", "auto.offset.reset": "earliest"}'
        laptop.run(f"{curl}/consumers/my_json_consumer --data '{settings}'")
        laptop.run(f"""{curl}{instance}/subscription --data '{{"topics":["jsontest"]}}'""")
        records = laptop.run(f"{curl}{instance}/records -H 'Accept: application/vnd.kafka.json.v2+json'")
        assert json.loads(records) == [{"key": None, "value": {"foo": "bar"}, "partition": 0, "offset": 0, "topic": "jsontest"}]
        laptop.run(f"{curl}{instance} -X DELETE")
    finally:
        os.kill(proxy, signal.SIGKILL)


def test_a_first_start_waits_for_nobody_announces_itself_and_stops_without_an_error(laptop: Laptop) -> None:
    keeper = laptop.start(f"env DOHLE_LOG=info {KEEPER}").wait_for()
    node = laptop.start(f"{BROKER} --log-level info").wait_for("Kafka Server started")
    node.stop()
    keeper.stop()
    assert not re.search("waiting for brokers|ERROR|openraft", node.log.read_text() + keeper.log.read_text())


def test_the_tool_waits_for_a_copy_that_waits_for_the_first_broker(laptop: Laptop) -> None:
    laptop.start(KEEPER)
    laptop.start_copy("broker.id=1")
    assert laptop.run(f"{TOPICS} --create --replication-factor 1 --partitions 1 --topic test") == "Created topic test.\n"


@pytest.mark.parametrize(("old_id", "flags"), [(1, ""), (1, "--set node.id=1"), (5, "--override node.id=5")])
def test_the_shipped_file_opens_an_old_directory_anywhere(laptop: Laptop, old_id: int, flags: str) -> None:
    old = laptop.start(f"bin/kafka-server-start.sh config/kraft/server.properties --data-dir events --set broker.id={old_id}").wait_for()
    laptop.run("echo kept | kcat -b localhost:9092 -P -t events")
    old.stop()
    laptop.start(f"{BROKER} --data-dir events {flags}").wait_for(f"node {old_id} is ready")
    assert laptop.run("kcat -b localhost:9092 -C -t events -c 1") == "kept\n"


def test_the_shipped_file_with_another_node_id_starts_without_zookeeper(laptop: Laptop) -> None:
    laptop.start(f"{BROKER} --set node.id=7").wait_for("node 7 is ready")


def test_another_file_of_broker_0_refuses_the_directory_of_broker_1(laptop: Laptop) -> None:
    laptop.start("bin/kafka-server-start.sh --data-dir events").wait_for().stop()
    (laptop.folder / "own.properties").write_text("broker.id=0\nlog.dirs=events\n")
    assert "events" in laptop.start("bin/kafka-server-start.sh own.properties").failure()


def test_three_copies_are_one_cluster_that_outlives_its_leader(laptop: Laptop) -> None:
    laptop.start(KEEPER).wait_for()
    servers = [laptop.start(f"{BROKER} {SMALL}").wait_for()]
    [copies] = [block.text for block in blocks_of("docs/operating/keeper/kafka-tools.md") if block.not_run]
    laptop.run(copies)
    servers += [laptop.start(f"bin/kafka-server-start.sh config/server-{id}.properties {SMALL}") for id in (1, 2)]
    for server in servers:
        server.wait_for("registered in ZooKeeper")
    quorum = "bin/kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --replication"
    poll("three voters", lambda: laptop.run(quorum).count("Follower") == 2, TIMEOUT_S)
    laptop.run(f"{TOPICS} --create --replication-factor 3 --partitions 1 --topic copies")
    laptop.run("bin/kafka-console-producer.sh --broker-list localhost:9092 --topic copies", "one\ntwo\n")

    def leader() -> int:
        return int(re.findall(r"Leader: (\d)", laptop.run(f"{TOPICS} --describe --topic copies"))[0])

    first = leader()
    servers[first].process.kill()
    poll("a new leader", lambda: leader() != first, TIMEOUT_S, ignoring=(AssertionError, IndexError))
    survivor = f"localhost:{9092 + (first + 1) % 3}"
    read = laptop.run(f"bin/kafka-console-consumer.sh --bootstrap-server {survivor} --topic copies --from-beginning --max-messages 2")
    assert read == "one\ntwo\n"


def test_a_copy_waits_for_zookeeper_and_then_joins_the_broker_that_did_not(laptop: Laptop) -> None:
    first = laptop.start(BROKER).wait_for()
    second = laptop.start_copy("broker.id=1", "port=9093", "log.dirs=second", "confluent.support.metrics.enable=false")
    assert "is ready" not in second.wait_for("waiting for ZooKeeper").log.read_text()
    # The first broker pauses for up to five seconds between its attempts to connect, so the copy may find ZooKeeper empty.
    first.process.send_signal(signal.SIGSTOP)
    laptop.start(KEEPER)
    second.wait_for("waiting for brokers with data")
    time.sleep(4)
    first.process.send_signal(signal.SIGCONT)
    second.wait_for()
    poll("two brokers", lambda: laptop.brokers() == ["0", "1"], TIMEOUT_S, process=first.process)


def test_an_empty_broker_0_does_not_serve_beside_its_former_peers(laptop: Laptop) -> None:
    keeper = laptop.start(KEEPER).wait_for()
    first = laptop.start(BROKER).wait_for("registered in ZooKeeper")
    peers = [laptop.start_copy(f"broker.id={n}", f"port={9092 + n}", f"log.dirs=data-{n}").wait_for() for n in (1, 2)]
    quorum = "bin/kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --replication"
    poll("three voters", lambda: laptop.run(quorum).count("Follower") == 2, TIMEOUT_S)
    first.stop()
    keeper.stop()
    shutil.rmtree(laptop.folder / "dohle-data")
    laptop.start(BROKER).wait_for("to rejoin the cluster that calls this broker").stop()
    # Its peers call only after it has formed a cluster.
    for peer in peers:
        peer.process.send_signal(signal.SIGSTOP)
    alone = laptop.start(BROKER).wait_for()
    for peer in peers:
        peer.process.send_signal(signal.SIGCONT)
    assert "has it as a member" in alone.failure()
    assert "has it as a member" in laptop.start(BROKER).failure()


@pytest.mark.parametrize(("line", "data"), [(KEEPER, "dohle-keeper-data"), ("bin/kafka-server-start.sh", "dohle-data")])
def test_a_server_does_not_start_empty_in_another_directory(laptop: Laptop, line: str, data: str) -> None:
    elsewhere = f"env --chdir=elsewhere {line}"
    laptop.run("mkdir elsewhere && ln -s ../bin ../config elsewhere")
    laptop.start(line).wait_for().stop()
    assert (laptop.folder / data).stat().st_mode & 0o027 == 0
    assert f"has left its data in {laptop.folder / data}" in laptop.start(elsewhere).failure()
    laptop.start(line).wait_for().stop()
    shutil.rmtree(laptop.folder / data)
    laptop.start(elsewhere).wait_for()


def test_a_second_dev_cluster_starts_in_another_directory(laptop: Laptop) -> None:
    laptop.run("mkdir elsewhere")
    for folder in (".", "elsewhere"):
        laptop.start(f"env --chdir={folder} {BINARY} dev --nodes 1").wait_for().stop()


# Kafka 4's file for one node names that node as the bootstrap server.
@pytest.mark.parametrize("more", ["", "config/kraft/server.properties --override controller.quorum.bootstrap.servers=localhost:9093"])
def test_a_single_node_does_not_start_empty_without_its_volume(laptop: Laptop, more: str) -> None:
    line = f"bin/kafka-server-start.sh {more} --data-dir {laptop.folder}/volume/data"
    laptop.run("mkdir volume")
    laptop.start(f"unshare --mount sh -ec 'mount -t tmpfs none volume; exec {line}'").wait_for().stop()
    assert "is not mounted" in laptop.start(line).failure()


def test_a_voter_whose_controller_port_is_taken_exits(laptop: Laptop) -> None:
    keeper = laptop.start(KEEPER).wait_for()
    laptop.start(BROKER).wait_for("registered in ZooKeeper")
    lines = ("broker.id=1", "port=9093", "log.dirs=second")
    second = laptop.start_copy(*lines).wait_for()
    quorum = "bin/kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --replication"
    poll("two voters", lambda: "Follower" in laptop.run(quorum), TIMEOUT_S)
    laptop.run(f"{TOPICS} --create --replication-factor 2 --partitions 1 --topic both")
    second.stop()
    keeper.stop()
    laptop.start_copy("listeners=PLAINTEXT://localhost:10093", "log.dirs=other", of="config/kraft/server.properties").wait_for()
    assert "The others expect it at localhost:10093" in laptop.start_copy(*lines).failure()


def test_no_copy_becomes_a_second_cluster(laptop: Laptop) -> None:
    laptop.start(KEEPER).wait_for()
    laptop.start(BROKER).wait_for("registered in ZooKeeper")
    assert "has the same id (0)" in laptop.start_copy("port=9094", "log.dirs=twin").failure()
    assert "9092" in laptop.start_copy("broker.id=1", "log.dirs=same-port").failure()
    assert "dohle-data" in laptop.start_copy("broker.id=1", "port=9094").failure()
    own_quorum = ["node.id=2", "listeners=PLAINTEXT://localhost:9094", "log.dirs=own", "zookeeper.connect=localhost:2181"]
    assert "would be a separate cluster" in laptop.start_copy(*own_quorum, of="config/kraft/server.properties").failure()
    # None of them has left an entry that a correct copy would wait for.
    laptop.start_copy("broker.id=1", "port=9094", "log.dirs=second").wait_for()


def test_the_data_of_node_1_opens_with_the_file_and_takes_a_second_broker(laptop: Laptop) -> None:
    old = laptop.start("bin/kafka-server-start.sh config/kraft/server.properties").wait_for()
    laptop.run("echo kept | kcat -b localhost:9092 -P -t events")
    old.stop()
    laptop.start(KEEPER).wait_for()
    laptop.start(BROKER).wait_for("node 1 is ready")
    laptop.start_copy("broker.id=2", "port=9093", "log.dirs=second").wait_for()
    assert laptop.run("kcat -b localhost:9093 -C -t events -c 1") == "kept\n"


def test_the_files_for_dedicated_nodes_form_a_cluster_with_the_metadata_on_its_own_disk(laptop: Laptop) -> None:
    laptop.start_copy("metadata.log.dir=metadata", of="config/kraft/controller.properties")
    laptop.start("bin/kafka-server-start.sh config/kraft/broker.properties").wait_for()
    assert laptop.brokers() == ["2"]
    assert [path.parent.name for path in laptop.folder.glob("*/__cluster_metadata-0")] == ["metadata"]


@pytest.mark.parametrize("was_ignored", [False, True])
def test_metadata_log_dir_holds_no_partition_and_leaves_existing_metadata_alone(laptop: Laptop, was_ignored: bool) -> None:
    if was_ignored:
        laptop.start(BROKER).wait_for().stop()
    node = laptop.start_copy("metadata.log.dir=metadata", "num.partitions=4").wait_for()
    laptop.run("echo kept | kcat -b localhost:9092 -P -t events")
    assert {path.parent.name for path in laptop.folder.glob("*/events-*")} == {"dohle-data"}
    assert [path.parent.name for path in laptop.folder.glob("*/__cluster_metadata-0")] == ["dohle-data" if was_ignored else "metadata"]
    assert ("metadata.log.dir=metadata is not used" in node.log.read_text()) == was_ignored
    node.stop()
    if was_ignored:
        laptop.run("mkdir metadata && cp dohle-data/meta.properties metadata && sed -i /^directory.id/d metadata/meta.properties")
        laptop.run("mv dohle-data/__cluster_metadata-0 dohle-data/created-logs metadata")
    assert "WARN" not in laptop.start_copy("metadata.log.dir=metadata").wait_for().log.read_text()
    assert laptop.run("kcat -b localhost:9092 -C -t events -c 1") == "kept\n"
