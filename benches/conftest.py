"""Options of the benchmark, the course of a run, and the brokers that all tests share."""

import os
import pathlib
import sys
import tempfile
import time

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
sys.path.insert(0, str(ROOT / "benches"))
# What Apache Kafka is given in these runs.
os.environ.setdefault("HEAP_MB", "1024")
# Whatever the caller has set: JVMs that are measured never get the tests' options.
os.environ["DOHLE_JVM_PROFILE"] = "benchmark"

import goals
import plan
import provenance
import publish
import render
from page import Alone, Page

PAGE = pytest.StashKey[Page]()
BEGIN = time.monotonic()
# An optional test is ended when it has taken so many times what the plan expects.
OVERRUN_MAX = 3
FAILURE_TAIL = 3000


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="fewer rounds and smaller counts")
    parser.addoption("--page", default=str(ROOT / "target/bench"), help="folder for the raw values, the page and the report on goals")
    parser.addoption("--for-page", action="store_true", help="the tests and rounds of plan.py, from which the manual's page is written")
    parser.addoption("--minutes", type=float, default=plan.MINUTES, help="with --for-page: when the optional tests have to end")


def pytest_configure(config):
    # rounds.py reads them when it is imported.
    if config.option.quick:
        os.environ["DOHLE_BENCH_QUICK"] = "1"
    if config.option.for_page:
        os.environ["DOHLE_BENCH_FOR_PAGE"] = "1"


def pytest_sessionstart(session):
    option = session.config.option
    facts = provenance.describe(pathlib.Path(option.basetemp).parent if option.basetemp else pathlib.Path(tempfile.gettempdir()))
    facts |= {"is_quick": option.quick, "is_for_page": option.for_page and not option.keyword, "is_finished": False}
    facts |= {"method": plan.METHOD, "repeated": [], "failed": [], "left_out": []}
    if facts["is_for_page"] and not option.quick and (objections := publish.objections_at_start(facts)):
        raise pytest.UsageError(f"this run could not become the page: {'; '.join(objections)}")
    session.config.stash[PAGE] = Page(facts)


def name_of(item):
    return f"{item.path.name}::{item.name}"


def pytest_collection_modifyitems(config, items):
    if config.option.for_page:
        found = {name_of(item): item for item in items}
        if config.stash[PAGE].facts["is_for_page"]:
            config.stash[PAGE].facts["failed"] += [name for name in plan.TESTS if name not in found]
        items[:] = [found[name] for name in plan.TESTS if name in found]


def save(config):
    from rounds import FOREIGN_SHARE_MAX, Disturbances

    page = config.stash[PAGE]
    counts = {name: getattr(Disturbances, name) for name in ("measured", "voided", "kept")}
    page.facts |= {
        "minutes": round((time.monotonic() - BEGIN) / 60, 1),
        "disturbances": {**counts, "share_max": FOREIGN_SHARE_MAX},
        "versions": provenance.versions({name for table in page.tables.values() for row in table.rows for name in row.values}),
    }
    render.save(page, pathlib.Path(config.option.page))


def pytest_runtest_logreport(report):
    """At once: the end of the run may be half an hour away."""
    if report.failed:
        print(f"\n{report.nodeid} failed:\n{report.longreprtext[-FAILURE_TAIL:]}", flush=True)


def passes(item, following):
    failed, begin = item.session.testsfailed, time.monotonic()
    item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
    print(f" {name_of(item)}: {time.monotonic() - begin:.0f} s; {(time.monotonic() - BEGIN) / 60:.1f} minutes so far", flush=True)
    return item.session.testsfailed == failed


def keep_to_the_time(item, page):
    """Leaves out an optional test that does not fit any more, and limits one that does."""
    expected_s = plan.OPTIONAL[name_of(item)]
    left_s = item.config.option.minutes * 60 - (time.monotonic() - BEGIN)
    if left_s < expected_s:
        page.facts["left_out"].append(name_of(item))
        item.add_marker(pytest.mark.skip("no time is left"))
    else:
        item.add_marker(pytest.mark.timeout(min(left_s + 30, OVERRUN_MAX * expected_s + 30)), append=False)


def run(item, following, page):
    """A failure costs the rows that the test has not added yet. If the page cannot do without them, the test gets a second attempt."""
    name, is_for_page = name_of(item), item.config.option.for_page
    if is_for_page and name in plan.OPTIONAL:
        keep_to_the_time(item, page)
    counts = {table: len(table.rows) for table in page.tables.values()}
    if passes(item, following):
        return
    measured = {row.key for _, row in render.headline_rows(page)}
    if is_for_page and any(headline.test == name and headline.key not in measured for headline in plan.HEADLINES):
        page.facts["repeated"].append(name)
        for table, count in counts.items():
            del table.rows[count:]
        if passes(item, following):
            return
    page.facts["failed"].append(name)


def pytest_runtestloop(session):
    """What is measured is on disk before the next test begins."""
    if session.config.option.collectonly:
        return True
    page = session.config.stash[PAGE]
    for item, following in zip(session.items, [*session.items[1:], None], strict=False):
        run(item, following, page)
        page.facts["is_finished"] = following is None
        save(session.config)
        if session.shouldfail:
            break
    return True


def pytest_terminal_summary(terminalreporter, config):
    for table in config.stash[PAGE].tables.values():
        if judged := [row for row in table.rows if row.verdict()]:
            terminalreporter.section(f"goals: {table.title}")
            terminalreporter.line("\n".join(row.line() for row in judged))
    if verdicts := [line for line in goals.verdicts(config.stash[PAGE]) if "not measured" not in line]:
        terminalreporter.section("main goals")
        terminalreporter.line(goals.verdict_table(verdicts))


@pytest.fixture(scope="session")
def page(request):
    return request.config.stash[PAGE]


@pytest.fixture
def report(page):
    return Alone(page.alone)


@pytest.fixture(scope="session")
def kafka(tmp_path_factory):
    """Gives the one Kafka that all tests share. It is started and warmed up when it is first needed, and again if it has ended."""
    from stage import warm_kafka

    made = []

    def running():
        if not made or not made[-1].runs:
            made.append(warm_kafka(tmp_path_factory.mktemp("kafka")))
        return made[-1]

    yield running
    for peer in made:
        peer.discard()


@pytest.fixture
def stage(tmp_path, kafka):
    from stage import Stage

    return Stage(tmp_path, kafka)


@pytest.fixture
def own(tmp_path):
    """Takes note of a peer, so that it ends with the test, whatever happens, and before `tmp_path` is removed."""
    made = []

    def note(peer):
        made.append(peer)
        return peer

    yield note
    for peer in made:
        peer.discard()
