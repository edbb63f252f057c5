"""`dohle produce` and `dohle consume` beside kcat, on one node."""

import functools
import pathlib
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

from harness.node import BINARY, dohle
from page import Page
from peers import Dohle
from rounds import QUICK, ROUNDS, column, measured
from tables import Goal

RECORDS = 200_000 if QUICK else 2_000_000


@pytest.fixture
def node(tmp_path: pathlib.Path) -> Iterator[Dohle]:
    peer = Dohle(tmp_path / "node").start()
    yield peer
    peer.kill()


def timed(command: list[str], output: pathlib.Path) -> dict[str, Any]:
    with output.open("wb") as out:
        begin = time.monotonic()
        subprocess.run(command, stdout=out, stderr=subprocess.DEVNULL, check=True, timeout=600)
        return {"rate": RECORDS / (time.monotonic() - begin)}


@pytest.mark.parametrize("partitions", [1, 2000])
def test_beside_kcat(node: Dohle, page: Page, tmp_path: pathlib.Path, partitions: int) -> None:
    lines, output = tmp_path / "lines", tmp_path / "output"
    with lines.open("w") as file:
        file.writelines(f"{number:0100}\n" for number in range(RECORDS))

    def commands(tool: str, topic: str) -> list[list[str]]:
        if tool == "dohle":
            return [[BINARY, *words, "--bootstrap-server", node.address] for words in (["produce", topic, str(lines)], ["consume", topic])]
        kcat = ["kcat", "-b", node.address, "-t", topic]
        return [[*kcat, "-P", "-l", str(lines)], [*kcat, "-C", "-e", "-q"]]

    written: dict[str, list[Any]] = {"dohle": [], "kcat": []}
    read: dict[str, list[Any]] = {"dohle": [], "kcat": []}
    for turn in range(ROUNDS):
        for writer, reports in written.items():
            topic = f"{writer}-{turn}"
            dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", topic, "--partitions", str(partitions))
            # A repeated attempt would write the lines twice.
            reports.append(measured(node, functools.partial(timed, commands(writer, topic)[0], output), attempts=1))
        for reader, reports in read.items():
            reports.append(measured(node, functools.partial(timed, commands(reader, f"kcat-{turn}")[1], output)))
            assert output.stat().st_size == lines.stat().st_size
        for writer in written:
            dohle("topics", "--bootstrap-server", node.address, "--delete", "--topic", f"{writer}-{turn}")
    for verb, reports in (("Produce", written), ("Consume", read)):
        measure = f"{verb}, {partitions:,} partition{'s' * (partitions > 1)}"
        page.records.add(measure, "records/s", column(reports, lambda report: report["rate"]), [Goal(2, "kcat")], more_is_better=True)
