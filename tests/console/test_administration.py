"""ACLs, users, quotas, transactions, traffic, single partitions of a group, and the read-only mode."""

import pathlib
import re
from collections.abc import Callable, Iterator

import pytest
import requests
from confluent_kafka import KafkaException, Producer, TopicPartition
from playwright.sync_api import expect

from harness.console import Console, consumer, create, produce, run_in_shell, with_console
from harness.guarded import ALICE, BOB, GuardedNode
from harness.load import QUIET, eventually
from harness.node import Node, dohle

both_ways = pytest.mark.parametrize("how", ["button", "command"])
OpenConsole = Callable[..., Console]
TIMEOUT_S = 60


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[GuardedNode]:
    """Alice is a super user."""
    node = GuardedNode(tmp_path_factory.mktemp("guarded"))
    node.settings["super.users"] += ";User:alice"
    node.settings |= {
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "audit.log.file": node.folder.parent / "audit.log",
    }
    try:
        yield with_console(node)
    finally:
        node.kill()


def logged_in(open_console: OpenConsole, node: GuardedNode, user: tuple[str, str]) -> Console:
    console = open_console(node.console)
    console.go("security")
    console.fill(user=user[0], password=user[1])
    console.press("Log in")
    expect(console.page.get_by_role("button", name=f"Log out {user[0]}")).to_be_visible()
    return console


def change_secured(console: Console, node: GuardedNode, how: str, name: str, /, **values: object) -> None:
    """As `Console.change`. The command goes to the listener that needs no credentials."""
    if how == "button":
        return console.change(how, name, **values)
    console.press(name)
    console.fill(**values)
    command = console.dialog.locator("code").text_content() or ""
    run_in_shell(command.replace(f"{node.sasl} --command-config client.properties", node.address))
    console.page.reload()


@both_ways
def test_acls_users_and_quotas_are_added_and_removed(open_console: OpenConsole, guarded: GuardedNode, how: str) -> None:
    console, name = logged_in(open_console, guarded, ALICE), "<b>it's & more"
    acl = {"principal": f"User:{name}", "permission": "DENY", "operation": "DESCRIBE_CONFIGS", "pattern_type": "PREFIXED"}
    change_secured(console, guarded, how, "Add ACL", **acl, resource_name="orders.")
    cells = [f"User:{name}", "DENY", "DESCRIBE_CONFIGS", "TOPIC", "PREFIXED", "orders.", "*", "Remove"]
    expect(console.rows("ACLs").locator("td")).to_have_text(cells)
    change_secured(console, guarded, how, f"Remove TOPIC orders. PREFIXED User:{name} * DESCRIBE_CONFIGS DENY")
    expect(console.rows("ACLs")).to_have_text(["There are no ACLs."])

    console.go("security", tab="users")
    change_secured(console, guarded, how, "Set password", user="carol", password="PASSWORD")
    expect(console.rows("Users").locator("td")).to_have_text(["carol", "SCRAM-SHA-512", "4,096", "Delete"])
    as_carol = {"headers": {"X-Dohle-Console": "1"}, "auth": ("carol", "PASSWORD"), "timeout": TIMEOUT_S}
    assert requests.get(f"{guarded.console}/api/topics", **as_carol).status_code == 200
    change_secured(console, guarded, how, "Delete SCRAM-SHA-512 of carol")
    expect(console.rows("Users")).to_contain_text("There are no SCRAM users")

    console.go("security", tab="quotas")
    change_secured(console, guarded, how, "Set quota", user=name, **{"client-id": "<default>"}, key="consumer_byte_rate", value=1048576)
    entity = f"user={name}, default client-id"
    expect(console.rows("Quotas").locator("td")).to_have_text([entity, "consumer_byte_rate", "1048576", "Remove"])
    change_secured(console, guarded, how, f"Remove consumer_byte_rate of {entity}")
    expect(console.rows("Quotas")).to_have_text(["There are no quotas."])


def accepts(node: GuardedNode, user: str, password: str) -> bool:
    return requests.get(f"{node.console}/api/topics", headers={"X-Dohle-Console": "1"}, auth=(user, password), timeout=TIMEOUT_S).ok


def test_a_new_password_replaces_every_old_one_or_is_refused(open_console: OpenConsole, guarded: GuardedNode) -> None:
    console = logged_in(open_console, guarded, ALICE)
    console.go("security", tab="users")
    console.change("button", "Set password", user="erin", password="first", mechanism="SCRAM-SHA-512")
    assert accepts(guarded, "erin", "first") and not accepts(guarded, "marker", "wrong")
    audit = guarded.folder.parent / "audit.log"
    eventually(lambda: "marker" in audit.read_text())
    assert [line for line in audit.read_text().splitlines() if "erin" in line and '"failure"' in line] == []

    console.change("button", "Set password", user="erin", password="second", mechanism="SCRAM-SHA-256")
    assert [accepts(guarded, "erin", password) for password in ("first", "second")] == [False, True]
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        console.change("button", f"Delete {mechanism} of erin")

    console.press("Set password")
    for user, reason in [("alice", "is in the nodes' configuration"), ("carol ", "white space"), ("svc:app", "colon")]:
        console.fill(user=user, password="new")
        console.submit()
        expect(console.dialog.get_by_role("alert")).to_contain_text(re.compile(f"{reason}.*Nothing was changed"))
    expect(console.rows("Users")).to_contain_text("There are no SCRAM users")


def test_an_acl_that_never_matches_is_refused_and_a_stored_one_is_flagged(open_console: OpenConsole, guarded: GuardedNode) -> None:
    console = logged_in(open_console, guarded, ALICE)
    console.press("Add ACL")
    right = {"principal": "User:carol", "permission": "DENY", "resource_type": "TOPIC", "resource_name": "orders"}
    for wrong, reason in [
        ({"resource_name": "payroll*"}, "not a valid topic name"),
        ({"principal": "user:carol"}, "user:carol"),
        ({"resource_name": "orders "}, "not a valid topic name"),
        ({"resource_type": "CLUSTER"}, "does not support the operation Read"),
    ]:
        console.fill(**right | wrong)
        console.submit()
        expect(console.dialog.get_by_role("alert")).to_contain_text(re.compile(f"would never match.*{reason}.*Nothing was changed"))
    console.fill(**right | {"principal": "User:carol "})
    expect(console.dialog).to_contain_text("ends with white space")
    expect(console.rows("ACLs")).to_have_text(["There are no ACLs."])
    guarded.allow("carol", "--operation", "Read", "--topic", "payroll*")
    console.page.reload()
    expect(console.main.locator(".notice.warn")).to_contain_text("not a valid topic name")
    console.change("button", "Remove TOPIC payroll* LITERAL User:carol * READ ALLOW")


def test_logging_out_ends_access_in_a_duplicated_tab(open_console: OpenConsole, guarded: GuardedNode) -> None:
    console = logged_in(open_console, guarded, ALICE)
    with console.page.expect_popup() as opened:
        console.page.evaluate("void open(location.href)")
    duplicate = opened.value
    expect(duplicate.get_by_role("button", name="Log out alice")).to_be_visible()
    login = duplicate.evaluate("sessionStorage.getItem('login')")
    console.page.get_by_role("button", name="Log out alice").click()
    expect(duplicate.locator("main")).to_contain_text("You have logged out in another tab.")
    # A tab that the browser has put to sleep misses the event, and still has its copy.
    duplicate.evaluate("login => sessionStorage.setItem('login', login)", login)
    duplicate.reload()
    expect(duplicate.get_by_role("heading", name="Log in")).to_be_visible()


def test_a_user_without_permissions_sees_and_changes_none_of_it(open_console: OpenConsole, guarded: GuardedNode) -> None:
    console = logged_in(open_console, guarded, BOB)
    for page, tab in [("traffic", ""), ("security", "acls"), ("security", "quotas"), ("security", "users")]:
        console.go(page, tab=tab)
        expect(console.main).to_contain_text("is not authorized for this")
    console.press("Set password")
    console.fill(user="alice", password="taken over")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("is not authorized for this")


@both_ways
def test_an_open_transaction_is_shown_and_aborted(console: Console, node: Node, topic: str, how: str) -> None:
    create(node.address, topic, partitions=2)
    name = f"<i>{how}</i> 'payments'"
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": name, "transaction.timeout.ms": 600_000, **QUIET})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(topic, "pending", partition=1)
    assert producer.flush(TIMEOUT_S) == 0
    console.go("transactions", filter=how)
    expect(console.rows("Transactions").locator("td")).to_contain_text([name, "Ongoing", "10 minutes", f"{topic} 1"])
    console.change(how, f"Abort {name}")
    expect(console.column("Transactions", 2)).to_have_text("Empty")
    with pytest.raises(KafkaException, match="fenced"):
        producer.commit_transaction(TIMEOUT_S)


@both_ways
def test_a_group_skips_one_message_of_one_partition(console: Console, node: Node, topic: str, how: str) -> None:
    create(node.address, topic, partitions=2)
    produce(node.address, topic, [{"value": "v", "partition": n % 2} for n in range(10)])
    reader = consumer(node.address, topic)
    reader.commit(offsets=[TopicPartition(topic, 0, 2), TopicPartition(topic, 1, 2)], asynchronous=False)
    reader.close()
    console.go("group", name=topic)
    console.change(how, f"Move {topic} 1")
    expect(console.column("Partitions", 4)).to_have_text(["2", "3"])
    beyond = {"group": topic, "topic": topic, "partition": 0, "kind": "reset_offsets", "to": {"offset": 6}}
    refused = requests.post(f"{node.console}/api/change/preview", json=beyond, headers={"X-Dohle-Console": "1"}, timeout=TIMEOUT_S)
    assert refused.status_code == 422 and "between 0 and 5" in refused.text


@both_ways
def test_a_tombstone_with_headers_goes_to_the_chosen_partition(console: Console, node: Node, topic: str, how: str) -> None:
    create(node.address, topic, partitions=7)
    console.go("topic", name=topic)
    console.press("Produce")
    console.dialog.get_by_role("checkbox").check()
    console.fill(key="a:NULL;", partition=5, headers="trace=1,2~3=é\nbare\nempty=")
    if how == "button":
        console.submit()
    else:
        run_in_shell(console.dialog.locator("code").text_content())
    reader = consumer(node.address, topic)
    reader.assign([TopicPartition(topic, 5, 0)])
    message = reader.poll(TIMEOUT_S)
    reader.close()
    assert (message.key(), message.value()) == (b"a:NULL;", None)
    assert message.headers() == [("trace", "1,2~3=é".encode()), ("bare", None), ("empty", b"")]


@both_ways
def test_a_tombstone_without_a_partition_goes_wherever_its_key_is(console: Console, node: Node, topic: str, how: str) -> None:
    create(node.address, topic, partitions=4)
    produce(node.address, topic, [{"key": "a'b", "value": "old", "partition": partition} for partition in range(4)])
    console.go("topic", name=topic)
    console.press("Produce")
    console.dialog.get_by_role("checkbox").check()
    console.fill(key="a'b")
    if how == "button":
        console.submit()
        expect(console.page.get_by_text("which took 3 more tombstones")).to_be_visible()
    else:
        run_in_shell(console.dialog.locator("code").text_content())
    assert dohle("consume", topic, "--bootstrap-server", node.address, "--from", "1").stdout == "null\n" * 4


def test_traffic_is_plotted_for_the_cluster_and_for_a_topic(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    reader = consumer(node.address, topic)
    reader.assign([TopicPartition(topic, 0, 0)])

    def shows_traffic(*readings: Callable[[], list[str]]) -> bool:
        produce(node.address, topic, [{"value": "x" * 100_000}])
        assert reader.poll(TIMEOUT_S)
        return all(any("iB/s" in text for text in reading()) for reading in readings)

    plots = [console.main.locator("output").nth(side).all_text_contents for side in range(2)]
    console.go("traffic")
    row = console.rows("Busiest topics").filter(has_text=topic)
    eventually(lambda: shows_traffic(*plots, row.all_text_contents))
    row.get_by_role("link").click()
    expect(console.main.get_by_role("heading", name=topic)).to_be_visible()
    eventually(lambda: shows_traffic(*plots))
    reader.close()


def test_a_read_only_console_shows_and_changes_nothing(open_console: OpenConsole, tmp_path: pathlib.Path) -> None:
    node = Node(tmp_path, console_read_only="true")
    try:
        with_console(node)
        create(node.address, "kept")
        produce(node.address, "kept", [{"value": "readable"}])
        console = open_console(node.console)
        console.go("topic", name="kept")
        expect(console.column("Messages", 5)).to_have_text(["readable"])
        console.press("Add partitions")
        expect(console.dialog.get_by_role("button", name="Add")).to_be_disabled()
        how = {"headers": {"X-Dohle-Console": "1"}, "timeout": TIMEOUT_S}
        kept = f"v3/clusters/{requests.get(f'{node.console}/api/cluster', **how).json()['id']}/topics/kept"
        posts = [f"{kept}/records", f"{kept}/configs:alter", "api/change/apply", "api/records/spread"]
        for method, path in [("DELETE", kept), ("PATCH", kept), *(("POST", path) for path in posts)]:
            response = requests.request(method, f"{node.console}/{path}", json={}, **how)
            assert response.status_code == 403 and "console.read.only" in response.text, path
        assert dohle("get-offsets", "--bootstrap-server", node.address, "--topic", "kept").stdout == "kept:0:1\n"
    finally:
        node.kill()
