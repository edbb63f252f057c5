//! Any bytes as a message of format 0 or 1: refused with an error, or converted into a batch that can be decoded.

#![cfg_attr(fuzzing, no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| dohle_adopt_logs::old_message::fuzz(data));
