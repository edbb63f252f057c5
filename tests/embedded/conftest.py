"""These tests use the sources of the Python package. tests/packages installs the wheel, the jar and the npm package."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from dohle import Cluster

from harness.embedded import leftovers
from harness.node import BINARY, ROOT
from harness.polling import poll


@pytest.fixture(autouse=True)
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The TMPDIR of the test's clusters. Every test fails if it leaves a process or a directory."""
    folder = tmp_path / "tmp dir"
    folder.mkdir()
    monkeypatch.chdir(tmp_path)
    for name, value in {"TMPDIR": folder, "DOHLE_BINARY": BINARY, "PYTHONPATH": ROOT / "packaging/python"}.items():
        monkeypatch.setenv(name, str(value))
    yield folder
    poll("nothing is left", lambda: not leftovers(folder), 30, explain=lambda: str(leftovers(folder)))


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster() as started:
        started.create_topic("orders")
        yield started


@pytest.fixture
def three() -> Iterator[Cluster]:
    with Cluster(3) as started:
        started.create_topic("orders", 3)
        yield started
