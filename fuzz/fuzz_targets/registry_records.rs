//! Any bytes as the records of `_schemas`.

#![cfg_attr(fuzzing, no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| dohle_registry::fuzzing::replay(data));
