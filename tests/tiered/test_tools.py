"""The tools and the console count the records in the store."""

import pathlib
from collections.abc import Callable

import requests

from harness import tiered
from harness.node import Node, dohle
from harness.ports import free_port
from harness.tiered import Partition, wait


def test_sizes_and_deletions_count_both_tiers(make_node: Callable[..., Node], tmp_path: pathlib.Path) -> None:
    (tmp_path / "store").mkdir()
    console, file = f"http://127.0.0.1:{free_port()}", tmp_path / "cluster.yaml"
    node = make_node(**tiered.NODE, remote_log_storage_url=f"file://{tmp_path}/store", console_listener=console).start()
    log = Partition(node.address, "events").create()
    log.write(range(21))
    log.wait_until_tiered(20)
    sizes = wait(
        "the console responds",
        lambda: requests.get(f"{console}/api/sizes", headers={"X-Dohle-Console": "1"}, timeout=tiered.TIMEOUT_S).json(),
    )
    assert dict(sizes)["events"] // tiered.RECORD_BYTES == 21
    waste = ["waste", "--bootstrap-server", node.address, "--idle", "1s", "--sample", "0s", "--format", "json"]
    wait("the unused topic has its whole size", lambda: "21 offsets, 2.00 MiB" in dohle(*waste, check=False).stdout)
    for configs, deleted in [
        ("retention.bytes: 550000", 16),
        ("remote.storage.enable: false, remote.log.delete.on.disable: true", 20),
        ("retention.bytes: 2200000", 0),
    ]:
        file.write_text(f"topics:\n  events: {{partitions: 1, replication-factor: 1, configs: {{{configs}}}}}\n")
        applied = dohle("apply", "--bootstrap-server", node.address, str(file), "--yes", check=False)
        assert (applied.returncode != 0) == (f"up to {deleted} of 21 records" in applied.stdout + applied.stderr) == (deleted > 0), applied
    assert log.read() == list(range(21))
