"""A client that asks for much, or for too much, does no harm to others."""

import contextlib
import resource
import struct

import pytest

from harness import jute
from harness.keeper import Ensemble, wait_until
from harness.power import CAN_BE_CUT, PowerCutDisk

NO_NODE, THROTTLED = -101, -127
# Clients that are made by hand send no pings.
PATIENT = {"maxSessionTimeout": 3_600_000, "maxClientCnxns": 0, "syncLimit": 30, "4lw_commands_whitelist": "mntr"}


def test_z2_a_node_has_a_megabyte_and_a_longer_request_closes_its_connection(shared, connect, path):
    client, content = connect(shared.hosts), bytes(range(250)) * 4_000
    client.create(path, content)
    with jute.session_at(shared.members[0].port) as greedy:
        greedy.sendall(struct.pack(">i", 1 << 20))
        assert jute.frame_from(greedy) == b""
    assert client.get(path)[0] == content


def test_z4_a_wrong_password_closes_only_the_connection_that_brought_it(shared, connect, path):
    client, states = connect(shared.hosts), []
    client.add_listener(states.append)
    with jute.dial(shared.members[0].port, jute.greeting(4000, session=client.client_id[0])) as mistaken:
        assert struct.unpack_from(">iiq", jute.frame_from(mistaken)) == (0, 0, 0)
        assert jute.frame_from(mistaken) == b""
    assert client.create(path) == path and not states


def test_z5_a_hundred_thousand_watches_come_and_go(make_ensemble, connect):
    (member,) = make_ensemble(**PATIENT).start().members
    with jute.session_at(member.port) as watcher:
        for thousand in range(100):
            watcher.sendall(b"".join(jute.request(jute.EXISTS, f"/{thousand}-{number}", b"\1") for number in range(1000)))
            assert all(jute.reply_from(watcher)[1] == NO_NODE for _ in range(1000))
        assert "zk_watch_count\t100000\n" in member.word("mntr")
        connect(member.address).create("/77-777")
        xid, _, event = jute.reply_from(watcher)
        assert xid == jute.EVENT and event.endswith(jute.string("/77-777"))
    wait_until("the watches are gone", lambda: "zk_watch_count\t0\n" in member.word("mntr"))


@pytest.mark.long
def test_z6_ten_thousand_sessions_are_served(make_ensemble, connect):
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files_max < 11_000:
        pytest.skip("too few open files are allowed")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    (member,) = make_ensemble(**PATIENT).start().members
    other = connect(member.address)
    other.create("/all")
    with contextlib.ExitStack() as connections:
        for first in range(0, 10_000, 250):
            requests = [jute.greeting(3_600_000) + jute.create_ephemeral(f"/all/{number}") for number in range(first, first + 250)]
            for connection in [connections.enter_context(jute.dial(member.port, request)) for request in requests]:
                assert jute.frame_from(connection) and jute.reply_from(connection)[1] == 0
        assert other.set("/all", b"served").numChildren == 10_000


@pytest.mark.skipif(not CAN_BE_CUT, reason="a loop device needs root")
def test_z7_a_full_disk_refuses_writes_until_there_is_room(tmp_path, connect):
    with contextlib.ExitStack() as stack:
        disk = PowerCutDisk(tmp_path / "disk", size=128 << 20).mount()
        stack.callback(disk.kill)
        (member,) = Ensemble(tmp_path, dataLogDir=disk.mount_point, **PATIENT).members
        stack.callback(member.kill)
        reader = connect(member.start().address)
        reader.create("/node")
        writer = stack.enter_context(jute.session_at(member.port))
        errors = []

        def write():
            writer.sendall(jute.request(jute.SET_DATA, "/node", jute.framed(bytes(100_000)) + struct.pack(">i", -1)))
            errors.append(jute.reply_from(writer)[1])
            return errors[-1]

        filling = disk.fill()
        assert wait_until("a write is refused", write) == THROTTLED
        assert reader.exists("/node").version == errors.count(0)
        filling.unlink()
        wait_until("a write is taken", lambda: write() == 0)
        member.kill()
        assert connect(member.start().address).exists("/node").version == errors.count(0)
