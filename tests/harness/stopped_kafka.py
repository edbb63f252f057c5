"""The files of stopped one-node Kafka clusters, with what a client saw of them, so that tests need no JVM.

`PYTHONPATH=tests DOHLE_BINARY=... python -m harness.stopped_kafka` writes them anew with the real Kafka.
"""

import ast
import re
import tarfile
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.cluster_view import view
from harness.migration import Migration

FOLDER = Path(__file__).resolve().parents[1] / "migration/stopped"
KRAFT, ZOOKEEPER = "4.4.0", "2.8.2"
OPTIONS = {KRAFT: ("scram", "consumer-protocol"), "4.3.1": ("scram", "consumer-protocol"), ZOOKEEPER: ("scram", "old-formats")}


def unpack(cluster: Migration) -> dict[str, Any]:
    """Returns what Kafka showed before it stopped."""
    with tarfile.open(FOLDER / f"kafka-{cluster.version}.tar.xz") as archive:
        for member in archive:
            path = cluster.folder / member.name
            (path if member.isdir() else path.parent).mkdir(parents=True, exist_ok=True)
            if member.isfile():
                path.write_bytes(archive.extractfile(member).read())
    config = cluster.home() / "server.properties"
    places = {"HOME": cluster.home(), "CLIENTS": cluster.port, "CONTROLLER": cluster.port + 101, "ZOOKEEPER": cluster.zookeeper_port}
    config.write_text(config.read_text().format(**places))
    return ast.literal_eval((cluster.folder / "view").read_text()) | {"brokers": [(1, "127.0.0.1", cluster.port)]}


def stopped(make: Callable[..., Migration], version: str = KRAFT) -> tuple[Migration, dict[str, Any]]:
    cluster = make(version, zookeeper=version == ZOOKEEPER)
    return cluster, unpack(cluster)


def source(cluster: Migration) -> tuple[str, ...]:
    return ("--zookeeper-data", "../zookeeper") if cluster.zookeeper_port else ()


def configure(cluster: Migration, *lines: str) -> None:
    with (cluster.home() / "server.properties").open("a") as config:
        config.writelines(f"{line}\n" for line in lines)


def assert_serves(cluster: Migration, expected: dict[str, Any]) -> None:
    cluster.start_dohle()
    found = view(cluster.address)
    for configs in expected["configs"].values():
        configs.pop("message.format.version", None)
    for part, value in expected.items():
        assert found[part] == value, part


def anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def write(version: str, folder: Path) -> None:
    cluster = Migration(folder, version, zookeeper=version == ZOOKEEPER, settings={"offsets.retention.minutes": "52560000"})
    try:
        cluster.create().populate(*OPTIONS[version])
        (folder / "view").write_text(repr(view(cluster.address)))
        cluster.kafka("down")
    finally:
        cluster.kill()
    config = cluster.home() / "server.properties"
    text = config.read_text().replace(str(cluster.home()), "{HOME}")
    for name, port in {"CLIENTS": cluster.port, "CONTROLLER": cluster.port + 101, "ZOOKEEPER": cluster.zookeeper_port}.items():
        text = re.sub(rf":{port}\b", f":{{{name}}}", text)
    config.write_text(text)
    (cluster.home() / "log").unlink()
    with tarfile.open(FOLDER / f"kafka-{version}.tar.xz", "w:xz") as archive:
        for name in ("view", "node1", "zookeeper"):
            if (folder / name).exists():
                archive.add(folder / name, name, filter=anonymous)


if __name__ == "__main__":
    for release in OPTIONS:
        with tempfile.TemporaryDirectory() as temporary:
            write(release, Path(temporary))
