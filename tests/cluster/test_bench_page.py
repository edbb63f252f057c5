"""The benchmark page and the README's figures are what their runs give, and only a whole run of the page or a section counts."""

import json
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pytest

from harness.node import ROOT

WRITTEN = ["README.md", *(f"docs/reference/benchmarks.{suffix}" for suffix in ("json", "md"))]
README = "before\n<!-- Written by `cargo xtask bench`. Do not edit. -->\nold\n<!-- End of the figures. -->\nafter\n"
PLAN: dict[str, Any] = {}
exec((ROOT / "benches/plan.py").read_text(), PLAN)  # noqa: S102
PRICES = PLAN["PRICES_OF_SYNCING"]
HEADLINES = [*PLAN["HEADLINES"], *PRICES]
FIRST = HEADLINES[0].label
Run = dict[str, Any]


def row(table: str, measure: str, key: str | None = None, **values: list[float]) -> dict[str, Any]:
    goals = [{"limit": 0.123, "of": "kafka", "plus": 0}]
    raw = {"table": table, "measure": measure, "unit": "s", "values": values, "goals": goals, "more_is_better": False, "key": key}
    return raw | {"conditions": {"busy": {name: [0.5] * 3 for name in values}}}


@pytest.fixture
def run() -> Run:
    """Made up."""
    rows = [row("production", f"row of {each.label}", each.key, dohle=[3, 1, 2], kafka=[8, 9, 7]) for each in HEADLINES]
    rows.append(row("many", "row of memory", dohle=[3, 1, 2], kafka=[8, 9, 7]))
    return {
        "commit": "0123456789abcdef", "is_dirty": False, "binary": "dohle 9.9.9 (0123456)", "date": "2000-01-02", "processor": "Abacus",
        "cores": 2, "is_virtual": True, "memory_gib": 4, "kernel": "Linux 1.0", "file_system": "ext4", "is_quick": False,
        "is_for_page": True, "is_finished": True, "repeated": [],
        "failed": PLAN["SECTIONS"]["keeper"].tests, "left_out": PLAN["SECTIONS"]["mirrors"].tests,
        "minutes": 20, "disturbances": {"measured": 5, "voided": 1, "kept": 0, "share_max": 0.1}, "versions": {"Kafka": "4.0.0"},
        "method": PLAN["METHOD"], "setup": "Clay tablets.", "rows": [*rows, row("floor", "a design", dohle=[1], floor=[1])],
    }  # fmt: skip


@pytest.fixture
def clone(tmp_path: pathlib.Path) -> pathlib.Path:
    """As much of the repository as writing the page takes."""
    for folder in ("benches", "docs/reference"):
        (tmp_path / folder).mkdir(parents=True)
    for name in ("publish", "page", "plan", "render", "summary", "tables"):
        shutil.copy(ROOT / f"benches/{name}.py", tmp_path / "benches")
    (tmp_path / "README.md").write_text(README)
    return tmp_path


def publish(clone: pathlib.Path, raw: str) -> subprocess.CompletedProcess[str]:
    (clone / "run.json").write_text(raw)
    return subprocess.run([sys.executable, clone / "benches/publish.py", clone / "run.json"], capture_output=True, text=True, check=False)


def test_a_run_becomes_the_page_and_the_readme(clone: pathlib.Path, run: Run) -> None:
    finished = publish(clone, json.dumps(run))
    assert finished.returncode == 0, finished.stderr
    readme, raw, page = ((clone / name).read_text() for name in WRITTEN)
    kept = json.loads(raw)
    assert sorted(kept.pop("rows"), key=str) == sorted(run.pop("rows"), key=str) and kept == run
    assert readme.startswith("before\n") and readme.endswith("after\n") and "\nold\n" not in readme
    assert re.findall(r"\| (.*) \| 2 s \| 8 s \| Dohle, 4.0 times \|", readme) == [each.label for each in PLAN["HEADLINES"]]
    assert "2 ms apart" in readme and "2 cores" in readme and "†" not in readme
    for fact in ("(0123456)", "Abacus", "Linux 1.0", "ext4", "Kafka 4.0.0", "2000-01-02", "| 2 [1 to 3] | 8 [7 to 9] | 0.25 |"):
        assert fact in page
    assert "failed: `keeper`." in page and "lack of time: `mirrors`." in page and "test_" not in page
    assert not re.search(r"(?i)\bgoals?\b|\bmet\b|0\.123|a design", page)


def published(clone: pathlib.Path, run: Run) -> list[str]:
    """The files of WRITTEN, each in one line."""
    finished = publish(clone, json.dumps(run))
    assert finished.returncode == 0, finished.stderr
    return [(clone / name).read_text().replace("\n", " ") for name in WRITTEN]


@pytest.mark.parametrize("first_win", range(len(PRICES)))
def test_the_readme_ends_with_one_load_at_which_kafka_wins(clone: pathlib.Path, run: Run, first_win: int) -> None:
    for each in run["rows"]:
        each["more_is_better"] = each["key"] in [price.key for price in PRICES[first_win:]]
    readme = published(clone, run)[0]
    assert f"| {PRICES[first_win].label} | 2 s | 8 s | Kafka, 4.0 times |  <!-- End" in readme
    assert readme.count(" times |") == 5


def test_the_readme_names_no_winner_of_a_tie(clone: pathlib.Path, run: Run) -> None:
    run["rows"][0]["values"]["dohle"] = [8.2] * 3
    assert f"| {FIRST} | 8.2 s | 8 s | neither |" in published(clone, run)[0]


@pytest.mark.parametrize(
    ("conditions", "note", "caveat"),
    [
        ({"busy": {"dohle": [0.5], "kafka": [0.8]}}, "† Short of cores.", "short of cores: Kafka"),
        ({"busy": {"dohle": [0.9], "kafka": [0.5]}}, "† Short of cores.", "short of cores: Dohle"),
        ({"compiler": {"kafka": [0.01, 0.3, 0.4]}}, "‡ Kafka not fully warm.", "JVM not warm: Kafka"),
        ({"steal": {"dohle": [0.001], "kafka": [0.05]}}, "§ CPU steal.", "CPU steal: Kafka"),
    ],
)
def test_a_row_with_a_caveat_is_marked(clone: pathlib.Path, run: Run, conditions: dict[str, Any], note: str, caveat: str) -> None:
    run["rows"][0]["conditions"] |= conditions
    run["rows"][0]["unit"] = "ms"
    readme, _, page = published(clone, run)
    assert f"| {FIRST} {note[0]} | 2 ms |" in readme and note in readme and readme.count(note[0]) == 2
    assert f"| {caveat} |" in page


def test_cpu_steal_is_a_caveat_of_latencies_only(clone: pathlib.Path, run: Run) -> None:
    run["rows"][0]["conditions"]["steal"] = {"dohle": [0.05] * 3, "kafka": [0.05] * 3}
    readme, _, page = published(clone, run)
    assert "steal" not in readme and "| CPU steal" not in page


def test_the_page_describes_only_the_rows_that_it_shows(clone: pathlib.Path, run: Run) -> None:
    run["rows"] += [row("agent", "into OpenSearch: rate", dohle=[1]), row("many", "anonymous memory", dohle=[1])]
    _, raw, page = published(clone, run)
    assert "bulk" in page.lower() and "rsyslog" not in page and "## Mirrors" not in page
    assert "anonymous" in raw and "anonymous" not in page.lower()


@pytest.mark.parametrize("spoil", [lambda rows: rows.pop(0), lambda rows: rows[0]["values"].pop("kafka")])
def test_a_full_run_takes_no_row_from_the_readme(clone: pathlib.Path, run: Run, spoil: Callable[[list[Any]], object]) -> None:
    published(clone, run)
    spoil(run["rows"])
    finished = publish(clone, json.dumps(run))
    assert finished.returncode == 1 and f"it lacks `{FIRST}`" in finished.stderr


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda run: run.update(is_dirty=True), "uncommitted changes"),
        (lambda run: run.update(binary="dohle 9.9.9 (fffffff)"), "but the commit is 01234567"),
        (lambda run: run.update(file_system="tmpfs"), "a sync does nothing"),
        (lambda run: run.update(is_quick=True), "--quick"),
        (lambda run: run.update(is_for_page=False), "--only"),
        (lambda run: run.pop("method"), "another method"),
        (lambda run: run.update(is_finished=False), "did not finish"),
        (lambda run: run["rows"][0]["values"]["dohle"].pop(), f"lacks 3 rounds of `{FIRST}`"),
        (lambda run: run.pop("rows"), "is not the benchmarks.json of a run"),
    ],
)
def test_any_other_run_is_refused(clone: pathlib.Path, run: Run, spoil: Callable[[Run], object], reason: str) -> None:
    spoil(run)
    finished = publish(clone, json.dumps(run))
    assert finished.returncode == 1 and reason in finished.stderr and "Traceback" not in finished.stderr
    assert (clone / "README.md").read_text() == README and not any((clone / "docs/reference").iterdir())


def renewal(run: Run) -> Run:
    """A later run of the section `partitions`."""
    return run | {
        "section": "partitions", "commit": "fedcba9876543210", "binary": "dohle 9.9.9 (fedcba9)", "date": "2000-03-04",
        "processor": "Slide rule", "passed": PLAN["SECTIONS"]["partitions"].tests, "failed": [], "left_out": [],
        "rows": [row("many", "memory", dohle=[10] * 3, kafka=[20] * 3)],
    }  # fmt: skip


def test_each_section_names_its_run_after_a_renewal(clone: pathlib.Path, run: Run) -> None:
    published(clone, run)
    published(clone, renewal(run) | {"is_packaged": False})
    _, raw, page = written = [(clone / name).read_text() for name in WRITTEN]
    assert "| 10 [10 to 10] | 20 [20 to 20] | 0.50 |" in page and "Row of memory" not in page
    assert "| `production` | 2000-01-02 | `dohle 9.9.9 (0123456)`, packaged | Abacus" in page
    assert "| `partitions` | 2000-03-04 | `dohle 9.9.9 (fedcba9)`, plain release build | Slide rule" in page
    assert publish(clone, raw).returncode == 0
    assert [(clone / name).read_text() for name in WRITTEN] == written


def test_each_section_describes_the_setup_of_its_own_run(clone: pathlib.Path, run: Run) -> None:
    published(clone, run)
    later = renewal(run) | {"section": "loads", "passed": PLAN["SECTIONS"]["loads"].tests, "setup": "Papyrus."}
    page = published(clone, later | {"rows": [row("loads", "a load", dohle=[1])]})[2]
    assert re.search("## Three nodes.*Clay tablets.*## More loads.*Papyrus", page) and page.count("Papyrus") == 1


def test_a_failed_test_of_a_new_section_costs_only_its_rows(clone: pathlib.Path, run: Run) -> None:
    production = [each for each in run["rows"] if each["table"] == "production"]
    run["rows"] = run["rows"][len(production) :]
    assert FIRST not in published(clone, run)[0]
    passed = [test for test in PLAN["PRODUCTION"] if test != HEADLINES[0].test]
    later = run | {"section": "production", "passed": passed, "failed": [HEADLINES[0].test], "rows": production[1:]}
    readme, _, page = published(clone, later)
    assert FIRST not in readme and HEADLINES[1].label in readme and "failed: `production`, `keeper`." in page
    readme, _, page = published(clone, later | {"passed": PLAN["PRODUCTION"], "failed": [], "rows": production})
    assert FIRST in readme and "failed: `keeper`." in page


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda run: run.update(is_dirty=True), "uncommitted changes"),
        (lambda run: run.update(is_quick=True), "--quick"),
        (lambda run: run["passed"].pop(), "did not pass"),
        (lambda run: run.update(section="production", passed=PLAN["PRODUCTION"], rows=[]), f"it lacks `{FIRST}`"),
        (lambda run: run["rows"].append(row("keeper", "stray", dohle=[1])), "rows in the table `keeper`"),
    ],
)
def test_a_flawed_renewal_leaves_the_page_alone(clone: pathlib.Path, run: Run, spoil: Callable[[Run], object], reason: str) -> None:
    later = renewal(run)
    assert publish(clone, json.dumps(run)).returncode == 0
    before = [(clone / name).read_text() for name in WRITTEN]
    spoil(later)
    finished = publish(clone, json.dumps(later))
    assert finished.returncode == 1 and reason in finished.stderr
    assert [(clone / name).read_text() for name in WRITTEN] == before


def test_each_planned_test_and_published_table_is_in_one_section() -> None:
    sections = PLAN["SECTIONS"].values()
    assert sorted(test for section in sections for test in section.tests) == sorted(PLAN["TESTS"])
    tables = [table for section in sections for table in section.tables]
    for each in json.loads((ROOT / "docs/reference/benchmarks.json").read_text())["rows"]:
        is_detail = any(re.search(pattern, each["measure"]) for pattern in PLAN["DETAILS"].get(each["table"], ()))
        assert is_detail or tables.count(each["table"]) == 1, each["measure"]


def test_the_published_files_are_what_their_run_gives(clone: pathlib.Path) -> None:
    shutil.copy(ROOT / "README.md", clone)
    finished = publish(clone, (ROOT / "docs/reference/benchmarks.json").read_text())
    assert finished.returncode == 0, finished.stderr
    written = ["README.md", *(path.relative_to(clone) for path in (clone / "docs/reference").iterdir())]
    edited = [name for name in written if (clone / name).read_text() != (ROOT / name).read_text()]
    assert not edited, "run `cargo xtask bench --from docs/reference/benchmarks.json`"


def test_the_plan_names_tests_that_exist() -> None:
    assert {headline.test for headline in HEADLINES} <= set(PLAN["MAIN"])
    files = sorted({f"benches/{test.partition('::')[0]}" for test in PLAN["TESTS"]})
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--collect-only", *files]
    collected = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert collected.returncode == 0, collected.stdout + collected.stderr
    assert set(PLAN["TESTS"]) - {line.removeprefix("benches/") for line in collected.stdout.splitlines()} == set()
