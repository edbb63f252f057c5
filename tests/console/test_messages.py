"""Finding messages, following a topic, and what becomes of bytes that are no plain text."""

import json
import pathlib
import re
from collections.abc import Callable

from confluent_kafka import Producer
from playwright.sync_api import Route, expect

from harness.console import FOR_EVER, NOON_MS, Console, create, produce
from harness.load import QUIET
from harness.node import Node

KEY, VALUE = 4, 5
MARKUP = '<img src=x onerror="document.title=1"><b>bold</b>'


def test_messages_are_found_by_key_text_offset_and_time(console, node, topic):
    create(node.address, topic, partitions=3, config=FOR_EVER)
    messages = [{"key": f"k{n}", "value": f"v{n}", "partition": n % 3, "timestamp": NOON_MS + 1000 * n} for n in range(3000)]
    messages[7]["headers"] = {"trace": "needle"}
    produce(node.address, topic, messages)
    values = console.column("Messages", VALUE)

    def search(expected, **fields):
        console.fill(**fields)
        console.press("Search")
        expect(values).to_have_text([f"v{n}" for n in expected])

    console.go("topic", name=topic)
    expect(values).to_have_text([f"v{n}" for n in range(2999, 2949, -1)])
    console.press("Load more")
    expect(values).to_have_text([f"v{n}" for n in range(2999, 2899, -1)])
    search([1], key="k1")
    expect(console.main).to_contain_text("1 message in 3,000 of 3,000 offsets")
    search([2], key="0x6B32")
    search([7], key="", text="needle")
    search(range(50), text="", **{"from": "oldest"})
    search(range(2990, 3000), **{"from": "time"}, time="2024-02-29T12:49:50")
    search([2995, 2998], **{"from": "offset"}, offset=998, partition=1)
    console.page.reload()
    expect(values).to_have_text(["v2995", "v2998"])
    console.fill(partition=3)
    console.press("Search")
    expect(console.page.get_by_role("alert")).to_have_text("Partition not found.")


def test_the_tail_shows_what_comes_and_says_what_it_passes_over(console, node, topic):
    create(node.address, topic, partitions=2)
    produce(node.address, topic, [{"value": "old"}])
    console.go("topic", name=topic)
    console.press("Live tail")
    expect(console.main).to_contain_text("Waiting for new messages")
    values = console.column("Messages", VALUE)
    produce(node.address, topic, [{"value": "first", "partition": 0}])
    expect(values).to_have_text(["first"])
    produce(node.address, topic, [{"value": "second", "partition": 1}])
    expect(values).to_have_text(["second", "first"])
    produce(node.address, topic, [{"value": f"flood {n}", "partition": 0} for n in range(5000)])
    expect(values.first).to_have_text("flood 4999")
    expect(console.main).to_contain_text("came too fast to be shown")
    console.press("Live tail")
    expect(console.main).to_contain_text("The tail is stopped")


def downloaded(console: Console) -> list[str]:
    with console.page.expect_download() as started:
        console.press("Download JSON lines")
    return [json.loads(line)["value"] for line in started.value.path().read_text().splitlines()]


def test_headers_are_shown_whole_up_to_a_limit(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    trace = "at line\n" * 512
    produce(node.address, topic, [{"value": "v", "headers": [("trace", trace), *[("large", "x" * 100_000)] * 5]}])
    console.go("topic", name=topic)
    console.press("Open offset 0 of partition 0")
    expect(console.rows("Headers")).to_have_count(4)
    assert console.column("Headers", 2).first.inner_text() == trace
    expect(console.dialog).to_contain_text("and 2 more")


def test_uncommitted_messages_are_left_out_or_marked(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": topic, **QUIET})
    producer.init_transactions()
    for value, end in [("kept", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", lambda: None)]:
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush()
        end()
    console.go("topic", name=topic)
    expect(console.column("Messages", VALUE)).to_have_text(["kept"])
    expect(console.main).to_contain_text("An open transaction holds back the newest messages of partition 0")
    expect(console.main.get_by_role("button", name="Load more")).to_have_count(0)
    assert downloaded(console) == ["kept"]
    console.page.get_by_label("Include uncommitted").check()
    console.press("Search")
    expect(console.column("Messages", VALUE)).to_have_text(["open", "aborted", "kept"])
    expect(console.column("Messages", 6)).to_have_text([re.compile("^Not committed")] * 2 + ["Text"])
    producer.abort_transaction()


def test_the_newest_matches_are_in_time_order_and_null_matches_no_date(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic, partitions=2, config=FOR_EVER)
    shipped, unshipped = ('{"id": %d, "shipped_at": "2027-01-05"}', '{"id": 0, "shipped_at": null}')
    messages = [{"value": shipped % n, "partition": n % 2, "timestamp": NOON_MS + n} for n in (1, 2)]
    produce(node.address, topic, messages + [{"value": unshipped, "partition": 0, "timestamp": NOON_MS + 3}] * 600)
    console.go("topic", name=topic, fields="shipped_at >= 2027-01-01")
    values = console.column("Messages", VALUE)
    expect(values).to_have_text([shipped % 2, shipped % 1])
    for query in [{"text": '"id":1'}, {"fields": "$.id = 1"}]:
        console.go("topic", name=topic, **query)
        expect(values).to_have_text([shipped % 1])
    for query, hint in [
        ({"fields": "shipped = 1"}, "No value that was searched is JSON with the field `shipped`"),
        ({"fields": "id = 1 and shipped_at ~ 05"}, "join conditions by &&"),
        ({"text": "2027-01-05 "}, "The text begins or ends with a space"),
    ]:
        console.go("topic", name=topic, **query)
        expect(console.main).to_contain_text(hint)


def test_an_address_shows_the_same_messages_in_any_zone(open_console: Callable[..., Console], node: Node, topic: str) -> None:
    create(node.address, topic, config=FOR_EVER)
    produce(node.address, topic, [{"value": f"v{hour}", "timestamp": NOON_MS + hour * 3_600_000} for hour in range(5)])
    berlin, seoul = (open_console(node.console, timezone_id=zone) for zone in ("Europe/Berlin", "Asia/Seoul"))
    berlin.go("topic", name=topic)
    berlin.fill(**{"from": "time"}, time="2024-02-29T14:00", until="2024-02-29T16:00")
    expect(berlin.page.get_by_label("Time (Europe/Berlin, +01:00)")).to_be_visible()
    berlin.press("Search")
    expect(berlin.column("Messages", VALUE)).to_have_text(["v1", "v2"])
    assert downloaded(berlin) == ["v1", "v2"]
    for tab in ("Partitions", "Messages"):
        berlin.main.get_by_role("link", name=tab, exact=True).click()
    expect(berlin.column("Messages", 1)).to_have_text(["2024-02-29 14:00:00.000 +01:00", "2024-02-29 15:00:00.000 +01:00"])
    berlin.press("Open offset 2 of partition 0")
    seoul.page.goto(berlin.page.url)
    expect(seoul.column("Messages", VALUE)).to_have_text(["v1", "v2"])
    expect(seoul.page.get_by_label("Time (Asia/Seoul, +09:00)")).to_have_value("2024-02-29T22:00")
    expect(seoul.dialog).to_contain_text(re.compile(r"offset 2.*23:00:00.000 \+09:00.*v2"))


def test_all_loaded_rows_stay_and_a_failed_download_is_tried_again(console: Console, node: Node, topic: str) -> None:
    create(node.address, topic)
    values = [f"v{n}" for n in range(1010)]
    produce(node.address, topic, [{"value": value} for value in values])
    console.go("topic", name=topic, **{"from": "oldest"})
    expect(console.main).to_contain_text("50 messages")
    failures = [503, 403]

    def fail(route: Route) -> None:
        route.fulfill(status=failures.pop(), json={"message": "Not now."}) if failures else route.continue_()

    console.page.route(re.compile("/api/download"), fail)
    console.press("Download JSON lines")
    expect(console.main.get_by_role("alert")).to_have_text("Not now.")
    assert downloaded(console) == values
    for _ in range(20):
        console.main.locator("button:text-is('Load more')").click()
    expect(console.column("Messages", VALUE)).to_have_text(values)


def test_durations_and_sizes_are_exact_or_marked(console: Console) -> None:
    console.go("topics")

    def formatted(function: str, numbers: list[int]) -> list[str]:
        return console.page.evaluate(f"async (all) => all.map((await import('./console.js')).$format.{function})", numbers)

    spans = {129_600_000: "36 hours", 5_400_000: "90 minutes", 86_400: "86.4 seconds", 60_000: "1 minute", 7: "7 ms", 0: "0 ms"}
    spans |= {604_800_000: "7 days", 84_001: "about 1.4 minutes", 86_400_001: "about 1 day"}
    assert formatted("duration", list(spans)) == list(spans.values())
    assert formatted("size", [1023, 1536, 2**30, 1_000_000]) == ["1023 B", "1.5 KiB", "1 GiB", "≈976.6 KiB"]


def test_the_produce_form_on_a_phone_keeps_what_is_typed(open_console: Callable[..., Console], node: Node, topic: str) -> None:
    create(node.address, topic)
    console = open_console(node.console, viewport={"width": 360, "height": 740})
    console.go("topic", name=topic)
    console.press("Produce")
    assert console.dialog.evaluate("dialog => dialog.scrollWidth <= dialog.clientWidth")
    console.fill(value="typed", headers="url: http://a?b=c\nce:type=order\nalone")
    console.page.keyboard.press("Escape")
    console.submit()
    console.press("Open offset 0 of partition 0")
    expect(console.rows("Headers").locator("td")).to_have_text(["url", "http://a?b=c", "ce:type", "order", "alone", "null"])


def test_markup_stays_text_and_binary_and_huge_values_are_shown(console, node, topic):
    create(node.address, topic)
    huge = "ä".encode() * 450_000
    messages = [
        {"key": MARKUP, "value": MARKUP, "headers": [(MARKUP, MARKUP), ("none", None)]},
        {"key": b"\x00\xff", "value": bytes(range(256))},
        {"key": "", "value": b"x" + huge},
        {"value": '{"id":12345678901234567890,"tags":["a\\"}",{}]}'},
        {"key": "abc\u202edef\u2060\U000e0041", "value": None},
    ]
    produce(node.address, topic, messages)
    console.go("topic", name=topic, **{"from": "oldest"})
    expect(console.column("Messages", KEY)).to_have_text([MARKUP, "0x00ff", "empty", "null", "abc\\u202edef\\u2060\\udb40\\udc41"])
    value = console.dialog.get_by_label("Value", exact=True)

    def open_offset(offset):
        console.page.keyboard.press("Escape")
        console.press(f"Open offset {offset} of partition 0")

    open_offset(0)
    expect(console.rows("Headers").locator("td")).to_have_text([MARKUP, MARKUP, "none", "null"])
    expect(console.page.locator("main img, main b, dialog img, dialog b")).to_have_count(0)
    open_offset(1)
    expect(value).to_contain_text("00000040  40 41 42 43 44 45 46 47 48 49 4a 4b 4c 4d 4e 4f  @ABCDEFGHIJKLMNO")
    open_offset(2)
    expect(console.dialog).to_contain_text("The first 256 KiB are shown")
    assert value.text_content() == "x" + "ä" * (128 * 1024 - 1)
    with console.page.expect_download() as download:
        console.dialog.get_by_role("button", name="Download the value").click()
    assert pathlib.Path(download.value.path()).read_bytes() == b"x" + huge
    open_offset(3)
    assert value.text_content() == '{\n  "id": 12345678901234567890,\n  "tags": [\n    "a\\"}",\n    {}\n  ]\n}'


def test_text_is_found_in_json_with_escapes(console, node, topic):
    create(node.address, topic)
    produce(node.address, topic, [{"value": value} for value in ['{"n":"김😀"}', r'{"n":"\uae40\ud83d\ude00"}', '{"n":"other"}']])
    console.go("topic", name=topic, text="김😀")
    expect(console.rows("Messages")).to_have_count(2)
    expect(console.column("Messages", VALUE)).to_have_text(['{"n":"김😀"}'] * 2)
    console.press("Open offset 1 of partition 0")
    expect(console.dialog.locator("pre .string")).to_have_text('"김😀"')


def test_copied_text_has_its_hidden_characters(open_console: Callable[..., Console], node: Node, topic: str) -> None:
    create(node.address, topic)
    text = "👩\u200d💻 a\u200db"
    produce(node.address, topic, [{"value": text}])
    console = open_console(node.console, permissions=["clipboard-read"])
    console.go("topic", name=topic, open="0:0")
    expect(console.dialog.locator("pre")).to_have_text("👩\u200d💻 a\\u200db")
    console.dialog.get_by_role("button", name="Copy the value").click()
    assert console.page.evaluate("navigator.clipboard.readText()") == text
