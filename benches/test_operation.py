"""P21: how soon `dohle status` and the console answer on 2,000 partitions, and what console and metrics cost while nobody looks."""

import shutil
import time

import pytest
from playwright.sync_api import sync_playwright

from harness.console import QUIET_BROWSER, Console, create, with_console
from harness.node import Node, dohle
from harness.ports import free_port
from peers import cpu_s
from rounds import QUICK

TOPICS, PARTITIONS = 200, 10
LOOKS = 5
IDLE_S = 5 if QUICK else 15
# By the browser's clock, which begins with the navigation.
NOTE_FIRST_FIGURE = """new MutationObserver(() => {
  if (document.querySelector('.figures dd')) window.shownMs ??= performance.now();
}).observe(document, { childList: true, subtree: true })"""


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    watched = with_console(Node(tmp_path_factory.mktemp("watched"), metrics_listener=f"127.0.0.1:{free_port()}"))
    try:
        create(watched.address, *(f"t{number}" for number in range(TOPICS)), partitions=PARTITIONS)
        yield watched
    finally:
        watched.kill()


def test_p21_status(node, report):
    def look():
        begin = time.monotonic()
        dohle("status", "--bootstrap-server", node.address)
        return time.monotonic() - begin

    report.add(f"`dohle status` on {TOPICS * PARTITIONS:,} partitions", [look() for _ in range(LOOKS)], "s", "under 0.3")


def test_p21_console(node, report):
    def look(browser):
        console = Console(browser, node.console)
        console.page.add_init_script(NOTE_FIRST_FIGURE)
        # A person's browser has started its next process before the address is typed.
        time.sleep(1)
        console.go()
        console.page.locator(".figures dd").first.wait_for()
        shown_ms = console.page.evaluate("window.shownMs")
        console.page.context.close()
        return shown_ms / 1000

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=QUIET_BROWSER)
        # The browser starts its own helpers during the first.
        taken = [look(browser) for _ in range(1 + LOOKS)][1:]
        browser.close()
    report.add("first page of the console there, with an empty cache", taken, "s", "under 0.2")
    time.sleep(1)
    used = cpu_s(node.process.pid)
    time.sleep(IDLE_S)
    idle = (cpu_s(node.process.pid) - used) / IDLE_S * 100
    report.add("idle CPU of that node, with console and metrics", [idle], "% of a core", "at most 0.5")
