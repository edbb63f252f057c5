//! `TAILDIR`: follows files as they grow, are renamed, emptied and deleted.
//!
//! The work on files is in [`tail`], which knows no channel. A batch is put into the channels first, and then its end becomes the file's position.
//! Positions are written when all is read, and every few seconds while there is more: after a crash, lines since then come again, with the same
//! ids if `idHeader` is set. While a batch waits for the channels, the files are still watched and held open.

mod content;
mod fingerprint;
mod group;
mod names;
mod position_file;
mod positions;
mod tail;
mod tailed;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use dohle_service::backoff::Backoff;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

pub(crate) use positions::replace;

use super::file_events::{EventReader, Multiline};
use super::retry::{on_disk, put_until_taken, while_watching};
use crate::charset::FileCharset;
use crate::failure::Failure;
use crate::limits::{SCAN_BACKOFF_MAX_MS, SCAN_BACKOFF_MIN};
use crate::settings::Settings;
use crate::source::{Collector, Source};
use content::OpenFiles;
use group::Group;
use position_file::Location;
use tail::{Choices, Shared, Tail};

/// See the fields of [`Choices`].
const COPY_WAIT: Duration = Duration::from_secs(10);
const GZIP_WAIT: Duration = Duration::from_secs(1);
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// Each new salt costs a write of the positions.
const SALT_LIFETIME: Duration = Duration::from_secs(1);

struct Taildir {
    choices: Choices,
    groups: Vec<Group>,
    reader: EventReader,
    scan_backoff_max: Duration,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    Some(Box::new(read(settings)))
}

fn read(settings: &mut Settings) -> Taildir {
    let file_header = settings.text_or("fileHeaderKey", "file");
    let choices = Choices {
        position_file: position_file(settings),
        skip_to_end: settings.flag("skipToEnd", false),
        idle_timeout: settings.millis("idleTimeout", 120_000),
        always_list: !settings.flag("cachePatternMatching", true),
        batches_max: settings.number("maxBatchCount", i64::MAX as u64, 1..=i64::MAX as u64),
        file_header: settings.flag("fileHeader", false).then_some(file_header),
        offset_header: settings.flag("byteOffsetHeader", false).then(|| "byteoffset".to_owned()),
        id_header: settings.optional("idHeader"),
        save_interval: settings.millis("writePosInterval", 3_000),
        copy_wait: COPY_WAIT,
        gzip_wait: GZIP_WAIT,
        salt_lifetime: SALT_LIFETIME,
        scan_interval: SCAN_INTERVAL,
    };
    // A batch is what there is to read.
    for key in ["batchSize", "backoffSleepIncrement"] {
        settings.optional(key);
    }
    Taildir {
        groups: groups(settings),
        choices,
        reader: EventReader::new(usize::MAX, FileCharset::read(settings), Multiline::read(settings)),
        scan_backoff_max: settings.millis("maxBackoffSleep", SCAN_BACKOFF_MAX_MS).max(SCAN_BACKOFF_MIN),
    }
}

fn position_file(settings: &mut Settings) -> Location {
    settings.refuse_comment("positionFile");
    if let Some(path) = settings.optional("positionFile") {
        return Location::Configured(path.into());
    }
    let home = std::env::var_os("HOME").map_or_else(|| PathBuf::from("."), PathBuf::from);
    Location::Default {
        folder: home.join(".flume"),
        source: format!("{}.{}", settings.local_name(), settings.name()),
        former: format!("{}.{}", settings.agent(), settings.name()),
    }
}

fn groups(settings: &mut Settings) -> Vec<Group> {
    let names = settings.names("filegroups");
    if names.is_empty() {
        settings.refuse("filegroups", "it must name at least one file group");
    }
    let mut groups = Vec::new();
    for name in names {
        let provided = settings.group(&format!("headers.{name}."));
        let headers: BTreeMap<String, String> = provided
            .keys()
            .map(|key| (key.to_owned(), provided.get(key).unwrap_or_default().to_owned()))
            .collect();
        let key = format!("filegroups.{name}");
        settings.refuse_comment(&key);
        let Some((path, pattern)) = settings.optional(&key).zip(settings.pattern(&key)) else {
            settings.refuse(
                &key,
                "it is missing: a directory and a file name pattern, such as /var/log/app/.*\\.log",
            );
            continue;
        };
        match Group::new(&path, &pattern, headers) {
            Ok(group) => groups.push(group),
            Err(reason) => settings.refuse(&key, reason),
        }
    }
    groups
}

impl Source for Taildir {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let Taildir {
                choices,
                groups,
                reader,
                scan_backoff_max,
            } = *self;
            let shared = Shared {
                positions: collector.counters().positions.clone(),
                losses: collector.counters().losses.clone(),
                open_files: OpenFiles::of_process(),
            };
            let mut tail = on_disk(|| Tail::new(choices, groups, reader, shared).map(Box::new)).await?;
            let mut backoff = Backoff::new(SCAN_BACKOFF_MIN, scan_backoff_max);
            while !stop.is_cancelled() {
                let batch;
                (tail, batch) = on_disk(move || {
                    let batch = tail.next_after_scan();
                    (tail, batch)
                })
                .await;
                let Some(batch) = batch else {
                    backoff.wait(&stop).await;
                    continue;
                };
                backoff.reset();
                let put = put_until_taken(&collector, &stop, || batch.events());
                let taken;
                (tail, taken) = while_watching(put, tail, Tail::until_next_scan, Tail::scan).await;
                if taken.is_ok() {
                    tail.commit();
                }
            }
            on_disk(move || tail.stop()).await;
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests;
