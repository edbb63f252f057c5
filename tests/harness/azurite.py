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


def account_sas() -> str:
    fields = {"sp": "rwdlc", "ss": "b", "srt": "sco", "st": "", "se": "2100-01-01T00:00:00Z", "sip": "", "spr": "", "sv": "2019-12-12"}
    signed = "\n".join([ACCOUNT, *fields.values(), ""]).encode()
    fields["sig"] = base64.b64encode(hmac.digest(base64.b64decode(KEY), signed, "sha256")).decode()
    return urllib.parse.urlencode({name: value for name, value in fields.items() if value})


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
