"""The binary of `cargo xtask cross-build` under qemu-user. Emulation on x86-64 does not show faults of memory ordering."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import smoke
from confluent_kafka import Producer

from harness.node import BINARY, ROOT

pytestmark = pytest.mark.long

ARM_BINARY = os.environ.get("DOHLE_ARM_BINARY", str(ROOT / "target/aarch64-unknown-linux-gnu/release/dohle"))
LARGEST_PAGE = 65536


def emulated(cpu: str, page_bytes: int) -> list[str]:
    return ["qemu-aarch64-static", "-cpu", cpu, "-p", str(page_bytes), ARM_BINARY]


# The first generation of 64-bit Arm, and a server processor.
@pytest.fixture(params=[("cortex-a53", 4096), ("neoverse-n1", 16384), ("neoverse-n1", LARGEST_PAGE)], ids=lambda p: f"{p[0]}-{p[1]}")
def arm(request: pytest.FixtureRequest) -> list[str]:
    return emulated(*request.param)


def test_the_binary_is_static_and_aligned_for_the_largest_pages() -> None:
    headers = subprocess.check_output(["readelf", "--wide", "--program-headers", ARM_BINARY], text=True)
    assert "INTERP" not in headers
    assert {int(line.split()[-1], 16) for line in headers.splitlines() if " LOAD " in line} == {LARGEST_PAGE}


def test_the_emulator_and_the_allocator_have_the_largest_pages(tmp_path: Path) -> None:
    """qemu silently ignores a page size that it does not support."""
    *qemu, binary = emulated("neoverse-n1", LARGEST_PAGE)
    source = b"#include <unistd.h>\nint main(void) { return sysconf(_SC_PAGESIZE) / 1024; }"
    subprocess.run(["aarch64-linux-gnu-gcc", "-static", "-xc", "-", "-o", tmp_path / "probe"], input=source, check=True)
    assert subprocess.call([*qemu, tmp_path / "probe"]) * 1024 == LARGEST_PAGE
    env = os.environ | {"_RJEM_MALLOC_CONF": "stats_print:true"}
    statistics = subprocess.check_output([*qemu, binary, "--version"], env=env, stderr=subprocess.STDOUT, text=True)
    assert f"\nPage size: {LARGEST_PAGE}\n" in statistics


@pytest.mark.parametrize("check", [smoke.quickstart, smoke.tls, smoke.crash_recovery])
def test_smoke(arm: list[str], check: Callable[[list[str], Path], None], tmp_path: Path) -> None:
    check(arm, tmp_path / "data")


def test_each_architecture_recovers_what_librdkafka_wrote_to_the_other(arm: list[str], tmp_path: Path) -> None:
    written: list[str] = []
    for dohle in (arm, [BINARY], arm):
        with smoke.running(dohle, tmp_path / "data") as node:
            for codec in smoke.CODECS:
                producer = Producer({"bootstrap.servers": node.address, "compression.type": codec, "enable.idempotence": True})
                for record in smoke.RECORDS:
                    producer.produce("events", record.encode())
                    assert producer.flush(smoke.TIMEOUT_S) == 0
                written += smoke.RECORDS
            assert node.consume(len(written)) == written
