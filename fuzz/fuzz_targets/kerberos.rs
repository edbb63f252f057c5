//! Any bytes as a Kerberos message, its plaintext, or one of the files that configure Kerberos: an error, never a panic.

#![cfg_attr(fuzzing, no_main)]

use dohle_kerberos::fuzzing;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    fuzzing::messages(bytes);
    fuzzing::files(bytes);
});
