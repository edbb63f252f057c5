"""The main goals, with Dohle syncing and Kafka warm and not syncing. Each gets a verdict in every run, even if its row is missing."""

import dataclasses

from page import Page
from plan import SYNC_SHAPES, steady_key
from tables import Goal, factor, markdown_table


def sync_rows(measure: str) -> list[str]:
    return [steady_key(measure, "librdkafka", *shape) for shape in SYNC_SHAPES]


# What is compared, the limit, and the keys of the rows.
MAIN_GOALS = [
    ("p99 of `commit` against `os`", Goal(1.5, "base"), [*sync_rows("p99"), "three steady p99"]),
    ("p99 against Kafka", Goal(1, "kafka"), [*sync_rows("p99"), steady_key("p99", "Java"), "latency", "three steady p99", "three latency"]),
    ("Broker CPU against Kafka", Goal(0.4, "kafka"), [*sync_rows("cpu"), steady_key("cpu", "Java"), "three steady cpu"]),
    ("Highest rate against Kafka", Goal(3, "kafka"), ["highest rate librdkafka"]),
    ("Disk writes", Goal(3700), [steady_key("writes", "librdkafka", 100, 10_000)]),
    ("p99 beside a cold reader, against alone", Goal(2), ["cold reader"]),
    ("Bulk load against Kafka", Goal(1, "kafka"), ["produce time", "backlog cpu"]),
]


def verdicts(page: Page) -> list[list[str]]:
    lines = []
    for label, goal, keys in MAIN_GOALS:
        for key in keys:
            if found := page.find(key):
                row = dataclasses.replace(found, goals=[goal])
                result = factor(row.ratio(goal.of)) if goal.of else row.cell("dohle")
                lines.append([label, key, result, row.goal_text(), row.verdict() if result else "not measured", row.caveats()])
            else:
                lines.append([label, key, "", goal.text(""), "not measured", ""])
    return lines


def verdict_table(lines: list[list[str]]) -> str:
    return markdown_table(["Measure", "Row", "Result", "Goal", "Verdict", "Caveats"], lines) + "\n"
