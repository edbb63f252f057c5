"""Warms a JVM on its workload until its JIT compiler is nearly idle, and measures the compiler's share of its CPU time."""

import contextlib
import os
import pathlib
import time
from collections.abc import Callable, Sequence

from peers import cpu_s
from tables import COMPILER_SHARE_MAX

# Linux cuts the names of HotSpot's threads to 15 bytes.
COMPILER_THREADS = ("C1 CompilerThre", "C2 CompilerThre")


def compiler_times(pids: Sequence[int]) -> dict[str, float]:
    """CPU seconds so far of each compiler thread. Empty if none of the processes is a JVM."""
    times = {}
    for pid in pids:
        for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if (thread / "comm").read_text().startswith(COMPILER_THREADS):
                    times[thread.name] = int((thread / "schedstat").read_text().split()[0]) / 1e9
    return times


class CompilerMeter:
    """Measures from its creation. It misses threads that exit, which `-XX:-UseDynamicNumberOfCompilerThreads` prevents."""

    def __init__(self, pids: Sequence[int]) -> None:
        self.pids, self.threads, self.total = pids, compiler_times(pids), sum(map(cpu_s, pids))

    def share(self) -> float | None:
        """The compiler's share of the CPU time of the processes; None without a JVM. One that has started meanwhile counts."""
        threads = compiler_times(self.pids)
        if not threads:
            return None
        compiling = sum(seconds - self.threads.get(thread, 0) for thread, seconds in threads.items())
        return min(1.0, compiling / max(sum(map(cpu_s, self.pids)) - self.total, 1e-9))


def warm_up(pids: Sequence[int], work: Callable[[], object], seconds_max: float = 60) -> float | None:
    """Repeats `work` until the compiler has stayed below COMPILER_SHARE_MAX for a whole turn, or the time is up.

    Returns its share in the last turn. Without a JVM, and in a quick run, there is one turn.
    """

    def turn() -> float | None:
        meter = CompilerMeter(pids)
        work()
        return meter.share()

    return repeat_until_warm(turn, seconds_max)


def repeat_until_warm(turn: Callable[[], float | None], seconds_max: float = 60) -> float | None:
    """As `warm_up`, for a turn that measures the compiler's share itself."""
    begin = time.monotonic()
    while True:
        share, elapsed = turn(), time.monotonic() - begin
        if share is None:
            return None
        print(f"warm-up: the JIT compiler takes {share:.0%} after {elapsed:.0f} s", flush=True)
        if share < COMPILER_SHARE_MAX or elapsed >= seconds_max or os.environ.get("DOHLE_BENCH_QUICK") == "1":
            return share
