//! Any bytes as a key store or trust store in PEM, PKCS#12, JKS or JCEKS: its content or an error, without a panic.

#![cfg_attr(fuzzing, no_main)]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| dohle_tls::fuzzing::key_store(bytes));
