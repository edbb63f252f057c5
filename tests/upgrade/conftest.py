"""A cluster that starts on the binary of an earlier release."""

import functools
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

import pytest

from harness.cluster import DohleCluster
from harness.ledger import end_all


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.removesuffix("-dev").split(".")))


@functools.cache
def _release_of(binary: str) -> tuple[int, ...]:
    version = subprocess.check_output([binary, "--version"], text=True).split()[1]
    # 0.2.0 prints 0.1.0 as its version, but has the command `status`.
    if version == "0.1.0" and subprocess.run([binary, "status", "--help"], capture_output=True, check=False).returncode == 0:
        version = "0.2.0"
    return _numbers(version)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselects the tests whose mark `since` or `before` excludes the release."""
    binary = shutil.which(os.environ.get("DOHLE_RELEASED_BINARY", ""))
    if not binary:
        return

    def applies(item: pytest.Item) -> bool:
        is_too_old = any(_release_of(binary) < _numbers(*mark.args) for mark in item.iter_markers("since"))
        is_too_new = any(_release_of(binary) >= _numbers(*mark.args) for mark in item.iter_markers("before"))
        return not (is_too_old or is_too_new)

    config.hook.pytest_deselected(items=[item for item in items if not applies(item)])
    items[:] = filter(applies, items)


@pytest.fixture(scope="session")
def released() -> str:
    """The path of the released binary."""
    path = os.environ.get("DOHLE_RELEASED_BINARY", "")
    if not (found := shutil.which(path)):
        problem = f"is {path}, which is not an executable" if path else "is not set"
        remedy = "Run `cargo xtask test --only upgrade`, which builds the latest release and sets it."
        pytest.fail(f"DOHLE_RELEASED_BINARY {problem}. {remedy}", pytrace=False)
    return os.path.abspath(found)


@pytest.fixture(scope="session")
def released_version(released: str) -> str:
    """Such as 0.4.0."""
    return ".".join(map(str, _release_of(released)))


@pytest.fixture(scope="session")
def is_before_0_3(released: str) -> bool:
    """Such a release forms its clusters below `dohle.metadata=3`. Both print 0.1.0 as their version."""
    return _release_of(released) < (0, 3)


@pytest.fixture(scope="session")
def level_with_0_3_features(released: str) -> int:
    """The lowest `dohle.metadata` that has the features of 0.3.0, and is no downgrade for a cluster of the release."""
    return 3 if _release_of(released) < (0, 4) else 4


@pytest.fixture
def cluster(released: str, tmp_path: pathlib.Path) -> Iterator[DohleCluster]:
    """Three running nodes of the release."""
    cluster = DohleCluster(tmp_path, delegation_token_secret_key="key")
    for member in cluster.members.values():
        member.command[0] = released
    try:
        yield cluster.start()
    finally:
        end_all()
        cluster.kill()
