"""Writes the manual's benchmark page, its plot, its raw values and the README's figures from one finished run.

python publish.py BENCHMARKS_JSON
"""

import pathlib
import sys
from collections.abc import Mapping
from typing import Any

from page import Page
from plan import HEADLINE_ROUNDS, HEADLINES, METHOD
from render import page_files, readme_figures

ROOT = pathlib.Path(__file__).resolve().parents[1]
FOLDER = "docs/reference"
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


def objections(page: Page) -> list[str]:
    facts = page.facts
    found = objections_at_start(facts)
    if facts["is_quick"] or not facts["is_for_page"]:
        found.append("it was made with --quick, --all or --only")
    if facts.get("method") != METHOD:
        found.append("it was measured by another method than the page describes")
    if not facts["is_finished"]:
        found.append("it did not finish")
    for headline in HEADLINES:
        row = page.find(headline.key)
        if not row or row.ratio("kafka") is None or any(len(row.values[name]) < HEADLINE_ROUNDS for name in ("dohle", "kafka")):
            found.append(f"it lacks {HEADLINE_ROUNDS} rounds of `{headline.label}`")
    return found


def files(page: Page, root: pathlib.Path) -> dict[pathlib.Path, str]:
    """What the repository at `root` has to contain for this run."""
    before, begin, rest = (root / "README.md").read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not (begin and end):
        raise SystemExit(f"README.md lacks the lines {BEGIN.strip()} and {END.strip()}")
    readme = f"{before}{BEGIN}\n{readme_figures(page)}\n{END}{after}"
    return {root / FOLDER / name: text for name, text in page_files(page).items()} | {root / "README.md": readme}


def publish(source: pathlib.Path, root: pathlib.Path) -> None:
    try:
        page = Page.read(source)
        found = objections(page)
    except (OSError, ValueError, LookupError, TypeError, AttributeError) as error:
        raise SystemExit(f"{source} is not the benchmarks.json of a run: {error!r}") from None
    if found:
        raise SystemExit(f"The page is not written from {source}:" + "".join(f"\n- {text}" for text in found))
    for path, text in files(page, root).items():
        path.write_text(text)
        print(f"wrote {path.relative_to(root)}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        raise SystemExit(__doc__)
    publish(pathlib.Path(sys.argv[1]), ROOT)
