"""The page of mirrors."""

from collections.abc import Callable

from playwright.sync_api import expect

from harness.console import Console
from harness.mirror import Mirror, create_topic
from harness.node import Node


def test_a_lost_source_shows_as_an_error_and_an_unknown_lag(console: Console, node: Node, make_node: Callable[[], Node]) -> None:
    source = make_node().start()
    create_topic(source.address, "orders")
    Mirror(source.address, node.address, "site").create()
    console.go("mirrors")
    cells = console.rows("Mirrored topics").locator("td")
    expect(cells).to_contain_text(["orders", "site", source.address, "mirroring", "1", "100%", "0"])
    create_topic(source.address, "validated", confluent_value_schema_validation="true")
    expect(console.page.get_by_text("Risk (schemas): Topic validated")).to_be_visible()
    source.kill()
    expect(cells).to_contain_text(["orders", "stalled", "unknown"])
    expect(console.page.get_by_role("alert").filter(has_text="cannot reach").first).to_be_visible()
