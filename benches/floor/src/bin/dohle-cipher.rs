//! The least that TLS can add to a write: decrypts one record, which stays in the processor's cache, again and again.
//!
//! `dohle-cipher RECORDS`. The cipher is AES-256-GCM, which librdkafka and Java ask for first, and the library is the broker's.

use anyhow::{Context, Result};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

/// The most that a record holds (RFC 8446, section 5.1).
const RECORD_BYTES: usize = 1 << 14;

fn main() -> Result<()> {
    let records = std::env::args().nth(1).and_then(|word| word.parse::<u32>().ok());
    let records = records.context("usage: dohle-cipher RECORDS")?;
    let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[0; 32])?);
    let nonce = || Nonce::assume_unique_for_key([0; 12]);
    let (mut encrypted, mut plain) = (vec![0; RECORD_BYTES], vec![0; RECORD_BYTES]);
    let tag = key.seal_in_place_separate_tag(nonce(), Aad::empty(), &mut encrypted)?;
    for _ in 0..records {
        key.open_separate_gather(nonce(), Aad::empty(), &encrypted, tag.as_ref(), &mut plain)?;
    }
    Ok(())
}
