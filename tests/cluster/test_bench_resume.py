"""The benchmark resumes, and renews a section of its page. Its own pytest hooks run here, on stand-ins for the binary and the tests."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
from typing import Any

import pytest

from harness.node import ROOT

pytestmark = pytest.mark.long

PLAN = """
MAIN, OPTIONAL = ["test_a.py::test_main"], {"test_a.py::test_keeper": 60}
TESTS, HEADLINES = [*MAIN, *OPTIONAL], [Headline("main", "Main", MAIN[0])]
SECTIONS = {"production": Section(("production",), tuple(MAIN), programs=()), "keeper": Section(("keeper",), tuple(OPTIONAL))}
"""
TESTS = """
import os, pytest, rounds

def measure(table, name):
    value = int(os.environ["INVOCATION"])
    table.add(name, "s", {"dohle": [value] * 3, "kafka": [value * 4] * 3}, key=name)
    rounds.Disturbances.measured += 1

def test_main(page):
    measure(page.production, "main")

def test_keeper(page):
    measure(page.keeper, "keeper")
    if end := os.environ.get("END"):
        {"crash": lambda: os._exit(1), "fail": pytest.fail, "skip": pytest.skip}[end]()
"""


class Clone:
    """A repository with the benchmark. Each row's value is the number of the invocation that measured it."""

    def __init__(self, root: pathlib.Path) -> None:
        self.root = root
        self.invocations = 0
        for folder in ("benches", "tests/harness"):
            shutil.copytree(ROOT / folder, root / folder, ignore=shutil.ignore_patterns("test_*", "src", "__pycache__"))
        for folder in ("target", "docs/reference"):
            (root / folder).mkdir(parents=True)
        for name in ("README.md", "Cargo.lock"):
            shutil.copy(ROOT / name, root)
        self.append("benches/plan.py", PLAN)
        self.append("benches/test_a.py", TESTS)
        self.append(".gitignore", "target\n__pycache__\n")
        programs = {"dohle": "dohle 9.9.9 ($(git rev-parse --short HEAD))", "java": "openjdk ${JDK:-17}", "df": "${DISK:-ext4}"}
        for name, output in programs.items():
            self.append(f"target/{name}", f'#!/bin/sh\necho "{output}"\n')
            (root / "target" / name).chmod(0o755)
        self.git("init")
        self.commit()

    def append(self, name: str, text: str) -> None:
        with (self.root / name).open("a") as file:
            file.write(text)

    def run(self, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": f"{self.root}/target:{os.environ['PATH']}", "DOHLE_BINARY": f"{self.root}/target/dohle", **variables}
        return subprocess.run(command, cwd=self.root, env=environment, capture_output=True, text=True, check=False)

    def git(self, *words: str) -> str:
        finished = self.run("git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *words)
        assert finished.returncode == 0, finished.stderr
        return finished.stdout

    def commit(self) -> str:
        self.git("add", ".")
        self.git("commit", "--allow-empty", "-m", "Change")
        return self.git("rev-parse", "HEAD")[:7]

    def bench(self, *options: str, status: int = 0, **variables: str) -> str:
        self.invocations += 1
        variables |= {"INVOCATION": str(self.invocations), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        plugins = ("-p", "pytest_timeout", "-p", "no:cacheprovider")
        finished = self.run(sys.executable, "-m", "pytest", *plugins, "benches", "-s", "--for-page", *options, **variables)
        assert finished.returncode == status, finished.stdout + finished.stderr
        return finished.stdout + finished.stderr

    def publish(self, status: int = 0) -> str:
        """Returns the page, or the objections."""
        finished = self.run(sys.executable, "benches/publish.py", "target/bench/benchmarks.json")
        assert finished.returncode == status, finished.stderr
        return finished.stderr or (self.root / "docs/reference/benchmarks.md").read_text()

    def raw(self, folder: str = "target/bench") -> dict[str, Any]:
        return dict(json.loads((self.root / folder / "benchmarks.json").read_text()))

    def values(self, folder: str = "target/bench") -> list[int]:
        return [row["values"]["dohle"][0] for row in self.raw(folder)["rows"]]


@pytest.fixture
def clone(tmp_path: pathlib.Path) -> Clone:
    return Clone(tmp_path)


def test_a_second_run_adds_what_did_not_fit_to_the_published_page(clone: Clone) -> None:
    clone.bench("--minutes=0")
    assert clone.values() == [1] and "left out" in clone.publish()
    clone.bench()
    page = clone.publish()
    assert clone.values() == [1, 2] and "left out" not in page and "in 2 parts" in page and "Of 2 measurements" in page
    clone.bench("--minutes=0")
    assert clone.publish() == page
    clone.bench("--restart")
    assert clone.values() == [4, 4]


def test_only_a_passed_test_with_an_intact_result_is_kept(clone: Clone) -> None:
    clone.bench(status=1, END="crash")
    assert "did not finish" in clone.publish(status=1)
    clone.bench(status=1, END="fail")
    assert clone.raw()["failed"] == ["test_a.py::test_keeper"]
    clone.bench(END="skip")
    clone.bench()
    assert clone.values() == [1, 4] and clone.raw()["failed"] == []
    (result,) = clone.root.glob("target/bench/results/*/*test_main.json")
    result.write_text(result.read_text()[:-20])
    assert "is damaged" in clone.bench()
    assert clone.values() == [5, 4]


def test_results_under_other_conditions_are_not_reused(clone: Clone) -> None:
    def is_measured(*options: str, **variables: str) -> bool:
        clone.bench("-k", "test_main", *options, **variables)
        return clone.values() == [clone.invocations]

    # The work tree is dirty throughout, so that only the contents of its files differ.
    clone.append("untracked", "")
    assert is_measured() and is_measured("--quick") and is_measured(DISK="xfs") and not is_measured()
    for name in ("target/dohle", "target/dohle-load", "benches/test_a.py"):
        clone.append(name, "\n")
        assert is_measured(), name
    assert is_measured(JDK="21") and is_measured("--set=a=b")


def test_a_run_for_tuning_is_not_published(clone: Clone) -> None:
    clone.bench("--set=a=b")
    assert "an option for tuning" in clone.publish(status=1)


def test_a_section_is_renewed_at_a_later_commit(clone: Clone) -> None:
    old = clone.commit()
    clone.bench(status=1, END="fail")
    assert "measurement failed: `keeper`" in clone.publish()
    new = clone.commit()
    clone.bench("--section=keeper", END="skip")
    assert "test_a.py::test_keeper did not pass" in clone.publish(status=1)
    clone.bench("--section=keeper", "--minutes=0")
    page = clone.publish()
    assert clone.values() == [3] and clone.values("docs/reference") == [1, 3] and "measurement failed" not in page
    runs = {line.split()[1]: line for line in page.splitlines() if line.startswith("| `")}
    assert old in runs["`production`"] and new in runs["`keeper`"]
    assert "README.md" not in clone.git("status", "--porcelain")


def test_a_run_that_cannot_be_published_is_refused_at_once(clone: Clone) -> None:
    known, unknown = (clone.run(sys.executable, "benches/publish.py", "--check-section", name) for name in ("keeper", "kepper"))
    assert (known.returncode, unknown.returncode, unknown.stderr) == (0, 1, "unknown section `kepper`; there are production, keeper\n")
    alone = clone.run(sys.executable, "benches/publish.py", "--check-section", "production")
    assert (known.stdout, alone.stdout) == ("dohle-load\n", "\n")
    assert "no page to renew" in clone.bench("--section=keeper", status=pytest.ExitCode.USAGE_ERROR)
    clone.append("benches/test_a.py", "\n")
    assert "uncommitted changes" in clone.bench(status=pytest.ExitCode.USAGE_ERROR)
