"""The server's side of Kerberos for scripted servers, on MIT's GSS-API library. It reads `KRB5_CONFIG` and `KRB5_KTNAME`."""

import ctypes
from ctypes import byref, c_int, c_size_t, c_uint32, c_void_p


class GssError(Exception):
    pass


class Buffer(ctypes.Structure):
    _fields_ = (("length", c_size_t), ("value", c_void_p))

    @classmethod
    def of(cls, data: bytes) -> "Buffer":
        """Valid as long as `data` is."""
        return cls(len(data), ctypes.cast(data, c_void_p))

    def take(self) -> bytes:
        data = ctypes.string_at(self.value, self.length)
        call("release_buffer", byref(self))
        return data


def call(function: str, *arguments: object) -> None:
    """Any status but plain success is an error, including a token that is replayed or out of order."""
    minor = c_uint32()
    if major := getattr(ctypes.CDLL("libgssapi_krb5.so.2"), f"gss_{function}")(byref(minor), *arguments):
        raise GssError(f"gss_{function}: status {major:#x}, {minor.value}")


class Acceptor:
    """The security context for a client's first token, which may be wrapped in SPNEGO."""

    def __init__(self, token: bytes) -> None:
        self.context, name, reply, text = c_void_p(), c_void_p(), Buffer(), Buffer()
        call("accept_sec_context", byref(self.context), None, byref(Buffer.of(token)), None, byref(name), None, byref(reply), *[None] * 3)
        call("display_name", name, byref(text), None)
        self.reply, self.client = reply.take(), text.take().decode()

    def wrap(self, message: bytes, encrypt: bool) -> bytes:
        token = Buffer()
        call("wrap", self.context, int(encrypt), 0, byref(Buffer.of(message)), None, byref(token))
        return token.take()

    def unwrap(self, token: bytes, expect_encrypted: bool) -> bytes:
        message, is_encrypted = Buffer(), c_int()
        call("unwrap", self.context, byref(Buffer.of(token)), byref(message), byref(is_encrypted), None)
        assert bool(is_encrypted.value) == expect_encrypted
        return message.take()
