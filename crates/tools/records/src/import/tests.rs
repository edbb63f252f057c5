//! Lines to records, without a registry. `tests/clients/test_produce.py` has the cases with one.

use dohle_protocol::record::Header;
use dohle_schema::{JsonStyle, Schema, SchemaType, Strictness};
use futures_util::FutureExt;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::decoding::{self, Decoder};
use crate::line::LineFormat;
use crate::line::tests::record;

fn options(format: Format, key_field: Option<&str>) -> Options {
    Options {
        format,
        key_field: key_field.map(str::to_owned),
        keeps_partition: false,
        keeps_time: false,
        is_compacted: false,
    }
}

fn import(options: Options, input: &[u8]) -> Result<Vec<ProducerRecord>, String> {
    let mut importer = Importer::new("t".into(), None, options);
    let mut records = Vec::new();
    for line in input.split(|byte| *byte == b'\n') {
        let read = importer
            .read(Bytes::copy_from_slice(line))
            .now_or_never()
            .expect("no registry is asked");
        records.extend(read.map_err(|error| error.to_string())?);
    }
    importer.finish().map(|()| records).map_err(|error| error.to_string())
}

/// Each record as `KEY=VALUE`.
fn pairs(format: Format, key_field: Option<&str>, input: &str) -> Result<Vec<String>, String> {
    let text = |bytes: Option<Bytes>| bytes.map_or("<null>".to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned());
    let records = import(options(format, key_field), input.as_bytes())?;
    Ok(records
        .into_iter()
        .map(|record| format!("{}={}", text(record.key), text(record.value)))
        .collect())
}

fn exported(record: &dohle_client::ConsumerRecord, formats: [decoding::Format; 2]) -> String {
    let decoder = Decoder::new(None, None);
    let decoded =
        [(Part::Key, formats[0]), (Part::Value, formats[1])].map(|(part, format)| decoder.decode_now(record, part, format).unwrap());
    let mut line = Vec::new();
    LineFormat::Jsonl.write(record, &decoded, &mut line);
    String::from_utf8(line).unwrap()
}

#[test]
fn a_written_line_needs_only_a_value() {
    let lines = r#"{"value":"a"}

{"key":7,"value":{"id": 1}}
{"key":"k","value_encoding":"text","value":null}
{"key_encoding":"null","key":"new","value_encoding":"text","value":{"repaired":true}}"#;
    let expected = ["<null>=a", r#"7={"id":1}"#, "k=<null>", r#"new={"repaired":true}"#];
    assert_eq!(pairs(Format::Jsonl, None, lines).unwrap(), expected);
}

#[test]
fn a_bad_line_is_named_with_its_cause() {
    for (format, input, expected) in [
        (
            Format::Jsonl,
            "{\"value\":1}\n\n{\"key\":\"k\"}",
            "Line 3: it has no field \"value\"",
        ),
        (Format::Jsonl, r#"{"id":1}"#, "--format value"),
        (Format::Jsonl, r#"{"value":"a""#, "not one JSON object"),
        (Format::Jsonl, r#"{"value":"?","value_encoding":"base64"}"#, "value is not base64"),
        (Format::Jsonl, r#"{"value":1,"headers":{"a":"b"}}"#, "headers must be a list"),
        (
            Format::Jsonl,
            r#"{"value":1,"value_encoding":"json","value_bytes":"AAAAAAEC"}"#,
            "no registry is named",
        ),
        (Format::Value, "a\0\n", "Line 1: it is not UTF-8"),
        (
            Format::Csv,
            "a,b\n1,\"two\nlines\"\n3",
            "Line 4: it has 1 cells, and the header has 2",
        ),
        (Format::Csv, "Report\na,b\n1,2", "Line 2: it has 2 cells"),
        (Format::Csv, "a,b\n1,\"open\n2,3\n", "Line 2: a quotation mark is never closed"),
        (Format::Csv, "a,b,a", "the column \"a\" twice"),
        (Format::Csv, ",a\n0,1", "column 1 has no name"),
    ] {
        let error = pairs(format, None, input).unwrap_err();
        assert!(error.contains(expected), "{input}: {error}");
    }
}

#[test]
fn an_older_record_from_another_partition_replaces_no_value_of_a_compacted_topic() {
    let line = |(partition, time, value)| format!("{{\"partition\":{partition},\"timestamp\":{time},\"key\":\"k\",\"value\":{value}}}\n");
    let lines = [(0, 9, "1"), (0, 8, "2"), (1, 5, "3"), (1, 7, "null"), (1, 9, "4")]
        .map(line)
        .concat();
    let values = |is_compacted| {
        let options = Options {
            is_compacted,
            ..options(Format::Jsonl, None)
        };
        let records = import(options, lines.as_bytes()).unwrap();
        Vec::from_iter(records.into_iter().map(|record| record.value.unwrap_or_default()))
    };
    assert_eq!(values(true), ["1", "2", "4"]);
    assert_eq!(values(false), ["1", "2", "3", "", "4"]);
}

#[test]
fn the_key_comes_from_a_field() {
    let lines = "{\"a\":{\"id\":9007199254740993}}\n{\"a.id\":\"한\"}";
    let records = pairs(Format::Value, Some("a.id"), lines).unwrap();
    assert_eq!(
        records,
        [r#"9007199254740993={"a":{"id":9007199254740993}}"#, r#"한={"a.id":"한"}"#]
    );
    assert!(
        pairs(Format::Value, Some("id"), r#"{"id":null}"#)
            .unwrap_err()
            .contains("missing or empty")
    );
}

#[test]
fn a_table_reads_the_same_whoever_saved_it() {
    for input in [
        "id,name\n007,\"Kim, \"\"J\"\"\"\n",
        "\"id\";\"name\"\n007;\"Kim, \"\"J\"\"\"\n;\n",
        "id, name\n007, \"Kim, \"\"J\"\"\"",
        "sep=|\nid|name\n\n007|Kim, \"J\"",
        "\n id\tname \t\n007\tKim, \"J\"\t\n",
    ] {
        let records = pairs(Format::Csv, Some("id"), input).unwrap();
        assert_eq!(records, [r#"007={"id":"007","name":"Kim, \"J\""}"#], "{input}");
    }
}

#[test]
fn a_cell_gets_the_type_of_its_field() {
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"long"},{"name":"zip","type":"string"},
        {"name":"paid","type":["null","boolean"]},{"name":"note","type":["null","string"],"default":null}]}"#;
    let schema = Schema::parse(SchemaType::Avro, schema, &[], Strictness::New).unwrap();
    let mut rows = Rows::new(Some(Arc::new(schema)));
    let objects = ["ID,Zip,paid,note", " 1 ,007,TRUE,1", "2,,,"].map(|line| rows.read(line).unwrap().unwrap_or_default());
    assert_eq!(
        objects,
        [
            "",
            r#"{"id":1,"zip":"007","paid":true,"note":"1"}"#,
            r#"{"id":2,"zip":"","paid":null}"#
        ]
    );
}

#[test]
fn a_spreadsheets_count_of_days_is_no_date() {
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}"#;
    let schema = Arc::new(Schema::parse(SchemaType::Avro, schema, &[], Strictness::New).unwrap());
    let mut rows = Rows::new(Some(schema.clone()));
    let mut is_valid = |line| {
        rows.read(line)
            .unwrap()
            .map(|json| schema.encode(&json, JsonStyle::Plain, None).is_ok())
    };
    let lines = ["at", "2027-01-05T18:00:00Z", "1799172000000", "46392", "1799172000"];
    assert_eq!(lines.map(&mut is_valid), [None, Some(true), Some(true), Some(false), Some(false)]);
}

#[test]
fn edited_integers_and_message_pack_are_encoded_again() {
    let formats = [decoding::Format::Integer, decoding::Format::Auto];
    let line = exported(&record(Some(b"\0\x07"), Some(b"\x81\xa1a\x01")), formats);
    let edited = |line: String| import(options(Format::Jsonl, None), line.as_bytes()).map(|mut records| records.remove(0));
    let written = edited(line.replace(r#""key":7"#, r#""key":-2"#).replace(r#""a":1"#, r#""a":[true]"#)).unwrap();
    assert_eq!(
        (written.key.unwrap(), written.value.unwrap()),
        (b"\xff\xfe"[..].into(), b"\x81\xa1a\x91\xc3"[..].into())
    );
    assert!(
        edited(line.replace(r#""key":7"#, r#""key":70000"#))
            .unwrap_err()
            .contains("2 bytes")
    );
    let binary = exported(&record(None, Some(b"\x92\xc4\x01\xff\x01")), formats);
    assert!(edited(binary.replace(",1]", ",2]")).unwrap_err().contains("types that JSON lacks"));
}

fn any_bytes() -> impl Strategy<Value = Bytes> {
    let message_pack = any::<(u8, f32)>().prop_map(|(byte, float)| [&[0x92, 0xc4, 1, byte, 0xca][..], &float.to_be_bytes()].concat());
    prop_oneof![any::<Vec<u8>>(), "(?s).{0,9}".prop_map(String::into_bytes), message_pack].prop_map(Bytes::from)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_exported_record_is_restored(
        key in proptest::option::of(any_bytes()),
        value in proptest::option::of(any_bytes()),
        headers in proptest::collection::vec((prop_oneof![any_bytes(), Just("h".into())], proptest::option::of(any_bytes())), 0..4),
        (partition, timestamp_ms) in (0..i32::MAX, 0..i64::MAX),
    ) {
        let headers = Vec::from_iter(headers.into_iter().map(|(key, value)| Header { key, value }));
        let stored = dohle_client::ConsumerRecord { partition, timestamp_ms, headers, ..record(key.as_deref(), value.as_deref()) };
        let line = exported(&stored, [decoding::Format::Auto; 2]);
        prop_assert!(is_exported_line(line.as_bytes()));
        let keeping = Options { keeps_partition: true, keeps_time: true, ..options(Format::Jsonl, None) };
        let [written] = &import(keeping, line.as_bytes()).unwrap()[..] else { panic!("one line is one record") };
        prop_assert_eq!((&written.key, &written.value, &written.headers), (&key, &value, &stored.headers));
        prop_assert_eq!((written.partition, written.timestamp_ms), (Some(partition), Some(timestamp_ms)));
    }

    #[test]
    fn any_quoted_cells_become_their_text(cells in proptest::collection::vec("[a-z,;\t\n\" 한]{0,6}x", 2)) {
        let quoted = Vec::from_iter(cells.iter().map(|cell| format!("\"{}\"", cell.replace('"', "\"\""))));
        let records = import(options(Format::Csv, None), format!("a,b\n{}", quoted.join(",")).as_bytes()).unwrap();
        let object: serde_json::Value = serde_json::from_slice(records[0].value.as_ref().unwrap()).unwrap();
        prop_assert_eq!(object, serde_json::json!({"a": cells[0], "b": cells[1]}));
    }
}
