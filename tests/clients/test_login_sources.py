"""What logins rest on outside the settings: a provider of tokens behind HTTPS, and a JAAS file."""

import http.server
import json
import ssl
import threading
import time
import urllib.error
import urllib.request

import pytest

from harness.certificates import Authority
from harness.guarded import PLAIN, GuardedNode
from harness.load import eventually
from harness.node import Node, dohle
from harness.ports import free_port
from harness.tokens import Provider

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"
BEARER = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
NO_KEYS = "the listener SASL_SSL rejects all OAUTHBEARER tokens until it has fetched the JWKS"
UNKNOWN_AUTHORITY = "not signed by a trusted CA"


class Site(http.server.ThreadingHTTPServer):
    """Shows the keys of `provider`, and hands out its tokens. It answers while `is_open` is set."""

    def __init__(self, certificate, provider):
        super().__init__(("127.0.0.1", 0), Page)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url, self.provider, self.fetches = f"https://127.0.0.1:{self.server_port}", provider, 0
        self.is_open = threading.Event()
        self.is_open.set()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def end(self):
        self.is_open.set()
        self.shutdown()
        self.server_close()


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        keys = self.server.provider and self.server.provider.keys.read_bytes()
        self.server.fetches += 1
        self.answer(keys)

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(json.dumps({"access_token": self.server.provider.token("alice"), "expires_in": 3600}).encode())

    def answer(self, body):
        self.server.is_open.wait()
        self.send_response(200 if body else 503)
        self.send_header("Content-Length", str(len(body or b"")))
        self.end_headers()
        self.wfile.write(body or b"")


class TokenNode(GuardedNode):
    """Its trust store has a private authority, and the system knows only `public`."""

    def __init__(self, folder, request):
        super().__init__(folder)
        self.public, self.other = Authority(folder, "public"), Authority(folder, "other")
        self.request = request
        request.addfinalizer(self.kill)

    def keys_at(self, certificate):
        self.site = Site(certificate, self.provider)
        self.request.addfinalizer(self.site.end)
        self.settings["sasl.oauthbearer.jwks.endpoint.url"] = f"{self.site.url}/keys"
        return self.site

    def log_in(self, **settings):
        settings |= {"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER", "ssl.truststore.location": self.authority.path}
        return list_topics(self.folder, self.sasl, settings)

    def takes(self, token):
        (self.folder / "token").write_text(token)
        finished = self.log_in(**{"sasl.oauthbearer.token.endpoint.url": (self.folder / "token").as_uri()})
        assert finished.returncode == 0 or "Authentication failed" in finished.stdout + finished.stderr, finished
        return finished.returncode == 0

    def await_line(self, *parts):
        eventually(lambda: any(all(part in line for part in parts) for line in self.log().splitlines()))


def list_topics(folder, address, settings):
    path = folder / "client.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return dohle("topics", "--bootstrap-server", address, "--command-config", str(path), "--list", check=False)


@pytest.fixture
def node(tmp_path, request, monkeypatch):
    node = TokenNode(tmp_path, request)
    monkeypatch.setenv("SSL_CERT_FILE", node.public.path)
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    monkeypatch.delenv("KAFKA_OPTS", raising=False)
    return node


@pytest.mark.parametrize("signer", ["public", "authority", "other"])
def test_keys_and_tokens_come_from_a_provider_that_the_system_the_trust_store_or_the_module_knows(node, signer):
    site = node.keys_at(getattr(node, signer).sign("site"))
    options = f'ssl.truststore.location="{node.other.path}" ssl.provider=x' if signer == "other" else ""
    module = f"{BEARER} required clientId=a clientSecret=b {options};"
    node.settings["sasl.jaas.config"] = module
    node.start()
    finished = node.log_in(**{"sasl.oauthbearer.token.endpoint.url": f"{site.url}/token", "sasl.jaas.config": module})
    assert finished.returncode == 0, finished
    assert site.fetches == 1 and NO_KEYS not in node.log()
    assert (f"ignored for {site.url}/keys: ssl.provider\n" in node.log()) == (signer == "other")


@pytest.mark.parametrize("case", ["unknown authority", "not the authority of the module", "another host", "another host of the cluster"])
def test_keys_of_a_stranger_are_not_taken_and_the_log_says_so_before_a_client_comes(node, case, tmp_path, monkeypatch):
    reason = UNKNOWN_AUTHORITY
    if case == "unknown authority":
        certificate = node.other.sign("site")
    elif case.startswith("another host"):
        # Everybody gets a certificate from the authorities of the system. The setting is about other nodes.
        signer = node.authority if case.endswith("cluster") else node.public
        certificate, reason = signer.sign("site", "DNS:stranger.example"), "stranger.example"
        node.settings["ssl.endpoint.identification.algorithm"] = ""
    else:
        certificate = node.public.sign("site")
        modules = f'{PLAIN} required; {BEARER} required ssl.truststore.location="{node.other.path}";'
        (tmp_path / "jaas.conf").write_text(f"sasl_ssl.KafkaServer {{ {modules} }};")
        monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={tmp_path / 'jaas.conf'}")
        del node.settings["sasl.jaas.config"]
    site = node.keys_at(certificate)
    node.start().await_line(NO_KEYS, site.url, reason)
    assert not node.takes(node.provider.token("alice")) and site.fetches == 0


def test_the_start_does_not_wait_for_keys_and_the_first_token_brings_them(node):
    site = node.keys_at(node.public.sign("site"))
    site.provider = None
    site.is_open.clear()
    node.start()
    eventually(lambda: site.fetches == 1 and "is ready" in node.log())
    site.is_open.set()
    node.await_line(NO_KEYS)
    assert node.log().index("is ready") < node.log().index(NO_KEYS)
    site.provider = node.provider
    assert node.takes(node.provider.token("alice"))


def test_a_new_key_counts_at_once_and_the_old_one_no_more(node, tmp_path):
    site, new = node.keys_at(node.public.sign("site")), Provider(tmp_path, "new")
    node.start()
    assert node.takes(node.provider.token("alice")) and site.fetches == 1
    site.provider = new
    assert node.takes(new.token("alice")) and site.fetches == 2
    assert not node.takes(node.provider.token("alice"))
    now = int(time.time())
    assert not node.takes(new.token("alice", iat=now + 3600, exp=now + 7200))
    node.await_line("issued in the future", "sasl.oauthbearer.clock.skew.seconds")


def test_a_refresh_drops_a_key_that_was_withdrawn_and_one_that_fails_drops_none(node, tmp_path):
    site, token = node.keys_at(node.public.sign("site")), node.provider.token("alice")
    node.settings["sasl.oauthbearer.jwks.endpoint.refresh.ms"] = 1
    node.start()
    assert node.takes(token)
    site.provider = None
    assert node.takes(token)
    node.await_line("failed to refresh the OAUTHBEARER signing keys", "503")
    site.provider = Provider(tmp_path, "new")
    assert not node.takes(token)


def test_the_rest_proxy_of_a_node_takes_the_same_tokens(node):
    node.keys_at(node.public.sign("site"))
    url = f"http://127.0.0.1:{free_port()}"
    node.settings |= {"rest.listeners": url, "rest.authentication.method": "OAUTHBEARER"}
    node.start().await_line("is ready")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(f"{url}/topics", headers=node.bearer("alice")), timeout=60) as answer:
        assert answer.status == 200
    with pytest.raises(urllib.error.HTTPError, match="401"):
        opener.open(urllib.request.Request(f"{url}/topics", headers=node.bearer("alice", iat=int(time.time()) + 3600)), timeout=60)


JAAS_FILE = f"""\
// Who may log in.
KafkaServer {{
    {SCRAM} required user_scram="secret";
    {PLAIN} required
    username="node"
    password="n-secret" /* user_gone="secret" */
    user_node="n-secret"
    user_all="secret";
    {PLAIN} required user_all="later" user_second="secret";
}};
own.KafkaServer {{ {PLAIN} required user_own="secret"; }};
set.KafkaServer {{ {PLAIN} required user_own="secret"; }};
KafkaClient {{ {PLAIN} required username="all" password="secret"; }};
"""


def with_jaas_file(folder, text, request, monkeypatch):
    """A node with three listeners for logins. Its controller has a listener for logins, too."""
    (folder / "jaas.conf").write_text(text)
    monkeypatch.setenv("KAFKA_OPTS", f"-Xmx1G -Djava.security.auth.login.config={folder / 'jaas.conf'} -Dother=1")
    node = Node(folder / "node")
    request.addfinalizer(node.kill)
    node.addresses = {"ALL": node.address} | {name: f"127.0.0.1:{free_port()}" for name in ("OWN", "SET", "CONTROLLER")}
    node.settings = {
        "listeners": ",".join(f"{name}://{address}" for name, address in node.addresses.items()),
        "listener.security.protocol.map": ",".join(f"{name}:SASL_PLAINTEXT" for name in node.addresses),
        "controller.listener.names": "CONTROLLER",
        "inter.broker.listener.name": "ALL",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.set.plain.sasl.jaas.config": f"{PLAIN} required user_set=secret;",
        # Kafka does not look at this one.
        "sasl.jaas.config": f"{PLAIN} required username=stale password=secret user_stale=secret;",
        "connection.failed.authentication.delay.ms": 0,
    }
    return node


def test_users_stand_in_the_file_that_kafka_opts_name(tmp_path, request, monkeypatch):
    node = with_jaas_file(tmp_path, JAAS_FILE, request, monkeypatch).start()
    plain = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}

    def gets_in(listener, user):
        login = {"sasl.jaas.config": f"{PLAIN} required username={user} password=secret;"}
        return list_topics(tmp_path, node.addresses[listener], plain | login).returncode == 0

    users = ("all", "second", "own", "set", "scram", "gone", "stale")
    found = {listener: [user for user in users if gets_in(listener, user)] for listener in ("ALL", "OWN", "SET")}
    assert found == {"ALL": ["all", "second"], "OWN": ["own"], "SET": ["set"]}
    assert list_topics(tmp_path, node.address, plain).returncode == 0, "by the section KafkaClient"
    assert "the listener ALL ignores sasl.jaas.config" in node.log()


def test_a_section_of_unknown_modules_gives_way_to_no_other_setting(tmp_path, request, monkeypatch):
    node = with_jaas_file(tmp_path, "KafkaServer { org.example.DirectoryLoginModule required; };", request, monkeypatch)
    with pytest.raises(AssertionError, match="section KafkaServer: it must have a PlainLoginModule"):
        node.start()


@pytest.mark.parametrize(
    ("right", "wrong", "said"),
    [
        ('"n-secret" /*', "my n-secret /*", 'jaas.conf line 6: an option has no value, or a semicolon is missing before it; write name="'),
        ("\nKafkaServer", "\nServer", "jaas.conf has no section all.KafkaServer or KafkaServer"),
        ('username="node"', "", "jaas.conf line 2, section KafkaServer: it must have a PlainLoginModule or ScramLoginModule with username"),
    ],
)
def test_a_fault_in_the_file_is_named_without_a_password(tmp_path, request, monkeypatch, right, wrong, said):
    node = with_jaas_file(tmp_path, JAAS_FILE.replace(right, wrong), request, monkeypatch)
    # It would count where the file has no section.
    del node.settings["sasl.jaas.config"]
    with pytest.raises(AssertionError, match="the process ended with 1"):
        node.start()
    assert said in node.log() and "secret" not in node.log()
