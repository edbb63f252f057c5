//! JSON Schema: the stored text, references, validation, compatibility and limits.

use crate::{Formats, JsonStyle, Policy, Referenced, Schema, SchemaError, SchemaType, Strictness};

const V2020: &str = r#""$schema":"https://json-schema.org/draft/2020-12/schema""#;

fn try_parse(text: &str, references: &[(&str, &str)], strictness: Strictness) -> Result<Schema, SchemaError> {
    let references = Vec::from_iter(references.iter().map(|&(name, text)| Referenced { name, text }));
    Schema::parse(SchemaType::Json, text, &references, strictness)
}

fn parse(text: &str) -> Schema {
    try_parse(text, &[], Strictness::New).unwrap()
}

fn refusal(text: &str) -> String {
    try_parse(text, &[], Strictness::New).unwrap_err().to_string()
}

fn messages(reader: &str, writer: &str, policy: Policy) -> Vec<String> {
    parse(reader).can_read(&parse(writer), policy).incompatibilities
}

fn mismatch(schema: &Schema, data: &str) -> String {
    schema.validate(data.as_bytes()).unwrap_err().to_string()
}

#[track_caller]
fn assert_has(message: &str, part: &str) {
    assert!(message.contains(part), "{message}");
}

#[test]
fn case_02_the_text_keeps_its_order_and_the_normalized_one_is_sorted() {
    let schema = parse(r#"{ "title": "T", "properties": {"b": {"maximum": 1.50}, "a": true} }"#);
    assert_eq!(schema.text(), r#"{"title":"T","properties":{"b":{"maximum":1.50},"a":true}}"#);
    assert_eq!(
        schema.normalized_text(),
        r#"{"properties":{"a":true,"b":{"maximum":1.50}},"title":"T"}"#
    );
    assert_eq!(schema.full_name().unwrap(), "T");
    assert_eq!(schema.encode(r#"{ "b": 1.0 }"#, JsonStyle::Plain, None).unwrap(), br#"{"b":1.0}"#);
    assert!(schema.encode(r#"{"b":2}"#, JsonStyle::Plain, None).is_err());
}

#[test]
fn case_08_references_are_found_by_name_and_by_id() {
    let money = r#"{"$id":"https://example.com/v1/money","definitions":{"a/b":{"type":"integer"}}}"#;
    let line = r#"{"properties":{"sum":{"$ref":"../v1/money#/definitions/a~1b"}},"$id":"https://example.com/v2/line"}"#;
    let order = r#"{"$id":"https://example.org/order","items":{"$ref":"./line.json"}}"#;
    let schema = try_parse(order, &[("money.json", money), ("line.json", line)], Strictness::New).unwrap();
    assert_eq!(
        mismatch(&schema, r#"[{"sum":1},{"sum":1.5}]"#),
        "at $[1].sum: expected integer, found number"
    );
}

#[test]
fn case_12_a_stored_schema_with_faults_loads() {
    let text = r#"{"properties":{"a":{"required":true},"b":{"$ref":"gone.json"}}}"#;
    assert_eq!(
        refusal(text),
        r#"at #/properties/a: "required" must be an array of strings, not true"#
    );
    let stored = try_parse(text, &[], Strictness::Stored).unwrap();
    assert_eq!(stored.validate(br#"{"a":1}"#), Ok(()));
    assert_has(&mismatch(&stored, r#"{"b":1}"#), "the schema cannot be applied");
    assert!(
        parse(r#"{"properties":{"a":{}}}"#)
            .can_read(&stored, Policy::Strict)
            .incompatibilities
            .is_empty()
    );
}

#[test]
fn case_14_a_ref_is_never_fetched_and_an_endless_one_is_refused() {
    assert_has(&refusal(r#"{"$ref":"https://example.invalid/a.json"}"#), "nothing is fetched");
    assert_has(&refusal(r#"{"$ref":"Cargo.toml"}"#), "nothing is fetched");
    let endless = r##"{"anyOf":[{"not":{"$ref":"#"}}]}"##;
    assert_has(&refusal(endless), "leads back to this schema");
    assert_has(&mismatch(&try_parse(endless, &[], Strictness::Stored).unwrap(), "1"), "levels deep");
    assert_has(&refusal(r#"{"multipleOf":0}"#), "above 0");
    assert!(messages(r#"{"multipleOf":0.5}"#, r#"{"multipleOf":0.50}"#, Policy::Strict).is_empty());
}

#[test]
fn case_14_recursion_and_siblings_of_a_ref() {
    let tree = |kind: &str| format!(r##"{{"properties":{{"value":{{"type":"{kind}"}},"next":{{"$ref":"#"}}}}}}"##);
    assert!(messages(&tree("number"), &tree("integer"), Policy::Strict).is_empty());
    assert_has(&messages(&tree("integer"), &tree("number"), Policy::Strict)[0], "property 'value'");
    let deepest = r#"{"next":"#.repeat(256) + "1" + &"}".repeat(256);
    assert_eq!(parse(&tree("number")).validate(deepest.as_bytes()), Ok(()));
    let siblings = r##""$ref":"#/$defs/n","maximum":1,"$defs":{"n":{"type":"integer"}}"##;
    let (hidden, applied) = (format!("{{{siblings}}}"), format!("{{{V2020},{siblings}}}"));
    assert_eq!(parse(&hidden).validate(b"2"), Ok(()));
    assert_eq!(mismatch(&parse(&applied), "2"), "2 violates maximum 1");
    assert_has(&messages(&applied, &hidden, Policy::Strict)[0], "maximum 1");
}

#[test]
fn case_14_deep_and_exponential_schemas_end() {
    let levels = |count: usize, level: &str, last: &str| {
        let definitions = (0..count).map(|n| {
            format!(
                r#""{n}":{},"#,
                level.replace("NEXT", &format!(r##"{{"$ref":"#/$defs/{}"}}"##, n + 1))
            )
        });
        format!(
            r##"{{"$ref":"#/$defs/0","$defs":{{{}"{count}":{{"type":"{last}"}}}}}}"##,
            String::from_iter(definitions)
        )
    };
    let doubling = |last| levels(40, r#"{"oneOf":[NEXT,NEXT]}"#, last);
    assert!(messages(&doubling("number"), &doubling("integer"), Policy::Strict).is_empty());
    assert!(!messages(&doubling("string"), &doubling("integer"), Policy::Strict).is_empty());
    assert_has(&mismatch(&parse(&doubling("string")), "1"), "matches no schema");
    assert_has(&parse(&doubling("string")).check_cost().unwrap_err().to_string(), "too expensive");
    for level in [
        r#"{"properties":{"a":NEXT},"allOf":[{"type":"object"}]}"#,
        r#"{"items":NEXT}"#,
        r#"{"oneOf":[NEXT]}"#,
    ] {
        let chain = levels(1000, level, "null");
        assert_has(&messages(&chain, &chain, Policy::Strict)[0], "levels deep");
    }
    assert_has(
        &mismatch(&parse(&levels(1000, r#"{"dependencies":{"a":NEXT}}"#, "null")), r#"{"a":1}"#),
        "levels deep",
    );
    let nested = r#"{"not":"#.repeat(255) + r#"{"type":1}"# + &"}".repeat(255);
    assert_has(&refusal(&nested), "at #/not/not/");
    assert_has(
        &mismatch(&parse(r#"{"pattern":"^(a|aa)+\\1(?=b)"}"#), &format!("\"{}\"", "a".repeat(60))),
        "backtracks",
    );
}

#[test]
fn case_15_a_property_added_to_an_open_object_is_refused_with_advice() {
    let (old, new) = (r#"{"properties":{"a":{}}}"#, r#"{"properties":{"a":{},"b":{"type":"string"}}}"#);
    let refused = messages(new, old, Policy::Strict);
    assert_has(&refused[0], "property 'b'");
    assert_has(&refused[0], r#""additionalProperties": false"#);
    assert!(messages(new, old, Policy::Lenient).is_empty());
    let close = |text: &str| text.replacen('{', r#"{"additionalProperties":false,"#, 1);
    assert!(messages(&close(new), &close(old), Policy::Strict).is_empty());
    assert_has(&messages(&close(old), &close(new), Policy::Strict)[0], "property 'b'");
    assert!(messages(&close(old), &close(new), Policy::Lenient).is_empty());
}

/// The members of a wide schema and of a narrow one, and a value that only the wide one accepts.
const NARROWINGS: &[(&str, &str, &str)] = &[
    (r#""type":"number""#, r#""type":"integer""#, "1.5"),
    (r#""type":["string","null"]"#, r#""type":"string""#, "null"),
    (
        r#""oneOf":[{"type":"null"},{"type":"string"},{"const":1}]"#,
        r#""type":["string","null"]"#,
        "1",
    ),
    (
        r#""anyOf":[{"type":"null"},{"type":"string"}]"#,
        r#""anyOf":[{"type":"string"}]"#,
        "null",
    ),
    (r#""allOf":[{"minimum":1}]"#, r#""allOf":[{"maximum":5},{"minimum":1}]"#, "6"),
    (r#""enum":[{"a":1,"b":2},3]"#, r#""const":{"b":2.0,"a":1}"#, "3"),
    (r#""type":"string""#, r#""enum":["a"]"#, r#""b""#),
    (r#""minimum":1"#, r#""exclusiveMinimum":1"#, "1"),
    (r#""maximum":9007199254740993"#, r#""maximum":9007199254740992"#, "9007199254740993"),
    (r#""multipleOf":0.01"#, r#""multipleOf":0.1"#, "19.99"),
    (r#""maxLength":2"#, r#""maxLength":1"#, r#""😀😀""#),
    ("", r#""pattern":"^a""#, r#""ba""#),
    ("", r#""uniqueItems":true"#, "[1,1.0]"),
    (r#""minItems":1"#, r#""minItems":2"#, "[1]"),
    (
        r#""prefixItems":[{},{}],"items":false"#,
        r#""prefixItems":[{}],"items":false"#,
        "[1,2]",
    ),
    (r#""prefixItems":[{}]"#, r#""prefixItems":[{},{"type":"null"}]"#, "[1,2]"),
    (r#""contains":{"const":1}"#, r#""contains":{"const":1},"maxContains":1"#, "[1,1]"),
    (
        r#""contains":{"const":1}"#,
        r#""contains":{"const":1},"unevaluatedItems":false"#,
        "[1,2]",
    ),
    (r#""required":["a"]"#, r#""required":["a","b"]"#, r#"{"a":1}"#),
    (
        r#""additionalProperties":{"type":"number"}"#,
        r#""additionalProperties":false,"properties":{"a":{"const":1}}"#,
        r#"{"b":1}"#,
    ),
    (
        r#""patternProperties":{"^a":{"type":"number"}}"#,
        r#""patternProperties":{"^a":{"type":"integer"}}"#,
        r#"{"ab":0.5}"#,
    ),
    ("", r#""propertyNames":{"maxLength":1}"#, r#"{"ab":1}"#),
    ("", r#""dependentRequired":{"a":["b"]}"#, r#"{"a":1}"#),
    ("", r#""dependentSchemas":{"a":{"maxProperties":1}}"#, r#"{"a":1,"b":2}"#),
    (r#""not":{"type":"integer"}"#, r#""not":{"type":"number"}"#, "0.5"),
    (
        r#""if":{"minimum":5},"then":{"maximum":9}"#,
        r#""if":{"minimum":5},"then":{"maximum":7}"#,
        "8",
    ),
    (
        r#""allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false"#,
        r#""allOf":[{}],"unevaluatedProperties":false"#,
        r#"{"a":1}"#,
    ),
    (
        r#""allOf":[{"patternProperties":{"^a":{}}}],"unevaluatedProperties":false"#,
        r#""allOf":[{}],"unevaluatedProperties":false"#,
        r#"{"ab":1}"#,
    ),
    (
        r#""allOf":[{"prefixItems":[{},{}]}],"unevaluatedItems":false"#,
        r#""allOf":[{"prefixItems":[{}]}],"unevaluatedItems":false"#,
        "[1,2]",
    ),
    (
        r#""contains":{},"minContains":0,"unevaluatedItems":false"#,
        r#""contains":false,"minContains":0,"items":false"#,
        "[1]",
    ),
    (
        r#""allOf":[{"additionalProperties":true}],"unevaluatedProperties":false"#,
        r#""allOf":[{}],"unevaluatedProperties":false"#,
        r#"{"a":1}"#,
    ),
];

#[test]
fn each_keyword_may_loosen_and_not_tighten() {
    for (wide, narrow, counterexample) in NARROWINGS {
        let [wide, narrow] = [wide, narrow].map(|members| format!("{{{V2020}{}{members}}}", if members.is_empty() { "" } else { "," }));
        assert_eq!(parse(&wide).validate(counterexample.as_bytes()), Ok(()), "{wide}");
        assert!(parse(&narrow).validate(counterexample.as_bytes()).is_err(), "{narrow}");
        assert_eq!(messages(&wide, &narrow, Policy::Strict), [""; 0], "{wide}");
        assert_ne!(messages(&narrow, &wide, Policy::Strict), [""; 0], "{narrow}");
    }
}

#[test]
fn an_alternative_may_be_added_unless_it_overlaps() {
    let one_of = |alternatives: &[&str]| format!(r#"{{"properties":{{"a":{{"oneOf":[{}]}}}}}}"#, alternatives.join(","));
    let [integer, number, text] = [r#"{"type":"integer"}"#, r#"{"type":"number"}"#, r#"{"type":"string"}"#];
    let tagged = |tag: &str| format!(r#"{{"type":"object","properties":{{"kind":{{"const":"{tag}"}}}},"required":["kind"]}}"#);
    for (old, added, counterexample) in [
        (integer, number, Some("1")),
        (number, integer, Some("1")),
        (r#"{"enum":[1,2]}"#, r#"{"enum":[2,3]}"#, Some("2")),
        (r#"{"const":1}"#, r#"{"minimum":0}"#, Some("1")),
        (&*tagged("a"), r#"{"type":"object"}"#, Some(r#"{"kind":"a"}"#)),
        (&*tagged("a"), &*tagged("b"), None),
        (integer, r#"{"type":"null"}"#, None),
        (integer, "false", None),
    ] {
        let (old, new) = (one_of(&[old, text]), one_of(&[added, old, text]));
        let found = messages(&new, &old, Policy::Lenient);
        assert_eq!(found.is_empty(), counterexample.is_none(), "{new}");
        if let Some(value) = counterexample.map(|value| format!(r#"{{"a":{value}}}"#)) {
            assert!(parse(&old).validate(value.as_bytes()).is_ok() && parse(&new).validate(value.as_bytes()).is_err());
            assert_has(&found[0], "property 'a': more than one alternative");
        }
        assert_eq!(messages(&new, &new, Policy::Strict), [""; 0]);
    }
    let both = format!(r#"{{"oneOf":[{integer},{number}]}}"#);
    assert_has(&messages(&both, integer, Policy::Strict)[0], "more than one alternative");
}

#[test]
fn a_newly_required_property_needs_a_default() {
    let old = r#"{"properties":{"a":{}}}"#;
    assert!(messages(r#"{"properties":{"a":{"default":1}},"required":["a"]}"#, old, Policy::Strict).is_empty());
    assert_has(
        &messages(r#"{"properties":{"a":{}},"required":["a"]}"#, old, Policy::Lenient)[0],
        "give it a default",
    );
}

#[test]
fn older_drafts_and_dynamic_references() {
    let draft_4 = parse(r#"{"$schema":"http://json-schema.org/draft-04/schema#","items":[{"minimum":1,"exclusiveMinimum":true}]}"#);
    assert_eq!(mismatch(&draft_4, "[1]"), "at $[0]: 1 violates minimum 1");
    let list = r##"{"$id":"list","items":{"$dynamicRef":"#item"},"$defs":{"any":{"$dynamicAnchor":"item"}}}"##;
    let list_of =
        |kind: &str| format!(r#"{{{V2020},"$ref":"list","$defs":{{"l":{list},"n":{{"$dynamicAnchor":"item","type":"{kind}"}}}}}}"#);
    assert_eq!(
        mismatch(&parse(&list_of("null")), "[null,1]"),
        "at $[1]: expected null, found integer"
    );
    assert_has(
        &messages(&list_of("integer"), &list_of("number"), Policy::Strict)[0],
        "TYPE_CHANGED",
    );
    assert!(messages(&list_of("number"), &list_of("integer"), Policy::Strict).is_empty());
}

#[test]
fn backtracking_counts_for_the_whole_value() {
    let schema = parse(r#"{"items":{"pattern":"^(?:(a|aa)+\\1(?=b)|a+)"}}"#);
    let strings = |count| format!("[{}]", vec![format!("\"{}\"", "a".repeat(16)); count].join(","));
    assert_eq!(schema.validate(strings(1).as_bytes()), Ok(()));
    assert_has(&mismatch(&schema, &strings(1000)), "steps");
    let long = format!("[{}]", vec![format!("\"{}ab\"", "x".repeat(600)); 100].join(","));
    assert_eq!(parse(r#"{"items":{"pattern":"(?<=a)b"}}"#).validate(long.as_bytes()), Ok(()));
}

#[test]
fn a_new_pattern_does_not_hide_a_change_of_type() {
    let old = r#"{"patternProperties":{"^ab":{"type":"string"}},"additionalProperties":false}"#;
    let new = |kind: &str| format!(r#"{{"patternProperties":{{"^a":{{"type":"{kind}"}}}}}}"#);
    assert_has(&messages(&new("integer"), old, Policy::Strict)[0], "property '^ab'");
    assert!(messages(&new("string"), old, Policy::Strict).is_empty());
}

#[test]
fn many_alternatives_do_not_exhaust_the_budget() {
    let schema = |form: &str, numbers: std::ops::Range<i32>| {
        let alternatives = Vec::from_iter(numbers.map(|number| form.replace('N', &number.to_string())));
        format!(r#"{{"items":{{"oneOf":[{}]}}}}"#, alternatives.join(","))
    };
    let constant = r#"{"const":N,"title":"Code N"}"#;
    for form in [constant, r#"{"enum":[N,"N"]}"#] {
        let schema = parse(&schema(form, 0..500));
        assert_eq!(schema.validate(format!("[{}7.0]", "7,".repeat(200)).as_bytes()), Ok(()));
        assert_has(&mismatch(&schema, "[7,500]"), "at $[1]: the value matches no schema");
    }
    assert_has(&mismatch(&parse(r#"{"oneOf":[{"const":1},{"minimum":0}]}"#), "1"), "more than one");
    assert_eq!(
        messages(&schema(constant, 0..2000), &schema(constant, 1..2000), Policy::Strict),
        [""; 0]
    );
}

#[test]
fn recursive_alternatives_take_no_exponential_time() {
    for (head, reference) in [
        ("", r##"{"$ref":"#"}"##),
        (
            r#""$dynamicAnchor":"e","unevaluatedProperties":false,"#,
            r##"{"$dynamicRef":"#e"}"##,
        ),
    ] {
        let operators =
            ["and", "or", "not"].map(|name| format!(r#"{{"properties":{{"of":{{"items":{reference}}},"op":{{"const":"{name}"}}}}}}"#));
        let schema = parse(&format!(r#"{{{V2020},{head}"oneOf":[{}]}}"#, operators.join(",")));
        let nested = |leaf: &str| r#"{"of":["#.repeat(60) + leaf + &r#"],"op":"or"}"#.repeat(60);
        assert_eq!(schema.validate(nested(r#"{"op":"not"}"#).as_bytes()), Ok(()));
        assert_has(&mismatch(&schema, &nested(r#"{"op":"xor"}"#)), r#""xor" is not among"#);
    }
}

#[test]
fn the_last_of_repeated_keys_counts_however_it_is_spelt() {
    let schema = parse(r#"{"properties":{"a":{"const":"b"}},"required":["a","c"],"maxProperties":2}"#);
    assert_eq!(schema.validate(br#"{"a":[1],"c":1,"\u0061":"\u0062"}"#), Ok(()));
    assert_eq!(
        mismatch(&schema, r#"{"a":"b","a":"b"}"#),
        "at $.c: the required property is missing"
    );
}

#[test]
fn a_limit_is_distinguished_from_a_mismatch() {
    let is_limit = |data: &str| parse("false").validate(data.as_bytes()).unwrap_err().is_limit();
    assert_eq!(["1", "[", &"[".repeat(300)].map(is_limit), [false, false, true]);
    assert_has(
        &crate::json::Document::parse("[1,2,3]", 3).unwrap_err().to_string(),
        "more than 3 values",
    );
}

#[test]
fn formats_are_checked_on_request() {
    for (name, good, bad) in [
        ("date", "2024-02-29", "2023-02-29"),
        ("time", "00:59:60.5+01:00", "12:00:60Z"),
        ("date-time", "2024-02-29T12:00:00Z", "2024-02-29T12:00:00"),
        ("duration", "P1DT2H0.5S", "P1H"),
        ("email", "a.b+c@example.org", "a..b@example.org"),
        ("hostname", "db-1.example", "db_1.example"),
        ("ipv4", "192.0.2.1", "192.0.2"),
        ("ipv6", "2001:db8::1", "2001:db8:::1"),
        ("uri", "app://me@[::1]:80/a%20b?c#d", "/a"),
        ("uri-reference", "../a", "a%2"),
        ("uuid", "00000000-0000-4000-8000-00000000000F", "0-0-0-0-0"),
        ("json-pointer", "/a~1b", "/a~b"),
    ] {
        let schema = parse(&format!(r#"{{"format":"{name}"}}"#));
        let passes = |text: &str, formats| schema.validate_with(format!("{text:?}").as_bytes(), formats).is_ok();
        assert!(
            passes(good, Formats::Check) && !passes(bad, Formats::Check) && passes(bad, Formats::Ignore),
            "{name}"
        );
    }
    assert_has(
        parse(r#"{"format":"iban"}"#).validation_warnings(Formats::Check).first().unwrap(),
        "'iban' is not checked",
    );
}

#[test]
fn meta_schemas_are_applied() {
    let schema = parse(r#"{"items":{"$ref":"http://json-schema.org/draft-07/schema#"}}"#);
    assert_eq!(schema.validate(br#"[true,{"items":[{"type":["null"]}]}]"#), Ok(()));
    assert_has(&mismatch(&schema, r#"[{"not":{"maxItems":"1"}}]"#), "at $[0].not.maxItems");
    assert!(schema.can_read(&schema, Policy::Strict).incompatibilities.is_empty());
    let dialect = format!(r#"{{{V2020},"$vocabulary":{{"https://json-schema.org/draft/2020-12/vocab/applicator":true}}}}"#);
    let text = r#"{"$schema":"app:lax","prefixItems":[{"type":"null"},false]}"#;
    let lax = try_parse(text, &[("app:lax", &dialect)], Strictness::New).unwrap();
    assert!(lax.validate(b"[1]").is_ok() && lax.validate(b"[1,2]").is_err());
}
