"""Users with passwords and rights, managed by Kafka's own tools, kafka-python and ours."""

import pytest
from kafka import KafkaProducer
from kafka.admin import (
    ACL,
    ACLFilter,
    ACLOperation,
    ACLPermissionType,
    ACLResourcePatternType,
    KafkaAdminClient,
    NewTopic,
    ResourcePattern,
    ResourcePatternFilter,
    ResourceType,
)
from kafka.errors import TopicAuthorizationFailedError

from harness import kafka as apache
from harness.kafka_python import standalone_consumer
from harness.node import Node, dohle
from harness.ports import free_port

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
ACL_COMMAND = "org.apache.kafka.tools.AclCommand"


class Guarded:
    """A node that knows `admin`, who may do everything, and `alice`."""

    def __init__(self, folder):
        plain, port = free_port(), free_port()
        self.address = f"127.0.0.1:{port}"
        settings = {
            "listeners": f"PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://{self.address}",
            "sasl.enabled.mechanisms": "PLAIN",
            "sasl.jaas.config": f'{PLAIN} required user_admin="a" user_alice="b";',
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin",
        }
        self.node = Node(folder / "node", port=plain, **settings).start()
        self.admin = str(folder / "admin.properties")
        login = f'{PLAIN} required username="admin" password="a";'
        with open(self.admin, "w") as file:
            file.write(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n")

    def python(self, user, password):
        return {
            "bootstrap_servers": self.address, "security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN",
            "sasl_plain_username": user, "sasl_plain_password": password,
        }  # fmt: skip

    def acls(self, *arguments):
        shown = apache.tool(ACL_COMMAND, "--bootstrap-server", self.address, "--command-config", self.admin, *arguments)
        return shown.stdout

    def tool(self, name, *arguments, **options):
        return dohle(name, "--bootstrap-server", self.address, "--command-config", self.admin, *arguments, **options)


@pytest.fixture
def guarded(tmp_path):
    guarded = Guarded(tmp_path)
    yield guarded
    guarded.node.kill()


def test_rights_come_and_go_by_every_tool(guarded):
    admin = KafkaAdminClient(**guarded.python("admin", "a"))
    admin.create_topics([NewTopic("orders", 1, 1), NewTopic("secret", 1, 1)])
    alice = guarded.python("alice", "b")
    with pytest.raises(TopicAuthorizationFailedError):
        KafkaProducer(**alice, enable_idempotence=False).send("orders", b"v").get(30)

    made = guarded.acls("--add", "--allow-principal", "User:alice", "--producer", "--topic", "orders")
    assert "Adding ACLs for resource `ResourcePattern(resourceType=TOPIC, name=orders, patternType=LITERAL)`" in made
    producer = KafkaProducer(**alice)
    assert producer.send("orders", b"v").get(30).offset == 0
    producer.close()
    shown = guarded.tool("acls", "--list").stdout
    line = "\t(principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW)"
    assert line in shown and line in guarded.acls("--list", "--topic", "orders")

    reads = ACL(
        principal="User:alice", host="*", operation=ACLOperation.READ, permission_type=ACLPermissionType.ALLOW,
        resource_pattern=ResourcePattern(ResourceType.TOPIC, "orders"),
    )  # fmt: skip
    assert admin.create_acls([reads])["succeeded"] == [reads]
    consumer = standalone_consumer("orders", **alice, consumer_timeout_ms=30_000)
    assert next(consumer).value == b"v"
    assert consumer.topics() == {"orders"}
    consumer.close()

    of_alice = ACLFilter(
        principal="User:alice", host=None, operation=ACLOperation.ANY, permission_type=ACLPermissionType.ANY,
        resource_pattern=ResourcePatternFilter(ResourceType.ANY, None, ACLResourcePatternType.ANY),
    )  # fmt: skip
    assert len(admin.describe_acls(of_alice)[0]) == 4
    admin.close()
    guarded.tool("acls", "--remove", "--force", "--topic", "orders")
    assert guarded.tool("acls", "--list").stdout == ""


def test_a_broker_is_not_called_empty_by_a_user_who_sees_no_topics(guarded):
    guarded.tool("topics", "--create", "--topic", "secret")
    guarded.tool("acls", "--add", "--allow-principal", "User:ANONYMOUS", "--cluster", "--operation", "Alter")
    refused = dohle("cluster", "decommission", "--bootstrap-server", guarded.node.address, "--id", "1", check=False)
    assert refused.returncode == 1 and "too few brokers are in service" in refused.stdout + refused.stderr


def test_passwords_come_and_go_by_kafkas_tool(guarded):
    configs = ("ConfigCommand", "--bootstrap-server", guarded.address, "--command-config", guarded.admin)
    carol = ("--entity-type", "users", "--entity-name", "carol")
    apache.tool(*configs, "--alter", *carol, "--add-config", "SCRAM-SHA-256=[iterations=8192,password=c],SCRAM-SHA-512=[password=c]")
    shown = guarded.tool("configs", "--describe", *carol).stdout
    assert shown == "SCRAM credential configs for user-principal 'carol' are SCRAM-SHA-256=iterations=8192, SCRAM-SHA-512=iterations=4096\n"
    apache.tool(*configs, "--alter", *carol, "--delete-config", "SCRAM-SHA-256,SCRAM-SHA-512")
    assert "does not exist" in guarded.tool("configs", "--describe", *carol).stdout
