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


def test_the_emulated_page_size_reaches_the_allocator() -> None:
    """Otherwise the other tests would pass with an allocator for 4 KiB, too."""
    refused = subprocess.run([*emulated("neoverse-n1", 2 * LARGEST_PAGE), "--version"], capture_output=True, text=True, check=False)
    assert "Unsupported system page size" in refused.stderr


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
