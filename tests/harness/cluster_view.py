"""Everything that a client can ask a cluster and that a migration must keep, from Apache Kafka and Dohle alike."""

import re
import time
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka import admin as api

from harness.node import dohle
from harness.polling import poll

TIMEOUT_S = 120
Record = tuple[int, int, bytes | None, bytes | None]


def client_settings(address: str) -> dict[str, object]:
    return {"bootstrap.servers": address, "log_level": 0}


def records(address: str, partitions: list[tuple[str, int]], isolation: str = "read_uncommitted") -> dict[str, list[Record]]:
    """Offset, timestamp, key and value of each record, by partition."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "isolation.level": isolation}
    consumer = Consumer(client_settings(address) | settings | {"check.crcs": True, "fetch.wait.max.ms": 20})
    found: dict[str, list[Record]] = {f"{topic}-{index}": [] for topic, index in partitions}
    try:
        consumer.assign([TopicPartition(topic, index, -2) for topic, index in partitions])
        unfinished, deadline = set(found), time.monotonic() + TIMEOUT_S
        while unfinished:
            assert time.monotonic() < deadline, f"no end of {unfinished}"
            if (message := consumer.poll(0.2)) is None:
                continue
            name = f"{message.topic()}-{message.partition()}"
            if not message.error():
                # Without a timestamp, librdkafka gives 0 for format 0 and -1 for format 2.
                found[name].append((message.offset(), max(message.timestamp()[1], 0), message.key(), message.value()))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(name)
    finally:
        consumer.close()
    return found


def values(address: str, topic: str, partitions: int, isolation: str = "read_committed") -> list[str]:
    found = records(address, [(topic, index) for index in range(partitions)], isolation)
    return sorted((record[3] or b"").decode() for log in found.values() for record in log)


def settled(admin: api.AdminClient) -> api.ClusterMetadata:
    """The metadata, once there are topics and every replica is in sync."""

    def if_in_sync() -> api.ClusterMetadata:
        metadata = admin.list_topics(timeout=5)
        partitions = [partition for topic in metadata.topics.values() for partition in topic.partitions.values()]
        state = {name: [(it.leader, it.isrs) for it in topic.partitions.values()] for name, topic in metadata.topics.items()}
        assert partitions and all(it.leader >= 0 and sorted(it.isrs) == sorted(it.replicas) for it in partitions), state
        return metadata

    return poll("all replicas are in sync", if_in_sync, TIMEOUT_S, ignoring=(KafkaException, AssertionError))


def wait_for_coordinators(admin: api.AdminClient) -> None:
    """Until Kafka begins to load a partition of the offsets topic, ListGroups omits its groups without an error. DescribeGroups fails."""
    topic = admin.list_topics(timeout=TIMEOUT_S).topics.get("__consumer_offsets")
    # Consecutive last characters give consecutive hash codes: one group for each partition.
    groups = [f"probe-{chr(ord('A') + index)}" for index in topic.partitions] if topic else []
    errors: dict[str, BaseException | None] = {}

    def are_loaded() -> bool:
        errors.update({group: future.exception() for group, future in admin.describe_consumer_groups(groups).items()})
        groups[:] = [group for group in groups if errors[group]]
        return not groups

    if groups:
        poll("all coordinators are loaded", are_loaded, TIMEOUT_S, explain=lambda: str({group: errors[group] for group in groups}))


def group_offsets(admin: api.AdminClient) -> dict[str, list[tuple[str, int, int]]]:
    wait_for_coordinators(admin)

    def complete_listing() -> api.ListConsumerGroupsResult:
        listing = admin.list_consumer_groups().result()
        assert not listing.errors, listing.errors
        return listing

    # A coordinator that is loading fails the listing.
    listing = poll("all groups are listed", complete_listing, TIMEOUT_S, ignoring=(AssertionError,))
    offsets = {}
    for group in (group.group_id for group in listing.valid):
        found = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)], request_timeout=TIMEOUT_S)[group].result()
        offsets[group] = sorted((it.topic, it.partition, it.offset) for it in found.topic_partitions)
    return offsets


def described(address: str, *entity: str) -> list[str]:
    """The quotas, SCRAM users or settings that `dohle configs` prints, in a fixed order."""
    done = dohle("configs", "--bootstrap-server", address, "--describe", *entity, check=False)
    # KRaft has SCRAM only since Kafka 3.5. The quotas are printed first.
    assert done.returncode == 0 or "does not support DescribeUserScramCredentials" in done.stderr, done.stderr
    return sorted(re.sub(r" synonyms=.*", "", line).strip() for line in done.stdout.splitlines())


def view(address: str, ignored: tuple[str, ...] = ()) -> dict[str, Any]:
    """`ignored` are topics and groups that are in use."""
    admin = api.AdminClient(client_settings(address))
    metadata = settled(admin)
    names = sorted(name for name in metadata.topics if name not in ignored)
    topics = {name: future.result() for name, future in admin.describe_topics(TopicCollection(names)).items()}
    configs = admin.describe_configs([api.ConfigResource(api.ResourceType.TOPIC, name) for name in names])
    is_set = api.ConfigSource.DYNAMIC_TOPIC_CONFIG.value
    anything = api.AclBindingFilter(
        api.ResourceType.ANY, None, api.ResourcePatternType.ANY, None, None, api.AclOperation.ANY, api.AclPermissionType.ANY
    )
    partitions = [(name, it.id) for name in names if not name.startswith("__") for it in topics[name].partitions]
    return {
        "cluster": metadata.cluster_id,
        "brokers": sorted((broker.id, broker.host, broker.port) for broker in metadata.brokers.values()),
        "topics": {name: (str(it.topic_id), [[node.id for node in p.replicas] for p in it.partitions]) for name, it in topics.items()},
        "configs": {
            resource.name: {key: it.value for key, it in future.result().items() if it.source == is_set}
            for resource, future in configs.items()
        },
        "acls": sorted(map(str, admin.describe_acls(anything).result())),
        "users": described(address, "--entity-type", "users"),
        "clients": described(address, "--entity-type", "clients"),
        "user-clients": described(address, "--entity-type", "users", "--entity-type", "clients"),
        "defaults": described(address, "--entity-type", "brokers", "--entity-default"),
        "offsets": {group: offsets for group, offsets in group_offsets(admin).items() if group not in ignored},
        "records": records(address, partitions),
        "committed": records(address, partitions, "read_committed"),
    }
