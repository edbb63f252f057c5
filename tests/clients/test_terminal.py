"""What the tools do on a terminal: names stay text, and deleting records needs its own confirmation."""

import os
import pathlib
import pty
import subprocess
from collections.abc import Iterator

import pytest

from harness.node import BINARY, Node, dohle

NAME = "g\x1b[2J\u009bx"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[str]]:
    """The flags that lead to a node with two records in the topic t."""
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    folder = tmp_path_factory.mktemp("terminal")
    node = Node(folder, authorizer_class_name=authorizer, super_users="User:ANONYMOUS", offsets_topic_num_partitions=1).start()
    flags = ["--bootstrap-server", node.address]
    dohle("console-producer", *flags, "--topic", "t", stdin="a\nb\n")
    yield flags
    node.kill()


def on_terminal(*arguments: str, typed: str = "") -> str:
    """All that the tool writes to a terminal."""
    ours, theirs = pty.openpty()
    with subprocess.Popen([BINARY, *arguments], stdin=theirs, stdout=theirs, stderr=theirs, env={**os.environ, "NO_COLOR": "1"}):
        os.close(theirs)
        os.write(ours, typed.encode())
        shown = b""
        try:
            while chunk := os.read(ours, 65536):
                shown += chunk
        except OSError:
            # Linux reports the end of a terminal as an error.
            pass
    os.close(ours)
    return shown.decode()


def test_names_that_clients_choose_are_escaped_on_a_terminal_only(server: list[str]) -> None:
    for command in [
        ["consumer-groups", "--reset-offsets", "--group", NAME, "--topic", "t", "--to-earliest", "--execute"],
        ["consumer-groups", "--list"],
        ["consumer-groups", "--describe", "--all-groups"],
        ["acls", "--add", "--allow-principal", f"User:{NAME}", "--operation", "Read", "--group", NAME],
        ["acls", "--list"],
        ["configs", "--alter", "--user", NAME, "--add-config", "SCRAM-SHA-256=[password=p]"],
        ["configs", "--describe", "--entity-type", "users"],
    ]:
        shown = on_terminal(*command, *server)
        assert "[2J" in shown and "\x1b" not in shown and "\u009b" not in shown, (command, shown)
    dohle("acls", "--add", "--allow-principal", "User:a\nforged", "--operation", "Read", "--group", "b\nforged", *server)
    assert "\nforged" not in on_terminal("acls", "--list", *server)
    assert dohle("consumer-groups", "--list", *server).stdout == f"{NAME}\n"


def test_apply_asks_a_second_time_before_it_deletes_records(server: list[str], tmp_path: pathlib.Path) -> None:
    file = tmp_path / "cluster.yaml"
    file.write_text("topics:\n  t:\n    configs: {cleanup.policy: compact}\n")
    assert "Nothing was changed." in on_terminal("apply", str(file), *server, typed="y\ny\n")
    shown = on_terminal("apply", str(file), *server, typed="y\ndelete\n")
    assert "up to 2 records" in shown and "Done: alter" in shown, shown
