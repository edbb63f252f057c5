"""Releases of the Helm chart on a real Kubernetes cluster, which tests/servers/kubernetes starts."""

import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.node import ROOT
from harness.polling import poll

SCRIPT = ROOT / "tests/servers/kubernetes"
CHART = ROOT / "packaging/helm/dohle"
WAIT_S = 300
NODES = "--selector=app.kubernetes.io/name=dohle"
# The grace period is longer than any test, so a pod that waits for its end fails the test.
DEFAULTS = r"image=localhost/dohle,resources.requests.cpu=10m,terminationGracePeriodSeconds=3600,config.offsets\.topic\.num\.partitions=1"


@contextlib.contextmanager
def running_cluster(folder: Path, image: Path, nodes: int, family: int = 4) -> Iterator[Path]:
    """The cluster stops when the pipe closes, so also if pytest is killed."""
    if not shutil.which("micromamba") or not Path("/sys/fs/cgroup/memory").is_dir():
        pytest.skip("the Kubernetes cluster needs micromamba, and cgroups of version 1")
    stop: list[str | Path] = ["sh", "-c", 'cat; "$0" down "$1" && rm -rf "$1"/node-*/lib "$1/volumes"', SCRIPT, folder]
    with subprocess.Popen(stop, stdin=subprocess.PIPE, start_new_session=True):
        subprocess.run([SCRIPT, "up", folder, str(nodes)], env=os.environ | {"FAMILY": str(family)}, check=True)
        subprocess.run([SCRIPT, "load", folder, image], check=True)
        yield folder


class Release:
    """The release `dohle` in a new namespace, which enforces the restricted Pod Security Standard."""

    def __init__(self, cluster: Path, namespace: str) -> None:
        self.cluster = cluster
        self.namespace = namespace
        self.domain = f"{namespace}.svc.cluster.local"
        self.kubectl("create", "namespace", namespace)
        self.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def run(self, *command: str | Path, stdin: str = "", fails: bool | None = False) -> str:
        """Runs a program that reaches pods and Services. Returns its standard output, and its errors too if it has failed."""
        done = subprocess.run(
            [SCRIPT, "in", self.cluster, *command], input=stdin, capture_output=True, text=True, check=False, timeout=2 * WAIT_S
        )
        assert fails in (None, done.returncode != 0), f"{command}: {done.returncode}\n{done.stdout}{done.stderr}\n{self.describe()}"
        return done.stdout + (done.stderr if done.returncode else "")

    def describe(self) -> str:
        commands = ["get pods", "get events --field-selector=type=Warning", "logs --prefix --tail=8 --selector=app.kubernetes.io/instance"]
        return "".join(self.kubectl(*command.split(), fails=None) for command in commands)

    def until(self, what: str, condition: Callable[[], object]) -> None:
        poll(what, condition, WAIT_S, explain=self.describe, pause_s=3)

    def kubectl(self, *arguments: str | Path, stdin: str = "", fails: bool | None = False) -> str:
        return self.run("kubectl", f"--namespace={self.namespace}", *arguments, stdin=stdin, fails=fails)

    def get(self, *resource: str) -> Any:
        return json.loads(self.kubectl("get", *resource, "--output=json"))

    def helm(self, action: str, *arguments: str | Path, fails: bool | None = False) -> str:
        return self.run("helm", f"--namespace={self.namespace}", action, "dohle", *arguments, fails=fails)

    def install(self, values: str, *flags: str, chart: Path = CHART) -> None:
        self.helm("install", chart, f"--set={DEFAULTS},{values}", *flags)
        self.wait_for_rollout()

    def upgrade(self, values: str, *flags: str, fails: bool = False) -> str:
        return self.helm("upgrade", CHART, "--reset-then-reuse-values", f"--set={values}", *flags, fails=fails)

    def apply(self, values: str, *flags: str, fails: bool = False) -> str:
        """`helm template | kubectl apply`"""
        manifests = self.helm("template", CHART, f"--set={DEFAULTS},{values}", *flags)
        return self.kubectl("apply", "--filename=-", stdin=manifests, fails=fails)

    def scale(self, replicas: int, fails: bool = False) -> str:
        return self.kubectl("scale", "statefulset/dohle", f"--replicas={replicas}", fails=fails)

    def pods(self) -> dict[str, str]:
        """The uid of each node's pod, by name."""
        return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in self.get("pods", NODES)["items"]}

    def wait_for_rollout(self) -> None:
        self.kubectl("rollout", "status", "statefulset/dohle", f"--timeout={WAIT_S}s")

    def wait_for_stop(self) -> None:
        self.until("no pod is left", lambda: not self.pods())

    def sh(self, line: str, pod: int = 0, fails: bool | None = False) -> str:
        return self.kubectl("exec", f"dohle-{pod}", "--", "bash", "-ec", line, fails=fails)

    def create_topic(self, name: str, assignment: str) -> None:
        """Its only record is its name."""
        create = f"dohle topics --create --topic {name} --replica-assignment {assignment}"
        self.sh(f"{create}; echo {name} | dohle console-producer --topic {name}")

    def read(self, topic: str, count: int = 1) -> list[str]:
        flags = f"--partition 0 --from-beginning --max-messages {count} --timeout-ms 120000"
        return self.sh(f"dohle console-consumer --topic {topic} {flags}").split()

    def remove(self) -> None:
        self.kubectl("delete", "statefulsets,jobs", "--all")
        self.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
