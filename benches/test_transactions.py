"""P19: transactions, with the second protocol, beside Apache Kafka."""

import re
import statistics
import subprocess

import pytest

from harness.node import BINARY
from rounds import DEAR_ROUNDS, PAIRS, QUICK, column, load, measured, warm_page_cache
from stage import KIB, names
from tables import Goal

# Of a topic; the producers write to them in turn.
PARTITIONS = 8
SECONDS = 3 if QUICK else 10
COMMITS = {"os": ("dohle", "kafka", 1), "commit": ("synced", "kafka synced", 2)}
RATE = re.compile(r"records sent, ([\d.]+) records/sec")


def transact(peer, topic, producers):
    # All of them count, since the processor time of all is taken.
    arguments = ["--topic", topic, "--partitions", PARTITIONS, "--producers", producers, "--seconds", SECONDS, "--warm-up-seconds", 0]
    return measured(peer, lambda: load("transactions", "--bootstrap-server", peer.address, *arguments))


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("producers", [1, 32])
def test_p19_transactions_of_one_record(stage, page, producers):
    reports = {"dohle": [], "kafka": []}
    stage.warm_up(lambda peer, topic: transact(peer, topic, producers), partitions=PARTITIONS)
    for _ in range(DEAR_ROUNDS):
        for kind, taken in reports.items():
            with stage.on(kind, PARTITIONS, warm=False) as (peer, topic):
                taken.append(transact(peer, topic, producers))
    what = f"transactions of one record, {producers} producer{'s' if producers > 1 else ''}"
    goals = [Goal(10_000), Goal(1, "kafka")] if producers > 1 else [Goal(1, "kafka")]
    rates = column(reports, lambda report: report["transactions"] / report["seconds"])
    page.beside.add(f"{what}: rate", "1/s", rates, goals, more_is_better=True)
    costs = column(reports, lambda report: report["broker_cpu_s"] / report["transactions"] * 1e6)
    page.beside.add(f"{what}: broker CPU for each", "µs", costs)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("policy", COMMITS)
def test_p19_commits(stage, page, policy):
    """Of one producer that has the broker to itself."""
    ours, theirs, median_max = COMMITS[policy]
    reports = {"dohle": [], "kafka": []}
    stage.warm_up(lambda peer, topic: transact(peer, topic, 1), theirs, PARTITIONS)
    for _ in range(DEAR_ROUNDS):
        for column_name, kind in (("dohle", ours), ("kafka", theirs)):
            with stage.on(kind, PARTITIONS, warm=False) as (peer, topic):
                reports[column_name].append(transact(peer, topic, 1))
    table = page.beside if policy == "os" else page.synced
    for quantile, goal in (("p50", Goal(median_max)), ("p99", Goal(1, "kafka"))):
        taken = column(reports, lambda report: report["commit_us"][quantile] / 1000)
        table.add(f"commit of a transaction, `{policy}`: {quantile}", "ms", taken, [goal])


def records_per_s(peer, topic, *arguments):
    """With our own tool, which speaks the second protocol with every broker."""
    words = [
        "producer-perf-test", "--bootstrap-server", peer.address, "--topic", topic, "--record-size", KIB, "--throughput", -1,
        "--num-records", 200_000 if QUICK else 400_000, *arguments,
    ]  # fmt: skip
    finished = subprocess.run([BINARY, *map(str, words)], capture_output=True, text=True, timeout=300)
    assert finished.returncode == 0, finished.stderr
    return {"rate": float(RATE.search(finished.stdout.splitlines()[-1])[1])}


@pytest.mark.timeout(1800)
def test_p19_transactions_of_100_ms(stage, page):
    def rate(peer, *arguments):
        topic = next(names)
        peer.create(topic, file_delete_delay_ms=0)
        warm_page_cache(peer.folder)
        report = measured(peer, lambda: records_per_s(peer, topic, *arguments))
        peer.delete(topic)
        return report["rate"]

    def work(peer, _topic):
        return {"share": statistics.median(rate(peer, "--transaction-duration-ms", 100) / rate(peer) for _ in range(PAIRS))}

    shares = column(stage.turns(("dohle", "kafka"), work, DEAR_ROUNDS), lambda report: report["share"])
    what = "rate with transactions of 100 ms, as a share of the rate without"
    page.beside.add(what, "", shares, [Goal(0.95)], more_is_better=True)
