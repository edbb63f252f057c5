"""New file systems on loop devices, so that a measurement does not depend on how the machine's own was made. Needs root."""

import contextlib
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from plan import CLOUD_ACCESS_MS, CLOUD_MB_PER_S, CLOUD_OPERATIONS_PER_S, WRITE_BACK_S

CAN_BE_MADE = os.geteuid() == 0
# Nothing is left for ext4 to initialise during a measurement, and the image keeps its blocks.
MKFS_OPTIONS = ["-O", "has_journal", "-N", "50000", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0"]


def run(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@contextlib.contextmanager
def written_back(folder: Path) -> Iterator[None]:
    """Some machines postpone write-back for minutes, which would hide its cost."""
    has_ended = threading.Event()

    def repeat() -> None:
        while not has_ended.wait(WRITE_BACK_S):
            run("sync", "--file-system", folder)

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


@contextlib.contextmanager
def mounted(image: Path) -> Iterator[Path]:
    folder = image.with_name("mounted")
    folder.mkdir()
    run("mkfs.ext4", "-q", *MKFS_OPTIONS, image)
    device = run("losetup", "--find", "--show", "--direct-io=on", image)
    try:
        run("mount", "-o", "noatime", device, folder)
    finally:
        # A device that is in use is freed when it is unmounted.
        run("losetup", "--detach", device)
    try:
        with written_back(folder):
            yield folder
    finally:
        run("umount", "--lazy", folder)


@contextlib.contextmanager
def local_volume(gibibytes: int) -> Iterator[Path]:
    """ext4 in a file on the machine's disk."""
    with tempfile.TemporaryDirectory(prefix="dohle-bench-") as parent:
        image = Path(parent, "image")
        run("fallocate", "--length", f"{gibibytes}G", image)
        with mounted(image) as folder:
            yield folder


class CloudVolume:
    """ext4 in memory, with the limits and the latency of a network volume."""

    def __init__(self, folder: Path, process: subprocess.Popen[str]) -> None:
        self.folder, self._process = folder, process

    @contextlib.contextmanager
    def slowed(self, milliseconds: int) -> Iterator[None]:
        """Adds that time to each read and write."""
        print(CLOUD_ACCESS_MS + milliseconds, file=self._process.stdin, flush=True)
        try:
            yield
        finally:
            print(CLOUD_ACCESS_MS, file=self._process.stdin, flush=True)

    def trim(self) -> None:
        """Frees the memory of deleted files."""
        run("sync", "--file-system", self.folder)
        run("fstrim", self.folder)


@contextlib.contextmanager
def cloud_volume(gibibytes: int) -> Iterator[CloudVolume]:
    limits = (gibibytes << 30, CLOUD_MB_PER_S * 1_000_000, CLOUD_OPERATIONS_PER_S, CLOUD_ACCESS_MS)
    with tempfile.TemporaryDirectory(prefix="dohle-bench-") as parent, contextlib.ExitStack() as stack:
        image = Path(parent, "image")
        image.touch()
        command = [sys.executable, Path(__file__).with_name("slow_image.py"), image, *map(str, limits)]
        # In its own session, Ctrl-C does not end it while the file system still needs it.
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
        stack.enter_context(process)
        stack.callback(process.kill)
        assert process.stdout.readline(), "the volume could not be mounted"
        stack.callback(run, "umount", "--lazy", image)
        yield CloudVolume(stack.enter_context(mounted(image)), process)
