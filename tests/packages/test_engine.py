"""What the image owes to a container engine: published ports, process 1, the health check, and the paths of Apache's image."""

import os
import pty
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from brokers import KCAT, SERVER, SINGLE_NODE, host_round_trip, round_trip
from containers import HOME, IMAGE, READY, SUBNET, Engine
from roots import WAIT_S, until

from harness.java import folder_from
from harness.manual import blocks_of
from harness.node import ROOT

RUN = "/etc/kafka/docker/run"


@pytest.fixture
def laptop(engine: Engine) -> Iterator[Engine]:
    """As on macOS and Windows, the host reaches published ports, but no container's own address."""
    rule = ["OUTPUT", "-p", "tcp", "-m", "conntrack", "--ctorigdst", f"{SUBNET}.0/24", "-j", "REJECT"]
    engine.on_host("iptables", "-A", *rule)
    yield engine
    engine.on_host("iptables", "-D", *rule)


def test_a_node_serves_its_published_port_reaps_orphans_and_stops_cleanly(laptop: Engine) -> None:
    env = {"KAFKA_METRICS_LISTENER": "0.0.0.0:9404"}
    kafka = laptop.create(env=env, ports=[9092], read_only=False).start()
    host_round_trip(laptop, "localhost:9092")
    assert kafka.is_healthy()
    assert kafka.exec("./opt/kafka/bin/kafka-topics.sh", "--bootstrap-server", "[::1]:9092", "--list") == "t\n"
    kafka.sh("nc -z ::1 9404; nc -z 127.0.0.1 9404; grep -q 'BEGIN CERTIFICATE' /etc/ssl/certs/ca-certificates.crt")
    until("the orphans of nc to be reaped", lambda: kafka.exec("ps", "-o", "comm").split()[1:] == ["dohle-init", "dohle", "ps"])
    assert kafka.stop() == 0


@pytest.mark.long
def test_the_commands_of_the_manual_work(engine: Engine) -> None:
    block = blocks_of("docs/operating/containers.md")[0]
    run, *others = block.text.replace("docker ", "podman ").splitlines()
    engine.on_host("sh", "-c", run)
    until("the node", lambda: READY in engine.podman("logs", "dohle"))
    block.sample.check(engine.on_host("sh", "-ec", "\n".join(others)))


@pytest.mark.long
@pytest.mark.parametrize(
    "command",
    [
        "start",
        "start --kafka-env",
        "start --listen [::]:9092",
        "/etc/confluent/docker/run",
        "kafka-server-start.sh /opt/kafka/config/server.properties",
    ],
)
def test_a_published_port_works_with_these_arguments(laptop: Engine, command: str) -> None:
    laptop.create(env={"KAFKA_LOG_RETENTION_HOURS": "1"}, ports=[9092], read_only=False).start(*command.split())
    host_round_trip(laptop, "localhost:9092")


@pytest.mark.long
def test_other_containers_get_the_nodes_own_address_and_the_proxy_serves_its_published_port(laptop: Engine) -> None:
    kafka = laptop.create(env={"KAFKA_LOG_RETENTION_HOURS": "1"}).start()
    assert "KAFKA_ADVERTISED_LISTENERS" in kafka.log.read_text()
    proxy = laptop.create("proxy", ports=[8082]).launch("rest", "start", "--bootstrap-server", "kafka:9092")
    assert proxy.wait_for("is ready on http://localhost:8082").is_healthy()
    round_trip(proxy, "--bootstrap-server kafka:9092")
    assert laptop.on_host("curl", "-sS", "localhost:8082/topics") == '["t"]'
    proxy.sh("nc -z ::1 8082")


@pytest.mark.long
def test_a_proxy_in_kubernetes_stays_on_loopback(engine: Engine) -> None:
    sidecar = engine.create("sidecar", {"KUBERNETES_SERVICE_HOST": "192.0.2.1"}).launch("rest", "start", entrypoint=["dohle"])
    sidecar.wait_for(" is ready ").sh("nc -z localhost 8082 && ! nc -z sidecar 8082")


@pytest.mark.long
def test_a_secure_node_serves_its_published_port_also_under_a_new_host_name(laptop: Engine, packages: Path) -> None:
    kafka = laptop.create(ports=[9092])
    for name in ("first", "second"):
        kafka.name = name
        login = kafka.start("start", "--secure").volume() / "dohle-data/security/admin.properties"
        laptop.on_host(packages / "dohle", "console-producer", *SERVER.split(), "--topic", "t", "--command-config", login, stdin="hello\n")
        assert kafka.stop() == 0


@pytest.mark.long
def test_a_development_cluster_serves_its_published_ports(laptop: Engine) -> None:
    cluster = laptop.create(ports=[9092, 9094, 9480, 9404, 8081, 8082, 2181]).launch("dev", "--nodes", "2", "--rest", "--keeper")
    until("a healthy container", cluster.wait_for("nodes are ready").is_healthy)
    host_round_trip(laptop, "localhost:9094")
    for path in ("9480/", "9404/metrics", "8081/subjects", "8082/topics"):
        laptop.on_host("curl", "-fsS", f"localhost:{path}")
    assert "Mode:" in laptop.on_host("bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/2181; echo srvr >&3; cat <&3")
    assert cluster.stop() == 0


@pytest.mark.long
def test_a_wildcard_leaves_the_other_family_to_another_listener_or_to_javas_switch(engine: Engine) -> None:
    env = {
        "KAFKA_LISTENERS": "FOUR://0.0.0.0:9092,SIX://[::]:9092",
        "KAFKA_ADVERTISED_LISTENERS": "FOUR://localhost:9092,SIX://[::1]:9092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "FOUR:PLAINTEXT,SIX:PLAINTEXT",
    }
    kafka = engine.create(env=env).start()
    assert "::1" in kafka.run("cluster", "list-endpoints", "--bootstrap-server", "[::1]:9092")
    ipv4 = engine.create("ipv4", {"KAFKA_OPTS": "-Djava.net.preferIPv4Stack=true"}).start()
    ipv4.sh("nc -z 127.0.0.1 9092 && ! nc -z ::1 9092")


@pytest.mark.long
def test_the_agents_sources_accept_both_families_and_report_plain_ipv4_addresses(engine: Engine) -> None:
    agent = engine.create("agent")
    lines = ["sources=tcp udp", "channels=c", "sinks=k", "channels.c.type=memory", "sinks.k.type=logger", "sinks.k.channel=c"]
    for kind in ("tcp", "udp"):
        lines += [
            f"sources.{kind}.{it}" for it in (f"type=syslog{kind}", "host=0.0.0.0", "port=5140", "channels=c", f"clientIPHeader={kind}")
        ]
    (agent.volume() / "agent.conf").write_text("".join(f"a.{line}\n" for line in lines))
    assert agent.launch("agent", "run", "agent.conf").wait_for(" is ready").is_healthy()
    until("both ports", lambda: agent.sh("netstat -ltun").count(":5140") == 2)
    for kind in ("tcp", "udp"):
        for host in ("127.0.0.1", "::1"):
            agent.sh(f"echo '<13>hello' >/dev/{kind}/{host}/5140")
            agent.wait_for(f"{kind}={host}")


@pytest.mark.long
@pytest.mark.parametrize("command", [[IMAGE, "topics"], ["--entrypoint=kafka-topics.sh", IMAGE]])
def test_a_tool_obeys_sigterm(engine: Engine, command: list[str]) -> None:
    # It waits for its settings on standard input.
    arguments = [*SERVER.split(), "--list", "--command-config", "/dev/stdin"]
    engine.podman("run", "--detach", "--interactive", "--name=tool", *command, *arguments)
    until("the tool", lambda: "dohle-init" in engine.podman("exec", "tool", "ps"))
    engine.podman("stop", f"--time={2 * WAIT_S}", "tool")
    assert engine.podman("wait", "tool") == "143\n"


@pytest.mark.long
def test_a_node_stops_cleanly_however_it_is_asked(engine: Engine) -> None:
    kafka = engine.create().start("sh", "-c", f"{RUN} & sleep infinity")
    assert kafka.stop() == 143 and kafka.log.read_text().endswith(" stopped\n")

    kafka.launch("start", "--set", "ssl.key.password=hunter2", entrypoint=["dohle"]).wait_for()
    assert "hunter2" not in kafka.sh("cat /proc/1/cmdline; ps")
    kafka.sh("kafka-server-stop.sh", status=None)
    assert kafka.exit_status() == 0

    with_init = engine.create("init", flags=["--init"]).start()
    assert with_init.is_healthy() and with_init.stop() == 0


@pytest.mark.long
def test_ctrl_c_reaches_the_node_once(engine: Engine) -> None:
    keyboard, terminal = pty.openpty()
    run = subprocess.Popen([*engine.enter, "podman", "run", "-it", "--name=kafka", IMAGE], stdin=terminal)
    until("the node", lambda: READY in engine.podman("logs", "kafka", status=None))
    os.write(keyboard, b"\x03")
    assert run.wait(WAIT_S) == 0
    os.close(keyboard)
    os.close(terminal)


@pytest.mark.long
def test_the_ready_file_of_a_crashed_node_does_not_count(engine: Engine) -> None:
    kafka = engine.create(env={"DOHLE_READY_FILE": f"{HOME}/ready"}).start()
    kafka.sh("dohle start", status=1)
    assert kafka.is_healthy()
    kafka.kill()
    kafka.launch("sh", "-c", "echo $$ >ready; echo idle; exec sleep infinity").wait_for("idle")
    assert not kafka.is_healthy()
    kafka.kill()
    kafka.env |= SINGLE_NODE | {"KAFKA_CONTROLLER_QUORUM_VOTERS": "7@kafka:9093,8@localhost:9098"}
    shutil.rmtree(kafka.volume() / "dohle-data")
    kafka.launch().wait_for(" starts as node ").sh("test ! -e ready")


@pytest.mark.long
@pytest.mark.parametrize("user", [None, "appuser"])
def test_the_user_can_edit_what_it_can_in_apaches_image(engine: Engine, tmp_path: Path, user: str | None) -> None:
    tmp_path.chmod(0o777)
    script = """
        touch /opt/kafka/{,bin/,libs/,config/}new /etc/kafka/{,docker/,secrets/}new /mnt/shared/config/new /usr/logs/new /var/lib/kafka/data/new
        for file in /opt/kafka/config/server.properties /etc/{kafka,confluent}/docker/run; do echo >>$file; sed -i s/absent// $file; done
        ./opt/kafka/bin/kafka-storage.sh random-uuid
        test ! -w /etc && test ! -w /usr/bin
    """
    kafka = engine.create(user=user, mounts={HOME: tmp_path}, read_only=False).launch("sh", "-exc", script)
    assert kafka.exit_status() == 0, kafka.log.read_text()


@pytest.mark.long
def test_the_node_has_authorities_for_an_https_store(engine: Engine) -> None:
    env = {"KAFKA_REMOTE_LOG_STORAGE_URL": "s3://events/test", "KAFKA_REMOTE_LOG_STORAGE_ENDPOINT": "https://localhost:9000"}
    kafka = engine.create(env=env | {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}).launch().wait_for("refused")
    assert "certificate authorities" not in kafka.log.read_text()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("micromamba"), reason="docker-compose is installed with micromamba")
def test_the_compose_file_forms_a_cluster_that_survives_a_stopped_node_and_recreation(engine: Engine) -> None:
    compose = [folder_from("deploy-tools", "fetch") / "docker-compose", "--file", ROOT / "packaging/compose/compose.yaml"]

    def up() -> None:
        engine.on_host(*compose, "up", "--detach")
        until("three nodes", lambda: engine.on_host(*compose, "logs").count(READY) == 3)

    up()
    host_round_trip(engine, "localhost:19092")
    assert "ReplicationFactor: 3" in engine.on_host(*compose, "exec", "-T", "dohle-2", "dohle", "topics", "--describe")
    engine.on_host(*compose, "stop", "dohle-1")
    engine.on_host(*KCAT, "-Pb", "localhost:29092", "-t", "t", stdin="after\n")
    engine.on_host(*compose, "down")
    up()
    assert "hello\nafter\n" in engine.on_host(*KCAT, "-Cb", "localhost:39092", "-t", "t", "-c", "2")
