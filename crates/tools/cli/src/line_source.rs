//! Lines of a file or of standard input, read ahead by a thread, in blocks and without copying each.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes, BytesMut};
use tokio::sync::mpsc;

use crate::limits::{LINE_BLOCKS_AHEAD, LINE_BYTES_MAX};

const READ_BYTES: usize = 256 * 1024;

/// Ends after the last line, or with an error. `prompt` asks for each line on stdout, as Kafka does on a terminal.
pub(crate) fn lines_of(input: impl Read + Send + 'static, prompt: bool) -> mpsc::Receiver<io::Result<Vec<Bytes>>> {
    let (sender, receiver) = mpsc::channel(LINE_BLOCKS_AHEAD);
    std::thread::spawn(move || {
        let mut blocks = LineBlocks::new(input);
        loop {
            if prompt {
                let _ = io::stdout().write_all(b">").and_then(|()| io::stdout().flush());
            }
            let Some(block) = blocks.next() else { return };
            let failed = block.is_err();
            // The producer has given up, or reading has.
            if sender.blocking_send(block).is_err() || failed {
                return;
            }
        }
    });
    receiver
}

struct LineBlocks<R> {
    input: R,
    buffer: BytesMut,
    /// Bytes of the buffer that hold no line end.
    searched: usize,
    /// The last line ended at `\r`; a `\n` behind it belongs to the same end.
    after_return: bool,
    ended: bool,
}

impl<R: Read> LineBlocks<R> {
    fn new(input: R) -> LineBlocks<R> {
        LineBlocks {
            input,
            buffer: BytesMut::new(),
            searched: 0,
            after_return: false,
            ended: false,
        }
    }

    /// Reads once; how many bytes came.
    fn fill(&mut self) -> io::Result<usize> {
        let filled = self.buffer.len();
        self.buffer.resize(filled + READ_BYTES, 0);
        let read = loop {
            match self.input.read(&mut self.buffer[filled..]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        self.buffer.truncate(filled + read.as_ref().copied().unwrap_or(0));
        read
    }

    /// The whole lines in the buffer, without their ends: `\n`, `\r` or both, as for Java's `readLine`.
    fn take_lines(&mut self) -> Vec<Bytes> {
        let mut lines = Vec::new();
        loop {
            if self.after_return && !self.buffer.is_empty() {
                self.after_return = false;
                if self.buffer[0] == b'\n' {
                    self.buffer.advance(1);
                }
            }
            let rest = &self.buffer[self.searched..];
            let Some(end) = memchr::memchr2(b'\n', b'\r', rest) else {
                break;
            };
            self.after_return = rest[end] == b'\r';
            lines.push(self.buffer.split_to(self.searched + end).freeze());
            self.buffer.advance(1);
            self.searched = 0;
        }
        self.searched = self.buffer.len();
        lines
    }
}

impl<R: Read> Iterator for LineBlocks<R> {
    type Item = io::Result<Vec<Bytes>>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.ended {
            match self.fill() {
                Ok(0) => self.ended = true,
                Ok(_) => {
                    let lines = self.take_lines();
                    if !lines.is_empty() {
                        return Some(Ok(lines));
                    }
                    if self.buffer.len() > LINE_BYTES_MAX {
                        self.ended = true;
                        return Some(Err(io::Error::other(format!("a line is longer than {LINE_BYTES_MAX} bytes"))));
                    }
                }
                Err(error) => {
                    self.ended = true;
                    return Some(Err(error));
                }
            }
        }
        // What follows the last line end is a line too, unless it is nothing.
        let rest = self.buffer.split().freeze();
        (!rest.is_empty()).then(|| Ok(vec![rest]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives its input in pieces of one to seven bytes.
    struct Pieces<'a>(&'a [u8], usize);

    impl Read for Pieces<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.1 = self.1 % 7 + 1;
            let count = self.1.min(self.0.len());
            buffer[..count].copy_from_slice(&self.0[..count]);
            self.0 = &self.0[count..];
            Ok(count)
        }
    }

    fn lines(input: &'static [u8]) -> Vec<Bytes> {
        let in_pieces: Vec<Bytes> = LineBlocks::new(Pieces(input, 0)).flat_map(Result::unwrap).collect();
        let at_once: Vec<Bytes> = LineBlocks::new(input).flat_map(Result::unwrap).collect();
        assert_eq!(in_pieces, at_once);
        at_once
    }

    #[test]
    fn c5_lines_keep_their_bytes_and_the_last_one_needs_no_end() {
        let expected: Vec<&[u8]> = vec![b"plain", b"", b"nul\0\xff\xfe", b"last, longer than a piece"];
        assert_eq!(lines(b"plain\n\nnul\0\xff\xfe\nlast, longer than a piece"), expected);
        assert_eq!(lines(b"a\n"), ["a"]);
        assert!(lines(b"").is_empty());
    }

    #[test]
    fn lines_end_as_they_do_for_java() {
        assert_eq!(
            lines(b"windows\r\n\r\nold mac\r\runix\n\rlast\r"),
            ["windows", "", "old mac", "", "unix", "", "last"]
        );
        assert_eq!(lines(b"\n\r\n"), ["", ""]);
    }

    #[test]
    fn a_line_that_ends_at_a_carriage_return_does_not_wait_for_more() {
        let mut blocks = LineBlocks::new(&b"first\r"[..]);
        blocks.fill().unwrap();
        assert_eq!(blocks.take_lines(), ["first"]);
    }
}
