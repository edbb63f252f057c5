"""A release without a journal refuses a directory that has one, and starts on it after a replay or a clean stop.

A release with a journal replays ours."""

import pathlib

import pytest

from harness.cluster_view import values
from harness.journal import SMALL_JOURNAL_BYTES, JournaledTopic
from harness.node import Node, dohle


@pytest.mark.parametrize(
    "end",
    [
        "clean stop",
        pytest.param("crash, replayed by the tool", marks=pytest.mark.before("0.4.0")),
        pytest.param("crash", marks=pytest.mark.since("0.4.0")),
    ],
)
def test_a_release_starts_only_on_complete_segments(released: str, tmp_path: pathlib.Path, end: str) -> None:
    old = Node(tmp_path, timings={})
    new = Node(tmp_path, old.port, log_journal_bytes=SMALL_JOURNAL_BYTES)
    try:
        assert old.start(binary=released).stop() == 0
        topic = JournaledTopic(new.start().address)
        topic.write_until_journaled(new.data)
        if end == "clean stop":
            assert new.stop() == 0
        else:
            new.kill()
            topic.tear_last_record(new.data)
        if end == "crash, replayed by the tool":
            with pytest.raises(AssertionError, match="version unreplayed-dohle-journal is not supported"):
                old.start(binary=released)
            dohle("storage", "replay-journal", "--data-dir", str(new.data))
        assert values(old.start(binary=released).address, topic.name, 1) == topic.values
    finally:
        old.kill()
        new.kill()
