"""Mocks of sources with old or missing APIs: a Dohle node behind a relay that lowers the versions which it advertises."""

import contextlib
import shutil
import socket
import struct
from collections.abc import Callable

import pytest

from harness.mirror import Mirror, commit, create_topic, read, send
from harness.node import Node, dohle
from harness.offsets import committed_offsets
from harness.ports import free_port
from harness.relay import Relay

FETCH, LIST_OFFSETS, METADATA, OFFSET_FETCH, LIST_GROUPS, DESCRIBE_ACLS, DESCRIBE_CONFIGS, DESCRIBE_QUOTAS = 1, 2, 3, 9, 16, 29, 32, 48
MISSING = -1
FETCH_11 = {FETCH: 11, LIST_OFFSETS: 4, METADATA: 8}
# Without fetch sessions, leader epochs, topic ids or group states.
FETCH_6 = {FETCH: 6, LIST_OFFSETS: 2, METADATA: 5, OFFSET_FETCH: 3, LIST_GROUPS: 1}
NO_ADMIN_APIS = dict.fromkeys((DESCRIBE_ACLS, DESCRIBE_CONFIGS, DESCRIBE_QUOTAS), MISSING)


class OldVersions(Relay):
    """Changes the first response of each connection, which is that to ApiVersions."""

    def __init__(self, target: int, newest: dict[int, int]) -> None:
        self._newest = newest
        super().__init__(target)

    def _copy(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError, IndexError):
            if source not in self._open:
                size = source.recv(4, socket.MSG_WAITALL)
                response = bytearray(source.recv(int.from_bytes(size, "big"), socket.MSG_WAITALL))
                # The header, the error code and the count take seven bytes, and so does each entry.
                for position in range(7, 7 * response[6], 7):
                    key, oldest, newest = struct.unpack_from(">hhh", response, position)
                    struct.pack_into(">hhh", response, position, key, oldest, self._newest.get(key, newest))
                sink.sendall(size + response)
        super()._copy(source, sink)


@pytest.fixture
def old(start: Callable[..., Node], target: Node, request: pytest.FixtureRequest) -> tuple[Node, Mirror]:
    """A source that the test reaches directly, and the mirror through the relay."""
    port, hidden = free_port(), free_port()
    relay = OldVersions(hidden, request.param)
    request.addfinalizer(relay.close)
    source = start(
        "source",
        port=port,
        listeners=f"PLAINTEXT://127.0.0.1:{port},OLD://127.0.0.1:{hidden}",
        advertised_listeners=f"PLAINTEXT://127.0.0.1:{port},OLD://127.0.0.1:{relay.port}",
        listener_security_protocol_map="PLAINTEXT:PLAINTEXT,OLD:PLAINTEXT,CONTROLLER:PLAINTEXT",
    )
    return source, Mirror(f"127.0.0.1:{relay.port}", target.address)


@pytest.mark.parametrize("old", [FETCH_11, FETCH_6], indirect=True, ids=["fetch-11", "fetch-6"])
def test_an_old_source_is_copied_and_promoted_and_a_replaced_batch_is_noticed(old: tuple[Node, Mirror], target: Node) -> None:
    source, mirror = old
    for name in ("t", "replaced"):
        create_topic(source.address, name)
        send(source.address, name, "a b")
    commit(source.address, "g", "t", 1)
    source.stop()
    shutil.copytree(source.data, source.folder / "older")
    send(source.start().address, "replaced", "c")
    mirror.create().wait_for("replaced-0", end_offset=3)

    mirror.text("pause")
    source.kill()
    shutil.rmtree(source.data)
    (source.folder / "older").rename(source.data)
    source.start()
    for name in ("t", "replaced"):
        send(source.address, name, "x")
    mirror.text("resume")
    assert "diverged" in mirror.wait_for("replaced-0", state="failed")["error"]
    assert "offers Fetch only up to version" in mirror.text("promote", "--topics=t")
    assert mirror.partitions("verify", "--topics=t")["t-0"]["verified_records"] == 3
    assert committed_offsets(target.address, "g", "t", 1) == {0: 1}


@pytest.mark.parametrize("old", [FETCH_6 | NO_ADMIN_APIS | {FETCH: 4}], indirect=True, ids=["fetch-4"])
def test_hidden_settings_are_a_risk_and_hidden_epochs_are_exceeded(old: tuple[Node, Mirror], target: Node) -> None:
    source, mirror = old
    # A failover raises the leader epoch at the source by a thousand.
    topic = create_topic(target.address, "t")
    Mirror(target.address, source.address).create().text("failover")
    topic.delete()
    send(source.address, "t", "a b")

    mirror.create().wait_for("t-0", end_offset=2, lag=0)
    assert "--accept acls,settings" in mirror.text("promote", status=1)
    assert "the copies keep the records that it deletes" in mirror.text("promote", "--accept=acls,settings")
    assert "retention.ms=-1" in dohle("configs", "--bootstrap-server", target.address, "--describe", "--topic=t").stdout
    assert read(target.address, "t") == "a b"
