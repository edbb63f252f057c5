"""When the chart's hook retries a refused drain. A script stands in for `dohle`; test_kubernetes.py runs the hook against real nodes."""

import os
import subprocess
from pathlib import Path

from harness.node import ROOT

HOOK = ROOT / "packaging/helm/dohle/files/scale-down.sh"
TOO_FEW = "Cannot move orders-0 off broker 2: too few brokers are in service for the replication factor."
UNRESOLVED = f"{TOO_FEW} Broker 1 gets no work, because it cannot connect to broker 2: failed to lookup address information."
DOHLE = """#!/bin/sh
echo "$*" >>calls
case "$*" in
*list-endpoints*) echo "2 dohle-1.nodes 9092 null unfenced broker" ;;
*"--id 2") [ "$(grep -c 'id 2$' calls)" -gt "$REFUSALS" ] || { echo "$REFUSAL" >&2; exit 1; } ;;
esac
"""


def drain(folder: Path, refusal: str, refusals: int, timeout_s: int) -> tuple[subprocess.CompletedProcess[str], list[str]]:
    (folder / "dohle").write_text(DOHLE)
    (folder / "dohle").chmod(0o755)
    env = {"PATH": f"{folder}:{os.defpath}", "REFUSAL": refusal, "REFUSALS": str(refusals)}
    env |= {"REPLICAS": "1", "NAME": "dohle", "DOMAIN": "nodes", "TIMEOUT_S": str(timeout_s)}
    done = subprocess.run(["bash", HOOK, "drain"], cwd=folder, env=env, capture_output=True, text=True, check=False)
    return done, (folder / "calls").read_text().splitlines()


def test_a_drain_waits_until_the_name_of_a_new_pod_resolves(tmp_path: Path) -> None:
    done, calls = drain(tmp_path, UNRESOLVED, refusals=1, timeout_s=600)
    assert done.returncode == 0, done.stderr
    assert "--wait-ms" in calls[-1]


def test_a_broker_that_stays_unreachable_stops_the_upgrade(tmp_path: Path) -> None:
    done, calls = drain(tmp_path, UNRESOLVED, refusals=1000, timeout_s=1)
    assert (done.returncode, calls[-1]) == (1, "cluster drain --id 2 --cancel")
    assert UNRESOLVED in done.stderr


def test_an_impossible_drain_is_refused_at_once(tmp_path: Path) -> None:
    done, calls = drain(tmp_path, TOO_FEW, refusals=1, timeout_s=600)
    assert (done.returncode, calls[1:]) == (1, ["cluster drain --id 2", "cluster drain --id 2 --cancel"])
    assert TOO_FEW in done.stderr
