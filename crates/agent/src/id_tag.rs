//! Tags, which make ids out of positions.
//!
//! A position alone is no identity: a cloned machine or a restored disk uses it again for another event. Whoever can store a tag with the
//! events draws a [`random`] one for each batch. Whoever reads what others have written computes a [`Digest`].

use uuid::Uuid;

/// Asks the kernel each time. A generator in this process would be copied with a snapshot of the running machine.
pub(crate) fn random() -> u64 {
    // The fixed bits of one half meet random bits of the other.
    let (high, low) = Uuid::new_v4().as_u64_pair();
    high ^ low
}

/// A CRC-64 of several fields. Stored ids depend on it, so it must never change.
#[derive(Default)]
pub(crate) struct Digest(Vec<u8>);

impl Digest {
    pub(crate) fn number(&mut self, number: u64) -> &mut Digest {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> &mut Digest {
        self.number(bytes.len() as u64).0.extend_from_slice(bytes);
        self
    }

    /// Returns the tag, and starts over.
    pub(crate) fn finish(&mut self) -> u64 {
        let tag = crc_fast::crc64_nvme(&self.0);
        self.0.clear();
        tag
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::event::EventId;

    #[test]
    fn a_digest_is_the_same_in_every_release() {
        let mut digest = Digest::default();
        for _ in 0..2 {
            assert_eq!(digest.number(7).bytes(b"line").finish(), 0x7e8b_0f4a_e562_eeb0);
        }
    }

    proptest! {
        #[test]
        fn an_id_is_parsed_from_its_text(channel in "[a-c0-9.-]{0,9}", partition in 0..i32::MAX, offset in 0..i64::MAX, tag: Option<u64>) {
            let id = EventId { channel: channel.into(), partition, offset, tag };
            prop_assert_eq!(EventId::parse(&id.to_string()), Some(id));
        }
    }
}
