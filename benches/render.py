"""Turns a run into text: the users' page, and the developers' report on goals."""

import pathlib
import textwrap
from typing import Any

from page import Page
from plan import MINUTES, SECTIONS
from tables import BUSY_SHARE_MAX, COMPILER_SHARE_MAX, STEAL_SHARE_MAX, markdown_table

Facts = dict[str, Any]
LINE_MAX = 150

INTRODUCTION = f"""# Benchmarks

<!-- Written by `cargo xtask bench` from benchmarks.json. Do not edit. -->

This page compares the speed and the cost of Dohle with those of the programs that it replaces. Servers and clients share one machine.
A cell shows the median of the rounds, with the minimum and maximum in brackets. A cell without brackets is from one round. Compare only
within a row, because the sections come from different [runs](#runs). A row may have these caveats:

- **Short of cores:** the machine was at least {BUSY_SHARE_MAX:.0%} busy, which hurts the program that needs more CPU. Expect another ratio on a larger machine.
- **JVM not warm:** after its warm-up, the JIT compiler still took {COMPILER_SHARE_MAX:.0%} or more of the JVM's CPU time. The row overstates its cost.
- **CPU steal:** the hypervisor withheld at least {STEAL_SHARE_MAX:.0%} of the machine's time, which raises latencies.

Kafka has a heap of 1 GiB and the G1 collector. Broker CPU is the user and system time of the process, with the write-back that it starts itself,
but without the kernel's.
"""

REPEATING = f"""## Run it yourself

| Command | Result |
|---|---|
| `cargo xtask bench` | Measures for up to {MINUTES} minutes, and rewrites this page and the README's figures. Needs a clean work tree. |
| `cargo xtask bench --section NAME` | Measures one section, and adds or replaces it: {", ".join(f"`{name}`" for name in SECTIONS)}. |
| `cargo xtask bench --all` | Measures these and many more loads. Takes hours, and writes to `target/bench`. |
| `cargo xtask bench --only keeper` | Runs the tests in [benches](../../benches) with that word in their name, and writes to `target/bench`. |

`--quick` makes one short round. A run resumes with the tests that have not passed yet, unless you add `--restart`. The section
`production` takes 13 minutes, and needs root for its file systems and 20 GiB of memory. The data goes to `TMPDIR`, which needs 26 GB on a disk.

### Against your own brokers

```text
cargo xtask bench --dohle HOST:PORT --kafka HOST:PORT
```

Give either address or both; a comma separates several bootstrap servers. The listeners must be plaintext, without authentication.
The run measures produce and consume rates and latencies with [librdkafka](../../benches/load), prints them, and writes them to `target/bench/remote`.

**It loads the brokers at full speed**, with 0.5 GB at a time. Each turn creates a topic `dohle-bench-<random id>` with one partition and
the cluster's default replication factor, and deletes it afterwards. No other topic is touched.

Broker CPU is measured only with `--dohle-metrics URL` and `--kafka-metrics URL`. Each takes the Prometheus endpoints of all brokers,
separated by commas, and reads `process_cpu_seconds_total`. That includes whatever else the brokers do meanwhile.
"""


def paragraph(text: str) -> str:
    return textwrap.fill(text, LINE_MAX, break_long_words=False, break_on_hyphens=False) + "\n"


def describe_runs(page: Page) -> str:
    """Runs of the same binary on the same day and machine share a row."""
    shown = {table.title for table in page.shown_tables}
    runs = {name: page.facts.get("renewed", {}).get(name, page.facts) for name in SECTIONS}
    sections: dict[tuple[str, ...], list[str]] = {}
    for name, facts in runs.items():
        if any(page.tables[table].title in shown for table in SECTIONS[name].tables):
            sections.setdefault(run_cells(facts), []).append(f"`{name}`")
    rows = [[", ".join(names), *cells] for cells, names in sections.items()] or [["", *run_cells(page.facts)]]
    counts = [facts["disturbances"] for facts in {id(facts): facts for facts in runs.values()}.values()]
    measured, voided, kept = (sum(each[name] for each in counts) for name in ("measured", "voided", "kept"))
    parts = [
        "## Runs\n",
        markdown_table(["Sections", "Date", "Binary", "Machine", "Other programs"], rows) + "\n",
        paragraph(
            f"Of {measured} measurements under load, {voided} were repeated because other programs took more than "
            f"{counts[0]['share_max']:.0%} of the CPU time, and {kept} were kept although they did. "
            "[benchmarks.json](benchmarks.json) has every round, and further rows."
        ),
    ]
    for outcome, reason in (("failed", "a measurement failed"), ("left_out", "a measurement was left out for lack of time")):
        names = [name for name, facts in runs.items() if set(SECTIONS[name].tests) & set(facts[outcome])]
        # The tests of other runs need not be in any section.
        if names := names if page.facts["is_for_page"] else page.facts[outcome]:
            parts.append(paragraph(f"Sections that lack rows because {reason}: {', '.join(f'`{name}`' for name in names)}."))
    return "\n".join(parts)


def run_cells(facts: Facts) -> tuple[str, ...]:
    build = "packaged" if facts.get("is_packaged", True) else "plain release build"
    remarks = ", with uncommitted changes" * facts["is_dirty"] + ", `--quick`" * facts["is_quick"]
    machine = f"{facts['processor']}, {facts['cores']} {'virtual ' * facts['is_virtual']}cores, {facts['memory_gib']:.0f} GiB"
    programs = ", ".join(f"{name} {version}" for name, version in facts["versions"].items())
    date = facts["date"] + f", in {facts.get('parts')} parts" * (facts.get("parts", 1) > 1)
    return date, f"`{facts['binary']}`, {build}{remarks}", f"{machine}, {facts['kernel']}, {facts['file_system']}", programs


def users_page(page: Page) -> str:
    return "\n".join([INTRODUCTION, *map(page.markdown, page.shown_tables), describe_runs(page), REPEATING])


def goals_report(page: Page) -> str:
    tables = [page.markdown(table, with_goals=True) for table in page.tables.values() if table.rows]
    return "\n".join(["# Goals\n", *tables, describe_runs(page)])


def save(page: Page, folder: pathlib.Path) -> None:
    """The raw values come first: all else can be made from them."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "benchmarks.json.new").write_text(page.to_json())
    (folder / "benchmarks.json.new").replace(folder / "benchmarks.json")
    for name, text in {"benchmarks.md": users_page(page), "goals.md": goals_report(page)}.items():
        (folder / name).write_text(text)
