"""Events become objects in a real store that checks signatures, and leave their channel only then."""

import gzip
import shutil
import signal
import time

import pytest
import requests

from harness.agent import append_lines, expect_check, is_read, pipeline, tailing
from harness.certificates import Authority
from harness.cloud_mocks import AwsRoles
from harness.ports import free_port
from harness.store import Store

WAIT_S = 300
PART = 5000


@pytest.fixture
def store(tmp_path, request):
    if not (shutil.which("minio") or shutil.which("micromamba")):
        pytest.skip("neither minio is installed nor micromamba, which would fetch it")
    server = Store(tmp_path / "store", Authority(tmp_path) if getattr(request, "param", "") == "tls" else None)
    try:
        yield server.start()
    finally:
        server.kill()


class Archive:
    """An agent that brings numbered lines of a file into the store, with temporary keys."""

    def __init__(self, folder, store, make_agent, soon):
        self.log, self.keys, self.store, self.soon = folder / "app.log", folder / "keys", store, soon
        self.written = 0
        self.renew_keys()
        sink = {"type": "s3", "path": "s3://logs/app", "endpoint": store.address, "credentialsFile": self.keys}
        sink |= {"rollInterval": 1, "requestTimeout": 2000}
        self.agent = make_agent(*pipeline(tailing(self.log), {"type": "file", "dataDirs": folder / "channel"}, sink)).start()

    def renew_keys(self):
        self.keys.write_text(self.store.temporary_keys())

    def write(self, count=PART):
        append_lines(self.log, map(str, range(self.written, self.written + count)))
        self.written += count
        self.wait(lambda: is_read(self.log))

    def write_in_vain(self):
        failures = self.agent.counted("SINK.k1", "EventWriteFail")
        self.write()
        self.wait(lambda: self.agent.counted("SINK.k1", "EventWriteFail") > failures)
        assert self.agent.counted("CHANNEL.c1", "ChannelSize") == PART

    def assert_all_arrive_once(self):
        self.wait(lambda: self.agent.counted("CHANNEL.c1", "ChannelSize") == 0)
        assert sorted(map(int, b"".join(self.store.objects().values()).split())) == list(range(self.written))

    def wait(self, is_so):
        self.soon(is_so, WAIT_S, self.agent)


def test_events_wait_for_a_store_that_hangs_dies_and_forgets_its_keys(store, make_agent, soon, tmp_path):
    archive = Archive(tmp_path, store, make_agent, soon)
    # It finds the request that was given up when it wakes.
    store.process.send_signal(signal.SIGSTOP)
    archive.write_in_vain()
    store.process.send_signal(signal.SIGCONT)
    archive.assert_all_arrive_once()
    store.kill()
    archive.write_in_vain()
    archive.agent.kill()
    # Temporary keys end with the secret of their owner.
    store.secret = "second secret"
    store.start()
    archive.agent.start()
    archive.wait(lambda: "PutObject failed with 40" in archive.agent.log())
    assert archive.agent.counted("CHANNEL.c1", "ChannelSize") == PART
    archive.renew_keys()
    archive.assert_all_arrive_once()


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_keys_that_expire_are_an_outage(store, make_agent, soon, tmp_path):
    archive = Archive(tmp_path, store, make_agent, soon)

    def is_locked_out():
        archive.write(1)
        # Each event is an object that has to be read in the end.
        time.sleep(15)
        return "PutObject failed with 40" in archive.agent.log()

    soon(is_locked_out, 900 + WAIT_S, archive.agent)
    assert archive.agent.counted("SINK.k1", "EventDrainSuccessCount") > 0
    archive.write()
    archive.renew_keys()
    archive.assert_all_arrive_once()


def test_a_wrong_secret_is_told_however_large_the_object_is(store, make_agent, soon, tmp_path):
    append_lines(tmp_path / "app.log", ["x" * 10_000_000])
    sink = {"type": "s3", "path": "s3://logs", "endpoint": store.address, "accessKey": store.key, "secretKey": "mistyped", "rollCount": 1}
    agent = make_agent(*pipeline(tailing(tmp_path / "app.log"), {"type": "memory"}, sink)).start()
    soon(lambda: "SignatureDoesNotMatch" in agent.log(), WAIT_S, agent)
    assert store.objects() == {} and "mistyped" not in agent.log()


@pytest.mark.parametrize("store", ["tls"], indirect=True)
def test_objects_go_over_tls_once_the_store_is_believed(store, make_agent, soon, tmp_path):
    lines, trusted = [f"{number:099}" for number in range(50_000)], tmp_path / "trusted.pem"
    append_lines(tmp_path / "app.log", lines)
    shutil.copy(Authority(tmp_path, "other").path, trusted)
    unusable_proxy = {"https_proxy": f"http://127.0.0.1:{free_port()}", "no_proxy": "", "NO_PROXY": ""}
    # An endpoint without a scheme is one of HTTPS.
    sink = {"type": "s3", "path": "s3://logs", "endpoint": f"localhost:{store.port}", "accessKey": store.key, "secretKey": store.secret}
    sink |= {"truststore": trusted, "rollInterval": 0, "rollCount": len(lines)}
    agent = make_agent(
        *pipeline(tailing(tmp_path / "app.log"), {"type": "memory", "capacity": 100_000}, sink), environment=unusable_proxy
    ).start()
    soon(lambda: "is not signed by a trusted CA" in agent.log(), WAIT_S, agent)
    assert store.objects() == {}
    shutil.copy(store.authority.path, trusted)
    soon(lambda: agent.counted("SINK.k1", "EventDrainSuccessCount") == len(lines), WAIT_S, agent)
    assert [content.decode().split() for content in store.objects().values()] == [lines]


def test_flumes_hdfs_sink_writes_to_an_s3a_path(store, make_agent):
    port = free_port()
    sink = {"type": "hdfs", "hdfs.path": "s3a://logs/day=%Y-%m-%d/%{host}", "hdfs.timeZone": "UTC", "hdfs.rollInterval": 0}
    sink |= {"hdfs.fileType": "CompressedStream", "hdfs.codeC": "gzip"}
    environment = {"AWS_ENDPOINT_URL": store.address, "AWS_ACCESS_KEY_ID": store.key, "AWS_SECRET_ACCESS_KEY": store.secret}
    source = {"type": "http", "bind": "127.0.0.1", "port": port}
    agent = make_agent(*pipeline(source, {"type": "memory"}, sink), environment=environment).start()
    agent.connect(port).close()
    good, bad = ["web1", "日志 a+b&c?%41#"], ["../other", "x" * 300, "x/" * 600]
    events = [{"headers": {"host": host, "timestamp": "1767571625000"}, "body": host} for host in good + bad]
    for _ in range(2):
        requests.post(f"http://127.0.0.1:{port}", json=events).raise_for_status()
    assert store.objects() == {} and agent.counted("CHANNEL.c1", "ChannelSize") == 10
    assert agent.stop() == 0
    found = {name.split("/FlumeData.")[0]: gzip.decompress(content).decode() for name, content in store.objects().items()}
    assert found == {f"day=2026-01-05/{host}": f"{host}\n" * 2 for host in good}
    assert sorted(letter["body"] for letter in agent.dead_letters()) == sorted(bad * 2)


def test_roles_give_the_keys_where_there_is_no_file(store, make_agent, soon, tmp_path):
    append_lines(tmp_path / "app.log", ["one"])
    (tmp_path / "token").write_text(AwsRoles.token)
    with AwsRoles(store) as roles:

        def start(name, settings, environment):
            sink = {"type": "s3", "path": f"s3://logs/{name}", "endpoint": store.address, "metadataEndpoint": roles.address}
            sink |= {"rollCount": 1, "storageClass": "REDUCED_REDUNDANCY"}
            source = tailing(tmp_path / "app.log") | {"positionFile": tmp_path / f"{name}.json"}
            environment |= {"HOME": str(tmp_path)}
            return make_agent(*pipeline(source, {"type": "memory"}, sink | settings), name=name, environment=environment).start()

        agent = start("unasked", {}, {})
        soon(lambda: "or instanceRole=true" in agent.log(), WAIT_S, agent)
        assert not roles.requests
        identity = {"AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"), "AWS_ROLE_ARN": "arn", "AWS_ENDPOINT_URL_STS": roles.address}
        start("pod", {}, identity)
        agent = start("machine", {"instanceRole": "true"}, {})
        soon(lambda: sorted(name.split("/")[0] for name in store.objects()) == ["machine", "pod"], WAIT_S, agent)


def test_a_topic_keeps_what_is_gathered_when_the_agent_is_killed(store, node, topic, make_agent, soon, tmp_path):
    log = tmp_path / "app.log"
    append_lines(log, map(str, range(5000)))
    channel = {"type": "log", "kafka.bootstrap.servers": node.address, "kafka.topic": topic, "kafka.consumer.group.id": topic}
    channel |= {"kafka.consumer.group.instance.id": "only"}
    sink = {"type": "s3", "path": f"s3://{store.key}:{store.secret}@logs", "endpoint": store.address, "rollInterval": 0, "rollCount": 5500}
    agent = make_agent(*pipeline(tailing(log), channel, sink)).start()
    soon(lambda: is_read(log) and agent.counted("SINK.k1", "Lag") == 5000, WAIT_S, agent)
    agent.kill()
    append_lines(log, map(str, range(5000, 11_000)))
    agent.start()
    soon(lambda: agent.counted("SINK.k1", "EventDrainSuccessCount") == 11_000, WAIT_S, agent)
    objects = sorted(list(map(int, content.split())) for content in store.objects().values())
    assert objects == [list(range(5500)), list(range(5500, 11_000))]


def test_check_connect_needs_the_bucket_and_the_keys_and_leaves_no_object(store: Store) -> None:
    sink = {"type": "s3", "path": "s3://logs/app/%Y", "endpoint": store.address, "accessKey": store.key, "secretKey": store.secret}
    expect_check(0, "may write to s3://logs", sink)
    expect_check(1, "SignatureDoesNotMatch", sink | {"secretKey": "wrong"})
    expect_check(1, "NoSuchBucket", sink | {"path": "s3://missing"})
    assert store.objects() == {}
