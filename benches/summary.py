"""The table that opens the page and stands in the README, and the rules that keep it fair.

plan.py chooses the rows before they are measured. A row that turns out unfair leaves the table, and is named below it."""

import dataclasses

from page import Page
from plan import HEADLINES, Headline
from tables import BUSY_SHARE_MAX, COLUMNS, COMPILER_SHARE_MAX, STEAL_SHARE_MAX, Row, factor, median, number


def unfairness(row: Row, ours: str = "dohle") -> str | None:
    """Why the column `ours` of a row under load cannot be compared with Kafka's."""
    busy, steal = row.shares("busy"), row.shares("steal")
    if not {ours, "kafka"} <= busy.keys():
        return "the machine's load was not recorded"
    for name in ("kafka", ours):
        if busy[name] >= BUSY_SHARE_MAX:
            return f"{COLUMNS[name]} was short of cores"
    if row.shares("compiler").get("kafka", 0) >= COMPILER_SHARE_MAX:
        return "Kafka's JVM was not warm"
    # Syncing can cause CPU steal, so steal never excuses a loss.
    is_win = median(row.values[ours]) < median(row.values["kafka"])
    if is_win and row.is_latency and steal.get("kafka", 0) >= max(STEAL_SHARE_MAX, steal.get(ours, 0)):
        return "the hypervisor paused Kafka more than Dohle"
    return None


@dataclasses.dataclass(frozen=True)
class Comparison:
    """A headline row that was measured for Dohle and for Kafka."""

    headline: Headline
    row: Row
    ratio: float

    @property
    def objection(self) -> str | None:
        return unfairness(self.row) if self.headline.is_under_load else None

    @property
    def has_steal(self) -> bool:
        return self.row.is_latency and any(share >= STEAL_SHARE_MAX for share in self.row.shares("steal").values())

    def ratio_without_syncs(self, page: Page) -> float | None:
        """Only the steady load has Dohle without syncs as its baseline. Other loads have a row of their own for that."""
        if any(self.row is row for row in page.steady.rows):
            unsynced, ours = self.row, "base"
        else:
            unsynced, ours = next((row for row in page.beside.rows if row.measure == self.headline.unsynced), None), "dohle"
        if not unsynced or unfairness(unsynced, ours):
            return None
        return median(unsynced.values[ours]) / median(unsynced.values["kafka"])

    def cells(self, page: Page) -> list[str]:
        values = [f"{number(median(self.row.values[name]))} {self.row.unit}".strip() for name in ("dohle", "kafka")]
        return [self.headline.label + " †" * self.has_steal, *values, factor(self.ratio), factor(self.ratio_without_syncs(page))]


def comparisons(page: Page) -> list[Comparison]:
    found = [(headline, page.find(headline.key)) for headline in HEADLINES]
    return [Comparison(headline, row, ratio) for headline, row in found if row and (ratio := row.ratio("kafka")) is not None]


def fair_comparisons(page: Page) -> list[Comparison]:
    return [comparison for comparison in comparisons(page) if not comparison.objection]


def footnotes(page: Page) -> list[str]:
    notes = []
    if any(comparison.has_steal for comparison in fair_comparisons(page)):
        notes.append(
            f"† The hypervisor paused this virtual machine for at least {STEAL_SHARE_MAX:.0%} of the time (CPU steal), "
            "which raises a p99. Heavy use of its disk can cause that."
        )
    for comparison in comparisons(page):
        if comparison.objection:
            loss = f" Dohle lost it, with a ratio of {factor(comparison.ratio)}." * (comparison.ratio > 1)
            notes.append(f'The row "{comparison.headline.label}" is left out, because {comparison.objection}.{loss}')
    return notes
