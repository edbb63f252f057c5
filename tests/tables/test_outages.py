"""A writer whose store, catalog or registry is unavailable waits in bounded memory, and resumes by itself."""

import json
import os
from types import SimpleNamespace

import pytest

from harness.registry import Registry, framed
from harness.store_proxy import StoreProxy
from harness.tables import Lake

BACKLOG_MIB = 48
# Avro's `fixed` has no length prefix, so any bytes of this size are a value.
VALUE_BYTES = 1 << 17


def register(lake: Lake, registry: Registry, field: str) -> int:
    fields = [{"name": field, "type": {"type": "fixed", "name": "F", "size": VALUE_BYTES}}]
    return registry.register(f"{lake.topic}-{field}", {"schema": json.dumps({"type": "record", "name": "R", "fields": fields})})


@pytest.mark.parametrize("catalog", ["python"], indirect=True)
@pytest.mark.parametrize(
    "service", [pytest.param("store", marks=pytest.mark.long), "catalog", pytest.param("registry", marks=pytest.mark.long)]
)
def test_a_backlog_stays_in_the_topic_during_an_outage(
    lake: Lake, store: StoreProxy, catalog: StoreProxy, registry: Registry, service: str, request: pytest.FixtureRequest
) -> None:
    to_registry = StoreProxy(SimpleNamespace(port=int(registry.url.rpartition(":")[2])))
    request.addfinalizer(to_registry.stop)
    proxy = {"store": store, "catalog": catalog, "registry": to_registry}[service]
    lake.produce([framed(register(lake, registry, "a"), bytes(VALUE_BYTES))])
    writer = lake.start(schema_registry_url=to_registry.address, buffer_memory=4 << 20, maintenance_enable=False)
    lake.catch_up(writer)
    before_mib = writer.peak_mib()

    outage = proxy.inject("fail")
    records = (BACKLOG_MIB << 20) // VALUE_BYTES
    unknown_schema = register(lake, registry, "b")
    lake.produce(framed(unknown_schema, os.urandom(VALUE_BYTES)) for _ in range(records))
    writer.wait_for(waiting=1, rows=1, lag_offsets=records)
    attempts = outage.hits
    writer.wait("it has tried again", lambda: outage.hits > attempts)
    assert writer.peak_mib() - before_mib < BACKLOG_MIB / 2

    proxy.heal()
    lake.catch_up(writer)
    assert writer.metric("error_rows") == 0
    lake.check()
