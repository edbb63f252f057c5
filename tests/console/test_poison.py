"""Groups that hang on one message. The console and `explain` show the messages around the offset, and blame none of them."""

import contextlib
import json
import pathlib
import re
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, TopicPartition
from playwright.sync_api import expect

from harness import share_consumer
from harness.console import Console, consumer, create, produce
from harness.load import QUIET
from harness.node import Node, dohle
from harness.polling import poll
from harness.program import Program, java

VALUES = ["v0", "v1", "v2", "v3", "v4", "poison", "v6", "v7"]
OFFSET, VALUE = 3, 5


def start_at_zero(node: Node, name: str) -> None:
    reader = consumer(node.address, name)
    reader.commit(offsets=[TopicPartition(name, partition, 0) for partition in range(3)], asynchronous=False)
    reader.close()


@pytest.fixture(scope="module")
def hanging(node: Node, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Groups that are named like their topics. The poison is in partition 1, and healthy messages wait in the other two."""
    names = ["java", "librdkafka", "share", "stopped"]
    create(node.address, *names, partitions=3)
    for name in names:
        produce(node.address, name, [{"value": value, "partition": 1} for value in VALUES])
        if name != "share":
            start_at_zero(node, name)
    share_consumer.configure_group(node.address, "share")
    source = pathlib.Path(__file__).with_name("HangingConsumer.java")
    with contextlib.ExitStack() as stack:
        program = Program(tmp_path_factory.mktemp("java"), java(source, node.address, "java")).start()
        stack.callback(program.kill)
        reader = stack.enter_context(contextlib.closing(Consumer({"bootstrap.servers": node.address, "group.id": "librdkafka", **QUIET})))
        reader.subscribe(["librdkafka"])
        poll(
            "librdkafka gets the poison", lambda: (message := reader.poll(0.2)) is not None and message.value() == b"poison", 120, pause_s=0
        )
        share_consumer.receive(stack.enter_context(contextlib.closing(share_consumer.join(node.address, "share"))))
        poll("Java gets the poison", lambda: program.runs and "hanging" in program.said(), 120)
        for name in names:
            produce(node.address, name, [{"value": "healthy", "partition": partition} for partition in (0, 2)])
        yield


@pytest.mark.usefixtures("hanging")
@pytest.mark.parametrize(
    ("name", "offset", "why"), [("java", 0, "whole poll"), ("librdkafka", 6, "just before"), ("share", 0, "whole batch")]
)
def test_the_poison_is_among_the_messages_of_the_suspected_partition(
    console: Console, node: Node, name: str, offset: int, why: str
) -> None:
    def advice() -> list[dict[str, str]]:
        explained = dohle("explain", "group", name, "--bootstrap-server", node.address, "--format", "json", check=False).stdout
        return [
            step
            for finding in json.loads(explained)["findings"]
            for step in finding["steps"]
            if "dohle consume " in (step["command"] or "")
        ]

    # librdkafka commits up to five seconds after it has hung, so the other partitions may be found a little earlier.
    step = poll(
        "explain leads with the partition", lambda: [it for it in advice()[:1] if "--partition 1" in it["command"]], 120, pause_s=2
    )[0]
    assert why in step["text"]
    assert '"poison"' in dohle(*step["command"].split()[1:]).stdout

    console.go("groups")
    expect(console.rows("Groups").filter(has_text=name)).to_contain_text("Stuck")
    expect(console.rows("Groups").filter(has_text="stopped")).not_to_contain_text("Stuck")
    console.go("group", name=name)
    expect(console.main.locator(".verdict li")).to_have_text([re.compile(f"offset {offset} of {name}-1")])
    console.press("Show the messages")
    expect(console.dialog).to_contain_text(re.compile(f"Any of these may have stopped the group.*{why}"))
    expect(console.column("Messages", VALUE)).to_have_text(VALUES[max(0, offset - 3) :])
    expect(console.rows("Messages").filter(has_text="next").locator("td").nth(OFFSET - 1)).to_have_text(str(offset))
    console.dialog.get_by_role("button", name="Open offset 5 of partition 1").click()
    if offset > 5:
        expect(console.dialog.last).to_contain_text("The group's offset is past this message")
    expect(console.dialog.last.get_by_role("button", name="Skip this message")).to_have_count(int(offset <= 5))


def test_a_group_without_an_offset_has_messages_and_one_below_the_start_a_loss(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    produce(node.address, topic, [{"value": f"v{n}"} for n in range(30)])
    with contextlib.closing(consumer(node.address, topic)) as reader:
        reader.subscribe([topic])
        poll("the member has the partition", lambda: reader.poll(0.05) or reader.assignment(), 60)
        console.go("group", name=topic)
        console.press(f"Messages of {topic} 0")
        expect(console.dialog).to_contain_text("has committed nothing here")
        expect(console.rows("Messages")).to_have_count(12)
        console.dialog.get_by_role("button", name="Later messages").click()
        expect(console.column("Messages", VALUE)).to_have_text([f"v{n}" for n in range(24)])
        console.page.keyboard.press("Escape")
        reader.commit(offsets=[TopicPartition(topic, 0, 3)], asynchronous=False)
    plan = json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": 10}]})
    dohle("delete-records", "--bootstrap-server", node.address, "--offset-json-file", "/dev/stdin", stdin=plan)
    expect(console.main.get_by_role("alert")).to_contain_text(f"The group has lost 7 offsets of {topic} 0")
    expect(console.main.locator(".verdict")).to_have_count(0)
