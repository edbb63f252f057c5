//! `file_roll`: events into files of a folder; a new file begins every so often.
//!
//! A batch counts as delivered when the disk has it. One that could not be written whole is taken back, so that no line is half there.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use dohle_service::clock::now_ms;
use dohle_text::date_format::format_ms;
use futures_util::future::BoxFuture;

use super::file_form::Serializer;
use crate::event::Taken;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::sink::{Delivered, Sink, probe_name};
use crate::zone::Zone;

struct FileRoll {
    folder: PathBuf,
    prefix: String,
    extension: String,
    /// `None`: one file for ever.
    roll_interval: Option<Duration>,
    serializer: Serializer,
    batch_size: usize,
    /// For `ROLLTIME`, which names each file after the local time of its creation.
    zone: Option<Zone>,
    /// Stands in names before the number: that time, or the start of this run.
    series: String,
    number: u64,
    current: Option<Current>,
}

struct Current {
    path: PathBuf,
    file: File,
    /// Bytes of whole batches.
    length: u64,
    since: Instant,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Sink>> {
    Some(Box::new(read(settings)))
}

fn read(settings: &mut Settings) -> FileRoll {
    let seconds = settings.seconds("sink.rollInterval", 30);
    let uses_roll_time = settings.parsed("sink.pathManager", false, "DEFAULT or ROLLTIME", |name| {
        match name
            .trim_start_matches("org.apache.flume.formatter.output.")
            .to_ascii_lowercase()
            .as_str()
        {
            "default" | "defaultpathmanager$builder" => Some(false),
            "rolltime" | "rolltimepathmanager$builder" => Some(true),
            _ => None,
        }
    });
    FileRoll {
        folder: settings.text("sink.directory").into(),
        prefix: settings.text_or("sink.pathManager.prefix", ""),
        extension: settings.text_or("sink.pathManager.extension", ""),
        roll_interval: (!seconds.is_zero()).then_some(seconds),
        serializer: settings.within("sink.", Serializer::read),
        batch_size: settings.number("sink.batchSize", 1000, 1..=100_000),
        zone: uses_roll_time.then(|| Zone::local(settings)),
        series: now_ms().to_string(),
        number: 0,
        current: None,
    }
}

impl Sink for FileRoll {
    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        let folder = self.folder.clone();
        Box::pin(on_disk(move || {
            let path = folder.join(probe_name());
            let probed = fs::create_dir_all(&folder)
                .and_then(|()| File::create_new(&path))
                .and_then(|_| fs::remove_file(&path));
            probed.map_err(|error| Failure::new(format!("{}: {error}", folder.display())))?;
            Ok(format!("may create files in {}", folder.display()))
        }))
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let current = match self.current.take().filter(|current| !self.is_over(current)) {
                Some(current) => Ok(current),
                None => self.create_next(now_ms()).await,
            };
            let current = current.map_err(|error| Failure::new(format!("{}: {error}", self.folder.display())))?;
            let content = self.serializer.write(batch.iter().map(|taken| &taken.event), current.length == 0)?;
            let (current, written) = on_disk(move || {
                let mut current = current;
                let written = current.append(&content);
                (current, written)
            })
            .await;
            let written = written.map_err(|error| Failure::new(format!("{}: {error}", current.path.display())));
            self.current = Some(current);
            written.map(|()| Delivered::all())
        })
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(ended) => std::panic::resume_unwind(ended.into_panic()),
    }
}

impl FileRoll {
    fn is_over(&self, current: &Current) -> bool {
        self.roll_interval.is_some_and(|interval| current.since.elapsed() >= interval)
    }

    /// Skips names that are taken, by another sink or by a run in the same second.
    async fn create_next(&mut self, time_ms: i64) -> io::Result<Current> {
        let series = self.zone.as_ref().map(|zone| format_ms("yyyyMMddHHmmss", zone.shown_ms(time_ms)));
        if let Some(series) = series.filter(|series| *series != self.series) {
            (self.series, self.number) = (series, 0);
        }
        let folder = self.folder.join(format!("{}-", self.prefix)).with_file_name("");
        on_disk(move || fs::create_dir_all(folder)).await?;
        let dot = if self.extension.is_empty() { "" } else { "." };
        loop {
            self.number += 1;
            let path = self
                .folder
                .join(format!("{}{}-{}{dot}{}", self.prefix, self.series, self.number, self.extension));
            match on_disk(move || Current::create(path)).await {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => return created,
            }
        }
    }
}

impl Current {
    fn create(path: PathBuf) -> io::Result<Current> {
        let file = OpenOptions::new().create_new(true).append(true).open(&path)?;
        Ok(Current {
            length: 0,
            path,
            file,
            since: Instant::now(),
        })
    }

    fn append(&mut self, content: &[u8]) -> io::Result<()> {
        let written = self.file.write_all(content).and_then(|()| self.file.sync_data());
        match written {
            Ok(()) => self.length += content.len() as u64,
            // The next attempt writes all of it again.
            Err(_) => self.file.set_len(self.length)?,
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::test_server::batch;

    #[tokio::test]
    async fn rolltime_names_files_after_their_second_and_never_reuses_one() {
        let folder = tempfile::tempdir().unwrap();
        let pairs = [
            ("sink.directory", folder.path().to_str().unwrap()),
            ("sink.pathManager", "rolltime"),
            ("sink.pathManager.prefix", "sub/log-"),
            ("sink.pathManager.extension", "txt"),
        ];
        let mut names = Vec::new();
        for times_ms in [&[0, 999, 1000][..], &[1500]] {
            let mut sink = read(&mut Settings::of_pairs("a1.sinks.k1", &pairs));
            assert!(sink.zone.replace(Zone::named("+02:00").unwrap()).is_some());
            for time_ms in times_ms {
                names.push(sink.create_next(*time_ms).await.unwrap().path);
            }
        }
        let expected = ["00-1", "00-2", "01-1", "01-2"].map(|end| folder.path().join(format!("sub/log-197001010200{end}.txt")));
        assert_eq!(names, expected);
    }

    #[tokio::test]
    async fn files_follow_each_other_and_hold_whole_batches() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep");
        let pairs = [
            ("sink.directory", path.to_str().unwrap()),
            ("sink.rollInterval", "0"),
            ("sink.serializer", "header_and_text"),
            ("sink.pathManager.prefix", "log-"),
            ("sink.pathManager.extension", "txt"),
        ];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        let mut sink = make(&mut settings).unwrap();
        assert_eq!(settings.finish(), []);
        let mut events = batch(&["one", "two"]);
        events[0].event.headers = [("a", "1"), ("b", "2")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        for _ in 0..2 {
            assert_eq!(sink.deliver(&events).await.unwrap(), Delivered::all());
        }
        let files: Vec<PathBuf> = fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()).collect();
        let name = files[0].file_name().unwrap().to_str().unwrap();
        assert!(
            files.len() == 1 && name.starts_with("log-") && name.ends_with("-1.txt"),
            "{files:?}"
        );
        assert_eq!(fs::read_to_string(&files[0]).unwrap(), "{a=1, b=2} one\n{} two\n".repeat(2));
    }
}
