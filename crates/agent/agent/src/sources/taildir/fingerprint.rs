//! Recognises a text by checksums of its first and last known bytes: in a copy, in a gzip file, or in a file that has grown since.
//!
//! The first bytes alone are not enough, because many logs start with the same banner.

use std::io;

use flate2::Crc;

use crate::sources::file_head::{HEAD_BYTES_MAX, Head};
use crate::sources::file_lines::ReadAt;

const END_BYTES: u64 = 256;

/// A head of this length tells a file from unrelated ones without the help of its name.
const DISTINCTIVE_BYTES: usize = 128;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) head: Option<Head>,
    pub(super) end: Option<Span>,
}

/// A checksum of some bytes of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) offset: u64,
    pub(super) bytes: usize,
    pub(super) crc: u32,
}

impl Fingerprint {
    pub(super) fn of(text: &mut impl ReadAt, length: u64) -> io::Result<Fingerprint> {
        let head = Span::of(text, 0, length.min(HEAD_BYTES_MAX as u64) as usize)?;
        let end = Span::of(text, length.saturating_sub(END_BYTES), length.min(END_BYTES) as usize)?;
        let head = head.map(|Span { bytes, crc, .. }| Head { bytes, crc });
        Ok(Fingerprint { head, end })
    }

    /// Of a text whose length is not known.
    pub(super) fn of_head(text: &mut impl ReadAt) -> io::Result<Fingerprint> {
        let head = Span::of(text, 0, HEAD_BYTES_MAX)?.map(|Span { bytes, crc, .. }| Head { bytes, crc });
        Ok(Fingerprint { head, end: None })
    }

    /// An empty fingerprint matches every text.
    pub(super) fn is_empty(self) -> bool {
        self == Fingerprint::default()
    }

    pub(super) fn is_distinctive(self) -> bool {
        self.head.is_some_and(|head| head.bytes >= DISTINCTIVE_BYTES)
    }

    /// Whether the texts are known to start differently, without reading them.
    pub(super) fn rules_out(self, other: Fingerprint) -> bool {
        let mut heads = self.head.zip(other.head).into_iter();
        heads.any(|(one, other)| one.bytes == other.bytes && one.crc != other.crc)
    }

    pub(super) fn matches_head(self, text: &mut impl ReadAt) -> io::Result<bool> {
        let Some(Head { bytes, crc }) = self.head else { return Ok(true) };
        Span { offset: 0, bytes, crc }.matches(text)
    }

    pub(super) fn matches(self, text: &mut impl ReadAt) -> io::Result<bool> {
        Ok(self.matches_head(text)? && self.end.map_or(Ok(true), |end| end.matches(text))?)
    }
}

/// The heads of a text for each of the ascending `lengths` that it reaches.
pub(super) fn heads(text: &mut impl ReadAt, lengths: impl IntoIterator<Item = usize>) -> io::Result<Vec<Head>> {
    let mut buffer = [0; HEAD_BYTES_MAX];
    let found = text.fill_at(&mut buffer, 0)?;
    let mut crc = Crc::new();
    let head = |bytes| {
        crc.update(&buffer[crc.amount() as usize..bytes]);
        Head { bytes, crc: crc.sum() }
    };
    Ok(lengths.into_iter().take_while(|bytes| *bytes <= found).map(head).collect())
}

impl Span {
    /// Leaves out NUL bytes at the end: a writer that preallocates its file will overwrite them.
    fn of(text: &mut impl ReadAt, offset: u64, bytes: usize) -> io::Result<Option<Span>> {
        let mut buffer = [0; HEAD_BYTES_MAX];
        let found = text.fill_at(&mut buffer[..bytes], offset)?;
        Ok(buffer[..found].iter().rposition(|byte| *byte != 0).map(|last| Span {
            offset,
            bytes: last + 1,
            crc: checksum(&buffer[..=last]),
        }))
    }

    fn matches(self, text: &mut impl ReadAt) -> io::Result<bool> {
        let mut buffer = [0; HEAD_BYTES_MAX];
        let found = text.fill_at(&mut buffer[..self.bytes.min(HEAD_BYTES_MAX)], self.offset)?;
        Ok(found == self.bytes && checksum(&buffer[..found]) == self.crc)
    }
}

pub(super) fn checksum(bytes: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(bytes);
    crc.sum()
}
