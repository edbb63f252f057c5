"""kafka-python consumers for tests."""

from kafka import KafkaConsumer


def standalone_consumer(topic: str, **config: object) -> KafkaConsumer:
    """Reads `topic` from its beginning, without a group.

    If the client subscribes while a Metadata request is in flight, it finds the partitions only at its next periodic refresh.
    """
    return KafkaConsumer(topic, auto_offset_reset="earliest", metadata_max_age_ms=5000, **config)
