"""The HBase and HDFS sinks against real servers that require Kerberos."""

import getpass
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.agent import Agent, append_lines, expect_check, pipeline, tailing
from harness.destinations import Hdfs
from harness.hbase import HBaseCluster, payloads, write_site
from harness.kdc import Kdc
from harness.node import Node
from harness.polling import poll
from harness.ports import free_port, free_ports
from harness.sink_driver import Drive

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

LEVELS = ["authentication", "integrity", "privacy"]
TICKET_LIFE_S = 10


@pytest.fixture
def kdc(kdc: Kdc, monkeypatch: pytest.MonkeyPatch) -> Kdc:
    """With short tickets for the agent, and known to JVMs."""
    kdc.keytab("flume")
    kdc.admin(f"modprinc -maxlife {TICKET_LIFE_S}s flume")
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", kdc.java_option)
    return kdc


def secure_hbase(kdc: Kdc, folder: Path, gateway_port: int) -> HBaseCluster:
    keytab = kdc.keytab("hbase/localhost", "HTTP/localhost")
    core = {"hadoop.security.authentication": "kerberos", "hadoop.proxyuser.hbase.hosts": "*", "hadoop.proxyuser.hbase.users": "*"}
    write_site(folder / "conf/core-site.xml", core | {"hadoop.security.authorization": "true"})
    site = {
        "hbase.security.authentication": "kerberos",
        "hbase.security.authorization": "true",
        "hbase.rpc.protection": ",".join(LEVELS),
        "hbase.rest.host": "127.0.0.1",
        "hbase.rest.port": gateway_port,
        "hbase.rest.info.port": -1,
        "hbase.rest.authentication.type": "kerberos",
        "hbase.rest.authentication.kerberos.principal": f"HTTP/localhost@{kdc.realm}",
        "hbase.rest.authentication.kerberos.keytab": keytab,
    }
    for role, host in {"master": "localhost", "regionserver": "_HOST", "rest": "localhost"}.items():
        site |= {f"hbase.{role}.kerberos.principal": f"hbase/{host}@{kdc.realm}", f"hbase.{role}.keytab.file": keytab}
    for role in ("master", "regionserver", "region"):
        site[f"hbase.coprocessor.{role}.classes"] = "org.apache.hadoop.hbase.security.access.AccessController"
    return HBaseCluster(folder, site)


def test_secure_hbase_at_each_protection_level_and_through_its_gateway(kdc: Kdc, drive: Drive, tmp_path: Path) -> None:
    port = free_port()
    with secure_hbase(kdc, tmp_path / "hbase", port) as cluster:
        cluster.do("create", "events", "d")
        drive(cluster.sink("events")).expect_held_back("the cluster uses Kerberos", "anonymous")
        sink = cluster.sink("events") | {"kerberosPrincipal": "flume", "kerberosKeytab": kdc.keytab("flume")}
        ways = {level: {"hbase.rpc.protection": level} for level in LEVELS} | {"gateway": {"restGateway": f"http://localhost:{port}"}}
        drivers = {name: drive(sink | keys, environment=cluster.environment) for name, keys in ways.items()}
        for name, driver in drivers.items():
            driver.expect_held_back("Insufficient permissions", name)
            expect_check(1, "Insufficient permissions", sink | ways[name], environment=cluster.environment)
        cluster.do("grant", "events", "flume")
        for name, driver in drivers.items():
            driver.deliver(*[name * 20] * 1000)
            expect_check(0, "may write", sink | ways[name], environment=cluster.environment)
            expect_check(1, "NoSuchColumnFamily", sink | ways[name] | {"columnFamily": "x"}, environment=cluster.environment)
        # The next connections need new tickets.
        time.sleep(TICKET_LIFE_S)
        cluster.do("move", "events")
        for name, driver in drivers.items():
            driver.deliver(name)
        assert payloads(cluster.rows("events")) == sorted(body for name in ways for body in [name] * 2 + [name * 20] * 1000)


def test_a_pipeline_with_kerberos_on_every_hop_outlasts_the_kdc(
    kdc: Kdc, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    """From a file through a Kafka channel into HBase, whose keeper refuses sessions without SASL."""
    servers = kdc.jaas_options(Server="zookeeper/localhost", KafkaServer="kafka/localhost", Client="hbase/localhost")
    principal = "-Dzookeeper.server.principal=zookeeper/localhost"
    monkeypatch.setenv("JDK_JAVA_OPTIONS", f"{servers} {principal}")
    broker = Node(tmp_path / "broker")
    address = f"localhost:{broker.port}"
    broker.settings |= {"listeners": f"SASL_PLAINTEXT://{broker.address}", "advertised.listeners": f"SASL_PLAINTEXT://{address}"}
    broker.settings |= {"security.inter.broker.protocol": "SASL_PLAINTEXT", "sasl.kerberos.service.name": "kafka"}
    broker.settings |= {"connections.max.reauth.ms": TICKET_LIFE_S * 1000}
    request.addfinalizer(broker.kill)
    broker.start(["env", f"KAFKA_OPTS={servers}"])
    channel = {"type": "org.apache.flume.channel.kafka.KafkaChannel", "kafka.bootstrap.servers": address}
    for client in ("producer", "consumer"):
        channel |= {f"kafka.{client}.security.protocol": "SASL_PLAINTEXT", f"kafka.{client}.sasl.kerberos.service.name": "kafka"}
    cluster = secure_hbase(kdc, tmp_path / "hbase", free_port())
    provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    cluster.keeper.members[0].lines += [f"authProvider.1={provider}", "sessionRequireClientSASLAuth=true"]
    with cluster:
        cluster.do("create", "events", "d")
        cluster.do("grant", "events", "flume")
        monkeypatch.delenv("JDK_JAVA_OPTIONS")
        environment = cluster.environment | {"JAVA_OPTS": f"{kdc.jaas_options(KafkaClient='flume', Client='flume')} {principal}"}
        sink = cluster.sink("events") | {"kerberosPrincipal": "flume", "kerberosKeytab": kdc.keytab("flume")}
        file, lines = tmp_path / "input", [f"{number:04}" for number in range(2000)]
        agent = Agent(tmp_path / "agent", *pipeline(tailing(file), channel, sink), environment=environment)
        request.addfinalizer(agent.start().kill)
        append_lines(file, lines[:1000])
        poll("the first rows", lambda: payloads(cluster.rows("events")) == lines[:1000], 300, pause_s=1, explain=agent.log)
        cluster.do("move", "events")
        kdc.stop()
        time.sleep(TICKET_LIFE_S)
        append_lines(file, lines[1000:])
        poll("a login fails", lambda: any("any KDC" in line and "valid for" not in line for line in agent.log().splitlines()), 300)
        kdc.start()
        poll("all rows", lambda: set(payloads(cluster.rows("events"))) == set(lines), 300, pause_s=1, explain=agent.log)
        assert agent.stop() == 0 and agent.dead_letters() == agent.losses() == []
        assert payloads(cluster.rows("events")) == lines


@pytest.fixture
def hdfs(kdc: Kdc, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hdfs]:
    """Two name nodes and HttpFS. Everybody may write to /logs."""
    service, web = f"{getpass.getuser()}/localhost", f"HTTP/localhost@{kdc.realm}"
    keytab = kdc.keytab(service, "HTTP/localhost")
    site = {
        "hadoop.security.authentication": "kerberos",
        "dfs.block.access.token.enable": "true",
        "ignore.secure.ports.for.testing": "true",
        "httpfs.hadoop.authentication.type": "kerberos",
        "httpfs.hadoop.authentication.kerberos.principal": f"{service}@{kdc.realm}",
        "httpfs.hadoop.authentication.kerberos.keytab": keytab,
    }
    for role in ("namenode", "datanode"):
        site |= {f"dfs.{role}.kerberos.principal": f"{service}@{kdc.realm}", f"dfs.{role}.keytab.file": keytab}
    for prefix in ("hadoop.http.authentication", "dfs.web.authentication", "httpfs.authentication"):
        site |= {f"{prefix}.type": "kerberos", f"{prefix}.kerberos.principal": web, f"{prefix}.kerberos.keytab": keytab}
    for prefix in ("hadoop", "httpfs"):
        site |= {f"{prefix}.proxyuser.flume.hosts": "*", f"{prefix}.proxyuser.flume.users": "etl"}
    monkeypatch.setenv("HDFS_PROPERTIES", "\n".join(f"{key} {value}" for key, value in site.items()))
    monkeypatch.setenv("KRB5CCNAME", str(kdc.kinit(service)))
    hdfs = Hdfs(tmp_path / "hdfs")
    hdfs.port = free_ports(7)
    try:
        hdfs.do("up-ha", str(hdfs.port))
        hdfs.do("dfs", "-Dfs.permissions.umask-mode=000", "-mkdir", "/logs")
        yield hdfs
    finally:
        hdfs.kill()


def test_secure_hdfs_through_a_kdc_outage_and_a_failover(kdc: Kdc, hdfs: Hdfs, drive: Drive, capfd: pytest.CaptureFixture[str]) -> None:
    keytab = {"hdfs.kerberosPrincipal": f"flume@{kdc.realm}", "hdfs.kerberosKeytab": kdc.keytab("flume")}
    proxy = keytab | {"hdfs.proxyUser": "etl"}
    ways = {"cache": {}, "httpfs": proxy | {"webhdfs": f"http://localhost:{hdfs.port + 6}"}, "keytab": keytab, "proxy": proxy}
    environment = {"HADOOP_CONF_DIR": str(hdfs.folder / "conf")}
    sink = {"type": "hdfs", "hdfs.fileType": "DataStream", "hdfs.rollCount": 2}
    drivers = {name: drive(sink | keys | {"hdfs.path": f"/logs/{name}"}, environment=environment) for name, keys in ways.items()}
    for name, driver in drivers.items():
        driver.deliver(f"{name} 0")
        driver.deliver(f"{name} 1")
    kdc.stop()
    time.sleep(TICKET_LIFE_S)
    drivers["keytab"].expect_held_back("KDC", "keytab waited")
    kdc.start()
    hdfs.do("admin", "-transitionToStandby", "nn1")
    hdfs.do("admin", "-transitionToActive", "nn2")
    for name, driver in drivers.items():
        driver.deliver(f"{name} 2")
        assert driver.agent.stop() == 0 and driver.agent.dead_letters() == []
    assert sorted(hdfs.text("/logs/*/*[0-9a-f]")) == sorted(
        ["keytab waited", *(f"{name} {number}" for name in ways for number in range(3))]
    )
    capfd.readouterr()
    hdfs.do("dfs", "-stat", "%u", "/logs/*")
    assert capfd.readouterr().out.split() == [getpass.getuser(), "etl", "flume", "etl"]
