"""Events become files in a real HDFS, which Hadoop's own shell reads."""

import getpass
import itertools
import threading
import time
from collections.abc import Callable

import pytest
import requests

from harness.agent import Agent, append_lines, is_read, pipeline, tailing
from harness.destinations import Hdfs
from harness.ports import free_port

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

WAIT_S = 300
GZIP = {"hdfs.fileType": "CompressedStream", "hdfs.codeC": "gzip"}


@pytest.fixture(scope="module")
def hdfs(tmp_path_factory):
    server = Hdfs(tmp_path_factory.mktemp("hdfs"))
    try:
        yield server.start()
    finally:
        server.kill()


class Posted:
    """An agent to which events are posted."""

    def __init__(self, hdfs, make_agent, soon, path, settings):
        self.port, self.soon = free_port(), soon
        sink = {"type": "hdfs", "hdfs.path": f"webhdfs://127.0.0.1:{hdfs.port}{path}", "hdfs.proxyUser": getpass.getuser()}
        source = {"type": "http", "bind": "127.0.0.1", "port": self.port}
        self.agent = make_agent(*pipeline(source, {"type": "memory"}, sink | {"hdfs.rollInterval": 0} | settings)).start()
        self.agent.connect(self.port).close()

    def post(self, *bodies):
        events = [{"headers": {"host": body, "timestamp": "7"}, "body": body} for body in bodies]
        requests.post(f"http://127.0.0.1:{self.port}", json=events).raise_for_status()
        self.soon(lambda: self.agent.counted("CHANNEL.c1", "ChannelSize") == 0, WAIT_S, self.agent)


@pytest.mark.parametrize(
    ("folder", "settings", "expected"),
    [
        ("/text", {"hdfs.fileType": "DataStream"}, ["a", "é" * 200]),
        ("/gzip", GZIP, ["a", "é" * 200]),
        ("/bytes", {}, ["7\t61", "7\t" + " ".join(["c3 a9"] * 200)]),
        ("/texts", {"hdfs.writeFormat": "Text"}, ["7\ta", "7\t" + "é" * 200]),
    ],
)
def test_hadoop_reads_files_of_each_form(hdfs, make_agent, soon, folder, settings, expected):
    posted = Posted(hdfs, make_agent, soon, folder, settings)
    posted.post("a")
    posted.post("é" * 200)
    assert posted.agent.stop() == 0
    [name] = hdfs.files(folder)
    assert not name.endswith(".tmp") and hdfs.text(name) == expected


def test_names_arrive_as_they_are_and_impossible_ones_hold_up_nothing(hdfs, make_agent, soon):
    posted = Posted(hdfs, make_agent, soon, "/names/%{host}", {"hdfs.fileType": "DataStream"})
    good, bad = ["web1", "日志 a+b&c?%41#;d=e"], ["::1", "web:80", "x" * 300, ".snapshot", "x/" * 1100]
    for _ in range(2):
        posted.post(*bad, *good)
    assert posted.agent.stop() == 0
    found = {name.split("/FlumeData.")[0]: hdfs.content(name) for name in hdfs.files("/names") if not name.endswith(".tmp")}
    assert found == {f"/names/{host}": f"{host}\n" * 2 for host in good}
    assert sorted(letter["body"] for letter in posted.agent.dead_letters()) == sorted(bad * 2)


def test_a_file_that_somebody_removes_holds_up_nothing(hdfs, make_agent, soon):
    posted = Posted(hdfs, make_agent, soon, "/removed", {"hdfs.fileType": "DataStream"})
    posted.post("first")
    hdfs.file("DELETE", "/removed", "DELETE&recursive=true")
    posted.post("second")
    assert posted.agent.stop() == 0
    assert [hdfs.content(name) for name in hdfs.files("/removed")] == ["second\n"]
    assert "cannot rename" not in posted.agent.log()


def test_the_next_start_finishes_the_file_of_a_killed_agent(
    hdfs: Hdfs, make_agent: Callable[..., Agent], soon: Callable[..., None]
) -> None:
    posted = Posted(hdfs, make_agent, soon, "/killed", GZIP)
    posted.post("first")
    posted.post("second")
    posted.agent.kill()
    [name] = hdfs.files("/killed")
    posted.agent.start()
    soon(lambda: list(hdfs.files("/killed")) == [name.removesuffix(".tmp")], WAIT_S, posted.agent)
    assert name.endswith(".tmp") and hdfs.text("/killed/*.gz") == ["first", "second"]


@pytest.mark.parametrize(("trouble", "node"), [("pause", "datanode"), ("kill", "datanode"), ("kill", "namenode")])
def test_every_event_is_once_in_a_whole_file_through_an_outage(hdfs, make_agent, soon, tmp_path, trouble, node):
    log, folder, done = tmp_path / "app.log", f"/{trouble}-{node}", threading.Event()
    sink = {"type": "hdfs", "hdfs.path": folder, "webhdfs": hdfs.address, "hdfs.proxyUser": getpass.getuser(), "requestTimeout": 2000}
    sink |= GZIP | {"hdfs.rollInterval": 2}
    agent = make_agent(*pipeline(tailing(log), {"type": "file", "dataDirs": tmp_path / "channel"}, sink)).start()

    def write():
        numbers = map(str, itertools.count())
        while not done.is_set():
            append_lines(log, itertools.islice(numbers, 100))
            time.sleep(0.05)

    def wait_for_more(name, count):
        before = agent.counted("SINK.k1", name)
        soon(lambda: agent.counted("SINK.k1", name) >= before + count, WAIT_S, agent)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_for_more("EventDrainSuccessCount", 3000)
        hdfs.do(trouble, node)
        wait_for_more("EventWriteFail", 3)
        hdfs.do("resume")
        hdfs.start()
        wait_for_more("EventDrainSuccessCount", 3000)
    finally:
        done.set()
        writer.join()
    soon(lambda: is_read(log) and agent.counted("CHANNEL.c1", "ChannelSize") == 0, WAIT_S, agent)
    # Hadoop keeps a file for a minute for a writer that has died. A data node that wakes up may leave empty ones.
    soon(lambda: not any(name.endswith(".tmp") and length for name, length in hdfs.files(folder).items()), WAIT_S, agent)
    assert sorted(hdfs.text(f"{folder}/*.gz"), key=int) == log.read_text().split()
