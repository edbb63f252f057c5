"""Who gets in, and with whose rights."""

import http.server
import threading

import pytest
import requests
from confluent_kafka import TopicPartition
from playwright.sync_api import expect

from harness.console import consumer, create, produce, with_console
from harness.guarded import ALICE, GuardedNode
from harness.node import Node, dohle

FROM_PAGE = {"X-Dohle-Console": "1"}
TIMEOUT_S = 60


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """Whoever comes in plain text is a super user, as the node itself is."""
    node = GuardedNode(tmp_path_factory.mktemp("guarded"))
    try:
        with_console(node, "https")
        create(node.address, "hers", "secret")
        produce(node.address, "hers", [{"value": "for alice"}] * 3)
        node.allow("alice", "--consumer", "--topic", "hers", "--group", "her-group")
        yield node
    finally:
        node.kill()


def test_a_user_logs_in_and_has_her_own_rights_only(open_console, guarded):
    reader = consumer(guarded.address, "her-group")
    reader.commit(offsets=[TopicPartition("hers", 0, 1)], asynchronous=False)
    reader.close()
    console = open_console(guarded.console, ignore_https_errors=True)
    console.go("topics")
    console.fill(user=ALICE[0], password="wrong")
    console.press("Log in")
    expect(console.page.get_by_role("alert")).to_contain_text("Authentication failed.")
    console.fill(password=ALICE[1])
    console.press("Log in")
    expect(console.column("Topics", 1)).to_have_text(["hers"])
    console.go("topic", name="hers")
    expect(console.column("Messages", 5)).to_have_text(["for alice"] * 3)
    console.press("Produce")
    console.fill(value="v")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("needs Write permission on the topic hers")
    console.dialog.get_by_role("button", name="Cancel").click()
    console.press("Delete")
    console.fill(confirm="hers")
    expect(console.dialog.locator("code")).to_contain_text("--command-config")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("is not authorized for this")
    console.go("topic", name="secret")
    expect(console.main).to_contain_text("is not authorized for this")
    console.go("group", name="her-group")
    expect(console.figure("Total lag")).to_have_text("2")
    expect(console.main).to_contain_text("topics that your user may not describe are hidden")
    expect(console.main).to_contain_text("History requires Read permission on __consumer_offsets")
    console.go()
    console.page.reload()
    expect(console.main).to_contain_text("The cluster is well, as far as can be seen.")
    console.page.get_by_role("button", name="Log out alice").click()
    expect(console.main.get_by_role("heading", name="Log in")).to_be_visible()
    console.page.reload()
    console.fill(token=guarded.provider.token("bob"))
    console.press("Log in")
    expect(console.figure("Topics")).to_have_text("0")


def test_no_call_works_without_a_login(guarded):
    reads = ["cluster", "health", "quorum", "disks", "topics", "sizes", "topic", "bytes", "groups", "group", "group/history"]
    reads += ["schemas", "subject", "schema", "users", "quotas", "transactions", "traffic", "mirrors", "status", "stalls", "headers"]
    posts = [("POST", f"api/{path}") for path in ["messages", "download", "change/preview", "change/apply", "change/cancel"]]
    calls = [("GET", f"api/{path}") for path in reads] + posts + [("GET", "v3/clusters")]
    for method, path in calls:
        answer = requests.request(method, f"{guarded.console}/{path}", headers=FROM_PAGE, verify=guarded.authority.path, timeout=TIMEOUT_S)
        assert answer.status_code == 401 and "WWW-Authenticate" not in answer.headers, path


def test_a_page_of_another_site_changes_nothing(browser, node, topic):
    create(node.address, topic)
    cluster = requests.get(f"{node.console}/api/cluster", headers=FROM_PAGE, timeout=TIMEOUT_S).json()["id"]
    url = f"{node.console}/v3/clusters/{cluster}/topics/{topic}"
    record = '{"value":{"type":"STRING","data":"v"}}'
    attempts = """([url, body]) => Promise.allSettled([
        fetch(url, { method: "DELETE", headers: { "X-Dohle-Console": "1" } }),
        fetch(url + "/records", { method: "POST", mode: "no-cors", body: new Blob([body]) }),
    ])"""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as site, browser.new_context() as context:
        threading.Thread(target=site.serve_forever, daemon=True).start()
        page = context.new_page()
        page.goto(f"http://127.0.0.1:{site.server_port}/")
        page.evaluate(attempts, [url, record])
        site.shutdown()
    assert requests.delete(url, timeout=TIMEOUT_S).status_code == 403
    assert dohle("get-offsets", "--bootstrap-server", node.address, "--topic", topic).stdout == f"{topic}:0:0\n"


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()


def test_an_open_console_answers_only_to_names_that_it_knows(tmp_path, request):
    node = Node(tmp_path, console_allowed_hosts="console.example")
    request.addfinalizer(node.kill)
    with_console(node)

    def get(path, host):
        return requests.get(node.console + path, headers={**FROM_PAGE, "Host": host}, timeout=TIMEOUT_S)

    for path in ["/", "/api/topics", "/v3/clusters"]:
        assert [get(path, host).status_code for host in ["localhost:1", "console.example", "rebound.example:1"]] == [200, 200, 403]
    assert "console.allowed.hosts" in get("/", "rebound.example").text
    assert get("/", "localhost").headers["Content-Security-Policy"].startswith("default-src 'none';")


def test_a_query_that_makes_no_sense_is_refused(node, topic):
    create(node.address, topic)
    for wrong, status in [
        ({"count": 0}, 422),
        ({"span": 0}, 422),
        ({"time_ms": -5}, 422),
        ({"topic": "a/b"}, 404),
        ({"left": [[0, -(2**63), 2**63 - 1], [9, 5, 1]], "newest_first": True}, 200),
    ]:
        body = {"topic": topic, "count": 1, **wrong}
        assert requests.post(f"{node.console}/api/messages", json=body, headers=FROM_PAGE, timeout=TIMEOUT_S).status_code == status, wrong
