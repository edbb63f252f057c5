"""A sample of output in the manual tolerates what differs between runs, and nothing else."""

from pathlib import Path

import pytest

from harness.manual import Page, Site
from harness.samples import Sample

SHOWN = """\
Dohle 0.4.0 on 10.0.0.1, cluster q1Sh-9_ISia_zwGINzRvyQ, ready in 18 ms at 2026-01-02T03:04:05Z
Partition: 0  Leader: 2  Error: NOT_LEADER_OR_FOLLOWER
...
ID  FREE     STATE
1   3.5 GiB  up

3 brokers ...
"""
PRINTED = SHOWN.replace(" ...", " are registered").replace("...", "omitted")
VARIES = ("Leader: 2", "FREE")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("0.4.0", "0.10.0-dev (abc1234)"),
        ("q1Sh-9_ISia_zwGINzRvyQ", "_" + "A" * 21),
        ("18 ms", "1.5 s"),
        ("2026-01-02T03:04:05Z", "2031-11-12T13:14:15.678Z"),
        ("Leader: 2", "Leader:\t13"),
        ("3.5 GiB", "900 MiB"),
        ("Dohle", "2026-01-02T03:04:05.6Z  WARN Waiting\nDohle"),
        ("are registered", "run"),
        ("omitted\n", ""),
        ("omitted", "two\nlines"),
    ],
)
def test_what_differs_between_runs_is_accepted(old: str, new: str) -> None:
    sample = Sample(SHOWN, VARIES)
    sample.check(PRINTED.replace(old, new))
    assert sample.is_checked


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("Dohle", "a warning\nDohle"),
        ("Dohle", "2026-01-02T03:04:05.6Z ERROR failed\nDohle"),
        ("10.0.0.1", "10.0.1.1"),
        ("q1Sh-9_ISia_zwGINzRvyQ", "null"),
        ("18 ms", "18"),
        ("Partition: 0", "Partition: 1"),
        ("Leader: 2", "Leader: none"),
        ("NOT_LEADER_OR_FOLLOWER", "GROUP_MAX_SIZE_REACHED"),
        ("FREE", "USED"),
        ("3.5 GiB", "-"),
        ("up", "down"),
        ("3 brokers", "2 brokers"),
        ("3 brokers", ""),
        ("3 brokers", "3 brokers\nan error"),
    ],
)
def test_any_other_difference_fails(old: str, new: str) -> None:
    with pytest.raises(AssertionError, match="the manual shows"):
        Sample(SHOWN, VARIES).check(PRINTED.replace(old, new))


@pytest.mark.parametrize(
    ("text", "varies", "reason"),
    [("...\n", [], "nothing"), ("5 ms\n", [], "nothing"), (SHOWN, ["3 GiB"], "every number"), (SHOWN, ["USED"], "neither")],
)
def test_a_sample_that_checks_nothing_or_has_a_stale_mark_is_refused(text: str, varies: list[str], reason: str) -> None:
    with pytest.raises(AssertionError, match=reason):
        Sample(text, varies)


def page_showing(output: str, folder: Path) -> Page:
    commands = "echo /var/lib/dohle >&2\necho two.example:9093"
    (folder / "page.md").write_text(f"```sh\n{commands}\n```\n\nIt prints:\n\n<!-- output -->\n```text\n{output}\n```\n")
    return Page(str(folder / "page.md"))


def test_a_block_counts_as_used_once_its_output_is_checked(tmp_path: Path) -> None:
    page, one = page_showing("/var/lib/dohle\ntwo.example:9093", tmp_path), Site(tmp_path)["one"]
    assert one.run(str(page["echo"])).startswith("localhost:") and page.unused
    one.run(page["echo"])
    assert not page.unused


@pytest.mark.parametrize("address", ["one.example:9093", "two.example:9092"])
def test_the_address_of_another_listener_fails(address: str, tmp_path: Path) -> None:
    with pytest.raises(AssertionError, match=f"differs at `{address}`"):
        Site(tmp_path)["one"].run(page_showing(f"/var/lib/dohle\n{address}", tmp_path)["echo"])
