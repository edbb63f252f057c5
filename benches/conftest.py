"""Options of the benchmark, the course of a run, and the brokers that all tests share."""

import datetime
import itertools
import math
import os
import pathlib
import sys
import tempfile
import time
from collections.abc import Generator

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
sys.path.insert(0, str(ROOT / "benches"))
sys.path.insert(0, str(ROOT / "packaging/python"))
# What Apache Kafka is given in these runs.
os.environ.setdefault("HEAP_MB", "1024")
# Whatever the caller has set: JVMs that are measured never get the tests' options.
os.environ["DOHLE_JVM_PROFILE"] = "benchmark"

import plan
import provenance
import publish
import render
import results
import summary
from page import Alone, Page

PAGE = pytest.StashKey[Page]()
# The rows of the test that is running.
RESULT = pytest.StashKey[Page]()
KEPT = pytest.StashKey[results.Results]()
IS_SKIPPED = pytest.StashKey[bool]()
BEGIN = time.monotonic()
STARTED = datetime.datetime.now(datetime.UTC).isoformat()
# An optional test is ended when it has taken so many times what the plan expects.
OVERRUN_MAX = 3
FAILURE_TAIL = 3000


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="fewer rounds and smaller counts")
    parser.addoption("--page", default=str(ROOT / "target/bench"), help="folder for the raw values, the page and the report on goals")
    parser.addoption("--for-page", action="store_true", help="the tests and rounds of plan.py, from which the manual's page is written")
    parser.addoption("--minutes", type=float, default=plan.MINUTES, help="with --for-page: when the optional tests have to end")
    parser.addoption("--section", choices=list(plan.SECTIONS), help="like --for-page, but only this section, and all of its tests")
    parser.addoption("--restart", action="store_true", help="discard the kept results of the selected tests")
    parser.addoption("--columns", help="for tuning on three nodes: measures only these, such as dohle,os")
    parser.addoption("--set", action="append", default=[], metavar="KEY=VALUE", help="for tuning on three nodes: a setting of Dohle's")


def pytest_configure(config):
    config.option.for_page |= bool(config.option.section)
    # rounds.py reads them when it is imported.
    if config.option.quick:
        os.environ["DOHLE_BENCH_QUICK"] = "1"
    if config.option.for_page:
        os.environ["DOHLE_BENCH_FOR_PAGE"] = "1"
    # In the environment, they are part of the key of the results.
    os.environ["DOHLE_BENCH_COLUMNS"] = config.option.columns or ""
    os.environ["DOHLE_BENCH_SETTINGS"] = "\n".join(config.option.set)


def pytest_sessionstart(session):
    option = session.config.option
    data_folder = pathlib.Path(option.basetemp).parent if option.basetemp else pathlib.Path(tempfile.gettempdir())
    facts = provenance.describe(data_folder)
    if not option.collectonly:
        session.config.stash[KEPT] = results.Results(pathlib.Path(option.page, "results", results.key(facts, data_folder)))
    is_for_page = option.for_page and not (option.keyword or option.columns or option.set)
    facts |= {"is_quick": option.quick, "is_for_page": is_for_page, "is_finished": False}
    facts |= {"method": plan.METHOD, "setup": plan.SETUP, "repeated": [], "failed": [], "left_out": [], "section": option.section}
    objections = publish.objections_at_start(facts) + (publish.objections_to_renewal(ROOT) if option.section else [])
    if facts["is_for_page"] and not option.quick and objections:
        raise pytest.UsageError(f"this run could not become the page: {'; '.join(objections)}")
    session.config.stash[PAGE] = Page(facts)


def name_of(item):
    return f"{item.path.name}::{item.name}"


def pytest_collection_modifyitems(config, items):
    if config.option.for_page:
        planned = plan.SECTIONS[config.option.section].tests if config.option.section else plan.TESTS
        found = {name_of(item): item for item in items}
        if config.stash[PAGE].facts["is_for_page"]:
            config.stash[PAGE].facts["failed"] += [name for name in planned if name not in found]
        items[:] = [found[name] for name in planned if name in found]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    item.stash[IS_SKIPPED] |= report.skipped
    return report


def pytest_runtest_logreport(report):
    """At once: the end of the run may be half an hour away."""
    if report.failed:
        print(f"\n{report.nodeid} failed:\n{report.longreprtext[-FAILURE_TAIL:]}", flush=True)


def attempt(item: pytest.Item, following: pytest.Item | None) -> Page:
    result = item.stash[RESULT] = Page({"test": name_of(item), "run_started": STARTED})
    item.stash[IS_SKIPPED] = False
    failed, begin = item.session.testsfailed, time.monotonic()
    item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
    print(f" {name_of(item)}: {time.monotonic() - begin:.0f} s; {(time.monotonic() - BEGIN) / 60:.1f} minutes so far", flush=True)
    result.facts["outcome"] = "failed" if item.session.testsfailed > failed else "skipped" if item.stash[IS_SKIPPED] else "passed"
    return result


def keep_to_the_time(item, page):
    """Leaves out an optional test that does not fit any more, and limits one that does. In a section all tests fit."""
    expected_s = plan.OPTIONAL[name_of(item)]
    left_s = math.inf if item.config.option.section else item.config.option.minutes * 60 - (time.monotonic() - BEGIN)
    if left_s < expected_s:
        page.facts["left_out"].append(name_of(item))
        item.add_marker(pytest.mark.skip("no time is left"))
    else:
        item.add_marker(pytest.mark.timeout(min(left_s + 30, OVERRUN_MAX * expected_s + 30)), append=False)


def run(item: pytest.Item, following: pytest.Item | None, page: Page) -> Page:
    """A failure costs the rows that the test has not added yet. In a run for the page, the test of a headline row gets a second attempt."""
    from rounds import Disturbances

    name, option = name_of(item), item.config.option
    if option.for_page and name in plan.OPTIONAL:
        keep_to_the_time(item, page)
    begin = time.monotonic()
    before = {counter: getattr(Disturbances, counter) for counter in results.COUNTERS}
    result = attempt(item, following)
    headlines = {headline for headline in (*plan.HEADLINES, *plan.PRICES_OF_SYNCING) if headline.test == name}
    lacks_headline = bool(headlines - summary.compared(result).keys())
    is_repeated = page.facts["is_for_page"] and lacks_headline and result.facts["outcome"] == "failed"
    if is_repeated:
        result = attempt(item, following)
    result.facts |= {counter: getattr(Disturbances, counter) - count for counter, count in before.items()}
    result.facts |= {"is_repeated": is_repeated, "seconds": time.monotonic() - begin, "versions": provenance.versions(result.columns)}
    if result.facts["outcome"] == "passed":
        item.config.stash[KEPT].put(name, result)
    elif result.facts["outcome"] == "failed":
        page.facts["failed"].append(name)
    return result


def pytest_runtestloop(session):
    """Runs the tests that have no kept result. What is measured is on disk before the next test begins."""
    from rounds import FOREIGN_SHARE_MAX

    config = session.config
    if config.option.collectonly:
        return True
    if config.option.restart:
        for item in session.items:
            config.stash[KEPT].discard(name_of(item))
    kept = {item: config.stash[KEPT].get(name_of(item)) for item in session.items}
    following = dict(itertools.pairwise(item for item in session.items if not kept[item]))
    page = config.stash[PAGE]
    done = []
    for item in session.items:
        if result := kept[item]:
            print(f"{name_of(item)}: kept from {result.facts['run_started'][:16]} UTC; --restart measures it again")
            print("".join(f"{row.line()}\n" for table in result.tables.values() for row in table.rows), end="", flush=True)
        else:
            result = run(item, following.get(item), page)
        done.append(result)
        page.extend(result)
        page.facts |= results.totals(done, FOREIGN_SHARE_MAX) | {"is_finished": item is session.items[-1]}
        render.save(page, pathlib.Path(config.option.page))
        if session.shouldfail:
            break
    return True


def pytest_terminal_summary(terminalreporter, config):
    for table in config.stash[PAGE].tables.values():
        if judged := [row for row in table.rows if row.verdict()]:
            terminalreporter.section(f"goals: {table.title}")
            terminalreporter.line("\n".join(row.line() for row in judged))


@pytest.fixture
def page(request):
    """Has only this test's rows, so that none can be computed from the values of another run."""
    return request.node.stash[RESULT]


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
