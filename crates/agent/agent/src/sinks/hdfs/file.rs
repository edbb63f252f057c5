//! The files that are being written.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use dohle_service::clock::now_ms;

use super::file_system::FileSystem;
use super::journal::{Entry, Journal};
use super::web::{Cause, FileError};
use crate::event::Taken;
use crate::id_tag;
use crate::limits::EMPTY_FILES_REMEMBERED_MAX;
use crate::settings::Settings;
use crate::sinks::file_form::Form;

/// What files are called, and when one is full.
pub(super) struct Rules {
    suffix: String,
    in_use_prefix: String,
    in_use_suffix: String,
    age_max: Option<Duration>,
    idle_max: Option<Duration>,
    /// Bytes of bodies before compression, as Flume counts them.
    bytes_max: Option<u64>,
    events_max: Option<usize>,
    /// Files that are written at the same time.
    open_max: usize,
}

impl Rules {
    pub(super) fn read(settings: &mut Settings, form: &Form) -> Rules {
        let limited = |duration: Duration| (!duration.is_zero()).then_some(duration);
        // Flume's own limits, a kilobyte and ten events, fill clusters with tiny files: nobody means them.
        let bytes_max = settings.number("hdfs.rollSize", 128 * 1024 * 1024, 0..=u64::MAX);
        let events_max = settings.number("hdfs.rollCount", 0, 0..=usize::MAX);
        let in_use_suffix = settings.text_or("hdfs.inUseSuffix", ".tmp");
        Rules {
            suffix: form.suffix(settings.optional("hdfs.fileSuffix")),
            in_use_prefix: settings.text_or("hdfs.inUsePrefix", ""),
            in_use_suffix: if settings.flag("hdfs.emptyInUseSuffix", false) {
                String::new()
            } else {
                in_use_suffix
            },
            age_max: limited(settings.seconds("hdfs.rollInterval", 30)),
            idle_max: limited(settings.seconds("hdfs.idleTimeout", 0)),
            bytes_max: (bytes_max > 0).then_some(bytes_max),
            events_max: (events_max > 0).then_some(events_max),
            open_max: settings.number("hdfs.maxOpenFiles", 5000, 1..=usize::MAX),
        }
    }

    fn is_full(&self, events: usize, body_bytes: u64) -> bool {
        self.bytes_max.is_some_and(|max| body_bytes >= max) || self.events_max.is_some_and(|max| events >= max)
    }
}

pub(super) struct Files {
    file_system: FileSystem,
    rules: Rules,
    form: Form,
    /// By folder and beginning of the name.
    open: BTreeMap<String, Written>,
    /// They get no more events, and are not as they should stay yet.
    closed: VecDeque<Written>,
    /// Stands in the name of the last file.
    last_number: i64,
    journal: Option<Journal>,
}

struct Written {
    /// Names its entry in the journal.
    number: String,
    /// While it is written, and then.
    in_use: String,
    name: String,
    /// Bytes of the batches that were acknowledged.
    length: u64,
    events: usize,
    body_bytes: u64,
    since: Instant,
    changed: Instant,
    /// A write has failed, or nobody has waited for its end: there may be more in the file than is known, now or later. It gets no further
    /// events, since a data node that wakes up may still carry that write out.
    is_uncertain: bool,
    is_logged: bool,
    /// For a file of an earlier run: its length if the last append has arrived whole.
    expected_length: Option<u64>,
}

impl Files {
    pub(super) fn new(file_system: FileSystem, rules: Rules, form: Form) -> Files {
        Files {
            file_system,
            rules,
            form,
            open: BTreeMap::new(),
            closed: VecDeque::new(),
            last_number: 0,
            journal: None,
        }
    }

    /// Keeps the journal from now on. The files that earlier runs have left are finished with the next ones that are due.
    pub(super) fn resume(&mut self, journal: Journal, left: Vec<Entry>) {
        self.journal = Some(journal);
        self.closed.extend(left.into_iter().map(Written::left_behind));
    }

    /// Creates an empty file, which also takes a data node, and deletes it.
    pub(super) async fn probe(&mut self, path: &str) -> Result<(), FileError> {
        self.file_system.create(path).await?;
        self.file_system.delete(path).await
    }

    /// Writes as many events as fit into one file, at least one. Returns their number when the file system has them.
    pub(super) async fn append(&mut self, name: &str, events: &[&Taken]) -> Result<usize, FileError> {
        if self.open.get(name).is_some_and(|file| file.is_uncertain) {
            self.close(name);
        }
        if !self.open.contains_key(name) {
            self.begin(name);
        }
        let file = self.open.get_mut(name).expect("it was begun");
        let (mut count, mut body_bytes) = (0, file.body_bytes);
        while count < events.len() && !self.rules.is_full(file.events + count, body_bytes) {
            body_bytes += events[count].event.body.len() as u64;
            count += 1;
        }
        let content = self.form.write(&events[..count], file.events == 0)?;
        let length = content.len() as u64;
        file.is_uncertain = true;
        if let Some(journal) = &mut self.journal {
            journal.write(&file.entry(length)).await;
        }
        if file.events == 0 {
            self.file_system.create(&file.in_use).await?;
        }
        self.file_system.append(&file.in_use, content).await?;
        file.is_uncertain = false;
        file.length += length;
        file.events += count;
        file.body_bytes = body_bytes;
        file.changed = Instant::now();
        if self.rules.is_full(file.events, file.body_bytes) {
            self.close(name);
        }
        Ok(count)
    }

    /// Gives a file that the last append has filled its final name at once.
    pub(super) async fn finish_if_closed(&mut self, name: &str) {
        if !self.open.contains_key(name) {
            self.finish_closed().await;
        }
    }

    fn begin(&mut self, name: &str) {
        if self.open.len() >= self.rules.open_max {
            let oldest = self.open.iter().min_by_key(|(_, file)| file.changed);
            self.close(&oldest.map(|(name, _)| name.clone()).unwrap_or_default());
        }
        self.last_number = now_ms().max(self.last_number + 1);
        // Other agents write into the same folders at the same time, and may be clones of this process.
        let number = format!("{}-{:08x}", self.last_number, id_tag::random() as u32);
        self.open.insert(name.to_owned(), Written::new(name, &number, &self.rules));
    }

    /// No file of this name can be made, so there is nothing to clear away.
    pub(super) fn forget(&mut self, name: &str) {
        if self.open.get(name).is_some_and(|file| file.events == 0) {
            let file = self.open.remove(name);
            self.drop_entry(file);
        }
    }

    fn drop_entry(&self, file: Option<Written>) {
        if let Some((journal, file)) = self.journal.as_ref().zip(file) {
            journal.remove(&file.number);
        }
    }

    pub(super) async fn close_due(&mut self) {
        let due = self.open.iter().filter(|(_, file)| file.is_uncertain || file.is_over(&self.rules));
        for name in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.close(&name);
        }
        self.finish_closed().await;
    }

    pub(super) async fn close_all(&mut self) {
        self.closed.extend(std::mem::take(&mut self.open).into_values());
        self.finish_closed().await;
        // What is unfinished is for the next run.
        self.journal = None;
    }

    fn close(&mut self, name: &str) {
        // In an outage each attempt leaves one without events.
        let has_capacity = self.closed.len() < EMPTY_FILES_REMEMBERED_MAX;
        match self.open.remove(name) {
            Some(file) if file.events > 0 || has_capacity => self.closed.push_back(file),
            file => self.drop_entry(file),
        }
    }

    /// What does not succeed is tried again the next time.
    async fn finish_closed(&mut self) {
        for _ in 0..self.closed.len() {
            let file = &mut self.closed[0];
            // One that is missing was removed by somebody, or the answer to its renaming was lost.
            let error = file.finish(&mut self.file_system).await.err();
            // In a forbidden directory, the file was never created.
            let error = error.filter(|error| file.events > 0 || error.cause != Cause::Denied);
            let Some(error) = error.filter(|error| !matches!(error.cause, Cause::Missing | Cause::BadName)) else {
                let finished = self.closed.pop_front();
                self.drop_entry(finished);
                continue;
            };
            if file.events > 0 && !std::mem::replace(&mut file.is_logged, true) {
                tracing::warn!("cannot rename {} yet: {}", file.in_use, error.failure);
            }
            self.closed.rotate_left(1);
            // The others would wait as long in vain.
            if error.cause == Cause::NoResponse {
                return;
            }
        }
    }
}

impl Written {
    fn new(name: &str, number: &str, rules: &Rules) -> Written {
        let (folder, prefix) = name.rsplit_once('/').unwrap_or(("", name));
        let last = format!("{prefix}.{number}{}", rules.suffix);
        Written {
            number: number.to_owned(),
            in_use: format!("{folder}/{}{last}{}", rules.in_use_prefix, rules.in_use_suffix),
            name: format!("{folder}/{last}"),
            length: 0,
            events: 0,
            body_bytes: 0,
            since: Instant::now(),
            changed: Instant::now(),
            is_uncertain: false,
            is_logged: false,
            expected_length: None,
        }
    }

    fn left_behind(entry: Entry) -> Written {
        Written {
            number: entry.number,
            in_use: entry.in_use,
            name: entry.name,
            length: entry.length,
            // Some, unless its length shows otherwise.
            events: 1,
            body_bytes: 0,
            since: Instant::now(),
            changed: Instant::now(),
            is_uncertain: false,
            is_logged: false,
            expected_length: Some(entry.end),
        }
    }

    /// Before an append of this many bytes.
    fn entry(&self, bytes: u64) -> Entry {
        Entry {
            number: self.number.clone(),
            in_use: self.in_use.clone(),
            name: self.name.clone(),
            length: self.length,
            end: self.length + bytes,
        }
    }

    fn is_over(&self, rules: &Rules) -> bool {
        let is_old = rules.age_max.is_some_and(|max| self.since.elapsed() >= max);
        is_old || rules.idle_max.is_some_and(|max| self.changed.elapsed() >= max)
    }

    /// Takes back what a failed write has left, and gives the file its last name.
    async fn finish(&mut self, file_system: &mut FileSystem) -> Result<(), FileError> {
        let mut is_empty = self.events == 0;
        if let Some(expected) = self.expected_length {
            // Only a torn append is taken back. A whole one may have been committed.
            let length = file_system.length(&self.in_use).await?;
            self.is_uncertain = (self.length..expected).contains(&length);
            is_empty = self.is_uncertain && self.length == 0;
        }
        if is_empty {
            return file_system.delete(&self.in_use).await;
        }
        if self.is_uncertain {
            // Whatever length it seems to have: that of a file whose writer has died lacks the last block.
            file_system.truncate(&self.in_use, self.length).await?;
            self.is_uncertain = false;
        }
        if self.in_use == self.name {
            return Ok(());
        }
        file_system.rename(&self.in_use, &self.name).await
    }
}
