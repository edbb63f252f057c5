"""The log says who has administered what."""

import json

from confluent_kafka import Consumer, TopicPartition

from harness.load import Load, create_topic, eventually
from harness.node import dohle


def test_what_was_carried_out_has_a_line_and_nothing_else(make_node, tmp_path):
    node = make_node().start()
    create_topic(node.address, "t", 2)
    Load(node.address).write_all(["t"], 2, 3)
    reader = Consumer({"bootstrap.servers": node.address, "group.id": "g\nforged"})
    eventually(lambda: reader.commit(offsets=[TopicPartition("t", 0, 1), TopicPartition("t", 1, 1)], asynchronous=False))
    reader.close()
    server, plan = ("--bootstrap-server", node.address), tmp_path / "plan.json"

    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "t", "partition": at, "offset": 2 + 7 * at} for at in range(2)]}))
    dohle("delete-records", *server, "--offset-json-file", str(plan), check=False)
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "t", "partition": 1, "replicas": [1]}]}))
    dohle("reassign-partitions", *server, "--execute", "--reassignment-json-file", str(plan))
    dohle("consumer-groups", *server, "--delete-offsets", "--group", "g\nforged", "--topic", "t:1")
    dohle("consumer-groups", *server, "--delete", "--group", "g\nforged", "--group", "unknown", check=False)
    dohle("features", "downgrade", *server, "--feature", "transaction.version=0", "--dry-run")
    dohle("features", "downgrade", *server, "--feature", "transaction.version=1")

    eventually(lambda: "transaction.version=1" in node.log())
    acts = [line.partition(", by client ")[0] for line in node.log().splitlines() if ", by client " in line]
    expected = [
        "topic t created with 2 partitions and replication factor 1",
        "records deleted: topic t, partitions [0]",
        "reassignment altered: topic t, partitions [1]",
        "offsets of group g\\nforged deleted: topic t, partitions [1]",
        "group g\\nforged deleted",
        "features set: transaction.version=1",
    ]
    assert len(acts) == len(expected) and all(map(str.endswith, acts, expected)), acts
