"""ZooKeeper's protocol by hand, for what no real client does, or does too slowly."""

import socket
import struct

from harness.keeper import WAIT_S

CREATE, EXISTS, GET_DATA, SET_DATA = 1, 3, 4, 5
# The xid of a frame that says that a watch has fired.
EVENT = -1


def framed(content):
    return struct.pack(">i", len(content)) + content


def string(text):
    return framed(text.encode())


def greeting(timeout_ms, session=0, password=bytes(16)):
    return framed(struct.pack(">iqiq", 0, 0, timeout_ms, session) + framed(password))


def request(op, path, rest):
    return framed(struct.pack(">ii", 1, op) + string(path) + rest)


def create_ephemeral(path):
    acl = struct.pack(">ii", 1, 31) + string("world") + string("anyone")
    return request(CREATE, path, framed(b"") + acl + struct.pack(">i", 1))


def dial(port, first):
    """A connection on which these bytes were sent."""
    connection = socket.create_connection(("127.0.0.1", port), WAIT_S)
    connection.sendall(first)
    return connection


def session_at(port):
    """A connection with a new session that lasts as long as it may; None if the server does not open one."""
    connection = dial(port, greeting(3_600_000))
    return connection if frame_from(connection) else connection.close()


def frame_from(connection):
    """Empty if the connection ends before it."""
    length = _read(connection, 4)
    return length and _read(connection, struct.unpack(">i", length)[0])


def reply_from(connection):
    """The xid, the error and the body of the next frame."""
    frame = frame_from(connection)
    xid, _zxid, error = struct.unpack_from(">iqi", frame)
    return xid, error, frame[16:]


def _read(connection, count):
    content = b""
    try:
        while len(content) < count and (more := connection.recv(count - len(content))):
            content += more
    except ConnectionResetError:
        pass
    return content if len(content) == count else b""
