//! Any bytes as a text, an address and a property file: text or an error, in time and memory that grow with the bytes.

#![cfg_attr(fuzzing, no_main)]

use dohle_service::host_port;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = dohle_text::decode(bytes) {
        assert!(text.len() <= 2 * bytes.len());
        // Whatever the strict grammar accepts, the lenient one reads the same way.
        if let Some(parts) = host_port::split_strict(&text) {
            assert_eq!(host_port::split(&text), Some(parts));
        }
        assert!(host_port::split_optional(&text).0.len() <= text.len());
    }
    for property in dohle_text::properties::parse(bytes).unwrap_or_default() {
        assert!(property.key.len() + property.value.len() <= 2 * bytes.len());
    }
});
