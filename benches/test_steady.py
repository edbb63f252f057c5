"""Small keyed batches over many partitions, with a consumer: latency, CPU and disk writes, and the highest rate at a low latency."""

import contextlib
import operator
from collections.abc import Iterator, Sequence
from typing import Any

import pytest

import steady
from page import Page
from plan import LATENCY_MAX_MS, PAGE_SHAPES, RATE_PARTITIONS, SYNC_SHAPES, steady_key
from rounds import DEAR_ROUNDS, FOR_PAGE, MAIN_ROUNDS, QUICK, Report, column, sample, wait_until_quiet
from stage import Stage, synced_columns
from test_reads import beside_a_cold_reader

pytestmark = pytest.mark.timeout(1200)

CLIENTS = {client.name: client for client in (steady.Librdkafka, steady.Java)}
# Partitions, and records per second.
SHAPES = {"librdkafka": sorted([(16, 3000), *SYNC_SHAPES]), "Java": [(16, 3000), (100, 3000), (1000, 3000)]}
RATES = [1000 * rate for rate in ((1, 3) if QUICK else (1, 2, 3, 5, 7, 10, 15, 20, 30, 50, 70, 100, 150, 200))]
# A single step can miss the limit by chance.
MISSES_MAX = 2
# Kafka compiles most for the first shape of each client.
FIRST_WARM_UP_S, WARM_UP_S = 100, 25


@pytest.fixture(params=CLIENTS)
def client(request: pytest.FixtureRequest) -> Iterator[steady.Client]:
    with contextlib.closing(CLIENTS[request.param]()) as made:
        yield made


@contextlib.contextmanager
def side_by_side(stage: Stage, client: steady.Client, kinds: Sequence[str], partitions: int) -> Iterator[dict[str, tuple[Any, str]]]:
    """A broker and a topic of each kind. Those that are not being measured are idle."""
    with contextlib.ExitStack() as stack:
        targets = {kind: stack.enter_context(stage.on(kind, partitions, warm=False)) for kind in kinds}
        steady.create_journals(client, *targets["synced"], 3000)
        yield targets


def add_shapes(
    stage: Stage, page: Page, client: steady.Client, kinds: Sequence[str], shapes: Sequence[tuple[int, int]], rounds: int
) -> None:
    for number, (partitions, rate) in enumerate(shapes):
        seconds = steady.headline_seconds(rate) if partitions >= RATE_PARTITIONS else steady.SECONDS
        reports: dict[str, list[Report]] = {kind: [] for kind in kinds}
        with side_by_side(stage, client, kinds, partitions) as targets:
            for target in targets.values():
                steady.warm(client, *target, rate, WARM_UP_S if number else FIRST_WARM_UP_S)
            for kind in list(kinds) * rounds:
                reports[kind].append(steady.measure(client, *targets[kind], rate, seconds))
                if kind == "kafka":
                    wait_until_quiet(targets[kind][0])
        shape = f"with {client.name}, {partitions:,} partition{'s' * (partitions > 1)}, {rate:,} records/s"
        for name, (text, unit) in steady.MEASURES.items():
            if name in reports["synced"][0]:
                values = synced_columns(column(reports, operator.itemgetter(name)))
                page.steady.add(f"{shape}: {text}", unit, values, key=steady_key(name, client.name, partitions, rate))


def test_steady_load(stage: Stage, page: Page, client: steady.Client) -> None:
    shapes = [(16, 3000)] if QUICK else PAGE_SHAPES if FOR_PAGE else SHAPES[client.name]
    add_shapes(stage, page, client, ("synced", "dohle", "kafka"), shapes, MAIN_ROUNDS)


def test_cost_of_syncing(stage: Stage, page: Page) -> None:
    """For tuning: three minutes, without Kafka."""
    add_shapes(stage, page, steady.Librdkafka(), ("synced", "dohle"), SYNC_SHAPES, min(MAIN_ROUNDS, 2))
    beside_a_cold_reader(stage, page, ["synced"])


def test_cpu_of_syncing(stage: Stage, page: Page) -> None:
    """For tuning: only the shapes that have a goal for CPU."""
    add_shapes(stage, page, steady.Librdkafka(), ("synced", "kafka"), [(16, 3000), (100, 3000)], MAIN_ROUNDS)


def climb(client: steady.Client, peer: Any, topic: str) -> dict[int, Report]:
    """Raises the rate until the p99 stays above the limit."""
    reports, misses = {}, 0
    for rate in RATES:
        reports[rate] = steady.measure(client, peer, topic, rate, seconds=3)
        misses = 0 if reports[rate]["p99"] < LATENCY_MAX_MS else misses + 1
        if misses == MISSES_MAX:
            break
    return reports


def highest_rate(reports: dict[int, Report]) -> float:
    return max((sample(rate, report) for rate, report in reports.items() if report["p99"] < LATENCY_MAX_MS), default=0)


def test_offered_rate(stage: Stage, page: Page, client: steady.Client) -> None:
    climbs: dict[str, list[dict[int, Report]]] = {"synced": [], "kafka": []}
    with side_by_side(stage, client, list(climbs), RATE_PARTITIONS) as targets:
        for target in targets.values():
            steady.warm(client, *target, 5000, FIRST_WARM_UP_S)
        for kind in list(climbs) * (DEAR_ROUNDS if client.name == "Java" else MAIN_ROUNDS):
            climbs[kind].append(climb(client, *targets[kind]))
            wait_until_quiet(targets[kind][0])
    what = f"with {client.name}: highest rate with a p99 under {LATENCY_MAX_MS} ms"
    highest = synced_columns(column(climbs, highest_rate))
    page.rates.add(what, "1/s", highest, more_is_better=True, key=f"highest rate {client.name}")
    for rate in RATES:
        # The median of only those rounds that got this far would be too good.
        reports = {kind: [each[rate] for each in rounds] for kind, rounds in climbs.items() if all(rate in each for each in rounds)}
        values = synced_columns(column(reports, operator.itemgetter("p99")))
        page.rates.add(f"with {client.name}, {rate:,} records/s: end-to-end p99", "ms", values, key=f"offered {client.name} {rate}")
