//! What interceptors make of an event, and of settings that they do not like.

use futures_util::FutureExt;

use super::*;

/// What becomes of an event with this body, behind interceptors with these keys: its headers and its body.
fn intercepted(body: &'static [u8], pairs: &[(&str, &str)]) -> Option<(String, Vec<u8>)> {
    let mut settings = Settings::of_pairs("a1.sources.r1", pairs);
    let chain = Chain::read(&mut settings);
    let problems = settings.finish();
    assert!(problems.is_empty(), "{problems:?}");
    let event = chain.intercept(vec![Event::new(body)]).now_or_never().unwrap().unwrap().0.pop()?;
    let headers: Vec<String> = event.headers.iter().map(|(name, value)| format!("{name}={value}")).collect();
    Some((headers.join(" "), event.body.to_vec()))
}

fn problems(pairs: &[(&str, &str)]) -> String {
    let mut settings = Settings::of_pairs("a1.sources.r1", pairs);
    Chain::read(&mut settings);
    let problems: Vec<String> = settings.finish().iter().map(ToString::to_string).collect();
    problems.join("\n")
}

#[test]
fn interceptors_work_one_after_the_other() {
    let pairs = [
        ("interceptors", "i1 i2 i3 i4"),
        ("interceptors.i1.type", "static"),
        ("interceptors.i1.key", "datacenter"),
        ("interceptors.i1.value", "NYC"),
        (
            "interceptors.i2.type",
            "org.apache.flume.interceptor.RegexExtractorInterceptor$Builder",
        ),
        ("interceptors.i2.regex", r"(\d+):(\w+)"),
        ("interceptors.i2.serializers", "s1 s2"),
        ("interceptors.i2.serializers.s1.name", "number"),
        ("interceptors.i2.serializers.s2.name", "word"),
        ("interceptors.i3.type", "REMOVE_HEADER"),
        ("interceptors.i3.matching", "dat.*"),
        ("interceptors.i4.type", "search_replace"),
        ("interceptors.i4.searchPattern", "[0-9]+:(one)"),
        ("interceptors.i4.replaceString", "<$1>"),
    ];
    let expected = ("number=1 word=one".to_owned(), b"\xff <one> \xfe".to_vec());
    assert_eq!(intercepted(b"\xff 1:one \xfe", &pairs), Some(expected));
}

#[test]
fn a_filter_keeps_what_it_finds_or_the_rest() {
    let filter = |body, excludes| {
        let pairs = [
            ("interceptors", "i1"),
            ("interceptors.i1.type", "regex_filter"),
            ("interceptors.i1.regex", "^DEBUG"),
            ("interceptors.i1.excludeEvents", excludes),
        ];
        intercepted(body, &pairs).is_some()
    };
    let found = [filter(b"DEBUG x", "true"), filter(b"INFO x", "true"), filter(b"DEBUG x", "false")];
    assert_eq!(found, [false, true, true]);
}

#[test]
fn headers_are_set_and_preserved() {
    let pairs = [
        ("interceptors", "i1 i2 i3 i4"),
        ("interceptors.i1.type", "timestamp"),
        ("interceptors.i2.type", "host"),
        ("interceptors.i2.useIP", "false"),
        ("interceptors.i3.type", "uuid"),
        ("interceptors.i4.type", "static"),
        ("interceptors.i4.key", "host"),
        ("interceptors.i4.value", "other"),
    ];
    let (headers, _) = intercepted(b"", &pairs).unwrap();
    assert!(headers.contains("timestamp=1") && headers.contains("id="), "{headers}");
    assert!(!headers.contains("host=other"), "{headers}");
}

#[test]
fn what_cannot_run_here_is_reported_with_the_way_out() {
    let reported = problems(&[
        ("interceptors", "i1 i2 i3 i4"),
        ("interceptors.i1.type", "org.example.MyInterceptor$Builder"),
        (
            "interceptors.i2.type",
            "org.apache.flume.sink.solr.morphline.MorphlineInterceptor$Builder",
        ),
        ("interceptors.i2.morphlineFile", "m.conf"),
        ("interceptors.i3.type", "regex_filter"),
        ("interceptors.i3.regex", "(?<!a+)b"),
        ("interceptors.i4.type", "timestmp"),
    ]);
    for part in [
        "line 3: a1.sources.r1.interceptors.i1.type=org.example.MyInterceptor$Builder: it is a Java class",
        "line 4: a1.sources.r1.interceptors.i2.type",
        "search_replace and regex_filter do what most morphlines do",
        "line 7: a1.sources.r1.interceptors.i3.regex=(?<!a+)b: invalid regular expression: a look-behind without",
        "did you mean timestamp?",
    ] {
        assert!(reported.contains(part), "{part} is missing in\n{reported}");
    }
}

#[test]
fn a_time_in_the_body_becomes_the_time_of_the_event() {
    let pairs = [
        ("interceptors", "i1"),
        ("interceptors.i1.type", "regex_extractor"),
        ("interceptors.i1.regex", "^(\\S+ \\S+ \\S+)"),
        ("interceptors.i1.serializers", "s1"),
        (
            "interceptors.i1.serializers.s1.type",
            "org.apache.flume.interceptor.RegexExtractorInterceptorMillisSerializer",
        ),
        ("interceptors.i1.serializers.s1.name", "timestamp"),
        ("interceptors.i1.serializers.s1.pattern", "yyyy-MM-dd HH:mm Z"),
    ];
    let headers = |body| intercepted(body, &pairs).unwrap().0;
    assert_eq!(headers(b"2012-10-18 18:47 +0000 started"), "timestamp=1350586020000");
    assert_eq!(headers(b"no time at all"), "timestampError=unreadable");
    assert_eq!(headers(b"nothing"), "timestampError=missing");
}

#[test]
fn patterns_and_replacements_have_javas_syntax() {
    let pairs = [
        ("interceptors", "i1 i2"),
        ("interceptors.i1.type", "regex_filter"),
        ("interceptors.i1.regex", r"^\<\d+\>(?!debug)"),
        ("interceptors.i2.type", "search_replace"),
        ("interceptors.i2.searchPattern", r"(?<=card=)\d+(?<last>\d{4})$"),
        ("interceptors.i2.replaceString", r"\$${last}"),
    ];
    assert_eq!(intercepted(b"<13>card=12345678\n", &pairs).unwrap().1, b"<13>card=$5678\n");
    assert_eq!(intercepted(b"13 card", &pairs), None);
    assert_eq!(intercepted(b"<13>debug", &pairs), None);
    let reported = problems(&[&pairs[..5], &[("interceptors.i2.replaceString", "${first}")]].concat());
    assert!(reported.contains("no group named {first}"), "{reported}");
}

#[test]
fn an_event_that_exceeds_the_backtracking_limit_is_dropped_and_counted() {
    // Each character leaves a state to return to, and the engine holds a million.
    const PATTERN: &str = "^(?:a(?!c))*b";
    let filter = [("interceptors.i.regex", PATTERN), ("interceptors.i.excludeEvents", "true")];
    for (kind, keys) in [
        ("regex_filter", &filter[..]),
        ("search_replace", &[("interceptors.i.searchPattern", PATTERN)][..]),
    ] {
        let pairs = [&[("interceptors", "i"), ("interceptors.i.type", kind)], keys].concat();
        let chain = Chain::read(&mut Settings::of_pairs("a1.sources.r1", &pairs));
        let events = vec![Event::new(vec![b'a'; 1 << 20]), Event::new(&b"aa"[..])];
        let (passed, dropped) = chain.intercept(events).now_or_never().unwrap().unwrap();
        let counters = SourceCounters::default();
        dropped.count(&counters);
        assert_eq!((passed.len(), passed[0].body.len()), (1, 2), "{kind}");
        assert_eq!((counters.interceptor_failures.get(), counters.losses.events()), (1, 1), "{kind}");
    }
}

/// Calls `test` with the keys of a single interceptor, given as `key=value` between commas.
fn with_keys<T>(keys: &str, test: impl FnOnce(&[(&str, &str)]) -> T) -> T {
    let lines: Vec<String> = keys.split(", ").map(|line| format!("interceptors.i.{line}")).collect();
    let mut pairs: Vec<(&str, &str)> = lines.iter().map(|line| line.split_once('=').unwrap()).collect();
    pairs.push(("interceptors", "i"));
    test(&pairs)
}

fn headers_after(keys: &str, body: &'static [u8]) -> Option<String> {
    with_keys(keys, |pairs| intercepted(body, pairs)).map(|(headers, _)| headers)
}

#[test]
fn json_fields_become_headers_and_the_time() {
    let keys = "type=json, timestamp.field=ts, headers.tableName=table, headers.user=data.user.id";
    let change = b"{\"table\":\"orders\",\"ts\":1700000000,\"data\":{\"note\":\"\xff\",\"user\":{\"id\":7}}}";
    let expected = ("tableName=orders timestamp=1700000000000 user=7".to_owned(), change.to_vec());
    assert_eq!(with_keys(keys, |pairs| intercepted(change, pairs)), Some(expected));
    assert_eq!(
        headers_after(keys, br#"{"ts":"soon","table":"t"}"#).unwrap(),
        "tableName=t timestampError=unreadable"
    );
    let keys = "type=json, timestamp.field=@at, timestamp.format=dd.MM.yyyy HH:mm, timestamp.timeZone=+01:00, timestamp.headerName=at";
    assert_eq!(headers_after(keys, br#"{"@at":"01.01.1970 01:01"}"#).unwrap(), "at=60000");
}

#[test]
fn either_of_two_interceptors_may_find_the_time() {
    let pairs = [
        ("interceptors", "i1 i2"),
        ("interceptors.i1.type", "json"),
        ("interceptors.i1.timestamp.field", "a"),
        ("interceptors.i2.type", "json"),
        ("interceptors.i2.timestamp.field", "b"),
    ];
    for body in [br#"{"a":1700000000}"#, br#"{"b":1700000000}"#] {
        assert_eq!(intercepted(body, &pairs).unwrap().0, "timestamp=1700000000000");
    }
    assert_eq!(intercepted(b"text", &pairs).unwrap().0, "timestampError=missing");
}

#[test]
fn invalid_json_is_dropped_only_on_request() {
    assert_eq!(headers_after("type=json, dropInvalid=true", br#"{"ts":17"#), None);
    assert!(headers_after("type=json, dropInvalid=true", br#"{"ts":17}"#).is_some());
    assert!(headers_after("type=json, timestamp.field=ts", br#"{"ts":17"#).is_some());
}

#[test]
fn a_json_field_becomes_the_body_if_it_exists() {
    let body = |body| with_keys("type=json, body=message", |pairs| intercepted(body, pairs)).unwrap().1;
    assert_eq!(body(br#"{"message":"a\tb"}"#), b"a\tb");
    assert_eq!(body(b"{\"message\":\"\xb0\xe1\"}"), b"\xb0\xe1");
    assert_eq!(body(br#"{"other":1}"#), br#"{"other":1}"#);
}

#[test]
fn json_replaces_existing_headers_unless_they_are_preserved() {
    for (preserves, expected) in [("false", "key=new"), ("true", "key=value")] {
        let pairs = [
            ("interceptors", "i1 i2"),
            ("interceptors.i1.type", "static"),
            ("interceptors.i2.type", "json"),
            ("interceptors.i2.headers.key", "a"),
            ("interceptors.i2.preserveExisting", preserves),
        ];
        assert_eq!(intercepted(br#"{"a":"new"}"#, &pairs).unwrap().0, expected);
    }
}

#[test]
fn the_first_matching_rule_classifies() {
    let keys = "type=classify, header=topic, rules=start error, rules.start.regex=start, rules.start.value=starts, \
                rules.error.regex=(?i)error, default=events";
    let headers = [&b"error at start"[..], b"ERROR", b"click"].map(|body| headers_after(keys, body).unwrap());
    assert_eq!(headers, ["topic=starts", "topic=error", "topic=events"]);
}

#[test]
fn a_replacement_keeps_the_charset_of_the_body() {
    let keys = "type=search_replace, charset=GBK, searchPattern=日, replaceString=志";
    let (_, body) = with_keys(keys, |pairs| intercepted(b"a\xc8\xd5", pairs)).unwrap();
    assert_eq!(body, b"a\xd6\xbe");
    assert_eq!(headers_after(keys, b"\xff \xc8\xd5").unwrap(), "encodingError=replaced");
}

#[test]
fn incomplete_settings_are_errors() {
    for (keys, expected) in [
        ("type=json", "needs at least one of"),
        ("type=json, timestamp.format=millis", "timestamp.field: it is missing"),
        ("type=json, timestamp.field=ts, timestamp.format=unix", "it must be auto, seconds"),
        ("type=json, headers.a=b[*]", "the path of a JSON field"),
        ("type=classify, header=a, rules=b", "rules.b.regex: it is missing"),
        ("type=exec", "command: it is missing"),
    ] {
        let reported = with_keys(keys, problems);
        assert!(reported.contains(expected), "{keys}: {reported}");
    }
}

#[tokio::test]
async fn a_batch_survives_a_crash_of_the_child_between_its_parts() {
    let keys = r#"type=exec, batchSize=2, timeout=600000, shell=/bin/sh -c, command=read -r line; printf '%s\n' "$line" | tr x y"#;
    let chain = with_keys(keys, |pairs| Chain::read(&mut Settings::of_pairs("a1.sources.r1", pairs)));
    let (events, _) = chain.intercept(["x1", "x2", "x3"].map(Event::new).to_vec()).await.unwrap();
    assert_eq!(events, ["y1", "y2", "y3"].map(Event::new));
}
