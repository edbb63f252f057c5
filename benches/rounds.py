"""What is measured counts only if nobody else took much of the machine meanwhile; otherwise it is measured again."""

import os
import pathlib
import time
from typing import Any

from jvm import CompilerMeter
from peers import TICKS_PER_S, cpu_s, load
from plan import HEADLINE_ROUNDS
from tables import Sample

__all__ = ["load"]
Report = dict[str, Any]
QUICK = os.environ.get("DOHLE_BENCH_QUICK") == "1"
# The run for the manual's page spends its time on the main rows.
FOR_PAGE = os.environ.get("DOHLE_BENCH_FOR_PAGE") == "1"
ROUNDS = int(os.environ.get("DOHLE_BENCH_ROUNDS", "1" if QUICK else str(HEADLINE_ROUNDS) if FOR_PAGE else "5"))
# Of the tests in plan.MAIN that take long.
MAIN_ROUNDS = min(ROUNDS, HEADLINE_ROUNDS)
# Of other tests that take long.
DEAR_ROUNDS = 1 if FOR_PAGE else min(ROUNDS, 3)
# What compares two runs of one broker is the median of so many short pairs: the speed of a shared machine changes within seconds.
PAIRS = 3 if QUICK else 9
# Processor time of others, as a share of the machine, above which a measurement counts for nothing.
FOREIGN_SHARE_MAX = 0.10
ATTEMPTS = 3
# On a machine that is busy all the time, measuring again does not help.
AGAIN_MAX = 0 if QUICK else 40
CORES = os.cpu_count()
KERNEL_THREADS = 2
# A process is quiet when it takes less processor time in a second.
QUIET_CPU_S = 0.1
QUIET_WAIT_S = 3 if QUICK else 15


class Disturbances:
    measured = 0
    voided = 0
    # Counted although others took more than they should.
    kept = 0


def busy_s():
    """Processor time that anybody has used so far. Linux times idleness, but samples the rest at a tick that a steady load falls in step with."""
    _user, _nice, _system, idle, wait, _irq, _softirq, steal, *_ = map(int, open("/proc/stat").readline().split()[1:])
    return time.monotonic() * CORES - (idle + wait + steal) / TICKS_PER_S


def stolen_s() -> float:
    """Processor time so far that a hypervisor has withheld from this machine."""
    return int(pathlib.Path("/proc/stat").read_text().split()[8]) / TICKS_PER_S


def broker_s(peer):
    """Processor time so far of the broker, or of all brokers of a cluster."""
    return sum(cpu_s(pid) for pid in pids(peer))


def pids(peer):
    return getattr(peer, "pids", None) or [peer.pid]


def wait_until_quiet(peer):
    """A JVM goes on compiling after its warm-up. One that never rests is measured as it is."""
    for _ in range(QUIET_WAIT_S):
        before = broker_s(peer)
        time.sleep(1)
        if broker_s(peer) - before < QUIET_CPU_S * len(pids(peer)):
            return


def known_s(peer):
    """Processor time so far of the broker, of this program and all that it has started, and of the kernel's own threads."""
    parents, taken = {}, {}
    for name in os.listdir("/proc"):
        if name.isdigit():
            try:
                fields = open(f"/proc/{name}/stat").read().rsplit(")", 1)[1].split()
            except OSError:
                continue
            parents[int(name)] = int(fields[1])
            taken[int(name)] = (int(fields[11]) + int(fields[12])) / TICKS_PER_S
    roots = {*pids(peer), os.getpid(), KERNEL_THREADS}
    total = 0
    for pid in taken:
        ancestor = pid
        while ancestor not in roots and ancestor in parents:
            ancestor = parents[ancestor]
        total += taken[pid] if ancestor in roots else 0
    ended = os.times()
    return total + ended.children_user + ended.children_system


def measured(peer, work, attempts=ATTEMPTS):
    """What `work` reports, with the processor time of the broker and the conditions of a Sample."""
    for attempt in range(attempts):
        compiler = CompilerMeter(pids(peer))
        broker, known, busy, stolen, begin = broker_s(peer), known_s(peer), busy_s(), stolen_s(), time.monotonic()
        report = work()
        report["broker_cpu_s"] = broker_s(peer) - broker
        available_s = (time.monotonic() - begin) * CORES
        report["conditions"] = {"busy": (busy_s() - busy) / available_s, "steal": (stolen_s() - stolen) / available_s}
        if (share := compiler.share()) is not None:
            report["conditions"]["compiler"] = share
        foreign = busy_s() - busy - (known_s(peer) - known)
        report["foreign"] = max(0.0, foreign) / ((time.monotonic() - begin) * CORES)
        Disturbances.measured += 1
        if report["foreign"] <= FOREIGN_SHARE_MAX:
            return report
        print(f"{peer.name}: others took {report['foreign']:.0%} of the machine", flush=True)
        if attempt + 1 < attempts and Disturbances.voided < AGAIN_MAX:
            Disturbances.voided += 1
        else:
            break
    Disturbances.kept += 1
    return report


def measured_to_disk(peer, work):
    """As `measured`, and the processor time of the whole machine but the client until all that was written is on disk."""

    def machine_s():
        ended = os.times()
        return busy_s() - ended.children_user - ended.children_system

    def counted():
        before = machine_s()
        return {**work(), "machine_before_s": before}

    os.sync()
    report = measured(peer, counted)
    os.sync()
    return {**report, "machine_cpu_s": machine_s() - report["machine_before_s"]}


def per_gb(report, key="broker_cpu_s"):
    return report[key] / (report["bytes"] / 1e9)


def rate_mb(report):
    return report["bytes"] / 1e6 / report["seconds"]


def sample(value: float, *reports: Report) -> Sample:
    """`value` with the mean conditions of the measurements that it comes from."""
    result = Sample(value)
    result.conditions = {name: sum(report["conditions"][name] for report in reports) / len(reports) for name in reports[0]["conditions"]}
    return result


def column(reports, value):
    """`value` of every report, by the kind of peer."""

    def cell(report: Any) -> float:
        return sample(value(report), report) if isinstance(report, dict) and "conditions" in report else value(report)

    return {kind: [cell(report) for report in of_kind] for kind, of_kind in reports.items()}


def warm_page_cache(folder, size=1 << 30):
    """Fresh guest memory is dear on a virtual machine: touch and free as much as the run will use."""
    path = folder / "warm"
    block = b"\0" * (1 << 20)
    with open(path, "wb") as file:
        for _ in range(size >> 20):
            file.write(block)
    path.unlink()
