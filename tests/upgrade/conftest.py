"""A cluster that starts on the binary of an earlier release."""

import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

import pytest

from harness.cluster import DohleCluster
from harness.ledger import end_all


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
def is_before_0_3(released: str) -> bool:
    """Such a release forms its clusters below `dohle.metadata=3`. Both print 0.1.0 as their version."""
    return subprocess.check_output([released, "--version"], text=True).split()[1] == "0.1.0"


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
