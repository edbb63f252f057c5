"""Settings and checks that the tests of the image share."""

from containers import Container, Engine

SERVER = "--bootstrap-server localhost:9092"
# Podman publishes ports only for IPv4, and kcat gives up after one refused connection.
KCAT = ["kcat", "-q", "-Xbroker.address.family=v4"]
CLUSTER_ID = "Zm9yLXRoZS1pbWFnZS10ZQ"
SINGLE_NODE = {
    "KAFKA_NODE_ID": "7",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "7@kafka:9093",
    "KAFKA_NUM_PARTITIONS": "2",
    "CLUSTER_ID": CLUSTER_ID,
}


def round_trip(container: Container, flags: str) -> None:
    container.sh(f"echo hello | /opt/kafka/bin/kafka-console-producer.sh {flags} --topic t")
    assert "hello\n" in container.sh(f"kafka-console-consumer.sh {flags} --topic t --partition 0 --from-beginning --max-messages 1")


def host_round_trip(engine: Engine, server: str, *settings: str) -> None:
    """Through a published port. `settings` are librdkafka's."""
    kcat = [*KCAT, "-b", server, "-t", "t", *(f"-X{setting}" for setting in settings)]
    engine.on_host(*kcat, "-P", stdin="hello\n")
    assert "hello\n" in engine.on_host(*kcat, "-C", "-c", "1")


def login(container: Container, mechanism: str, user: str, password: str) -> str:
    """The flag with which a tool authenticates."""
    module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
    jaas = f'org.apache.kafka.common.security.{module} required username="{user}" password="{password}";'
    container.exec("tee", "/dev/shm/login", stdin=f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={jaas}")
    return "--command-config /dev/shm/login"
