"""`agent check --connect` finds what would keep a sink from delivering, and writes no event."""

from collections.abc import Callable
from pathlib import Path

from harness.agent import Agent, expect_check, pipeline
from harness.node import Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.scripted_hbase import ScriptedHBase

WAIT_S = 120


def test_topics_need_their_acls_and_are_not_created(make_node: Callable[..., Node]) -> None:
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    node = make_node(authorizer_class_name=authorizer, allow_everyone_if_no_acl_found="true").start()
    server = ["--bootstrap-server", node.address]
    dohle("topics", *server, "--create", "--topic", "events")
    keys = {"kafka.bootstrap.servers": node.address, "kafka.topic": "events"}
    sink, channel = keys | {"type": "kafka"}, keys | {"type": "log"}
    expect_check(0, "channel c1: READ on topic events is allowed", sink, channel)
    for _ in range(2):
        expect_check(0, "does not exist yet", sink | {"kafka.topic": "missing"})
    dohle("acls", *server, "--add", "--topic", "events", "--allow-principal", "User:*", "--operation", "Read")
    denied = "WRITE on topic events is denied"
    poll("the ACL applies", lambda: expect_check(1, f"sink k1: {denied}", sink) or True, WAIT_S, ignoring=(AssertionError,))
    letters = {"type": "null", "deadLetters.topic": "events", "deadLetters.kafka.bootstrap.servers": node.address}
    expect_check(1, f"dead letters of sink k1: {denied}", letters)
    expect_check(1, f"channel c1: {denied}", {"type": "null"}, channel)
    dohle("acls", *server, "--add", "--group", "closed", "--allow-principal", "User:*", "--operation", "Describe")
    source, nowhere = {"type": "kafka", "kafka.bootstrap.servers": node.address, "kafka.topics": "events"}, {"type": "null"}
    expect_check(0, "source r1: READ on topic events is allowed; READ on group flume is allowed", nowhere, source=source)
    closed = {"kafka.consumer.group.id": "closed"}
    expect_check(1, "source r1: READ on group closed is denied", nowhere, source=source | closed)
    expect_check(1, "channel c1: READ on group closed is denied", nowhere, channel | closed)


def test_a_program_must_acknowledge_an_empty_batch() -> None:
    for command, status, words in [
        ('sed -u s/events":../ok":true/', 0, "acknowledges an empty batch"),
        ("cat", 1, "invalid response"),
        ("/no/such/program", 1, "cannot be started"),
    ]:
        expect_check(status, words, {"type": "exec", "command": command})


def test_hbase_needs_the_permission_to_write(hbase: ScriptedHBase) -> None:
    expect_check(0, "may write", hbase.sink)
    assert not hbase.rows
    hbase.row_error = lambda _: "AccessDeniedException: Insufficient permissions"
    expect_check(1, "Insufficient permissions", hbase.sink)


def test_another_agent_must_be_listening(make_agent: Callable[..., Agent]) -> None:
    for kind in ("avro", "http"):
        port = free_port()
        sink = {"type": kind} | ({"hostname": "127.0.0.1", "port": port} if kind == "avro" else {"endpoint": f"127.0.0.1:{port}"})
        expect_check(1, "error: sink k1", sink)
        agent = make_agent(*pipeline({"type": kind, "bind": "127.0.0.1", "port": port}, {"type": "memory"}, None), name=kind).start()
        agent.connect(port).close()
        expect_check(0, f"sink k1: 127.0.0.1:{port}", sink)
        assert agent.counted("CHANNEL.c1", "ChannelSize") == 0


def test_directories_must_take_files_and_stay_empty(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    for name, status, words in [("logs", 0, "may create files"), ("file/logs", 1, "Not a directory")]:
        expect_check(status, words, {"type": "hdfs", "hdfs.path": f"file://{tmp_path}/{name}/day=%d"})
        expect_check(status, words, {"type": "file_roll", "sink.directory": tmp_path / name})
    assert not list((tmp_path / "logs").iterdir())
