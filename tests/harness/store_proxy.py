"""An HTTP proxy in front of an object store, which delays requests, fails them, drops their responses and counts them."""

import contextlib
import dataclasses
import http.client
import http.server
import pathlib
import shutil
import socket
import struct
import threading
import time
import urllib.parse
from collections.abc import Iterator

import pytest

from harness.ports import free_port
from harness.store import BUCKET, Store

TIMEOUT_S = 600
CHUNK_BYTES = 1 << 20
HOP_HEADERS = {"connection", "transfer-encoding", "keep-alive"}
ERROR_CODES = {400: "ExpiredToken", 403: "AccessDenied", 404: "NoSuchKey", 409: "ConditionalRequestConflict", 503: "SlowDown"}


@dataclasses.dataclass(frozen=True)
class Request:
    # GET, PUT, DELETE, HEAD or LIST.
    method: str
    # The object, or the prefix of a listing, without the bucket.
    name: str
    range: str | None
    size: int
    is_conditional: bool = False


@dataclasses.dataclass
class Fault:
    """Applies to requests with the `method` whose name contains `name`, `times` times or until it is cleared.

    Actions: `fail` responds with `status`, `close` resets the connection, and neither reaches the store. `drop` forwards the request and closes
    instead of responding. `hold` waits for `release()` before it forwards the request, `hold_response` after it.
    `fail_response` forwards the request, and then responds with `status`.
    """

    action: str
    method: str | None = None
    name: str = ""
    times: int | None = None
    status: int = 503
    hits: int = 0
    reached: threading.Event = dataclasses.field(default_factory=threading.Event)
    released: threading.Event = dataclasses.field(default_factory=threading.Event)

    def release(self) -> None:
        """Ends the fault, and lets the requests that it holds go on."""
        self.released.set()

    def applies_to(self, request: Request) -> bool:
        is_over = self.released.is_set() or (self.times is not None and self.hits >= self.times)
        return not is_over and self.method in (None, request.method) and self.name in request.name


class StoreProxy:
    def __init__(self, store: Store) -> None:
        self.store = store
        self.port = free_port()
        self.address = f"http://127.0.0.1:{self.port}"
        # Added to every request.
        self.delay_s = 0.0
        # What some stores do instead of conditional writes, and of 404.
        self.rejects_conditions = False
        self.denies_missing = False
        self.requests: list[Request] = []
        self._faults: list[Fault] = []
        self._lock = threading.Lock()
        self._server = _Server(self)
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def settings(self, prefix: str) -> dict[str, str]:
        """The keys of a node that tiers into `prefix` through this proxy."""
        return {
            "remote.log.storage.url": f"s3://{BUCKET}/{prefix}",
            "remote.log.storage.endpoint": self.address,
            "remote.log.storage.access.key.id": self.store.key,
            "remote.log.storage.secret.access.key": self.store.secret,
        }

    def inject(self, action: str, method: str | None = None, name: str = "", times: int | None = None, status: int = 503) -> Fault:
        assert action in ("fail", "close", "drop", "fail_response", "hold", "hold_response"), action
        fault = Fault(action, method, name, times, status)
        with self._lock:
            self._faults.append(fault)
        return fault

    def heal(self) -> None:
        with self._lock:
            faults, self._faults, self.delay_s = self._faults, [], 0.0
        for fault in faults:
            fault.release()

    def count(self, method: str | None = None, name: str = "") -> int:
        return sum(method in (None, request.method) and name in request.name for request in list(self.requests))

    def stop(self) -> None:
        self.heal()
        self._server.shutdown()
        self._server.server_close()

    def admit(self, request: Request) -> Fault | None:
        with self._lock:
            self.requests.append(request)
            if self.rejects_conditions and request.is_conditional:
                return Fault("fail", status=501)
            fault = next((fault for fault in self._faults if fault.applies_to(request)), None)
            if fault:
                fault.hits += 1
            return fault


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, proxy: StoreProxy) -> None:
        super().__init__(("127.0.0.1", proxy.port), _Handler)
        self.proxy = proxy


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: _Server

    def handle(self) -> None:
        # Tests kill clients and stores in the middle of requests.
        with contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def serve(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionResetError
        fault = self.server.proxy.admit(self.describe(length)) or Fault("none")
        time.sleep(self.server.proxy.delay_s)
        if fault.action in ("fail", "close", "hold"):
            fault.reached.set()
        if fault.action == "fail":
            self.refuse(fault.status)
            return
        if fault.action == "close":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            socket.close(self.connection.detach())
            raise ConnectionResetError
        if fault.action == "hold":
            fault.released.wait(TIMEOUT_S)
        # A new connection each time. MinIO closes one after a 412 without saying so, and the next request would use up a fault in vain.
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.proxy.store.port, timeout=TIMEOUT_S)) as upstream:
            upstream.request(self.command, self.path, body or None, dict(self.headers))
            self.respond(upstream.getresponse(), fault)

    def respond(self, response: http.client.HTTPResponse, fault: Fault) -> None:
        fault.reached.set()
        if fault.action == "drop":
            self.connection.shutdown(socket.SHUT_RDWR)
            raise ConnectionResetError
        if fault.action == "hold_response":
            fault.released.wait(TIMEOUT_S)
        if fault.action == "fail_response":
            self.refuse(fault.status)
        elif self.server.proxy.denies_missing and response.status == 404:
            self.refuse(403)
        else:
            self.relay(response)

    do_GET = do_PUT = do_DELETE = do_HEAD = do_POST = serve

    def describe(self, size: int) -> Request:
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        if "list-type" in query:
            return Request("LIST", query.get("prefix", ""), None, size)
        is_conditional = "If-Match" in self.headers or "If-None-Match" in self.headers
        return Request(self.command, urllib.parse.unquote(url.path[1:].partition("/")[2]), self.headers.get("Range"), size, is_conditional)

    def refuse(self, status: int) -> None:
        body = f"<Error><Code>{ERROR_CODES.get(status, 'InternalError')}</Code><Message>Injected</Message></Error>".encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def relay(self, response: http.client.HTTPResponse) -> None:
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in HOP_HEADERS:
                self.send_header(name, value)
        body = b""
        if response.getheader("Content-Length") is None:
            body = response.read()
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
        shutil.copyfileobj(response, self.wfile, CHUNK_BYTES)

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextlib.contextmanager
def running_store(folder: pathlib.Path) -> Iterator[Store]:
    if not (shutil.which("minio") or shutil.which("micromamba")):
        pytest.skip("neither minio is installed nor micromamba, which would fetch it")
    store = Store(folder)
    try:
        yield store.start()
    finally:
        store.kill()
