"""The previous release refuses the files of this version, and its journal. The attempt loses nothing."""

import pathlib

import pytest

from harness.cluster_view import values
from harness.journal import SMALL_JOURNAL_BYTES, JournaledTopic
from harness.node import Node


@pytest.mark.parametrize("end", ["clean stop", "crash"])
def test_an_attempted_rollback_loses_no_record(released: str, tmp_path: pathlib.Path, end: str) -> None:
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
        with pytest.raises(AssertionError, match="does not support finalized version 8|written by a newer release"):
            old.start(binary=released)
        assert values(new.start().address, topic.name, 1) == topic.values
    finally:
        old.kill()
        new.kill()
