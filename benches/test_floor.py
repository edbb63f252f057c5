"""The floor's ways of writing and syncing, side by side: what the best design could cost. Only the report on goals shows them."""

from typing import Any

import pytest

from page import Page
from rounds import MAIN_ROUNDS, column, measured, per_gb, rate_mb
from stage import KIB, Stage, produce

DESIGNS = {
    "floor": "buffered, without a sync",
    "buffered": "buffered, synced",
    "direct": "`O_DIRECT`, synced",
    "preallocated": "`O_DIRECT` into preallocated space, synced",
    "recycled": "`O_DIRECT` over blocks written before, synced",
    "wal": "buffered, and synced in a recycled write-ahead log",
}


@pytest.mark.timeout(900)
def test_write_designs(stage: Stage, page: Page) -> None:
    def work(peer: Any, topic: str) -> dict[str, Any]:
        return measured(peer, lambda: produce(peer, topic, KIB))

    reports = stage.turns((*DESIGNS, "synced"), work, MAIN_ROUNDS)
    for what, unit, values in (("broker CPU", "s/GB", column(reports, per_gb)), ("rate", "MB/s", column(reports, rate_mb))):
        for kind, design in DESIGNS.items():
            compared = {"floor": values[kind], "dohle": values["synced"]}
            page.floor.add(f"produce 1 KiB, {design}: {what}", unit, compared, more_is_better=what == "rate")
