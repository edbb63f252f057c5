"""The journal waits for more appends from clients that send at their own pace, and never for a client that waits for each response."""

import contextlib
import urllib.request
from collections.abc import Callable

from kafka import KafkaProducer

from harness.journal import SMALL_JOURNAL_BYTES, JournaledTopic
from harness.node import Node, dohle, free_port
from harness.polling import poll

PARTITIONS = 200


def test_only_appends_that_can_wait_are_batched(make_node: Callable[..., Node]) -> None:
    listener = f"127.0.0.1:{free_port()}"
    node = make_node(log_journal_bytes=SMALL_JOURNAL_BYTES, metrics_listener=listener).start()

    def count(name: str) -> int:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{listener}/metrics", timeout=30) as page:
            return int(page.read().decode().split(f"\ndohle_journal_{name}_total ")[1].split()[0])

    waiting = JournaledTopic(node.address)
    waiting.write_until_journaled(node.data)
    for _ in range(200):
        waiting.write()
    assert count("writes") > 100 and count("batched_writes") == count("limited_writes") == 0

    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", "wide", "--partitions", str(PARTITIONS))
    with contextlib.closing(KafkaProducer(bootstrap_servers=node.address, linger_ms=10_000)) as producer:

        def is_batched() -> bool:
            """One request with many appends is a dense load however slow the machine is."""
            sent = [producer.send("wide", b"value", partition=partition) for partition in range(PARTITIONS)]
            producer.flush(60)
            assert len({result.get(60).offset for result in sent}) == 1
            return count("batched_writes") > 0

        poll("the appends of a client that pauses between its requests are batched", is_batched, 120, pause_s=0.03)
