"""An agent with an HTTP source, for tests that are about its sink."""

from collections.abc import Callable, Mapping

import requests

from harness.agent import Agent, pipeline
from harness.polling import poll
from harness.ports import free_port

WAIT_S = 180

# Makes the header `id` the whole row key. An empty value would be ignored, but not an empty variable.
KEY_FROM_HEADER = {"idHeader": "id", "serializer.rowPrefix": "${env:EMPTY}"}

# A body, or an event as the HTTP source takes it.
Event = str | dict[str, object]


def keyed(key: str, body: str, **headers: str) -> Event:
    """An event for a sink with KEY_FROM_HEADER."""
    return {"headers": {"id": key, **headers}, "body": body}


class SinkDriver:
    def __init__(self, make_agent: Callable[..., Agent], sink: Mapping[str, object], **options: object) -> None:
        self.port, self.posted = free_port(), 0
        source = {"type": "http", "bind": "127.0.0.1", "port": self.port}
        channel = {"type": "memory", "capacity": 1_000_000, "transactionCapacity": 10_000}
        self.agent = make_agent(*pipeline(source, channel, sink), name=f"agent-{self.port}", **options)
        self.agent.environment["EMPTY"] = ""
        self.agent.start().connect(self.port).close()

    def post(self, *events: Event) -> None:
        batch = [{"body": event} if isinstance(event, str) else event for event in events]
        requests.post(f"http://127.0.0.1:{self.port}", json=batch, timeout=WAIT_S).raise_for_status()
        self.posted += len(events)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        poll(what, condition, WAIT_S, explain=self.agent.log)

    def pending(self) -> int:
        return self.posted - self.agent.counted("CHANNEL.c1", "EventTakeSuccessCount")

    def drain(self) -> None:
        self.wait("the channel is empty", lambda: self.pending() == 0)

    def deliver(self, *events: Event) -> None:
        self.post(*events)
        self.drain()

    def expect_held_back(self, words: str, *events: Event) -> None:
        """Posts the events, and waits until the sink fails with `words` in the log."""
        offset = self.agent.log_path.stat().st_size
        self.post(*events)
        self.wait(f"the log says {words!r}", lambda: words.encode() in self.agent.log_path.read_bytes()[offset:])
        assert self.pending() > 0 and self.agent.dead_letters() == []


Drive = Callable[..., SinkDriver]
