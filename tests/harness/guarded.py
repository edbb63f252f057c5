"""A node with an authorizer, a listener for logins and one for certificates. Tests administer it in plain text."""

from harness.certificates import Authority
from harness.node import Node, dohle
from harness.ports import free_port
from harness.tokens import AUDIENCE, ISSUER, Provider

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
ALICE, BOB = ("alice", "a:sécret"), ("bob", "b-secret")


class GuardedNode(Node):
    """Alice and Bob log in by PLAIN, and have no rights yet. `settings` may be added to until it starts."""

    def __init__(self, folder):
        super().__init__(folder / "node")
        self.authority, self.provider = Authority(folder), Provider(folder)
        self.sasl, self.mutual = (f"127.0.0.1:{free_port()}" for _ in range(2))
        self.settings = {
            "listeners": f"PLAINTEXT://{self.address},SASL_SSL://{self.sasl},SSL://{self.mutual}",
            "ssl.keystore.location": self.authority.sign("broker"),
            "ssl.truststore.location": self.authority.path,
            "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
            "listener.name.ssl.ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
            "sasl.jaas.config": f'{PLAIN} required user_alice="{ALICE[1]}" user_bob="{BOB[1]}";',
            "sasl.oauthbearer.jwks.endpoint.url": f"file://{self.provider.keys}",
            "sasl.oauthbearer.expected.issuer": ISSUER,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
            "sasl.oauthbearer.clock.skew.seconds": 0,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "connection.failed.authentication.delay.ms": 0,
            "group.initial.rebalance.delay.ms": 0,
            "offsets.topic.num.partitions": 1,
        }

    def tool(self, name, *arguments):
        return dohle(name, "--bootstrap-server", self.address, *arguments)

    def allow(self, user, *what):
        self.tool("acls", "--add", "--allow-principal", f"User:{user}", *what)

    def set_password(self, user, password):
        self.tool(
            "configs", "--alter", "--entity-type", "users", "--entity-name", user, "--add-config", f"SCRAM-SHA-512=[password={password}]"
        )
        return user, password

    def bearer(self, user, **claims):
        return {"Authorization": f"Bearer {self.provider.token(user, **claims)}"}
