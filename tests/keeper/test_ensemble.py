"""Three members, of which one after the other fails: what was acknowledged stays, and nobody goes back in time."""

import functools
import itertools
import threading

import pytest
from kazoo.client import KazooState
from kazoo.exceptions import NoNodeError

from harness import jute
from harness.keeper import WAIT_S, create, wait_until
from harness.register import Writer, assert_linearizable
from harness.relay import Relay


@pytest.mark.parametrize("way", ["kill", "stop"])
def test_writes_are_linearizable_while_members_fail(make_ensemble, connect, way):
    ensemble = make_ensemble(3, tickTime=500).start()
    create(connect(ensemble.hosts), "/register", b"0")
    writers = [Writer(connect(ensemble.hosts, timeout=5), "/register") for _ in range(3)]
    # The leader is one of them.
    for member in ensemble.members:
        if way == "kill":
            member.kill()
        else:
            assert member.stop() == 0
        for writer in writers:
            writer.wait_for_progress()
        member.start()
    assert_linearizable(writers, [connect(member.address) for member in ensemble.members])


def test_five_members_go_on_without_their_leader_and_another_one(make_ensemble, connect):
    ensemble = make_ensemble(5, tickTime=500).start()
    create(connect(ensemble.hosts), "/register", b"0")
    writer = Writer(connect(ensemble.hosts, timeout=5), "/register")
    for _ in range(2):
        ensemble.leader().kill()
        writer.wait_for_progress()
    for member in ensemble.members:
        if not member.runs:
            member.start()
    assert_linearizable([writer], [connect(member.address) for member in ensemble.members])


@pytest.fixture
def relayed(make_ensemble):
    """Three members, and the relay for each pair of caller and called."""
    ensemble = make_ensemble(3, tickTime=500)
    relays = {(one, other): Relay(other.port + 1) for one, other in itertools.permutations(ensemble.members, 2)}
    for (one, other), relay in relays.items():
        one.lines = [line.replace(f":{other.port + 1}:", f":{relay.port}:") for line in one.lines]
    yield ensemble.start(), relays
    for relay in relays.values():
        relay.close()


@pytest.mark.parametrize("way", ["pause", "cut"])
def test_writes_are_linearizable_while_the_leader_is_silent(relayed, connect, way):
    ensemble, relays = relayed
    create(connect(ensemble.hosts), "/register", b"0")
    writers = {member: Writer(connect(member.address), "/register") for member in ensemble.members}
    leader = ensemble.leader()
    silenced = [leader] if way == "pause" else [relay for pair, relay in relays.items() if leader in pair]
    for part in silenced:
        part.pause()
    others = [member for member in ensemble.members if member is not leader]
    wait_until("another member leads", lambda: any(member.mode() == "leader" for member in others))
    for member in others:
        writers[member].wait_for_progress()
    for part in silenced:
        part.go_on()
    for member in others:
        writers[member].finish()
    writers[leader].wait_for_progress()
    assert_linearizable(list(writers.values()), [connect(member.address) for member in ensemble.members])


def test_an_event_comes_before_the_read_that_shows_its_change(make_ensemble, connect):
    ensemble = make_ensemble(3).start()
    writer = connect(ensemble.hosts)
    for member in ensemble.members:
        path = f"/{member.number}"
        writer.retry(writer.ensure_path, path)
        with wait_until("a session is open", functools.partial(jute.session_at, member.port)) as reader:
            reader.sendall(jute.request(jute.GET_DATA, path, b"\1"))
            assert jute.reply_from(reader)[1] == 0
            change = threading.Thread(target=writer.retry, args=(writer.set, path, b"new"))
            change.start()
            xid = None
            while xid != jute.EVENT:
                reader.sendall(jute.request(jute.GET_DATA, path, b"\0"))
                xid, _, body = jute.reply_from(reader)
                assert not body.startswith(jute.string("new"))
            assert jute.reply_from(reader)[2].startswith(jute.string("new"))
            change.join()


def test_a_session_moves_with_its_nodes_and_watches(make_ensemble, connect):
    ensemble = make_ensemble(3).start()
    client, other = connect(ensemble.hosts, timeout=30), connect(ensemble.hosts, timeout=30)
    create(client, "/mine", ephemeral=True)
    create(other, "/watched", b"0")
    client.sync("/")
    lost, fired, moved = threading.Event(), threading.Event(), threading.Event()
    client.get("/watched", watch=lambda _event: fired.set())
    session, port = client.client_id, client._connection._socket.getpeername()[1]

    def on_state(state):
        if state == KazooState.CONNECTED:
            moved.set()
        elif state == KazooState.LOST:
            lost.set()

    client.add_listener(on_state)
    home = next(member for member in ensemble.members if member.port == port)
    home.kill()
    assert moved.wait(WAIT_S) and client.client_id == session
    assert client._connection._socket.getpeername()[1] != port
    assert client.exists("/mine").ephemeralOwner == session[0]
    other.retry(other.set, "/watched", b"1")
    assert fired.wait(WAIT_S) and not lost.is_set()
    client.stop()
    other.retry(other.sync, "/")
    with pytest.raises(NoNodeError):
        other.retry(other.get, "/mine")


def test_without_a_majority_nobody_writes_and_everybody_goes_on_later(make_ensemble, connect):
    ensemble = make_ensemble(3, tickTime=500).start()
    # The one that is left.
    client = connect(ensemble.members[2].address)
    create(client, "/before")
    for member in ensemble.members[:2]:
        member.kill()
    meanwhile = client.create_async("/meanwhile")
    # With a majority it takes milliseconds. The connection may be lost first.
    meanwhile.wait(1)
    assert not meanwhile.successful()
    for member in ensemble.members[:2]:
        member.start()
    create(client, "/after")
    assert client.retry(client.exists, "/before")
