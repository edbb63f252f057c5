//! Any bytes as the metadata or a manifest of an Iceberg table, and any record of any schema as exactly one row.

#![cfg_attr(fuzzing, no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| dohle_table::invariants::check(bytes));
