"""The script that the workflows run on macOS and on each release binary."""

import subprocess
import sys

import smoke

from harness.node import BINARY


def test_the_smoke_test_passes_without_any_library() -> None:
    printed = subprocess.check_output([sys.executable, "-I", "-S", smoke.__file__, BINARY], text=True)
    assert printed.count(": passed") == 5
