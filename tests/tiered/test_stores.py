"""A node with each kind of store and of credentials. S3 is a real MinIO; the other services are mocks on loopback."""

import base64
import functools
import json
import os
import pathlib
import subprocess
import urllib.parse
from collections.abc import Callable, Iterable, Iterator

import pytest

from harness import azurite, tiered
from harness.certificates import Authority
from harness.cloud_mocks import AwsRoles, AzureBlobs, GoogleStorage, Mock, Request, Response, S3Bucket, Tunnel
from harness.node import Node, dohle
from harness.store import BUCKET, Store
from harness.store_proxy import StoreProxy
from harness.tiered import Partition, wait

OPTION = "remote.log.storage."
MakeNode = Callable[..., Node]


@pytest.fixture(autouse=True)
def no_cloud_variables(monkeypatch: pytest.MonkeyPatch, tmp_path: pathlib.Path) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in [name for name in os.environ if name.startswith(("AWS_", "AZURE_", "GOOGLE_"))]:
        monkeypatch.delenv(name)


def without_keys(proxy: StoreProxy, prefix: str) -> dict[str, str]:
    return {key: value for key, value in proxy.settings(prefix).items() if "access.key" not in key}


def problems(node: Node) -> str:
    return str(dohle("status", "--bootstrap-server", node.address, check=False).stdout)


def use(node: Node, names: Callable[[], Iterable[str]]) -> None:
    """Uploads, reads back, surveys for a restore, and deletes."""
    events = Partition(node.address, "events").create()
    events.write(range(11))
    events.wait_until_tiered(10)
    assert events.read() == list(range(11))
    wait("the cluster is well", lambda: "The cluster is well" in problems(node))
    assert "ignores If-" not in node.log()
    settings = [word for key, value in node.settings.items() for word in ("--set", f"{key}={value}")]
    wait("a restore finds the records", lambda: "events-0   0      10 " in dohle("restore", *settings, check=False).stdout)
    events.delete()
    wait("the objects are deleted", lambda: not any("topics/" in name for name in names()))


def start(make_node: MakeNode, settings: dict[str, str]) -> Node:
    node: Node = make_node(**(tiered.NODE | {"remote.log.backup.interval.ms": 200} | settings)).start()
    return node


def test_s3_writes_whose_responses_are_lost_count_once(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str) -> None:
    faults = [proxy.inject("drop", "PUT", name, times=1) for name in ("probes/", "owner", "topics/", "backup/")]
    faults += [proxy.inject("fail", method, times=2) for method in ("GET", "LIST", "DELETE")]
    faults.append(proxy.inject("fail", "PUT", "backup/progress", times=1, status=409))
    use(start(make_node, proxy.settings(prefix)), lambda: store.sizes(prefix))
    assert all(fault.hits == fault.times for fault in faults)
    assert len({request.name for request in proxy.requests if request.method == "PUT" and "topics/" in request.name}) == 1


@pytest.mark.parametrize(
    ("key", "value", "reason"), [("secret.access.key", "mistyped", "SignatureDoesNotMatch"), ("url", "s3://other", "NoSuchBucket")]
)
def test_s3_mistakes_are_named(make_node: MakeNode, proxy: StoreProxy, prefix: str, key: str, value: str, reason: str) -> None:
    node = start(make_node, proxy.settings(prefix) | {OPTION + key: value})
    wait("the log and the status name it", lambda: reason in node.log() and reason in problems(node))
    assert "mistyped" not in node.log() + problems(node)


def test_s3_with_a_web_identity(
    make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    token = tmp_path / "token"
    token.write_text("revoked-token")
    with AwsRoles(store) as roles:
        monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(token))
        monkeypatch.setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/dohle")
        monkeypatch.setenv("AWS_ENDPOINT_URL_STS", roles.address)
        node = start(make_node, without_keys(proxy, prefix))
        wait("the refusal is reported", lambda: "InvalidIdentityToken" in problems(node))
        assert "revoked-token" not in node.log()
        token.write_text(AwsRoles.token)
        use(node, lambda: store.sizes(prefix))


def test_s3_with_the_instance_role_only_on_request(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str) -> None:
    with AwsRoles(store) as roles:
        settings = without_keys(proxy, prefix) | {OPTION + "metadata.endpoint": roles.address}
        with pytest.raises(AssertionError, match=r"or instance\.role=true"):
            start(make_node, settings)
        assert not roles.requests
        use(start(make_node, settings | {OPTION + "instance.role": "true"}), lambda: store.sizes(prefix))


def test_google_cloud_storage(make_node: MakeNode, tmp_path: pathlib.Path) -> None:
    key = subprocess.run(["openssl", "genpkey", "-algorithm", "RSA"], capture_output=True, text=True, check=True).stdout
    account = tmp_path / "account.json"
    account.write_text(json.dumps({"private_key": key, "private_key_id": "1", "client_email": "dohle@example.invalid"}))
    with GoogleStorage() as cloud:
        options = {"url": "gs://bucket/prefix", "endpoint": cloud.address, "service.account.file": str(account)}
        use(start(make_node, {OPTION + name: value for name, value in options.items()}), lambda: list(cloud.objects))
        assert "prefix/owner" in cloud.objects


@pytest.mark.parametrize(
    "credentials",
    [{"account.key": "a2V5"}, {"sas.token": "?sv=1&sig=hidden%2B%2F%3D"}, {"instance.role": "true"}],
    ids=["key", "sas", "managed-identity"],
)
def test_azure_blob_storage(make_node: MakeNode, credentials: dict[str, str]) -> None:
    with AzureBlobs() as cloud:
        options = {
            "url": "az://container/prefix",
            "account": "account",
            "endpoint": cloud.address,
            "metadata.endpoint": f"{cloud.address}/identity",
        }
        use(start(make_node, {OPTION + name: value for name, value in (options | credentials).items()}), lambda: list(cloud.objects))
        assert any(request.path == "/identity" for request in cloud.requests) == ("instance.role" in credentials)


def test_two_partitions_are_swept_at_a_time_and_the_others_upload_meanwhile(make_node: MakeNode, proxy: StoreProxy, prefix: str) -> None:
    def listed() -> set[int]:
        names = [request.name for request in list(proxy.requests) if request.method == "LIST" and "topics/" in request.name]
        return {int(name.rstrip("/").rpartition("/")[2]) for name in names}

    held = proxy.inject("hold", "LIST", "topics/")
    node = start(make_node, proxy.settings(prefix))
    Partition(node.address, "events").create(4)
    wait("two partitions are listed", lambda: len(listed()) >= 2)
    for index in {0, 1, 2, 3} - listed():
        waiting = Partition(node.address, "events", index)
        waiting.write(range(11))
        waiting.wait_until_tiered(10)
    assert len(listed()) == 2
    held.release()
    wait("all are listed", lambda: listed() == {0, 1, 2, 3})


def test_s3_that_rejects_conditions_and_denies_missing_keys(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str) -> None:
    proxy.rejects_conditions = proxy.denies_missing = True
    node = start(make_node, proxy.settings(prefix))
    use(node, lambda: store.sizes(prefix))
    assert "does not implement conditional writes" in node.log()


def test_s3_with_short_pages_that_lacks_only_if_match_keeps_if_none_match(make_node: MakeNode) -> None:
    with S3Bucket() as cloud:
        cloud.has_if_match = False
        node = start(make_node, cloud.settings())
        wait("the node warns", lambda: "rejects If-Match" in node.log())
        use(node, lambda: list(cloud.objects))
        uploads = [request for request in cloud.requests if request.method == "PUT" and "topics/" in request.path]
        assert {request.headers["If-None-Match"] for request in uploads} == {"*"}


def test_s3_with_a_container_endpoint_that_needs_no_token(make_node: MakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    class Issuer(Mock):
        def respond(self, request: Request) -> Response:
            return 200, {}, json.dumps({"AccessKeyId": "issued", "SecretAccessKey": "secret", "Token": "session"}).encode()

    with S3Bucket() as cloud, Issuer() as issuer:
        monkeypatch.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", issuer.address)
        settings = {key: value for key, value in cloud.settings().items() if "access.key" not in key}
        use(start(make_node, settings), lambda: list(cloud.objects))
        assert all("Credential=issued/" in request.headers["Authorization"] for request in cloud.requests)


def test_s3_keys_in_a_file_are_renewed(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str, tmp_path: pathlib.Path) -> None:
    keys = tmp_path / "keys"
    keys.write_text("[broker]\naws_access_key_id = revoked\naws_secret_access_key = revoked\n")
    node = start(make_node, without_keys(proxy, prefix) | {OPTION + "credentials.file": "~/keys", OPTION + "profile": "broker"})
    wait("the refusal is reported", lambda: "InvalidAccessKeyId" in problems(node))
    keys.write_text(store.temporary_keys().replace("[default]", "[broker]"))
    use(node, lambda: store.sizes(prefix))


def test_s3_with_a_virtual_host_and_versions_behind_a_proxy(make_node: MakeNode, monkeypatch: pytest.MonkeyPatch, tls_store: Store) -> None:
    with Tunnel(tls_store.port) as tunnel:
        monkeypatch.setenv("https_proxy", tunnel.address.replace("//", "//me:p%40ss@"))
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        options = {"url": f"s3://{BUCKET}/p", "endpoint": f"https://store.test:{tls_store.port}", "path.style.access": "false"}
        options |= {
            "access.key.id": tls_store.key,
            "secret.access.key": tls_store.secret,
            "ssl.truststore.location": tls_store.authority.path,
        }
        use(start(make_node, {OPTION + name: value for name, value in options.items()}), tls_store.sizes)
        seen = {(request.path, request.headers["Proxy-Authorization"]) for request in tunnel.requests}
        assert seen == {(f"{BUCKET}.store.test:{tls_store.port}", f"Basic {base64.b64encode(b'me:p@ss').decode()}")}


@pytest.fixture(scope="module")
def tls_store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """Its bucket has a host name, and keeps versions."""
    authority = Authority(tmp_path_factory.mktemp("authority"))
    server = Store(tmp_path_factory.mktemp("store"), authority)
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("MINIO_DOMAIN", "store.test")
            patch.setattr(authority, "sign", functools.partial(authority.sign, hosts=f"DNS:{BUCKET}.store.test,IP:127.0.0.1"))
            server.start().enable_versioning()
        yield server
    finally:
        server.kill()


def test_folder_markers_stop_neither_deletions_nor_backups(make_node: MakeNode, store: Store, proxy: StoreProxy, prefix: str) -> None:
    node = start(make_node, proxy.settings(prefix))
    first = Partition(node.address, "first").create()
    first.write(range(11))
    first.wait_until_tiered(10)
    for folder in {name.rpartition("/")[0] for name in store.sizes(prefix)}:
        store.put(f"{folder}/", b"")
    first.delete()
    use(node, lambda: [name for name in store.sizes(prefix) if not name.endswith("/")])
    assert proxy.count("DELETE", "topics/") < 10


@pytest.mark.parametrize("bearer", ["ey-federated", "ey-account"])
def test_google_with_a_federated_identity(make_node: MakeNode, tmp_path: pathlib.Path, bearer: str) -> None:
    account, token = tmp_path / "account.json", tmp_path / "token"
    token.write_text("revoked-token")
    with GoogleStorage() as cloud:
        config = {"type": "external_account", "audience": "pool", "subject_token_type": "jwt", "token_url": f"{cloud.address}/token"}
        if bearer == "ey-account":
            config["service_account_impersonation_url"] = f"{cloud.address}/impersonate"
        account.write_text(json.dumps({**config, "workforce_pool_user_project": "7", "credential_source": {"file": str(token)}}))
        options = {"url": "gs://bucket/prefix", "endpoint": cloud.address, "service.account.file": str(account)}
        node = start(make_node, {OPTION + name: value for name, value in options.items()})
        wait("the refusal is reported", lambda: "invalid_grant" in problems(node))
        token.write_text(f"{cloud.token}\n")
        use(node, lambda: list(cloud.objects))
        assert {request.headers["Authorization"] for request in cloud.requests if request.method == "PUT"} == {f"Bearer {bearer}"}
        form = dict(urllib.parse.parse_qsl(next(request for request in cloud.requests if request.path == "/token").body.decode()))
        assert json.loads(urllib.parse.unquote(form["options"])) == {"userProject": "7"}
        assert (form["grant_type"], form["audience"]) == ("urn:ietf:params:oauth:grant-type:token-exchange", "pool")
        wait("a listing has several pages", lambda: any("continuation-token" in request.query for request in cloud.requests))


@pytest.fixture(scope="module")
def emulator(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with azurite.running(tmp_path_factory.mktemp("azurite")) as endpoint:
        yield endpoint


@pytest.mark.long
@pytest.mark.parametrize("credentials", [{"account.key": azurite.KEY}, {"sas.token": azurite.container_sas()}], ids=["key", "sas"])
def test_azurite(make_node: MakeNode, emulator: str, prefix: str, credentials: dict[str, str]) -> None:
    options = {"url": f"az://{azurite.CONTAINER}/{prefix}", "account": azurite.ACCOUNT, "endpoint": emulator} | credentials
    use(start(make_node, {OPTION + name: value for name, value in options.items()}), lambda: azurite.names(emulator))
