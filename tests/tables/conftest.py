"""The tests of a process share a node, a store and the catalogs. Each has its own topic, table and proxies."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.catalogs import JavaCatalog, PythonCatalog
from harness.node import Node
from harness.ports import free_port
from harness.registry import Registry
from harness.server import GROUP_SETTINGS
from harness.store import Store
from harness.store_proxy import StoreProxy, running_store
from harness.tables import Lake


@pytest.fixture(autouse=True)
def no_metadata_service(monkeypatch: pytest.MonkeyPatch) -> None:
    """Amazon's library in pyarrow may ask that service for the region even if it has keys."""
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture(scope="package")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    settings = {**GROUP_SETTINGS, "num_partitions": 1, "offsets_topic_num_partitions": 1, "transaction_state_log_num_partitions": 1}
    shared = Node(tmp_path_factory.mktemp("node"), schema_registry_listeners=f"http://127.0.0.1:{free_port()}", **settings).start()
    yield shared
    shared.kill()


@pytest.fixture
def lake(tmp_path: Path, node: Node, topic: str) -> Iterator[Lake]:
    """A topic with one partition, whose table is in a directory."""
    own = Lake(tmp_path, node.address, topic)
    own.create_topic()
    yield own
    own.close()


@pytest.fixture
def registry(node: Node, lake: Lake) -> Registry:
    """Makes the table take its columns from the node's registry."""
    lake.settings["schema.registry.url"] = node.settings["schema_registry_listeners"]
    return Registry(lake.settings["schema.registry.url"])


@pytest.fixture(scope="package")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    with running_store(tmp_path_factory.mktemp("store")) as running:
        yield running


@pytest.fixture
def store(minio: Store, lake: Lake) -> Iterator[StoreProxy]:
    """Puts the table into S3, behind a proxy that injects faults."""
    proxy = StoreProxy(minio)
    lake.use_store(proxy)
    yield proxy
    proxy.stop()


@pytest.fixture(scope="package")
def java_catalog(tmp_path_factory: pytest.TempPathFactory) -> Iterator[JavaCatalog]:
    server = JavaCatalog(tmp_path_factory.mktemp("catalog"))
    try:
        yield server.start()
    finally:
        server.kill()


@pytest.fixture
def python_catalog(tmp_path: Path) -> Iterator[PythonCatalog]:
    server = PythonCatalog(tmp_path).start()
    yield server
    server.kill()


@pytest.fixture(params=["python", pytest.param("java", marks=pytest.mark.long)])
def catalog(request: pytest.FixtureRequest, lake: Lake) -> Iterator[StoreProxy]:
    """Puts the table into a REST catalog, behind a proxy that injects faults. Readers bypass the proxy."""
    server = request.getfixturevalue(f"{request.param}_catalog")
    proxy = StoreProxy(server)
    lake.settings["catalog.uri"], lake.catalog_url = proxy.address, f"http://127.0.0.1:{server.port}"
    yield proxy
    proxy.stop()
