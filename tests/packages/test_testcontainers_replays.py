"""Repeats what Testcontainers' Kafka modules for .NET and Rust do to a container. The other libraries run themselves."""

import re

import pytest
from brokers import CLUSTER_ID, round_trip
from containers import Engine

KRAFT = {
    "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094",
    "KAFKA_NODE_ID": "1",
    "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": str(2**63 - 1),
}
ZOOKEEPER = {
    "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_BROKER_ID": "1",
}
ADVERTISE = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://$(hostname -i | cut -d' ' -f1):9092"
SCRIPTS = "/etc/confluent/docker"
SKIP_CHECKS = f"echo > {SCRIPTS}/ensure"
RUN = f"{SCRIPTS}/run"
LAUNCH = f". {SCRIPTS}/bash-config; {SCRIPTS}/configure; {SCRIPTS}/launch"
KEEPER = (
    "printf 'clientPort=2181\\ndataDir=/var/lib/zookeeper/data\\ndataLogDir=/var/lib/zookeeper/log\\n' > zookeeper.properties\n"
    "zookeeper-server-start zookeeper.properties &\nexport KAFKA_ZOOKEEPER_CONNECT=localhost:2181"
)
DOTNET = {name: value.replace("0.0.0.0", "") for name, value in KRAFT.items() if not name.endswith(("ROLES", "NAMES"))}
RUNNING = "Transitioning from RECOVERY to RUNNING"
# The environment, the entry point, the steps of the script that the module copies into the container, and the log message that it awaits.
MODULES = {
    "dotnet-apache": (KRAFT | DOTNET, ["/bin/sh"], [ADVERTISE + ",", "exec /etc/kafka/docker/run"], RUNNING),
    "dotnet-zookeeper": (DOTNET, ["/bin/sh"], [SKIP_CHECKS, KEEPER, ADVERTISE + ",", f"exec {RUN}"], "[KafkaServer id=1] started"),
    "rust-apache": (KRAFT, ["bash"], [ADVERTISE, "echo /etc/kafka/docker/run > /opt/kafka/s; sh /opt/kafka/s"], "Kafka Server started"),
}


@pytest.mark.parametrize("module", MODULES)
def test_a_testcontainers_module_gets_a_broker(engine: Engine, module: str) -> None:
    env, entrypoint, steps, message = MODULES[module]
    kafka = engine.create(env=env, read_only=False)
    wait = ["-c", "echo waiting; while [ ! -f /tmp/start.sh ]; do sleep 0.1; done; /tmp/start.sh"]
    kafka.launch(*wait, entrypoint=entrypoint).wait_for("waiting")
    assert not kafka.is_healthy()
    kafka.exec("sh", "-ec", "cd /tmp; cat >script; chmod +x script; mv script start.sh", stdin="\n".join(["#!/bin/bash", *steps, ""]))
    kafka.wait_for(message)
    round_trip(kafka, "--bootstrap-server localhost:9093")
    assert not re.search("not found|denied|ERROR", kafka.log.read_text()), kafka.log.read_text()


def test_rusts_confluent_module_announces_the_published_port_after_the_start(engine: Engine) -> None:
    env = ZOOKEEPER | {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:1,BROKER://localhost:9092", "CLUSTER_ID": CLUSTER_ID}
    kafka = engine.create(env=env, read_only=False).launch("/bin/bash", "-c", f"{KEEPER}\n{LAUNCH}").wait_for("Creating new log file")
    alter = "kafka-configs --alter --bootstrap-server 0.0.0.0:9092 --entity-type brokers --entity-name 1 --add-config advertised.listeners="
    assert "not NAME://HOST:PORT" in kafka.sh(f"{alter}nonsense", status=1)
    assert "only with a restart" in kafka.sh(f"{alter}BROKER://localhost:2", status=1)
    assert "leader balancing" not in kafka.log.read_text()
    kafka.sh(f"{alter}[PLAINTEXT://127.0.0.1:9093,BROKER://localhost:9092]")
    round_trip(kafka.wait_for("Checking need to trigger auto leader balancing"), "--bootstrap-server localhost:9093")
