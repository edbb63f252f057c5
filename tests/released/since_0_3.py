"""What releases store since 0.3.0: a bucket with its backups, schemas, the new kinds of groups, and delegation tokens."""

import json
import pathlib
import time

from confluent_kafka import Consumer, TopicPartition

from harness import share_consumer, tiered
from harness.cluster_view import client_settings, described
from harness.node import Node, dohle
from harness.ports import free_port
from harness.registry import INVALID_RECORD, Registry, framed, numbered, produce_batch
from harness.rest import wait_until_ready
from harness.streams_member import StreamsMember
from harness.tiered import TIMEOUT_S, Partition, wait

ARCHIVE = "tiered-schemas-groups"
CENTURY_MS = 100 * 365 * 24 * 3600 * 1000
# All but the last one are only in the bucket.
RECORDS = 31
SCHEMAS = {
    "avro-value": numbered(1),
    "json-value": {"schemaType": "JSON", "schema": '{"type":"object","properties":{"id":{"type":"string","pattern":"^[a-z]+$"}}}'},
    "protobuf-value": {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message M { int32 id = 1; }'},
}


class Installation:
    """A node, and beside its data directory a store."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.node, self.store = Node(folder), folder / "store"
        self.registry, self.sasl = Registry(f"http://127.0.0.1:{free_port()}", auth=("ann", "hers")), f"127.0.0.1:{free_port()}"
        self.node.settings = tiered.NODE | {
            "remote.log.storage.url": f"file://{self.store}",
            "remote.log.backup.interval.ms": 200,
            "remote.log.backup.secret": "open sesame",
            "schema.registry.listeners": self.registry.url,
            "listeners": f"PLAINTEXT://{self.node.address},SASL_PLAINTEXT://{self.sasl}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-256",
            "delegation.token.secret.key": "key",
            "delegation.token.expiry.time.ms": CENTURY_MS,
            "delegation.token.max.lifetime.ms": CENTURY_MS,
            "offsets.retention.minutes": 2147483647,
            "offsets.topic.num.partitions": 1,
            "share.coordinator.state.topic.num.partitions": 1,
        }

    def start(self) -> None:
        self.node.start()
        wait_until_ready(self.registry.url)

    def write(self) -> None:
        address = self.node.address
        self._tool("configs --alter --user ann --add-config SCRAM-SHA-256=[password=hers]")
        archive = Partition(address, "archive").create(segment_ms=CENTURY_MS)
        archive.write(range(RECORDS))
        archive.wait_until_tiered(RECORDS - 1)
        for subject, schema in SCHEMAS.items():
            self.registry.register(subject, schema)
        self._tool("topics --create --topic json --config confluent.value.schema.validation=true")
        self._tool("configs --alter --entity-type client-metrics --entity-name all --add-config interval.ms=7000")
        dohle("delegation-tokens", *self._as("username=ann password=hers"), "--create", "--max-life-time-period", "-1")
        self._write_groups()
        # Only the second report after now is of a backup that began after now.
        now_ms = time.time() * 1000
        reports = "backup/progress/*/*/*"
        wait("a backup", lambda: sum(int(path.name) > now_ms for path in self.store.glob(reports) if path.name.isdigit()) >= 2)

    def _write_groups(self) -> None:
        address = self.node.address
        self._tool("topics --create --topic queue --config retention.ms=-1")
        share_consumer.configure_group(address, "queue")
        share_consumer.produce(address, "queue", ["acknowledged"])
        worker = share_consumer.join(address, "queue")
        share_consumer.receive(worker)
        share_consumer.commit(worker)
        worker.close()
        share_consumer.produce(address, "queue", ["waiting"])
        # It stays a member until the node is killed.
        self._consumer = Consumer(client_settings(address) | {"group.id": "readers", "group.protocol": "consumer"})
        self._consumer.subscribe(["archive"])
        wait("the consumer has its partition", lambda: self._consumer.poll(0.1) or self._consumer.assignment())
        self._consumer.commit(offsets=[TopicPartition("archive", 0, 7)], asynchronous=False)
        streams = StreamsMember(address, "counts", "queue")
        wait("the Streams group has its changelog", lambda: streams.changelog in self._tool("topics --list"))
        streams.leave()

    def check_restorable(self, records: int) -> None:
        """What the bucket alone brings back."""
        address = self.node.address
        assert Partition(address, "archive").read() == list(range(records))
        for schema_id, (subject, schema) in enumerate(SCHEMAS.items(), 1):
            assert self.registry.json("POST", f"/subjects/{subject}", schema)["id"] == schema_id
        assert [produce_batch(address, "json", [framed(schema_id, b"{}")])[0] for schema_id in (2, 1)] == [0, INVALID_RECORD]
        assert "interval.ms=7000" in str(described(address, "--entity-type", "client-metrics", "--entity-name", "all"))
        assert "share.auto.offset.reset=earliest" in str(described(address, "--entity-type", "groups", "--entity-name", "queue"))
        consumer = Consumer(client_settings(address) | {"group.id": "readers"})
        assert consumer.committed([TopicPartition("archive", 0)], TIMEOUT_S)[0].offset == 7
        consumer.close()

    def check(self) -> None:
        self.check_restorable(RECORDS)
        kinds = {tuple(line.split()[:2]) for line in self._tool("groups --list").splitlines()}
        assert kinds >= {("readers", "Consumer"), ("queue", "Share"), ("counts", "Streams")}
        worker = share_consumer.join(self.node.address, "queue")
        assert [message.value() for message in share_consumer.receive(worker)] == [b"waiting"]
        worker.close()
        (token,) = json.loads(dohle("delegation-tokens", *self._as("username=ann password=hers"), "--describe", "--format", "json").stdout)
        with_token = self._as(f'username="{token["token_id"]}" password="{token["hmac"]}" tokenauth="true"')
        assert "archive" in dohle("topics", *with_token, "--list").stdout

    def restore(self) -> None:
        settings = [word for key, value in self.node.settings.items() for word in ("--set", f"{key}={value}")]
        dohle("restore", "--data-dir", str(self.node.data), *settings, "--execute")

    def _tool(self, line: str) -> str:
        tool, *words = line.split()
        return str(dohle(tool, "--bootstrap-server", self.node.address, *words).stdout)

    def _as(self, credentials: str) -> list[str]:
        path, module = (
            self.node.folder / "client.properties",
            f"org.apache.kafka.common.security.scram.ScramLoginModule required {credentials};",
        )
        path.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config={module}\n")
        return ["--bootstrap-server", self.sasl, "--command-config", str(path)]
