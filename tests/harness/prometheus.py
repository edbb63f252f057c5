"""Debian's Prometheus on loopback. It scrapes the given targets only, and evaluates the project's alert rules."""

import functools
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

import pytest
import requests
import yaml

from harness.node import ROOT
from harness.polling import poll
from harness.ports import free_port

ALERTS = ROOT / "dashboards/alerts.yml"
WAIT_S = 90
RANGE = "8s"


@functools.cache
def programs() -> Path:
    """The directory of `prometheus` and `promtool`."""
    if not shutil.which("apt-get"):
        pytest.skip("Prometheus is downloaded with apt-get")
    # From Debian 13 on, promtool has its own package.
    depends = subprocess.run(["apt-cache", "depends", "prometheus"], capture_output=True, text=True, check=False).stdout
    packages = ["prometheus", "promtool"] if "promtool" in depends else ["prometheus"]
    return Path(subprocess.check_output([ROOT / "tests/servers/debian-unpack", *packages], text=True).strip()) / "usr/bin"


def alert_rules() -> list[dict[str, Any]]:
    return [rule for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]]


def accelerated(rule: dict[str, Any]) -> dict[str, Any]:
    """The rule with seconds in place of minutes: no `for`, short ranges, and a thousandth of a threshold that is a time."""
    expression = re.sub(r"\[\d+[mhd]\]", f"[{RANGE}]", rule["expr"]).replace("offset 1d", f"offset {RANGE}")
    expression = re.sub(r"(_seconds.*> [\d.]+)$", r"\1 / 1000", expression)
    return {**rule, "expr": expression, "for": "0s"}


class Prometheus:
    def __init__(self, folder: Path, targets: Sequence[str]) -> None:
        self.folder, self.address = folder / "prometheus", f"127.0.0.1:{free_port()}"
        self.job: dict[str, Any] = {"job_name": "dohle", "static_configs": [{"targets": list(targets)}]}
        self.rules = [accelerated(rule) for rule in alert_rules()]

    def __enter__(self) -> Self:
        self.folder.mkdir()
        intervals = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        config = {"global": intervals, "rule_files": ["rules.yml"], "scrape_configs": [self.job]}
        (self.folder / "prometheus.yml").write_text(yaml.safe_dump(config))
        (self.folder / "rules.yml").write_text(yaml.safe_dump({"groups": [{"name": "dohle", "rules": self.rules}]}))
        command = [str(programs() / "prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        with open(self.folder / "log", "w") as log:
            self.process = subprocess.Popen([*command, f"--web.listen-address={self.address}"], cwd=self.folder, stdout=log, stderr=log)
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def query(self, expression: str) -> list[dict[str, Any]]:
        response = requests.post(f"http://{self.address}/api/v1/query", data={"query": expression}, timeout=WAIT_S).json()
        assert response["status"] == "success", f"{expression}: {response}"
        return response["data"]["result"]

    def wait_for(self, expression: str, meanwhile: Callable[[], object] = object) -> list[dict[str, Any]]:
        """Waits until the query finds a series. `meanwhile` runs before each attempt."""

        def found() -> list[dict[str, Any]]:
            assert self.process.poll() is None, (self.folder / "log").read_text()
            meanwhile()
            return self.query(expression)

        return poll(expression, found, WAIT_S, ignoring=(requests.RequestException,), explain=self._scrape_errors, pause_s=0.25)

    def wait_until_firing(self, *alerts: str, meanwhile: Callable[[], object] = object) -> None:
        for alert in alerts:
            self.wait_for(f'ALERTS{{alertname="{alert}", alertstate="firing"}}', meanwhile)

    def wait_until_clear(self, *alerts: str) -> None:
        """An alert also vanishes when a scrape fails, which does not count."""
        for alert in alerts:
            self.wait_for(f'absent(ALERTS{{alertname="{alert}"}}) and on () max(up) == 1 and on () max(changes(up[3s])) == 0')

    def _scrape_errors(self) -> str:
        targets = requests.get(f"http://{self.address}/api/v1/targets", timeout=WAIT_S).json()["data"]["activeTargets"]
        return "\n".join(target["lastError"] for target in targets)
