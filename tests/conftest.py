"""Fixtures of all tests with real clients."""

import itertools
import os
import sys
import pathlib
import uuid

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).parent))

from harness.kafka import Kafka  # noqa: E402
from harness.kdc import Kdc  # noqa: E402
from harness.server import make_ours  # noqa: E402

# Cheap JVM options and the resident JVM for Apache's tools. The benchmarks set another profile.
os.environ.setdefault("DOHLE_JVM_PROFILE", "test")

_numbers = itertools.count(1)
LOG_TAIL = 6000


@pytest.fixture(scope="session", autouse=True)
def shared_state_home(tmp_path_factory):
    """Servers remember their data directories there, by port."""
    os.environ["XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))


@pytest.fixture(autouse=True)
def own_state_home(monkeypatch):
    """Tests use the same ports in their own namespaces."""
    monkeypatch.setenv("XDG_STATE_HOME", f"{os.environ['XDG_STATE_HOME']}/{uuid.uuid4()}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """What a test's own nodes said stands below its failure: most cannot be had a second time."""
    report = yield
    folder = item.funcargs.get("tmp_path") if report.failed else None
    for path in sorted(folder.rglob("log")) if folder else []:
        if path.is_file():
            report.sections.append((f"end of {path.relative_to(folder)}", path.read_text(errors="replace")[-LOG_TAIL:]))
    return report


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A node (or a cluster) that the tests of a file share and none of them stops."""
    shared = make_ours(tmp_path_factory.mktemp("node")).start()
    yield shared
    shared.kill()


@pytest.fixture
def make_node(tmp_path):
    """Makes nodes of a test's own; whatever still runs at its end is killed."""
    made = []

    def make(name="node", **settings):
        made.append(make_ours(tmp_path / name, **settings))
        return made[-1]

    yield make
    for own in made:
        own.kill()


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    """A real Apache Kafka."""
    real = Kafka(tmp_path_factory.mktemp("kafka")).start()
    yield real
    real.kill()


@pytest.fixture
def kdc(tmp_path, monkeypatch):
    """A Kerberos realm of the test's own, which the processes that it starts use."""
    with Kdc(tmp_path / "kdc") as realm:
        for name, value in realm.environment.items():
            monkeypatch.setenv(name, value)
        yield realm


@pytest.fixture
def topic(request):
    """A topic name nobody else uses."""
    name = "".join(letter if letter.isalnum() else "-" for letter in request.node.name)
    return f"{name[:100]}-{next(_numbers)}"
