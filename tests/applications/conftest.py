"""The server under test, and the processes of applications."""

import pathlib
from collections.abc import Iterator

import pytest

pytest.register_assert_rewrite("topics")

from harness.node import Node
from harness.server import make_server
from jvm import Application, Launch


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A server with default settings, which the tests share and none of them stops."""
    shared = make_server(tmp_path_factory.mktemp("server")).start()
    yield shared
    shared.kill()


@pytest.fixture
def launch(tmp_path: pathlib.Path) -> Iterator[Launch]:
    """Starts an application in a folder of the given name. Whatever still runs at the end of the test is killed."""
    started: list[Application] = []

    def start(name: str, release: str, main: str, *arguments: object) -> Application:
        started.append(Application(tmp_path / name, release, main, *arguments))
        return started[-1].start()

    yield start
    for application in started:
        application.kill()
