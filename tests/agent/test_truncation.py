"""The agent and the REST proxy read the records that replace those lost in an unclean election."""

import base64
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness import rest
from harness.agent import Agent, pipeline
from harness.cluster import DohleCluster
from harness.offsets import committed_offsets

# After this time without a request, the proxy drops what it has prefetched, and seeks.
REST_IDLE_S = 5


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[DohleCluster]:
    own = DohleCluster(tmp_path, brokers=3, controllers=1, offsets_topic_num_partitions=1, group_initial_rebalance_delay_ms=0)
    try:
        yield own.start()
    finally:
        own.kill()


def write(cluster: DohleCluster, values: list[str]) -> None:
    for value in values:
        cluster.write("events", value.encode())


def delivered(agent: Agent) -> list[str]:
    """In order, without the duplicates that at-least-once delivery allows."""
    return list(dict.fromkeys(line for path in sorted(agent.folder.glob("out/*")) for line in path.read_text().splitlines()))


def test_readers_that_are_away_during_a_truncation_skip_no_record(
    cluster: DohleCluster, make_agent: Callable[..., Agent], tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    old, new = [f"old {offset}" for offset in range(10)], [f"new {offset}" for offset in range(5, 15)]
    cluster.create("events", assignment=[[2, 3]], min_insync_replicas=1, unclean_leader_election_enable="true")
    write(cluster, old[:5])
    cluster.members[3].stop()
    write(cluster, old[5:])

    agents = {}
    for name in ("source", "channel"):
        (tmp_path / name / "out").mkdir(parents=True)
        sink = {"type": "file_roll", "sink.directory": tmp_path / name / "out", "sink.rollInterval": 0}
        kafka = {
            "kafka.bootstrap.servers": cluster.address,
            "kafka.consumer.group.id": name,
            "kafka.consumer.auto.offset.reset": "earliest",
        }
        if name == "source":
            lines = pipeline({"type": "kafka", "kafka.topics": "events", **kafka}, {"type": "file"}, sink)
        else:
            lines = pipeline(None, {"type": "log", "kafka.topic": "events", "parseAsFlumeEvent": "false", **kafka}, sink)
        agents[name] = make_agent(*lines, name=name).start()
    proxy = rest.RestProcess(cluster.address)
    request.addfinalizer(proxy.kill)
    instance = rest.instance(proxy.url, "rest", "binary", ["events"])
    assert len(rest.read(instance, "binary", 10)) == 10
    idle_since = time.monotonic()
    cluster.wait("the agents commit", lambda: all(committed_offsets(cluster.address, name, "events", 1) == {0: 10} for name in agents))
    assert [agent.stop() for agent in agents.values()] == [0, 0]

    cluster.members[2].stop()
    cluster.members[3].start()
    cluster.wait_for_leaders("events", among=[3])
    cluster.members[2].start()
    write(cluster, new)
    for agent in agents.values():
        agent.start()
    cluster.wait("the agents deliver the last record", lambda: all(new[-1] in delivered(agent) for agent in agents.values()))
    for agent in agents.values():
        assert delivered(agent) == old + new
        assert ["truncated below offset 10" in loss["reason"] for loss in agent.losses()] == [True]
    time.sleep(max(0, idle_since + REST_IDLE_S + 1 - time.monotonic()))
    assert [base64.b64decode(record["value"]).decode() for record in rest.read(instance, "binary", 10)] == new
