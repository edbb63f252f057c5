//! Avro: the stored text, compatibility, data, limits, and what Apache Avro's Java library says.

use crate::json::{self, Value};
use crate::{Comparison, JsonStyle, Policy, Referenced, Schema, SchemaError, SchemaType, Strictness};
use base64::prelude::{BASE64_STANDARD, Engine};

fn try_parse(text: &str, references: &[(&str, &str)]) -> Result<Schema, SchemaError> {
    let references = Vec::from_iter(references.iter().map(|&(name, text)| Referenced { name, text }));
    Schema::parse(SchemaType::Avro, text, &references, Strictness::New)
}

fn parse(text: &str) -> Schema {
    try_parse(text, &[]).unwrap()
}

fn refusal(text: &str) -> String {
    try_parse(text, &[]).unwrap_err().to_string()
}

fn compare(reader: &str, writer: &str) -> Comparison {
    parse(reader).can_read(&parse(writer), Policy::Strict)
}

fn record(name: &str, fields: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#)
}

#[track_caller]
fn assert_has(message: &str, part: &str) {
    assert!(message.contains(part), "{message}");
}

#[test]
fn case_01_spellings_of_one_schema_have_one_text() {
    assert_eq!(parse(r#"{"type":"string"}"#).text(), r#""string""#);
    let spelt = r#"{ "fields": [{"type": {"namespace": "n", "name": "B", "fields": [], "type": "record"}, "name": "b"}], // why
                     "name": "n.A", "type": "record" }"#;
    let stored = r#"{"type":"record","name":"A","namespace":"n","fields":[{"name":"b","type":{"type":"record","name":"B","fields":[]}}]}"#;
    assert_eq!(parse(spelt).text(), stored);
    assert_eq!(parse(spelt).full_name().unwrap(), "n.A");
}

#[test]
fn case_02_the_normalized_text_is_sorted_and_a_fixed_point() {
    let normalized = parse(r#"{"type":"fixed","name":"F","aliases":["b","a"],"size":1,"z":{"y":1,"x":2},"k":1e7}"#).normalized_text();
    assert_eq!(
        normalized,
        r#"{"type":"fixed","name":"F","size":1,"k":1.0E7,"z":{"x":2,"y":1},"aliases":["a","b"]}"#
    );
    assert_eq!(parse(&normalized).text(), normalized);
    assert_eq!(parse(&normalized).normalized_text(), normalized);
}

#[test]
fn case_03_docs_defaults_logical_types_and_attributes_count() {
    let ends = [
        r#""int""#,
        r#""int","doc":"d""#,
        r#""int","default":1"#,
        r#"{"type":"int","logicalType":"date"}"#,
        r#""int","k":1"#,
    ];
    let texts = ends.map(|end| parse(&record("R", &format!(r#"{{"name":"a","type":{end}}}"#))).normalized_text());
    assert_eq!(std::collections::BTreeSet::from(texts).len(), ends.len());
}

#[test]
fn case_08_references_are_nested_shared_and_printed_by_name() {
    let money = record("n.Money", r#"{"name":"cents","type":"int"}"#);
    let [order, refund] = ["n.Order", "n.Refund"].map(|name| record(name, r#"{"name":"sum","type":"Money"}"#));
    let references = [
        ("n.Money", &*money),
        ("n.Order", &order),
        ("money.avsc", &money),
        ("n.Refund", &refund),
    ];
    let schema = try_parse(r#"[ "n.Order", "n.Refund" ]"#, &references).unwrap();
    assert_eq!(schema.text(), r#"["n.Order","n.Refund"]"#);
    assert_eq!(
        schema.decode(&[2, 6], JsonStyle::Avro).unwrap(),
        r#"{"n.Refund":{"sum":{"cents":3}}}"#
    );
    assert_has(&refusal(&order), "the type 'n.Money' is not defined");
}

#[test]
fn case_11_enums_and_aliases() {
    let symbols = |rest: &str| format!(r#"{{"type":"enum","name":"E","symbols":{rest}}}"#);
    assert_has(
        &compare(&symbols(r#"["A"]"#), &symbols(r#"["A","B"]"#)).incompatibilities[0],
        "lacks the writer's symbols B",
    );
    assert_eq!(
        compare(&symbols(r#"["A"],"default":"A""#), &symbols(r#"["A","B"]"#)),
        Comparison::default()
    );
    let old = record("n.Old", r#"{"name":"a","type":"int"}"#);
    let new = |name: &str, alias: &str| {
        format!(r#"{{"type":"record","name":"{name}","aliases":["{alias}"],"fields":[{{"name":"b","aliases":["a"],"type":"long"}}]}}"#)
    };
    assert_eq!(compare(&new("n.New", "Old"), &old), Comparison::default());
    assert_eq!(compare(&new("m.New", "n.Old"), &old), Comparison::default());
    assert_has(
        &compare(&new("m.New", "Old"), &old).incompatibilities[0],
        r#"add "n.Old" to the reader's aliases"#,
    );
}

#[test]
fn case_12_a_stored_schema_with_a_wrong_default_loads_and_gets_a_successor() {
    let text = record("my-record", r#"{"name":"a","type":"int","default":null}"#);
    assert_has(&refusal(&text), "the name 'my-record' must start with");
    let text = text.replace("my-record", "R");
    assert_eq!(refusal(&text), "field 'a' of R: the default null is not of its type, int");
    let stored = Schema::parse(SchemaType::Avro, &text, &[], Strictness::Stored).unwrap();
    assert_eq!(stored.text(), text);
    assert_eq!(
        parse(&text.replace("null", "0")).can_read(&stored, Policy::Strict),
        Comparison::default()
    );
}

#[test]
fn case_21_a_change_that_alters_values_is_incompatible() {
    let logical = |base: &str, name: &str| format!(r#"{{"type":"{base}","logicalType":"{name}"}}"#);
    let decimal =
        |precision: u8, scale: u8| format!(r#"{{"type":"bytes","logicalType":"decimal","precision":{precision},"scale":{scale}}}"#);
    let plain = |name: &str| format!(r#""{name}""#);
    let found = |new: &str, old: &str| {
        let [new, old] = [new, old].map(|ty| record("R", &format!(r#"{{"name":"amount","type":["null",{ty}]}}"#)));
        compare(&new, &old).incompatibilities
    };
    assert_has(
        &found(&decimal(9, 3), &decimal(9, 2))[0],
        "field 'amount': the writer's decimal of precision 9 and scale 2 is read as",
    );
    for (new, old, is_compatible) in [
        (decimal(12, 2), decimal(9, 2), true),
        (decimal(8, 2), decimal(9, 2), false),
        (plain("bytes"), decimal(9, 2), false),
        (decimal(9, 2), plain("string"), false),
        (logical("long", "timestamp-micros"), logical("long", "timestamp-millis"), false),
        (logical("long", "timestamp-millis"), logical("int", "date"), false),
        (logical("long", "timestamp-millis"), plain("long"), true),
        (plain("double"), plain("int"), true),
        (plain("double"), plain("long"), false),
        (plain("float"), plain("int"), false),
        (plain("bytes"), plain("string"), true),
        (plain("string"), plain("bytes"), false),
        (r#""double","long""#.to_owned(), plain("long"), true),
    ] {
        assert_eq!(found(&new, &old).is_empty(), is_compatible, "{old} to {new}");
    }
}

#[test]
fn an_incompatibility_names_the_field_and_a_way_out() {
    let order = |fields| {
        let lines = format!(r#"{{"type":"array","items":{}}}"#, record("Line", fields));
        record("Order", &format!(r#"{{"name":"lines","type":["null",{lines}]}}"#))
    };
    let messages = compare(&order(r#"{"name":"sku","type":"int"}"#), &order("")).incompatibilities;
    assert_eq!(messages.len(), 1);
    assert_has(&messages[0], "field 'lines[].sku'");
    assert_has(&messages[0], "give the field a default");
}

#[test]
fn the_plain_style_is_readable_and_exact() {
    let decimal = r#""logicalType":"decimal","precision":40,"scale":2"#;
    for (schema, json, bytes) in [
        (format!(r#""bytes",{decimal}"#), "-1.28", &[2, 0x80][..]),
        (format!(r#""bytes",{decimal}"#), "1.28", &[4, 0, 0x80]),
        (format!(r#""bytes",{decimal}"#), "0.00", &[2, 0]),
        (
            format!(r#""bytes",{decimal}"#),
            "184467440737095516.16",
            &[18, 1, 0, 0, 0, 0, 0, 0, 0, 0],
        ),
        (format!(r#""fixed","name":"F","size":3,{decimal}"#), "-0.01", &[0xff; 3]),
        (r#""int","logicalType":"date""#.into(), r#""1969-12-31""#, &[1]),
        (r#""int","logicalType":"time-millis""#.into(), r#""00:00:00.001""#, &[2]),
        (
            r#""long","logicalType":"timestamp-micros""#.into(),
            r#""1969-12-31T23:59:59.999999Z""#,
            &[1],
        ),
        (
            r#""long","logicalType":"local-timestamp-millis""#.into(),
            r#""1970-01-01T00:00:00""#,
            &[0],
        ),
        (
            r#""int","logicalType":"date""#.into(),
            "2147483647",
            &[0xfe, 0xff, 0xff, 0xff, 0x0f],
        ),
        (r#""bytes""#.into(), r#""/w==""#, &[2, 0xff]),
        (r#""array","items":["double","null","long"]"#.into(), "[null,3]", &[4, 2, 4, 6, 0]),
    ] {
        let schema = parse(&format!(r#"{{"type":{schema}}}"#));
        assert_eq!(schema.decode(bytes, JsonStyle::Plain).unwrap(), json);
        assert_eq!(schema.encode(json, JsonStyle::Plain, None).unwrap(), bytes, "{json}");
    }
    assert!(
        parse(&format!(r#"{{"type":"bytes",{decimal}}}"#))
            .encode("1.234", JsonStyle::Plain, None)
            .is_err()
    );
}

#[test]
fn bad_data_is_refused_with_its_path() {
    let schema = parse(&record(
        "R",
        r#"{"name":"a","type":{"type":"array","items":["null","int"]}},{"name":"b","type":"int","default":1}"#,
    ));
    assert_eq!(schema.encode(r#"{"a":[]}"#, JsonStyle::Avro, None).unwrap(), [0, 2]);
    let refused = |json| schema.encode(json, JsonStyle::Avro, None).unwrap_err().to_string();
    assert_has(
        &refused(r#"{"a":[null,1]}"#),
        r#"at $.a[1]: expected a value wrapped as {"type": value}"#,
    );
    assert_eq!(refused(r#"{"a":[],"c":1}"#), "the record has no field 'c'");
    assert_eq!(
        refused(r#"{"a":[],"b":2147483648}"#),
        "at $.b: expected int, found a number '2147483648'"
    );
    let invalid = |bytes: &[u8]| schema.validate(bytes).unwrap_err().to_string();
    assert_eq!(invalid(&[2, 4]), "at $.a[0]: the index 2 is not among the 2 branches of the union");
    assert_eq!(invalid(&[0]), "at $.b: the data ends before the value does");
    assert_eq!(invalid(&[0, 2, 0]), "the value ends 1 bytes before the data does");
    assert_eq!(schema.decode(&[1, 2, 0, 0, 2], JsonStyle::Avro).unwrap(), r#"{"a":[null],"b":1}"#);
}

#[test]
fn endless_and_exponential_values_reach_a_limit() {
    let nulls = parse(r#"{"type":"array","items":"null"}"#);
    assert_has(
        &nulls.validate(&[0xfe, 0xff, 0xff, 0xff, 0xff, 0x7f, 0]).unwrap_err().to_string(),
        "steps",
    );
    let endless = parse(&record("R", r#"{"name":"r","type":"R"}"#));
    assert_has(&endless.decode(&[], JsonStyle::Avro).unwrap_err().to_string(), "levels deep");
    let endless_default = record("R", r#"{"name":"r","type":["R"],"default":{}}"#);
    assert_has(&refusal(&endless_default), "levels deep");
    let stored = Schema::parse(SchemaType::Avro, &endless_default, &[], Strictness::Stored).unwrap();
    assert_has(&stored.encode("{}", JsonStyle::Plain, None).unwrap_err().to_string(), "levels deep");
    let either = r#"{"name":"x","type":["A","B"]}"#;
    let ambiguous = parse(&format!("[{},{}]", record("A", either), record("B", either)));
    let nested = r#"{"x":"#.repeat(60) + "1" + &"}".repeat(60);
    assert_has(&ambiguous.encode(&nested, JsonStyle::Plain, None).unwrap_err().to_string(), "steps");
}

#[test]
fn deep_schemas_work_or_reach_a_limit() {
    let arrays = parse(&(r#"{"type":"array","items":"#.repeat(256) + r#""int""# + &"}".repeat(256)));
    assert_eq!(arrays.can_read(&arrays, Policy::Strict), Comparison::default());
    let records = parse(&(0..85).fold(r#""int""#.to_owned(), |inner, n| {
        record(&format!("R{n}"), &format!(r#"{{"name":"a","type":{inner}}}"#))
    }));
    assert_eq!(records.validate(&[0]), Ok(()));
    let link = |n: usize| record(&format!("R{n}"), &format!(r#"{{"name":"a","type":"R{}"}}"#, n.saturating_sub(1)));
    let chain = Vec::from_iter((0..2000).map(link));
    let backwards = Vec::from_iter(chain.iter().rev().map(String::as_str));
    assert_has(&refusal(&format!("[{}]", backwards.join(","))), "levels deep");
    let long = try_parse(r#""R1999""#, &Vec::from_iter(chain.iter().map(|text| (&**text, &**text)))).unwrap();
    assert_has(&long.can_read(&long, Policy::Strict).incompatibilities[0], "levels deep");
    assert!(
        try_parse(&" ".repeat(crate::limits::SCHEMA_BYTES_MAX + 1), &[])
            .unwrap_err()
            .is_too_large()
    );
}

/// `tests/clients/test_avro_oracle.py` recorded the sample, and passes many more pairs in `DOHLE_AVRO_CASES`.
#[test]
fn java_agrees() {
    let live = std::env::var_os("DOHLE_AVRO_CASES").map(|path| std::fs::read_to_string(path).unwrap());
    let cases = live.as_deref().unwrap_or(include_str!("recorded.jsonl"));
    for line in cases.lines() {
        let case = json::parse(line).unwrap();
        let text = |key: &str| case.get(key).and_then(Value::as_str);
        let [old, new] = ["old", "new"].map(|key| try_parse(text(key).unwrap(), &[]));
        assert_eq!(old.as_ref().ok().map(Schema::text), text("old_text"), "{line}");
        assert_eq!(new.as_ref().ok().map(Schema::text), text("new_text"), "{line}");
        let (Ok(old), Ok(new)) = (old, new) else { continue };
        for (key, reader, writer) in [("backward", &new, &old), ("forward", &old, &new)] {
            let messages = reader.can_read(writer, Policy::Strict).incompatibilities;
            // Java also allows changes that alter values.
            let is_alteration = |message: &String| message.contains("changes or cannot hold some values");
            assert_eq!(
                Some(messages.iter().all(is_alteration)),
                case.get(key).unwrap().as_bool(),
                "{key}: {messages:?} {line}"
            );
        }
        let Some(binary) = text("binary") else { continue };
        let binary = BASE64_STANDARD.decode(binary).unwrap();
        let decoded = old.decode(&binary, JsonStyle::Avro).unwrap();
        for json in [text("json").unwrap(), &decoded] {
            assert_eq!(old.encode(json, JsonStyle::Avro, None).as_ref(), Ok(&binary), "{json} {line}");
        }
    }
    assert!(cases.lines().count() >= 100);
    println!("{} pairs agree", cases.lines().count());
}

#[test]
fn a_refused_date_or_time_gets_an_example_that_is_accepted() {
    for (ty, logical) in [
        ("int", "date"),
        ("int", "time-millis"),
        ("long", "timestamp-micros"),
        ("long", "local-timestamp-nanos"),
    ] {
        let schema = parse(&format!(r#"{{"type":"{ty}","logicalType":"{logical}"}}"#));
        let message = schema.encode(r#""noon""#, JsonStyle::Plain, None).unwrap_err().to_string();
        let example = format!("{:?}", message.split('"').nth(1).unwrap());
        let encoded = schema.encode(&example, JsonStyle::Plain, None).unwrap();
        assert_eq!(schema.decode(&encoded, JsonStyle::Plain).unwrap(), example);
    }
}

#[test]
fn the_resolved_text_defines_each_referenced_type_at_its_first_use() {
    let id = r#"{"type":"fixed","name":"Id","size":4}"#;
    let pair = |first: &str| record("Pair", &format!(r#"{{"name":"a","type":{first}}},{{"name":"b","type":"Id"}}"#));
    let schema = try_parse(&pair(r#""Id""#), &[("Id", id)]).unwrap();
    assert_eq!(schema.resolved_text().unwrap(), parse(&pair(id)).text());
}

#[test]
fn the_exact_style_names_a_branch_that_looks_like_another() {
    let record = |name: &str| format!(r#"{{"type":"record","name":"{name}","fields":[{{"name":"id","type":"int"}}]}}"#);
    let records = format!("[{},{}]", record("Order"), record("shop.Refund"));
    let (optional, map) = (
        format!(r#"["null",{}]"#, record("Order")),
        r#"["string",{"type":"map","values":"string"}]"#,
    );
    let cases: [(&str, &[u8], &str); 10] = [
        (&records, &[0, 2], r#"{"Order":{"id":1}}"#),
        (&records, &[2, 2], r#"{"shop.Refund":{"id":1}}"#),
        (&optional, &[2, 2], r#"{"id":1}"#),
        (r#"["null","int","long"]"#, &[4, 2], r#"{"long":1}"#),
        (r#"["null","int","long"]"#, &[0], "null"),
        (r#"["string","int"]"#, &[2, 2], "1"),
        (r#"["string","bytes"]"#, &[2, 2, 0xff], r#"{"bytes":"/w=="}"#),
        (
            r#"["string",{"type":"int","logicalType":"date"}]"#,
            &[2, 0],
            r#"{"int":"1970-01-01"}"#,
        ),
        (r#"["string","float"]"#, &[2, 0, 0, 0x80, 0x7f], r#"{"float":"Infinity"}"#),
        (map, b"\x02\x02\x0cstring\x02x\0", r#"{"map":{"string":"x"}}"#),
    ];
    for (schema, bytes, json) in cases {
        let schema = parse(schema);
        assert_eq!(schema.decode(bytes, JsonStyle::Exact).unwrap(), json);
        for style in [JsonStyle::Exact, JsonStyle::Plain] {
            assert_eq!(schema.encode(json, style, None).unwrap(), bytes, "{json}");
        }
    }
    let branch = |style| parse(map).encode(r#"{"string":"x"}"#, style, None).unwrap()[0];
    assert_eq!([JsonStyle::Exact, JsonStyle::Plain].map(branch), [0, 2]);
}
