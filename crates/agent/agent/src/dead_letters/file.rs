//! A file of letters that one process appends to while another takes letters out.
//!
//! A reader claims what `FILE` holds by renaming it to `FILE.replaying`, and records in `FILE.position` how far it has got. What it cannot deliver
//! it appends to `FILE` again, before it moves the position. So every letter is in one of the two files until it is delivered, wherever a process is
//! killed, and the next reader resumes. A lock on `FILE` covers each append and the rename; one on `FILE.position` keeps other readers out.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::failure::Failure;
use crate::installation::create_private_dir;

/// A batch ends with the line that reaches this size.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// Digits of the position. It is padded, so that one write replaces it.
const POSITION_WIDTH: usize = 20;

#[derive(Debug, Clone)]
pub(crate) struct LetterFile(Arc<PathBuf>);

/// The exclusive right to take letters out of a file.
#[derive(Debug, Clone)]
pub(crate) struct Claim {
    source: LetterFile,
    /// Locked while the claim exists.
    position: Arc<File>,
}

/// Lines of a claim, without empty ones.
pub(crate) struct Batch {
    pub(crate) lines: Vec<Vec<u8>>,
    end: u64,
}

impl LetterFile {
    pub(crate) fn new(path: PathBuf) -> LetterFile {
        LetterFile(Arc::new(path))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Returns when the lines are durable.
    pub(crate) async fn append(&self, lines: Vec<u8>) -> Result<(), Failure> {
        if lines.is_empty() {
            return Ok(());
        }
        self.on_disk(move |file| append(file.path(), &mut lines.as_slice())).await
    }

    /// The bytes in the file and in its claimed part.
    pub(crate) async fn size(&self) -> Result<u64, Failure> {
        self.on_disk(|file| Ok(length(file.path())? + length(&file.claimed_path())?)).await
    }

    /// Claims all letters, including those that an interrupted reader has left. `None` if there are none.
    pub(crate) async fn claim(&self) -> Result<Option<Claim>, Failure> {
        if self.size().await? == 0 {
            return Ok(None);
        }
        self.on_disk(|file| {
            let position = Arc::new(open_locked(&file.position_path(), false)?);
            let claim = Claim {
                source: file.clone(),
                position,
            };
            claim.take_over()?;
            Ok(Some(claim))
        })
        .await
    }

    /// The file itself, if the path is a symbolic link.
    fn real_path(&self) -> PathBuf {
        let target = fs::read_link(self.path());
        target.map_or_else(|_| self.path().to_owned(), |target| folder_of(self.path()).join(target))
    }

    fn claimed_path(&self) -> PathBuf {
        self.real_path().with_added_extension("replaying")
    }

    fn position_path(&self) -> PathBuf {
        self.real_path().with_added_extension("position")
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&LetterFile) -> io::Result<T> + Send + 'static) -> Result<T, Failure> {
        let file = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&file)).await?;
        done.map_err(|error| Failure::new(format!("{}: {error}", self.path().display())))
    }
}

impl Claim {
    /// The next lines: the same ones until [`Claim::advance`], and none at the end.
    pub(crate) async fn read(&self, lines_max: usize) -> Result<Batch, Failure> {
        self.on_disk(move |claim| {
            let (mut reader, mut bytes) = (BufReader::new(claim.open_rest()?), 0);
            let mut lines = Vec::new();
            while lines.len() < lines_max && bytes < BATCH_BYTES {
                let mut line = Vec::new();
                if reader.read_until(b'\n', &mut line)? == 0 {
                    break;
                }
                line.truncate(line.trim_ascii_end().len());
                bytes += line.len();
                lines.extend((!line.is_empty()).then_some(line));
            }
            let end = reader.stream_position()?;
            Ok(Batch { lines, end })
        })
        .await
    }

    /// Takes the batch out. `retained` holds those of its lines that go back into the file.
    pub(crate) async fn advance(&self, batch: &Batch, retained: Vec<u8>) -> Result<(), Failure> {
        let end = batch.end;
        self.on_disk(move |claim| {
            if !retained.is_empty() {
                append(claim.source.path(), &mut retained.as_slice())?;
            }
            claim.set_position(end)
        })
        .await
    }

    /// Puts what was not taken out back into the file.
    pub(crate) async fn release(self) -> Result<(), Failure> {
        let source = self.source.clone();
        self.move_to(source).await
    }

    /// Appends what was not taken out to `target`, and ends the claim.
    pub(crate) async fn move_to(self, target: LetterFile) -> Result<(), Failure> {
        self.on_disk(move |claim| {
            append(target.path(), &mut claim.open_rest()?)?;
            fs::remove_file(claim.source.claimed_path())?;
            sync_folder(&claim.source.claimed_path())?;
            fs::remove_file(claim.source.position_path())
        })
        .await
    }

    /// Sorts the lines that are left, and returns their number. Those with equal keys keep their order.
    pub(crate) async fn sort<K: Ord + 'static>(&self, key: fn(&[u8]) -> K) -> Result<usize, Failure> {
        self.on_disk(move |claim| {
            let mut reader = BufReader::new(claim.open_rest()?);
            let mut start = reader.stream_position()?;
            let mut index = Vec::new();
            let mut line = Vec::new();
            while reader.read_until(b'\n', &mut line)? > 0 {
                let text = line.trim_ascii_end();
                if !text.is_empty() {
                    index.push((key(text), start, text.len()));
                }
                start += line.len() as u64;
                line.clear();
            }
            if !index.is_sorted() {
                index.sort_unstable();
                let sorted = claim.source.real_path().with_added_extension("sorting");
                let ranges = index.iter().map(|(_, start, length)| (*start, *length));
                // A full disk must not keep the file from being drained.
                if let Err(error) = claim.rewrite(reader.get_ref(), ranges, &sorted) {
                    let _ = fs::remove_file(sorted);
                    let path = claim.source.path().display();
                    tracing::warn!("cannot sort {path}, so its events may be delivered out of order: {error}");
                }
            }
            Ok(index.len())
        })
        .await
    }

    /// Replaces the claimed file by these of its lines. A crash before the rename repeats lines, and loses none.
    fn rewrite(&self, claimed: &File, ranges: impl Iterator<Item = (u64, usize)>, temporary: &Path) -> io::Result<()> {
        let mut writer = BufWriter::new(File::create(temporary)?);
        writer.get_ref().set_permissions(claimed.metadata()?.permissions())?;
        let mut line = Vec::new();
        for (start, length) in ranges {
            line.resize(length, 0);
            claimed.read_exact_at(&mut line, start)?;
            line.push(b'\n');
            writer.write_all(&line)?;
        }
        writer.into_inner()?.sync_data()?;
        self.set_position(0)?;
        fs::rename(temporary, self.source.claimed_path())?;
        sync_folder(temporary)
    }

    fn take_over(&self) -> io::Result<()> {
        let (path, claimed) = (self.source.real_path(), self.source.claimed_path());
        let mut file = open_locked(&path, true)?;
        if claimed.try_exists()? {
            append(&claimed, &mut file)?;
            file.set_len(0)?;
            return file.sync_data();
        }
        self.set_position(0)?;
        fs::rename(&path, &claimed)?;
        // The agent must be able to append after root has run a replay.
        let (before, fresh) = (file.metadata()?, OpenOptions::new().create(true).append(true).open(&path)?);
        let _ = fchown(&fresh, Some(before.uid()), Some(before.gid()));
        let _ = fresh.set_permissions(before.permissions());
        sync_folder(&path)
    }

    fn open_rest(&self) -> io::Result<File> {
        let mut text = [b' '; POSITION_WIDTH];
        let length = self.position.read_at(&mut text, 0)?;
        // Without a position, everything is delivered again.
        let position = String::from_utf8_lossy(&text[..length]).trim().parse().unwrap_or(0);
        let mut file = File::open(self.source.claimed_path())?;
        file.seek(SeekFrom::Start(position))?;
        Ok(file)
    }

    fn set_position(&self, position: u64) -> io::Result<()> {
        self.position.write_all_at(format!("{position:>POSITION_WIDTH$}").as_bytes(), 0)?;
        self.position.sync_data()
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&Claim) -> io::Result<T> + Send + 'static) -> Result<T, Failure> {
        let claim = self.clone();
        self.source.on_disk(move |_| work(&claim)).await
    }
}

/// Appends all or nothing. A line that a crash has cut short is ended first, so that it does not spoil the next.
fn append(path: &Path, lines: &mut impl Read) -> io::Result<()> {
    create_private_dir(folder_of(path))?;
    let mut file = open_locked(path, true)?;
    let before = file.seek(SeekFrom::End(0))?;
    let mut last = *b"\n";
    if before > 0 {
        file.read_exact_at(&mut last, before - 1)?;
    }
    let separator: &[u8] = if last == *b"\n" { b"" } else { b"\n" };
    let written = file.write_all(separator).and_then(|()| io::copy(lines, &mut file));
    if let Err(error) = written.and_then(|_| file.sync_data()) {
        let _ = file.set_len(before);
        return Err(error);
    }
    if before == 0 { sync_folder(path) } else { Ok(()) }
}

/// Opens or creates the file, and locks it. Whoever held the lock may have renamed or removed the file meanwhile.
fn open_locked(path: &Path, waits: bool) -> io::Result<File> {
    loop {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        match if waits {
            file.lock().map_err(TryLockError::Error)
        } else {
            file.try_lock()
        } {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(io::Error::other("another process is replaying it")),
            // A file system without locks still takes letters.
            Err(TryLockError::Error(error)) if waits && error.kind() != ErrorKind::Interrupted => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        match fs::metadata(path) {
            Ok(current) if current.ino() == file.metadata()?.ino() => return Ok(file),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
}

fn length(path: &Path) -> io::Result<u64> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(metadata.len()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(0),
        Err(error) => Err(error),
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_interrupted_reader_is_resumed_and_keeps_others_out() {
        let folder = tempfile::tempdir().unwrap();
        let file = LetterFile::new(folder.path().join("letters"));
        assert!(file.claim().await.unwrap().is_none());
        file.append(b"1\n2\n\n3\ntor".to_vec()).await.unwrap();
        let claim = file.claim().await.unwrap().unwrap();
        assert!(file.claim().await.unwrap_err().to_string().contains("another process"));
        let batch = claim.read(2).await.unwrap();
        assert_eq!(batch.lines, [b"1", b"2"]);
        file.append(b"4\n".to_vec()).await.unwrap();
        claim.advance(&batch, b"2\n".to_vec()).await.unwrap();
        // As the end of a process does. Closing is not enough while another test is between fork and exec.
        claim.position.unlock().unwrap();
        let claim = file.claim().await.unwrap().unwrap();
        let batch = claim.read(1).await.unwrap();
        assert_eq!(batch.lines, [b"3"]);
        claim.advance(&batch, Vec::new()).await.unwrap();
        claim.release().await.unwrap();
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "tor\n4\n2\n");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[tokio::test]
    async fn only_the_lines_that_are_left_are_sorted() {
        let folder = tempfile::tempdir().unwrap();
        let file = LetterFile::new(folder.path().join("letters"));
        file.append(b"9\n3\n\n1b\n1a\n2".to_vec()).await.unwrap();
        let claim = file.claim().await.unwrap().unwrap();
        claim.advance(&claim.read(1).await.unwrap(), Vec::new()).await.unwrap();
        assert_eq!(claim.sort(|line| line[0]).await.unwrap(), 4);
        claim.release().await.unwrap();
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "1b\n1a\n2\n3\n");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[tokio::test]
    async fn every_line_is_taken_once_while_a_writer_appends() {
        let folder = tempfile::tempdir().unwrap();
        let file = LetterFile::new(folder.path().join("link"));
        std::os::unix::fs::symlink("letters", file.path()).unwrap();
        let appending = file.clone();
        let writer = tokio::spawn(async move {
            for number in 0..40 {
                appending.append(format!("{number}\n").into_bytes()).await.unwrap();
            }
        });
        let mut taken = Vec::new();
        while !writer.is_finished() || file.size().await.unwrap() > 0 {
            let Some(claim) = file.claim().await.unwrap() else { continue };
            let batch = claim.read(3).await.unwrap();
            taken.extend(batch.lines.iter().map(|line| String::from_utf8_lossy(line).parse::<u32>().unwrap()));
            claim.advance(&batch, Vec::new()).await.unwrap();
            claim.release().await.unwrap();
        }
        taken.sort_unstable();
        assert_eq!(taken, (0..40).collect::<Vec<_>>());
        assert!(file.path().is_symlink());
    }
}
