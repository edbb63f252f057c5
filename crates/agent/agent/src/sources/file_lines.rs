//! Lines of a file that is still being written, from an offset on.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use memchr::{memchr, memrchr};

use crate::charset::{self, ByteOrder, FileCharset, OnInvalid};
use crate::limits::{FILE_READ_BYTES, LINE_BYTES_MAX};

/// The start of a file, which is read repeatedly: to recognise the file, and its byte order.
pub(super) const START_BYTES: usize = 4096;

/// The bytes of a file, by offset.
pub(super) trait ReadAt {
    /// Returns how many bytes were read: fewer than fit only at the end.
    fn fill_at(&mut self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
}

impl ReadAt for &File {
    fn fill_at(&mut self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut found = 0;
        while found < buffer.len() {
            match self.read_at(&mut buffer[found..], offset + found as u64) {
                Ok(0) => break,
                Ok(count) => found += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FileLines {
    /// Where each begins in the file, and its bytes without the line end.
    pub(super) lines: Vec<(u64, Bytes)>,
    /// Where the next one begins.
    pub(super) end: u64,
    pub(super) invalid: InvalidLines,
}

/// The lines that have bytes which are invalid in the file's encoding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct InvalidLines {
    /// In ascending order.
    pub(super) offsets: Vec<u64>,
    pub(super) handling: OnInvalid,
}

impl InvalidLines {
    /// Marks the event at `offset` if it is one of them.
    pub(super) fn mark(&self, offset: u64, headers: &mut BTreeMap<String, String>) {
        if self.offsets.binary_search(&offset).is_ok() {
            self.handling.mark(headers);
        }
    }
}

/// Reads files, one after the other, into the same memory.
pub(super) struct LineReader {
    buffer: Vec<u8>,
    line_bytes_max: usize,
    charset: FileCharset,
    pub(super) on_invalid: OnInvalid,
}

impl LineReader {
    /// Longer lines are cut; their rest is the next line.
    pub(super) fn new(line_bytes_max: usize, charset: FileCharset) -> LineReader {
        LineReader {
            buffer: Vec::new(),
            line_bytes_max: line_bytes_max.min(LINE_BYTES_MAX),
            charset,
            on_invalid: OnInvalid::Keep,
        }
    }

    /// The next lines, a few hundred kilobytes at a time; none if there is no whole one. A last line without an end counts only if the file is
    /// `finished`.
    pub(super) fn read(&mut self, file: &mut impl ReadAt, offset: u64, finished: bool) -> io::Result<FileLines> {
        let start = self.fill(file, 0, 3)?;
        let (charset, mark_bytes) = self.charset.of_file(&self.buffer[..start]);
        let (offset, encoding) = (offset.max(mark_bytes), charset.encoding());
        let found = match charset {
            FileCharset::Narrow(_) => self.read_bytes(file, offset, finished, encoding)?,
            FileCharset::Utf16(order) => self.read_utf16(file, offset, finished, order)?,
        };
        self.buffer.truncate(FILE_READ_BYTES);
        self.buffer.shrink_to(FILE_READ_BYTES);
        if encoding == UTF_8 && self.on_invalid == OnInvalid::Keep {
            return Ok(found);
        }
        self.decode(found, encoding)
    }

    fn decode(&self, mut found: FileLines, encoding: &'static Encoding) -> io::Result<FileLines> {
        found.invalid.handling = self.on_invalid;
        for (offset, line) in &mut found.lines {
            let is_valid;
            (*line, is_valid) = charset::decode(encoding, std::mem::take(line), self.on_invalid);
            found.invalid.offsets.extend((!is_valid).then_some(*offset));
        }
        if let (OnInvalid::Fail, Some(&first)) = (self.on_invalid, found.invalid.offsets.first()) {
            found.lines.retain(|(offset, _)| *offset < first);
            (found.end, found.invalid) = (first, InvalidLines::default());
            if found.lines.is_empty() {
                let reason = format!(
                    "the line at byte {first} is not valid {}; correct inputCharset, or remove decodeErrorPolicy=FAIL",
                    encoding.name()
                );
                return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
            }
        }
        Ok(found)
    }

    fn read_bytes(&mut self, file: &mut impl ReadAt, offset: u64, finished: bool, encoding: &'static Encoding) -> io::Result<FileLines> {
        let mut wanted = FILE_READ_BYTES;
        let (length, is_cut) = loop {
            let found = self.fill(file, offset, wanted)?;
            let bytes = &self.buffer[..found];
            if let Some(end) = memrchr(b'\n', bytes) {
                break (end + 1, false);
            }
            if found < wanted {
                break (if finished { found } else { 0 }, false);
            }
            if found > self.line_bytes_max {
                break (found, true);
            }
            wanted *= 2;
        };
        let chunk = Bytes::copy_from_slice(&self.buffer[..length]);
        Ok(self.split(&chunk, offset, is_cut, encoding))
    }

    fn fill(&mut self, file: &mut impl ReadAt, offset: u64, wanted: usize) -> io::Result<usize> {
        if self.buffer.len() < wanted {
            self.buffer.resize(wanted, 0);
        }
        file.fill_at(&mut self.buffer[..wanted], offset)
    }

    fn read_utf16(&mut self, file: &mut impl ReadAt, offset: u64, finished: bool, order: ByteOrder) -> io::Result<FileLines> {
        let mut wanted = FILE_READ_BYTES;
        loop {
            let found = self.fill(file, offset, wanted)?;
            let lines = self.split_utf16(&self.buffer[..found], offset, finished && found < wanted, order);
            if !lines.lines.is_empty() || found < wanted {
                return Ok(lines);
            }
            wanted *= 2;
        }
    }

    /// The limit for a line counts code units here, and a surrogate pair is never cut.
    fn split_utf16(&self, bytes: &[u8], offset: u64, is_last: bool, order: ByteOrder) -> FileLines {
        let unit = |at: usize| order.unit(&bytes[at..]);
        // A position may be odd, from a reader that has taken the file for UTF-8.
        let mut start = bytes.len().min((offset % 2) as usize);
        let mut lines = Vec::new();
        let mut push = |start: usize, end: usize| lines.push((offset + start as u64, Bytes::copy_from_slice(&bytes[start..end])));
        for at in (start..bytes.len().saturating_sub(1)).step_by(2) {
            if unit(at) == u16::from(b'\n') {
                let is_windows = at > start && unit(at - 2) == u16::from(b'\r');
                push(start, if is_windows { at - 2 } else { at });
                start = at + 2;
            } else if at - start >= 2 * self.line_bytes_max + if (0xdc00..0xe000).contains(&unit(at)) { 2 } else { 0 } {
                push(start, at);
                start = at;
            }
        }
        if is_last && start < bytes.len() {
            push(start, bytes.len());
            start = bytes.len();
        }
        let (end, invalid) = (offset + start as u64, InvalidLines::default());
        FileLines { lines, end, invalid }
    }

    /// Of a chunk without any line end (`is_cut`) only whole pieces are taken.
    fn split(&self, chunk: &Bytes, offset: u64, is_cut: bool, encoding: &'static Encoding) -> FileLines {
        let mut lines = Vec::with_capacity(chunk.len() / 64);
        let mut start = 0;
        while start < chunk.len() {
            let end = memchr(b'\n', &chunk[start..]).map_or(chunk.len(), |found| start + found);
            if end - start > self.line_bytes_max {
                let length = whole_characters(&chunk[start..start + self.line_bytes_max], encoding);
                lines.push((offset + start as u64, chunk.slice(start..start + length)));
                start += length;
                continue;
            }
            if is_cut {
                break;
            }
            let is_windows = end < chunk.len() && end > start && chunk[end - 1] == b'\r';
            lines.push((offset + start as u64, chunk.slice(start..end - usize::from(is_windows))));
            start = end + 1;
        }
        FileLines {
            lines,
            end: offset + start.min(chunk.len()) as u64,
            invalid: InvalidLines::default(),
        }
    }
}

/// The length of `piece` without a character that is cut off at its end.
fn whole_characters(piece: &[u8], encoding: &'static Encoding) -> usize {
    let is_valid = |length: &usize| {
        encoding
            .decode_without_bom_handling_and_without_replacement(&piece[..*length])
            .is_some()
    };
    (1..=piece.len()).rev().take(4).find(is_valid).unwrap_or(piece.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::io::Write;

    /// Reads to the end, and returns the lines and where it stopped.
    fn read_all(content: &[u8], line_bytes_max: usize, finished: bool) -> (Vec<Vec<u8>>, u64) {
        read_as("UTF-8", content, line_bytes_max, finished)
    }

    fn read_as(charset: &str, content: &[u8], line_bytes_max: usize, finished: bool) -> (Vec<Vec<u8>>, u64) {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(content).unwrap();
        let mut reader = LineReader::new(line_bytes_max, FileCharset::named(charset).unwrap());
        let (mut lines, mut offset) = (Vec::new(), 0);
        loop {
            let read = reader.read(&mut &file, offset, finished).unwrap();
            if read.lines.is_empty() {
                assert_eq!(read.end, offset);
                return (lines, offset);
            }
            lines.extend(read.lines.iter().map(|(_, line)| line.to_vec()));
            offset = read.end;
        }
    }

    #[test]
    fn a_half_written_last_line_waits_for_its_end() {
        let content = b"one\r\n\ntwo\nthr";
        assert_eq!(read_all(content, 100, false), (vec![b"one".to_vec(), vec![], b"two".to_vec()], 10));
        let (lines, end) = read_all(content, 100, true);
        assert_eq!((lines.len(), lines[3].as_slice(), end), (4, &b"thr"[..], 13));
        assert_eq!(read_all(b"", 100, true), (vec![], 0));
    }

    #[test]
    fn a_byte_order_mark_names_the_encoding_and_is_no_text() {
        let text = "\u{feff}결제\r\n승인\n";
        for configured in ["UTF-8", "MS949", "UTF-16"] {
            for content in [text.into(), utf16(text, true), utf16(text, false)] {
                assert_eq!(read_as(configured, &content, 100, false).0, ["결제", "승인"].map(str::as_bytes));
            }
        }
    }

    #[test]
    fn a_long_line_is_cut_between_characters() {
        assert_eq!(read_all("결제a\n".as_bytes(), 4, false).0, ["결", "제a"].map(str::as_bytes));
        assert_eq!(read_as("MS949", b"\xbc\xad\xbf\xef\n", 3, false).0, ["서", "울"].map(str::as_bytes));
    }

    #[test]
    fn each_policy_for_invalid_bytes_is_applied() {
        let read = |on_invalid, offset| {
            let mut reader = LineReader::new(100, FileCharset::named("MS949").unwrap());
            reader.on_invalid = on_invalid;
            reader.read(&mut &b"a\nb\xff\nc\n"[..], offset, false)
        };
        for (policy, line) in [
            (OnInvalid::Keep, &b"b\xff"[..]),
            (OnInvalid::Replace, "b\u{fffd}".as_bytes()),
            (OnInvalid::Ignore, b"b"),
        ] {
            let found = read(policy, 0).unwrap();
            assert_eq!((&found.lines[1].1[..], found.invalid.offsets, found.end), (line, vec![2], 7));
        }
        let before = read(OnInvalid::Fail, 0).unwrap();
        assert_eq!((before.lines.len(), before.end), (1, 2));
        assert!(read(OnInvalid::Fail, 2).unwrap_err().to_string().contains("at byte 2"));
    }

    fn utf16(text: &str, is_big: bool) -> Vec<u8> {
        let bytes = if is_big { u16::to_be_bytes } else { u16::to_le_bytes };
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf_16_is_split_at_line_feeds_only() {
        // U+4E0A and U+0A0A contain the byte of a line feed, and U+0A41 U+4E00 contain both of its bytes.
        let lines = ["一上ਊ", "", "ੁ一ੁ 😀", "last"];
        let text = "一上ਊ\r\n\nੁ一ੁ 😀\nlast";
        for (is_big, exact) in [(true, "UTF-16BE"), (false, "UTF-16LE")] {
            let marked = [(exact, "\u{feff}"), ("UTF-16", "\u{feff}")];
            for (name, mark) in marked.into_iter().chain([(exact, "")]).chain(is_big.then_some(("UTF-16", ""))) {
                let content = utf16(&format!("{mark}{text}"), is_big);
                let (found, end) = read_as(name, &content, 100, true);
                assert_eq!(found, lines.map(str::as_bytes), "{name} {mark:?} {is_big}");
                assert_eq!(end, content.len() as u64);
                assert_eq!(read_as(name, &content[..content.len() - 1], 100, false).0.len(), 3);
            }
        }
        let (cut, _) = read_as("UnicodeLittle", &utf16("a😀bcd\n", false), 2, true);
        assert_eq!(cut, ["a😀", "bc", "d"].map(str::as_bytes));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn utf_16_gives_the_lines_of_utf_8(text in "[a\n\r上ਊ😀]{1,40}", is_big: bool, noise: Vec<u8>) {
            let content = utf16(&format!("\u{feff}{text}"), is_big);
            prop_assert_eq!(read_as("UTF-16", &content, 1000, true).0, read_all(text.as_bytes(), 1000, true).0);
            let noise = [b"ab", &noise[..]].concat();
            prop_assert_eq!(read_as("UTF-16", &noise, 3, true).1, noise.len() as u64);
        }
    }

    #[test]
    fn long_lines_are_whole_up_to_the_limit() {
        let long = vec![b'x'; 3 * FILE_READ_BYTES];
        let content = [b"a\n", &long[..], b"\nb\n"].concat();
        let (lines, _) = read_all(&content, LINE_BYTES_MAX, false);
        assert_eq!(lines.iter().map(Vec::len).collect::<Vec<_>>(), [1, long.len(), 1]);
        let (cut, end) = read_all(&content, 1_000_000, false);
        assert_eq!(cut.concat().len(), long.len() + 2);
        assert_eq!(end, content.len() as u64);
        assert!(cut.iter().all(|line| line.len() <= 1_000_000));
    }
}
