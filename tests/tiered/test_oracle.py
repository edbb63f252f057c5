"""The same steps on Apache Kafka with `LocalTieredStorage` and on a node, which must give the same responses."""

import pathlib

import pytest
from confluent_kafka import KafkaException

from harness import java, tiered
from harness.kafka import Kafka
from harness.node import Node
from harness.tiered import FIRST_MS, Partition, wait

REFUSED: list[dict[str, object]] = [
    {"remote_storage_enable": "false"},
    {"retention_ms": 5, "local_retention_ms": 6},
    {"retention_bytes": 5, "local_retention_bytes": -1},
    {"remote_log_copy_disable": "true"},
    {"remote_copy_lag_bytes": 2},
]


def responses(address: str) -> dict[str, object]:
    log, seen = Partition(address, "t").create(), dict[str, object]()

    def note(step: str) -> None:
        for timestamp in [*range(-6, 0), *(FIRST_MS + number for number in (0, 9, 17, 30, 34, 35))]:
            seen[f"{step}: ListOffsets {timestamp}"] = log.list_offset(timestamp)
        for offset in (0, 13, 17, 30, 36):
            fetched = log.fetch(offset, wait_ms=0 if step == "empty" else 30_000)
            seen[f"{step}: Fetch {offset}"] = (fetched.error, fetched.log_start, fetched.high_watermark, fetched.batches[:1])
        seen[f"{step}: epoch"] = log.epoch_end(0)

    note("empty")
    log.write(range(5))
    note("local")
    log.write(range(5, 35))
    log.wait_until_tiered(30)
    note("tiered")
    seen["DeleteRecords"] = log.delete_records(14)
    note("trimmed")
    for config in REFUSED:
        with pytest.raises(KafkaException) as refusal:
            log.alter(**config)
        seen[str(config)] = refusal.value.args[0].name()
    log.alter(remote_storage_enable="false", remote_log_delete_on_disable="true")
    wait("the start moves", lambda: log.offset(tiered.EARLIEST) == 30)
    note("disabled")
    return seen


@pytest.mark.long
def test_responses_are_kafkas(tmp_path: pathlib.Path) -> None:
    jars = java.folder_from(
        "maven-fetch", "jars", "kafka-tiered", *(f"org.apache.kafka:kafka-{it}:4.4.0:test-fixtures" for it in ("storage", "clients"))
    )
    plugin = tmp_path / "plugin"
    for folder in (plugin, tmp_path / "store"):
        folder.mkdir()
    for jar in jars.glob("*-test-fixtures.jar"):
        (plugin / jar.name).symlink_to(jar)
    settings = {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        "remote.log.storage.manager.class.path": f"{plugin}/*",
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "remote.log.manager.task.interval.ms": 200,
        "rsm.config.dir": tmp_path / "kafka-store",
        "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
        "rlmm.config.remote.log.metadata.topic.min.isr": 1,
        "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
        "log.retention.check.interval.ms": 200,
        "log.initial.task.delay.ms": 0,
        "remote.fetch.max.wait.ms": 30_000,
    }
    ours = Node(tmp_path / "node", **tiered.NODE, remote_log_storage_url=f"file://{tmp_path}/store")
    real = Kafka(tmp_path / "kafka", **settings)
    try:
        expected, actual = responses(real.start().address), responses(ours.start().address)
    finally:
        ours.kill()
        real.kill()
    assert {key: (it, actual[key]) for key, it in expected.items() if it != actual[key]} == {}
