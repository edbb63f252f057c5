"""Region servers for the table `t` that fail as a test tells them to. The long tests check the same behaviour against real HBase."""

import contextlib
import itertools
import socketserver
import struct
import threading
from collections import defaultdict
from collections.abc import Callable
from io import BytesIO
from typing import Any, NamedTuple

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from kazoo.client import KazooClient

from harness.gss import Acceptor, GssError
from harness.hbase import Rows

# The bits of RFC 4752.
PROTECTION = {"authentication": 1, "integrity": 2, "privacy": 4}
CELL_BYTES_MAX = 300_000
NO_RESULT = "no result"
_ids = itertools.count(1000)


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def delimited(data: bytes) -> bytes:
    return varint(len(data)) + data


def read_delimited(stream: BytesIO) -> bytes:
    digits = stream.read(1)
    while digits[-1] & 0x80:
        digits += stream.read(1)
    return stream.read(sum((digit & 0x7F) << 7 * index for index, digit in enumerate(digits)))


def field(number: int, value: int | bytes) -> bytes:
    return varint(number << 3) + varint(value) if isinstance(value, int) else varint(number << 3 | 2) + delimited(value)


def fields(message: bytes) -> dict[int, list[Any]]:
    found = defaultdict(list)
    for entry in UnknownFieldSet(Empty.FromString(message)):
        found[entry.field_number].append(entry.data)
    return found


def framed(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


def exception(text: str) -> bytes:
    """`text` is `Class: message`."""
    line = b"org.apache.hadoop.hbase." + text.encode()
    return field(1, line.split(b":")[0]) + field(2, line + b"\n\tat somewhere")


class CallError(Exception):
    """Fails a whole call."""


class Region(NamedTuple):
    name: bytes
    start: bytes
    end: bytes
    port: int
    is_split: bool = False

    def meta_row(self) -> bytes:
        info = b"PBUF" + field(3, self.start) + field(4, self.end) + field(6, self.is_split)
        # An address, so that a client with Kerberos has to find the host name.
        cells = {b"regioninfo": info, b"server": b"127.0.0.1:%d" % self.port}
        return field(5, b"".join(field(1, field(1, self.name) + field(3, name) + field(6, value)) for name, value in cells.items()))


class ScriptedHBase:
    """Two servers. At first, server 0 has `hbase:meta` and the only region."""

    def __init__(self, zookeeper: KazooClient, hosts: str) -> None:
        self.zookeeper, self.parent, self.lock = zookeeper, f"/hbase-{next(_ids)}", threading.Lock()
        self.sink = {"type": "hbase2", "zookeeperQuorum": hosts, "znodeParent": self.parent, "table": "t", "columnFamily": "d"}
        self.rows: Rows = defaultdict(dict)
        # The row key of each applied mutation, the method of each call, and the user of each connection.
        self.applied: list[bytes] = []
        self.calls: list[str] = []
        self.users: list[str] = []
        self.nonces: set[tuple[int, int]] = set()
        self.quota_rows = 5000
        # With a level, the servers require Kerberos.
        self.protection: str | None = None
        # Hooks. The first two may raise CallError, or ConnectionError to disconnect. The last returns an exception or NO_RESULT.
        self.before_call: Callable[[str], object] = lambda method: None
        self.after_call: Callable[[str], object] = lambda method: None
        self.row_error: Callable[[bytes], str | None] = lambda key: None
        self.servers = [socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) for _ in range(2)]
        for server in self.servers:
            server.hbase, server.daemon_threads = self, True
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.assign({"": 0})
        self.move_meta(0)

    def close(self) -> None:
        for server in self.servers:
            server.shutdown()
            server.server_close()

    def assign(self, servers_by_start: dict[str, int]) -> None:
        """Replaces all regions."""
        bounds = itertools.pairwise([*map(str.encode, servers_by_start), b""])
        ports = [self.servers[number].server_address[1] for number in servers_by_start.values()]
        self.regions = [Region(b"t,%s,%d" % (start, next(_ids)), start, end, port) for (start, end), port in zip(bounds, ports)]

    def move_meta(self, server: int) -> None:
        self.meta_port, path = self.servers[server].server_address[1], f"{self.parent}/meta-region-server"
        self.zookeeper.ensure_path(path)
        self.zookeeper.set(path, b"\xff" + framed(b"master") + b"PBUF" + field(1, field(1, b"localhost") + field(2, self.meta_port)))

    def call(self, port: int, method: str, parameter: bytes) -> bytes:
        self.calls.append(method)
        self.before_call(method)
        with self.lock:
            response = {"Scan": self._scan, "Multi": self._multi}[method](port, fields(parameter))
        self.after_call(method)
        return response

    def _scan(self, port: int, request: dict[int, list[Any]]) -> bytes:
        if port != self.meta_port:
            raise CallError("NotServingRegionException: hbase:meta,,1 is not online")
        key = fields(request[2][0])[3][0].removeprefix(b"t,").removesuffix(b",:")
        regions = sorted((region for region in self.regions if region.start <= key), key=lambda region: region.start, reverse=True)
        return b"".join(region.meta_row() for region in regions[: request[4][0]])

    def _multi(self, port: int, request: dict[int, list[Any]]) -> bytes:
        return b"".join(field(1, self._region_action(port, fields(action), request[2])) for action in request[1])

    def _region_action(self, port: int, request: dict[int, list[Any]], nonce_group: list[int]) -> bytes:
        name = fields(request[1][0])[2][0]
        region = next((region for region in self.regions if (region.name, region.port, region.is_split) == (name, port, False)), None)
        if not region:
            return field(2, exception("NotServingRegionException: it is not online"))
        if len(request[3]) > self.quota_rows:
            return field(2, exception("RpcThrottlingException: number of write requests exceeded"))
        # Like HBase, one oversized cell fails all rows of the region.
        is_oversized, results = any(len(action) > CELL_BYTES_MAX for action in request[3]), b""
        for action in map(fields, request[3]):
            mutation = fields(action[2][0])
            [key] = mutation[1]
            assert region.start <= key and (not region.end or key < region.end)
            error = "DoNotRetryIOException: Cell[k] with size 9 exceeds limit of 8 bytes" if is_oversized else self.row_error(key)
            if not error:
                self._apply(key, mutation, nonce_group)
            if error != NO_RESULT:
                results += field(1, field(1, action[1][0]) + (field(3, exception(error)) if error else field(2, b"")))
        return results

    def _apply(self, key: bytes, mutation: dict[int, list[Any]], nonce_group: list[int]) -> None:
        self.applied.append(key)
        for cell in map(fields, fields(mutation[3][0])[2]):
            [qualifier], [value], is_put = cell[1], cell[2], mutation[2] == [2]
            if is_put:
                self.rows[key][qualifier] = value
            elif mutation[2] == [3]:
                self.rows.get(key, {}).pop(qualifier, None)
            elif (nonce := (nonce_group[0], mutation[9][0])) not in self.nonces:
                self.nonces.add(nonce)
                self.rows[key][qualifier] = (int.from_bytes(self.rows[key].get(qualifier, b"")) + int.from_bytes(value)).to_bytes(8)


class Handler(socketserver.StreamRequestHandler):
    """One connection."""

    disable_nagle_algorithm = True

    def handle(self) -> None:
        self.hbase: ScriptedHBase = self.server.hbase
        self.security: Acceptor | None = None
        self.unwrapped, self.encrypts = b"", self.hbase.protection == "privacy"
        with contextlib.suppress(ConnectionError):
            principal = self.authenticate()
            header = fields(self.read_frame())
            self.hbase.users.append(principal or fields(header[1][0])[1][0].decode())
            while True:
                frame = BytesIO(self.read_frame())
                header, parameter = fields(read_delimited(frame)), read_delimited(frame)
                call_id, method = field(1, header[1][0]), header[3][0].decode()
                try:
                    self.send(delimited(call_id) + delimited(self.hbase.call(self.server.server_address[1], method, parameter)))
                except CallError as error:
                    self.send(delimited(call_id + field(2, exception(str(error)))))

    def authenticate(self) -> str | None:
        if self.read(6) == b"HBas\0P":
            if not self.hbase.protection:
                return None
            self.send(delimited(field(1, 2**32 - 1) + field(2, exception("AccessDeniedException: Authentication is required"))))
            raise ConnectionError
        token = self.read_token()
        if not self.hbase.protection:
            self.wfile.write(struct.pack(">ii", 0, -88))
            return None
        try:
            acceptor, level = Acceptor(token), PROTECTION[self.hbase.protection]
        except GssError as error:
            self.wfile.write((1).to_bytes(4) + framed(b"javax.security.sasl.SaslException") + framed(b"GSS initiate failed"))
            raise ConnectionError from error
        self.wfile.write(bytes(4) + framed(acceptor.reply))
        assert self.read_token() == b""
        self.wfile.write(bytes(4) + framed(acceptor.wrap(bytes([level, 1, 0, 0]), False)))
        assert acceptor.unwrap(self.read_token(), False)[0] == level
        self.security = acceptor if level > 1 else None
        return acceptor.client

    def read(self, count: int) -> bytes:
        if len(data := self.rfile.read(count)) < count:
            raise ConnectionError
        return data

    def read_token(self) -> bytes:
        return self.read(int.from_bytes(self.read(4)))

    def read_frame(self) -> bytes:
        if not self.security:
            return self.read_token()
        while len(self.unwrapped) < (end := 4 + int.from_bytes(self.unwrapped[:4])):
            self.unwrapped += self.security.unwrap(self.read_token(), self.encrypts)
        frame, self.unwrapped = self.unwrapped[4:end], self.unwrapped[end:]
        return frame

    def send(self, response: bytes) -> None:
        data = framed(response)
        if self.security:
            # A token may end anywhere in a frame.
            data = b"".join(framed(self.security.wrap(part, self.encrypts)) for part in (data[:3], data[3:6], data[6:]))
        self.wfile.write(data)
