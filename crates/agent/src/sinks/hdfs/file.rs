//! The files that are being written.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use uuid::Uuid;

use super::web::WebHdfs;
use crate::event::Taken;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::sinks::file_form::Form;
use crate::zone::now_ms;

/// What files are called, and when one is full.
pub(super) struct Rules {
    suffix: String,
    in_use_prefix: String,
    in_use_suffix: String,
    age_max: Option<Duration>,
    idle_max: Option<Duration>,
    bytes_max: Option<u64>,
    events_max: Option<usize>,
}

impl Rules {
    pub(super) fn read(settings: &mut Settings, form: &Form) -> Rules {
        let limited = |duration: Duration| (!duration.is_zero()).then_some(duration);
        // Flume's own limits, a kilobyte and ten events, fill clusters with tiny files: nobody means them.
        let bytes_max = settings.number("hdfs.rollSize", 128 * 1024 * 1024, 0..=u64::MAX);
        let events_max = settings.number("hdfs.rollCount", 0, 0..=usize::MAX);
        let in_use_suffix = settings.text_or("hdfs.inUseSuffix", ".tmp");
        Rules {
            suffix: settings.text_or("hdfs.fileSuffix", form.suffix()),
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
        }
    }
}

pub(super) struct Files {
    web: WebHdfs,
    rules: Rules,
    form: Form,
    /// By folder and beginning of the name.
    open: BTreeMap<String, Written>,
    /// Closed, but not under their last names yet.
    unnamed: Vec<Written>,
    /// Stands in the name of the last file.
    last_number: i64,
    /// Stands there, too: other agents write into the same folders at the same time.
    token: String,
}

struct Written {
    /// While it is written, and then.
    in_use: String,
    name: String,
    /// Bytes of whole batches.
    length: u64,
    events: usize,
    since: Instant,
    changed: Instant,
    is_there: bool,
    /// An append has failed, or nobody has waited for its end: there may be more in the file than is known.
    is_doubtful: bool,
}

impl Files {
    pub(super) fn new(web: WebHdfs, rules: Rules, form: Form) -> Files {
        Files {
            web,
            rules,
            form,
            open: BTreeMap::new(),
            unnamed: Vec::new(),
            last_number: 0,
            token: Uuid::new_v4().simple().to_string()[..8].to_owned(),
        }
    }

    /// Returns when the file system has all of them.
    pub(super) async fn append(&mut self, name: &str, events: &[&Taken]) -> Result<(), Failure> {
        self.last_number = now_ms().max(self.last_number + 1);
        let (rules, number) = (&self.rules, format!("{}-{}", self.last_number, self.token));
        let file = self
            .open
            .entry(name.to_owned())
            .or_insert_with(|| Written::new(name, &number, rules));
        let content = self.form.write(events, !file.is_there)?;
        let length = content.len() as u64;
        if file.is_there {
            file.settle(&mut self.web).await?;
            file.is_doubtful = true;
            self.web.append(&file.in_use, content).await?;
            file.is_doubtful = false;
        } else {
            // What an attempt before this one may have left is replaced.
            self.web.create(&file.in_use, content).await?;
            file.is_there = true;
        }
        file.length += length;
        file.events += events.len();
        file.changed = Instant::now();
        if file.is_full(&self.rules) {
            self.close(name).await;
        }
        Ok(())
    }

    pub(super) async fn close_due(&mut self) {
        let due: Vec<String> = self
            .open
            .iter()
            .filter(|(_, file)| file.is_over(&self.rules))
            .map(|(name, _)| name.clone())
            .collect();
        for name in due {
            self.close(&name).await;
        }
        self.name_all().await;
    }

    pub(super) async fn close_all(&mut self) {
        let open: Vec<String> = self.open.keys().cloned().collect();
        for name in open {
            self.close(&name).await;
        }
        self.name_all().await;
    }

    async fn close(&mut self, name: &str) {
        self.unnamed.extend(self.open.remove(name).filter(|file| file.is_there));
        self.name_all().await;
    }

    /// Gives closed files their last names. What does not succeed is tried again.
    async fn name_all(&mut self) {
        for mut file in std::mem::take(&mut self.unnamed) {
            if let Err(failure) = file.rename(&mut self.web).await {
                tracing::warn!("{} keeps its name for now: {failure}", file.in_use);
                self.unnamed.push(file);
            }
        }
    }
}

impl Written {
    fn new(name: &str, number: &str, rules: &Rules) -> Written {
        let (folder, prefix) = name.rsplit_once('/').unwrap_or(("", name));
        let last = format!("{prefix}.{number}{}", rules.suffix);
        Written {
            in_use: format!("{folder}/{}{last}{}", rules.in_use_prefix, rules.in_use_suffix),
            name: format!("{folder}/{last}"),
            length: 0,
            events: 0,
            since: Instant::now(),
            changed: Instant::now(),
            is_there: false,
            is_doubtful: false,
        }
    }

    fn is_full(&self, rules: &Rules) -> bool {
        rules.bytes_max.is_some_and(|max| self.length >= max) || rules.events_max.is_some_and(|max| self.events >= max)
    }

    fn is_over(&self, rules: &Rules) -> bool {
        let is_old = rules.age_max.is_some_and(|max| self.since.elapsed() >= max);
        is_old || rules.idle_max.is_some_and(|max| self.changed.elapsed() >= max)
    }

    /// Takes back what a failed append has left.
    async fn settle(&mut self, web: &mut WebHdfs) -> Result<(), Failure> {
        if self.is_doubtful {
            if web.length(&self.in_use).await? > self.length {
                web.truncate(&self.in_use, self.length).await?;
            }
            self.is_doubtful = false;
        }
        Ok(())
    }

    async fn rename(&mut self, web: &mut WebHdfs) -> Result<(), Failure> {
        self.settle(web).await?;
        if self.in_use == self.name {
            return Ok(());
        }
        web.rename(&self.in_use, &self.name).await
    }
}
