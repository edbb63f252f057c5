"""The variables, mounts and tools of the images of Confluent, Bitnami and wurstmeister."""

import os
import re
from pathlib import Path

import pytest
from brokers import SERVER, SINGLE_NODE, login, round_trip
from containers import Engine

from harness.certificates import Authority

BITNAMI = {name.replace("KAFKA_", "KAFKA_CFG_"): value for name, value in SINGLE_NODE.items() if name != "KAFKA_NUM_PARTITIONS"}


@pytest.mark.long
@pytest.mark.parametrize(("path", "owner"), [("/var/lib/kafka/data", 1000), ("/bitnami", 1001), ("/tmp/kafka-logs", 0)])
def test_a_mount_of_another_user_is_refused_and_keeps_the_records_with_that_user(
    engine: Engine, tmp_path: Path, path: str, owner: int
) -> None:
    data = tmp_path / "data"
    data.mkdir(0o755)
    os.chown(data, owner, owner)
    first = engine.create("first", mounts={path: data})
    assert f'user: "{owner}:{owner}"' in first.failure()
    first.user = f"{owner}:{owner}"
    round_trip(first.start(), SERVER)
    first.stop()
    second = engine.create("second", mounts={path: data}, user=first.user).start()
    assert second.sh(f"kafka-get-offsets {SERVER} --topic t") == "t:0:1\n"


def test_bitnamis_users_authenticate_with_plain_and_scram(engine: Engine) -> None:
    env = {
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-256",
        "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL": "PLAIN",
        "KAFKA_CLIENT_USERS": "user,app",
        "KAFKA_CLIENT_PASSWORDS": "first,second",
    }
    kafka = engine.create(env=BITNAMI | env, volumes=["/bitnami/kafka"]).start("/entrypoint.sh", "/opt/bitnami/scripts/kafka/run.sh")
    assert "data in /bitnami/kafka/data" in kafka.log.read_text()
    topics = f"/opt/bitnami/kafka/bin/kafka-topics.sh {SERVER} --list"
    for mechanism in ("PLAIN", "SCRAM-SHA-512"):
        kafka.sh(f"{topics} {login(kafka, mechanism, 'app', 'second')}")
        for user in ("user", "controller_user"):
            assert "uthentication failed" in kafka.sh(f"{topics} {login(kafka, mechanism, user, 'bitnami')}", status=1)


def test_bitnamis_tls_requires_a_client_certificate(engine: Engine, tmp_path: Path) -> None:
    certs, inside = tmp_path / "certs", "/opt/bitnami/kafka/config/certs"
    both = Path(Authority(certs).sign("node", "DNS:kafka")).read_text()
    [key] = re.findall(r"-----BEGIN [A-Z ]*KEY.*KEY-----\n", both, re.DOTALL)
    chain = both.replace(key, "")
    (certs / "client.pem").write_text(both)
    for name, text in {"keystore.key": key, "keystore.pem": chain, "truststore.pem": (certs / "authority.pem").read_text()}.items():
        (certs / f"kafka.{name}").write_text(text)
    client = f"security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={inside}/kafka.truststore.pem\n"
    (certs / "anonymous").write_text(client)
    (certs / "known").write_text(f"{client}ssl.keystore.type=PEM\nssl.keystore.location={inside}/client.pem\n")
    env = {"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "KAFKA_TLS_TYPE": "PEM"}
    kafka = engine.create(env=BITNAMI | env, mounts={inside: certs}).start()
    flags = f"--bootstrap-server kafka:9092 --command-config {inside}"
    round_trip(kafka, f"{flags}/known")
    assert "ertificate" in kafka.sh(f"kafka-topics --list {flags}/anonymous", status=1)


def test_confluents_tools_and_an_edit_of_its_generated_file(engine: Engine) -> None:
    script = "cd /etc/confluent/docker; ./configure; echo num.partitions=4 >> /etc/kafka/kafka.properties; exec ./launch"
    kafka = engine.create(env=SINGLE_NODE, read_only=False).start("sh", "-ec", script)
    kafka.sh(f"cub kafka-ready -b kafka:9092 1 100; /bin/kafka-topics {SERVER} --create -topic t")
    assert "PartitionCount: 4" in kafka.sh(f"kafka-topics {SERVER} --describe")
    assert "timed out" in kafka.sh("cub kafka-ready 2 1 --bootstrap_broker_list=kafka:9092", status=1)
    assert "usage" in kafka.sh("cub kafka-ready -b kafka:9092 one 1", status=2)


def test_wurstmeisters_commands_and_topics(engine: Engine) -> None:
    env = {"HOSTNAME_COMMAND": "false | cat", "BROKER_ID_COMMAND": "echo 5", "KAFKA_CREATE_TOPICS": "a:2:1, b:1:1:compact"}
    kafka = engine.create(env=env | {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://_{HOSTNAME_COMMAND}:9092"})
    assert "set KAFKA_ADVERTISED_LISTENERS yourself" in kafka.failure()
    kafka.env["HOSTNAME_COMMAND"] = "hostname"
    described = kafka.start("start-kafka.sh").sh(f"kafka-topics {SERVER} --describe; kafka-broker-api-versions {SERVER}")
    for expected in ("PartitionCount: 2", "cleanup.policy=compact", "kafka:9092 (id: 5"):
        assert expected in described


def test_a_setup_that_asks_docker_for_its_published_port_gets_a_warning(engine: Engine, tmp_path: Path) -> None:
    (tmp_path / "run").mkdir()
    (tmp_path / "run/docker.sock").touch()
    kafka = engine.create(env={"KAFKA_ADVERTISED_HOST_NAME": "kafka"}, mounts={"/var/run": tmp_path / "run"}).start()
    assert "Unless it is 9092, set KAFKA_ADVERTISED_PORT" in kafka.log.read_text()
    kafka.stop()
    kafka.env["KAFKA_ADVERTISED_PORT"] = "9092"
    assert "published port" not in kafka.start().log.read_text()
