//! Decoded keys, and fields that a table leaves out.

use super::*;

const SECRET: &str = "ann@example.org";

fn excluding(names: &str) -> Writer {
    new_table().excluding(Some(&names.parse().unwrap()))
}

type Part<'a> = Option<(&'a Arc<Schema>, &'a str)>;

impl Writer {
    /// The schemas are JSON Schemas. `@` stands for the secret.
    fn change(&mut self, key: Part<'_>, value: Part<'_>) -> Result<Option<String>> {
        let texts = [key, value].map(|part| part.map(|(_, text)| text.replace('@', SECRET)));
        let [key_bytes, value_bytes] = texts.each_ref().map(|text| text.as_deref().map(str::as_bytes));
        let record = Record {
            key: key_bytes,
            value: value_bytes,
            ..Record::default()
        };
        let [key, value] = [(key, key_bytes), (value, value_bytes)]
            .map(|(part, bytes)| part.zip(bytes).map(|((schema, _), payload)| Value::Encoded { schema, payload }));
        self.append_with_key(&record, key, value.unwrap_or(Value::Bytes))
    }

    fn cells_of<const N: usize>(&mut self, columns: [&str; N]) -> Json {
        let cells = |row: &Json| Json::from_iter(columns.map(|column| row[column].clone()));
        rows(&self.merged()).iter().map(cells).collect()
    }
}

#[test]
fn a_key_is_decoded_for_tombstones_and_error_rows_too() {
    let (id, item) = (object(r#"{"id":{"type":"integer"}}"#), object(r#"{"item":{"type":"string"}}"#));
    let mut writer = new_table();
    let key = Some((&id, r#"{"id":7}"#));
    assert_eq!(writer.change(key, Some((&item, r#"{"item":"tea"}"#))), Ok(None));
    assert_eq!(writer.change(key, None), Ok(None));
    assert!(writer.change(key, Some((&item, "{"))).unwrap().is_some());
    assert_eq!(writer.change(None, None), Ok(None));
    let expected = json!([[{"id": 7}, "tea"], [{"id": 7}, null], [{"id": 7}, null], [null, null]]);
    assert_eq!(writer.cells_of(["kafka_key_decoded", "item"]), expected);
}

#[test]
fn a_bad_key_costs_only_its_column() {
    let typed = |kind: &str| object(&format!(r#"{{"id":{{"type":"{kind}"}}}}"#));
    let (number, integer, text) = (typed("number"), typed("integer"), typed("string"));
    let value = Some((&text, r#"{"id":"v"}"#));
    let mut writer = new_table();
    assert_eq!(writer.change(Some((&number, r#"{"id":0.5}"#)), value), Ok(None));
    assert_eq!(writer.warning(), None);
    for (schema, key, reason) in [
        (&number, "{", "the key is not decoded"),
        (&text, r#"{"id":"a"}"#, "has the type double"),
        (&integer, r#"{"id":9007199254740993}"#, "does not fit"),
    ] {
        assert_eq!(writer.change(Some((schema, key)), value), Ok(None));
        assert!(writer.warning().unwrap().contains(reason), "{:?}", writer.warning());
    }
    let expected = json!([[{"id": 0.5}, "v"], [null, "v"], [null, "v"], [null, "v"]]);
    assert_eq!(writer.cells_of(["kafka_key_decoded", "id"]), expected);
}

#[test]
fn a_field_and_the_key_never_share_a_column() {
    let (text, field) = (
        parse(SchemaType::Json, r#"{"type":"string"}"#),
        object(r#"{"kafka_key_decoded":{"type":"string"}}"#),
    );
    let (key, value) = (Some((&text, r#""k""#)), Some((&field, r#"{"kafka_key_decoded":"v"}"#)));
    for (first_key, first_value, expected) in [(key, None, ["k", "v"]), (None, value, ["v", "k"])] {
        let mut earlier = new_table();
        earlier.change(first_key, first_value).unwrap();
        earlier.change(key, value).unwrap();
        let mut writer = open(earlier.schema.clone(), None);
        writer.change(key, value).unwrap();
        assert_eq!(writer.schema, earlier.schema);
        let second = writer.schema.fields.last().unwrap().name.clone();
        assert_eq!(writer.cells_of(["kafka_key_decoded", &second]), json!([expected]));
    }
}

#[test]
fn an_excluded_value_is_in_no_cell() {
    let key = object(r#"{"id":{"type":"integer"},"email":{"type":"string"}}"#);
    let value = object(
        r#"{"n":{"type":"integer"},"email":{"type":"string"},"open":{},"map":{"type":"object","additionalProperties":{"type":"string"}}}"#,
    );
    let mut writer = excluding("email");
    for (key_text, value_text, is_error) in [
        (
            r#"{"id":1,"email":"@"}"#,
            r#"{"n":1,"email":"@","open":[{"EMAIL":"@","a":1}]}"#,
            false,
        ),
        (
            r#"{"id":"@"}"#,
            r#"{"map":{"email":"@","b":"c"},"undeclared":{"email":"@"}}"#,
            false,
        ),
        (r#"{"email":"@""#, r#"{"email":"@","n":"@"}"#, true),
        (r#"{"id":4}"#, r#"{"email":@}"#, true),
    ] {
        let error = writer.change(Some((&key, key_text)), Some((&value, value_text))).unwrap();
        assert_eq!(error.is_some(), is_error, "{value_text}");
    }
    assert!(!writer.columns().contains("email"));
    let rows = rows(&writer.merged());
    assert!(rows.iter().all(|row| row["kafka_raw"].is_null() && row["kafka_key"].is_null()));
    assert_eq!((&rows[0]["kafka_key_decoded"], &rows[0]["n"]), (&json!({"id": 1}), &json!(1)));
    assert_eq!(rows[0]["open"], r#"[{"a":1}]"#);
    let all = Json::from(rows).to_string();
    assert!(!all.contains("example") && all.contains(r#""c""#), "{all}");
}

#[test]
fn a_renamed_field_stays_out_by_its_alias_also_where_its_type_recurs() {
    let fields = json!([{"name": "mail", "aliases": ["email"], "type": "string"}, {"name": "boss", "type": ["null", "R"]}]);
    let schema = parse(
        SchemaType::Avro,
        &json!({"type": "record", "name": "R", "fields": fields}).to_string(),
    );
    let mut writer = excluding("email");
    writer.put(&schema, r#"{"mail":"a","boss":{"mail":"b","boss":null}}"#);
    assert_eq!(writer.values(), json!([{"boss": r#"{"boss":null}"#}]));
}

#[test]
fn a_protobuf_field_stays_out_under_its_json_name() {
    let text = r#"syntax = "proto3"; message R { string email = 1 [json_name = "mail"]; R boss = 2; }"#;
    let mut writer = excluding("email");
    writer.put(&parse(SchemaType::Protobuf, text), r#"{"mail":"a","boss":{"mail":"b"}}"#);
    assert_eq!(writer.values(), json!([{"boss": "{}"}]));
}

#[test]
fn a_protobuf_field_stays_out_of_an_any() {
    let text = r#"syntax = "proto3"; import "google/protobuf/any.proto"; message R { google.protobuf.Any detail = 1; }
                  message Person { string email = 1 [json_name = "mail"]; int32 age = 2; }"#;
    let schema = parse(SchemaType::Protobuf, text);
    let mut writer = excluding("email?");
    writer.put(&schema, r#"{"detail":{"@type":"x/Person","mail":"a","age":7}}"#);
    writer.put(&schema, r#"{"detail":{"@type":"x/Unknown","value":"CgFh"}}"#);
    let expected = json!([{"detail": r#"{"@type":"x/Person","age":7}"#}, {"detail": r#"{"@type":"x/Unknown"}"#}]);
    assert_eq!(writer.values(), expected);
}

#[test]
fn a_misspelt_name_stops_the_writer_before_any_column_is_added() {
    let person = object(r#"{"email":{"type":"string"}}"#);
    let part = Some((&person, r#"{"email":"@"}"#));
    for (key, value) in [(None, part), (part, None), (part, part)] {
        let mut writer = excluding("emial");
        let refused = writer.change(key, value);
        assert!(
            matches!(&refused, Err(FormatError::UnknownField(text)) if text.contains("Did you mean email?")),
            "{refused:?}"
        );
        assert_eq!((writer.columns(), writer.files().len()), (String::new(), 0));
    }
}

#[test]
fn a_key_that_resembles_an_excluded_name_is_no_misspelling() {
    let (key, value) = (object(r#"{"user_id":{}}"#), object(r#"{"user_ip":{},"n":{}}"#));
    let mut writer = excluding("user_ip,phone?");
    assert_eq!(writer.change(Some((&key, "{}")), Some((&value, "{}"))), Ok(None));
    assert_eq!(writer.change(Some((&key, "{}")), None), Ok(None));
    assert_eq!(writer.unused_names(), Some(vec!["phone"]));
    assert!(rows(&writer.merged()).iter().all(|row| !row["kafka_key"].is_null()));
}
