//! Remembers where a server had its data, so that it does not start empty from another working directory, or without its volume.
//!
//! The record is a file below `$XDG_STATE_HOME/dohle`, by default `~/.local/state/dohle`. It counts only together with other evidence: the
//! old directory still has data, or its volume is no longer mounted. So a server whose data was deleted starts anew.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The data directory of one server, and the file that records it.
#[derive(Debug)]
pub struct DataLocation {
    record: PathBuf,
    configured: PathBuf,
    absolute: PathBuf,
}

impl DataLocation {
    /// `server` is a name that stays the same across starts, such as `node-1-9092`. `None` if the user has no home directory.
    pub fn of(server: &str, configured: &Path) -> Option<DataLocation> {
        let state = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
        let state = state.or_else(|| Some(env::home_dir()?.join(".local/state")))?;
        Some(DataLocation {
            record: state.join("dohle").join(server),
            configured: configured.strip_prefix(".").unwrap_or(configured).to_owned(),
            absolute: std::path::absolute(configured).ok()?,
        })
    }

    /// Fails if the directory has no data, but the same relative path has led to one that has.
    pub fn check_working_directory(&self, has_data: impl Fn(&Path) -> bool) -> Result<(), String> {
        match self.read() {
            Some((last, _)) if !has_data(&self.absolute) && has_data(&last) => Err(format!(
                "{} has no data, but the last start from another working directory has left its data in {}. To go on with that data, \
                 configure its absolute path. To start empty, configure the absolute path of the new directory, or delete {}",
                self.absolute.display(),
                last.display(),
                self.record.display()
            )),
            _ => Ok(()),
        }
    }

    /// Fails if the directory has no data, and the volume that held it is not mounted.
    pub fn check_volume(&self, has_data: impl Fn(&Path) -> bool) -> Result<(), String> {
        let is_lost = |volume: &Path| !has_data(&self.absolute) && !mount_point(&self.absolute).starts_with(volume);
        match self.read() {
            Some((last, volume)) if last == self.absolute && is_lost(&volume) => Err(format!(
                "{} has no data, and {}, which held it at the last start, is not mounted. Mount it. To start empty, delete {}",
                self.absolute.display(),
                volume.display(),
                self.record.display()
            )),
            _ => Ok(()),
        }
    }

    /// Call it once the directory has data. A failure is no error, since services often have a read-only home.
    pub fn record(&self) {
        if let Err(error) = self.write() {
            tracing::debug!(%error, "cannot record the data directory in {}", self.record.display());
        }
    }

    fn write(&self) -> io::Result<()> {
        let volume = mount_point(&self.absolute);
        // Such a record would show nothing, or would disappear with the data.
        let shares_volume = self.configured.is_absolute() && (volume == Path::new("/") || mount_point(&self.record) == volume);
        if shares_volume || self.record.starts_with(&self.absolute) {
            return fs::remove_file(&self.record);
        }
        fs::create_dir_all(self.record.parent().expect("it is in the state directory"))?;
        let lines = [&self.configured, &self.absolute, &volume].map(|path| format!("{}\n", path.display()));
        fs::write(&self.record, lines.concat())
    }

    /// The directory and its mount point at the last start, if that had the same configured path.
    fn read(&self) -> Option<(PathBuf, PathBuf)> {
        let text = fs::read_to_string(&self.record).ok()?;
        let [configured, absolute, volume] = Vec::from_iter(text.lines().map(PathBuf::from)).try_into().ok()?;
        (configured == self.configured).then_some((absolute, volume))
    }
}

/// The highest ancestor on the same device as `path`, which need not exist.
fn mount_point(path: &Path) -> PathBuf {
    let device = |dir: &Path| Some(dir.metadata().ok()?.dev());
    let is_root = |dir: &&Path| device(dir).is_some_and(|own| dir.parent().and_then(device) != Some(own));
    path.ancestors().find(is_root).unwrap_or(path).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(root: &Path, working_directory: &str, configured: &str) -> DataLocation {
        DataLocation {
            record: root.join("state/server"),
            configured: configured.into(),
            absolute: root.join(working_directory).join(configured),
        }
    }

    #[test]
    fn a_start_from_another_directory_is_refused_only_while_the_old_data_exists() {
        let root = tempfile::tempdir().unwrap();
        let check = |from, configured| location(root.path(), from, configured).check_working_directory(Path::exists);
        let first = location(root.path(), "a", "data");
        assert_eq!(check("a", "data"), Ok(()), "the first start");
        fs::create_dir_all(&first.absolute).unwrap();
        first.record();
        assert!(check("b", "data").unwrap_err().contains("a/data"));
        assert_eq!([check("a", "data"), check("b", "other")], [Ok(()), Ok(())]);
        fs::create_dir_all(root.path().join("c/data")).unwrap();
        assert_eq!(check("c", "data"), Ok(()), "an existing directory opens");
        fs::remove_dir(&first.absolute).unwrap();
        assert_eq!([check("a", "data"), check("b", "data")], [Ok(()), Ok(())]);
    }

    #[test]
    fn an_empty_directory_is_refused_only_if_its_volume_is_gone() {
        let root = tempfile::tempdir().unwrap();
        let here = location(root.path(), "mnt", "data");
        here.record();
        assert_eq!(here.check_volume(Path::exists), Ok(()), "the data was deleted");
        let volume = root.path().join("mnt");
        fs::write(&here.record, format!("data\n{0}/data\n{0}\n", volume.display())).unwrap();
        assert!(here.check_volume(Path::exists).unwrap_err().contains("is not mounted"));
        fs::create_dir_all(&here.absolute).unwrap();
        assert_eq!(here.check_volume(Path::exists), Ok(()), "the data was moved off the volume");
    }
}
