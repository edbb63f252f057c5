"""`dohle schemas`, and the console producer and consumer with schemas."""

import json
import shlex
import subprocess
from pathlib import Path
from typing import Any

import pytest
import requests

from harness.formats import SCHEMAS, USER, WAIT_S, Gateway, RegistryNode
from harness.load import eventually
from harness.node import BINARY, ROOT, dohle
from harness.program import Program
from harness.registry import Registry, numbered

Finished = subprocess.CompletedProcess[str]
LINE = json.dumps(USER, ensure_ascii=False, separators=(",", ":"))
WITHOUT_DEFAULT = SCHEMAS["avro"].replace("]}", ', {"name": "mail", "type": "string"}]}')
WITH_DEFAULT = SCHEMAS["avro"].replace("]}", ', {"name": "mail", "type": ["null", "string"], "default": null}]}')


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> RegistryNode:
    node = RegistryNode(tmp_path_factory.mktemp("node"))
    request.addfinalizer(node.kill)
    return node.start()


def schemas(node: RegistryNode, line: str, **options: Any) -> Finished:
    return dohle("schemas", *shlex.split(line), "--schema-registry", node.registry, **options)


def console(node: RegistryNode, tool: str, topic: str, flags: str, *properties: str, **options: Any) -> Finished:
    given = [word for pair in properties for word in ("--property", pair)]
    return dohle(f"console-{tool}", "--bootstrap-server", node.address, "--topic", topic, *flags.split(), *given, **options)


@pytest.mark.parametrize(("format", "name"), [("avro", "avro"), ("protobuf", "protobuf"), ("jsonschema", "json-schema")])
def test_confluents_scripts_write_and_read_what_the_serializers_do(node: RegistryNode, topic: str, format: str, name: str) -> None:
    def script(tool: str, *arguments: str, stdin: str = "") -> str:
        common = ["--bootstrap-server", node.address, "--topic", topic, "--property", f"schema.registry.url={node.registry}"]
        command = [ROOT / f"bin/kafka-{name}-console-{tool}", *common, *arguments]
        environment = {"DOHLE_BINARY": BINARY, "PATH": "/usr/bin:/bin"}
        finished = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=WAIT_S, env=environment, check=False)
        assert finished.returncode == 0, finished.stderr
        return finished.stdout

    script("producer", "--property", f"value.schema={SCHEMAS[format]}", stdin=f"\ufeff{json.dumps(USER)}\r\n")
    assert node.deserialize(format, topic, node.consume(topic, 1)[0].value()) == USER
    node.produce(topic, node.serialize(format, topic, USER), None)
    printed = script("consumer", "--from-beginning", "--max-messages", "3")
    assert [json.loads(line) for line in printed.splitlines()] == [USER, USER, None]


def test_keys_ids_unions_and_partitions(node: RegistryNode, topic: str, tmp_path: Path) -> None:
    dohle("topics", "--bootstrap-server", node.address, "--create", "--topic", topic, "--partitions", "3")
    (tmp_path / "user.avsc").write_text(WITH_DEFAULT)
    flags = f"--schema-registry {node.registry} --partition 2"
    wrapped, plain = (LINE.replace("}", f',"mail":{mail}}}') for mail in ('{"string":"a"}', '"a"'))
    console(
        node,
        "producer",
        topic,
        flags,
        "parse.key=true",
        'key.schema="int"',
        f"value.schema.file={tmp_path}/user.avsc",
        stdin=f"1\t{wrapped}",
    )
    console(node, "producer", topic, f"{flags} --transactional-id t", "parse.key=true", "json.style=plain", stdin=f"text\t{plain}")
    key_id, value_id = (int.from_bytes(part[1:5]) for record in node.consume(topic, 1, 2) for part in (record.key(), record.value()))
    flags += " --from-beginning --max-messages 2"
    printed = console(node, "consumer", topic, flags, "print.key=true", "print.schema.ids=true", "schema.id.separator=#").stdout
    assert printed == f"1#{key_id}\t{wrapped}#{value_id}\ntext\t{wrapped}#{value_id}\n"
    assert console(node, "consumer", topic, flags, "json.style=plain").stdout == f"{plain}\n" * 2
    beyond = console(node, "producer", topic, "--partition 3 --max-block-ms 1000", stdin="x", check=False)
    assert beyond.returncode == 1 and "Line 1 is lost" in beyond.stderr


def test_a_bad_line_ends_the_producer_after_the_good_ones(node: RegistryNode, topic: str) -> None:
    flags = f"--schema-registry {node.registry}"
    for properties, said in [((), "value.schema"), ((f"value.schema={SCHEMAS['avro']}", "auto.register=false"), "40401")]:
        refused = console(node, "producer", topic, flags, *properties, stdin=LINE, check=False)
        assert refused.returncode == 1 and said in refused.stderr
    lines = f'{LINE}\n{{"name":"a","age":"old"}}\n{LINE}\n'
    failed = console(node, "producer", topic, flags, f"value.schema={SCHEMAS['avro']}", stdin=lines, check=False)
    assert failed.returncode == 1 and "line 2" in failed.stderr and "age" in failed.stderr
    assert dohle("get-offsets", "--bootstrap-server", node.address, "--topic", topic).stdout == f"{topic}:0:1\n"


def test_the_consumer_commits_no_record_that_it_could_not_decode(node: RegistryNode, topic: str, tmp_path: Path, request: Any) -> None:
    good = node.serialize("avro", topic, USER)
    node.produce(topic, good, b"no schema", good)
    gateway = Gateway(node)
    request.addfinalizer(gateway.close)
    flags = f"--schema-registry {gateway.url} --group {topic} --from-beginning"
    outage = console(node, "consumer", topic, f"{flags} --skip-message-on-error", check=False)
    assert (outage.returncode, outage.stdout, node.committed(topic, topic)) == (1, "", 0) and "cannot reach" in outage.stderr

    gateway.is_open, connections = True, gateway.connections
    gateway.pause()
    waiting = Program(tmp_path, [BINARY, "console-consumer", "--bootstrap-server", node.address, "--topic", topic, *flags.split()]).start()
    request.addfinalizer(waiting.kill)
    eventually(lambda: gateway.connections > connections)
    waiting.process.terminate()
    waiting.process.wait(WAIT_S)
    assert node.committed(topic, topic) == 0

    gateway.go_on()
    stopped = console(node, "consumer", topic, flags, check=False)
    assert (stopped.returncode, stopped.stdout, node.committed(topic, topic)) == (1, f"{LINE}\n", 1)
    skipped = console(node, "consumer", topic, f"{flags} --skip-message-on-error --max-messages 2")
    assert skipped.stdout == f"{LINE}\n" and f"offset 1 of {topic}-0" in skipped.stderr


def test_a_subject_is_registered_checked_listed_and_deleted(node: RegistryNode, topic: str) -> None:
    subject = f"--subject {topic}/a"
    file = f"{subject} --file - --type avro"
    first = schemas(node, f"check {file}", stdin=SCHEMAS["avro"]).stdout
    assert first.startswith("The schema is compatible") and "nothing was compared" in first
    assert schemas(node, f"register {file}", stdin=SCHEMAS["avro"]).stdout.startswith(f"Version 1 of {topic}/a has id")
    assert schemas(node, f"check {file}", stdin=WITH_DEFAULT).stdout == f"The schema is compatible with {topic}/a.\n"
    assert "--force" in schemas(node, f"mode {subject} --set import", check=False).stderr
    assert schemas(node, f"mode {subject} --set import --force").stdout == "IMPORT\n"
    schemas(node, f"mode {subject} --unset")
    for action in ("check", "register"):
        refused = schemas(node, f"{action} {file}", stdin=WITHOUT_DEFAULT, check=False)
        assert refused.returncode == 1 and "mail" in refused.stdout + refused.stderr
    assert schemas(node, f"compatibility {subject} --set none").stdout == "NONE\n"
    schemas(node, f"register {file}", stdin=WITHOUT_DEFAULT)
    assert schemas(node, f"compatibility {subject} --unset").stdout == "BACKWARD\n"
    assert schemas(node, f"mode {subject}").stdout == "READWRITE\n"
    assert len(json.loads(schemas(node, f"get {subject}").stdout)["fields"]) == 3
    schemas(node, f"delete {subject} --version 2")

    def listed(flags: str) -> list[tuple[int, bool]]:
        return [(row["version"], row["deleted"]) for row in json.loads(schemas(node, f"list {flags} --format json").stdout)]

    assert listed(f"--subject-prefix {topic}") == [(1, False)] and listed(f"{subject} --deleted") == [(1, False), (2, True)]
    schemas(node, f"delete {subject} --permanent")
    assert listed(f"--subject-prefix {topic} --deleted") == []
    assert schemas(node, f"delete {subject} --permanent", check=False).returncode == 1


def export_of(subject: str, id: int, text: str) -> str:
    return json.dumps({"version": 1, "subjects": [{"subject": subject, "versions": [{"version": 1, "id": id, "schema": text}]}]})


def test_an_export_is_imported_with_its_ids_and_settings(node: RegistryNode, tmp_path: Path, request: Any) -> None:
    order = '{"type":"record","name":"Order","fields":[{"name":"by","type":"shop.User"}]}'
    for subject, flags, text in [
        ("z-user", "--type avro", SCHEMAS["avro"]),
        ("z-user", "--type avro", WITH_DEFAULT),
        ("a-order", "--type avro --reference shop.User=z-user:1", order),
        (":.eu:proto", "--type protobuf", SCHEMAS["protobuf"]),
        ("gone", "--type json", SCHEMAS["jsonschema"]),
    ]:
        schemas(node, f"register --subject {subject} --file - {flags}", stdin=text)
    described = {"schema": '"long"', "metadata": {"properties": {"owner": "shop"}}}
    assert requests.post(f"{node.registry}/subjects/described/versions", json=described).ok
    for line in [
        "delete --subject gone",
        "delete --subject z-user --version 2",
        "compatibility --subject a-order --set FULL",
        "compatibility --subject :.eu: --set NONE",
        "mode --subject z-user --set READONLY",
    ]:
        schemas(node, line)
    exported = schemas(node, "export").stdout
    assert all(word in exported for word in (":.eu:proto", "gone", "READONLY", "FULL", "NONE", "owner"))
    target = RegistryNode(tmp_path)
    request.addfinalizer(target.kill)
    target.start()
    for _ in range(2):
        schemas(target, "import --file -", stdin=exported)
        assert schemas(target, "export").stdout == exported
    topic, by_reference = "imported", f'{{"by":{LINE}}}\n'
    console(target, "producer", topic, f"--schema-registry {target.registry}", "value.subject=a-order", stdin=by_reference)
    assert node.deserialize("avro", topic, target.consume(topic, 1)[0].value()) == {"by": USER}

    taken = int(schemas(target, "register --subject z --file - --type avro", stdin='"bytes"').stdout.split()[-1].rstrip("."))
    for subject, id, text, said in [
        ("z", taken + 1, '"double"', "Nothing was imported: version 1 of z"),
        ("y", taken, '"double"', f"Nothing was imported: the id {taken}"),
        ("y", taken + 1, "{", "incomplete"),
    ]:
        refused = schemas(target, "import --file -", stdin=export_of(subject, id, text), check=False)
        assert refused.returncode == 1 and said in refused.stderr
        assert schemas(target, f"mode --subject {subject}").stdout == "READWRITE\n"
    schemas(target, "import --file -", stdin=export_of("y", taken, '{"type": "bytes"}'))


def test_a_file_goes_into_a_context_once_its_references_are_there(node: RegistryNode, topic: str) -> None:
    def in_context(line: str, **options: Any) -> Finished:
        return dohle("schemas", *line.split(), "--schema-registry", f"{node.registry}/contexts/.{topic}", **options)

    schemas(node, f"register --subject {topic}-user --file - --type avro", stdin=SCHEMAS["avro"])
    schemas(
        node, f"register --subject {topic}-maybe --file - --type avro --reference shop.User={topic}-user:1", stdin='["null","shop.User"]'
    )
    user, maybe = (schemas(node, f"export --subject-prefix {topic}-{name}").stdout for name in ("user", "maybe"))
    refused = in_context("import --file -", stdin=maybe, check=False)
    assert refused.returncode == 1 and "Nothing was imported" in refused.stderr and f"version 1 of {topic}-user" in refused.stderr
    for file in (user, maybe):
        in_context("import --file -", stdin=file)
    copies = {subject["subject"]: subject["versions"] for subject in json.loads(in_context("export").stdout)["subjects"]}
    assert copies[f":.{topic}:{topic}-maybe"] == json.loads(maybe)["subjects"][0]["versions"]


def test_a_permanent_deletion_that_stops_halfway_says_so(node: RegistryNode, topic: str) -> None:
    schemas(node, f"register --subject {topic} --file - --type avro", stdin=SCHEMAS["avro"])
    schemas(node, f"register --subject {topic}-maybe --file - --type avro --reference shop.User={topic}:1", stdin='["null","shop.User"]')
    schemas(node, f"delete --subject {topic}-maybe")
    refused = schemas(node, f"delete --subject {topic} --permanent", check=False)
    assert refused.returncode == 1 and f"Soft-deleted {topic}, but" in refused.stderr and f"{topic}-maybe" in refused.stderr
    schemas(node, f"delete --subject {topic}-maybe --permanent")
    assert schemas(node, f"delete --subject {topic} --permanent").stdout == f"Permanently deleted {topic}.\n"


def test_an_export_keeps_aliases_and_subjects_that_have_only_settings(tmp_path: Path) -> None:
    node = RegistryNode(tmp_path).start()
    try:
        source, target = Registry(node.registry), Registry(f"{node.registry}/contexts/.copy")
        ids = [source.register(subject, numbered(number)) for number, subject in enumerate(["orders", "renamed"])]
        for subject, config in {"retry": {"alias": "orders"}, "renamed": {"alias": "orders"}, "planned": {"compatibility": "FULL"}}.items():
            source.json("PUT", f"/config/{subject}", config)
        (tmp_path / "export.json").write_text(schemas(node, "export").stdout)
        subprocess.run([BINARY, "schemas", "import", "--schema-registry", target.url, "--file", tmp_path / "export.json"], check=True)
        assert [target.json("GET", f"/subjects/{alias}/versions/latest")["id"] for alias in ("retry", "renamed")] == [ids[0]] * 2
        assert target.json("GET", f"/schemas/ids/{ids[1]}")["schema"] == numbered(1)["schema"]
        assert target.json("GET", "/config/planned")["compatibilityLevel"] == "FULL"
    finally:
        node.kill()
