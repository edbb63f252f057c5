"""Uploads, `status` and `restore` on mocks with the documented limits and quirks of real stores."""

import time

import pytest

from harness.cloud_mocks import Request, Response, S3Bucket
from harness.node import dohle
from harness.restore import NODE, MakeNode, restore
from harness.tiered import Partition, wait, wait_for_status

SLOW_DOWN = b"<Error><Code>SlowDown</Code></Error>"


class Ceph(S3Bucket):
    """Sends ETags in quotes, and compares If-Match with the bare tag."""

    def respond(self, request: Request) -> Response:
        status, headers, body = super().respond(request)
        return status, {name: f'"{value}"' if name == "ETag" else value for name, value in headers.items()}, body


class OneChangePerSecond(S3Bucket):
    """Has the limit of Google Cloud Storage and R2 for each name."""

    def __init__(self) -> None:
        self.free_at: dict[str, float] = {}
        super().__init__()

    def respond(self, request: Request) -> Response:
        if request.method in ("PUT", "DELETE"):
            if time.monotonic() < self.free_at.get(request.path, 0):
                return 429, {}, SLOW_DOWN
            self.free_at[request.path] = time.monotonic() + 1
        return super().respond(request)


class SlowAfterTakeover(S3Bucket):
    """Throttles more requests than a broker would retry, once a restore has overwritten the object `owner`."""

    refusals_left = 0

    def respond(self, request: Request) -> Response:
        if self.refusals_left:
            self.refusals_left -= 1
            return 503, {}, SLOW_DOWN
        is_conditional = "If-Match" in request.headers or "If-None-Match" in request.headers
        if request.method == "PUT" and request.path.endswith("/owner") and not is_conditional:
            self.refusals_left = 4
        return super().respond(request)


@pytest.mark.parametrize("kind", [Ceph, OneChangePerSecond, SlowAfterTakeover])
def test_records_are_uploaded_and_restored(make_node: MakeNode, kind: type[S3Bucket]) -> None:
    with kind() as cloud:
        old, new = (make_node(name, **NODE | cloud.settings() | {"remote.log.backup.interval.ms": 60_000}) for name in ("old", "new"))
        Partition(old.start().address, "events").create().write(range(10), size=10)
        wait("the probe has passed", lambda: "tiered storage: using" in old.log())
        dohle("cluster", "flush", "--bootstrap-server", old.address)
        wait_for_status(old.address, "The cluster is well")
        assert "cannot be used" not in old.log() and "may not notice each other" not in old.log()
        old.kill()
        restore(new, "--execute", "--accept", "running")
        assert not any("probes/" in name for name in cloud.objects)
        assert Partition(new.start().address, "events").read() == list(range(10))
