"""`dohle security report` against nodes with listeners of every kind."""

import json

from harness.guarded import BOB, PLAIN, GuardedNode
from harness.load import eventually
from harness.node import dohle
from harness.ports import free_port
from harness.secure import SecureNode


def report(*arguments):
    return dohle("security", "report", "--timeout", "60000", *map(str, arguments), check=False)


def as_data(*arguments):
    finished = report("--format", "json", *arguments)
    assert finished.stdout, finished.stderr
    found = json.loads(finished.stdout)
    assert finished.returncode == (0 if found["well"] else 1)
    return found


def test_listeners_certificates_and_acls_are_told_as_they_are(tmp_path, request):
    node = GuardedNode(tmp_path)
    request.addfinalizer(node.kill)
    node.settings |= {
        "rest.listeners": f"https://127.0.0.1:{free_port()}",
        "rest.ssl.client.auth": "true",
        "rest.ssl.truststore.location": node.authority.path,
        "rest.authentication.method": "NONE",
        "metrics.listener": f"127.0.0.1:{free_port()}",
        "metrics.security.listener.name": "",
    }
    server = ("--bootstrap-server", node.start().address)
    eventually(lambda: "is ready" in node.log())
    found = as_data(*server)
    assert {port["name"]: port["open_to"].removesuffix(" on its machine") for port in found["listeners"]} == {
        "PLAINTEXT": "everybody",
        "SASL_SSL": "users who log in (PLAIN,SCRAM-SHA-512,OAUTHBEARER)",
        "SSL": "holders of a certificate",
        "rest": "holders of a certificate",
        "metrics": "everybody",
    }
    [certificate] = found["certificates"]
    assert (certificate["subject"], certificate["listeners"]) == ("CN=broker", ["SASL_SSL", "SSL", "rest"])
    assert certificate["days_left"] in (59, 60) and found["well"] and found["unknown"] == []

    node.allow("alice", "--operation", "Read", "--topic", "orders*")
    node.allow("b\x1b[31m", "--operation", "Read", "--topic", "later")
    node.allow("bob", "--operation", "Read", "--topic", "later")
    findings = [(finding["kind"], finding["trouble"]) for finding in as_data(*server, "--days", 90)["findings"]]
    notes = [("open_listener", False), ("open_listener", False), ("acl_without_topic", False)]
    assert findings == [("certificate_ends_soon", True), ("acl_name_misleading", True), ("acl_never_matches", True), *notes]
    text = report(*server)
    assert text.returncode == 1 and "\x1b" not in text.stdout
    assert "PROBLEM: ACL (ALLOW User:alice from * READ on TOPIC:LITERAL:orders*): this is not a valid topic name" in text.stdout

    (tmp_path / "bob").write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.location={node.authority.path}\nsasl.mechanism=PLAIN\n"
        f'sasl.jaas.config={PLAIN} required username=bob password="{BOB[1]}";\n'
    )
    refused = report("--bootstrap-server", node.sasl, "--command-config", tmp_path / "bob")
    assert (refused.returncode, refused.stdout) == (2, "") and "DescribeConfigs" in refused.stderr


def test_a_secure_node_has_nothing_to_report(tmp_path, request):
    node = SecureNode(tmp_path)
    request.addfinalizer(node.kill)
    ports = [f"rest.listeners=https://127.0.0.1:{free_port()}", f"metrics.listener=127.0.0.1:{free_port()}"]
    node.start(*(word for pair in ports for word in ("--set", pair))).wait_until_ready()
    found = as_data("--command-config", node.security / "admin.properties")
    assert found["findings"] == found["unknown"] == [] and len(found["certificates"]) == 2
    assert {"SASL_SSL", "rest", "metrics"} <= {port["name"] for port in found["listeners"] if port["encrypted"] and port["logins"]}


def test_a_node_without_an_authorizer_is_named(node):
    assert {finding["kind"] for finding in as_data("--bootstrap-server", node.address)["findings"]} == {"open_listener", "no_authorizer"}
