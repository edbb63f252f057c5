"""The image follows the conventions of apache/kafka."""

import re
from pathlib import Path

from brokers import CLUSTER_ID, SERVER, SINGLE_NODE, round_trip
from containers import Engine

from harness.certificates import Authority


def test_variables_configure_a_node_under_the_uid_of_kafkas_image(engine: Engine) -> None:
    others = {"KAFKA_HEAP_OPTS": "-Xmx1g", "KAFKA_NUM_PARTITION": "9"}
    kafka = engine.create(env=SINGLE_NODE | others, user="1000:1000", volumes=["/var/lib/kafka/data"]).start()
    assert "set no configuration key: KAFKA_HEAP_OPTS, KAFKA_NUM_PARTITION\n" in kafka.log.read_text()
    assert kafka.is_healthy()
    kafka.sh(f"nc -z kafka 9092; nc -zvw 5 localhost 9093; /opt/kafka/bin/kafka-topics.sh {SERVER} --create --topic t")
    kafka.sh("nc -z localhost 9999", status=1)
    assert CLUSTER_ID in kafka.sh(f"/opt/kafka/bin/kafka-cluster.sh cluster-id {SERVER}")
    assert kafka.stop() == 0
    assert (kafka.volume("/var/lib/kafka/data") / "t-1").stat().st_uid == 1000
    assert "PartitionCount: 2" in kafka.start().sh(f"kafka-topics.sh {SERVER} --describe")
    kafka.stop()
    kafka.env["CLUSTER_ID"] = "another"
    assert f"belongs to cluster {CLUSTER_ID}" in kafka.failure()


def test_variables_override_a_mounted_file_and_name_the_key_store(engine: Engine, tmp_path: Path) -> None:
    config, secrets = tmp_path / "config", tmp_path / "secrets"
    config.mkdir()
    (config / "server.properties").write_text("node.id=3\nnum.partitions=5\nssl.keystore.type=PEM\nlog.dirs=/var/lib/dohle/named\n")
    Path(Authority(secrets).sign("node", "DNS:kafka")).chmod(0o644)
    client = "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=/etc/kafka/secrets/authority.pem\n"
    (secrets / "client.properties").write_text(client)
    env = {"KAFKA_NUM_PARTITIONS": "1", "KAFKA_ADVERTISED_LISTENERS": "SSL://kafka:9092", "KAFKA_SSL_KEYSTORE_FILENAME": "node.pem"}
    kafka = engine.create(env=env, user="12345", mounts={"/mnt/shared/config": config, "/etc/kafka/secrets": secrets}).start()
    assert re.search(r"node 3 is ready .* on SSL://0.0.0.0:9092, SSL://\[::\]:9092, data in /var/lib/dohle/named", kafka.log.read_text())
    round_trip(kafka, "--bootstrap-server kafka:9092 --command-config /etc/kafka/secrets/client.properties")


def test_arguments_of_dohle_leave_the_variables_unused_and_their_data_is_not_abandoned(engine: Engine) -> None:
    kafka = engine.create(env={"KAFKA_NODE_ID": "7", "KAFKA_LOG_DIRS": "/var/lib/dohle/other"}).start("start")
    assert "ignored: KAFKA_LOG_DIRS, KAFKA_NODE_ID." in kafka.log.read_text() and "node 1 is ready" in kafka.log.read_text()
    commands = re.findall(r"^  ([a-z][\w-]+)", kafka.run("help", "--all"), re.MULTILINE)
    assert "groups" in commands
    assert kafka.sh(f"for name in help version {' '.join(commands)}; do type -P $name || true; done") == "", (
        "the entry point would run these"
    )
    kafka.stop()
    assert "The data is in /var/lib/dohle/dohle-data" in kafka.failure()


def test_a_node_without_a_quorum_is_unhealthy_and_another_service_is_not(engine: Engine) -> None:
    voters = {"KAFKA_CONTROLLER_QUORUM_VOTERS": "7@kafka:9093,8@localhost:9098,9@localhost:9099"}
    assert not engine.create(env=SINGLE_NODE | voters).launch().wait_for(" starts as node 7 ").is_healthy()
    keeper = engine.create("keeper").launch("zookeeper", "start", "/opt/kafka/config/zookeeper.properties")
    assert keeper.wait_for(" is ready ").is_healthy()


def test_without_settings_clients_are_sent_to_the_published_port(engine: Engine) -> None:
    assert "localhost:9092 (id: 1" in engine.create().start().sh("kafka-broker-api-versions.sh --bootstrap-server kafka:9092")
