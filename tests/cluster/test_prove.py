"""`dohle prove` against one node and three of ours: whatever can be tried has to hold. Its control is tests/clients/test_prove.py."""

import os
import re
import threading

import pytest

from harness.cluster import DohleCluster
from harness.node import Node, dohle

# T9 takes long: it is in tests/faults/test_transactions.py.
SCHEDULES = [f"T{number}" for number in range(1, 16) if number != 9]
# Only what never comes is missed on a busy machine.
TIMEOUT_S = 120


class Restarts:
    """Shell commands that have a node ended and started again, by the process whose child it is."""

    def __init__(self, folder, members):
        self._asked, self._done, self._members = folder / "asked", folder / "done", members
        for pipe in (self._asked, self._done):
            os.mkfifo(pipe)
        self.options = [
            *("--restart-command", f"echo $BROKER_ID > {self._asked}; exec cat {self._done}"),
            *("--damage-command", f"echo $BROKER_ID $PARTITION > {self._asked}; exec cat {self._done}"),
        ]
        self.damaged = 0
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self):
        while True:
            number, *partition = self._asked.read_text().split()
            member = self._members[int(number)]
            if partition:
                # A node that stops in order writes snapshots.
                member.stop()
                self._damage(list((member.data / partition[0]).glob("*.snapshot")))
            else:
                member.kill()
            member.start()
            # The command ends when the pipe has been opened and closed.
            self._done.write_text("")

    def _damage(self, snapshots):
        for snapshot in snapshots:
            content = snapshot.read_bytes()
            snapshot.write_bytes(bytes(min(53, len(content))) + content[53:])
        self.damaged += bool(snapshots)


def prove(address, schedules, not_applicable, *options):
    """Nothing may be broken, and only what is named here left out."""
    done = dohle("prove", address, "--only", ",".join(schedules), "--timeout", str(TIMEOUT_S), *options, check=False, timeout=400)
    print(done.stdout, done.stderr)
    assert "BROKEN" not in done.stdout, "\n".join(line for line in done.stdout.splitlines() if "BROKEN" in line)
    verdicts = re.findall(r"^(T\d+) +(v\d) +(held|BROKEN|not applicable) ", done.stdout, re.MULTILINE)
    expected = [
        (name, generation, "not applicable" if name in not_applicable else "held") for name in schedules for generation in ("v1", "v2")
    ]
    assert sorted(verdicts) == sorted(expected)
    assert done.returncode == 0


def test_one_node_holds_what_transactions_promise(tmp_path, own):
    node = own(Node(tmp_path / "node")).start()
    restarts = Restarts(tmp_path, {1: node})
    prove(node.address, SCHEDULES, set(), *restarts.options)
    assert restarts.damaged == 2


@pytest.mark.long
def test_three_nodes_do_while_leaders_are_elected_and_die(tmp_path, own):
    cluster = own(DohleCluster(tmp_path / "cluster")).start()
    prove(cluster.bootstrap, SCHEDULES, {"T12", "T13"})
    restarts = Restarts(tmp_path, cluster.members)
    prove(cluster.bootstrap, ["T12", "T13", "T14"], set(), *restarts.options)
    assert restarts.damaged == 2 * 3
