"""The keys and the seed of `dohle producer-perf-test`."""

from harness import cluster_view
from harness.load import create_topic
from harness.node import Node, dohle


def test_keys_follow_their_distribution_and_a_seed_repeats_a_run(node: Node, topic: str) -> None:
    create_topic(node.address, topic, 1)
    line = f"producer-perf-test --bootstrap-server {node.address} --topic {topic} --num-records 30 --record-size 9 --throughput -1"
    command = (*line.split(), "--record-key-range", "3", "--random-seed", "7")
    assert "must be given together" in dohle(*command, check=False).stderr
    for distribution in ("range", "random", "random"):
        dohle(*command, "--key-distribution", distribution)
    (records,) = cluster_view.records(node.address, [(topic, 0)], "read_committed").values()
    keys, values = [record[2] for record in records], [record[3] for record in records]
    assert keys[:30] == [b"0", b"1", b"2"] * 10 != keys[30:60] and len(set(keys)) == 3
    assert (keys[30:60], values[30:60]) == (keys[60:], values[60:])
