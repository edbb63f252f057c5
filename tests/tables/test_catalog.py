"""Tables in a REST catalog: doubtful commits, other engines, and authentication."""

import json
import ssl
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.catalogs import CLIENT, PythonCatalog
from harness.certificates import Authority
from harness.registry import Registry, framed, numbered
from harness.store_proxy import StoreProxy
from harness.tables import TIMEOUT_S, Lake, answer

python_only = pytest.mark.parametrize("catalog", ["python"], indirect=True)


def test_a_table_is_created_where_the_catalog_chooses_and_gains_columns(lake: Lake, catalog: StoreProxy, registry: Registry) -> None:
    del lake.settings["location"]
    for number in (1, 2):
        schema = json.loads(numbered(number)["schema"])
        schema["fields"].append({"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}})
        lake.produce([framed(registry.register(f"{lake.topic}-value", {"schema": json.dumps(schema)}), b"\x02\x02")])
        lake.once(partition_by="hour(at)")
    assert lake.sql("select f1, f2 from t order by kafka_offset") == [(1, None), (None, 1)]
    assert [task.file.partition[0] for task in lake.table().scan().plan_files()] == [0, 0]
    assert "partition.by differs" in lake.once(status=1, partition_by="day(at)")


@python_only
def test_a_writer_is_killed_after_each_write_of_a_commit(lake: Lake, catalog: StoreProxy, store: StoreProxy) -> None:
    steps = [(catalog, "POST", "/tables"), *[(store, "PUT", ".parquet"), (store, "PUT", ".avro"), (catalog, "POST", lake.topic)] * 2]
    for number, (proxy, method, name) in enumerate(steps):
        lake.produce(10)
        write = proxy.inject("hold_response", method, name)
        # In a new group it need not wait for the session of the last one to expire.
        writer = lake.start(group_id=number)
        writer.wait(f"it has written {name}", write.reached.is_set)
        writer.kill()
        proxy.heal()
    lake.once()
    lake.check()


def test_a_commit_is_refused_late_or_loses_its_response(lake: Lake, catalog: StoreProxy) -> None:
    writer = lake.start(catalog_request_timeout_ms=2000, maintenance_enable=False)
    lake.catch_up(writer)
    for action in ("fail", "hold", "drop", "fail_response", "hold_response"):
        fault = catalog.inject(action, "POST", lake.topic, times=1)
        lake.produce(10)
        lake.catch_up(writer)
        assert fault.hits == 1
        catalog.heal()
    lake.check()


@python_only
def test_records_are_read_again_if_the_catalog_loses_an_acknowledged_commit(lake: Lake, catalog: StoreProxy, store: StoreProxy) -> None:
    server = catalog.store
    lake.once()
    base = server.tables[lake.topic]
    lake.produce(5)
    lake.once()
    winner, server.tables[lake.topic] = server.tables[lake.topic], base
    lake.produce(5)
    writer = lake.start()
    writer.wait_for(rows=10)
    commits = writer.metric("commits_total")
    server.tables[lake.topic] = winner
    writer.wait("it commits again", lambda: writer.metric("commits_total") > commits)
    lake.catch_up(writer)
    lake.check()
    assert store.count("DELETE") == 0


@pytest.mark.parametrize("choice", ["reread", "continue"])
def test_a_rollback_stops_the_table_and_offers_both_choices(lake: Lake, catalog: StoreProxy, choice: str) -> None:
    lake.produce(5)
    lake.once()
    earlier = lake.table().current_snapshot().snapshot_id
    lake.produce(5)
    writer = lake.start()
    lake.catch_up(writer)
    lake.table().manage_snapshots().rollback_to_snapshot(earlier).commit()
    lake.produce(5)
    writer.wait_for_log("rolled back")
    writer.stop()
    assert len(lake.rows()) == 5 and "dohle.rolled-back" in lake.table().properties
    lake.once(**answer(writer.said(), choice))
    if choice == "continue":
        del lake.expected[5:10]
        assert lake.verify(status=1)["missing"] == 5
    lake.check()


@pytest.mark.parametrize("is_running", [True, False])
def test_a_dropped_table_is_written_again_only_on_request(lake: Lake, catalog: StoreProxy, is_running: bool) -> None:
    lake.produce(5)
    if is_running:
        writer = lake.start()
        lake.catch_up(writer)
    else:
        lake.once()
    lake.table().catalog.drop_table(("kafka", lake.topic))
    if is_running:
        writer.wait_for_log("the table was dropped")
        writer.stop()
    said = lake.once(status=1)
    assert "the table was dropped" in said
    lake.once(**answer(said, "reread"))
    lake.check()


def test_offsets_survive_a_foreign_rewrite_and_verify_finds_duplicates(lake: Lake, catalog: StoreProxy) -> None:
    lake.produce(5)
    lake.once(partition_by="none")
    assert "has no partitions" in lake.once(status=1, partition_retention_ms=1)
    table = lake.table()
    rows = table.scan().to_arrow()
    table.overwrite(rows)
    old = [snapshot.snapshot_id for snapshot in table.snapshots() if snapshot != table.current_snapshot()]
    table.maintenance.expire_snapshots().by_ids(old).commit()
    lake.produce(5)
    lake.once()
    lake.check()
    lake.verify()
    lake.table().append(rows.slice(3))
    assert lake.verify(status=1).items() >= {"duplicates": 2, "notes": [f"offset 3 of {lake.topic}-0 has several rows"]}.items()


@python_only
def test_verify_finds_the_row_of_an_aborted_record(lake: Lake, catalog: StoreProxy) -> None:
    import pyarrow as pa

    producer = Producer({"bootstrap.servers": lake.address, "transactional.id": lake.topic})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    lake.produce(1, producer)
    producer.abort_transaction(TIMEOUT_S)
    lake.produce(1)
    writer = lake.start(partition_by="none")
    writer.wait_for(rows=1, lag_offsets=0)
    writer.stop()
    lake.verify()
    rows = lake.table().scan().to_arrow()
    column = rows.schema.get_field_index("kafka_offset")
    lake.table().append(rows.set_column(column, rows.field(column), pa.array([0])))
    assert lake.verify(status=1).items() >= {"unexpected": 1, "notes": [f"offset 0 of {lake.topic}-0 has a row, but was aborted"]}.items()


@python_only
def test_expired_tokens_are_replaced_and_an_outage_is_waited_out(lake: Lake, catalog: StoreProxy, python_catalog: PythonCatalog) -> None:
    python_catalog.tokens = set()
    refusal = lake.tool("verify", status=1, catalog_credential="me:mistyped").stdout
    assert "invalid_client" in refusal and "mistyped" not in refusal
    writer = lake.start(catalog_credential=f"{CLIENT['client_id']}:{CLIENT['client_secret']}")
    lake.catch_up(writer)
    assert len(python_catalog.tokens) == 1
    catalog.inject("fail", status=404)
    python_catalog.tokens = {"fixed"}
    lake.produce(5)
    writer.wait_for(waiting=1)
    catalog.heal()
    lake.catch_up(writer)
    assert lake.verify(catalog_token="fixed")["rows"] == 5 and "dropped" not in writer.said()


@python_only
def test_a_token_is_replaced_before_its_lifetime_ends(lake: Lake, catalog: StoreProxy, python_catalog: PythonCatalog) -> None:
    """The catalog refuses no token here, so only `expires_in` can make the writer ask for another."""
    python_catalog.tokens, python_catalog.token_lifetime_s = set(), 1
    writer = lake.start(catalog_credential=f"{CLIENT['client_id']}:{CLIENT['client_secret']}")
    writer.wait("it has its third token", lambda: len(python_catalog.tokens) >= 3)
    lake.produce(5)
    lake.catch_up(writer)


@python_only
def test_requests_are_signed_for_aws(lake: Lake, catalog: StoreProxy, python_catalog: PythonCatalog) -> None:
    python_catalog.secret_key = "right"
    signing = {"sigv4-enabled": "true", "signing-name": "glue", "signing-region": "eu-west-1"}
    lake.settings |= {f"catalog.rest.{key}": value for key, value in signing.items()}
    lake.settings |= {"store.access.key.id": "me", "catalog.warehouse": "1:a/b", "catalog.namespace": "a.b"}
    lake.produce(5)
    lake.once(store_secret_access_key="right")
    assert lake.verify(store_secret_access_key="right")["rows"] == 5
    assert "the signature does not match" in lake.verify(status=1, store_secret_access_key="wrong")["notes"][0]


def test_the_certificate_of_a_catalog_must_be_trusted(lake: Lake, request: pytest.FixtureRequest) -> None:
    authority = Authority(lake.folder)
    signed = Path(authority.sign("catalog"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(signed.with_suffix(".crt"), signed.with_suffix(".key"))
    server = PythonCatalog(lake.folder)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    request.addfinalizer(server.start().kill)
    lake.settings["catalog.uri"] = f"https://127.0.0.1:{server.port}"
    assert "certificate" in lake.verify(status=1)["notes"][0]
    lake.once(catalog_ssl_truststore_type="PEM", catalog_ssl_truststore_location=authority.path)
    assert lake.topic in server.tables
