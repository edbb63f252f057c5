"""What the generators produce, and the known differences from Flume."""

import dataclasses
import enum
import random
from typing import NamedTuple

# The zone of both collectors. It is not UTC, so that a time in the wrong zone shows.
ZONE = "Asia/Seoul"
# Stands for a timestamp that the collector took from its clock.
NOW = "now"


class Event(NamedTuple):
    headers: dict[str, str]
    body: bytes


class Reason(enum.Enum):
    """Why the agent differs on purpose. docs/operating/agent/differences.md tells users the same."""

    INVALID_BYTES = "Flume replaces or drops what is not UTF-8; the agent keeps the bytes"
    LONG_LINE = "Flume cuts or drops a long line; the agent keeps it whole"
    CARRIAGE_RETURN = "Flume's sources disagree about a carriage return; the agent removes it only before a line feed"
    UNTERMINATED = "Flume drops a last line without a line feed"
    DATAGRAM_LINES = "Flume drops all but the first line of a datagram"
    EXEC_CHARSET = "Flume's exec source leaves a body in its charset; the agent converts it to UTF-8, like the other sources"
    SYSLOG_UNPARSED = "Flume does not parse this form of syslog, or takes the wrong word for the host"
    SYSLOG_DEFAULTS = "Flume sets no host or timestamp if a message has none; the agent uses the sender and the arrival"
    SYSLOG_FRACTION = "Flume ignores the offset of a time with a fraction, and reads .5 as 5 ms"
    SYSLOG_MULTIPORT_TIME = "Flume's multiport source assumes UTC, and puts old messages into the years around 2000"
    SYSLOG_YEAR = "Flume takes a year after the time for the host; the agent does so only if that year is in the future"
    SYSLOG_NIL = "Flume takes a nil value for a host name, or writes it into the body as null"
    SYSLOG_MARK = "Flume keeps the byte order mark of RFC 5424 in the body"
    SYSLOG_STALE = "Flume gives an invalid message the priority of the one before it"
    HTTP_CHARSET = "Flume reads a request without a charset as ISO-8859-1, keeps UTF-16 in bodies, and refuses other charsets"
    HTTP_REFUSED = "Flume refuses the whole request for a defect that leaves no doubt about its events"
    HTTP_FOREIGN = "Flume makes an empty event of an object without headers and body; the agent keeps the object as the body"
    UNMATCHED_GROUP = "Flume sets a header to null if its group matches nothing; the agent leaves it as it is"
    YEARLESS = "Flume puts a date without a year into 2000; the agent takes the latest year in which it is at most a month ahead"
    BAD_TIME = "Flume fails the whole batch for an event whose time is missing or unreadable"


@dataclasses.dataclass
class Case:
    data: bytes
    # Of an Avro event or an HTTP request.
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    # With a reason to differ from Flume, the agent must deliver `meant`: the events that the generator has encoded in `data`.
    reasons: list[Reason] = dataclasses.field(default_factory=list)
    meant: list[Event] | None = None
    # Its time has no year, so the header depends on the day of the run.
    is_yearless: bool = False


@dataclasses.dataclass
class Pipeline:
    """A source with its interceptors, and its input."""

    source: dict[str, str]
    cases: list[Case]
    # The keys of an hdfs sink. With them, a case's result is the directory of its event.
    path: dict[str, str] | None = None


WORDS = ["GET", "/cart?id=7", "200", "error", "user=anna", "password=s3cret", "4111-1111-1111-1111", "[main]", "a,b;c", "10.0.0.9", "ERROR"]
ODD_WORDS = ["grüße", "日志", "😀", "\t", '"', "'", "C:\\temp", "$1", "100%", "\x1b[31m", "\x7f", "\xa0", "  ", "{}", "<b>", "İ", "e\u0301"]
INVALID_WORDS = [b"caf\xe9", b"\xff\xfe", "日志".encode()[:-1], "😀".encode()[:2], b"password=\xe4rger"]


def text(choices: random.Random) -> str:
    """A line of a log, which is neither empty nor has control characters at its ends."""
    words = [choices.choice(ODD_WORDS if choices.random() < 0.3 else WORDS) for _ in range(choices.randrange(5))]
    return " ".join([choices.choice(WORDS), *words, choices.choice(WORDS)])


def invalid_text(choices: random.Random) -> bytes:
    """A line with bytes that are not UTF-8."""
    return b" ".join([text(choices).encode(), choices.choice(INVALID_WORDS), choices.choice(WORDS).encode()])
