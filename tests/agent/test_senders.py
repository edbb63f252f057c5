"""What people have already sends to an agent as it did to Flume."""

import json
import logging.handlers
import socket
import subprocess
import time
import urllib.error
import urllib.request

import pytest

from harness.agent import Flume, Rsyslog, append_lines, pipeline
from harness.polling import poll
from harness.ports import free_ports

# Longer than a busy machine stands still.
WAIT_S = 60
KNOCK = b"<13>knock"
SOURCES = ("netcat", "syslogtcp", "syslogudp", "http")


@pytest.fixture
def agent(make_agent, tmp_path):
    """Writes what comes to four sources into files. Its ports follow each other."""
    first = free_ports(len(SOURCES))
    lines = [f"sources={' '.join(SOURCES)}", "channels=c1", "sinks=k1", "channels.c1.type=memory", "channels.c1.capacity=10000"]
    for port, kind in enumerate(SOURCES, first):
        host = "host" if kind.startswith("syslog") else "bind"
        lines += [f"sources.{kind}.type={kind}", f"sources.{kind}.port={port}", f"sources.{kind}.{host}=127.0.0.1"]
        lines.append(f"sources.{kind}.channels=c1")
    lines += ["sinks.k1.type=file_roll", "sinks.k1.channel=c1", f"sinks.k1.sink.directory={tmp_path}/out", "sinks.k1.sink.rollInterval=0"]
    made = make_agent(*lines).start()
    made.ports = dict(zip(SOURCES, range(first, first + len(SOURCES))))
    made.out = tmp_path / "out"
    for kind in SOURCES:
        if kind != "syslogudp":
            made.connect(made.ports[kind]).close()
    # Nobody says that a socket for datagrams is open: one is sent until it arrives.
    while not written(made):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            sender.sendto(KNOCK, ("127.0.0.1", made.ports["syslogudp"]))
        assert made.process.poll() is None, made.log()
        time.sleep(0.05)
    return made


def written(agent):
    return b"".join(path.read_bytes() for path in agent.out.glob("*")).splitlines()


def delivered(agent, count):
    """So many lines, in the order of the alphabet."""

    def lines() -> list[bytes]:
        return sorted(line for line in written(agent) if line not in KNOCK)

    poll(f"{count} lines are written", lambda: len(lines()) >= count, WAIT_S, explain=lambda: f"{lines()}\n{agent.log()}")
    return lines()


def test_lines_messages_and_requests_arrive(agent):
    with agent.connect(agent.ports["netcat"]) as sender:
        sender.sendall(b"from netcat\n\xff is no text\n")
        assert sender.recv(6, socket.MSG_WAITALL) == b"OK\nOK\n"
    for kind, transport in (("syslogtcp", socket.SOCK_STREAM), ("syslogudp", socket.SOCK_DGRAM)):
        handler = logging.handlers.SysLogHandler(("127.0.0.1", agent.ports[kind]), socktype=transport)
        handler.ident = "app: "
        handler.emit(logging.LogRecord("n", logging.INFO, "p", 1, f"from {kind}", (), None))
        handler.close()
    events = [{"headers": {"a": "b"}, "body": "from curl"}, {"body": "日志"}]
    url = f"http://127.0.0.1:{agent.ports['http']}"
    with urllib.request.urlopen(urllib.request.Request(url, json.dumps(events).encode()), timeout=WAIT_S) as answer:
        assert answer.status == 200
    expected = [b"\xff is no text", b"app: from syslogtcp", b"app: from syslogudp", b"from curl", b"from netcat", "日志".encode()]
    assert delivered(agent, len(expected)) == sorted(expected)
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(urllib.request.Request(url, b"[{]"), timeout=WAIT_S)
    assert refused.value.code == 400 and b"not JSON" in refused.value.read()
    assert agent.stop() == 0


def test_logger_and_curl(agent):
    texts = []
    for kind, options in (("syslogudp", ["--udp"]), ("syslogtcp", ["--tcp"]), ("syslogtcp", ["--tcp", "--octet-count"])):
        for form in ("--rfc3164", "--rfc5424"):
            texts.append(f"grüße {len(texts)}")
            subprocess.run(["logger", "-n", "127.0.0.1", "-P", str(agent.ports[kind]), *options, form, texts[-1]], check=True)
    texts.append("grüße from curl")
    body = json.dumps([{"body": texts[-1]}])
    subprocess.run(["curl", "-sSf", "--noproxy", "*", "-d", body, f"http://127.0.0.1:{agent.ports['http']}"], check=True)
    assert sorted("grüße" + line.decode().split("grüße")[1] for line in delivered(agent, len(texts))) == texts


@pytest.mark.long
@pytest.mark.parametrize("form", ["RSYSLOG_TraditionalForwardFormat", "RSYSLOG_ForwardFormat", "RSYSLOG_SyslogProtocol23Format"])
@pytest.mark.parametrize("framing", ["traditional", "octet-counted"])
def test_rsyslog_forwards_a_file(form, framing, agent, make_agent, soon, tmp_path):
    count = 20_000
    append_lines(tmp_path / "app.log", (f"grüße {number}" for number in range(count)))
    target = f'target="127.0.0.1" port="{agent.ports["syslogtcp"]}" protocol="tcp" template="{form}" TCP_Framing="{framing}"'
    rsyslog = make_agent(
        f'global(workDirectory="{tmp_path}" localHostname="web1") module(load="imfile")',
        f'ruleset(name="events") {{ action(type="omfwd" {target}) }}',
        f'input(type="imfile" file="{tmp_path}/app.log" tag="app:" ruleset="events")',
        name="rsyslog",
        kind=Rsyslog,
    ).start()
    soon(lambda: len(written(agent)) > count, 600, rsyslog)
    heads, numbers = zip(*(line.decode().split("grüße ") for line in delivered(agent, count)))
    assert sorted(map(int, numbers)) == list(range(count))
    # Time and host have become headers.
    [head] = set(heads)
    assert "web1" not in head and b"" not in written(agent)


@pytest.mark.long
def test_flumes_kafka_sink_fills_a_channel(node, topic, make_agent, soon, tmp_path):
    count, cluster = 5000, {"kafka.bootstrap.servers": node.address, "kafka.topic": topic}
    sink = {"type": "org.apache.flume.sink.kafka.KafkaSink", "useFlumeEventFormat": "true", **cluster}
    lines = pipeline({"type": "seq", "totalEvents": count}, {"type": "memory", "capacity": count}, sink)
    flume = make_agent(*lines, name="flume", kind=Flume).start()
    ours = make_agent(*pipeline(None, {"type": "log", **cluster}, {"type": "file_roll", "sink.directory": tmp_path / "out"})).start()
    ours.out = tmp_path / "out"
    soon(lambda: ours.counted("SINK.k1", "EventDrainSuccessCount") >= count, 600, flume)
    assert sorted(map(int, written(ours))) == list(range(count))
