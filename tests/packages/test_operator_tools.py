"""Profiles, the tools' environment variables and the support bundle. In containers, where the default server is the test's own."""

import json
import tarfile
from pathlib import Path

import pytest
from containers import Container, Engine

from harness.manual import blocks_of

ADMIN = "dohle-data/security/admin.properties"
LIST = "dohle topics --list"


@pytest.fixture
def local(engine: Engine) -> Container:
    """An open node with the topic `local`, and the login of the secure node `remote`, which has the topic `remote`."""
    remote = engine.create("remote").launch("start", "--secure", "--listen", "remote:9092", "--set", "metrics.listener=remote:9404")
    remote.wait_for()
    local = engine.create("local", mounts={"/remote": remote.volume() / "dohle-data"}).start()
    remote.sh(f"dohle topics --create --topic remote --bootstrap-server remote:9092 --command-config {ADMIN}")
    local.sh("dohle topics --create --topic local; cp /remote/security/admin.properties .")
    return local


def test_a_profile_applies_only_to_a_command_that_names_no_server(local: Container) -> None:
    local.sh("dohle profile create prod --command-config admin.properties")
    assert local.sh("stat -c %a .config/dohle/profiles/prod.properties") == "600\n"
    assert local.sh(LIST) == "local\n"
    assert local.sh(f"{LIST} --profile prod") == local.sh("kafka-topics.sh --profile=prod --list") == "remote\n"
    assert local.sh(LIST, DOHLE_PROFILE="prod") == "Using profile prod: remote:9092\nremote\n"
    local.sh("dohle profile use prod; ln -s /usr/bin/dohle kafka-topics")
    assert local.sh(LIST) == "Using profile prod: remote:9092\nremote\n"
    assert json.loads(local.sh("dohle profile list --format json")) == [
        {"name": "prod", "bootstrap_servers": "remote:9092", "current": True}
    ]

    # The open node would fail a client that brought the profile's TLS and password.
    for line in (
        f"{LIST} --bootstrap-server local:9092",
        f"{LIST} --bootstrap-s=local:9092",
        "kafka-topics.sh --list",
        "./kafka-topics --list",
    ):
        assert local.sh(line) == "local\n", line
    own_file = local.sh(f"{LIST} --command-config /dev/null")
    assert own_file.startswith("Not using profile prod") and own_file.endswith("\nlocal\n")
    perf = "dohle producer-perf-test --topic local --num-records 1 --record-size 1 --throughput -1"
    assert "profile" not in local.sh(f"{perf} --producer-props bootstrap.servers=local:9092")
    assert "omit it" in local.sh(f"{LIST} --profile prod --bootstrap-server local:9092", status=1)
    assert "There is no profile typo" in local.sh(LIST, status=1, DOHLE_PROFILE="typo")

    for tool in (
        "status",
        "cluster cluster-id",
        "metadata-quorum describe --status",
        "features describe",
        "transactions list",
        "acls --list",
        "get-offsets --topic remote",
        "consumer-groups --list",
        "leader-election --election-type preferred --all-topic-partitions",
        "console-producer --topic remote <<< hello",
        "console-consumer --topic remote --partition 0 --from-beginning --max-messages 1",
    ):
        assert local.sh(f"dohle {tool}").startswith("Using profile prod: remote:9092\n"), tool
    local.sh("dohle profile delete prod")
    assert local.sh(LIST) == "local\n"


def test_credentials_in_the_environment_go_only_to_its_server(local: Container) -> None:
    login = {
        "DOHLE_SASL_USERNAME": "admin",
        "DOHLE_SASL_PASSWORD": local.sh("cat /remote/security/admin.password").strip(),
        "DOHLE_SASL_MECHANISM": "PLAIN",
        "DOHLE_CA_FILE": "/remote/security/authority.pem",
    }
    env = login | {"DOHLE_BOOTSTRAP_SERVER": "remote:9092"}
    assert local.sh(LIST, **env) == "Using DOHLE_BOOTSTRAP_SERVER: remote:9092\nremote\n"
    assert local.sh(f"{LIST} --bootstrap-server local:9092", **env) == local.sh("kafka-topics.sh --list", **env) == "local\n"
    assert local.sh(LIST, **login).endswith("because DOHLE_BOOTSTRAP_SERVER is not set\nlocal\n")
    assert "unset one" in local.sh(LIST, status=1, DOHLE_PROFILE="prod", **env)
    local.sh("dohle support-bundle --output bundle.tar.gz", **env)
    files = unpack(local.volume() / "bundle.tar.gz")
    assert "Topic: remote" in files["topics.txt"] and "dohle_" in files["brokers/1/metrics.txt"]


def test_the_commands_of_the_manual_work(engine: Engine) -> None:
    node = engine.create(aliases=["one.example"]).start("start", "--secure", "--listen", "one.example:9092")
    [profiles], [bundle] = (blocks_of(f"docs/operating/{page}.md") for page in ("profiles", "support-bundle"))
    assert "Using profile prod: one.example:9092" in node.sh(f"cp {ADMIN} .\n{profiles.text}")
    assert "dohle-support/status.txt\n" in node.sh(bundle.text)


def unpack(path: Path) -> dict[str, str]:
    with tarfile.open(path) as archive:
        return {member.name.removeprefix("dohle-support/"): archive.extractfile(member).read().decode() for member in archive}


SETTINGS = """\
# ssl.key.password was PLANTED-comment
num.partitions=2
metrics.listener=:9404
delegation.token.secret.key=PLANTED-token-key
rest.client.sasl.jaas.config=PlainLoginModule required \\
    username="proxy" \\
    password="PLANTED-jaas";
rsm.config.bucket.auth=PLANTED-plug-in
sasl.oauthbearer.jwks.endpoint.url=https://bob:PLANTED-url@localhost/keys
"""


def test_a_bundle_has_status_configuration_logs_and_metrics_but_no_secret(engine: Engine) -> None:
    node = engine.create()
    home = node.volume()
    (home / "server.properties").write_text(SETTINGS)
    # --secure sets all sasl.* keys itself.
    (home / "node.properties").write_text(SETTINGS[: SETTINGS.index("sasl.oauthbearer")])
    node.start("start", "node.properties", "--secure", "--listen", "kafka:9092")
    flags = f"--bootstrap-server kafka:9092 --command-config {ADMIN}"
    node.sh(f"dohle configs {flags} --alter --user alice --add-config 'SCRAM-SHA-256=[password=PLANTED-scram]'")
    node.sh(f"echo PLANTED-record | dohle console-producer {flags} --topic orders")
    own = {path.name: path.read_text() for path in (home / "dohle-data/security").iterdir()}
    leaks = ["a wrapper printed PLANTED-jaas and PLANTED-variable", own["admin.password"], own["node.pem"], own["join.token"], "the end"]
    (home / "node.log").write_text("\n".join([node.log.read_text(), *leaks]))
    (home / "windows.log").write_text("first line\r\nssl.key.password=PLANTED-utf-16\r\n", encoding="utf-16")

    sources = "--config server.properties --log - --log windows.log < node.log"
    said = node.sh(f"dohle support-bundle {flags} --output bundle.tar.gz {sources}", KAFKA_SSL_KEY_PASSWORD="PLANTED-variable")
    files = unpack(home / "bundle.tar.gz")
    assert "is missing" not in said + files["contents.txt"]
    assert (home / "bundle.tar.gz").stat().st_mode & 0o777 == 0o600
    for name, text in {
        "topics.txt": "Topic: orders",
        "config/1-server.properties": "num.partitions=2\n",
        "brokers/1/config.txt": "num.partitions=2\n",
        "brokers/1/metrics.txt": "under_replicated",
        "logs/1-stdin": " is ready after ",
        "logs/2-windows.log": "first line\n",
    }.items():
        assert text in files[name], name
    assert files["logs/1-stdin"].endswith("the end\n") and json.loads(files["status.json"])
    keys = [own[name].splitlines()[1] for name in ("node.pem", "authority-key.pem")]
    for secret in ["PLANTED", own["admin.password"].strip(), own["node.password"].strip(), own["join.token"][20:60], *keys]:
        assert [name for name, text in files.items() if secret in text] == [], secret
    assert "exists" in node.sh(f"dohle support-bundle {flags} --output bundle.tar.gz", status=1)

    said = node.sh("dohle support-bundle --bootstrap-server localhost:1 --timeout 300 --output down.tar.gz --log node.log")
    files = unpack(home / "down.tar.gz")
    assert "status.txt is missing" in said and "brokers/ is missing" in files["contents.txt"] and "logs/1-node.log" in files


def test_provided_secrets_must_be_complete_and_are_never_overwritten(engine: Engine) -> None:
    node = engine.create().launch("sh", "-c", "echo idle; exec sleep 3600").wait_for("idle")
    node.sh("dohle generate-secrets secrets")
    assert "is not empty" in node.sh("dohle generate-secrets secrets", status=1)
    assert "--secrets needs controller.quorum.voters" in node.sh("dohle start --secrets secrets", status=1)
    start = "dohle start --secrets secrets --set controller.quorum.voters=1@localhost:9093"
    assert "node.password: it is missing" in node.sh(f"rm secrets/node.password; {start}", status=1)
