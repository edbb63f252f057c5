"""A node that is told to join a cluster never forms one of its own."""

from collections.abc import Callable
from pathlib import Path

from harness.load import eventually
from harness.node import BINARY, dohle
from harness.ports import free_port, free_ports
from harness.program import Program

Own = Callable[[Program], Program]


def started(own: Own, folder: Path, *arguments: str) -> Program:
    node = own(Program(folder, [BINARY, "start", *arguments]))
    node.start()
    eventually(lambda: "is ready" in node.said())
    return node


def cluster_id(folder: Path) -> str:
    lines = (folder / "dohle-data" / "meta.properties").read_text().splitlines()
    return next(line for line in lines if line.startswith("cluster.id="))


def sets(*settings: str) -> list[str]:
    return [word for setting in settings for word in ("--set", setting)]


def test_a_token_joins_from_the_same_port_on_another_address(tmp_path: Path, own: Own) -> None:
    port, first, second = free_ports(2), tmp_path / "first", tmp_path / "second"
    started(own, first, "--secure", "--listen", f"127.0.0.1:{port}")
    token = first / "dohle-data" / "security" / "join.token"
    started(own, second, "--listen", f"127.0.0.2:{port}", "--join", str(token), "--set", "node.id=2")
    assert cluster_id(second) == cluster_id(first)


def test_one_bootstrap_server_with_the_same_port_is_joined(tmp_path: Path, own: Own) -> None:
    port = free_ports(2)
    for number in (1, 2):
        settings = sets(
            f"node.id={number}",
            f"listeners=PLAINTEXT://127.0.0.{number}:{port},CONTROLLER://127.0.0.{number}:{port + 1}",
            f"controller.quorum.bootstrap.servers=127.0.0.1:{port + 1}",
            "controller.quorum.auto.join.enable=true",
        )
        started(own, tmp_path / str(number), *settings)
    assert cluster_id(tmp_path / "2") == cluster_id(tmp_path / "1")


def test_a_controller_without_a_listener_cannot_join_and_keeps_a_cluster_that_it_has(tmp_path: Path, own: Own) -> None:
    listen = ("--listen", f"127.0.0.1:{free_port()}")
    join = sets(f"controller.quorum.bootstrap.servers=127.0.0.1:{free_port()}")
    refused = dohle("start", "--data-dir", str(tmp_path / "dohle-data"), *listen, *join, check=False)
    assert refused.returncode == 1 and "Set process.roles=broker" in refused.stderr, refused.stderr

    started(own, tmp_path, *listen).kill()
    formed = cluster_id(tmp_path)
    again = started(own, tmp_path / "again", "--data-dir", str(tmp_path / "dohle-data"), *listen, *join)
    assert "does not join" in again.said() and cluster_id(tmp_path) == formed


def test_a_file_that_names_itself_still_starts_with_another_listener(tmp_path: Path, own: Own) -> None:
    port, file = free_ports(2), tmp_path / "server.properties"
    file.write_text(f"listeners=PLAINTEXT://:{port},CONTROLLER://:{port + 1}\ncontroller.quorum.bootstrap.servers=localhost:{port + 1}\n")
    node = started(own, tmp_path, str(file), "--listen", f"127.0.0.1:{free_port()}")
    assert "does not join" not in node.said()
