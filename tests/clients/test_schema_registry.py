"""The schema registry of one node: with real clients, its topic, and its security. `case_N` is as in crates/features/registry/src/tests."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import requests
from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.rpc.context.attribute_context_pb2 import AttributeContext

from harness import franz_go
from harness.certificates import Authority
from harness.formats import SCHEMAS, USER, RegistryNode, UserMessage
from harness.group_member import NODE_MODULES
from harness.guarded import ALICE, BOB, GuardedNode
from harness.load import create_topic, eventually
from harness.node import ROOT, Node, dohle
from harness.ports import free_port
from harness.registry import WAIT_S, Registry, numbered, stored
from harness.rest import wait_until_ready


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> RegistryNode:
    node = RegistryNode(tmp_path_factory.mktemp("node"))
    request.addfinalizer(node.kill)
    return node.start()


def client(node: RegistryNode) -> SchemaRegistryClient:
    """With an empty cache."""
    return SchemaRegistryClient({"url": node.registry})


def value_of(topic: str, headers: Any = None) -> SerializationContext:
    return SerializationContext(topic, MessageField.VALUE, headers)


def serializer(node: RegistryNode, format: str, conf: dict[str, Any]) -> Any:
    if format == "protobuf":
        write = ProtobufSerializer(UserMessage, client(node), conf)
        return lambda user, context: write(UserMessage(**user), context)
    kind = AvroSerializer if format == "avro" else JSONSerializer
    return kind(schema_registry_client=client(node), schema_str=SCHEMAS[format], conf=conf)


@pytest.mark.parametrize("format", SCHEMAS)
def test_serializers_register_look_up_and_use_the_latest_version(node: RegistryNode, topic: str, format: str) -> None:
    written = serializer(node, format, {})(USER, value_of(topic))
    assert node.deserialize(format, topic, written) == USER
    for conf in (
        {"auto.register.schemas": False},
        {"auto.register.schemas": False, "use.latest.version": True},
        {"normalize.schemas": True},
    ):
        assert serializer(node, format, conf)(USER, value_of(topic)) == written, conf
    assert client(node).get_versions(f"{topic}-value") == [1]


@pytest.mark.parametrize("format", ["avro", "jsonschema"])
def test_a_guid_in_a_header_names_the_schema(node: RegistryNode, topic: str, format: str) -> None:
    context = value_of(topic, [])
    written = serializer(node, format, {"schema.id.serializer": header_schema_id_serializer})(USER, context)
    assert [(name, len(value)) for name, value in context.headers] == [("__value_schema_id", 17)]
    read = (AvroDeserializer if format == "avro" else JSONDeserializer)(schema_str=None, schema_registry_client=client(node))
    assert read(written, context) == USER


def test_a_guid_in_a_header_is_followed_by_the_path_of_a_nested_message(node: RegistryNode, topic: str) -> None:
    context, message = value_of(topic, []), AttributeContext.Request(path="/a")
    written = ProtobufSerializer(AttributeContext.Request, client(node), {"schema.id.serializer": header_schema_id_serializer})(
        message, context
    )
    assert written == message.SerializeToString()
    assert ProtobufDeserializer(AttributeContext.Request, schema_registry_client=client(node))(written, context) == message


def test_case_06_07_a_generated_message_with_imports_is_stored_as_text(node: RegistryNode, topic: str) -> None:
    message = AttributeContext.Request(path="/a", headers={"b": "c"})
    message.time.seconds = 7
    written = ProtobufSerializer(AttributeContext.Request, client(node))(message, value_of(topic))
    assert ProtobufDeserializer(AttributeContext.Request, schema_registry_client=client(node))(written, value_of(topic)) == message
    text = Registry(node.registry).call("GET", f"/subjects/{topic}-value/versions/1/schema").text
    assert 'import "google/protobuf/timestamp.proto";' in text and "map<string, string> headers" in text


def test_case_08_a_deserializer_follows_references(node: RegistryNode, topic: str) -> None:
    client(node).register_schema(f"{topic}/user", Schema(SCHEMAS["avro"]))
    order = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "by", "type": "shop.User"}]})
    schema = Schema(order, references=[SchemaReference("shop.User", f"{topic}/user", 1)])
    written = AvroSerializer(client(node), schema)({"by": USER}, value_of(topic))
    assert AvroDeserializer(client(node))(written, value_of(topic)) == {"by": USER}


def test_the_python_client_administers_a_subject(node: RegistryNode, topic: str) -> None:
    admin, text = client(node), Schema('"string"')
    admin.register_schema(topic, Schema(SCHEMAS["avro"]))
    assert not admin.test_compatibility(topic, text)
    with pytest.raises(SchemaRegistryError, match="cannot read data of version 1") as refused:
        admin.register_schema(topic, text)
    assert (refused.value.http_status_code, refused.value.error_code) == (409, 40901)
    admin.set_compatibility(topic, "NONE")
    assert (admin.get_compatibility(topic), admin.register_schema_full_response(topic, text).version) == ("NONE", 2)
    assert (admin.delete_version(topic, 1), admin.delete_subject(topic)) == (1, [2])
    assert topic not in admin.get_subjects()


def test_franz_go(node: RegistryNode) -> None:
    command = [franz_go.exchange(), json.dumps({"Registry": node.registry, "Topic": "franz"})]
    run = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert run.returncode == 0, run.stderr
    assert json.loads(run.stdout) == {
        "types": 3,
        "text": '["null","Base"]',
        "references": "Base",
        "found": True,
        "referrers": True,
        "usages": True,
        "compatible": False,
        "refused": 40901,
        "referenced": 42206,
        "level": "NONE",
        "protobuf": 2,
        "latest": "JSON",
        "left": 2,
        "deleted": [1, 2, 3],
        "mode": "IMPORT",
        "imported": 700,
    }


def run_javascript(node: RegistryNode, file: Path, modules: Path) -> None:
    environment = {**os.environ, "NODE_PATH": str(modules), "REGISTRY": node.registry}
    command = ["node", "--test", "--test-reporter=tap", str(file)]
    run = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=2 * WAIT_S, check=False)
    assert run.returncode == 0 and "# pass 3" in run.stdout, run.stdout + run.stderr


def test_kafkajs_registry_client(node: RegistryNode) -> None:
    run_javascript(node, ROOT / "tests/clients/node/registry.test.js", NODE_MODULES)


@pytest.mark.long
def test_confluents_javascript_serializers(node: RegistryNode, tmp_path: Path) -> None:
    folder = Path(shutil.copytree(ROOT / "tests/clients/node-confluent", tmp_path / "client"))
    subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=folder, check=True)
    run_javascript(node, folder / "serializers.test.js", folder / "node_modules")


def test_media_types_and_web_pages_of_other_sites(node: RegistryNode, topic: str) -> None:
    url, body, own = f"{node.registry}/subjects/{topic}/versions", json.dumps(numbered(1)), "application/vnd.schemaregistry.v1+json"
    for given, accepted in [(own, "*/*"), ("application/json; charset=utf-8", "application/json")]:
        response = requests.post(url, body, headers={"Content-Type": given, "Accept": accepted})
        assert (response.status_code, response.headers["Content-Type"]) == (200, given.split(";")[0])
    refused = requests.post(url, body, headers={"Content-Type": "application/x-www-form-urlencoded"})
    assert refused.status_code == 415 and own in refused.json()["message"]
    assert requests.post(url, body, headers={"Content-Type": own, "Origin": "https://pages.example"}).status_code == 403


def test_the_largest_schema_is_stored_and_a_larger_one_refused(node: RegistryNode, topic: str) -> None:
    registry = Registry(node.registry)
    for size, code in [(4_000_000, 200), (4_200_000, 42209)]:
        schema = json.dumps({"type": "record", "name": "R", "doc": "d" * size, "fields": []})
        assert registry.code("POST", f"/subjects/{topic}/versions", {"schema": schema}) == code


def test_writes_are_refused_while_another_registry_has_its_group(node: RegistryNode, topic: str) -> None:
    registry = Registry(node.registry)
    known = registry.register(topic, numbered(1))
    create_topic(node.address, topic, 1)
    other = Consumer({"bootstrap.servers": node.address, "group.id": "schema-registry"})
    other.subscribe([topic])
    eventually(lambda: other.poll(0.05) or other.assignment())
    refused = registry.call("POST", f"/subjects/{topic}/versions", numbered(2)).json()
    assert refused["error_code"] == 42205 and "group schema-registry has members" in refused["message"]
    key, value = stored(topic, 2, 9000, numbered(9000))
    node.produce("_schemas", value.encode(), key=key)
    assert (registry.register(topic, numbered(1)), registry.register(topic, numbered(9000))) == (known, 9000)
    other.close()
    assert registry.register(topic, numbered(9001)) == 9001


def test_case_18_19_an_adopted_topic_is_protected_and_survives_compaction(tmp_path: Path) -> None:
    metrics = free_port()
    node = RegistryNode(tmp_path / "own", log_cleaner_backoff_ms=10, metrics_listener=f"127.0.0.1:{metrics}")
    try:
        Node.start(node)
        create_topic(node.address, "_schemas", 1)
        for key, value in [stored("a", 1, 5, numbered(5)), ("broken", "{}"), stored("b", 1, 6, numbered(6))]:
            node.produce("_schemas", value.encode(), key=key)
        node.stop()
        registry, admin = Registry(node.start().registry), AdminClient({"bootstrap.servers": node.address})
        assert registry.json("GET", "/subjects") == ["a", "b"] and "offset 1 is skipped" in node.log()
        eventually(lambda: "set cleanup.policy=compact on _schemas" in node.log())
        page = requests.get(f"http://127.0.0.1:{metrics}/metrics").text
        assert "dohle_schema_registry_versions 2\n" in page and "dohle_schema_registry_skipped_records_total 1\n" in page
        assert 'dohle_schema_registry_requests_total{method="GET",route="/subjects",status="200"} 1\n' in page
        assert_protected(admin)
        registry.json("DELETE", "/subjects/b")
        registry.json("DELETE", "/subjects/b?permanent=true")
        compact(node, registry)
        node.kill()
        registry = Registry(node.start().registry)
        assert (registry.json("GET", "/subjects?deleted=true"), registry.register("c", numbered(7))) == (["a"], 7)
        node.stop()
        del node.settings["schema.registry.listeners"]
        Node.start(node)
        dohle("topics", "--bootstrap-server", node.address, "--delete", "--topic", "_schemas")
    finally:
        node.kill()


def test_case_18_a_client_cannot_create_the_topic_with_a_retention(make_node: Any) -> None:
    node = make_node(schema_registry_listeners=f"http://127.0.0.1:{free_port()}", num_partitions=3).start()
    topics = ("topics", "--bootstrap-server", node.address, "--topic", "_schemas")
    for flags in (("--partitions", "2"), ("--config", "cleanup.policy=compact,delete")):
        assert "holds the schema registry" in str(dohle(*topics, "--create", *flags, check=False))
    dohle(*topics, "--create")
    described = dohle(*topics, "--describe").stdout
    assert "PartitionCount: 1" in described and "cleanup.policy=compact" in described


def assert_protected(admin: AdminClient) -> None:
    def alter(operation: AlterConfigOpType, value: str | None) -> Any:
        entry = ConfigEntry("cleanup.policy", value, incremental_operation=operation)
        return admin.incremental_alter_configs([ConfigResource("topic", "_schemas", incremental_configs=[entry])])

    for futures in [
        admin.delete_topics(["_schemas"]),
        admin.create_partitions([NewPartitions("_schemas", 2)]),
        admin.delete_records([TopicPartition("_schemas", 0, 1)]),
        alter(AlterConfigOpType.APPEND, "delete"),
        alter(AlterConfigOpType.DELETE, None),
    ]:
        with pytest.raises(KafkaException) as refused:
            next(iter(futures.values())).result(WAIT_S)
        assert refused.value.args[0].code() == KafkaError.POLICY_VIOLATION


def compact(node: RegistryNode, registry: Registry) -> None:
    """Until the log has no trace of the schema with id 6."""
    quickly = "segment.ms=1,min.cleanable.dirty.ratio=0,delete.retention.ms=0"
    dohle("configs", "--bootstrap-server", node.address, "--alter", "--topic", "_schemas", "--add-config", quickly)

    def is_gone() -> bool:
        registry.json("PUT", "/config", {"compatibility": "FULL"})
        try:
            return not any(b"f6" in segment.read_bytes().split(b'\\"') for segment in (node.data / "_schemas-0").glob("*.log"))
        except FileNotFoundError:
            return False

    eventually(is_gone)


def test_users_authenticate_over_tls_and_have_the_acls_of_the_subjects_topic(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    node, url = GuardedNode(tmp_path), f"https://127.0.0.1:{free_port()}"
    request.addfinalizer(node.kill)
    node.settings["schema.registry.listeners"] = url
    node.start()
    eventually(lambda: "is ready after" in node.log())
    node.allow("alice", "--operation", "Write", "--topic", "orders")
    node.allow("bob", "--operation", "Read", "--topic", "orders")
    alice, bob, wrong, nobody = (Registry(url, auth=auth, verify=node.authority.path) for auth in (encoded(ALICE), BOB, ("bob", "x"), None))
    carol = Registry(url, headers=node.bearer("carol"), verify=node.authority.path)
    assert [caller.code("GET", "/subjects") for caller in (wrong, nobody)] == [40101, 40101]
    path = f"/schemas/ids/{alice.register('orders-value', numbered(1))}"
    assert [caller.code("GET", path) for caller in (alice, bob, carol)] == [200, 200, 40301]
    assert [caller.json("GET", "/subjects") for caller in (bob, carol)] == [["orders-value"], []]
    assert bob.code("POST", "/subjects/orders-value/versions", numbered(2)) == 40301
    assert alice.code("POST", "/subjects/other-value/versions", numbered(2)) == 40301
    assert alice.code("DELETE", "/subjects/orders-value") == carol.code("PUT", "/config", {"compatibility": "NONE"}) == 40301
    assert "User:bob, client schema-registry" in node.log() and "with id 1, for User:alice" in node.log()
    node.allow("carol", "--operation", "AlterConfigs", "--cluster")
    assert carol.code("PUT", "/config", {"compatibility": "NONE"}) == 200
    real = SchemaRegistryClient({"url": url, "basic.auth.user.info": ":".join(BOB), "ssl.ca.location": node.authority.path})
    assert real.get_latest_version("orders-value").version == 1

    node.stop()
    node.settings |= {
        "schema.registry.authentication.method": "NONE",
        "schema.registry.ssl.client.authentication": "REQUIRED",
        "schema.registry.ssl.truststore.location": node.authority.path,
        "schema.registry.ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
    }
    node.start()
    eventually(lambda: node.log().count("is ready after") == 2)
    certified = [Registry(url, cert=node.authority.sign(user), verify=node.authority.path) for user in ("bob", "carol")]
    assert [caller.code("GET", path) for caller in certified] == [200, 40301]


def test_a_node_that_requires_certificates_has_an_open_registry_only_on_request(tmp_path: Path) -> None:
    authority, https, http = Authority(tmp_path), "https://127.0.0.1:8081", "http://127.0.0.1:8080"
    node = ["listeners=SSL://127.0.0.1:9092", "inter.broker.listener.name=SSL", "ssl.client.auth=required"]
    node += [f"ssl.keystore.location={authority.sign('broker')}", f"ssl.truststore.location={authority.path}"]

    def check(urls: str, *registry: str) -> str:
        registry = (f"listeners={urls}", f"ssl.truststore.location={authority.path}", *registry)
        settings = [f"--set={setting}" for setting in [*node, *(f"schema.registry.{it}" for it in registry)]]
        done = dohle("start", "--check", "--data-dir", str(tmp_path / "data"), *settings, check=False)
        return str(done.stdout + done.stderr)

    required = "ssl.client.authentication=REQUIRED"
    for refused in [
        (https,),
        (https, "authentication.method="),
        (https, "ssl.client.authentication=REQUESTED"),
        (http, required),
        (f"{https},{http}", required),
    ]:
        assert "could act as User:ANONYMOUS" in check(*refused), refused
    for valid in [(https, required), (http, "authentication.method=NONE")]:
        assert "is valid" in check(*valid), valid


def encoded(login: tuple[str, str]) -> tuple[bytes, bytes]:
    """`requests` would send Latin-1."""
    return login[0].encode(), login[1].encode()


def test_settings_that_cannot_work_end_the_start(make_node: Any) -> None:
    node = make_node(schema_registry_listeners=f"http://127.0.0.1:{free_port()}", schema_registry_compatibility_level="FULL")
    wait_until_ready(node.start().settings["schema_registry_listeners"])
    assert Registry(node.settings["schema_registry_listeners"]).json("GET", "/config") == {"compatibilityLevel": "FULL"}
    start = ["start", "--data-dir", str(node.folder / "other"), "--listen", f"127.0.0.1:{free_port()}"]
    for urls, more, said in [
        ("127.0.0.1:1", [], "schema.registry.listeners=127.0.0.1:1: it must be http://HOST:PORT"),
        (node.settings["schema_registry_listeners"], [], "schema.registry.listeners: cannot listen"),
        ("http://127.0.0.1:0", ["--set", "schema.registry.authentication.method=BASIC"], "needs a listener with SASL"),
    ]:
        failed = dohle(*start, "--set", f"schema.registry.listeners={urls}", *more, check=False)
        assert failed.returncode == 1 and said in failed.stderr, failed.stderr
