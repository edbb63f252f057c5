"""Containers that know each other only through ZooKeeper form one cluster, or refuse to start."""

import re
import shutil

import pytest
from brokers import CLUSTER_ID, SERVER, login, round_trip
from containers import Container, Engine
from roots import until

CONNECT = {"KAFKA_ZOOKEEPER_CONNECT": "zoo:2181/some/chroot"}
EMPTY_ZOOKEEPER = {"KAFKA_ZOOKEEPER_CONNECT": "zoo:2181/empty"}
SASL = CONNECT | {"KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092", "KAFKA_CLIENT_PASSWORDS": "secret"}
DATA = "dohle-data"


@pytest.fixture(autouse=True)
def zoo(engine: Engine) -> Container:
    script = r"printf 'dataDir=zoo\nclientPort=2181\nclientPortAddress=0.0.0.0\n' > zoo.cfg; exec zookeeper-server-start zoo.cfg"
    return engine.create("zoo").launch("sh", "-c", script).wait_for("2181")


def start_together(brokers: list[Container]) -> None:
    for broker in [broker.launch() for broker in brokers]:
        broker.wait_for()


def cluster_id(broker: Container) -> str:
    return broker.sh(f"kafka-cluster cluster-id {SERVER}")


def test_three_brokers_are_one_cluster_that_outlives_a_disk_and_their_host_names(engine: Engine) -> None:
    brokers = [engine.create(f"old{number}", CONNECT | {"KAFKA_CREATE_TOPICS": "t:1:3"}) for number in range(3)]
    start_together(brokers)
    brokers[0].sh(f"cub zk-ready zoo:2181 100; cub kafka-ready -z {CONNECT['KAFKA_ZOOKEEPER_CONNECT']} 3 100")
    until("the topic", lambda: "ReplicationFactor: 3" in brokers[0].sh(f"kafka-topics {SERVER} --describe"))
    founder, other, _ = sorted(brokers, key=lambda broker: "node 1001 is ready" not in broker.log.read_text())
    founder.stop()
    round_trip(other, SERVER)
    shutil.rmtree(founder.volume() / DATA)
    assert cluster_id(founder.start()) == cluster_id(other)
    for broker in brokers:
        broker.kill()
    engine.hosts.write_text("".join(line for line in engine.hosts.read_text().splitlines(True) if " old" not in line))
    renamed = [engine.create(f"new{n}", CONNECT, mounts={"/var/lib/dohle": old.volume()}) for n, old in enumerate(brokers)]
    start_together(renamed)
    assert "hello\n" in renamed[0].sh(f"kafka-console-consumer {SERVER} --topic t --partition 0 --from-beginning --max-messages 1")


def test_an_empty_broker_waits_for_one_with_data_and_starts_over_only_with_it(engine: Engine) -> None:
    first, second = (engine.create(f"k{number}", CONNECT | {"KAFKA_BROKER_ID": str(number)}).start() for number in (1, 2))
    assert "the same id (1)" in engine.create("twin", CONNECT | {"KAFKA_BROKER_ID": "1"}).failure()
    old = cluster_id(first)
    for broker in (first, second):
        broker.kill()
        shutil.rmtree(broker.volume() / DATA)
    assert not first.launch().wait_for("waiting for one of the controllers k2:10092").is_healthy()
    assert cluster_id(second.start()) == cluster_id(first.wait_for()) != old


def test_the_data_of_separate_clusters_is_refused(engine: Engine) -> None:
    brokers = [engine.create(f"k{number}", {"KAFKA_BROKER_ID": str(number)}).start() for number in (1, 2)]
    for broker in brokers:
        broker.stop()
        broker.env |= CONNECT
    first, second = brokers
    first.start()
    assert "but broker 1 to cluster" in second.failure()
    shutil.rmtree(second.volume() / DATA)
    assert cluster_id(second.start()) == cluster_id(first)


def test_the_added_listener_authenticates_like_the_inter_broker_listener(engine: Engine) -> None:
    first, second = (engine.create(name, SASL | {"KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN"}).start() for name in "ab")
    describe = "kafka-metadata-quorum --bootstrap-controller a:10092 {} describe --status"
    assert "b:10092" in second.sh(describe.format(login(second, "PLAIN", "user", "secret")))
    assert "uthentication failed" in first.sh(describe.format(login(first, "PLAIN", "user", "wrong")), status=1)


def test_with_an_authorizer_brokers_join_if_it_allows_them(engine: Engine) -> None:
    closed = CONNECT | {"KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer"}
    first, second = (engine.create(name, closed | {"KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true"}).start() for name in "ab")
    assert cluster_id(first) == cluster_id(second)
    assert "set KAFKA_SUPER_USERS" in engine.create("c", closed).failure()


def test_with_scram_between_brokers_the_second_gets_the_lines_to_add(engine: Engine) -> None:
    env = SASL | {"KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-256"}
    engine.create("a", env).start().sh("nc -z a 10092", status=1)
    assert "    KAFKA_CFG_LISTENERS: SASL_PLAINTEXT://:9092,CONTROLLER://:10092\n" in engine.create("b", env).failure()


def test_a_broker_without_variables_does_not_become_a_second_cluster(engine: Engine, zoo: Container) -> None:
    start = ["start", "--set", "zookeeper.connect=zoo:2181", "--set"]
    engine.create("a").start(*start, "broker.id=1").wait_for("registered in ZooKeeper")
    joined = engine.create("c").start(*start, "broker.id=3")
    assert len(re.findall(r"^\d", joined.sh(f"kafka-cluster list-endpoints {SERVER}"), re.MULTILINE)) == 2
    second = engine.create("b")
    zoo.set_link("down")
    assert "creates a cluster of its own" in second.start(*start, "broker.id=2").log.read_text()
    zoo.set_link("up")
    until("the refusal", lambda: "would be a separate cluster" in second.log.read_text())


def test_an_empty_broker_gives_way_to_brokers_with_data_after_zookeeper_lost_its_own(engine: Engine) -> None:
    wiped, *others = brokers = [engine.create(f"k{n}", CONNECT | {"KAFKA_BROKER_ID": str(n)}).start() for n in (1, 2, 3)]
    until("three voters", lambda: wiped.sh(f"kafka-metadata-quorum {SERVER} describe --replication").count("Follower") == 2)
    old = cluster_id(wiped)
    for broker in brokers:
        broker.kill()
        broker.env |= EMPTY_ZOOKEEPER | {"KAFKA_DEFAULT_REPLICATION_FACTOR": "3"}
    shutil.rmtree(wiped.volume() / DATA)
    wiped.launch().wait_for("waiting for brokers with data")
    start_together(others)
    assert cluster_id(wiped.wait_for()) == old


@pytest.mark.long
@pytest.mark.parametrize("fixed_id", ["", CLUSTER_ID])
def test_a_broker_with_data_that_comes_too_late_says_how_to_recover(engine: Engine, zoo: Container, fixed_id: str) -> None:
    late = engine.create("late", CONNECT | {"KAFKA_BROKER_ID": "1", "CLUSTER_ID": fixed_id}).start()
    round_trip(late, SERVER)
    late.stop()
    late.env |= EMPTY_ZOOKEEPER
    empty = engine.create("empty", late.env | {"KAFKA_BROKER_ID": "2"}).start()
    refusal, znode = late.failure(), "/empty/dohle-controllers"
    for expected in ("Keep this broker's data", "broker 2 (empty:9092)", f"delete the znode {znode}"):
        assert expected in refusal
    empty.stop()
    shutil.rmtree(empty.volume() / DATA)
    zoo.sh(f"zookeeper-shell zoo:2181 delete {znode}")
    late.start()
    assert empty.start().sh(f"kafka-get-offsets {SERVER} --topic t") == "t:0:1\n"


def test_a_lone_broker_with_data_warns_of_the_added_port(engine: Engine) -> None:
    broker = engine.create(env={"KAFKA_BROKER_ID": "1"}).start()
    broker.stop()
    broker.env |= CONNECT
    assert "opens a controller listener on port 10092 (PLAINTEXT)" in broker.start().log.read_text()
    broker.stop()
    del broker.env["KAFKA_ZOOKEEPER_CONNECT"]
    round_trip(broker.start(), SERVER)
    broker.sh("nc -z kafka 10092", status=1)


def test_a_new_broker_does_not_take_the_id_of_a_running_one_that_is_no_longer_listed(engine: Engine, zoo: Container) -> None:
    running = engine.create("a", CONNECT).start().wait_for("registered in ZooKeeper")
    zoo.sh("zookeeper-shell zoo:2181 delete /some/chroot/dohle-controllers")
    new = engine.create("b", CONNECT).launch().wait_for("broker 1001, which is running but not listed")
    running.stop()
    assert cluster_id(running.start()) == cluster_id(new.wait_for())
