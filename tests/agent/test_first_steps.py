"""What tutorials begin with: `flume-ng avro-client`, the host interceptor, and a copy from one topic to another."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.agent import Agent, expect_check, pipeline
from harness.node import BINARY, Node, dohle
from harness.polling import poll
from harness.ports import free_port

WAIT_S = 180


def file_roll(folder: Path) -> dict[str, object]:
    return {"type": "file_roll", "sink.directory": folder, "sink.rollInterval": 0, "sink.serializer": "header_and_text"}


def lines_in(folder: Path) -> list[bytes]:
    return b"".join(path.read_bytes() for path in folder.glob("*")).splitlines()


def test_avro_client_sends_a_file_a_directory_and_its_input(make_agent: Callable[..., Agent], tmp_path: Path) -> None:
    port, closed = free_port(), free_port()
    source = {"type": "avro", "bind": "127.0.0.1", "port": port}
    agent = make_agent(*pipeline(source, {"type": "memory"}, file_roll(tmp_path / "out"))).start()
    agent.connect(port).close()
    (tmp_path / "spool").mkdir()
    files = {
        "lines": b"1\n2\r\n3\n4\n5\ncaf\xe9\n\nlast",
        "headers": b"app = shop\n",
        "rpc": b"hosts = h1 h2\nhosts.h1 = 127.0.0.1:%d\nhosts.h2 = 127.0.0.1:%d\n" % (closed, port),
        "spool/a": b"spooled\n",
    }
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)

    def client(options: str, status: int = 0) -> bytes:
        command = [BINARY, "flume-ng", "avro-client", *options.split()]
        done = subprocess.run(command, input=b"piped\n", cwd=tmp_path, capture_output=True, check=False, timeout=WAIT_S)
        assert done.returncode == status, done.stderr
        return done.stderr

    client(f"--conf conf -H 127.0.0.1 -p {port} -F lines -Dflume.root.logger=INFO,console")
    client("--rpcProps rpc -R headers")
    for _ in range(2):
        client(f"-H 127.0.0.1 -p {port} --dirname spool")
    assert b"after 0 lines" in client(f"-H 127.0.0.1 -p {closed} -F lines", 1)
    assert b"missing: No such file" in client(f"-H 127.0.0.1 -p {port} -F missing", 1)
    assert agent.stop() == 0
    expected = [b"{} " + line for line in files["lines"].splitlines()] + [b"{app=shop} piped", b"{} spooled"]
    assert lines_in(tmp_path / "out") == expected
    assert os.listdir(tmp_path / "spool") == ["a.COMPLETED"]


class AgentOnWeb1(Agent):
    """Its machine is called web1, and has the file `hosts` of the agent's folder as /etc/hosts."""

    def command(self, config: Path) -> list[str | Path]:
        script = 'echo web1 >/proc/sys/kernel/hostname; mount --bind hosts /etc/hosts; exec "$@"'
        return ["unshare", "--uts", "--mount", "sh", "-ec", script, "sh", *super().command(config)]


@pytest.mark.skipif(os.geteuid() != 0, reason="a host name of its own needs root")
@pytest.mark.parametrize(
    ("hosts", "full_name", "address"),
    [
        ("::1 web1\n127.0.1.1 web1.seoul.example web1\n", "web1.seoul.example", "127.0.1.1"),
        ("127.0.0.1 localhost web1\n", "web1", "127.0.0.1"),
    ],
    ids=["domain", "localhost"],
)
def test_headers_and_paths_name_the_machine(
    make_agent: Callable[..., Agent], tmp_path: Path, hosts: str, full_name: str, address: str
) -> None:
    source = {"type": "seq", "totalEvents": 1, "interceptors": "a b", "interceptors.a.type": "host", "interceptors.a.useIP": "false"}
    source |= {"interceptors.b.type": "host", "interceptors.b.hostHeader": "ip"}
    sink = {"type": "hdfs", "hdfs.path": f"file://{tmp_path}/%{{host}} %{{ip}} %[FQDN] %[localhost] %[IP]", "hdfs.rollInterval": 1}
    agent = make_agent(*pipeline(source, {"type": "memory"}, sink), kind=AgentOnWeb1)
    agent.folder.mkdir()
    (agent.folder / "hosts").write_text(hosts)
    agent.start()
    [folder] = poll("the event is written", lambda: list(tmp_path.glob("* *")), WAIT_S, explain=agent.log, process=agent.process)
    assert folder.name.split() == [full_name, address, full_name, "web1", address]


@pytest.mark.parametrize("spelling", ["127.0.0.1", "[::ffff:127.0.0.1]"], ids=["same", "other"])
def test_the_check_and_the_log_name_a_loop(node: Node, topic: str, make_agent: Callable[..., Agent], spelling: str) -> None:
    """With another spelling of the address, only the cluster's id shows that the records return."""
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", topic)
    source = {"type": "kafka", "kafka.bootstrap.servers": node.address, "kafka.topics": topic, "kafka.consumer.group.id": topic}
    sink = {"type": "kafka", "kafka.bootstrap.servers": f"{spelling}:{node.port}", "kafka.topic": topic}
    cure = "give the sink a topic that the source does not read"
    expect_check(0, cure, sink, source=source)
    agent = make_agent(*pipeline(source, {"type": "memory"}, sink)).start()
    poll("the log names the loop", lambda: cure in agent.log(), WAIT_S, explain=agent.log)


def test_a_copy_between_two_clusters_is_no_loop(node: Node, topic: str, make_node: Callable[..., Node], tmp_path: Path) -> None:
    source = {"type": "kafka", "kafka.bootstrap.servers": node.address, "kafka.topics": topic}
    sink = {"type": "kafka", "kafka.bootstrap.servers": make_node().start().address, "kafka.topic": topic}
    config = tmp_path / "flume.conf"
    config.write_text("".join(f"a1.{line}\n" for line in pipeline(source, {"type": "memory"}, sink)))
    command = [BINARY, "agent", "check", "--connect", config]
    done = subprocess.run(command, env={"HOME": str(tmp_path)}, capture_output=True, text=True, check=False, timeout=WAIT_S)
    assert done.returncode == 0 and "will loop" not in done.stdout, done.stdout + done.stderr
