"""Agents between their sources and destinations."""

import pytest

from harness.agent import Agent
from harness.polling import poll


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
