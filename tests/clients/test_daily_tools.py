"""What people type every day: profiles, times, completion and listings."""

import json
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.formats import SCHEMAS, USER, WAIT_S, RegistryNode
from harness.keeper import Ensemble
from harness.mirror import commit, create_topic
from harness.node import BINARY, Node, dohle
from harness.ports import free_port

GROUP = "주문 $(touch ran):x"
TAB = r"""source <(dohle completion bash); read -ra COMP_WORDS <<<"$1"; [[ $1 == *" " ]] && COMP_WORDS+=("")
COMP_CWORD=$((${#COMP_WORDS[@]} - 1)) COMP_LINE=$1 COMP_POINT=${#1}
_dohle_with_names dohle "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; printf '%s\n' "${COMPREPLY[@]}" """


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RegistryNode]:
    """Has a record in `old` from two hours ago and one from now, a larger topic, and a group."""
    node = RegistryNode(tmp_path_factory.mktemp("node"))
    try:
        node.start()
        create_topic(node.address, "old")
        create_topic(node.address, "olive", 2)
        producer = Producer({"bootstrap.servers": node.address})
        producer.produce("old", "first", timestamp=int(time.time() - 7200) * 1000)
        producer.produce("old", "second")
        producer.produce("olive", "x" * 50_000)
        assert producer.flush(WAIT_S) == 0
        commit(node.address, GROUP, "old", 1)
        yield node
    finally:
        node.kill()


@pytest.fixture(autouse=True)
def profile(node: RegistryNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file of the current profile, `staging`."""
    (tmp_path / "dohle").symlink_to(Path(BINARY).resolve())
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    run(f"profile create staging --bootstrap-server {node.address} --schema-registry {node.registry}")
    run("profile use staging")
    return tmp_path / "config/dohle/profiles/staging.properties"


def run(line: str, stdin: str = "") -> str:
    done = dohle(*shlex.split(line), stdin=stdin)
    assert "not used" not in done.stderr
    return str(done.stdout)


def test_a_profile_covers_the_registry_and_the_tables(node: RegistryNode) -> None:
    Path("user.avsc").write_text(SCHEMAS["avro"])
    # Nothing is written until it is known which registry is used.
    assert node.registry in dohle("schemas", "list").stderr
    run("schemas register --subject users-value --file user.avsc")
    found = json.loads(run("schemas get --subject users-value --format json --profile staging"))
    assert (found["version"], found["type"], json.loads(found["schema"])["type"]) == (1, "AVRO", "record")
    Path("other.avsc").write_text('"int"')
    refused = dohle("schemas", "check", "--subject", "users-value", "--file", "other.avsc", "--format", "json", check=False)
    verdict = json.loads(refused.stdout)
    assert refused.returncode == 1 and not verdict["compatible"] and verdict["messages"]
    run("avro-console-producer --topic users", stdin=json.dumps(USER))
    assert json.loads(run("avro-console-consumer --topic users --partition 0 --offset earliest --max-messages 1")) == USER
    run("tables run --topic users --location lake --once")
    assert any('"name":"name"' in file.read_text().replace(" ", "") for file in Path("lake").rglob("*.metadata.json"))
    assert "users" in run("tables verify --topic users --location lake --profile staging")


def test_a_profile_covers_the_keeper_and_the_source_of_a_mirror(profile: Path, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    assert "There is no profile typo" in dohle("prove", "--profile", "typo", check=False).stderr
    assert "names no keeper" in dohle("zookeeper", "shell", "ls", "/", check=False).stderr
    keeper, target = Ensemble(tmp_path / "keeper"), Node(tmp_path / "target")
    request.addfinalizer(keeper.kill)
    request.addfinalizer(target.kill)
    keeper.start()
    profile.write_text(f"{profile.read_text()}zookeeper.connect={keeper.hosts}\n")
    printed = run("zookeeper shell", stdin="create /a\nset -b /a AGhp/w==\nget -b /a\nget -x /a\n")
    assert "\nAGhp/w==\n" in printed and f"|00000000| {'00 68 69 ff':47} |{'.hi.':16}|" in printed
    run(f"profile create new --bootstrap-server {target.start().address}")
    run("mirror create m --profile new --source staging --topics old --start-time -1h")
    run("mirror promote m --profile new --quiet-ms 0")
    assert run("console-consumer --profile new --topic old --partition 0 --offset earliest --max-messages 1") == "second\n"


def test_every_flag_takes_every_form_of_a_time() -> None:
    an_hour_ago = time.time() - 3600
    in_seoul = time.strftime("%Y-%m-%dT%H:%M:%S+09:00", time.gmtime(an_hour_ago + 9 * 3600))
    for text, offset in (("-1h", 1), (in_seoul, 1), (int(an_hour_ago * 1000), 1), ("2020-01-01", 0)):
        assert run(f"get-offsets --topic old --time {text}") == f"old:0:{offset}\n"
        plan = run(f"consumer-groups --reset-offsets --group g --topic old --to-datetime {text} --dry-run --export")
        assert plan.strip() == f"old,0,{offset}"
    assert run("get-offsets --topic old --time -1") == "old:0:2\n"


def test_bash_completes_names_as_text() -> None:
    def offers(line: str) -> list[str]:
        done = subprocess.run(["bash", "-c", TAB, "bash", f"dohle {line}"], capture_output=True, text=True, timeout=WAIT_S, check=True)
        assert not done.stderr
        return done.stdout.strip().splitlines()

    assert offers("topics --prof") == ["--profile"]
    assert offers("status --profile ") == ["staging"]
    assert offers("log-dirs --topic-list=a,ol") == ["a,old", "a,olive"]
    assert offers(f"explain --bootstrap-server 127.0.0.1:{free_port()} topic ol") == []
    (group,) = offers("consumer-groups --describe --group 주")
    assert subprocess.check_output(["bash", "-c", f"printf %s {group}"], text=True) == GROUP
    assert not Path("ran").exists()


def test_topics_are_listed_by_size() -> None:
    large, small = json.loads(run("topics --list --topic 'ol.*' --sort-by-size --format json"))
    assert (large["topic"], small["topic"]) == ("olive", "old")
    assert large["disk_bytes"] == large["size_bytes"] > 50_000 > small["size_bytes"] > 0


def test_batches_of_topics_are_applied_and_described() -> None:
    names = [f"many-{number:03}" for number in range(101)]
    lines = (f"  {name}: {{partitions: 1, replication-factor: 1, configs: {{retention.ms: {name[-3:]}000}}}}\n" for name in names[1:])
    good = "topics:\n" + "".join(lines) + f"  {names[0]}: {{partitions: 1}}\n"
    Path("bad.yaml").write_text(good + "  wrong: {partitions: 1, replication-factor: 9}\n")
    assert "bad.yaml:103: topic wrong" in dohle("apply", "bad.yaml", "--yes", check=False).stderr
    Path("good.yaml").write_text(good)
    assert sorted(re.findall(r"Done: create topic (\S+)", run("apply good.yaml --yes"))) == names
    described = re.findall(r"topic (many-\d+) are:\n  retention.ms=(\d+)", run("configs --describe --entity-type topics"))
    assert described == [(name, str(int(name[-3:]) * 1000)) for name in names[1:]]
