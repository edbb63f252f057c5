"""Writes the manual's benchmark page, its raw values and the README's figures from one finished run.
The run of a section replaces only that section.

python publish.py BENCHMARKS_JSON
python publish.py --check-section NAME    prints the packages that it needs besides the broker
"""

import pathlib
import sys
from collections.abc import Mapping
from typing import Any

from page import Page
from plan import HEADLINE_ROUNDS, METHOD, SECTIONS
from render import users_page
from summary import compared, figures

ROOT = pathlib.Path(__file__).resolve().parents[1]
FOLDER = "docs/reference"
PUBLISHED = f"{FOLDER}/benchmarks.json"
UNREADABLE = (OSError, ValueError, LookupError, TypeError, AttributeError)
BEGIN, END = "<!-- Written by `cargo xtask bench`. Do not edit. -->\n", "<!-- End of the figures. -->\n"


def objections_at_start(facts: Mapping[str, Any]) -> list[str]:
    """Why a run that begins like this cannot become the page."""
    built_from = facts["binary"].rpartition("(")[2].rstrip(")")
    objections = {
        "the work tree has uncommitted changes": facts["is_dirty"],
        f"the binary is `{facts['binary']}`, but the commit is {facts['commit'][:8]}": not (
            built_from and facts["commit"].startswith(built_from)
        ),
        f"the data is on {facts['file_system']}, where a sync does nothing; set TMPDIR": facts["file_system"] in ("tmpfs", "ramfs"),
    }
    return [text for text, is_so in objections.items() if is_so]


def objections_to_renewal(root: pathlib.Path) -> list[str]:
    """Why no section of the published page can be renewed."""
    try:
        return [f"the published run cannot be kept: {text}" for text in objections_to_run(Page.read(root / PUBLISHED).facts)]
    except UNREADABLE as error:
        return [f"there is no page to renew in {PUBLISHED}: {error!r}"]


def objections_to_section(run: Page, published: Page) -> list[str]:
    """A section is replaced whole. Some tests may be missing from it, unless that would drop a published row."""
    section = SECTIONS[run.facts["section"]]
    before, after = ({row.measure for name in section.tables for row in page.tables[name].rows} for page in (published, run))
    missing = [test for test in section.tests if test not in run.facts["passed"]]
    found = [f"{test} did not pass" for test in missing if before - after or not run.facts["passed"]]
    outside = [name for name, table in run.tables.items() if table.rows and name not in section.tables]
    return found + [f"it has rows in the table `{name}`, which plan.py does not list for this section" for name in outside]


def objections_to_run(facts: Mapping[str, Any]) -> list[str]:
    found = objections_at_start(facts)
    if facts["is_quick"] or not facts["is_for_page"]:
        found.append("it was made with --quick, --all, --only or an option for tuning")
    if facts.get("method") != METHOD:
        found.append("it was measured by another method than the page describes")
    if not facts["is_finished"]:
        found.append("it did not finish")
    return found


def objections(page: Page) -> list[str]:
    found = objections_to_run(page.facts)
    for section, facts in page.facts.get("renewed", {}).items():
        reasons = objections_to_run(facts) if section in SECTIONS else ["plan.py has no such section"]
        found += [f"{section}: {text}" for text in reasons]
    for headline, row in compared(page).items():
        if any(len(row.values[name]) < HEADLINE_ROUNDS for name in ("dohle", "kafka")):
            found.append(f"it lacks {HEADLINE_ROUNDS} rounds of `{headline.label}`")
    return found


def files(page: Page, root: pathlib.Path) -> dict[pathlib.Path, str]:
    """What the repository at `root` has to contain for this run."""
    before, begin, rest = (root / "README.md").read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not (begin and end):
        raise SystemExit(f"README.md lacks the lines {BEGIN.strip()} and {END.strip()}")
    readme = f"{before}{BEGIN}\n{figures(page)}\n{END}{after}"
    return {root / PUBLISHED: page.to_json(), root / FOLDER / "benchmarks.md": users_page(page), root / "README.md": readme}


def lost_headlines(page: Page, root: pathlib.Path) -> list[str]:
    """A new page must not take a row from the README."""
    before = compared(Page.read(root / PUBLISHED)) if (root / PUBLISHED).exists() else {}
    return [f"it lacks `{headline.label}`" for headline in before if headline not in compared(page)]


def page_after(run: Page, root: pathlib.Path) -> tuple[Page, list[str]]:
    """The page that this run gives, and the objections to it."""
    page = run
    if run.facts.get("section"):
        if found := objections_to_renewal(root) or objections_to_section(run, Page.read(root / PUBLISHED)):
            return run, found
        page = Page.read(root / PUBLISHED)
        page.renew(run)
    return page, objections(page) + lost_headlines(page, root)


def publish(source: pathlib.Path, root: pathlib.Path) -> None:
    try:
        page, found = page_after(Page.read(source), root)
    except UNREADABLE as error:
        raise SystemExit(f"{source} is not the benchmarks.json of a run: {error!r}") from None
    if found:
        raise SystemExit(f"The page is not written from {source}:" + "".join(f"\n- {text}" for text in found))
    for path, text in files(page, root).items():
        path.write_text(text)
        print(f"wrote {path.relative_to(root)}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--check-section", name]:
            if name not in SECTIONS:
                raise SystemExit(f"unknown section `{name}`; there are {', '.join(SECTIONS)}")
            print(*SECTIONS[name].programs)
        case [source]:
            publish(pathlib.Path(source), ROOT)
        case _:
            raise SystemExit(__doc__)
