//! What holds for any schema and any data. The fuzz target and the property tests call it.

use crate::{Formats, JsonStyle, Policy, Schema, SchemaType, Strictness, json, message_pack};

/// `input` is a schema, a zero byte, and data. Panics if an invariant is broken.
pub fn check(input: &[u8]) {
    let mut parts = input.splitn(2, |&byte| byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let data = parts.next().unwrap_or_default();
    assert_parsers_agree(&text);
    message_pack::to_json(data).into_iter().for_each(|text| assert_is_json(&text));
    for kind in [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json] {
        if let Ok(schema) = Schema::parse(kind, &text, &[], Strictness::New) {
            let again = Schema::parse(kind, schema.text(), &[], Strictness::Stored).expect("the stored text parses");
            assert_eq!(again.text(), schema.text());
            assert_eq!(again.normalized_text(), schema.normalized_text());
        }
        if let Ok(schema) = Schema::parse(kind, &text, &[], Strictness::Stored) {
            schema.can_read(&schema, Policy::Strict);
            schema
                .templates()
                .iter()
                .flat_map(|template| &template.json)
                .for_each(|text| assert_is_json(text));
            check_data(&schema, data);
        }
    }
}

fn check_data(schema: &Schema, data: &[u8]) {
    _ = schema.validate_with(data, Formats::Check);
    for style in [JsonStyle::Avro, JsonStyle::Plain, JsonStyle::Exact] {
        _ = schema.encode(&String::from_utf8_lossy(data), style, None);
        if let Ok(text) = schema.decode(data, style) {
            assert_is_json(&text);
            _ = schema.encode(&text, style, None);
        }
    }
}

fn assert_parsers_agree(text: &str) {
    let sorted = |text: &str| {
        let mut tree = json::parse(text)?;
        tree.sort_keys();
        Ok(tree)
    };
    let document = json::Document::parse(text, usize::MAX);
    assert_eq!(document.and_then(|document| sorted(&document.root().to_json())), sorted(text));
}

fn assert_is_json(text: &str) {
    if let Err(error) = json::parse(text) {
        assert!(error.to_string().contains("nested more than"), "{error}: {text}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use proptest::test_runner::RngSeed;

    const SAMPLES: &[&[u8]] = &[
        include_bytes!("../../../../fuzz/corpus/schemas/avro"),
        include_bytes!("../../../../fuzz/corpus/schemas/json_schema"),
        include_bytes!("../../../../fuzz/corpus/schemas/protobuf"),
    ];
    const LEAVES: &[&str] = &[
        "true",
        "false",
        r#"{"type":"integer"}"#,
        r#"{"type":["null","number"]}"#,
        r#"{"minimum":1}"#,
        r#"{"enum":[1,null]}"#,
    ];
    const FORMS: &[&str] = &[
        r#"{"anyOf":[A,B]}"#,
        r#"{"allOf":[A,B]}"#,
        r#"{"not":A}"#,
        r#"{"items":[A],"additionalItems":B}"#,
        r#"{"properties":{"a":A},"additionalProperties":B}"#,
        r#"{"if":A,"then":B}"#,
    ];
    const VALUES: &[&str] = &[
        "null",
        "0",
        "1",
        "1.5",
        r#""s""#,
        "[0]",
        "[1,null]",
        r#"{"a":1}"#,
        r#"{"a":0.5,"b":null}"#,
        r#"{"b":[1]}"#,
    ];

    fn json_schema() -> impl Strategy<Value = String> {
        select(LEAVES).prop_map(str::to_owned).prop_recursive(3, 8, 2, |inner| {
            (select(FORMS), inner.clone(), inner).prop_map(|(form, a, b)| form.replace('A', &a).replace('B', &b))
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn damaged_schemas_and_data_keep_the_invariants(sample in select(SAMPLES), edits in any::<[(Index, Index, bool); 2]>()) {
            let mut input = sample.to_vec();
            for (to, from, overwrite) in edits {
                let (to, byte) = (to.index(input.len()), *from.get(sample));
                if overwrite { input[to] = byte } else { input.insert(to, byte) }
                check(&input);
            }
        }

        #[test]
        fn a_compatible_json_schema_accepts_the_writers_values(reader in json_schema(), writer in json_schema()) {
            let [reader, writer] = [reader, writer].map(|text| Schema::parse(SchemaType::Json, &text, &[], Strictness::New).unwrap());
            prop_assert_eq!(writer.can_read(&writer, Policy::Strict).incompatibilities, [""; 0]);
            if reader.can_read(&writer, Policy::Strict).incompatibilities.is_empty() {
                for value in VALUES.iter().filter(|value| writer.validate(value.as_bytes()).is_ok()) {
                    prop_assert_eq!(reader.validate(value.as_bytes()), Ok(()), "{}", value);
                }
            }
        }
    }
}
