"""Tokens from MIT's GSSAPI library, for tests that send them in their own way. It uses the ticket cache of the environment."""

import ctypes
from ctypes import byref, c_size_t, c_uint32, c_void_p

INTEGRITY = 32


class Buffer(ctypes.Structure):
    _fields_ = (("length", c_size_t), ("value", c_void_p))

    @staticmethod
    def of(data: bytes) -> "Buffer":
        buffer = Buffer(len(data), ctypes.cast(data, c_void_p))
        buffer.owner = data
        return buffer

    def __bytes__(self) -> bytes:
        return ctypes.string_at(self.value, self.length)


def call(function: str, *arguments: object) -> None:
    minor = c_uint32()
    major = getattr(ctypes.CDLL("libgssapi_krb5.so.2"), function)(byref(minor), *arguments)
    assert major == 0, f"{function}: {major:#x}, {minor.value}"


class Context:
    """A context without mutual authentication. `token` is the client's first."""

    def __init__(self, service: str) -> None:
        self._handle, name, token = c_void_p(), c_void_p(), Buffer()
        call("gss_import_name", byref(Buffer.of(service.encode())), None, byref(name))
        call("gss_init_sec_context", None, byref(self._handle), name, None, INTEGRITY, 0, None, None, None, byref(token), None, None)
        self.token = bytes(token)

    def choose(self, offer: bytes, authorization_id: bytes = b"") -> bytes:
        """Verifies the server's offer, and chooses no security layer."""
        message, token = Buffer(), Buffer()
        call("gss_unwrap", self._handle, byref(Buffer.of(offer)), byref(message), None, None)
        assert bytes(message)[0] == 1
        call("gss_wrap", self._handle, 0, 0, byref(Buffer.of(b"\1\0\0\0" + authorization_id)), None, byref(token))
        return bytes(token)
