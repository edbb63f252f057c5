"""One MinIO for the tests of a process. Each test has its own proxy and its own prefix."""

import pathlib
import uuid
from collections.abc import Iterator

import pytest

from harness.store import Store
from harness.store_proxy import StoreProxy, running_store


@pytest.fixture(scope="session")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    with running_store(tmp_path_factory.mktemp("store")) as running:
        yield running


@pytest.fixture
def proxy(store: Store) -> Iterator[StoreProxy]:
    own = StoreProxy(store)
    yield own
    own.stop()


@pytest.fixture
def prefix() -> str:
    return uuid.uuid4().hex[:12]


@pytest.fixture
def directory(tmp_path: pathlib.Path) -> pathlib.Path:
    (tmp_path / "store").mkdir()
    return tmp_path / "store"
