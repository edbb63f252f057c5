"""A proxy on loopback that behaves like TCP over a long distance: a delay in each direction, and a limited window."""

import collections
import contextlib
import queue
import socket
import threading
import time
from collections.abc import Callable

from harness.ports import free_port

HOST = "127.0.0.1"
# The default maximum of net.ipv4.tcp_wmem.
WINDOW_BYTES = 4 << 20
CHUNK_BYTES = 1 << 18


def in_background(work: Callable[..., object], *arguments: object) -> None:
    def run() -> None:
        with contextlib.suppress(OSError):
            work(*arguments)

    threading.Thread(target=run, daemon=True).start()


class DistantLink:
    def __init__(self, target: int, round_trip_s: float) -> None:
        self.target, self.round_trip_s, self.port = target, round_trip_s, free_port()
        self._listener = socket.create_server((HOST, self.port))
        in_background(self._accept)

    def discard(self) -> None:
        with self._listener:
            self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while True:
            near, far = self._listener.accept()[0], socket.create_connection((HOST, self.target))
            for sender, receiver in ((near, far), (far, near)):
                receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                in_background(self._carry, sender, receiver)

    def _carry(self, sender: socket.socket, receiver: socket.socket) -> None:
        chunks: queue.Queue[tuple[float, bytes] | None] = queue.Queue(1024)

        def deliver() -> None:
            for sent, chunk in iter(chunks.get, None):
                time.sleep(max(0, sent + self.round_trip_s / 2 - time.monotonic()))
                receiver.sendall(chunk)
            receiver.shutdown(socket.SHUT_WR)

        in_background(deliver)
        unacknowledged: collections.deque[tuple[float, int]] = collections.deque()
        window = WINDOW_BYTES
        with contextlib.suppress(OSError):
            while chunk := sender.recv(CHUNK_BYTES):
                window -= len(chunk)
                while window < 0:
                    sent, size = unacknowledged.popleft()
                    time.sleep(max(0, sent + self.round_trip_s - time.monotonic()))
                    window += size
                unacknowledged.append((time.monotonic(), len(chunk)))
                chunks.put((time.monotonic(), chunk))
        chunks.put(None)
