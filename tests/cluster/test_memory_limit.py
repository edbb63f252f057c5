"""A node under a memory limit. The limit is a file in a mount namespace of its own, so the machine's cgroups stay as they are."""

import contextlib
import os
from pathlib import Path

import pytest

from harness.cluster import DohleCluster
from harness.node import dohle
from harness.wire import Connection

LIMIT = f"""mount -t tmpfs cgroup /sys/fs/cgroup; mkdir /sys/fs/cgroup/memory
for file in memory.max memory/memory.limit_in_bytes; do echo {256 << 20} >/sys/fs/cgroup/$file; done; exec "$@" """


@pytest.mark.skipif(os.geteuid() != 0, reason="a mount namespace needs root")
def test_budgets_follow_the_limit_and_a_larger_request_is_still_served(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    cluster = DohleCluster(tmp_path, brokers=1, log_cleaner_dedupe_buffer_size=50_000_000)
    request.addfinalizer(cluster.kill)
    node = cluster.members[1]
    node.wrapper = ["unshare", "--mount", "sh", "-ec", LIMIT, "sh"]
    cluster.start()
    assert "limits memory to 256 MiB" in node.said()
    shown = dohle("configs", "--bootstrap-server", node.address, "--describe", "--broker", "1", "--all").stdout.split()
    scaled = {f"log.direct.write.buffer.bytes={8 << 20}", f"remote.log.reader.memory.bytes={16 << 20}"}
    assert scaled | {"log.cleaner.dedupe.buffer.size=50000000"} <= set(shown)
    cluster.create("large", replicas=1, max_message_bytes=20 << 20)
    with contextlib.closing(Connection(node)) as connection:
        assert connection.produce("large", 0, bytes(10 << 20), timeout_ms=60_000) == (0, 0)
