//! Identifies a file by its first bytes, to detect inode reuse and truncation.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use flate2::Crc;

/// So many at most: they are read again each time that a file has changed after a rest.
pub(super) const HEAD_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Head {
    pub(super) bytes: usize,
    pub(super) crc: u32,
}

impl Head {
    /// Of what has been read, up to `offset`.
    pub(super) fn of(file: &File, offset: u64) -> io::Result<Head> {
        Head::of_bytes(file, HEAD_BYTES_MAX.min(offset as usize))
    }

    fn of_bytes(file: &File, bytes: usize) -> io::Result<Head> {
        let mut buffer = [0; HEAD_BYTES_MAX];
        let buffer = &mut buffer[..bytes.min(HEAD_BYTES_MAX)];
        file.read_exact_at(buffer, 0)?;
        let mut crc = Crc::new();
        crc.update(buffer);
        Ok(Head { bytes, crc: crc.sum() })
    }

    /// Whether the file (still) begins so.
    pub(super) fn is_of(self, file: &File) -> io::Result<bool> {
        match Head::of_bytes(file, self.bytes) {
            Ok(found) => Ok(found == self),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(error) => Err(error),
        }
    }
}
