"""What operators ask a member, and keeper beside the nodes of `dohle dev`."""

import http.client
import json
import subprocess

from harness.keeper import WAIT_S, wait_until
from harness.node import BINARY
from harness.ports import free_port, free_ports


def get(port, path):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    connection.request("GET", path)
    return connection.getresponse().read().decode()


def test_words_admin_server_and_prometheus_count_the_same(make_ensemble, connect):
    admin, metrics = free_port(), free_port()
    (member,) = make_ensemble(
        admin_enableServer="true",
        admin_serverAddress="127.0.0.1",
        admin_serverPort=admin,
        metricsProvider_className="org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        metricsProvider_httpHost="127.0.0.1",
        metricsProvider_httpPort=metrics,
        **{"4lw_commands_whitelist": "mntr"},
    ).members
    connect(member.start().address).create("/counted", ephemeral=True)
    assert "zk_ephemerals_count\t1\n" in member.word("mntr")
    assert json.loads(get(admin, "/commands/monitor"))["ephemerals_count"] == 1
    assert "\nephemerals_count 1" in get(metrics, "/metrics")
    assert "not in the whitelist" in member.word("dump")


def test_the_nodes_of_a_test_cluster_register_with_its_keeper(tmp_path, connect):
    port = free_port()
    options = ["--nodes", "1", "--port", str(free_ports(2)), "--keeper", "--keeper-port", str(port)]
    options += ["--console-port", str(free_port()), "--metrics-port", str(free_port())]
    options += ["--set", f"zookeeper.connect=localhost:{port}"]
    with subprocess.Popen([BINARY, "dev", *options], cwd=tmp_path, stdin=subprocess.DEVNULL) as cluster:
        try:
            client = connect(f"127.0.0.1:{port}")
            wait_until("the broker is registered", lambda: client.exists("/brokers/ids/1"))
        finally:
            cluster.terminate()
