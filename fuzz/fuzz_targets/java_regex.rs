//! Any text as a pattern in Java's and RE2's syntax, as its replacement and as its input: a result or an error, and no panic.

#![cfg_attr(fuzzing, no_main)]

use dohle_regex::{Limits, Pattern, Re2, Replacement};
use libfuzzer_sys::fuzz_target;

const LIMITS: Limits = Limits {
    backtracks: 1000,
    compiled_bytes: 64 << 10,
};

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(100)]);
    if let Ok(pattern) = Pattern::anywhere(&text, LIMITS)
        && let Ok(replacement) = Replacement::parse(&text, &pattern)
    {
        let _ = pattern.replace_all(&text, &replacement);
    }
    if let Ok(mut pattern) = Re2::for_names(&text, [&*text]) {
        pattern.matches(&text);
    }
});
