"""Three brokers of Dohle or of Kafka as production has them: one in each zone, with a delay between them and their default durability."""

import contextlib
import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import ConfigResource

from distant_link import HOST, DistantLink
from harness.certificates import Authority
from harness.cluster import WAIT_S, Cluster, Member
from harness.kafka import SCRIPT, tool
from harness.load import QUIET
from harness.node import BINARY
from harness.ports import free_port
from peers import KAFKA_DELETES_AT_ONCE, wait_until_deleted
from plan import ROUND_TRIP_MS
from rounds import QUICK
from stage import names

IDS = (1, 2, 3)
KAFKA_CLUSTER_ID = "AAAAAAAAAAAAAAAAzonesA"
# A quick run would spend most of its CPU time in the optimizing compiler.
KAFKA_OPTIONS = "-Xms1g -Xmx1g -XX:MaxGCPauseMillis=20 -Dlevel=INFO" + " -XX:TieredStopAtLevel=1" * QUICK
KAFKA_SETTINGS = {"min.insync.replicas": 2} | {key.replace("_", "."): value for key, value in KAFKA_DELETES_AT_ONCE.items()}
# Empty unless the run has `--set`.
DOHLE_SETTINGS = dict(line.split("=", 1) for line in os.environ.get("DOHLE_BENCH_SETTINGS", "").splitlines())


def rack(node: int) -> str:
    return f"zone{node}"


class Zones(Cluster):
    """`name` is `dohle` or `kafka`. `folder` gets the settings and the output, and each of `volumes` the data of one node.

    Clients and controllers have no delay."""

    def __init__(self, name: str, folder: Path, volumes: Sequence[Path]) -> None:
        super().__init__()
        self.name, self.folder = name, folder
        # Creating 1,000 partitions takes longer than the tests allow a request.
        self.socket_timeout_ms = 120_000
        self._data = {node: volume / name for node, volume in zip(IDS, volumes, strict=True)}
        self._authority = Authority(folder)
        self._ports = {node: {listener: free_port() for listener in ("CLIENT", "TLS", "BROKER", "CONTROLLER")} for node in IDS}
        self._links: list[DistantLink] = []

    @property
    def pids(self) -> list[int]:
        return [member.pid for member in self.all()]

    @property
    def runs(self) -> bool:
        return len(self.running) == len(IDS)

    def client_settings(self, has_tls: bool = False) -> dict[str, str]:
        """For Java's clients."""
        if not has_tls:
            return {"bootstrap.servers": self.bootstrap}
        trust = {"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": self._authority.path}
        return {"bootstrap.servers": ",".join(f"{HOST}:{ports['TLS']}" for ports in self._ports.values()), **trust}

    def start(self) -> Zones:
        try:
            self.members = {node: self._member(node) for node in IDS}
            super().start()
        except BaseException:
            self.discard()
            raise
        return self

    def discard(self) -> None:
        self._admins.clear()
        self.kill()
        while self._links:
            self._links.pop().discard()
        for data in self._data.values():
            shutil.rmtree(data, ignore_errors=True)

    def _member(self, node: int) -> Member:
        folder, data, ports = self.folder / f"node{node}", self._data[node], self._ports[node]
        folder.mkdir()
        self._links.append(DistantLink(free_port(), ports["BROKER"], ROUND_TRIP_MS / 1000))
        advertised = {"CLIENT": ports["CLIENT"], "TLS": ports["TLS"], "BROKER": self._links[-1].port}
        settings = {
            "process.roles": "broker,controller",
            "node.id": node,
            "broker.rack": rack(node),
            "log.dirs": data,
            "controller.quorum.voters": ",".join(f"{voter}@{HOST}:{self._ports[voter]['CONTROLLER']}" for voter in IDS),
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "BROKER",
            "listeners": ",".join(f"{listener}://{HOST}:{port}" for listener, port in ports.items()),
            "advertised.listeners": ",".join(f"{listener}://{HOST}:{port}" for listener, port in advertised.items()),
            "listener.security.protocol.map": "CLIENT:PLAINTEXT,TLS:SSL,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self._authority.sign(f"node{node}"),
            "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
            "transaction.state.log.num.partitions": len(IDS),
        }
        settings |= KAFKA_SETTINGS if self.name == "kafka" else DOHLE_SETTINGS
        file = folder / "server.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        if self.name == "dohle":
            return Member(node, folder, HOST, ports["CLIENT"], [BINARY, "start", file], data)
        tool("kafka.tools.StorageTool", "format", "--cluster-id", KAFKA_CLUSTER_ID, "--config", file)
        member = Member(node, folder, HOST, ports["CLIENT"], [SCRIPT, "tool", "kafka.Kafka", file], data)
        member.environment = {"TOOL_JAVA_OPTS": KAFKA_OPTIONS}
        return member

    def config(self, topic: str) -> dict[str, str]:
        resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
        return {key: entry.value for key, entry in self.admin().describe_configs([resource])[resource].result(60).items()}

    def write_to_all(self, topic: str, partitions: int) -> None:
        """Returns once every follower fetches. The followers of a new topic are in sync before they have opened their logs."""
        producer, errors = Producer({"bootstrap.servers": self.bootstrap, "acks": "all", **QUIET}), []
        for partition in range(partitions):
            producer.produce(topic, b"", partition=partition, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(WAIT_S) == 0 and not any(errors), f"{self.name} does not take records: {set(map(str, errors))}"

    @contextlib.contextmanager
    def topic(self, partitions: int, elsewhere: Sequence[Path] = (), **config: str) -> Iterator[str]:
        """A new topic with a replica in each zone. Node 1 leads partition 0.

        With a volume for each node in `elsewhere`, links put its files there. That gets a warm Kafka onto them without a restart."""
        topic, targets = next(names), []
        for member, volume in zip(self.all(), elsewhere, strict=False):
            for partition in range(partitions):
                targets.append(target := volume / f"{topic}-{partition}")
                target.mkdir()
                (member.data / target.name).symlink_to(target)
        self.create(topic, assignment=[[IDS[(first + n) % len(IDS)] for n in range(len(IDS))] for first in range(partitions)], **config)
        try:
            yield topic
            assert all(any(target.glob("*.log")) for target in targets), "a partition has not followed its link"
        finally:
            # Dohle's clusters end with their test.
            if self.name == "kafka" and self.runs:
                self.admin().delete_topics([topic])[topic].result(60)
                wait_until_deleted([member.data for member in self.all()], topic)
