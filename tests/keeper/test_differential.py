"""The same random requests go to Apache ZooKeeper and to keeper. Answers, errors, stats and the order of events agree."""

import pathlib
import subprocess

import pytest

from harness.keeper import SERVERS, ApacheMember, Ensemble, Member
from harness.node import BINARY

# Cargo builds the examples with the tests; or `cargo build --release -p dohle-keeper --example compare`.
COMPARE = pathlib.Path(BINARY).with_name("examples") / "compare"
A_DAY_MS = 86_400_000
SETTINGS = {"extendedTypesEnabled": "true", "forceSync": "no", "maxSessionTimeout": 600_000, "znode_container_checkIntervalMs": A_DAY_MS}


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("seeds", "requests"), [(1, 20_000), pytest.param(20, 50_000, marks=pytest.mark.long)])
def test_both_servers_answer_alike(tmp_path, monkeypatch, seeds, requests):
    subprocess.run([SERVERS / "zookeeper", "lib"], stdout=subprocess.DEVNULL, check=True)
    # Each would remove empty containers at a moment of its own.
    monkeypatch.setenv("JDK_JAVA_OPTIONS", f"-Dznode.container.checkIntervalMs={A_DAY_MS}")
    ensembles = [Ensemble(tmp_path / kind.__name__, 1, kind, **SETTINGS) for kind in (ApacheMember, Member)]
    try:
        hosts = [ensemble.start().hosts for ensemble in ensembles]
        for seed in range(1, seeds + 1):
            compared = subprocess.run([COMPARE, *hosts, str(requests), str(seed)], capture_output=True, text=True, check=False)
            print(compared.stdout, end="")
            assert compared.returncode == 0 and compared.stdout.endswith(" 0 steps differ\n"), compared.stderr
    finally:
        for ensemble in ensembles:
            ensemble.kill()
