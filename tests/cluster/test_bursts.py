"""A burst of clients waits, and the node serves the rest: other listeners, small requests and followers."""

import contextlib
import pathlib
import socket
import ssl
import struct
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness.certificates import Authority
from harness.cluster import WAIT_S, DohleCluster, Member
from harness.ports import free_port
from harness.timings import STABLE_LEADERS
from harness.wire import METADATA, METADATA_VERSION, Connection

API_VERSIONS = 18
SO_TIMESTAMPNS = 35
BURST = 300

Own = Callable[[Any], Any]


@pytest.fixture
def sockets() -> Iterator[contextlib.ExitStack]:
    with contextlib.ExitStack() as stack:
        yield stack


def connect(sockets: contextlib.ExitStack, member: Member) -> Connection:
    return sockets.enter_context(contextlib.closing(Connection(member, WAIT_S)))


def send(connection: socket.socket, key: int, version: int, body: bytes = b"") -> None:
    connection.sendall(struct.pack(">ihhih", 10 + len(body), key, version, 0, -1) + body)


def metadata_of(topics: list[bytes]) -> bytes:
    """The body of a request that creates no topic."""
    return struct.pack(">i", len(topics)) + b"".join(struct.pack(">h", len(name)) + name for name in topics) + b"\0"


def arrival(connection: socket.socket) -> tuple[int, ...]:
    """When the kernel received the response, however late this process runs."""
    data, [(_, _, stamp)], _, _ = connection.recvmsg(1, 64)
    assert data
    return struct.unpack("qq", stamp)


def start_with_one_worker(cluster: DohleCluster) -> Member:
    node = cluster.members[1]
    node.environment["TOKIO_WORKER_THREADS"] = "1"
    return node.start()


def served_before_a_small_request(node: Member, small: Connection, burst: list[socket.socket], request: bytes) -> int:
    """The node finds the requests of the burst first, and all at once."""
    for connection in [*burst, small.socket]:
        connection.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    node.pause()
    for connection in burst:
        connection.sendall(request)
    send(small.socket, API_VERSIONS, 0)
    node.go_on()
    served = arrival(small.socket)
    return sum(arrival(connection) < served for connection in burst)


def test_a_request_on_another_listener_overtakes_queued_tls_handshakes(
    tmp_path: pathlib.Path, own: Own, sockets: contextlib.ExitStack
) -> None:
    authority, port = Authority(tmp_path), free_port()
    cluster = own(DohleCluster(tmp_path, brokers=1, timings={}))
    node = cluster.members[1]
    cluster.write_properties(
        node,
        listeners=f"PLAINTEXT://{node.address},SSL://{node.host}:{port},CONTROLLER://{cluster.voters.partition('@')[2]}",
        listener_security_protocol_map="CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
        ssl_keystore_type="PEM",
        ssl_keystore_location=authority.sign("node"),
    )
    start_with_one_worker(cluster)
    context, hello = ssl.create_default_context(cafile=authority.path), ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost").do_handshake()
    burst = [sockets.enter_context(socket.create_connection((node.host, port), WAIT_S)) for _ in range(BURST)]
    # The silent connections delay no other handshake, and are all accepted once it is done.
    context.wrap_socket(socket.create_connection((node.host, port), WAIT_S), server_hostname="localhost").close()
    small = connect(sockets, node)
    small.call(API_VERSIONS, 0, b"")
    assert served_before_a_small_request(node, small, burst, hello.read()) < BURST // 4


def test_a_small_request_overtakes_queued_requests_for_all_topics(tmp_path: pathlib.Path, own: Own, sockets: contextlib.ExitStack) -> None:
    node = start_with_one_worker(own(DohleCluster(tmp_path, brokers=1, timings={})))
    small, *burst = (connect(sockets, node) for _ in range(1 + BURST))
    for connection in [small, *burst]:
        connection.call(API_VERSIONS, 0, b"")
    all_topics = struct.pack(">ihhihib", 15, METADATA, METADATA_VERSION, 0, -1, -1, 0)
    assert served_before_a_small_request(node, small, [connection.socket for connection in burst], all_topics) < BURST // 4


def test_clients_that_do_not_read_their_listings_make_way(tmp_path: pathlib.Path, own: Own, sockets: contextlib.ExitStack) -> None:
    node = own(DohleCluster(tmp_path, brokers=1, timings={})).members[1].start()
    # A response repeats the names. Four of these use up the budget, whatever the sockets hold of them.
    for client in range(4):
        silent = connect(sockets, node).socket
        send(silent, METADATA, METADATA_VERSION, metadata_of([b"%d-%017000d" % (client, topic) for topic in range(1000)]))
        silent.recv(1)
    assert connect(sockets, node).call(METADATA, METADATA_VERSION, metadata_of([b"small"]))
    assert "too slowly" not in node.said(), "nobody has waited for the budget"
    assert connect(sockets, node).call(METADATA, METADATA_VERSION, struct.pack(">ib", -1, 0))
    assert "it reads a large response too slowly" in node.said()


def test_a_follower_returns_while_clients_have_all_the_connections_they_can_get(
    tmp_path: pathlib.Path, own: Own, sockets: contextlib.ExitStack
) -> None:
    """Clients and followers share the only listener."""
    cluster = own(DohleCluster(tmp_path, brokers=2, controllers=1, **STABLE_LEADERS))
    leader, follower = cluster.members.values()
    leader.wrapper = ["prlimit", "--nofile=512:512"]
    cluster.start().create("t", assignment=[[leader.id, follower.id]])
    writer = connect(sockets, leader)
    assert writer.produce("t", 0, b"before", timeout_ms=60_000)[0] == 0
    assert follower.stop() == 0
    cluster.wait("the follower has left the ISR", lambda: writer.partitions("t")[0][2] == {leader.id})

    admitted = 0
    for _ in range(512):
        with contextlib.suppress(ConnectionError):
            connect(sockets, leader).call(API_VERSIONS, 0, b"")
            admitted += 1
    assert 128 < admitted < 256 and "connection refused" in leader.said()
    for _ in range(100):
        connect(sockets, leader)  # These stay silent.

    follower.start()
    cluster.wait("the follower is in sync", lambda: writer.partitions("t")[0][2] == {leader.id, follower.id})
    # The leader's replica applies the new ISR a moment after Metadata shows it.
    cluster.wait("the write is accepted", lambda: writer.produce("t", 0, b"after", timeout_ms=60_000)[0] == 0)
