"""What a member has acknowledged is there after its end, however it ended, and sessions go on."""

import socket
import struct
import threading
import time

import pytest
from kazoo.client import KazooState
from kazoo.exceptions import NoNodeError

from harness import jute
from harness.keeper import WAIT_S

SESSION_EXPIRED = -112


def restart(member, way):
    if way == "kill":
        member.kill()
    else:
        assert member.stop() == 0
    member.start()


@pytest.mark.parametrize("way", ["kill", "stop"])
def test_a_restart_loses_neither_nodes_nor_sessions(make_ensemble, connect, way):
    ensemble = make_ensemble().start()
    client = connect(ensemble.hosts)
    session = client.client_id
    states, events = [], []
    connected = threading.Event()

    def on_state(state):
        states.append(state)
        if state == KazooState.CONNECTED:
            connected.set()

    client.create("/stays", b"0")
    client.create("/goes", ephemeral=True)
    for number in range(100):
        client.set("/stays", b"%d" % number)
    fired = threading.Event()
    client.get("/stays", watch=lambda event: (events.append(event), fired.set()))
    client.add_listener(on_state)
    restart(ensemble.members[0], way)
    assert connected.wait(WAIT_S)
    assert client.client_id == session and KazooState.LOST not in states
    assert client.get("/stays")[0] == b"99" and client.get("/stays")[1].version == 100
    assert client.exists("/goes").ephemeralOwner == session[0]
    client.set("/stays", b"after")
    assert fired.wait(WAIT_S) and len(events) == 1
    client.stop()
    other = connect(ensemble.hosts)
    with pytest.raises(NoNodeError):
        other.get("/goes")


def test_an_ephemeral_node_leaves_after_the_timeout_of_a_client_that_is_gone(make_ensemble, connect):
    # The shortest session lasts a second, the longest a minute.
    ensemble = make_ensemble(tickTime=500, maxSessionTimeout=60_000).start()
    watcher = connect(ensemble.hosts)
    gone = threading.Event()
    begin = time.monotonic()
    mute, session = leave_a_node(ensemble.members[0].port, "/mute")
    with mute:
        stat = watcher.exists("/mute", watch=lambda _event: gone.set())
        assert stat is None or stat.ephemeralOwner == session
        assert stat is None or gone.wait(WAIT_S)
        assert time.monotonic() - begin >= 1
        # The session ends the connection, too.
        assert mute.recv(1) == b""
    assert watcher.exists("/mute") is None


def leave_a_node(port, path):
    """A client of its own making: it connects, creates an ephemeral node, and is never heard again, although its connection stays open.

    Both requests leave together. On a machine that stands still, the session may end between them all the same; then another one tries."""
    while True:
        mute = jute.dial(port, jute.greeting(1000) + jute.create_ephemeral(path))
        greeting, answer = jute.frame_from(mute), jute.frame_from(mute)
        if greeting and answer:
            _, timeout_ms, session = struct.unpack_from(">iiq", greeting)
            assert timeout_ms == 1000 and session != 0
            error = struct.unpack_from(">iqi", answer)[2]
            if error == 0:
                return mute, session
            assert error == SESSION_EXPIRED
        mute.close()


def test_z3_a_client_that_has_seen_more_is_refused(make_ensemble, connect):
    """As after the loss of a directory: it would go back in time."""
    ensemble = make_ensemble().start()
    with socket.create_connection(("127.0.0.1", ensemble.members[0].port)) as ahead:
        request = struct.pack(">iqiqi", 0, 1 << 60, 4000, 0, 16) + bytes(16)
        ahead.sendall(struct.pack(">i", len(request)) + request)
        assert ahead.recv(1) == b""
    connect(ensemble.hosts).create("/others-are-served")


@pytest.mark.parametrize(
    "bytes_sent",
    [b"\xff\xff\xff\xff", b"\x7f\xff\xff\xff", b"\x00\x00\x00\x05abcde", b"GET / HTTP/1.1\r\n\r\n", struct.pack(">i", 44) + b"\xff" * 44],
    ids=["negative length", "endless frame", "short frame", "http", "garbage"],
)
def test_z1_garbage_closes_its_own_connection_only(shared, connect, path, bytes_sent):
    client = connect(shared.hosts)
    with socket.create_connection(("127.0.0.1", shared.members[0].port)) as stranger:
        stranger.sendall(bytes_sent)
        stranger.settimeout(WAIT_S)
        try:
            answer = stranger.recv(100)
        except ConnectionResetError:
            answer = b""
        # What can be read as a request for an unknown session is answered as such: with a timeout of nought.
        assert answer == b"" or struct.unpack_from(">iii", answer)[2] == 0
    assert client.create(path) == path
