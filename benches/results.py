"""Keeps the result of each passed test, so that a run can be resumed.

A result is a Page with the rows of one test. A test measures all the programs that it compares, so no ratio spans two results."""

import hashlib
import json
import os
import pathlib
import urllib.parse
from collections.abc import Mapping, Sequence
from typing import Any

import provenance
from harness.node import BINARY, ROOT
from page import Page

# These are beside the measured binary.
PROGRAMS = ("dohle-load", "dohle-floor", "examples/plan_time")
SOURCES = ("benches/*.*", "tests/harness/*.*", "tests/servers/*", "tests/clients/requirements.txt")
# Prefixes of the environment variables that change the rounds, the counts or a measured program.
VARIABLES = ("DOHLE_", "KAFKA_", "HEAP_MB", "JAVA_", "JDK_JAVA_", "TOOL_JAVA_", "MALLOC_", "_RJEM_", "RUST_LOG")
COUNTERS = ("measured", "voided", "kept")


def digest(path: pathlib.Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def key(description: Mapping[str, Any], data_folder: pathlib.Path) -> str:
    """Results are comparable if their keys are equal. `description` is from `provenance.describe`."""
    binary = pathlib.Path(BINARY)
    files = [binary, *(binary.parent / name for name in PROGRAMS), *(path for pattern in SOURCES for path in ROOT.glob(pattern))]
    inputs = {
        "description": {name: value for name, value in description.items() if name != "date"},
        "files": {str(path): digest(path) for path in files if path.is_file()},
        "environment": {name: value for name, value in os.environ.items() if name.startswith(VARIABLES)},
        "disk": provenance.printed("df", "--output=source,target", data_folder),
        "usable cores": len(os.sched_getaffinity(0)),
    }
    return hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:32]


class Results:
    """The results under one key: a folder with a file for each test."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder

    def _path(self, test: str) -> pathlib.Path:
        return self.folder / f"{urllib.parse.quote(test, safe='')}.json"

    def get(self, test: str) -> Page | None:
        """None if the test has to be measured."""
        try:
            result = Page.read(self._path(test))
            return result if result.facts["versions"] == provenance.versions(result.columns) else None
        except FileNotFoundError:
            return None
        except (ValueError, LookupError, TypeError, AttributeError) as error:
            print(f"{self._path(test)} is damaged, so {test} is measured again: {error!r}")
            return None

    def put(self, test: str, result: Page) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        temporary = self._path(test).with_suffix(".new")
        temporary.write_text(result.to_json())
        temporary.replace(self._path(test))

    def discard(self, test: str) -> None:
        self._path(test).unlink(missing_ok=True)


def totals(results: Sequence[Page], share_max: float) -> dict[str, Any]:
    """The facts of the run that consists of these results."""
    facts = [result.facts for result in results]
    starts = sorted({each["run_started"] for each in facts})
    return {
        "date": " to ".join(sorted({start.partition("T")[0] for start in (starts[0], starts[-1])})),
        "parts": len(starts),
        "minutes": round(sum(each["seconds"] for each in facts) / 60, 1),
        "disturbances": {name: sum(each[name] for each in facts) for name in COUNTERS} | {"share_max": share_max},
        "versions": {name: version for each in facts for name, version in each["versions"].items()},
        "repeated": [each["test"] for each in facts if each["is_repeated"]],
        "passed": [each["test"] for each in facts if each["outcome"] == "passed"],
    }
