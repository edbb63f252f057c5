"""`dohle status`, the console and the metrics agree on what is tiered, what waits for its upload, and why."""

import json
import pathlib
import re
from collections.abc import Callable

import requests
from playwright.sync_api import expect

from harness import tiered
from harness.console import Console, with_console
from harness.node import Node, dohle
from harness.ports import free_port
from harness.tiered import Partition, wait


def test_an_outage_of_the_store_shows_everywhere_and_clears(
    open_console: Callable[[str], Console], make_node: Callable[..., Node], tmp_path: pathlib.Path
) -> None:
    store, port = tmp_path / "store", free_port()
    store.mkdir()
    for name in ("topics", "backup"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "keep").touch()
        (store / name).symlink_to(tmp_path / name)
    settings = {"remote.log.storage.url": f"file://{store}", "remote.log.backup.interval.ms": 200, "metrics.listener": f"127.0.0.1:{port}"}
    node = with_console(make_node(**tiered.NODE, **settings))
    console, events = open_console(node.console), Partition(node.address, "events").create()

    def status(*options: str) -> str:
        return str(dohle("status", "--bootstrap-server", node.address, *options, check=False).stdout)

    def backup_age() -> int:
        (age,) = re.findall(
            r"^dohle_backup_age_seconds (\d+)$", requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).text, re.MULTILINE
        )
        return int(age)

    events.write(range(11))
    events.wait_until_tiered(10)
    # Nothing can be written below a link that leads nowhere.
    for name in ("topics", "backup"):
        (tmp_path / name).rename(tmp_path / f"{name}-away")
    events.write(range(11, 21))
    wait("status names the topic", lambda: "Topics with errors in tiered storage" in status())
    assert re.search(r"Tiered storage: 977.\d+ KiB in the store, 977.\d+ KiB waiting for upload", status())
    totals, shown = json.loads(status("--format", "json"))["tiered_storage"], tiered.metrics(port)
    assert totals["remote_bytes"] == shown['dohle_remote_bytes{topic="events"}']
    assert totals["upload_lag_bytes"] == shown['dohle_remote_upload_lag_bytes{topic="events"}']
    assert shown['dohle_remote_errors_total{operation="upload"}'] > 0
    wait("the lag and the backup age", lambda: tiered.metrics(port)['dohle_remote_upload_lag_seconds{topic="events"}'] and backup_age())
    console.go()
    expect(console.page.locator(".verdict")).to_contain_text(
        re.compile("Topics with errors in tiered storage: 1. events.*failed to write file://")
    )
    console.go("nodes")
    expect(console.rows("Tiered topics").locator("td")).to_have_text(["events", "≈977.3 KiB", "≈977.3 KiB", re.compile("^Error")])

    for name in ("topics", "backup"):
        (tmp_path / f"{name}-away").rename(tmp_path / name)
    events.wait_until_tiered(20)
    wait("all is well again", lambda: "The cluster is well" in status() and "0 B waiting" in status() and not backup_age())
    console.page.reload()
    expect(console.rows("Tiered topics").locator("td")).to_have_text(["events", re.compile(r"^≈1\.9"), "0 B", "OK"])
