"""While a destination is away, or says no, events are collected; when it is back, each of them arrives once."""

import glob
import json
import os
import pathlib
import ssl
import subprocess
import threading

import pytest

from harness.agent import append_lines, pipeline, tailing
from harness.certificates import Authority
from harness.search import Search, Trouble

EVENTS = 20_000
# Longer than a busy machine stands still.
WAIT_S = 300


@pytest.fixture
def search():
    server = Search().start()
    yield server
    server.stop()


def lines(folder, log, node, search):
    """Files into a topic, and from there into indices. The ids of events come from the files: what comes again is known."""
    return [
        "sources=r1",
        "channels=c1",
        "sinks=k1",
        "sources.r1.type=TAILDIR",
        "sources.r1.channels=c1",
        "sources.r1.filegroups=f1",
        f"sources.r1.filegroups.f1={log.parent}/{log.name}.*",
        f"sources.r1.positionFile={folder}/positions.json",
        "sources.r1.idHeader=id",
        "channels.c1.type=log",
        f"channels.c1.kafka.bootstrap.servers={node.address}",
        "channels.c1.kafka.topic=events",
        # How long the group waits for a member that was killed.
        "channels.c1.kafka.consumer.session.timeout.ms=6000",
        "sinks.k1.type=opensearch",
        "sinks.k1.channel=c1",
        f"sinks.k1.hostNames={search.address}",
        "sinks.k1.serializer=dynamic",
        "sinks.k1.indexNameBuilder=simple",
        "sinks.k1.idHeader=id",
        "sinks.k1.requestTimeout=5000",
        "sinks.k1.batchSize=500",
    ]


class Writer(threading.Thread):
    """Writes numbered lines into a log that is rotated now and then. It never waits for anybody but the test."""

    def __init__(self, log):
        super().__init__(daemon=True)
        self.log = log
        self.allowed = threading.Semaphore(0)

    def run(self):
        part = EVENTS // 10
        for number in range(10):
            self.allowed.acquire()
            with open(self.log, "ab") as file:
                for event in range(number * part, (number + 1) * part):
                    file.write(b"%d\n" % event)
            if number % 3 == 2:
                os.rename(self.log, f"{self.log}.{number}")

    def write(self, parts=1):
        self.allowed.release(parts)


def test_each_event_arrives_once_through_every_trouble(make_node, make_agent, search, tmp_path):
    node = make_node().start()
    log = tmp_path / "app.log"
    agent = make_agent(*lines(tmp_path, log, node, search)).start()
    writer = Writer(log)
    writer.start()
    writer.write()
    assert search.wait_for(1, WAIT_S), agent.log()
    for trouble in (Trouble.FULL, Trouble.PARTLY_FULL, Trouble.FORGETFUL, Trouble.STUCK, Trouble.LOCKED_OUT):
        writer.write()
        search.suffer(trouble, WAIT_S)
    # The destination is away, and the agent is killed while it collects.
    search.stop()
    writer.write()
    agent.kill()
    agent.start()
    search.start()
    assert search.wait_for(EVENTS // 2, WAIT_S), agent.log()
    # The cluster between the two is killed.
    writer.write()
    node.restart_after_kill()
    writer.write(2)
    assert search.wait_for(EVENTS, WAIT_S), f"{len(search.documents)} of {EVENTS} arrived:\n{agent.log()}"
    numbers = sorted(int(json.loads(document)["body"]) for document in search.documents.values())
    assert numbers == list(range(EVENTS))
    assert agent.stop() == 0


def test_an_expired_certificate_is_an_outage(make_agent, soon, tmp_path):
    authority = Authority(tmp_path)
    valid, expired = authority.sign("search"), tmp_path / "expired.crt"
    signing = ["openssl", "x509", "-req", "-in", "search.csr", "-extfile", "search.ext", "-CA", authority.path, "-CAkey", authority.key]
    subprocess.run(["faketime", "-f", "-3d", *signing, "-days", "1", "-out", expired], cwd=tmp_path, check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(expired, valid)
    search = Search().start(tls)
    try:
        append_lines(tmp_path / "app.log", ["event"])
        sink = {
            "type": "opensearch",
            "hostNames": f"https://127.0.0.1:{search.port}",
            "truststore": authority.path,
            "truststore-type": "PEM",
        }
        agent = make_agent(*pipeline(tailing(tmp_path / "app.log"), {"type": "memory"}, sink)).start()
        soon(lambda: "will retry" in agent.log(), WAIT_S, agent)
        assert "expired" in agent.log().split("will retry")[1] and search.documents == {}
        tls.load_cert_chain(valid)
        assert search.wait_for(1, WAIT_S), agent.log()
    finally:
        search.stop()


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_a_day_without_the_destination(make_node, make_agent, search, soon, tmp_path):
    """The wall clocks of agent and broker jump by an hour at a time, and each hour brings 10 MB."""
    clock, log, hourly = tmp_path / "clock", tmp_path / "app.log", 10_000
    clock.write_text("+0")
    [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    faked = {
        "LD_PRELOAD": library,
        "FAKETIME_TIMESTAMP_FILE": str(clock),
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_CACHE_DURATION": "1",
    }
    node = make_node(log_retention_check_interval_ms=1000, offsets_retention_check_interval_ms=1000)
    node.start(["env", *(f"{name}={value}" for name, value in faked.items())])
    search.stop()
    agent = make_agent(*lines(tmp_path, log, node, search), environment=faked).start()
    for hour in range(24):
        append_lines(log, (f"{number:01000}" for number in range(hour * hourly, (hour + 1) * hourly)))
        soon(lambda: agent.counted("SOURCE.r1", f"Position.{log}") == log.stat().st_size, WAIT_S, agent)
        (tmp_path / "next").write_text(f"+{hour + 1}h")
        (tmp_path / "next").replace(clock)
    soon(lambda: agent.counted("SINK.k1", "Lag") == 24 * hourly, WAIT_S, agent)
    search.start()
    assert search.wait_for(24 * hourly, 6 * WAIT_S), agent.log()
    assert sorted(int(json.loads(document)["body"]) for document in search.documents.values()) == list(range(24 * hourly))
    # The pages of an unoptimised binary take 40 MiB, depending on the page cache, and say nothing about the backlog.
    code_kib = int(pathlib.Path(f"/proc/{agent.pid}/status").read_text().split("RssFile:")[1].split()[0])
    assert agent.peak_mib() - code_kib / 1024 <= 35
