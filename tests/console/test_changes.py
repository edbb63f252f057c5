"""Each change is made by its button, and by the command that its dialog shows: both do the same."""

import random
import re
import subprocess

import pytest
from confluent_kafka import TopicPartition
from playwright.sync_api import expect

from harness.console import FOR_EVER, NOON_MS, consumer, create, produce
from harness.load import eventually
from harness.node import dohle

both_ways = pytest.mark.parametrize("how", ["button", "command"])


@both_ways
def test_a_topic_is_created_changed_and_deleted(console, node, how):
    # Its name looks like a flag, and as a pattern it matches its neighbour.
    name, neighbour = f"-{how}.t", f"-{how}-t"
    create(node.address, neighbour)
    console.go("topics")
    console.change(how, "Create topic", name=name, partitions=2, configs="retention.ms=86400000\ncleanup.policy=compact,delete")
    console.go("topic", name=name, tab="configs")
    expect(console.figure("Partitions")).to_have_text("2")

    def entry(key):
        return console.rows("Configuration").filter(has=console.page.get_by_role("cell", name=key, exact=True))

    expect(entry("retention.ms")).to_contain_text("86400000 1 day")
    console.change(how, "Change cleanup.policy", value="delete,compact")
    expect(entry("cleanup.policy")).to_contain_text("delete,compact")
    console.change(how, "Reset retention.ms")
    expect(entry("retention.ms")).to_contain_text("604800000 7 days")
    console.change(how, "Add partitions", total=3)
    expect(console.figure("Partitions")).to_have_text("3")
    console.page.get_by_role("link", name="Messages").click()
    key, value = "a:b it's", '$(echo no) `x` "y" \\n: %s'
    console.change(how, "Produce", key=key, value=value)
    expect(console.rows("Messages").locator(".data")).to_have_text([key, value])
    console.change(how, "Delete", confirm=name)
    console.go("topics", filter=f"-{how}")
    expect(console.column("Topics", 1)).to_have_text([neighbour])
    expect(console.column("Topics", 3)).to_have_text(["1"])


@both_ways
def test_the_offsets_of_a_group_are_reset_and_the_group_is_deleted(console, node, topic, how):
    group = f"../<b>{how}</b> & it's $HOME?#ü"
    create(node.address, topic, config=FOR_EVER)
    produce(node.address, topic, [{"value": "v", "timestamp": NOON_MS + 1000 * n} for n in range(10)])
    reader = consumer(node.address, group)
    reader.commit(offsets=[TopicPartition(topic, 0, 4)], asynchronous=False)
    reader.close()
    console.go("topic", name=topic, tab="groups")
    console.page.get_by_role("link", name=group).click()
    expect(console.figure("Total lag")).to_have_text("6")
    for target, lag in [({"to": "earliest"}, 10), ({"to": "time", "when": "2024-02-29T12:00:07"}, 3), ({"to": "latest"}, 0)]:
        console.change(how, "Reset offsets", **target)
        expect(console.figure("Total lag")).to_have_text(str(lag))
    console.change(how, "Delete")
    eventually(lambda: group not in dohle("consumer-groups", "--bootstrap-server", node.address, "--list").stdout)


@both_ways
def test_a_key_of_a_broker_is_set_and_reset(console, how):
    console.go("node", name=1, filter="log.cleaner.backoff.ms")
    console.change(how, "Change log.cleaner.backoff.ms", value=16000)
    expect(console.rows("Configuration")).to_contain_text("16000 16 seconds")
    console.change(how, "Reset log.cleaner.backoff.ms")
    expect(console.column("Configuration", 3)).to_have_text("default")


def test_a_change_that_deletes_records_is_confirmed_first(console, node, topic):
    create(node.address, topic, config=FOR_EVER)
    produce(node.address, topic, [{"value": "old", "timestamp": NOON_MS}, {"value": "new"}])
    console.go("topic", name=topic, tab="configs", filter="retention.ms")
    console.press("Reset retention.ms")
    expect(console.dialog).to_contain_text(re.compile("This deletes up to 1 of 2 records.*stays readable until.*gone by"))
    expect(console.dialog.get_by_role("button", name="Reset", exact=True)).to_be_disabled()
    assert "retention.ms=-1" in dohle("configs", "--bootstrap-server", node.address, "--describe", "--topic", topic).stdout
    console.dialog.get_by_role("checkbox").check()
    console.submit()
    expect(console.dialog).to_have_count(0)
    assert "retention.ms=-1" not in dohle("configs", "--bootstrap-server", node.address, "--describe", "--topic", topic).stdout


def test_a_secret_is_not_set_to_nothing(console):
    key = "ssl.key.password"
    console.go("node", name=1, filter=key)
    console.press(f"Change {key}")
    for value, refused in [("", 1), (" ", 1), ("a secret", 0)]:
        console.fill(value=value)
        expect(console.dialog.locator("input:invalid")).to_have_count(refused)


def test_a_refusal_stays_in_the_dialog_and_a_deletion_needs_the_name(console, node, topic):
    create(node.address, topic)
    console.go("topic", name=topic, tab="configs")
    console.press("Change retention.ms")
    console.fill(value="soon")
    console.submit()
    expect(console.dialog.get_by_role("alert")).to_contain_text("soon")
    console.page.keyboard.press("Escape")
    console.press("Delete")
    console.fill(confirm=topic[:-1])
    expect(console.dialog.get_by_role("button", name="Delete")).to_be_disabled()
    console.go("topic", name="no-such-topic")
    expect(console.page.get_by_role("alert")).to_have_text("There is no such topic.")


def test_a_shell_reads_every_quoted_word_as_it_was(console):
    chance = random.Random(1)
    words = ["".join(chance.choices("a1 '\"\\$`!*?~#&;|<>(){}[]=-%\n\t\x1b\u202eü😀", k=chance.randrange(8))) for _ in range(500)]
    console.go()
    quoted = console.page.evaluate("async words => words.map((await import('./console.js')).$command.quote)", words)
    assert all(word.isprintable() for word in quoted)
    printed = subprocess.run(["bash", "-c", "printf '%s\\0' " + " ".join(quoted)], capture_output=True, check=True).stdout
    assert printed.decode().split("\0")[:-1] == words
