"""A disk in memory whose writes per second can be limited, as those of a cloud volume are. Needs root, for a loop device and a cgroup."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from harness.power import PowerCutDisk

CGROUPS = Path("/sys/fs/cgroup")
# Of cgroup v1. Without it, the machine has v2.
BLKIO = CGROUPS / "blkio"
IMAGE_BYTES = 2 << 30


def can_limit() -> bool:
    controllers = CGROUPS / "cgroup.subtree_control"
    return os.geteuid() == 0 and (BLKIO.exists() or (controllers.exists() and "io" in controllers.read_text().split()))


class LimitedDisk:
    """A limit applies only to this disk, and only to the processes that were added."""

    def __init__(self, folder: Path, cgroup: Path) -> None:
        self.folder, self.cgroup = folder, cgroup

    def add(self, pid: int) -> None:
        (self.cgroup / "cgroup.procs").write_text(str(pid))

    def limit(self, writes_per_second: int | None) -> None:
        number = self.folder.stat().st_dev
        device = f"{os.major(number)}:{os.minor(number)}"
        if BLKIO.exists():
            (self.cgroup / "blkio.throttle.write_iops_device").write_text(f"{device} {writes_per_second or 0}")
        else:
            (self.cgroup / "io.max").write_text(f"{device} wiops={writes_per_second or 'max'}")


@contextlib.contextmanager
def limited_disk() -> Iterator[LimitedDisk]:
    """Its processes must have ended before the block does."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="dohle-bench-", dir="/dev/shm")))
        image = PowerCutDisk(folder, IMAGE_BYTES).mount()
        stack.callback(image.kill)
        cgroup = (BLKIO if BLKIO.exists() else CGROUPS) / folder.name
        cgroup.mkdir()
        stack.callback(cgroup.rmdir)
        yield LimitedDisk(image.mount_point, cgroup)
