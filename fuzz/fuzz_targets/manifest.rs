//! Any bytes are refused as a log's manifest, or are exactly the encoding of one.

#![cfg_attr(fuzzing, no_main)]

use dohle_protocol::batch::crc32c;
use dohle_storage::manifest::Manifest;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    // With its checksum, so that the input reaches the parser.
    let checksummed = [data, &crc32c(data).to_be_bytes()].concat();
    for bytes in [data, &checksummed[..]] {
        if let Ok(manifest) = Manifest::decode(bytes) {
            assert_eq!(manifest.encode(), bytes);
        }
    }
});
