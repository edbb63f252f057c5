"""Reads the Raft files in the data directory of a controller or a keeper member."""

import pathlib


def has_purged(directory: pathlib.Path) -> bool:
    """Whether the log has lost its start, so that an empty member can only catch up from a snapshot."""
    (state,) = directory.glob("*/quorum-state")
    return "purged=" in state.read_text()


def snapshots(directory: pathlib.Path) -> list[pathlib.Path]:
    return sorted(directory.glob("*/[0-9]*-[0-9]*.checkpoint"))
