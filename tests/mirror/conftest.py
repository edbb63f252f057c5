"""A source, a destination, and a mirror between them that is not created yet."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.mirror import NODE, Mirror
from harness.node import Node


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Node]]:
    """Starts single nodes, and kills them at the end of the test."""
    nodes: list[Node] = []

    def start(name: str, **settings: object) -> Node:
        nodes.append(Node(tmp_path / name, **NODE, **settings))
        return nodes[-1].start()

    yield start
    for node in nodes:
        node.kill()


@pytest.fixture
def source(start: Callable[..., Node]) -> Node:
    return start("source")


@pytest.fixture
def target(start: Callable[..., Node]) -> Node:
    return start("target", transaction_abort_timed_out_transaction_cleanup_interval_ms=100)


@pytest.fixture
def mirror(source: Node, target: Node) -> Mirror:
    return Mirror(source.address, target.address)
