//! What interceptors make of an event, and of settings that they do not like.

use super::*;

/// What becomes of an event with this body, behind interceptors with these keys: its headers and its body.
fn intercepted(body: &'static [u8], pairs: &[(&str, &str)]) -> Option<(String, Vec<u8>)> {
    let mut settings = Settings::of_pairs("a1.sources.r1", pairs);
    let chain = Chain::read(&mut settings);
    let problems = settings.finish();
    assert!(problems.is_empty(), "{problems:?}");
    let event = chain.intercept(vec![Event::new(body)], &Count::default()).pop()?;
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
fn headers_are_set_and_kept() {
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
fn what_cannot_run_here_is_told_with_the_way_out() {
    let told = problems(&[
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
        "line 7: a1.sources.r1.interceptors.i3.regex=(?<!a+)b: it is no regular expression that can be used: a look-behind without",
        "timestamp was probably meant",
    ] {
        assert!(told.contains(part), "{part} is missing in\n{told}");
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
    assert_eq!(headers(b"no time at all"), "");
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
    let told = problems(&[&pairs[..5], &[("interceptors.i2.replaceString", "${first}")]].concat());
    assert!(told.contains("no group named {first}"), "{told}");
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
        let failures = Count::default();
        let passed = chain.intercept(vec![Event::new(vec![b'a'; 1 << 20]), Event::new(&b"aa"[..])], &failures);
        assert_eq!((passed.len(), passed[0].body.len(), failures.get()), (1, 2, 1), "{kind}");
    }
}
