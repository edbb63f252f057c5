//! Any bytes as a peer's certificate chain: accepted or rejected, without a panic.

#![cfg_attr(fuzzing, no_main)]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| dohle_tls::fuzzing::certificates(bytes));
