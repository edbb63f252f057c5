"""Sources, selectors, sink groups and dead letters in a running agent, as their configurations have them."""

import socket

import requests
from confluent_kafka import Consumer, TopicPartition

from harness.agent import append_lines, pipeline, tailing
from harness.ports import free_port, free_ports
from harness.search import Search

# Longer than a busy machine stands still.
WAIT_S = 120


def rolling(folder):
    return {"type": "file_roll", "sink.directory": folder, "sink.rollInterval": 0}


def written(folder):
    return b"".join(path.read_bytes() for path in folder.glob("*")).split(b"\n")[:-1]


def component(kind, name, settings):
    return [f"{kind}.{name}.{key}={value}" for key, value in settings.items()]


def test_each_line_of_a_datagram_is_an_event(make_agent, soon, tmp_path):
    port, out = free_port(), tmp_path / "out"
    agent = make_agent(*pipeline({"type": "netcatudp", "bind": "127.0.0.1", "port": port}, {"type": "memory"}, rolling(out))).start()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
        # Nobody says that a socket for datagrams is open: one is sent until it arrives.
        soon(lambda: sender.sendto(b"one\r\n\xff two\nthree", ("127.0.0.1", port)) and len(written(out)) >= 3, WAIT_S, agent)
    assert written(out)[:3] == [b"one", b"\xff two", b"three"]


def test_ports_of_one_source_have_their_own_charsets_and_channels(make_agent, soon, tmp_path):
    first = free_ports(2)
    source = {"type": "multiport_syslogtcp", "host": "127.0.0.1", "ports": f"{first} {first + 1}", "portHeader": "port"}
    source |= {f"charset.port.{first + 1}": "ISO-8859-1", "channels": "c1 c2", "selector.type": "multiplexing"}
    source |= {"selector.header": "port", f"selector.mapping.{first}": "c1", "selector.default": "c2"}
    lines = ["sources=r1", "channels=c1 c2", "sinks=k1 k2", *component("sources", "r1", source)]
    for number in (1, 2):
        sink = rolling(tmp_path / f"out{number}") | {"channel": f"c{number}"}
        lines += [f"channels.c{number}.type=memory", *component("sinks", f"k{number}", sink)]
    agent = make_agent(*lines).start()
    for port, charset in [(first, "utf-8"), (first + 1, "latin-1")]:
        with agent.connect(port) as sender:
            sender.sendall(f"<13>Jan  5 01:00:05 web1 grüße {charset}\n".encode(charset))
    soon(lambda: written(tmp_path / "out1") and written(tmp_path / "out2"), WAIT_S, agent)
    assert [written(tmp_path / name) for name in ("out1", "out2")] == [["grüße utf-8".encode()], ["grüße latin-1".encode()]]


def group(make_agent, port, processor, first, second):
    """An agent with two sinks in a group. Returns it, and a function that has one event delivered."""
    lines = pipeline({"type": "http", "bind": "127.0.0.1", "port": port}, {"type": "memory"}, None)
    lines += ["sinks=k1 k2", "sinkgroups=g1", "sinkgroups.g1.sinks=k1 k2", *component("sinkgroups", "g1.processor", processor)]
    lines += component("sinks", "k1", first | {"channel": "c1"}) + component("sinks", "k2", second | {"channel": "c1"})
    agent = make_agent(*lines).start()
    agent.connect(port).close()
    return agent, lambda body: requests.post(f"http://127.0.0.1:{port}", json=[{"body": body}]).raise_for_status()


def test_a_group_fails_over_and_comes_back(make_agent, soon, tmp_path):
    search, out = Search(), tmp_path / "out"
    processor = {"type": "failover", "priority.k1": 10, "priority.k2": 5, "maxpenalty": 100}
    agent, post = group(make_agent, free_port(), processor, {"type": "opensearch", "hostNames": search.address}, rolling(out))
    post("early")
    soon(lambda: written(out) == [b"early"], WAIT_S, agent)
    search.start()
    try:
        soon(lambda: post("late") or search.documents, WAIT_S, agent)
    finally:
        search.stop()


def test_a_group_balances_its_load(make_agent, soon, tmp_path):
    folders = [tmp_path / "one", tmp_path / "two"]
    agent, post = group(make_agent, free_port(), {"type": "load_balance", "selector": "round_robin"}, *map(rolling, folders))
    for count, body in enumerate("abcd", 1):
        post(body)
        soon(lambda count=count: sum(len(written(folder)) for folder in folders) == count, WAIT_S, agent)
    assert list(map(written, folders)) == [[b"a", b"c"], [b"b", b"d"]]


def test_a_refused_document_goes_to_a_topic_with_its_reason(node, topic, make_agent, soon, tmp_path):
    append_lines(tmp_path / "app.log", ['{"good":1}', "no JSON"])
    search = Search().start()
    sink = {"type": "opensearch", "hostNames": search.address, "serializer": "json"}
    sink |= {"deadLetters.topic": topic, "deadLetters.kafka.bootstrap.servers": node.address}
    try:
        agent = make_agent(*pipeline(tailing(tmp_path / "app.log"), {"type": "memory"}, sink)).start()
        soon(lambda: agent.counted("SINK.k1", "DeadLetterCount") == 1 and len(search.documents) == 1, WAIT_S, agent)
    finally:
        search.stop()
    with Consumer({"bootstrap.servers": node.address, "group.id": topic}) as consumer:
        partitions = consumer.list_topics(topic, WAIT_S).topics[topic].partitions
        consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
        letter = consumer.poll(WAIT_S)
    headers = dict(letter.headers())
    assert (letter.value(), headers["dead-letter.by"]) == (b"no JSON", b"k1") and b"not a JSON object" in headers["dead-letter.reason"]
    assert agent.dead_letters() == []


def test_binary_passes_a_topic_and_a_line_of_ten_megabytes_holds_up_nothing(node, topic, make_agent, soon, tmp_path):
    binary, out = bytes(byte for byte in range(256) if byte != 10), tmp_path / "out"
    (tmp_path / "app.log").write_bytes(b"\n".join([b"first", b"x" * 10_000_000, binary, b"half a li"]))
    channel = {"type": "log", "kafka.bootstrap.servers": node.address, "kafka.topic": topic, "kafka.consumer.group.id": topic}
    agent = make_agent(*pipeline(tailing(tmp_path / "app.log"), channel, rolling(out))).start()
    soon(lambda: len(written(out)) == 2, WAIT_S, agent)
    append_lines(tmp_path / "app.log", ["ne"])
    soon(lambda: len(written(out)) == 3, WAIT_S, agent)
    assert sorted(written(out)) == sorted([b"first", binary, b"half a line"])
    with Consumer({"bootstrap.servers": node.address, "group.id": f"{topic}-letters"}) as consumer:
        consumer.assign([TopicPartition(f"{topic}.c1.dead-letters", 0, 0)])
        assert len(consumer.poll(WAIT_S).value()) == 10_000_000
