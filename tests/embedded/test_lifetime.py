"""However a test ends, nothing is left: the fixture `temporary` checks that after each of these."""

import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from dohle import Cluster, DohleError

from harness.embedded import leftovers, node_ids, producer, receive, send, supervisor_ids, values
from harness.node import BINARY
from harness.polling import poll

PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
# The child has a copy of the supervisor's input until its own input ends.
FORK = "os.fork() or (os.read(0, 1), os._exit(0))"


def runner(*statements: str) -> subprocess.Popen[str]:
    """A process that has started a cluster and run the statements."""
    program = "\n".join(["import dohle, os", "cluster = dohle.Cluster(2)", *statements, "print('done', flush=True)", "os.read(0, 1)"])
    process = subprocess.Popen([sys.executable, "-c", program], process_group=0, **PIPES)
    assert process.stdout.readline() == "done\n"
    return process


@pytest.mark.parametrize(("statement", "kill"), [("", os.kill), (FORK, os.kill), ("", os.killpg)], ids=["alone", "forked", "group"])
def test_a_killed_runner_leaves_nothing(temporary: Path, statement: str, kill: Callable[[int, int], None]) -> None:
    with runner(statement) as process:
        assert len(leftovers(temporary)) == 4
        kill(process.pid, signal.SIGKILL)
        poll("nothing is left", lambda: not leftovers(temporary), 30)


def test_stop_returns_while_a_forked_child_holds_the_pipe(temporary: Path) -> None:
    with runner(FORK, "cluster.stop()"):
        assert not leftovers(temporary)


def test_the_next_cluster_removes_the_directory_of_one_that_was_killed_whole(temporary: Path) -> None:
    killed = Cluster()
    [directory] = temporary.iterdir()
    for pid in [*node_ids(temporary), *supervisor_ids(temporary)]:
        os.kill(pid, signal.SIGKILL)
    with pytest.raises(DohleError, match="has stopped"):
        killed.log()
    assert directory.exists()
    with Cluster():
        poll("it is removed", lambda: not directory.exists(), 30)


def test_a_node_that_dies_by_itself_fails_the_test(temporary: Path) -> None:
    with pytest.raises(DohleError, match="node 1 has exited"), Cluster() as cluster:
        os.kill(node_ids(temporary).pop(), signal.SIGKILL)
        poll("it is noticed", cluster.check, 30)


def test_the_cluster_outlives_the_thread_that_started_it() -> None:
    with ThreadPoolExecutor() as threads:
        started = threads.submit(Cluster)
    with started.result() as cluster:
        # Longer than the supervisor takes to notice the end of its parent.
        cluster.delay("Produce", 0.3)
        assert send(producer(cluster), "orders", b"a") == []


def test_a_consumer_that_is_left_open_does_not_hold_up_the_next_test() -> None:
    settings = {"group.id": "shop", "auto.offset.reset": "earliest", "session.timeout.ms": 300_000, "enable.auto.commit": False}
    left_open = []
    for value in (b"first", b"second"):
        with Cluster() as cluster:
            send(producer(cluster), "orders", value)
            left_open.append(Consumer({"bootstrap.servers": cluster.bootstrap_servers, **settings}))
            left_open[-1].subscribe(["orders"])
            assert receive(left_open[-1]).value() == value


def test_no_address_depends_on_how_localhost_resolves(three: Cluster) -> None:
    errors = []
    sender = Producer({"bootstrap.servers": three.bootstrap_servers, "error_cb": errors.append})
    for partition in range(3):
        send(sender, "orders", b"a", partition=partition)
    assert {broker.host for broker in sender.list_topics().brokers.values()} == {"127.0.0.1"} and not errors
    assert f"{three.bootstrap_servers} {three.schema_registry_urls}".count("127.0.0.1:") == 6


def test_the_port_of_a_killed_node_stays_reserved(cluster: Cluster) -> None:
    cluster.kill(1)
    address = ("127.0.0.1", int(cluster.bootstrap_servers.split(":")[1]))
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(address)
    with socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind(address)


def use_a_cluster(number: int, restarts: bool) -> None:
    with Cluster(3 if number % 10 == 0 else 1) as cluster:
        cluster.create_topic("orders")
        assert send(producer(cluster), "orders", b"%d" % number) == []
        if restarts:
            cluster.restart(1, timeout=120)
        assert values(cluster, "orders") == [b"%d" % number]


@pytest.mark.parametrize(("at_once", "rounds"), [(8, 1), pytest.param(50, 3, marks=pytest.mark.long)])
def test_clusters_start_at_once_while_nodes_restart(at_once: int, rounds: int) -> None:
    with ThreadPoolExecutor(at_once) as threads:
        list(threads.map(lambda number: use_a_cluster(number, restarts=True), range(at_once * rounds)))


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_a_thousand_starts_leak_nothing(temporary: Path) -> None:
    use_a_cluster(0, restarts=False)
    descriptors = len(os.listdir("/proc/self/fd"))
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda number: use_a_cluster(number, restarts=False), range(1000)))
    assert not leftovers(temporary) and len(os.listdir("/proc/self/fd")) <= descriptors


@pytest.mark.parametrize(("command", "status"), [(["sh", "-c", "exit 7"], 7), (["sh", "-c", "kill -9 $$"], 137), (["./missing"], 127)])
def test_the_status_of_a_command_is_passed_on(command: list[str], status: int) -> None:
    assert subprocess.run([BINARY, "test-cluster", "--", *command], check=False).returncode == status


def test_a_command_gets_sigterm_and_keeps_its_cluster_until_it_exits() -> None:
    script = "trap '\"$DOHLE_BINARY\" topics --list && exit 5' TERM; echo ready; read -r line"
    with subprocess.Popen([BINARY, "test-cluster", "--", "sh", "-c", script], **PIPES) as process:
        assert process.stdout.readline() == "ready\n"
        process.terminate()
        assert process.wait() == 5


def test_the_variables_of_production_lead_nowhere(tmp_path: Path) -> None:
    (tmp_path / "topics.yaml").write_text("topics:\n  orders:\n    partitions: 1\n")
    script = """test "$KAFKA_BOOTSTRAP_SERVERS" = "$SPRING_KAFKA_BOOTSTRAP_SERVERS" && "$DOHLE_BINARY" topics --list --exclude-internal &&
        kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -L >/dev/null && curl -sS -m 30 "$SCHEMA_REGISTRY_URL/subjects" """
    with socket.create_server(("127.0.0.1", 0)) as production:
        address = f"127.0.0.1:{production.getsockname()[1]}"
        variables = {name: os.environ[name] for name in ("PATH", "TMPDIR", "DOHLE_BINARY")} | {"HOME": str(tmp_path)}
        variables |= dict.fromkeys(["KAFKA_BOOTSTRAP_SERVERS", "KAFKA_ZOOKEEPER_CONNECT", "DOHLE_BOOTSTRAP_SERVER"], address)
        variables |= dict.fromkeys(["http_proxy", "HTTPS_PROXY", "ALL_PROXY", "SCHEMA_REGISTRY_URL"], f"http://{address}")
        variables |= {"KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://{address}", "DOHLE_PROFILE": "production", "DOHLE_SASL_USERNAME": "a"}
        trace = ["strace", "-f", "--seccomp-bpf", "-o", "trace", "-e", "trace=bind,connect"]
        command = [*trace, BINARY, "test-cluster", "--nodes=2", "--apply=topics.yaml", "--", "sh", "-c", script]
        assert subprocess.check_output(command, env=variables, text=True).split() == ["orders", "[]"]
        assert not select.select([production], [], [], 0)[0]
    assert set(re.findall(r'inet_(?:addr|pton)\([^"]*"([^"]+)"', (tmp_path / "trace").read_text())) == {"127.0.0.1"}


def test_nothing_blocks_while_nobody_reads_the_output() -> None:
    with subprocess.Popen([BINARY, "test-cluster"], stderr=subprocess.PIPE, env=os.environ | {"DOHLE_LOG": "trace"}, **PIPES) as process:
        process.stdin.write('{"command": "log"}\n{"command": "leader", "topic": "t"}\n' * 200)
        process.stdin.close()
        assert process.wait(120) == 0


def test_a_bad_request_gets_an_error_and_the_cluster_goes_on(temporary: Path) -> None:
    with subprocess.Popen([BINARY, "test-cluster"], **PIPES) as process:
        assert "result" in json.loads(process.stdout.readline())
        for line, number, reason in [
            ("[" * 10_000, None, "a JSON object on one line"),
            ('{"id": 1, "command": "explode"}', 1, "wait_for_group"),
            ('{"id": 2, "command": "kill", "node": 1, "nod": 1}', 2, "unknown field `nod`"),
            ('{"id": 3, "command": "fault_hits", "fault": 9}', 3, "there is no fault 9"),
            ('{"id": 5, "command": "add_fault", "action": "delay", "api": "Fetch", "delay_ms": -1}', 5, "delay_ms is -1, but must be"),
            ('{"id": 6, "command": "add_fault", "action": "error", "api": "Fetch", "error": 19}', 6, '"NOT_ENOUGH_REPLICAS" is not an'),
            ('{"id": 7, "command": "add_fault", "action": "error", "api": "Fetch", "error": -185}', 7, "error -185 is no code"),
        ]:
            print(line, file=process.stdin, flush=True)
            response = json.loads(process.stdout.readline())
            assert response["id"] == number and reason in response["error"]
        print('{"id": 4, "command": "stop"}', file=process.stdin, flush=True)
        assert json.loads(process.stdout.readline()) == {"id": 4, "result": None}
        assert not node_ids(temporary) and not list(temporary.iterdir())
