"""A pytest plugin for kafka-python's published tests that works around a race in the client.

If a consumer subscribes while a Metadata request is in flight, the response to that request clears the client's need for an update
(the TODO in `ClusterMetadata.set_topics`). A consumer without a group then has no partitions until `metadata_max_age_ms` has passed,
with Apache Kafka too. The workaround looks only at what the client requested, so it cannot hide a wrong response.
"""

from kafka.cluster import ClusterMetadata

original_refresh = ClusterMetadata._do_refresh_metadata


async def refresh(cluster: ClusterMetadata, node_id: int | str | None) -> None:
    requested = set(cluster._topics)
    await original_refresh(cluster, node_id)
    if cluster._topics - requested:
        cluster.request_update()


def pytest_configure() -> None:
    ClusterMetadata._do_refresh_metadata = refresh
