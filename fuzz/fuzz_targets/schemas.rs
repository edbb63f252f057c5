//! Any text as a schema of each format, and any bytes as its data: a result or an error, and no panic.

#![cfg_attr(fuzzing, no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| dohle_schema::invariants::check(bytes));
