"""`buffer.memory` is shared by all tables of a process."""

import os
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from harness.cluster import DohleCluster
from harness.node import Node
from harness.polling import poll
from harness.store_proxy import StoreProxy
from harness.tables import TIMEOUT_S, Lake

LIMITED = f"""mount -t tmpfs cgroup /sys/fs/cgroup; mkdir /sys/fs/cgroup/memory
for file in memory.max memory/memory.limit_in_bytes; do echo {256 << 20} >/sys/fs/cgroup/$file; done; exec "$@" """


def fill(lake: Lake, names: list[str], values: list[bytes]) -> None:
    """Creates topics that all have the values, in compressed batches."""
    admin = AdminClient({"bootstrap.servers": lake.address})
    for created in admin.create_topics([NewTopic(name, 1) for name in names]).values():
        created.result(TIMEOUT_S)
    limits = {"message.max.bytes": 8 << 20, "batch.size": 8 << 20} if len(set(values)) == 1 else {}
    producer = Producer({"bootstrap.servers": lake.address, "compression.type": "zstd", "linger.ms": 1000, **limits})
    for name in names:
        producer.list_topics(name, TIMEOUT_S)
        for value in values:
            producer.produce(name, value)
        assert producer.flush(TIMEOUT_S) == 0


def test_many_tables_with_a_backlog_take_turns(lake: Lake, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each topic has one batch of 4 MB after decompression. All of them at once would take 160 MB, and their rows as much again."""
    # Without this, glibc's allocator keeps freed buffers for each thread. Releases use jemalloc.
    monkeypatch.setenv("MALLOC_MMAP_THRESHOLD_", "65536")
    names = [f"{lake.topic}-{number}" for number in range(40)]
    fill(lake, names, [b"x" * 4000] * 1000)
    lake.settings |= {"topics": f"{lake.topic}-.*", "buffer.memory": 16 << 20, "maintenance.enable": False}
    for rows in (40_000, 40_040):
        # The second writer begins with the last batch of each topic, to compare it with the table.
        writer = lake.start(group_id=rows)
        writer.wait_for(rows=rows)
        assert writer.peak_mib() < 130
        for name in names:
            lake.producer.produce(name, b"later")
        assert lake.producer.flush(TIMEOUT_S) == 0
        writer.kill()


@pytest.mark.long
def test_tables_with_large_documents_stay_near_their_budget(lake: Lake) -> None:
    """Encoding a row group as one page took several copies of it, and the allocator kept those."""
    names = [f"{lake.topic}-{number}" for number in range(12)]
    fill(lake, names, [b"%d" % number + b"x" * 200_000 for number in range(150)])
    writer = lake.start(topics=f"{lake.topic}-.*", maintenance_enable=False)
    writer.wait_for(rows=150 * len(names))
    assert writer.peak_mib() < 256 + 100


def test_tables_that_wait_for_their_store_do_not_starve_another(lake: Lake, store: StoreProxy) -> None:
    """The budget has one turn at fetching. The rows of each stuck table exceed it, so their uploads begin in the middle of a turn."""
    stuck = [f"{lake.topic}-{number}" for number in range(2)]
    fill(lake, stuck, [os.urandom(10_000) for _ in range(300)])
    uploads = [store.inject("hold", "PUT", f"{name}/data") for name in stuck]
    writer = lake.start(topics=f"{lake.topic}.*", buffer_memory=4 << 20, value_format="bytes", maintenance_enable=False)
    writer.wait("both are stuck", lambda: all(upload.reached.is_set() for upload in uploads))
    lake.commit_one_by_one(writer, 2)
    store.heal()
    writer.wait_for(rows=602)
    for name in stuck:
        assert lake.verify(topics=name, value_format="bytes")["rows"] == 300


@pytest.mark.long
def test_tables_take_turns_while_a_broker_does_not_respond(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    cluster = DohleCluster(tmp_path, brokers=3)
    request.addfinalizer(cluster.kill)
    cluster.start()
    lakes = [Lake(tmp_path, cluster.bootstrap, f"events{number}") for number in range(3)]
    request.addfinalizer(lakes[0].close)
    for lake in lakes:
        cluster.create(lake.topic, partitions=6)
    writer = lakes[0].start(
        topics="events.*", buffer_memory=4 << 20, value_format="bytes", session_timeout_ms=6000, request_timeout_ms=5000
    )

    def write() -> None:
        for lake in lakes:
            lake.produce(os.urandom(10_000) for _ in range(300))

    write()
    writer.wait_for(rows=900)
    write()
    cluster.members[3].pause()
    writer.wait_for(rows=1800)
    cluster.members[3].go_on()
    write()
    writer.wait_for(rows=2700)
    writer.stop()
    for lake in lakes:
        lake.check()


@pytest.mark.skipif(os.geteuid() != 0, reason="a mount namespace needs root")
def test_the_budget_of_a_node_follows_its_limit(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    """The limit is a file in a mount namespace. It leaves 16 MiB for the tables, and so a quarter of that for a file."""
    file = tmp_path / "tables.properties"
    node = Node(tmp_path / "node")
    request.addfinalizer(node.kill)
    lake = Lake(tmp_path, node.start().address, "events")
    fill(lake, ["events"], [os.urandom(10_000) for _ in range(2000)])
    assert node.stop() == 0
    file.write_text(f"topics=events\nlocation={tmp_path}/lake\nvalue.format=bytes\n")
    node.settings["tables_config"] = file
    node.start(["unshare", "--mount", "sh", "-ec", LIMITED, "sh"])
    poll("the table is written", lambda: lake.describe()["rows"] == 2000, TIMEOUT_S)
    assert max(path.stat().st_size for path in lake.path.rglob("*.parquet")) < 9 << 20
