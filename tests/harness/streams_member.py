"""A member of a Streams group that only sends heartbeats, for tests that need such a group but no JVM."""

import struct
import threading
import types

from harness.wire import Connection

STREAMS_GROUP_HEARTBEAT = 88
COORDINATOR_NOT_READY = {14, 15, 16}
NULL, EMPTY, NO_TAGS, NO_STRUCT = b"\0", b"\1", b"\0", b"\xff"


def text(value: str) -> bytes:
    """Of fewer than 127 bytes."""
    return bytes([len(value) + 1]) + value.encode()


def one(element: bytes) -> bytes:
    return b"\2" + element


class StreamsMember(Connection):
    """Its topology reads `source` and has one store. The node at `address` must be the group's coordinator."""

    def __init__(self, address: str, group: str, source: str) -> None:
        host, _, port = address.rpartition(":")
        self._server = types.SimpleNamespace(host=host, port=int(port))
        super().__init__(self._server)
        self.group, self.source, self.changelog = group, source, f"{group}-counts-changelog"
        self._epoch = 0
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def leave(self) -> None:
        if not self._stop.is_set():
            self._stop.set()
            self._thread.join()
            self._heartbeat(-1)
            self.close()

    def crash(self) -> None:
        """Ends without leaving the group."""
        self._stop.set()
        self._thread.join()
        self.close()

    def reconnect(self) -> None:
        """After `crash`: sends one more heartbeat, on a new connection."""
        super().__init__(self._server)
        self._heartbeat(self._epoch)

    def _run(self) -> None:
        while not self._stop.wait(0.1):
            self._heartbeat(self._epoch)

    def _heartbeat(self, epoch: int) -> None:
        body = text(self.group) + text("member") + struct.pack(">ii", epoch, 0) + NULL * 2
        if epoch == 0:
            changelog = text(self.changelog) + struct.pack(">ih", 0, 0) + EMPTY + NO_TAGS
            subtopology = text("0") + one(text(self.source)) + EMPTY + one(changelog) + EMPTY * 3 + NO_TAGS
            body += struct.pack(">ibi", 60_000, 1, 0) + one(subtopology) + NO_TAGS + EMPTY * 3 + text("process")
        else:
            body += struct.pack(">i", -1) + NO_STRUCT + NULL * 4
        self._send(STREAMS_GROUP_HEARTBEAT, 0, NO_TAGS + body + NO_STRUCT + NULL * 3 + b"\0" + NO_TAGS)
        response = self._exactly(struct.unpack(">i", self._exactly(4))[0])
        (error,) = struct.unpack_from(">h", response, 9)
        if error not in COORDINATOR_NOT_READY:
            assert error == 0, response
            (self._epoch,) = struct.unpack_from(">i", response, 12 + len(text("member")))
