//! `hdfs`: events into files of Hadoop's file system, over WebHDFS, or of the local disk.
//!
//! A batch is appended to the files that its events belong to, and counts when the data nodes have it. A file has another name while it is written.

mod caller;
mod file;
mod file_system;
mod journal;
mod local;
mod location;
mod name_nodes;
mod web;

use std::path::Path;
use std::sync::Arc;

use dohle_service::clock::now_ms;
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::arrived::Arrived;
use super::file_form::Form;
use super::file_names::FileNames;
use super::s3;
use crate::event::Taken;
use crate::failure::Failure;
use crate::file_watch::read_config;
use crate::limits::FILES_CHECK_INTERVAL;
use crate::settings::Settings;
use crate::sink::{Delivered, Sink};
use file::{Files, Rules};
use file_system::FileSystem;
use journal::Journal;
use local::LocalDisk;
use location::Location;
use web::{Cause, FileError, WebHdfs};

const NO_COLONS: &str = "HDFS paths must not contain colons";

struct Hdfs {
    /// `AGENT.SINK`, with the agent's local name.
    name: String,
    names: FileNames,
    files: Arc<Mutex<Files>>,
    batch_size: usize,
    allows_colons: bool,
    time_header: Option<&'static str>,
    arrived: Arrived,
    /// Ends the task that closes files whose time is over.
    closer: Option<DropGuard>,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Sink>> {
    // Threads, replicas and attempts are the cluster's business here.
    for key in [
        "threadsPoolSize",
        "rollTimerPoolSize",
        "minBlockReplicas",
        "callTimeout",
        "closeTries",
        "retryInterval",
        "useRawLocalFileSystem",
    ] {
        settings.optional(&format!("hdfs.{key}"));
    }
    // Only WebHDFS uses these. As in Flume, other file systems ignore them.
    for key in ["hdfs.proxyUser", "hdfs.kerberosPrincipal", "hdfs.kerberosKeytab"] {
        settings.optional(key);
    }
    let (file_system, home, folder) = match Location::read(settings, &read_config) {
        Ok(Location::S3(path)) => return s3::make_as_hdfs(settings, &path),
        Ok(Location::Local(directory)) => (FileSystem::Local(LocalDisk::default()), String::new(), directory),
        Ok(Location::Hdfs { servers, directory, home }) => {
            refuse_colons(settings, &directory);
            (FileSystem::Web(WebHdfs::read(settings, &servers)), home, directory)
        }
        Err(reason) => {
            settings.refuse("hdfs.path", reason);
            // The sink will not run, but its other keys are still checked.
            let web = WebHdfs::read(settings, &["localhost".to_owned()]);
            (FileSystem::Web(web), String::new(), String::new())
        }
    };
    let form = Form::read(settings, "hdfs.", "SequenceFile");
    let rules = Rules::read(settings, &form);
    let names = settings.within("hdfs.", |settings| FileNames::read(settings, &home, &folder))?;
    Some(Box::new(Hdfs {
        name: format!("{}.{}", settings.local_name(), settings.name()),
        time_header: names.time_header(&form),
        names,
        allows_colons: matches!(file_system, FileSystem::Local(_)),
        files: Arc::new(Mutex::new(Files::new(file_system, rules, form))),
        batch_size: settings.number("hdfs.batchSize", 1000, 1..=100_000),
        arrived: Arrived::default(),
        closer: None,
    }))
}

/// Every event would be a dead letter.
fn refuse_colons(settings: &mut Settings, folder: &str) {
    let parts = ["hdfs.filePrefix", "hdfs.fileSuffix", "hdfs.inUsePrefix", "hdfs.inUseSuffix"].map(|key| (key, settings.text_or(key, "")));
    for (key, text) in parts.into_iter().chain([("hdfs.path", folder.to_owned())]) {
        if text.contains(':') {
            settings.refuse(key, NO_COLONS);
        }
    }
}

impl Hdfs {
    /// Fills one file after the other. The error has the number of events that were written before it.
    async fn write(&mut self, name: &str, events: &[&Taken]) -> Result<(), (usize, FileError)> {
        if !self.allows_colons && name.contains(':') {
            let failure = Failure::new(format!("{name}: {NO_COLONS}"));
            return Err((
                0,
                FileError {
                    failure,
                    cause: Cause::BadName,
                },
            ));
        }
        let mut written = 0;
        while written < events.len() {
            let mut files = self.files.lock().await;
            match files.append(name, &events[written..]).await {
                Ok(count) => {
                    self.arrived.extend(events[written..][..count].iter().map(|taken| taken.id.clone()));
                    written += count;
                    files.finish_if_closed(name).await;
                }
                Err(error) => {
                    if error.cause == Cause::BadName {
                        files.forget(name);
                    }
                    return Err((written, error));
                }
            }
        }
        Ok(())
    }
}

impl Sink for Hdfs {
    fn time_header(&self) -> Option<&str> {
        self.time_header
    }

    fn start(&mut self, state: &Path) {
        let root = state.join("open-files");
        match Journal::open(&root, &self.name) {
            Ok((journal, left)) => {
                self.files.try_lock().expect("no batch has come yet").resume(journal, left);
                self.closer = Some(close_in_time(self.files.clone()));
            }
            Err(error) => journal::warn(&root, &error),
        }
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(async move {
            let path = self.names.for_probe()?;
            self.files.lock().await.probe(&path).await.map_err(|error| error.failure)?;
            Ok(format!("may create files in {}/", path.rsplit_once('/').unwrap_or_default().0))
        })
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            if self.closer.is_none() {
                self.closer = Some(close_in_time(self.files.clone()));
            }
            let (by_file, mut delivered) = self.names.share_out(batch, now_ms());
            let mut denied = Vec::new();
            self.arrived.begin();
            for (name, indexes) in by_file {
                let indexes: Vec<usize> = indexes
                    .into_iter()
                    .filter(|index| !self.arrived.contains(&batch[*index].id))
                    .collect();
                let events: Vec<&Taken> = indexes.iter().map(|index| &batch[*index]).collect();
                let Err((written, error)) = self.write(&name, &events).await else {
                    continue;
                };
                let unwritten = indexes[written..].iter().map(|index| (*index, error.failure.to_string()));
                match error.cause {
                    Cause::BadName => delivered.refused.extend(unwritten),
                    Cause::Denied => denied.extend(unwritten),
                    Cause::Refused | Cause::Missing => return Err(error.failure.suspecting(self.arrived.missing(batch))),
                    _ => return Err(error.failure),
                }
            }
            self.arrived.finish(batch);
            delivered.with_denied(denied, batch.len(), self.names.is_routed())
        })
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.closer = None;
            self.files.lock().await.close_all().await;
        })
    }
}

/// Closes files though no event comes, until the guard is dropped.
fn close_in_time(files: Arc<Mutex<Files>>) -> DropGuard {
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    tokio::spawn(async move {
        while stopped
            .run_until_cancelled(tokio::time::sleep(FILES_CHECK_INTERVAL))
            .await
            .is_some()
        {
            files.lock().await.close_due().await;
        }
    });
    stop.drop_guard()
}

#[cfg(test)]
mod tests;
