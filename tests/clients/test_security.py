"""Clients of all kinds over listeners that encrypt, and that ask who is there."""

import asyncio
import json
import logging
import os
import pathlib
import re
import socket
import subprocess
import time
from typing import NamedTuple

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.abc import AbstractTokenProvider as AsyncTokenProvider
from aiokafka.helpers import create_ssl_context
from confluent_kafka import Consumer, KafkaError, Producer
from kafka import KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider

from harness import franz_go
from harness import kafka as apache
from harness.certificates import Authority, openssl
from harness.group_member import NODE_MODULES
from harness.kafka_python import standalone_consumer
from harness.load import eventually
from harness.node import BINARY, Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.program import Program
from harness.secure import SecureCluster
from harness.tokens import AUDIENCE, ISSUER, LIFETIME_S, Provider

PASSWORD = 'alice\'s "secret"'
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"
BEARER = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLogin"
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
WAIT_S = 60


def quoted(text):
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


class Door(NamedTuple):
    """A listener, and how one gets in."""

    protocol: str
    address: str
    authority: str
    mechanism: str = None
    # Files: with the client's own certificate and key, and with its token.
    certificate: str = None
    token: pathlib.Path = None

    def java(self, password=PASSWORD):
        """Settings of Java's clients, which our tools take too."""
        settings = {"security.protocol": self.protocol}
        if "SSL" in self.protocol:
            settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": self.authority}
        if self.certificate:
            settings |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": self.certificate}
        if self.token:
            settings |= {
                "sasl.mechanism": self.mechanism,
                "sasl.jaas.config": f"{BEARER}Module required;",
                "sasl.login.callback.handler.class": f"{BEARER}CallbackHandler",
                "sasl.oauthbearer.token.endpoint.url": self.token.as_uri(),
            }
        elif self.mechanism:
            module = PLAIN if self.mechanism == "PLAIN" else SCRAM
            login = f"{module} required username=alice password={quoted(password)};"
            settings |= {"sasl.mechanism": self.mechanism, "sasl.jaas.config": login}
        return settings

    def librdkafka(self, password=PASSWORD):
        settings = {"bootstrap.servers": self.address, "security.protocol": self.protocol}
        if "SSL" in self.protocol:
            settings["ssl.ca.location"] = self.authority
        if self.certificate:
            settings |= {"ssl.certificate.location": self.certificate, "ssl.key.location": self.certificate}
        if self.token:
            settings |= {"sasl.mechanism": self.mechanism, "oauth_cb": lambda _: (self.token.read_text(), time.time() + LIFETIME_S)}
        elif self.mechanism:
            settings |= {"sasl.mechanism": self.mechanism, "sasl.username": "alice", "sasl.password": password}
        return settings

    def python(self):
        settings = {"bootstrap_servers": self.address, "security_protocol": self.protocol}
        if self.mechanism:
            settings |= {"sasl_mechanism": self.mechanism, "sasl_plain_username": "alice", "sasl_plain_password": PASSWORD}
        if "SSL" in self.protocol:
            settings["ssl_context"] = create_ssl_context(cafile=self.authority, certfile=self.certificate)
        return settings

    def json(self, topic):
        """For the programs in JavaScript and Go."""
        authority, token = self.authority if "SSL" in self.protocol else None, self.token and self.token.read_text()
        return json.dumps(self._asdict() | {"topic": topic, "password": PASSWORD, "authority": authority, "token": token})


def add_alice(tool):
    for mechanism in MECHANISMS[1:]:
        tool("configs", "--entity-type", "users", "--entity-name", "alice", "--alter", "--add-config", f"{mechanism}=[password={PASSWORD}]")


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    """A node with a listener of each kind."""
    folder = tmp_path_factory.mktemp("secure")
    authority, provider = Authority(folder), Provider(folder)
    ports = {protocol: free_port() for protocol in ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL", "MUTUAL")}
    settings = {
        "listeners": ",".join(f"{protocol}://127.0.0.1:{port}" for protocol, port in ports.items()),
        "listener.security.protocol.map": ",".join(f"{name}:{name.replace('MUTUAL', 'SSL')}" for name in ports),
        "ssl.keystore.location": authority.sign("broker"),
        "ssl.truststore.location": authority.path,
        "listener.name.mutual.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": ",".join([*MECHANISMS, "OAUTHBEARER"]),
        "sasl.oauthbearer.jwks.endpoint.url": f"file://{provider.keys}",
        "sasl.oauthbearer.expected.issuer": ISSUER,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.jaas.config": f"{PLAIN} required user_alice={quoted(PASSWORD)};",
    }
    node = Node(folder / "node", port=ports["PLAINTEXT"], **settings).start()
    node.authority, node.provider = authority.path, provider
    node.certificate, node.token = authority.sign("alice"), folder / "token"
    node.token.write_text(provider.token("alice"))
    add_alice(lambda name, *arguments: dohle(name, "--bootstrap-server", node.address, *arguments))
    node.ports = ports
    # The node waits 30 s for the rest of this hello; other tests run meanwhile.
    with socket.create_connection(("127.0.0.1", ports["SSL"]), WAIT_S) as node.stalled:
        node.stalled.sendall(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03")
        yield node
    node.kill()


@pytest.fixture(scope="module")
def three_nodes(tmp_path_factory):
    """The door of a cluster that was started with `--secure`, for a user who may write and read."""
    cluster = SecureCluster(tmp_path_factory.mktemp("three"))
    try:
        first = cluster.start().nodes[0]
        add_alice(first.tool)
        first.tool("acls", "--add", "--allow-principal", "User:alice", "--producer", "--consumer", "--topic", "*", "--group", "*")
        # A node that knows this topic knows Alice and her rights.
        first.tool("topics", "--create", "--topic", "last")
        eventually(lambda: all("last" in node.tool("topics", "--list").stdout for node in cluster.nodes))
        yield Door("SASL_SSL", first.address, cluster.authority, "SCRAM-SHA-512")
    finally:
        cluster.kill()


LOGINS = [f"{protocol} {mechanism}" for protocol in ("SASL_PLAINTEXT", "SASL_SSL") for mechanism in (*MECHANISMS, "OAUTHBEARER")]
DOORS = ["SSL", "MUTUAL", *LOGINS, "three_nodes"]
# Each protocol and each kind of login once.
QUICK_DOORS = {"MUTUAL", "SASL_PLAINTEXT PLAIN", "SASL_PLAINTEXT SCRAM-SHA-512", "SASL_SSL OAUTHBEARER"}


@pytest.fixture(params=DOORS)
def door(request, secure):
    if request.param == "three_nodes":
        return request.getfixturevalue("three_nodes")
    listener, _, mechanism = request.param.partition(" ")
    door = Door(listener, f"127.0.0.1:{secure.ports[listener]}", secure.authority, mechanism)
    if listener == "MUTUAL":
        return door._replace(protocol="SSL", certificate=secure.certificate)
    return door._replace(token=secure.token) if mechanism == "OAUTHBEARER" else door


def lines_of(count):
    return [b"line %d" % number for number in range(count)]


def test_librdkafka(door, topic):
    producer = Producer(door.librdkafka())
    for line in lines_of(5_000):
        producer.produce(topic, line, partition=0)
    assert producer.flush(WAIT_S) == 0
    consumer = Consumer(door.librdkafka() | {"group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    records = []
    while len(records) < 5_000:
        found = consumer.consume(1_000, WAIT_S)
        assert found and not any(record.error() for record in found)
        records += [record.value() for record in found]
    consumer.close()
    assert records == lines_of(5_000)


def test_kafka_python(door, topic):
    class Tokens(AbstractTokenProvider):
        def token(self):
            return door.token.read_text()

    more = {"sasl_oauth_token_provider": Tokens()} if door.token else {}
    producer = KafkaProducer(**door.python(), **more)
    for line in lines_of(100):
        producer.send(topic, line, partition=0)
    producer.close()
    consumer = standalone_consumer(topic, **door.python(), **more, consumer_timeout_ms=WAIT_S * 1000)
    records = [next(consumer).value for _ in range(100)]
    consumer.close()
    assert records == lines_of(100)


def test_aiokafka(door, topic):
    class Tokens(AsyncTokenProvider):
        async def token(self):
            return door.token.read_text()

    more = {"sasl_oauth_token_provider": Tokens()} if door.token else {}

    async def exchange():
        async with AIOKafkaProducer(**door.python(), **more) as producer:
            for line in lines_of(100):
                await producer.send_and_wait(topic, line, partition=0)
        async with AIOKafkaConsumer(topic, **door.python(), **more, auto_offset_reset="earliest") as consumer:
            return [(await consumer.getone()).value for _ in range(100)]

    assert asyncio.run(asyncio.wait_for(exchange(), WAIT_S)) == lines_of(100)


KAFKAJS = """
const { Kafka, logLevel } = require('kafkajs')
const { address, topic, authority, certificate, mechanism, password, token } = JSON.parse(process.argv[1])
const read = file => (file ? require('fs').readFileSync(file) : undefined)
const oauthBearerProvider = async () => ({ value: token })
const kafka = new Kafka({
  brokers: [address],
  logLevel: logLevel.ERROR,
  retry: { retries: 10 },
  ssl: authority ? { ca: [read(authority)], cert: read(certificate), key: read(certificate) } : false,
  sasl: mechanism ? { mechanism: mechanism.toLowerCase(), username: 'alice', password, oauthBearerProvider } : undefined,
})
const run = async () => {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value: 'one' }, { value: 'two' }] })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: topic })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  let left = 2
  await consumer.run({ eachMessage: async ({ message }) => {
    console.log(message.value.toString())
    if (--left === 0) process.exit(0)
  } })
}
run().catch(error => { console.error(error); process.exit(1) })
"""


def test_kafkajs(door, topic):
    environment = {**os.environ, "NODE_PATH": str(NODE_MODULES)}
    command = ["node", "-e", KAFKAJS, door.json(topic)]
    run = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert run.returncode == 0 and run.stdout.split() == ["one", "two"], run.stdout + run.stderr


def test_franz_go(door, topic):
    run = subprocess.run([franz_go.exchange(), door.json(topic)], capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert run.returncode == 0 and run.stdout.split() == ["one", "two"], run.stdout + run.stderr


@pytest.mark.parametrize(
    "door", [pytest.param(name, marks=[] if name in QUICK_DOORS else pytest.mark.long) for name in DOORS], indirect=True
)
def test_java_and_our_own_tools(door, topic, tmp_path, monkeypatch):
    if door.token:
        monkeypatch.setenv("JDK_JAVA_OPTIONS", f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={door.token.as_uri()}")
    config = tmp_path / "client.properties"
    escaped = {key: value.replace("\\", "\\\\") for key, value in door.java().items()}
    config.write_text("".join(f"{key}={value}\n" for key, value in escaped.items()))
    server = ("--bootstrap-server", door.address)
    dohle("topics", *server, "--command-config", str(config), "--create", "--topic", topic)
    apache.tool("ConsoleProducer", *server, "--command-config", config, "--topic", topic, stdin="one\ntwo\n")
    read = ("--topic", topic, "--from-beginning", "--max-messages", "2")
    found = apache.tool("ConsoleConsumer", *server, "--command-config", config, *read)
    assert found.stdout.split() == ["one", "two"]
    assert dohle("console-consumer", *server, "--command-config", str(config), *read).stdout.split() == ["one", "two"]


def log_with(node, text):
    """All of it, as soon as the text is there: a client may have its answer before."""
    poll(f"the log has {text!r}", lambda: text in node.log_path.read_text(), WAIT_S, explain=node.log)
    return node.log_path.read_text()


def test_a_wrong_password_is_refused_and_named_in_the_log_without_it(secure):
    address = f"127.0.0.1:{secure.ports['SASL_PLAINTEXT']}"
    door = Door("SASL_PLAINTEXT", address, None, "PLAIN")
    errors = []
    producer = Producer(door.librdkafka("not this") | {"error_cb": errors.append})
    while not any(error.code() == KafkaError._AUTHENTICATION for error in errors):
        producer.poll(1)
    log = log_with(secure, "authentication failed for alice with PLAIN: the password is wrong")
    assert "not this" not in log and PASSWORD not in log


def test_a_token_lets_in_whom_it_names_and_a_foreign_one_nobody(secure, topic, tmp_path):
    def settings(provider):
        return {
            "bootstrap.servers": f"127.0.0.1:{secure.ports['SASL_PLAINTEXT']}",
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "OAUTHBEARER",
            "oauth_cb": lambda _: (provider.token("alice"), time.time() + LIFETIME_S),
        }

    producer = Producer(settings(secure.provider))
    producer.produce(topic, b"one")
    assert producer.flush(WAIT_S) == 0
    errors = []
    foreign = Producer(settings(Provider(tmp_path, "provider")) | {"error_cb": errors.append})
    while not any(error.code() == KafkaError._AUTHENTICATION for error in errors):
        foreign.poll(1)
    assert log_with(secure, "with OAUTHBEARER: the signature of its token is wrong")


def test_openssl_finds_the_certificate_and_both_versions(secure):
    for version in ("-tls1_2", "-tls1_3"):
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{secure.ports['SSL']}", "-CAfile", secure.authority, version]
        shown = subprocess.run(command, input=b"", capture_output=True, timeout=WAIT_S, check=False).stdout.decode()
        assert "Verify return code: 0 (ok)" in shown and "CN = broker" in shown


def test_an_expired_and_a_foreign_certificate_are_refused_and_the_log_says_why(secure, tmp_path):
    folder, expired = pathlib.Path(secure.authority).parent, tmp_path / "expired.crt"
    signing = ["openssl", "x509", "-req", "-in", "alice.csr", "-extfile", "alice.ext", "-CA", "authority.pem", "-CAkey", "authority.key"]
    subprocess.run(["faketime", "-f", "-3d", *signing, "-days", "1", "-out", expired], cwd=folder, check=True)
    foreign = Authority(tmp_path, "foreign").sign("alice")
    for certificate, key, reason in [(expired, secure.certificate, "expired"), (foreign, foreign, "not signed by a trusted CA")]:
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{secure.ports['MUTUAL']}", "-quiet", "-cert", certificate, "-key", key]
        assert b"alert" in subprocess.run(command, input=b"", capture_output=True, timeout=WAIT_S, check=False).stderr
        eventually(lambda reason=reason: re.search(f"TLS handshake failed: its certificate.*{reason}", secure.log_path.read_text()))


def with_logins(folder, **settings):
    """A node whose only listener lets in Alice."""
    node = Node(folder)
    node.settings = {
        "listeners": f"SASL_PLAINTEXT://{node.address}",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.jaas.config": f"{PLAIN} required username=alice password={quoted(PASSWORD)} user_alice={quoted(PASSWORD)};",
        **settings,
    }
    return node


def test_librdkafka_logs_in_again_on_the_same_connection(tmp_path, request, caplog):
    node = with_logins(tmp_path, **{"connections.max.reauth.ms": 1000})
    request.addfinalizer(node.kill)
    caplog.set_level(logging.DEBUG, "states")
    settings = Door("SASL_PLAINTEXT", node.start().address, None, "PLAIN").librdkafka()
    producer, errors = Producer(settings | {"debug": "broker"}, logger=logging.getLogger("states")), []

    def has_logged_in_again():
        producer.produce("t", b"v", on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(WAIT_S) == 0
        return re.search("REAUTH( AUTH\\w*)+ UP", " ".join(re.findall(r"changed state \w+ -> (\w+)", caplog.text)))

    eventually(has_logged_in_again)
    assert has_logged_in_again() and set(errors) == {None}


@pytest.mark.parametrize("missing", ["issuer", "audience"])
def test_a_node_does_not_start_with_tokens_of_anybody_or_for_anybody(tmp_path, request, missing):
    expected = {f"sasl.oauthbearer.expected.{name}": name for name in ("issuer", "audience") if name != missing}
    keys = {"sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": f"file://{Provider(tmp_path).keys}"}
    node = with_logins(tmp_path / "node", **keys, **expected)
    request.addfinalizer(node.kill)
    with pytest.raises(AssertionError, match=f"sasl.oauthbearer.expected.{missing}"):
        node.start()


def test_a_password_on_the_command_line_counts_and_is_not_listed(tmp_path, request):
    port, store = free_port(), tmp_path / "broker.p12"
    openssl("pkcs12", "-export", "-in", Authority(tmp_path).sign("broker"), "-passout", "pass:k-secret", "-out", store)
    settings = [f"listeners=SSL://127.0.0.1:{port}", f"ssl.keystore.location={store}", "ssl.keystore.password=k-secret"]
    node = Program(tmp_path / "node", [BINARY, "start", *(f"--set={setting}" for setting in settings)]).start()
    request.addfinalizer(node.kill)
    eventually(lambda: node.runs and "is ready" in node.said())
    listed = pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_text()
    assert listed.endswith("ssl.keystore.password=********\0") and "k-secret" not in listed + node.said()


def test_a_handshake_that_stalls_is_ended_and_the_log_says_so(secure):
    assert secure.stalled.recv(1) == b""
    eventually(lambda: "authentication timed out after 30 s" in secure.log_path.read_text())
