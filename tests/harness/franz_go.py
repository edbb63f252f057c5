"""Programs with the client franz-go, in the version of tests/clients/go/go.mod. Each is built when it is first asked for."""

import functools
import re
import shutil
import subprocess

from harness.node import ROOT

NEEDS = "franz-go needs Go 1.21 or later, which fetches the compiler that go.mod names"


def _minor_version():
    said = subprocess.run(["go", "version"], capture_output=True, text=True, check=False).stdout if shutil.which("go") else ""
    found = re.search(r"go1\.(\d+)", said)
    return int(found[1]) if found else 0


CAN_BE_BUILT = _minor_version() >= 21


@functools.cache
def _built(name, package, *verb):
    path = ROOT / "target/clients-go" / name
    subprocess.run(["go", *verb, "-buildvcs=false", "-o", path, package], cwd=ROOT / "tests/clients/go", check=True)
    return path


def exchange():
    """tests/clients/go/main.go."""
    return _built("exchange", ".", "build")


def own_tests():
    """The tests that come with the client."""
    return _built("kgo.test", "github.com/twmb/franz-go/pkg/kgo", "test", "-c", "-vet=off")
