"""Finding messages, following a topic, and what becomes of bytes that are no plain text."""

import pathlib

from confluent_kafka import Producer
from playwright.sync_api import expect

from harness.console import FOR_EVER, NOON_MS, create, produce
from harness.load import QUIET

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


def test_large_headers_are_counted_but_not_all_shown(console, node, topic):
    create(node.address, topic)
    produce(node.address, topic, [{"value": "v", "headers": [(f"{n:024}", "x" * 1000) for n in range(100)]}])
    console.go("topic", name=topic)
    console.press("Open offset 0 of partition 0")
    expect(console.rows("Headers")).to_have_count(8)
    expect(console.dialog).to_contain_text("and 92 more")


def test_aborted_messages_can_be_left_out(console, node, topic):
    create(node.address, topic)
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": topic, **QUIET})
    producer.init_transactions()
    for value, end in [("kept", producer.commit_transaction), ("aborted", producer.abort_transaction)]:
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush()
        end()
    console.go("topic", name=topic)
    expect(console.column("Messages", VALUE)).to_have_text(["aborted", "kept"])
    console.page.get_by_label("Committed only").check()
    console.press("Search")
    expect(console.column("Messages", VALUE)).to_have_text(["kept"])
    expect(console.main.get_by_role("button", name="Load more")).to_have_count(0)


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
