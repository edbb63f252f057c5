"""The console shows the findings and explanations of `dohle explain`, with a plot of a group's lag."""

import pathlib
import re
import shutil
from collections.abc import Callable

import pytest
import requests
from confluent_kafka import Producer, TopicPartition
from playwright.sync_api import expect

from harness.cluster import DohleCluster
from harness.console import Console, consumer, create, produce
from harness.load import QUIET
from harness.node import Node, dohle
from harness.polling import poll
from harness.ports import free_port


def test_a_groups_lag_is_plotted_and_its_name_stays_text(console: Console, node: Node) -> None:
    name = "<img src=x> & co"
    create(node.address, "plotted")
    produce(node.address, "plotted", [{"value": "record"}] * 10)
    reader = consumer(node.address, name)
    reader.commit(offsets=[TopicPartition("plotted", 0, 3)], asynchronous=False)
    reader.close()
    console.go("group", name=name)
    console.main.get_by_role("link", name="Explain").click()
    expect(console.page.locator("h1")).to_have_text(f"Diagnosis of group {name}")
    plot = console.main.locator("section", has_text="Lag in records")
    expect(plot.locator("output strong")).to_have_text("7")
    produce(node.address, "plotted", [{"value": "record"}] * 40)
    expect(plot.locator("output strong")).to_have_text("47")
    expect(plot.locator("path.line:not(.worked)")).to_have_attribute("d", re.compile(r"M\d+ \d+L"))
    plot.get_by_role("img").press("Home")
    expect(plot.locator("output strong")).to_have_text("7")
    expect(console.main.locator("section", has_text="Lag in seconds").locator("output strong")).to_contain_text("second")
    expect(console.column("The partitions that are furthest behind", 1)).to_have_text(["plotted"])
    expect(console.main.locator("img")).to_have_count(0)


def test_the_advice_leads_to_the_buttons_that_skip_and_abort(console: Console, node: Node, request: pytest.FixtureRequest) -> None:
    create(node.address, "poisoned", "held")
    readers = {topic: consumer(node.address, topic) for topic in ("poisoned", "held")}
    for topic, reader in readers.items():
        request.addfinalizer(reader.close)
        produce(node.address, topic, [{"value": "first"}])
        reader.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
        reader.subscribe([topic])
        reader.commit(reader.poll(60), asynchronous=False)
    produce(node.address, "poisoned", [{"value": "poison"}])
    writer = Producer({"bootstrap.servers": node.address, "transactional.id": "forgotten", "transaction.timeout.ms": 900_000, **QUIET})
    writer.init_transactions(60)
    writer.begin_transaction()
    writer.produce("held", "open")
    writer.flush(60)

    def has_both_findings() -> bool:
        for reader in readers.values():
            reader.poll(0.5)
        report = dohle("status", "--bootstrap-server", node.address, check=False).stdout
        return "stuck at one offset" in report and "force-terminate" in report

    poll("both groups are reported", has_both_findings, 180)
    console.go("diagnosis", type="group", name="poisoned")
    expect(console.main.locator("section h2").first).to_have_text("The last hour")
    expect(console.main.get_by_role("cell", name="127.0.0.1", exact=True).first).to_have_css("white-space", "nowrap")
    console.main.get_by_role("link", name="Show the messages").click()
    console.rows("Messages").filter(has_text="poison").get_by_role("button").click()
    expect(console.dialog.get_by_role("button", name="Skip this message")).to_be_visible()
    console.go("diagnosis", type="group", name="held")
    console.main.get_by_role("link", name="Show the transaction").click()
    console.press("Abort forgotten")
    console.submit()
    expect(console.main.get_by_role("button", name="Abort forgotten")).to_have_count(0)


def test_an_unknown_subject_and_a_bad_one_are_reported(console: Console, node: Node) -> None:
    console.go("diagnosis")
    expect(console.main.get_by_role("status")).to_contain_text("The cluster is well")
    console.fill(type="topic", name="absent")
    console.press("Explain")
    expect(console.main.get_by_role("status")).to_contain_text("Nothing is known about topic absent")
    console.go("diagnosis", type="broker", name="two")
    expect(console.main.get_by_role("alert")).to_contain_text("a broker is named by its id")
    assert requests.get(f"{node.console}/api/explain?type=topic", headers={"X-Dohle-Console": "1"}, timeout=60).status_code == 400


def test_the_overview_leads_to_the_cause_of_rejected_writes(
    open_console: Callable[[str], Console], tmp_path: pathlib.Path, request: pytest.FixtureRequest
) -> None:
    cluster, address = DohleCluster(tmp_path, brokers=1, default_replication_factor=1), f"127.0.0.1:{free_port()}"
    request.addfinalizer(cluster.kill)
    cluster.write_properties(cluster.members[1], log_dirs=f"{cluster.data},{tmp_path / 'second'}", console_listener=address)
    cluster.start().create("t", 2, replicas=1, segment_bytes=1 << 20)
    (folder,) = tmp_path.glob("second/t-*")
    shutil.rmtree(folder)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "message.timeout.ms": 1000, **QUIET})

    def is_rejected() -> bool:
        producer.produce("t", b"x" * 500_000, partition=int(folder.name[-1]))
        producer.flush(60)
        return "FAIL" in dohle("status", "--bootstrap-server", cluster.bootstrap, check=False).stdout

    cluster.wait("the directory goes offline at a roll", is_rejected)
    console = open_console(f"http://{address}")
    console.go()
    verdict = console.page.locator(".verdict")
    expect(verdict).to_contain_text(f"Partitions whose leader rejects writes: 1. {folder.name}")
    expect(verdict).not_to_contain_text("Writes succeed")
    verdict.locator("li", has_text="leader rejects writes").get_by_role("link", name="Explain").click()
    expect(console.page.locator("h1")).to_have_text("Diagnosis of broker 1")
    expect(verdict.first).to_contain_text("Log directories that are offline")
    expect(verdict.nth(1)).to_contain_text("a likely consequence")
    expect(console.main.locator(".timeline")).to_contain_text("went offline")
    expect(console.main).not_to_contain_text("is lost")
    verdict.get_by_role("link", name="topic t").click()
    expect(console.column("The partitions", 5)).to_have_text(["FAIL: the log directory is offline", "succeed"])
