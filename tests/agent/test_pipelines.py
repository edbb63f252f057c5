"""With default settings, events reach their own destination, whole, however long they wait."""

import json
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, ResourceType

from harness.agent import Agent, append_lines, is_read, pipeline, tailing
from harness.cluster import make_cluster
from harness.node import BINARY, Node, dohle
from harness.offsets import committed_offsets
from harness.polling import poll
from harness.ports import free_port

WAIT_S = 120
MakeAgent = Callable[..., Agent]


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    node = Node(tmp_path_factory.mktemp("broker"), group_initial_rebalance_delay_ms=0).start()
    yield node
    node.kill()


def rolling(folder: Path) -> dict[str, object]:
    return {"type": "file_roll", "sink.directory": folder, "sink.rollInterval": 0}


def unreachable() -> dict[str, object]:
    return {"type": "http", "endpoint": f"http://127.0.0.1:{free_port()}"}


def written(folder: Path) -> list[str]:
    return [line for path in folder.glob("*") for line in path.read_text().splitlines()]


def log_with(folder: Path, *lines: str) -> Path:
    folder.mkdir()
    append_lines(folder / "app.log", lines)
    return folder / "app.log"


def command(agent: Agent, name: str) -> str:
    arguments = [BINARY, "agent", name, agent.folder / "collector.conf", "--name", "a1"]
    done = subprocess.run(arguments, env=agent.environment, capture_output=True, text=True, check=False, timeout=WAIT_S)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def create(node: Node, topic: str) -> None:
    admin = AdminClient({"bootstrap.servers": node.address})
    admin.create_topics([NewTopic(topic, 1)])[topic].result()


def configs(node: Node, topic: str) -> dict[str, str]:
    admin = AdminClient({"bootstrap.servers": node.address})
    [described] = admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]).values()
    return {name: entry.value for name, entry in described.result().items()}


def produce(node: Node, topic: str, value: str) -> None:
    producer = Producer({"bootstrap.servers": node.address})
    producer.produce(topic, value)
    assert producer.flush(WAIT_S) == 0


def offsets(node: Node, topic: str) -> tuple[int, int]:
    with Consumer({"bootstrap.servers": node.address, "group.id": "test"}) as consumer:
        return consumer.get_watermark_offsets(TopicPartition(topic, 0), WAIT_S)


def test_of_two_teams_with_the_same_names_one_is_refused(broker: Node, make_agent: MakeAgent, tmp_path: Path) -> None:
    channel = {"type": "log", "kafka.bootstrap.servers": broker.address}

    def team(name: str, sink: str) -> Agent:
        source = tailing(log_with(tmp_path / f"{name}-logs", name))
        return make_agent(*pipeline(source, channel, rolling(tmp_path / f"{sink}-out")), name=name)

    teams = {name: team(name, name).start() for name in ("web", "payroll")}
    [loser] = poll("one exits", lambda: [name for name, agent in teams.items() if agent.process.poll() is not None], WAIT_S)
    [winner] = teams.keys() - {loser}
    assert teams[loser].process.returncode == 1 and "dohle agent adopt" in teams[loser].log()
    # Another machine with the same sink shares the channel.
    team("peer", winner).start()
    poll("both lines arrive", lambda: set(written(tmp_path / f"{winner}-out")) >= {winner, "peer"}, WAIT_S, explain=teams[winner].log)
    assert loser not in written(tmp_path / f"{winner}-out") and written(tmp_path / f"{loser}-out") == []


def test_a_changed_sink_keeps_its_backlog_or_adopts_it(broker: Node, make_agent: MakeAgent, tmp_path: Path) -> None:
    """Flume's Kafka channel has the same default names in every agent."""
    channel = {"type": "org.apache.flume.channel.kafka.KafkaChannel", "kafka.bootstrap.servers": broker.address}
    create(broker, "flume-channel")
    log = log_with(tmp_path / "logs", "waits")
    agent = make_agent(*pipeline(tailing(log), channel, unreachable())).start()
    poll("the line is in the channel", lambda: is_read(log), WAIT_S, explain=agent.log)
    poll("the existing topic keeps its backlog", lambda: configs(broker, "flume-channel")["retention.ms"] == "-1", WAIT_S)
    assert agent.stop() == 0

    # The same file on the same machine needs no command.
    agent.lines = pipeline(tailing(log), channel, unreachable())
    agent.start()
    poll("it starts", lambda: agent.log().count("is ready") == 2, WAIT_S, explain=agent.log, process=agent.process)
    assert agent.stop() == 0

    pod = make_agent(*pipeline(None, channel, rolling(tmp_path / "out")), name="pod").start()
    assert pod.process.wait(WAIT_S) == 1 and f"`dohle agent adopt {pod.folder}/collector.conf --name a1`" in pod.log()
    command(pod, "adopt")
    pod.start()
    poll("the backlog arrives", lambda: written(tmp_path / "out") == ["waits"], WAIT_S, explain=pod.log)


def test_sources_share_the_default_group_only_for_different_topics(broker: Node, topic: str, make_agent: MakeAgent, tmp_path: Path) -> None:
    def start(name: str, read: str) -> Agent:
        source = {"type": "kafka", "kafka.bootstrap.servers": broker.address, "kafka.topics": read}
        return make_agent(*pipeline(source, {"type": "memory"}, rolling(tmp_path / f"{name}-out")), name=name).start()

    for name, read in [("web", topic), ("other", f"{topic}-other")]:
        agent = start(name, read)
        poll("it starts", lambda agent=agent: "is ready" in agent.log(), WAIT_S, explain=agent.log, process=agent.process)
    second = start("payroll", topic)
    assert second.process.wait(WAIT_S) == 1 and "its own kafka.consumer.group.id" in second.log()


def test_a_source_skips_records_only_at_its_first_start(broker: Node, topic: str, make_agent: MakeAgent, tmp_path: Path) -> None:
    source = {"type": "kafka", "kafka.bootstrap.servers": broker.address, "kafka.topics.regex": f"{topic}-.*"}
    source |= {"kafka.consumer.group.id": topic, "kafka.consumer.metadata.max.age.ms": 200}
    lines, out = pipeline(source, {"type": "memory"}, rolling(tmp_path / "out")), tmp_path / "out"
    produce(broker, f"{topic}-a", "before")
    agent = make_agent(*lines).start()
    poll("it has begun", lambda: committed_offsets(broker.address, topic, f"{topic}-a", 1), WAIT_S, explain=agent.log)
    produce(broker, f"{topic}-b", "while running")
    poll("the new topic arrives", lambda: written(out), WAIT_S, explain=agent.log)
    assert agent.stop() == 0
    produce(broker, f"{topic}-c", "while stopped")
    pod = make_agent(*lines, name="new-disk").start()
    poll("the next topic arrives", lambda: "while stopped" in written(out), WAIT_S, explain=pod.log)
    assert "before" not in written(out)


@pytest.mark.parametrize("lacks", ["offsets", "topic"])
def test_a_source_without_disk_and_offsets_skips_nothing(
    broker: Node, topic: str, make_agent: MakeAgent, tmp_path: Path, lacks: str
) -> None:
    group, out = f"{topic} readers", tmp_path / "out"
    source = {"type": "kafka", "kafka.bootstrap.servers": broker.address, "kafka.topics.regex": topic, "kafka.consumer.group.id": group}
    lines = pipeline(source, {"type": "memory"}, rolling(out))
    admin, owners = AdminClient({"bootstrap.servers": broker.address}), f"{topic}_readers.dohle-owners"
    if lacks == "offsets":
        create(broker, topic)
    agent = make_agent(*lines).start()
    poll("the start is noted", lambda: owners in admin.list_topics().topics and offsets(broker, owners)[1], WAIT_S, explain=agent.log)
    assert agent.stop() == 0
    if lacks == "offsets":
        admin.delete_consumer_groups([group])[group].result()
    produce(broker, topic, "while stopped")
    pod = make_agent(*lines, name="new-disk").start()
    poll("the record arrives", lambda: written(out) == ["while stopped"], WAIT_S, explain=pod.log)


@pytest.mark.parametrize("reader", ["source", "channel"])
def test_a_copy_has_the_committed_records_as_they_were(broker: Node, topic: str, make_agent: MakeAgent, reader: str) -> None:
    records = [(number.to_bytes(4), b"\xff", [("h", b"\xfe"), ("h", None), ("t", b"text")]) for number in range(200, 210)]
    records += [(b"deleted", None, None), (b"", b"", None), (None, b"last", None)]
    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": topic})
    producer.init_transactions(WAIT_S)
    for batch, end in [([(None, b"aborted", None)], producer.abort_transaction), (records, producer.commit_transaction)]:
        producer.begin_transaction()
        for key, value, headers in batch:
            producer.produce(topic, value, key, headers=headers)
        assert producer.flush(WAIT_S) == 0
        end(WAIT_S)
    kafka = {"kafka.bootstrap.servers": broker.address, "kafka.consumer.group.id": topic, "kafka.consumer.auto.offset.reset": "earliest"}
    sink = {"type": "kafka", "kafka.bootstrap.servers": broker.address, "kafka.topic": f"{topic}-copy"}
    create(broker, f"{topic}-copy")
    if reader == "source":
        lines = pipeline({"type": "kafka", "kafka.topics": topic, **kafka}, {"type": "file"}, sink)
    else:
        lines = pipeline(None, {"type": "log", "kafka.topic": topic, **kafka}, sink)
    agent = make_agent(*lines).start()
    copied: list[Message] = []
    with Consumer({"bootstrap.servers": broker.address, "group.id": "test"}) as consumer:
        consumer.assign([TopicPartition(f"{topic}-copy", 0, 0)])
        poll("all arrive", lambda: copied.extend(consumer.consume(100, 0.1)) or len(copied) >= len(records), WAIT_S, explain=agent.log)
    assert [(record.key(), record.value(), record.headers()) for record in copied] == records


def test_a_backlog_and_dead_letters_outlast_retention_and_the_agents_disk(
    make_node: Callable[..., Node], make_agent: MakeAgent, tmp_path: Path
) -> None:
    node = make_node(log_retention_ms=500, log_retention_check_interval_ms=100, group_initial_rebalance_delay_ms=0).start()
    channel = {"type": "log", "kafka.bootstrap.servers": node.address, "kafka.topic": "events", "kafka.consumer.group.id": "events"}
    log = log_with(tmp_path / "logs", "first", "second")
    agent = make_agent(*pipeline(tailing(log), channel, unreachable())).start()
    poll("the lines are in the channel", lambda: is_read(log), WAIT_S, explain=agent.log)
    for _ in range(2):
        produce(node, "ordinary", "expires")
        poll("retention has run", lambda: len(set(offsets(node, "ordinary"))) == 1, WAIT_S)
    assert agent.stop() == 0 and offsets(node, "events") == (0, 2)

    # A topic that needs keys rejects both events.
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", "out", "--config", "cleanup.policy=compact")
    sink = {"type": "kafka", "kafka.bootstrap.servers": node.address, "kafka.topic": "out"}
    pod = make_agent(*pipeline(None, channel, sink), name="pod").start()
    poll("delivered records are deleted", lambda: offsets(node, "events") == (2, 2), WAIT_S, explain=pod.log)
    assert pod.stop() == 0 and pod.dead_letters() == [] and configs(node, "events.k1.dead-letters")["retention.ms"] == "-1"

    successor = make_agent(*pipeline(None, channel, rolling(tmp_path / "out")), name="successor").start()
    assert "topic events.k1.dead-letters: 2 delivered" in command(successor, "replay")
    assert written(tmp_path / "out") == ["first", "second"] and offsets(node, "events.k1.dead-letters") == (2, 2)


def test_another_reader_does_not_release_the_backlog_of_a_sink_whose_offsets_have_expired(
    make_node: Callable[..., Node], make_agent: MakeAgent, tmp_path: Path
) -> None:
    node = make_node(log_retention_ms=500, group_initial_rebalance_delay_ms=0).start()
    channel = {"type": "log", "kafka.bootstrap.servers": node.address}
    first, second = log_with(tmp_path / "logs", "delivered"), log_with(tmp_path / "other")
    sink = make_agent(*pipeline(None, channel, rolling(tmp_path / "out")), name="sink").start()
    make_agent(*pipeline(tailing(first), channel, None)).start()
    make_agent(*pipeline(tailing(second), channel | {"kafka.topic": "no-sinks"}, None), name="second").start()
    poll("the sink has its line", lambda: written(tmp_path / "out") == ["delivered"], WAIT_S, explain=sink.log)
    poll("the line is deleted", lambda: offsets(node, "a1.c1") == (1, 1), WAIT_S)
    assert sink.stop() == 0
    dohle("consumer-groups", "--bootstrap-server", node.address, "--delete", "--group", "a1.c1")

    def add_and_read(log: Path, topic: str, end: int) -> None:
        append_lines(log, ["line"])
        poll("the line is in the channel", lambda: is_read(log), WAIT_S)
        with Consumer({"bootstrap.servers": node.address, "group.id": "application"}) as application:
            application.commit(offsets=[TopicPartition(topic, 0, end)], asynchronous=False)

    add_and_read(first, "a1.c1", 2)
    # Without sinks, the application's commits are enough. Both cleaners run at the same interval.
    for end in (1, 2, 3):
        add_and_read(second, "no-sinks", end)
        poll("the other cleaner has run", lambda end=end: offsets(node, "no-sinks") == (end, end), WAIT_S)
    assert offsets(node, "a1.c1") == (1, 2)


def test_a_new_topic_has_three_replicas_whatever_the_default(make_agent: MakeAgent, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    cluster = make_cluster(tmp_path / "cluster", default_replication_factor=1, min_insync_replicas=1)
    request.addfinalizer(cluster.kill)
    cluster.start()
    log = log_with(tmp_path / "logs", "x" * 2_000_000)
    agent = make_agent(*pipeline(tailing(log), {"type": "log", "kafka.bootstrap.servers": cluster.bootstrap}, None)).start()
    poll("the line is a dead letter", lambda: is_read(log), WAIT_S, explain=agent.log)
    for topic in ("a1.c1", "a1.c1.c1.dead-letters", "a1.c1.dohle-owners"):
        assert {len(partition.replicas) for partition in cluster.partitions(topic).values()} == {3}
        assert configs(cluster.running[0], topic)["min.insync.replicas"] == "2"
    cluster.create("ordinary", replicas=-1)
    assert len(cluster.partitions("ordinary")[0].replicas) == 1


def test_a_client_with_acls_only_for_its_topic_and_group_still_delivers(
    make_node: Callable[..., Node], make_agent: MakeAgent, tmp_path: Path
) -> None:
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    node = make_node(authorizer_class_name=authorizer, allow_everyone_if_no_acl_found="true", group_initial_rebalance_delay_ms=0).start()
    create(node, "a1.c1")
    acls = ["acls", "--bootstrap-server", node.address, "--add"]
    dohle(*acls, "--allow-principal", "User:*", "--topic", "a1.c1", "--operation", "Read", "--operation", "Write")
    dohle(*acls, "--deny-principal", "User:*", "--topic", "a1.c1.", "--resource-pattern-type", "prefixed")
    log = log_with(tmp_path / "logs", "x" * 2_000_000, "small")
    channel = {"type": "log", "kafka.bootstrap.servers": node.address}
    agent = make_agent(*pipeline(tailing(log), channel, rolling(tmp_path / "out"))).start()
    poll("the line arrives", lambda: written(tmp_path / "out") == ["small"] and is_read(log), WAIT_S, explain=agent.log)
    assert [len(letter["body"]) for letter in agent.dead_letters()] == [2_000_000]
    assert "Allow that topic, or set kafka.topic" in agent.log()


def test_agents_with_one_name_and_one_user_keep_their_own_events(make_agent: MakeAgent, tmp_path: Path) -> None:
    home = {"HOME": str(tmp_path)}
    web = make_agent(*pipeline({"type": "seq", "totalEvents": 3}, {"type": "memory"}, None), name="web", environment=home).start()
    poll("it has the events", lambda: web.counted("CHANNEL.c1", "ChannelSize") == 3, WAIT_S, explain=web.log)
    payroll = make_agent(*pipeline(None, {"type": "memory"}, rolling(tmp_path / "out")), name="payroll", environment=home).start()
    poll("it starts", lambda: "is ready" in payroll.log(), WAIT_S, explain=payroll.log)
    assert web.stop() == payroll.stop() == 0
    payroll.start()
    poll("it starts again", lambda: payroll.log().count("is ready") == 2, WAIT_S, explain=payroll.log)
    assert payroll.stop() == 0 and written(tmp_path / "out") == []
    assert [agent["name"] for agent in json.loads((tmp_path / ".flume/agents/a1.json").read_text())] == ["a1", "a1~2"]
    web.start()
    poll("it has them again", lambda: web.counted("CHANNEL.c1", "ChannelSize") == 6, WAIT_S, explain=web.log)


def test_a_second_pipeline_reads_the_same_log_from_its_beginning(make_agent: MakeAgent, tmp_path: Path) -> None:
    source = {"type": "TAILDIR", "filegroups": "f1", "filegroups.f1": log_with(tmp_path / "logs", "line")}
    for name in ("search", "archive"):
        out = tmp_path / f"{name}-out"
        agent = make_agent(*pipeline(source, {"type": "memory"}, rolling(out)), name=name, environment={"HOME": str(tmp_path)}).start()
        poll("the line arrives", lambda out=out: written(out) == ["line"], WAIT_S, explain=agent.log)
        assert agent.stop() == 0


def test_the_backlog_of_a_default_file_channel_is_adopted(make_agent: MakeAgent, tmp_path: Path) -> None:
    home = {"HOME": str(tmp_path)}
    old = make_agent(*pipeline({"type": "seq", "totalEvents": 3}, {"type": "file"}, None), name="old", environment=home).start()
    poll("it has the events", lambda: old.counted("CHANNEL.c1", "ChannelSize") == 3, WAIT_S, explain=old.log)
    assert old.stop() == 0
    new = make_agent(*pipeline(None, {"type": "file"}, rolling(tmp_path / "out")), name="new", environment=home).start()
    assert new.process.wait(WAIT_S) == 1 and f"`dohle agent adopt {new.folder}/collector.conf --name a1`" in new.log()
    command(new, "adopt")
    new.start()
    poll("the backlog arrives", lambda: written(tmp_path / "out") == ["0", "1", "2"], WAIT_S, explain=new.log)


@pytest.mark.parametrize(("own_time", "marked"), [("false", 3), ("true", 0)])
def test_a_time_of_delivery_is_marked_and_counted(make_agent: MakeAgent, tmp_path: Path, own_time: str, marked: int) -> None:
    sink = {"type": "hdfs", "hdfs.path": f"file://{tmp_path}/out", "hdfs.filePrefix": "%Y", "hdfs.useLocalTimeStamp": own_time}
    sink |= {"hdfs.fileType": "DataStream", "serializer": "HEADER_AND_TEXT"}
    agent = make_agent(*pipeline({"type": "seq", "totalEvents": 3}, {"type": "memory"}, sink)).start()
    poll("all arrive", lambda: agent.counted("CHANNEL.c1", "EventTakeSuccessCount") == 3, WAIT_S, explain=agent.log)
    assert agent.counted("SINK.k1", "AlteredEventCount") == marked and agent.stop() == 0
    assert sum("timestampError=missing" in line for line in written(tmp_path / "out")) == marked
