"""Clients for a cluster of `dohle test-cluster`, and a search for what such a cluster has left behind."""

import contextlib
import pathlib
import time
from collections.abc import Iterator

from confluent_kafka import Consumer, Message, Producer
from dohle import Cluster

TIMEOUT_S = 60
QUICK_RETRIES = {"reconnect.backoff.ms": 10, "retry.backoff.ms": 10}


def _settings(cluster: Cluster, settings: dict[str, object]) -> dict[str, object]:
    return {"bootstrap.servers": cluster.bootstrap_servers, **QUICK_RETRIES, **{key.replace("_", "."): it for key, it in settings.items()}}


def producer(cluster: Cluster, **settings: object) -> Producer:
    return Producer(_settings(cluster, settings))


@contextlib.contextmanager
def consumer(cluster: Cluster, *topics: str, **settings: object) -> Iterator[Consumer]:
    defaults = {"group_id": "shop", "auto_offset_reset": "earliest", "enable_auto_commit": False, "fetch_wait_max_ms": 50}
    with contextlib.closing(Consumer(_settings(cluster, defaults | settings))) as made:
        if topics:
            made.subscribe(list(topics))
        yield made


def send(sender: Producer, topic: str, *values: bytes | None, **fields: object) -> list[str]:
    """Returns the names of the errors."""
    errors = []
    for value in values:
        sender.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **fields)
    assert sender.flush(TIMEOUT_S) == 0
    return [error.name() for error in errors if error]


def receive(receiver: Consumer) -> Message:
    deadline = time.monotonic() + TIMEOUT_S
    while (message := receiver.poll(1)) is None:
        assert time.monotonic() < deadline, "no record has arrived"
    return message


def values(cluster: Cluster, topic: str) -> list[bytes | None]:
    return [record.value for record in cluster.records(topic)]


def _processes(part: str, *needles: str) -> set[int]:
    found = set()
    for path in pathlib.Path("/proc").glob(f"[0-9]*/{part}"):
        with contextlib.suppress(OSError):
            content = path.read_bytes()
            if all(needle.encode() in content for needle in needles):
                found.add(int(path.parent.name))
    return found


def node_ids(temporary: pathlib.Path) -> set[int]:
    """The process ids of the nodes whose TMPDIR was `temporary`."""
    return _processes("cmdline", "\0test-node\0", f"{temporary}/")


def supervisor_ids(temporary: pathlib.Path) -> set[int]:
    def is_there(pid: int) -> bool:
        with contextlib.suppress(OSError):
            return pathlib.Path(f"/proc/{pid}/cwd").readlink().is_relative_to(temporary.parent)
        return False

    return set(filter(is_there, _processes("cmdline", "\0test-cluster\0")))


def leftovers(temporary: pathlib.Path) -> list[object]:
    """Directories and processes. The supervisors must have been started below the parent of `temporary`."""
    return [*temporary.glob("dohle-test-cluster-*"), *node_ids(temporary), *supervisor_ids(temporary)]
