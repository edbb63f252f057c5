"""Sinks send HTTPS requests through the proxy in the environment."""

import pathlib
from collections.abc import Callable

import pytest

from harness.agent import Agent, append_lines, pipeline, tailing
from harness.cloud_mocks import Tunnel
from harness.polling import poll
from harness.ports import free_port

SINKS = [{"type": "http"}, {"type": "s3", "path": "s3://id:secret@logs", "rollCount": "1"}]


@pytest.mark.parametrize("sink", SINKS, ids=["http", "s3"])
def test_a_failing_tunnel_is_named(make_agent: Callable[..., Agent], tmp_path: pathlib.Path, sink: dict[str, str]) -> None:
    append_lines(tmp_path / "app.log", ["one"])
    with Tunnel(free_port()) as tunnel:
        environment = {"https_proxy": tunnel.address.replace("//", "//me:hidden@"), "no_proxy": "127.0.0.1"}
        components = pipeline(tailing(tmp_path / "app.log"), {"type": "memory"}, sink | {"endpoint": "https://sink.test"})
        agent = make_agent(*components, environment=environment).start()
        poll("the log names the proxy", lambda: f"cannot reach sink.test:443 through the proxy {tunnel.address}" in agent.log(), 60)
        assert tunnel.requests[0].path == "sink.test:443" and "hidden" not in agent.log()
