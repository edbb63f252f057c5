"""How pytest runs these tests: failures are printed when they happen, CI allows no skip, CPU time is recorded, and
each process mounts for itself."""

import ctypes
import os
from collections.abc import Generator

import pytest

CLONE_NEWNS = 0x20000
MS_REC, MS_PRIVATE = 0x4000, 0x40000


def pytest_configure(config: pytest.Config) -> None:
    if os.geteuid() == 0:
        _enter_mount_namespace()
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(_FailurePrinter(config))


def pytest_sessionfinish(session: pytest.Session) -> None:
    """A selection of files whose tests are all long is no mistake."""
    if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and session.config.option.markexpr == "not long":
        print("\nThese files have no quick tests. `cargo xtask long` runs the others.")
        session.exitstatus = pytest.ExitCode.OK


def _enter_mount_namespace() -> None:
    """A new mount namespace keeps a copy of each mount that it finds. Were the loop device of another worker among them, that worker
    could not cut its power."""
    libc = ctypes.CDLL(None)
    # Where this is not allowed, as in a container, neither is mounting.
    if libc.unshare(CLONE_NEWNS) == 0:
        libc.mount(None, b"/", None, ctypes.c_ulong(MS_REC | MS_PRIVATE), None)


class _FailurePrinter:
    """pytest prints failures at the end of a run, which may be a quarter of an hour later."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        terminal = self._config.pluginmanager.get_plugin("terminalreporter")
        if report.failed and terminal:
            terminal.write_line(f"\nFAILED {report.nodeid} ({report.when})", red=True)
            terminal.write_line(report.longreprtext)
            terminal.flush()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """A child's CPU time counts once it has been waited for, so a server that a file's tests share counts for the last of them."""
    before = sum(os.times()[:4])
    result = yield
    if path := os.environ.get("DOHLE_CPU_LOG"):
        with open(path, "a") as log:
            log.write(f"{sum(os.times()[:4]) - before:.2f} {item.nodeid.partition('::')[0]}\n")
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    return _fail_if_skipped_in_ci((yield))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    return _fail_if_skipped_in_ci((yield))


def _fail_if_skipped_in_ci(report: pytest.TestReport | pytest.CollectReport) -> pytest.TestReport | pytest.CollectReport:
    if report.skipped and os.environ.get("CI") and not hasattr(report, "wasxfail"):
        path, line, reason = report.longrepr
        report.outcome, report.longrepr = "failed", f"{path}:{line}: with CI set, no test may be skipped. {reason}"
    return report
