//! The position file: how far each file has been read. It is replaced as a whole.
//!
//! The form is Flume's, with more fields, so that its files are read as they are: `[{"inode":1,"pos":2,"file":"/path"}]`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::fingerprint::{Fingerprint, Span};
use crate::sources::file_head::Head;
use crate::sources::line_ids::LineIds;

/// What is known of one file. It passes to a copy when the file is truncated or compressed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) inode: u64,
    /// The disk, while this process runs: it may have another number after a restart.
    pub(super) device: Option<u64>,
    /// Bytes that the channels have.
    pub(super) offset: u64,
    /// The last name that the file had in its group.
    pub(super) path: PathBuf,
    /// Another file may get its inode. Empty in Flume's positions.
    pub(super) fingerprint: Fingerprint,
    /// The ids of its events, once `idHeader` has needed one.
    pub(super) ids: Option<LineIds>,
    /// Bytes of text that the file is known to have had. Flume and version 0.2.0 do not store it.
    pub(super) length: Option<u64>,
    /// The size of a gzip file when `length` was measured.
    pub(super) gzip_size: Option<u64>,
    /// Its modification time when it was first seen with this text and name, in milliseconds. The agent's clock may differ from the disk's.
    pub(super) text_since_ms: Option<u64>,
    /// The file has no name of its group now.
    pub(super) is_rotated: bool,
    /// It was written to within `idleTimeout`.
    pub(super) is_active: bool,
    /// It is an archive from before the source's time, and is only tracked so that it is never taken for a new one.
    pub(super) is_ignored: bool,
}

impl Position {
    /// Bytes that are known to exist, and that the channels do not have.
    pub(super) fn unread(&self) -> u64 {
        let length = self.length.filter(|_| !self.is_ignored);
        length.unwrap_or(0).saturating_sub(self.offset)
    }
}

/// Files of different disks may have the same inode.
pub(super) type Positions = Vec<Position>;

pub(super) fn load(path: &Path) -> io::Result<Positions> {
    let text = match fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Positions::new()),
        Err(error) => return Err(error),
    };
    if text.trim_ascii().is_empty() {
        // Flume empties the file before it writes; one that is killed there leaves it so.
        tracing::warn!("{} is empty: all files are read as if they were new", path.display());
        return Ok(Positions::new());
    }
    let broken = || {
        let advice = "is not a valid position file; repair it, or delete it to read all files as if they were new";
        io::Error::new(io::ErrorKind::InvalidData, advice)
    };
    let Value::Array(entries) = &serde_json::from_slice(&text).map_err(|_| broken())? else {
        return Err(broken());
    };
    entries.iter().map(|entry| read(entry).ok_or_else(broken)).collect()
}

fn read(entry: &Value) -> Option<Position> {
    let checksum = |bytes: &str, crc: &str| Some((entry[bytes].as_u64()? as usize, entry[crc].as_u64()? as u32));
    let offset = |key: &str| entry[key].as_u64().filter(|offset| i64::try_from(*offset).is_ok());
    let end = offset("endPos").zip(checksum("endBytes", "endCrc"));
    Some(Position {
        inode: entry["inode"].as_u64()?,
        device: None,
        offset: offset("pos")?,
        path: entry["file"].as_str()?.into(),
        fingerprint: Fingerprint {
            head: checksum("headBytes", "headCrc").map(|(bytes, crc)| Head { bytes, crc }),
            end: end.map(|(offset, (bytes, crc))| Span { offset, bytes, crc }),
        },
        ids: LineIds::read(entry, offset("length").unwrap_or(0)),
        length: offset("length"),
        gzip_size: offset("gzipSize"),
        text_since_ms: offset("textSince"),
        is_rotated: entry["rotated"] == true,
        is_active: entry["active"] == true,
        is_ignored: entry["ignored"] == true,
    })
}

/// Replaces the file. A crash leaves the old one or the new one.
pub(super) fn save<'a>(path: &Path, positions: impl Iterator<Item = &'a Position>) -> io::Result<()> {
    let entries = positions.map(|position| {
        let mut entry = json!({"inode": position.inode, "pos": position.offset, "file": position.path.to_string_lossy()});
        if let Some(head) = position.fingerprint.head {
            entry["headBytes"] = head.bytes.into();
            entry["headCrc"] = head.crc.into();
        }
        if let Some(end) = position.fingerprint.end {
            entry["endPos"] = end.offset.into();
            entry["endBytes"] = end.bytes.into();
            entry["endCrc"] = end.crc.into();
        }
        if let Some(ids) = &position.ids {
            ids.write(&mut entry);
        }
        let optional = [
            ("length", position.length.map(Value::from)),
            ("gzipSize", position.gzip_size.map(Value::from)),
            ("textSince", position.text_since_ms.map(Value::from)),
            ("rotated", position.is_rotated.then_some(Value::Bool(true))),
            ("active", position.is_active.then_some(Value::Bool(true))),
            ("ignored", position.is_ignored.then_some(Value::Bool(true))),
        ];
        for (key, value) in optional {
            if let Some(value) = value {
                entry[key] = value;
            }
        }
        entry
    });
    replace(path, Value::Array(entries.collect()).to_string().as_bytes())
}

/// Writes a file beside the old one, and puts it into its place when it is safe.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = folder_of(path);
    fs::create_dir_all(folder)?;
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".new");
    let mut file = File::create(&temporary)?;
    file.write_all(content)?;
    file.sync_data()?;
    fs::rename(&temporary, path)?;
    File::open(folder)?.sync_all()
}

pub(super) fn folder_of(path: &Path) -> &Path {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    folder.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_come_back_and_flumes_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/er/positions.json");
        assert_eq!(load(&path).unwrap(), Positions::new());
        let ours = Position {
            text_since_ms: Some(7),
            inode: u64::MAX,
            device: None,
            offset: 7,
            path: "/var/log/a \"b\".log".into(),
            fingerprint: Fingerprint {
                head: Some(Head { bytes: 7, crc: 9 }),
                end: Some(Span {
                    offset: 1,
                    bytes: 2,
                    crc: 3,
                }),
            },
            ids: Some(LineIds::random()),
            length: Some(8),
            gzip_size: Some(30),
            is_rotated: true,
            is_active: true,
            is_ignored: true,
        };
        let on_another_disk = Position {
            path: "/mnt/b.log".into(),
            ..ours.clone()
        };
        save(&path, [&ours, &on_another_disk].into_iter()).unwrap();
        assert_eq!(load(&path).unwrap(), [ours, on_another_disk]);
        fs::write(
            &path,
            r#"[{"inode":2496275,"pos":12,"file":"/x/log"},{"inode":3,"pos":0,"file":"/x/b"}]"#,
        )
        .unwrap();
        let flumes = load(&path).unwrap();
        assert_eq!((flumes.len(), flumes[0].offset, flumes[1].fingerprint.head), (2, 12, None));
        fs::write(&path, "").unwrap();
        assert!(load(&path).unwrap().is_empty());
        for broken in ["{}", "[{\"inode\":1}]", "[{\"inode\":1,\"pos\":"] {
            fs::write(&path, broken).unwrap();
            assert!(load(&path).unwrap_err().to_string().contains("delete it"), "{broken}");
        }
    }
}
