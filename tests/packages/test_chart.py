"""The compose file and the Helm chart: the real docker-compose and helm render them, and the nodes start from what they print."""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from containers import Container, Engine
from roots import WAIT_S, finish, until

from harness.node import ROOT

CHART = ROOT / "packaging/helm/dohle"
SMALL = ["--set", r"config.offsets\.topic\.num\.partitions=1"]


@pytest.fixture(scope="module")
def tools() -> Path:
    if not shutil.which("micromamba"):
        pytest.skip("helm and docker-compose are installed with micromamba")
    return Path(subprocess.check_output([ROOT / "tests/servers/deploy-tools", "fetch"], text=True).strip())


def survives_the_loss_of_a_node(nodes: list[Container], flags: str) -> None:
    first, second, *_ = nodes
    second.sh(f"dohle topics {flags} --create --topic t; echo before | dohle console-producer {flags} --topic t")
    assert "ReplicationFactor: 3" in second.sh(f"dohle topics {flags} --describe --topic t")
    assert first.stop() == 0
    second.sh(f"echo after | dohle console-producer {flags} --topic t")
    assert "before\nafter\n" in second.sh(f"dohle console-consumer {flags} --topic t --partition 0 --from-beginning --max-messages 2")


def test_the_compose_file_forms_a_cluster(engine: Engine, tools: Path) -> None:
    project = json.loads(
        finish([tools / "docker-compose", "--file", ROOT / "packaging/compose/compose.yaml", "config", "--format", "json"])
    )
    nodes = []
    for name, service in project["services"].items():
        [port], [volume] = service["ports"], service["volumes"]
        assert port["host_ip"] == "127.0.0.1" and f"HOST://:{port['target']}" in service["environment"]["KAFKA_LISTENERS"]
        assert f"HOST://localhost:{port['published']}" in service["environment"]["KAFKA_ADVERTISED_LISTENERS"]
        assert volume["target"] == "/var/lib/dohle"
        nodes.append(engine.create(name, service["environment"], read_only=service["read_only"]))
    for node in [node.launch() for node in nodes]:
        assert node.wait_for().is_healthy()
    survives_the_loss_of_a_node(nodes, "--bootstrap-server dohle-2:9092")


def render(tools: Path, *values: str) -> dict[str, Any]:
    """The manifests by KIND/NAME, and the last of each kind also by KIND."""
    finish([tools / "helm", "lint", "--strict", CHART, "--set", "image=dohle", *values])
    text = finish([tools / "helm", "template", "dohle", CHART, "--namespace", "events", "--set", "image=dohle", *values])
    return {key: it for it in yaml.safe_load_all(text) for key in (it["kind"], f"{it['kind']}/{it['metadata']['name']}")}


def create_pods(engine: Engine, manifests: dict[str, Any], secrets: Path) -> list[Container]:
    """What Kubernetes would make of the StatefulSet. Each pod is in a zone of its own."""
    config = engine.folder / "config"
    config.mkdir()
    for name, text in manifests["ConfigMap"]["data"].items():
        (config / name).write_text(text)
    spec = manifests["StatefulSet"]["spec"]
    service = manifests[f"Service/{spec['serviceName']}"]["spec"]
    assert service["publishNotReadyAddresses"]
    for selector in (service["selector"], manifests["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"]):
        assert selector.items() <= spec["template"]["metadata"]["labels"].items()
    [container], user = spec["template"]["spec"]["containers"], spec["template"]["spec"]["securityContext"]["runAsUser"]
    pods = []
    for ordinal in range(spec["replicas"]):
        name = f"{manifests['StatefulSet']['metadata']['name']}-{ordinal}"
        fields = {"metadata.name": name, "metadata.labels['topology.kubernetes.io/zone']": f"zone-{ordinal}"}
        fields["status.hostIP"] = f"2001:db8::{ordinal + 1}"
        env = {it["name"]: it.get("value") or fields[it["valueFrom"]["fieldRef"]["fieldPath"]] for it in container["env"]}
        # As fsGroup leaves a new volume.
        data = engine.folder / f"data-{ordinal}"
        (data / "lost+found").mkdir(parents=True)
        finish(["sh", "-c", f"chgrp {user} '{data}'; chmod 2775 '{data}'"])
        sources = {"config": config, "secrets": secrets, "data": data}
        mounts = {mount["mountPath"]: sources[mount["name"]] for mount in container["volumeMounts"]}
        alias = f"{name}.{spec['serviceName']}.events.svc.cluster.local"
        pods.append(engine.create(name, env, user=f"{user}:{user}", mounts=mounts, aliases=[alias, f"kafka-{ordinal}.example"]))
    return pods


@pytest.fixture
def secrets(packages: Path, tmp_path: Path) -> Path:
    finish([packages / "dohle", "generate-secrets", tmp_path / "secrets"])
    finish(["chmod", "-R", "a+rX", tmp_path / "secrets"])
    return tmp_path / "secrets"


def start_pods(engine: Engine, manifests: dict[str, Any], secrets: Path) -> list[Container]:
    command = manifests["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["command"]
    return [pod.wait_for() for pod in [pod.launch(entrypoint=command) for pod in create_pods(engine, manifests, secrets)]]


def run_job(engine: Engine, job: dict[str, Any], secrets: Path, status: int = 0) -> str:
    [container] = job["spec"]["template"]["spec"]["containers"]
    env = {it["name"]: it["value"] for it in container["env"]}
    mounts = {mount["mountPath"]: secrets for mount in container.get("volumeMounts", [])}
    pod = engine.create(f"job-{len(engine.containers)}", env, mounts=mounts).launch(entrypoint=container["command"])
    assert pod.process and pod.process.wait(WAIT_S) == status, pod.log.read_text()
    return pod.log.read_text()


@pytest.mark.parametrize("values", ["secretName=dohle", "plaintext=true,replicas=4"])
def test_the_chart_forms_a_cluster(engine: Engine, tools: Path, secrets: Path, tmp_path: Path, values: str) -> None:
    is_secure = "secretName" in values
    manifests = render(tools, "--set", values, *SMALL)
    [container] = manifests["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    health = container["readinessProbe"]["httpGet"]
    assert health["path"] == "/ready"
    pods = create_pods(engine, manifests, secrets)

    def wait_until_ready(pod: Container) -> None:
        pod.wait_for().sh(f"nc -z {pod.name} {ports[container['livenessProbe']['tcpSocket']['port']]}")
        probe = f"wget -qO- http://{pod.name}:{ports[health['port']]}{health['path']} >/dev/null && echo ready"
        until("the readiness probe", lambda: pod.sh(probe, status=None) == "ready\n")

    for pod in [pod.launch(entrypoint=container["command"]) for pod in reversed(pods)]:
        wait_until_ready(pod)
    endpoints = pods[0].sh("dohle cluster list-endpoints")
    assert all(f"zone-{ordinal}" in endpoints for ordinal in range(len(pods))), endpoints
    pods[0].sh("dohle topics --list --bootstrap-server localhost:9092 --command-config /dev/null", status=int(is_secure))
    pods[0].exec(*container["lifecycle"]["preStop"]["exec"]["command"])
    survives_the_loss_of_a_node(pods, "")

    # The first node has no special role: with an empty disk it rejoins, and does not found another cluster.
    shutil.rmtree(tmp_path / "data-0/dohle-data")
    wait_until_ready(pods[0].launch(entrypoint=container["command"]))
    assert pods[0].sh("dohle cluster cluster-id") == pods[1].sh("dohle cluster cluster-id")
    assert "before\nafter\n" in pods[0].sh("dohle console-consumer --topic t --partition 0 --from-beginning --max-messages 2")


def test_scaling_down_drains_first_or_is_refused(engine: Engine, tools: Path, secrets: Path) -> None:
    before, after = (render(tools, "--set", f"secretName=dohle,controllers=1,replicas={count}", *SMALL) for count in (3, 1))
    template = before["StatefulSet"]["spec"]["template"]
    assert template == after["StatefulSet"]["spec"]["template"], "scaling must restart no pod"
    drain, unregister = after["Job/dohle-drain"], after["Job/dohle-unregister"]
    assert drain["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade,pre-rollback"
    first, *surplus = start_pods(engine, before, secrets)
    first.sh("dohle topics --create --topic wide --replica-assignment 1:3")
    first.sh("dohle topics --create --topic t --replica-assignment 3; echo kept | dohle console-producer --topic t")
    assert "draining" not in run_job(engine, before["Job/dohle-drain"], secrets)
    assert "Refusing to scale down to 1" in run_job(engine, drain, secrets, status=1)
    # The refusal has left no broker draining.
    first.sh("dohle topics --create --topic all --replication-factor 3; dohle topics --delete --topic 'all|wide'")

    run_job(engine, drain, secrets)
    assert [pod.stop() for pod in surplus] == [0, 0]
    run_job(engine, unregister, secrets)
    first.sh("dohle status; echo more | dohle console-producer --topic t")
    assert "kept\nmore\n" in first.sh("dohle console-consumer --topic t --partition 0 --from-beginning --max-messages 2")

    # A pod that returns with its old volume takes replicas again.
    surplus[0].launch(entrypoint=template["spec"]["containers"][0]["command"]).wait_for()
    first.sh("dohle topics --create --topic again --replication-factor 2")


@pytest.mark.long
def test_a_cluster_that_is_down_can_be_upgraded_but_not_scaled_down(engine: Engine, tools: Path, secrets: Path) -> None:
    before, after = (render(tools, "--set", f"secretName=dohle,controllers=1,replicas={count}") for count in (2, 1))
    start_pods(engine, before, secrets)[0].kill()
    run_job(engine, before["Job/dohle-drain"], secrets)
    assert "does not respond" in run_job(engine, after["Job/dohle-drain"], secrets, status=1)


def test_outside_clients_reach_each_pod_by_its_own_name_with_tls_and_a_user(engine: Engine, tools: Path, secrets: Path) -> None:
    values = "secretName=dohle,controllers=1,replicas=2,external.type=LoadBalancer"
    manifests = render(tools, "--set", values, "--set-literal", "external.host=kafka-{ordinal}.example")
    service = manifests["Service/dohle-1-ext"]["spec"]
    assert service["selector"]["statefulset.kubernetes.io/pod-name"] == "dohle-1" and service["ports"][0]["port"] == 9094
    pod, anonymous = start_pods(engine, manifests, secrets)[0], "--bootstrap-server kafka-0.example:9094"
    outside = f"{anonymous} --command-config $DOHLE_COMMAND_CONFIG"
    assert "kafka-1.example 9094" in pod.sh(f"dohle cluster list-endpoints {outside}")
    pod.sh(f"dohle topics {outside} --create --topic t --replica-assignment 2; echo hello | dohle console-producer {outside} --topic t")
    assert "hello\n" in pod.sh(f"dohle console-consumer {outside} --topic t --partition 0 --from-beginning --max-messages 1")
    pod.sh(f"dohle topics {anonymous} --list", status=1)


def test_a_node_port_is_advertised_with_the_address_of_the_machine(engine: Engine, tools: Path, secrets: Path) -> None:
    manifests = render(tools, "--set", "plaintext=true,controllers=1,replicas=2,external.type=NodePort")
    [port] = manifests["Service/dohle-1-ext"]["spec"]["ports"]
    pod = start_pods(engine, manifests, secrets)[1]
    assert f"EXTERNAL://[2001:db8::2]:{port['nodePort']}" in pod.sh("dohle configs --describe --broker 2 --all")
    assert 'kafka_server_socket_server_metrics_connection_count{listener="EXTERNAL"}' in pod.sh("wget -qO- http://dohle-1:9404/metrics")


def test_the_optional_resources_select_the_nodes(tools: Path) -> None:
    manifests = render(tools, "--set", "plaintext=true,metrics.podMonitor.enabled=true,scaleDown.admissionPolicy=true")
    nodes, monitor, policy = manifests["StatefulSet"], manifests["PodMonitor"]["spec"], manifests["ValidatingAdmissionPolicy"]
    assert monitor["selector"] == nodes["spec"]["selector"]
    added = {rule["targetLabel"] for rule in monitor["podMetricsEndpoints"][0]["relabelings"]}
    assert added >= {"namespace", "strimzi_io_cluster", "strimzi_io_name", "kubernetes_pod_name", "container"}
    assert policy["spec"]["matchConstraints"]["resourceRules"][0]["resourceNames"] == [nodes["metadata"]["name"]]
    assert manifests["ValidatingAdmissionPolicyBinding"]["spec"]["policyName"] == policy["metadata"]["name"]


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ("replicas=3", "set either secretName"),
        ("plaintext=true,secretName=a", "set either secretName"),
        ("plaintext=true,replicas=2", "must not exceed replicas"),
        ("plaintext=true,config.listeners=a", "the chart derives it"),
        ("secretName=a,external.type=LoadBalancer,external.host=same.example", "its own name"),
        ("plaintext=true,external.type=LoadBalancer,external.host=k{ordinal}", "set external.sourceRanges"),
        ("plaintext=true,external.type=NodePort,external.sourceRanges[0]=192.0.2.0/24", "enforced only"),
        ("plaintext=true,external.type=NodePort,external.host=a b", "host"),
        ("secretName=a,metrics.podMonitor.enabled=true", "needs a user"),
        ("plaintext=true,replica=5", "replica"),
    ],
)
def test_the_chart_rejects_wrong_values(tools: Path, values: str, reason: str) -> None:
    assert reason in finish([tools / "helm", "template", CHART, "--set", f"image=dohle,{values}"], status=1)


def test_large_numbers_reach_the_configuration_as_written(tools: Path, tmp_path: Path) -> None:
    (tmp_path / "values.yaml").write_text("plaintext: true\nconfig: {log.retention.bytes: 10000000000, auto.create.topics.enable: false}\n")
    lines = render(tools, "--values", str(tmp_path / "values.yaml"))["ConfigMap"]["data"]["server.properties"].splitlines()
    assert {"log.retention.bytes=10000000000", "auto.create.topics.enable=false"} <= set(lines)
