"""Settings of interceptors and of paths with escape sequences, and events for them."""

import calendar
import datetime
import random
import zoneinfo
from collections.abc import Iterator

from .cases import ZONE, Case, Event, Pipeline, Reason, invalid_text, text

SETTINGS = [
    {"type": "timestamp"},
    {"type": "timestamp", "preserveExisting": "true"},
    {"type": "static", "key": "app", "value": "shop 1"},
    {"type": "static", "key": "app", "value": "shop", "preserveExisting": "false"},
    {"type": "remove_header", "withName": "app", "fromList": "a.b , timestamp"},
    {"type": "remove_header", "matching": "[aA].*"},
    *({"type": "regex_filter", "regex": regex} for regex in (r"(?i)error$", r"^\S+ \S+$", r"[^\x00-\x7f]")),
    {"type": "regex_filter", "regex": r"\d{3}\s", "excludeEvents": "true"},
    *(
        {"type": "regex_extractor", "regex": regex, "serializers": "a b", "serializers.a.name": "app", "serializers.b.name": "second"}
        for regex in (r"^(\S+)\s+(.*)$", r"(\w+)=(\S*)", r"(error)|(GET)", r"(?s)(.{3})(.{2})$")
    ),
    *(
        {"type": "search_replace", "searchPattern": regex, "replaceString": replacement}
        for regex, replacement in [
            (r"password=\S+", "password=***"),
            ("^", "shop:"),
            ("$", ";"),
            (r"(\d{4})-[\d-]+", r"$1\$"),
            (r"\s+", ""),
            (r"^(\S+) (.*)$", "$2|$1"),
        ]
    ),
]

# Patterns of Joda-Time, and the formats of strftime that write them.
TIME_PATTERNS = {
    "yyyy-MM-dd HH:mm:ss": "%Y-%m-%d %H:%M:%S",
    "dd/MMM/yyyy:HH:mm:ss Z": "%d/%b/%Y:%H:%M:%S %z",
    "yyyy-MM-dd'T'HH:mm:ss.SSSSSSZZ": "%Y-%m-%dT%H:%M:%S.%f%z",
    "EEE MMM dd HH:mm:ss z yyyy": "%a %b %d %H:%M:%S %Z %Y",
    "yyyy-MM-dd HH:mm ZZZ": "%Y-%m-%d %H:%M {zone}",
    "MMM d HH:mm:ss": "%b %-d %H:%M:%S",
    "yyMMddHHmmss": "%y%m%d%H%M%S",
    "yyyy.DDD h 'o''clock' a": "%Y.%j %-I o'clock %p",
    "EEEE, MMMM d, yyyy": "%A, %B %-d, %Y",
}
PATH_ZONES = ["UTC", "Europe/Berlin", "America/St_Johns", "Asia/Kathmandu", "Australia/Lord_Howe", "GMT+8"]
# Instants at which clocks change in one of those zones, a new year and a leap day.
EDGES_S = [1743296400, 1761440400, 1741498200, 1762057800, 1743865200, 1759591800, 1767225600, 1709164800]


def interceptor(settings: dict[str, str]) -> dict[str, str]:
    return {"type": "avro", "interceptors": "i1", **{f"interceptors.i1.{key}": value for key, value in settings.items()}}


def event(choices: random.Random, settings: dict[str, str]) -> Case:
    names = choices.sample(["app", "App", "a.b", "timestamp", "host"], choices.randrange(4))
    headers = {name: choices.choice(["", "7", text(choices)]) for name in names}
    reasons = [Reason.UNMATCHED_GROUP] * ("|" in settings.get("regex", ""))
    if choices.random() < 0.3:
        return Case(invalid_text(choices), headers, reasons + [Reason.INVALID_BYTES] * (settings["type"] == "search_replace"))
    end = choices.choice(["", "", "", "\n", "\r\n", "\n\tat Main.java:7", "\u2028x", "😀"])
    return Case(b"" if choices.random() < 0.05 else (text(choices) + end).encode(), headers, reasons)


def timed_event(choices: random.Random, form: str) -> Case:
    if choices.random() < 0.1:
        data = choices.choice([b"-", b"yesterday", b"2025-13-45"])
        return Case(data, reasons=[Reason.BAD_TIME], meant=[Event({}, data)])
    zone = choices.choice(["UTC", "America/New_York", "America/Los_Angeles"])
    day = datetime.datetime(2024, 1, 1, 4, tzinfo=zoneinfo.ZoneInfo(zone)) + datetime.timedelta(days=choices.randrange(730))
    written = (day + datetime.timedelta(seconds=choices.uniform(0, 20 * 3600))).strftime(form.format(zone=zone))
    data = (written.lower() if "%Z" not in form and "zone" not in form and choices.random() < 0.2 else written).encode()
    if "%y" in form.lower():
        return Case(data)
    return Case(data, reasons=[Reason.YEARLESS], meant=[Event({"time": str(latest_ms(written, form))}, data)])


def latest_ms(written: str, form: str) -> int:
    limit = datetime.datetime.now(zoneinfo.ZoneInfo(ZONE)) + datetime.timedelta(days=31)
    time = datetime.datetime.strptime(f"2000 {written}", "%Y " + form.replace("%-", "%")).replace(tzinfo=limit.tzinfo)
    years = (year for year in range(limit.year, 2000, -1) if calendar.isleap(year) or (time.month, time.day) != (2, 29))
    return int(next(found for year in years if (found := time.replace(year=year)) <= limit).timestamp()) * 1000


def routed_event(choices: random.Random) -> Case:
    second = choices.choice([choices.choice(EDGES_S) + choices.randrange(-7200, 7200), choices.randrange(1, 2_100_000_000)])
    # Some senders give seconds instead of milliseconds.
    headers = {"timestamp": str(choices.choice([second * 1000 + choices.randrange(1000)] * 9 + [second]))}
    for name in choices.sample(["host", "a.b-c"], choices.randrange(3)):
        headers[name] = choices.choice(["web1", "", "a b", "$1", "C:\\x", "%Y", "日志", "a/b"])
    return Case(b"", headers)


def pipelines(choices: random.Random, count: int) -> Iterator[tuple[str, Pipeline]]:
    for number, settings in enumerate(SETTINGS):
        yield f"{settings['type']}{number}", Pipeline(interceptor(settings), [event(choices, settings) for _ in range(count)])
    for number, (pattern, form) in enumerate(TIME_PATTERNS.items()):
        serializer = {"name": "time", "type": "org.apache.flume.interceptor.RegexExtractorInterceptorMillisSerializer", "pattern": pattern}
        settings = {"type": "regex_extractor", "regex": "(.+)", "serializers": "t"}
        settings |= {f"serializers.t.{key}": value for key, value in serializer.items()}
        yield f"millis{number}", Pipeline(interceptor(settings), [timed_event(choices, form) for _ in range(count // 2)])
    for number, zone in enumerate(PATH_ZONES):
        escapes = [f"%{letter}" for letter in "aAbBcdeDHIjklmMnpsStyYz%"] + ["%{host}", "%{a.b-c}"]
        choices.shuffle(escapes)
        unit, value = choices.choice([("second", 7), ("second", 30), ("minute", 10), ("minute", 45), ("hour", 1), ("hour", 5)])
        path = {"path": f"_{'_'.join(escapes)}_", "timeZone": zone, "round": str(number > 0).lower(), "roundUnit": unit}
        yield (
            f"path{number}",
            Pipeline({"type": "avro"}, [routed_event(choices) for _ in range(count // 2)], path | {"roundValue": str(value)}),
        )
