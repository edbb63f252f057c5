"""Agents between their sources and destinations."""

import contextlib
import functools
from collections.abc import Callable, Iterator

import pytest
from kazoo.client import KazooClient

from harness.agent import Agent
from harness.keeper import WAIT_S, Ensemble
from harness.polling import poll
from harness.scripted_hbase import ScriptedHBase
from harness.sink_driver import Drive, SinkDriver


@pytest.fixture
def make_agent(tmp_path):
    """Makes agents; whatever still runs at the end of the test is killed."""
    made = []

    def make(*lines, name="agent", kind=Agent, environment=None):
        made.append(kind(tmp_path / name, *lines, environment=environment))
        return made[-1]

    yield make
    for agent in made:
        agent.kill()


@pytest.fixture
def soon():
    """Waits until something is so. Whoever looks too often keeps a server from its work."""

    def soon(is_so, limit_s, agent):
        poll("the expected state", is_so, limit_s, explain=agent.log, pause_s=0.5)

    return soon


@pytest.fixture
def drive(make_agent: Callable[..., Agent]) -> Drive:
    """Starts an agent with the given sink."""
    return functools.partial(SinkDriver, make_agent)


@pytest.fixture(scope="module")
def zookeeper(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[KazooClient, str]]:
    """A client of a running keeper, and its address."""
    ensemble = Ensemble(tmp_path_factory.mktemp("keeper"))
    client = KazooClient(ensemble.hosts, timeout=WAIT_S)
    try:
        ensemble.start()
        client.start(WAIT_S)
        yield client, ensemble.hosts
    finally:
        client.stop()
        client.close()
        ensemble.kill()


@pytest.fixture
def hbase(zookeeper: tuple[KazooClient, str]) -> Iterator[ScriptedHBase]:
    with contextlib.closing(ScriptedHBase(*zookeeper)) as scripted:
        yield scripted
