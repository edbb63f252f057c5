"""The floor of synced latencies: what the disk takes for a write like the journal's, without any broker."""

import functools
import math
import mmap
import os
import statistics
import time
from pathlib import Path

from page import Page
from peers import evict
from rounds import MAIN_ROUNDS, QUICK
from test_reads import repeated_in_background

BLOCK_BYTES, MIB = 4096, 1 << 20
RING_MIB, BACKLOG_MIB = 32, 256
RATE, SECONDS = 3000, 1 if QUICK else 4
SMALL_READ_BYTES = 128 << 10
EVICTION_BYTES = 4 * MIB
# MiB/s, and whether the kernel reads ahead.
COLD_READS = {
    "at full speed": (math.inf, True),
    "at 128 MiB/s": (128, True),
    "at 128 MiB/s, in small reads without read-ahead": (128, False),
}


def fill(path: Path, mebibytes: int) -> Path:
    block = os.urandom(MIB)
    with path.open("wb") as file:
        file.writelines(block for _ in range(mebibytes))
    os.sync()
    return path


def percentiles_ms(ring: Path) -> list[float]:
    """From when a record is due until it is durable. All records that are due share a write."""
    latencies: list[float] = []
    with open(os.open(ring, os.O_WRONLY | os.O_DIRECT | os.O_DSYNC), "wb") as file, mmap.mmap(-1, BLOCK_BYTES) as block:
        begin, position = time.monotonic(), 0
        while len(latencies) < RATE * SECONDS:
            time.sleep(max(0, begin + len(latencies) / RATE - time.monotonic()))
            due = int((time.monotonic() - begin) * RATE) + 1
            os.pwrite(file.fileno(), block, position)
            position, elapsed = (position + BLOCK_BYTES) % (RING_MIB * MIB), time.monotonic() - begin
            latencies += [(elapsed - number / RATE) * 1000 for number in range(len(latencies), due)]
    return statistics.quantiles(latencies, n=100)


def read_cold(backlog: Path, mib_per_s: float, reads_ahead: bool) -> None:
    with backlog.open("rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_NORMAL if reads_ahead else os.POSIX_FADV_RANDOM)
        buffer, begin = bytearray(MIB if reads_ahead else SMALL_READ_BYTES), time.monotonic()
        while file.readinto(buffer):
            # In steps, for the reason that `consume_from_disk` gives.
            if file.tell() % EVICTION_BYTES == 0:
                os.posix_fadvise(file.fileno(), 0, file.tell(), os.POSIX_FADV_DONTNEED)
            if (early := begin + file.tell() / MIB / mib_per_s - time.monotonic()) > 0:
                time.sleep(early)


def test_the_disk_alone(tmp_path: Path, page: Page) -> None:
    ring, backlog = fill(tmp_path / "ring", RING_MIB), fill(tmp_path / "backlog.log", BACKLOG_MIB)
    evict(tmp_path)
    percentiles_ms(ring)
    measures: dict[str, list[list[float]]] = {"synced write": []}
    for _ in range(MAIN_ROUNDS):
        measures["synced write"].append(percentiles_ms(ring))
        for how, arguments in COLD_READS.items():
            with repeated_in_background(functools.partial(read_cold, backlog, *arguments)):
                measures.setdefault(f"synced write beside a cold read {how}", []).append(percentiles_ms(ring))
    for what, rounds in measures.items():
        for percent in (50, 99):
            page.disk.add(f"{what}: p{percent}", "ms", {"floor": [percentiles[percent - 1] for percentiles in rounds]})
