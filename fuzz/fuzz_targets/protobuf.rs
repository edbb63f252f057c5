//! Any text as a Protobuf schema, and what follows a zero byte as its data: a result or an error, and no panic.

#![cfg_attr(fuzzing, no_main)]

use dohle_schema::{JsonStyle, Schema, SchemaType, Strictness};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let (text, payload) = bytes.split_at(bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len()));
    if let Ok(schema) = Schema::parse(SchemaType::Protobuf, &String::from_utf8_lossy(text), &[], Strictness::New)
        && let Ok(json) = schema.decode(payload, JsonStyle::Plain)
    {
        let _ = schema.encode(&json, JsonStyle::Plain, None);
    }
});
