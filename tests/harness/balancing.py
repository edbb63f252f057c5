"""Observes and instructs the balancer of a cluster."""

import collections
import json
import pathlib
from typing import Any

from harness.cluster import DohleCluster, Member
from harness.node import dohle


def tool(cluster: DohleCluster, *words: object, status: int = 0) -> str:
    """Runs `dohle cluster`, and returns what it prints."""
    done = dohle("cluster", *map(str, words), "--bootstrap-server", cluster.running[0].address, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return str(done.stdout + done.stderr)


def configure(cluster: DohleCluster, settings: str, broker: int | None = None) -> None:
    entity = ("--entity-default",) if broker is None else ("--entity-name", str(broker))
    dohle(
        "configs",
        "--bootstrap-server",
        cluster.running[0].address,
        "--alter",
        "--entity-type",
        "brokers",
        *entity,
        "--add-config",
        settings,
    )


def state(cluster: DohleCluster) -> dict[str, Any]:
    """The balancer's part of `dohle status`."""

    def ask() -> object:
        shown = dohle("status", "--bootstrap-server", cluster.running[0].address, "--format", "json", check=False).stdout
        return shown and json.loads(shown)["balancer"]

    return dict(cluster.wait("status shows the balancer", ask))


def counts(cluster: DohleCluster, *topics: str) -> collections.Counter[int]:
    """The number of replicas, by broker."""
    return collections.Counter(broker for topic in topics for at in cluster.partitions(topic).values() for broker in at.replicas)


def with_own_disk(member: Member, path: pathlib.Path, megabytes: int) -> None:
    """Mounts a tmpfs that only this process sees, and that ends with it. Needs root."""
    path.mkdir(exist_ok=True)
    member.wrapper += ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o size={megabytes}m tmpfs "$0" && exec "$@"', path]


def inside(member: Member, path: pathlib.Path) -> pathlib.Path:
    """The path as the running process sees it."""
    return pathlib.Path(f"/proc/{member.pid}/root{path}")
