"""The fixture `dohle`. `@pytest.mark.dohle(nodes=3)` passes arguments to its `Cluster`."""

import contextlib
from collections.abc import Generator, Iterator

import pytest

from . import Cluster, DohleError

_CLUSTER = pytest.StashKey[Cluster]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "dohle(nodes=1, apply=None, settings=None): the cluster of the fixture dohle")


@pytest.fixture
def dohle(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new cluster for this test."""
    marker = request.node.get_closest_marker("dohle")
    cluster = Cluster(*marker.args, **marker.kwargs) if marker else Cluster()
    request.node.stash[_CLUSTER] = cluster
    yield cluster
    cluster.stop()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Fails a test whose fault has never fired, and shows the nodes' log below any failure."""
    try:
        yield
        if _CLUSTER in item.stash:
            item.stash[_CLUSTER].check()
    except (Exception, pytest.fail.Exception):
        if _CLUSTER in item.stash:
            with contextlib.suppress(DohleError):
                item.add_report_section("call", "dohle log", item.stash[_CLUSTER].log())
        raise
