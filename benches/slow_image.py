"""A disk image in memory whose latency can change while it is in use. It is mounted over a file with FUSE, to back a loop device.

python slow_image.py FILE BYTES BYTES_PER_S OPERATIONS_PER_S ACCESS_MS

It prints a line once it is mounted, takes a new ACCESS_MS from each line of input, and ends when it is unmounted. A flush takes no
time, as on a volume without a volatile cache. The messages are those of Linux's `include/uapi/linux/fuse.h`."""

import ctypes
import enum
import errno
import heapq
import math
import mmap
import os
import select
import stat
import struct
import sys
import time

REQUEST_BYTES_MAX = 1 << 20
# A larger read or write counts as several operations.
OPERATION_BYTES_MAX = 256 << 10
# An idle volume saves up its limits for so long.
BURST_S = 0.02
# FUSE_ASYNC_READ, FUSE_BIG_WRITES, FUSE_ASYNC_DIO and FUSE_MAX_PAGES.
FEATURES = 1 | 1 << 5 | 1 << 15 | 1 << 22
IN_FLIGHT_MAX = 256
ATTRIBUTES_VALID_S = 86_400

# The fields that are used of fuse_in_header, and of fuse_read_in, fuse_write_in and fuse_fallocate_in.
REQUEST, TRANSFER, RANGE = struct.Struct("=4xIQ24x"), struct.Struct("=8xQI20x"), struct.Struct("=8xQQ")
RESPONSE = struct.Struct("=IiQ")


class Opcode(enum.IntEnum):
    FORGET = 2
    GETATTR = 3
    SETATTR = 4
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    INIT = 26
    INTERRUPT = 36
    BATCH_FORGET = 42
    FALLOCATE = 43


class Limit:
    """A token bucket."""

    def __init__(self, per_second: int) -> None:
        self.per_second, self.free_at = per_second, 0.0

    def take(self, amount: int, now: float) -> float:
        """Returns the time at which the amount is paid for."""
        self.free_at = max(self.free_at, now - BURST_S) + amount / self.per_second
        return self.free_at


class Image:
    def __init__(self, device: int, size: int, bytes_per_s: int, operations_per_s: int, access_ms: int) -> None:
        self.device, self.access_ms = device, access_ms
        self.bandwidth, self.operations = Limit(bytes_per_s), Limit(operations_per_s)
        self.memory = mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_NORESERVE)
        self.request = memoryview(bytearray(REQUEST_BYTES_MAX + mmap.PAGESIZE))
        # A heap of responses: when each is due, the id of its request, and its body.
        self.delayed: list[tuple[float, int, bytes]] = []
        pages_max = REQUEST_BYTES_MAX // mmap.PAGESIZE
        attributes = struct.pack("=Q8xQQQ36xII20x", ATTRIBUTES_VALID_S, 1, size, size // 512, stat.S_IFREG | 0o600, 1)
        self.fixed_responses: dict[int, bytes] = {
            Opcode.INIT: struct.pack("=II4xIHHI4xH34x", 7, 31, FEATURES, IN_FLIGHT_MAX, IN_FLIGHT_MAX, REQUEST_BYTES_MAX, pages_max),
            Opcode.GETATTR: attributes,
            Opcode.SETATTR: attributes,
            Opcode.OPEN: bytes(16),
            Opcode.STATFS: struct.pack("=40xI36x", mmap.PAGESIZE),
            Opcode.RELEASE: b"",
        }

    def serve(self) -> None:
        inputs = [sys.stdin.fileno(), self.device]
        while True:
            timeout_s = max(0, self.delayed[0][0] - time.monotonic()) if self.delayed else None
            for ready in select.select(inputs, [], [], timeout_s)[0]:
                if ready == self.device:
                    os.readv(self.device, [self.request])
                    self.handle(*REQUEST.unpack_from(self.request), self.request[REQUEST.size :])
                elif lines := os.read(ready, mmap.PAGESIZE).split():
                    self.access_ms = int(lines[-1])
                else:
                    inputs.remove(ready)
            while self.delayed and self.delayed[0][0] <= time.monotonic():
                self.respond(*heapq.heappop(self.delayed)[1:])

    def handle(self, opcode: int, request_id: int, body: memoryview) -> None:
        match opcode:
            case Opcode.READ:
                offset, size = TRANSFER.unpack_from(body)
                self.delay(request_id, size, self.memory[offset : offset + size])
            case Opcode.WRITE:
                offset, size = TRANSFER.unpack_from(body)
                self.memory[offset : offset + size] = body[TRANSFER.size : TRANSFER.size + size]
                self.delay(request_id, size, struct.pack("=I4x", size))
            case Opcode.FALLOCATE:
                # mkfs and the loop device only punch holes and zero ranges, in whole pages.
                self.memory.madvise(mmap.MADV_DONTNEED, *RANGE.unpack_from(body))
                self.respond(request_id, b"")
            case Opcode.FORGET | Opcode.BATCH_FORGET | Opcode.INTERRUPT:
                pass
            case _:
                self.respond(request_id, self.fixed_responses.get(opcode, b""), 0 if opcode in self.fixed_responses else errno.ENOSYS)

    def delay(self, request_id: int, size: int, body: bytes) -> None:
        now = time.monotonic()
        operations = math.ceil(size / OPERATION_BYTES_MAX)
        due = max(now + self.access_ms / 1000, self.bandwidth.take(size, now), self.operations.take(operations, now))
        heapq.heappush(self.delayed, (due, request_id, body))

    def respond(self, request_id: int, body: bytes, error: int = 0) -> None:
        os.writev(self.device, [RESPONSE.pack(RESPONSE.size + len(body), -error, request_id), body])


def main(path: str, *numbers: str) -> None:
    device = os.open("/dev/fuse", os.O_RDWR)
    image = Image(device, *map(int, numbers))
    options = f"fd={device},rootmode={stat.S_IFREG:o},user_id=0,group_id=0"
    if ctypes.CDLL(None, use_errno=True).mount(b"slow-image", os.fsencode(path), b"fuse", ctypes.c_ulong(0), options.encode()):
        raise SystemExit(f"cannot mount {path}: {os.strerror(ctypes.get_errno())}")
    print("mounted", flush=True)
    try:
        image.serve()
    except OSError as error:
        # After the unmount, reads fail with the first and responses with the second.
        if error.errno not in (errno.ENODEV, errno.ENOENT):
            raise


if __name__ == "__main__":
    main(*sys.argv[1:])
