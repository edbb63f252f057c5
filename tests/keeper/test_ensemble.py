"""Three members, of which one after the other fails: what was acknowledged stays, and nobody goes back in time."""

import functools
import itertools
import threading
from collections.abc import Callable, Iterator

import pytest
from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import NoNodeError

from harness import jute
from harness.keeper import WAIT_S, Ensemble, Member, create, wait_until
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


type Relayed = tuple[Ensemble, dict[tuple[Member, Member], Relay]]


@pytest.fixture
def make_relayed(make_ensemble: Callable[..., Ensemble]) -> Iterator[Callable[..., Relayed]]:
    """Makes three members, and the relay for each pair of caller and called."""
    relays: dict[tuple[Member, Member], Relay] = {}

    def make(**settings: int) -> Relayed:
        ensemble = make_ensemble(3, **settings)
        relays.update({(one, other): Relay(other.port + 1) for one, other in itertools.permutations(ensemble.members, 2)})
        for (one, other), relay in relays.items():
            one.lines = [line.replace(f":{other.port + 1}:", f":{relay.port}:") for line in one.lines]
        return ensemble.start(), relays

    yield make
    for relay in relays.values():
        relay.close()


@pytest.mark.parametrize("way", ["pause", "cut"])
def test_writes_are_linearizable_while_the_leader_is_silent(make_relayed, connect, way):
    ensemble, relays = make_relayed(tickTime=500)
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


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_member_that_is_cut_off_disconnects_the_holder_of_a_lock_before_it_expires(
    make_relayed: Callable[..., Relayed], connect: Callable[..., KazooClient], role: str
) -> None:
    # Neither syncLimit nor the client's own timeout can end the connection: the member responds to its pings.
    ensemble, relays = make_relayed(tickTime=500, syncLimit=1000)
    leader = ensemble.leader()
    cut = leader if role == "leader" else next(member for member in ensemble.members if member is not leader)
    rival = connect(",".join(member.address for member in ensemble.members if member is not cut))
    holder = connect(cut.address, timeout=6)
    create(holder, "/lock", ephemeral=True)
    rival.retry(rival.sync, "/")
    disconnected = threading.Event()
    holder.add_listener(lambda _state: disconnected.set())
    for pair, relay in relays.items():
        if cut in pair:
            relay.pause()
    wait_until("the session has expired", lambda: not rival.retry(rival.exists, "/lock"))
    assert disconnected.is_set()
    assert "no leader has confirmed it in time" in cut.said()
    for relay in relays.values():
        relay.go_on()


def test_an_election_ends_no_session(make_ensemble: Callable[..., Ensemble], connect: Callable[..., KazooClient]) -> None:
    ensemble = make_ensemble(3, tickTime=500).start()
    leader = ensemble.leader()
    follower = next(member for member in ensemble.members if member is not leader)
    holder, watcher = connect(follower.address, timeout=6), connect(follower.address)
    create(holder, "/lock", ephemeral=True)
    session = holder.client_id
    leader.kill()
    # A silent session of the maximum length, 10 s, ends only after the holder has outlived its timeout under the new leader.
    with wait_until("a session is open", functools.partial(jute.session_at, follower.port)) as silent:
        assert silent.recv(1) == b""
    assert watcher.retry(watcher.exists, "/lock").ephemeralOwner == session[0]
    assert holder.retry(holder.exists, "/lock") and holder.client_id == session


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
