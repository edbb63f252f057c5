//! The bytes of a journal: two copies of a header, then a ring of frames that hold entries. See docs/internals/formats.md.
//!
//! A frame's LSN (log sequence number) is the number of bytes written to the ring before it.

use bytes::{Buf, BufMut, BytesMut};
use dohle_protocol::batch::crc32c;
use dohle_protocol::id::{Offset, TopicId};
use uuid::Uuid;

use super::Folder;
use crate::blocks::{self, BLOCK_BYTES};
use crate::limits;
use crate::log_dir::parse_log_dir;

pub(super) const BLOCK: u64 = BLOCK_BYTES as u64;
pub(super) const HEADER_POSITIONS: [u64; 2] = [0, BLOCK];
pub(super) const RING_POSITION: u64 = 2 * BLOCK;

/// The first bytes of the header, which the version of the format follows.
const MAGIC: &[u8] = b"DOHLEJN";
/// Version 0 differs only in that it has no creations, and smaller frames.
const VERSION: u8 = b'1';
const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 28;
const CRC_BYTES: usize = 4;
const APPEND: u8 = 1;
const REVOKE: u8 = 2;
const CREATE: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    /// A random id that each write to the journal repeats, so that a client's records cannot be mistaken for the start of a write.
    pub(super) id: u64,
    pub(super) ring_bytes: u64,
    /// The position in the journal, in bytes ever written, at which a replay starts.
    pub(super) start: u64,
}

impl Header {
    pub(super) fn encode(&self) -> BytesMut {
        let mut out = aligned(BLOCK_BYTES);
        out.put_slice(MAGIC);
        out.put_u8(VERSION);
        out.put_u64(self.id);
        out.put_u64(self.ring_bytes);
        out.put_u64(self.start);
        seal(out)
    }

    pub(super) fn decode(block: &[u8]) -> Option<Header> {
        let mut fields = unseal(block, HEADER_BYTES)?.strip_prefix(MAGIC)?;
        if !(b'0'..=VERSION).contains(&fields.get_u8()) {
            return None;
        }
        let (id, ring_bytes, start) = (fields.get_u64(), fields.get_u64(), fields.get_u64());
        let is_valid = |number: u64| number.is_multiple_of(BLOCK) && number < 1 << 62;
        (ring_bytes > 0 && is_valid(ring_bytes) && is_valid(start)).then_some(Header { id, ring_bytes, start })
    }

    /// The file position of `lsn`, and how many of `length` bytes lie there before the ring wraps around.
    pub(super) fn locate(&self, lsn: u64, length: usize) -> (u64, usize) {
        let offset = lsn % self.ring_bytes;
        (RING_POSITION + offset, (self.ring_bytes - offset).min(length as u64) as usize)
    }
}

/// One write to the journal. It is padded to whole blocks, so a torn write cannot damage an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) id: u64,
    pub(super) lsn: u64,
    /// The journal position after the last earlier frame with a revocation. Replay uses it to tell whether a corrupt frame may have held one.
    pub(super) revocations_end: u64,
    pub(super) entry_bytes: usize,
}

impl Frame {
    /// The size in the ring of a frame with `entry_bytes` of entries.
    pub(super) fn size(entry_bytes: usize) -> usize {
        (FRAME_HEADER_BYTES + entry_bytes + CRC_BYTES).next_multiple_of(BLOCK_BYTES)
    }

    /// The frame, followed by `zeros`.
    pub(super) fn encode(&self, entries: &[u8], zeros: usize) -> BytesMut {
        let length = Frame::size(self.entry_bytes) + zeros;
        let mut out = aligned(length);
        out.put_u64(self.id);
        out.put_u64(self.lsn);
        out.put_u64(self.revocations_end);
        out.put_u32(self.entry_bytes as u32);
        out.put_slice(entries);
        let mut out = seal(out);
        out.resize(length, 0);
        out
    }

    /// Reads a frame's header without verifying the checksum.
    pub(super) fn peek(block: &[u8]) -> Option<Frame> {
        let mut fields = block.get(..FRAME_HEADER_BYTES)?;
        let frame = Frame {
            id: fields.get_u64(),
            lsn: fields.get_u64(),
            revocations_end: fields.get_u64(),
            entry_bytes: fields.get_u32() as usize,
        };
        // Allow one extra block for the header fields of the last append, and for an entry that cancels appends.
        (frame.entry_bytes as u64 <= limits::JOURNAL_STAGED_BYTES_MAX + BLOCK).then_some(frame)
    }

    /// The encoded entries in `bytes`, the whole frame. `None` if the checksum does not match.
    pub(super) fn entries<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        unseal(bytes, FRAME_HEADER_BYTES + self.entry_bytes)?.get(FRAME_HEADER_BYTES..)
    }
}

/// One record of the journal. `log` is the name of a partition's directory, and a segment is identified by its base offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Entry<'a> {
    Append {
        log: &'a str,
        segment: Offset,
        position: u64,
        bytes: &'a [u8],
    },
    /// Precedes the first append to a segment whose name may not be durable.
    Create { log: &'a str, segment: Offset, folder: Folder },
    /// Cancels the earlier entries of the log's segments up to and including `through`.
    Revoke { log: &'a str, through: Offset },
}

impl<'a> Entry<'a> {
    /// The log and the segment that the entry names.
    pub(super) fn subject(&self) -> (&'a str, Offset) {
        match *self {
            Entry::Append { log, segment, .. } | Entry::Create { log, segment, .. } => (log, segment),
            Entry::Revoke { log, through } => (log, through),
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let (log, segment) = self.subject();
        out.put_u8(match self {
            Entry::Append { .. } => APPEND,
            Entry::Create { .. } => CREATE,
            Entry::Revoke { .. } => REVOKE,
        });
        out.put_u16(log.len() as u16);
        out.put_slice(log.as_bytes());
        out.put_i64(segment.0);
        match *self {
            Entry::Append { position, bytes, .. } => {
                out.put_u64(position);
                out.put_u32(bytes.len() as u32);
                out.put_slice(bytes);
            }
            Entry::Create { folder, .. } => {
                out.put_u128(folder.topic_id.0.as_u128());
                out.put_u8(folder.has_durable_mark.into());
            }
            Entry::Revoke { .. } => {}
        }
    }

    /// Takes one entry off `input`. `None` if it is malformed.
    pub(super) fn decode(input: &mut &'a [u8]) -> Option<Entry<'a>> {
        let (kind, name_bytes) = (input.try_get_u8().ok()?, input.try_get_u16().ok()?);
        let log = str::from_utf8(input.split_off(..usize::from(name_bytes))?).ok()?;
        // The name becomes part of a path, so it must be that of a partition's directory.
        parse_log_dir(log)?;
        let segment = Offset(input.try_get_i64().ok()?);
        match kind {
            APPEND => {
                let (position, length) = (input.try_get_u64().ok()?, input.try_get_u32().ok()?);
                let bytes = input.split_off(..length as usize)?;
                Some(Entry::Append {
                    log,
                    segment,
                    position,
                    bytes,
                })
            }
            CREATE => {
                let folder = Folder {
                    topic_id: TopicId(Uuid::from_u128(input.try_get_u128().ok()?)),
                    has_durable_mark: input.try_get_u8().ok()? == 1,
                };
                Some(Entry::Create { log, segment, folder })
            }
            REVOKE => Some(Entry::Revoke { log, through: segment }),
            _ => None,
        }
    }
}

/// An empty buffer that is aligned for direct I/O.
pub(super) fn aligned(capacity: usize) -> BytesMut {
    blocks::split_aligned(&mut BytesMut::with_capacity(capacity + BLOCK_BYTES), 0, capacity)
}

/// Appends the checksum and the padding.
fn seal(mut out: BytesMut) -> BytesMut {
    out.put_u32(crc32c(&out));
    out.resize(out.len().next_multiple_of(BLOCK_BYTES), 0);
    out
}

/// The first `length` bytes, if their checksum follows them.
fn unseal(bytes: &[u8], length: usize) -> Option<&[u8]> {
    let (content, mut rest) = bytes.split_at_checked(length)?;
    (rest.try_get_u32().ok()? == crc32c(content)).then_some(content)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_name_that_leaves_the_log_directory_is_malformed() {
        for log in ["../t-0", "/t-0", "t-0/..", "..", ""] {
            let mut encoded = Vec::new();
            Entry::Revoke { log, through: Offset(0) }.encode(&mut encoded);
            assert_eq!(Entry::decode(&mut &encoded[..]), None, "{log}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_frame_round_trips_and_detects_any_flipped_bit(
            bytes in prop::collection::vec(any::<u8>(), 0..200),
            (segment, position, at) in any::<(i64, u64, usize)>(),
            folder in any::<Option<(u128, bool)>>(),
        ) {
            let (log, segment) = ("a.b-7", Offset(segment));
            let entry = match folder {
                Some((id, has_durable_mark)) => {
                    Entry::Create { log, segment, folder: Folder { topic_id: TopicId(Uuid::from_u128(id)), has_durable_mark } }
                }
                None => Entry::Append { log, segment, position, bytes: &bytes },
            };
            let mut entries = Vec::new();
            entry.encode(&mut entries);
            prop_assert_eq!(Entry::decode(&mut &entries[..at % entries.len()]), None);

            let frame = Frame { id: 1, lsn: 2, revocations_end: 3, entry_bytes: entries.len() };
            let mut encoded = frame.encode(&entries, 0);
            prop_assert_eq!(Frame::peek(&encoded), Some(frame));
            prop_assert_eq!(Entry::decode(&mut frame.entries(&encoded).unwrap()), Some(entry));

            encoded[at / 8 % (FRAME_HEADER_BYTES + entries.len() + CRC_BYTES)] ^= 1 << (at % 8);
            prop_assert_eq!(Frame::peek(&encoded).and_then(|frame| frame.entries(&encoded)), None);
        }
    }
}
