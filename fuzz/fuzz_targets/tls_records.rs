//! Any bytes as the records of a client that has the keys: they are whole before they are read, and few in a row bring no data.

#![no_main]

// Without the crate around it, whose ciphers take minutes to build, and would find no record genuine.
#[expect(dead_code, reason = "a part of it is for the side that sends")]
#[path = "../../crates/tls/src/session/grammar.rs"]
mod grammar;

use grammar::{Grammar, HEADER_BYTES, IDLE_RECORDS_MAX, Meaning, RECORD_BYTES_MAX};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    for is_13 in [false, true] {
        let (mut grammar, mut left, mut idle) = (Grammar::new(is_13), bytes, 0);
        while let Ok(Some(length)) = grammar.whole_record(left) {
            assert!(length <= RECORD_BYTES_MAX);
            let record;
            (record, left) = left.split_at(length);
            let (kind, content) = match record[HEADER_BYTES..].split_last() {
                Some((kind, content)) if is_13 => (*kind, content),
                _ => (record[0], &record[HEADER_BYTES..]),
            };
            match grammar.read(kind, content) {
                Ok(Meaning::Data) => {
                    assert!(kind == grammar::DATA && !content.is_empty());
                    idle = 0;
                }
                Ok(Meaning::NextKey { .. }) if !is_13 => panic!("TLS 1.2 has no next key"),
                Ok(Meaning::Nothing | Meaning::NextKey { .. }) => idle += 1,
                Ok(Meaning::End | Meaning::Failure(_)) | Err(_) => break,
            }
            assert!(idle <= IDLE_RECORDS_MAX);
        }
    }
});
