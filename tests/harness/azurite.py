"""Azurite with one account and one container."""

import base64
import contextlib
import hmac
import os
import pathlib
import re
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Iterator

from harness.node import ROOT
from harness.ports import free_port
from harness.tiered import TIMEOUT_S, wait

ACCOUNT, CONTAINER, KEY = "account", "container", "a2V5"
PERMISSIONS, EXPIRY, VERSION = "rwdl", "2100-01-01T00:00:00Z", "2019-12-12"


def _signed(fields: dict[str, str], lines: list[str]) -> str:
    signature = hmac.digest(base64.b64decode(KEY), "\n".join(lines).encode(), "sha256")
    return urllib.parse.urlencode(fields | {"sp": PERMISSIONS, "se": EXPIRY, "sv": VERSION, "sig": base64.b64encode(signature).decode()})


def account_sas() -> str:
    """Azurite does not accept this kind for a container's batch requests, with which brokers delete."""
    return _signed({"ss": "b", "srt": "sco"}, [ACCOUNT, PERMISSIONS, "b", "sco", "", EXPIRY, "", "", VERSION, ""])


def container_sas() -> str:
    return _signed({"sr": "c"}, [PERMISSIONS, "", EXPIRY, f"/blob/{ACCOUNT}/{CONTAINER}", "", "", "", VERSION, "c", *[""] * 6])


def _call(endpoint: str, method: str, query: str = "") -> str:
    request = urllib.request.Request(f"{endpoint}/{CONTAINER}?restype=container&{query}{account_sas()}", method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
        return str(response.read().decode())


def names(endpoint: str) -> list[str]:
    return re.findall("<Name>(.*?)</Name>", _call(endpoint, "GET", "comp=list&"))


@contextlib.contextmanager
def running(folder: pathlib.Path) -> Iterator[str]:
    """Yields its endpoint."""
    script, port = ROOT / "tests/servers/azurite", free_port()
    subprocess.run([script, "fetch"], check=True)
    endpoint = f"http://127.0.0.1:{port}/{ACCOUNT}"
    with subprocess.Popen([script, "run", str(port)], cwd=folder, env=os.environ | {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"}) as process:
        try:
            wait("the container is created", lambda: _call(endpoint, "PUT") == "")
            yield endpoint
        finally:
            process.kill()
