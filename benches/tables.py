"""Measured values as rows and tables, and the goals that the developers have set for them."""

import dataclasses
import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

COLUMNS = {"dohle": "Dohle", "os": "Dohle with `os`", "kafka": "Kafka"}
COLUMNS |= {"zookeeper": "ZooKeeper", "flume": "Flume", "flume file": "Flume, file channel"}
COLUMNS |= {"rsyslog": "rsyslog", "kcat": "kcat", "kfake": "kfake", "connect": "Iceberg sink", "floor": "Floor", "base": "Baseline"}
# Numbers the tests and their goals. It means nothing to a reader of the page.
GOAL_NUMBER = re.compile(r"^P\d+b? | \(P\d+\)")

# A JVM is warm when its JIT compiler takes less of its CPU time.
COMPILER_SHARE_MAX = 0.05
# If the machine is busier during a measurement, the broker and its clients wait for cores.
BUSY_SHARE_MAX = 0.8
# If a hypervisor withholds more of the time, its pauses decide a p99.
STEAL_SHARE_MAX = 0.01

median = statistics.median


class Sample(float):
    """A value with the conditions of its measurement: the shares `busy` and `steal` of the machine and, for a JVM, `compiler` of its CPU time."""

    conditions: dict[str, float]


@dataclasses.dataclass(frozen=True)
class Goal:
    """A limit for Dohle: so many times what another column shows (and `plus` more), or, without a column, a number."""

    limit: float
    of: str | None = None
    plus: float = 0

    def text(self, unit: str) -> str:
        if not self.of:
            return f"{self.limit:,g} {unit}".strip()
        return f"{COLUMNS[self.of]} + {self.plus} {unit}" if self.plus else f"{self.limit}x {COLUMNS[self.of]}"

    def is_met(self, values: Mapping[str, list[float]], more_is_better: bool) -> bool | None:
        """None if something was not measured."""
        if "dohle" not in values or (self.of and self.of not in values):
            return None
        allowed = self.limit * median(values[self.of]) + self.plus if self.of else self.limit
        return median(values["dohle"]) >= allowed if more_is_better else median(values["dohle"]) <= allowed


@dataclasses.dataclass
class Row:
    """`values` has one value per round, by the names of COLUMNS. A goal that is only text is not judged. Headlines find a row by `key`."""

    measure: str
    unit: str
    values: dict[str, list[float]]
    goals: list[Goal | str]
    more_is_better: bool
    key: str | None
    # By condition of a Sample and by column: one share per round.
    conditions: dict[str, dict[str, list[float]]] = dataclasses.field(default_factory=dict)

    def to_raw(self) -> dict[str, Any]:
        return {name: value for name, value in dataclasses.asdict(self).items() if name != "conditions" or value}

    @staticmethod
    def from_raw(raw: Mapping[str, Any]) -> Row:
        return Row(**{**raw, "goals": [goal if isinstance(goal, str) else Goal(**goal) for goal in raw["goals"]]})

    def ratio(self, name: str) -> float | None:
        other = median(self.values[name]) if name in self.values else 0
        return median(self.values["dohle"]) / other if other > 0 and "dohle" in self.values else None

    def cell(self, name: str) -> str:
        taken = sorted(self.values.get(name, []))
        if not taken:
            return ""
        spread = f" [{number(taken[0])} to {number(taken[-1])}]" if len(taken) > 1 else ""
        return f"{number(median(taken))}{spread}"

    def rounds(self) -> str:
        counts = sorted(map(len, self.values.values()))
        return str(counts[0]) if counts[0] == counts[-1] else f"{counts[0]} to {counts[-1]}"

    def shares(self, condition: str) -> dict[str, float]:
        return {name: median(shares) for name, shares in self.conditions.get(condition, {}).items()}

    @property
    def is_latency(self) -> bool:
        return self.unit == "ms"

    def compiler_cell(self) -> str:
        return ", ".join(f"{share:.1%}" for share in self.shares("compiler").values())

    def caveats(self) -> str:
        """Why this row may say more about the machine or the warm-up than about the programs."""
        limits = {"JVM not warm": ("compiler", COMPILER_SHARE_MAX), "short of cores": ("busy", BUSY_SHARE_MAX)}
        if self.is_latency:
            limits["CPU steal"] = ("steal", STEAL_SHARE_MAX)
        found = []
        for text, (condition, limit) in limits.items():
            if names := [COLUMNS[name] for name, share in self.shares(condition).items() if share >= limit]:
                found.append(f"{text}: {', '.join(names)}")
        return "; ".join(found)

    def goal_text(self) -> str:
        sign = "≥" if self.more_is_better else "≤"
        return "; ".join(goal if isinstance(goal, str) else f"{sign} {goal.text(self.unit)}" for goal in self.goals)

    def verdict(self) -> str:
        met = [goal.is_met(self.values, self.more_is_better) for goal in self.goals if isinstance(goal, Goal)]
        if not met:
            return ""
        return "not measured" if None in met else "met" if all(met) else "NOT MET"

    def line(self) -> str:
        """For the terminal."""
        cells = ", ".join(f"{name} {self.cell(name)}" for name in self.values)
        ratios = "".join(f"; {factor(ratio)}x {name}" for name in self.values if name != "dohle" and (ratio := self.ratio(name)))
        goals = f"; goal {self.goal_text()} {self.verdict()}" if self.goals else ""
        return f"{self.measure}: {cells} {self.unit}{ratios}{goals}" + (f"; {self.caveats()}" if self.caveats() else "")


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def factor(value: float | None) -> str:
    return "" if value is None else f"{value:.2f}" if value >= 0.1 else f"{value:.2g}"


def markdown_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join([f"| {' | '.join(head)} |", "|---" * len(head) + "|", *(f"| {' | '.join(cells)} |" for cells in rows)])


class Table:
    """`text` describes all rows. Each of `notes` follows it only if its key is a row's column, or part of a row's measure."""

    def __init__(self, title: str, text: str, notes: Mapping[str, str] | None = None) -> None:
        self.title, self.text = title, text
        self.notes = notes or {}
        self.rows: list[Row] = []

    def add(
        self,
        measure: str,
        unit: str,
        values: Mapping[str, Iterable[float]],
        goals: Iterable[Goal | str] = (),
        more_is_better: bool = False,
        key: str | None = None,
    ) -> None:
        """`measure` may end with "; base: WHAT", which says what the column `base` is. A row without values is left out."""
        measure = GOAL_NUMBER.sub("", measure)
        taken = {name: [float(f"{value:.6g}") for value in values[name]] for name in COLUMNS if values.get(name)}
        conditions: dict[str, dict[str, list[float]]] = {}
        for name in taken:
            for value in values[name]:
                for condition, share in getattr(value, "conditions", {}).items():
                    conditions.setdefault(condition, {}).setdefault(name, []).append(round(share, 3))
        if taken:
            self.rows.append(Row(measure, unit, taken, list(goals), more_is_better, key, conditions))
            print(self.rows[-1].line(), flush=True)

    def without(self, patterns: Sequence[str]) -> Table:
        """A copy without the rows whose measure matches one of the patterns."""
        table = Table(self.title, self.text, self.notes)
        table.rows = [row for row in self.rows if not any(re.search(pattern, row.measure) for pattern in patterns)]
        return table

    def markdown(self, with_goals: bool = False) -> str:
        columns = [name for name in COLUMNS if any(name in row.values for row in self.rows)]
        others = [name for name in columns if name not in ("dohle", "os") and "dohle" in columns]
        head = ["Measure", "Unit", *(COLUMNS[name] for name in columns), *(f"Dohle / {COLUMNS[name]}" for name in others)]
        remarks = ({"Rounds": Row.rounds, "JIT": Row.compiler_cell} if with_goals else {}) | {"Caveats": Row.caveats}
        remarks = {title: cell for title, cell in remarks.items() if any(map(cell, self.rows))}
        head += remarks

        def cells(row: Row) -> list[str]:
            what, _, base = row.measure.partition("; base: ")
            what = what[0].upper() + what[1:] + (" (higher is better)" if row.more_is_better else "")
            measure = f"{what}. Baseline: {base}" if base else what
            shown = [measure, row.unit, *map(row.cell, columns), *(factor(row.ratio(name)) for name in others)]
            shown += [cell(row) for cell in remarks.values()]
            return [*shown, row.goal_text(), row.verdict()] if with_goals else shown

        table = markdown_table([*head, "Goal", "Verdict"] if with_goals else head, map(cells, self.rows))
        notes = [note for word, note in self.notes.items() if any(word in row.measure or word in row.values for row in self.rows)]
        return f"## {self.title}\n\n{' '.join([self.text, *notes])}\n\n{table}\n"
