"""The Helm chart on a Kubernetes cluster without IPv4."""

from pathlib import Path

import pytest
from releases import Release, running_cluster


@pytest.mark.long
def test_a_cluster_without_ipv4_serves_all_ports_and_scales_down(tmp_path: Path, image_archive: Path, packages: Path) -> None:
    with running_cluster(tmp_path, image_archive, nodes=1, family=6) as cluster:
        release = Release(cluster, "events")
        ports = "external.type=NodePort,schemaRegistry.enabled=true,console.enabled=true"
        release.install(f"plaintext=true,controllers=1,replicas=2,oneNodePerHost=false,{ports}")
        release.create_topic("orders", "2")
        consume = "console-consumer --topic orders --partition 0 --from-beginning --max-messages 1"
        assert release.run(packages / "dohle", *consume.split(), "--bootstrap-server=[2001:db8::11]:31090") == "orders\n"
        release.upgrade("replicas=1")
        assert release.read("orders") == ["orders"]
        assert release.run("curl", "-fsS", f"http://dohle-bootstrap.{release.domain}:8081/subjects") == "[]"
        assert "<html" in release.run("curl", "-fsSL", f"http://dohle-bootstrap.{release.domain}:8080/")
