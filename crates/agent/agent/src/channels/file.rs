//! The channel `file`: stores events in a log on disk, in Kafka's format, and syncs them before it acknowledges them to a source.
//!
//! A sync serves all that was put while the one before it ran. Sinks get events only when those are durable: a place in the log that a power cut may
//! give to another event must not have been told to anybody. How far they have come is kept beside the log ([`position`]).
//!
//! The log is in `dohle/` in the first of `dataDirs`, or in the one that already has its events.

use std::collections::VecDeque;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use dohle_protocol::id::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use dohle_service::clock::now_ms;
use dohle_storage::{
    AppendContext, AppendError, AppendOrigin, Disk, LockedDir, LogConfig, LogDir, LogIdentity, OpenState, PartitionLog, RealDisk, SyncError,
};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::channel::{Channel, ChannelFull, OpenChannel, Taker};
use crate::dead_letters::home;
use crate::event::{Event, Taken};
use crate::failure::Failure;
use crate::limits::BACKOFF;
use crate::loss::{Loss, Losses};
use crate::settings::Settings;
use crate::space::{Capacity, ChannelSpace, Reserved, Used};

mod marker;
mod owner;
mod position;
mod records;
mod taker;
mod undelivered;

use marker::Marker;
pub(crate) use owner::DirClaim;
use position::PositionFile;
use taker::FileTaker;
use undelivered::Undelivered;

/// As in Flume.
const CAPACITY: usize = 1_000_000;
const KEEP_ALIVE_S: u64 = 3;

/// Room that is left to others on the disk. Flume leaves them 500 MB, which small disks do not have.
const FREE_BYTES_MIN: u64 = 64 * 1024 * 1024;

/// Files are removed when all their events are delivered.
const SEGMENT_BYTES: u32 = 64 * 1024 * 1024;

/// How many events are delivered before it is looked for files that can go.
const EVENTS_PER_CLEANING: i64 = 10_000;

/// The channel's directory in one of `dataDirs`. Flume's own files may be beside it.
const DIR: &str = "dohle";
/// The log, in that directory.
const LOG_DIR: &str = "events-0";

/// Flume's keys that tune its own files.
const OF_FLUME: [&str; 11] = [
    "backupCheckpointDir",
    "useDualCheckpoints",
    "compressBackupCheckpoint",
    "checkpointInterval",
    "checkpointOnClose",
    "checkpoint-timeout",
    "fsyncPerTransaction",
    "fsyncInterval",
    "use-log-replay-v1",
    "use-fast-replay",
    "transactionCapacity",
];

#[derive(Debug, Clone)]
struct Config {
    name: String,
    /// `dataDirs`; never empty.
    dirs: Vec<PathBuf>,
    /// If `dataDirs` is the default, which all agents of a user have.
    owner: Option<DirClaim>,
    marker: Marker,
    capacity: Capacity,
    segment_bytes: u32,
    free_bytes_min: u64,
    /// Whether events of 0.4.0 and earlier keep their untagged ids, which clones of that time share.
    keeps_old_ids: bool,
    losses: Losses,
}

struct FileChannel {
    shared: Arc<Shared>,
}

struct Shared {
    config: Config,
    space: Arc<ChannelSpace>,
    dir: LockedDir,
    log: Mutex<PartitionLog>,
    syncing: tokio::sync::Mutex<()>,
    /// What the first failed sync said. The kernel may have dropped what it covered, although a later sync succeeds: hence there is none.
    failure: OnceLock<String>,
    cursor: Mutex<Cursor>,
    /// More events can be taken.
    filled: Notify,
    /// The log's own name, the same for as long as its directory exists.
    id: Arc<str>,
}

/// What the takers share.
struct Cursor {
    /// Read ahead, or given back.
    ready: VecDeque<Taken>,
    undelivered: Undelivered,
    file: PositionFile,
    /// Where the files were cleaned last.
    cleaned: i64,
}

pub(super) fn make(settings: &mut Settings) -> Option<OpenChannel> {
    let mut dirs = Vec::from_iter(settings.names("dataDirs").into_iter().map(PathBuf::from));
    let owner = dirs.is_empty().then(|| {
        dirs.push(home().join(".flume/file-channel/data"));
        DirClaim::new(dirs[0].join(DIR), &settings.pipeline.installation)
    });
    settings.pipeline.dir_claims.extend(owner.clone());
    if dirs.len() > 1 {
        settings.warn(
            "dataDirs",
            "this channel uses only the first directory, or the one that has its events",
        );
    }
    let checkpoint_dir = settings.optional("checkpointDir").filter(|dir| !dir.is_empty());
    let checkpoint_dir = checkpoint_dir.map_or_else(|| home().join(".flume/file-channel/checkpoint"), PathBuf::from);
    for key in OF_FLUME {
        settings.optional(key);
    }
    if settings.optional("encryption.activeKey").is_some() {
        settings.refuse(
            "encryption.activeKey",
            "this channel does not encrypt its files; put them on an encrypted disk",
        );
    }
    settings.group("encryption.");
    let config = Config {
        name: settings.name().to_owned(),
        dirs,
        owner,
        marker: Marker::new(&checkpoint_dir.join(DIR), settings.local_name(), settings.name()),
        capacity: Capacity {
            events: settings.number("capacity", CAPACITY, 1..=i64::MAX as usize),
            bytes: None,
            keep_alive: settings.seconds("keep-alive", KEEP_ALIVE_S).max(Duration::from_millis(1)),
        },
        segment_bytes: settings.number("maxFileSize", SEGMENT_BYTES, 1024 * 1024..=i32::MAX as u32),
        free_bytes_min: settings.number("minimumRequiredSpace", FREE_BYTES_MIN, 0..=u64::MAX / 2),
        keeps_old_ids: settings.flag("keepOldIds", true),
        losses: Losses::default(),
    };
    Some(Arc::new(move |counters| {
        counters.capacity.set(config.capacity.events as u64);
        let config = Config {
            losses: counters.losses.clone(),
            ..config.clone()
        };
        Box::pin(async move {
            let opened = tokio::task::spawn_blocking(move || FileChannel::open(config)).await?;
            opened.map(|channel| Arc::new(channel) as Arc<dyn Channel>)
        })
    }))
}

impl FileChannel {
    fn open(mut config: Config) -> Result<FileChannel, Failure> {
        let had_log = config.put_used_dir_first();
        warn_of_flume(config.dir());
        let path = config.dir().join(DIR);
        let dir = LogDir::lock(Arc::new(RealDisk::new()), &path)?;
        let disk: Arc<dyn Disk> = Arc::clone(dir.disk()) as Arc<dyn Disk>;
        // Without its old position file, the channel cannot tell delivered events from lost ones.
        let had_position = disk.len(&path.join("position"))?.is_some();
        let (mut file, position) = PositionFile::open(&*disk, &path.join("position"))?;
        let identity = LogIdentity {
            topic: "events".into(),
            partition: PartitionIndex(0),
            topic_id: TopicId::ZERO,
        };
        let state = OpenState {
            kind: dohle_storage::LogKind::Standalone,
            recovery_point: Offset(position.synced),
            log_start: Some(Offset(position.next)),
            ..OpenState::default()
        };
        let log_config = Arc::new(log_config(config.segment_bytes));
        let mut log = PartitionLog::open(disk, path.join(LOG_DIR), identity, log_config, state, now_ms())?;
        // What was found is not to be lost later.
        log.sync()?;
        let (start, end) = (log.log_start_offset().0, log.log_end_offset().0);
        let next = position.next.clamp(start, end);
        config.owner.as_ref().map_or(Ok(()), |owner| owner.claim(end - next))?;
        let missing = (next - position.next).max(0) + (position.synced - end.max(position.next)).max(0);
        if missing > 0 {
            if had_position {
                config.record_loss(missing, "its files were deleted or truncated".to_owned());
            }
            file.write(next, end)?;
        } else if !had_log || had_position {
            config.marker.report_missing_log(had_log.then_some(position.id), &config.losses);
        }
        config.marker.write(position.id, config.dir());
        let space = ChannelSpace::new(config.capacity);
        let size = Used {
            events: (end - next) as usize,
            bytes: 0,
        };
        space.reserve_anyway(size).fill();
        let cursor = Cursor {
            ready: VecDeque::new(),
            undelivered: Undelivered::from(next),
            file,
            cleaned: next,
        };
        Ok(FileChannel {
            shared: Arc::new(Shared {
                id: format!("{}-{}", config.name, position.id.simple()).into(),
                space,
                dir,
                log: Mutex::new(log),
                syncing: tokio::sync::Mutex::default(),
                failure: OnceLock::new(),
                cursor: Mutex::new(cursor),
                filled: Notify::new(),
                config,
            }),
        })
    }

    fn full(&self, reason: impl Display) -> ChannelFull {
        ChannelFull {
            channel: self.shared.config.name.clone(),
            reason: reason.to_string(),
        }
    }
}

impl Config {
    /// The one of `dataDirs` that is used.
    fn dir(&self) -> &Path {
        &self.dirs[0]
    }

    /// Flume finds its files in any of `dataDirs`, so a new directory may come first. Returns whether there is a log.
    fn put_used_dir_first(&mut self) -> bool {
        let has_log = |dir: &PathBuf| dir.join(DIR).join(LOG_DIR).is_dir();
        let Some(used) = self.dirs.iter().position(has_log) else {
            return false;
        };
        self.dirs.swap(0, used);
        for other in self.dirs[1..].iter().filter(|dir| has_log(dir)) {
            tracing::warn!(
                "channel {} has a second log in {}: list that directory first in dataDirs to deliver its events",
                self.name,
                other.display()
            );
        }
        true
    }

    fn record_loss(&self, events: i64, reason: String) {
        self.losses.record(Loss {
            events: Some(events as u64),
            bytes: None,
            origin: self.dir().display().to_string(),
            reason,
        });
    }
}

/// What a Flume agent has left undelivered, only a Flume agent can read.
fn warn_of_flume(dir: &Path) {
    let is_log = |entry: io::Result<std::fs::DirEntry>| {
        let name = entry.map(|entry| entry.file_name()).unwrap_or_default();
        let number = name.to_str().and_then(|name| name.strip_prefix("log-"));
        number.is_some_and(|number| number.parse::<u32>().is_ok())
    };
    if std::fs::read_dir(dir).is_ok_and(|entries| entries.into_iter().any(is_log)) {
        tracing::warn!(
            "{} has files of a Flume agent, which are left untouched: run Flume to deliver the events that are still in them",
            dir.display()
        );
    }
}

/// Segments go when they are delivered, never by age or size.
fn log_config(segment_bytes: u32) -> LogConfig {
    LogConfig {
        segment_bytes,
        segment_ms: i64::MAX,
        retention_ms: -1,
        max_message_bytes: i32::MAX as u32,
        // They are our own.
        strict_validation: false,
        file_delete_delay_ms: 0,
        timestamp_after_max_ms: i64::MAX,
        ..LogConfig::default()
    }
}

impl Channel for FileChannel {
    fn is_on_local_disk(&self) -> bool {
        true
    }

    fn name(&self) -> &str {
        &self.shared.config.name
    }

    fn space(&self) -> &Arc<ChannelSpace> {
        &self.shared.space
    }

    /// The disk is looked at before another channel has the batch, which would get it again and again.
    fn reserve(&self, size: Used) -> BoxFuture<'_, Result<Reserved, ChannelFull>> {
        Box::pin(async move {
            let space = self.space();
            self.shared.ensure_writable().map_err(|reason| self.full(reason))?;
            let reserved = space.reserve(size).await;
            reserved.ok_or_else(|| self.full(format!("it is full with {} events", space.used().events)))
        })
    }

    fn put(&self, space: Reserved, events: Vec<Event>) -> BoxFuture<'_, Result<(), ChannelFull>> {
        Box::pin(async move {
            let end = self.shared.append(&events).map_err(|reason| self.full(reason))?;
            // From here on the events are in the log, whatever becomes of the source.
            space.fill();
            let shared = Arc::clone(&self.shared);
            let synced = tokio::spawn(async move { shared.sync(end).await }).await;
            let outcome = synced.unwrap_or_else(|error| Err(Failure::new(error)));
            outcome.map_err(|reason| self.full(reason))
        })
    }

    fn taker(&self) -> Box<dyn Taker> {
        Box::new(FileTaker(Arc::clone(&self.shared)))
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let end = self.shared.log.lock().log_end_offset();
            if let Err(failure) = self.shared.sync(end).await {
                tracing::error!("channel {} was not closed cleanly: {failure}", self.name());
            } else if self.len() == 0 {
                self.shared.config.marker.remove();
            }
        })
    }
}

impl Shared {
    /// Returns where the log ends behind the events. After an error it has none of them.
    fn append(&self, events: &[Event]) -> Result<Offset, Failure> {
        self.ensure_writable()?;
        let now_ms = now_ms();
        let batches = records::encode(events, now_ms, self.config.segment_bytes as usize / 2);
        let mut log = self.log.lock();
        let before = log.log_end_offset();
        for batch in batches {
            if let Err(error) = append_batch(&mut log, batch, self.config.segment_bytes, now_ms) {
                // Nothing of it is synced, or has been taken by anybody.
                let cut = log.truncate_to(before);
                return Err(match error {
                    AppendError::Storage(error) if error.transient_error().is_some() && cut.is_ok() => Failure::new(error),
                    error => Failure::new(format!("{error}; if the disk is healthy, a restart recovers the channel")),
                });
            }
        }
        Ok(log.log_end_offset())
    }

    fn ensure_writable(&self) -> Result<(), Failure> {
        self.ensure_working()?;
        let free = rustix::fs::statvfs(self.dir.path()).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        let least = self.config.free_bytes_min;
        if free < least {
            return Err(Failure::new(format!(
                "not enough disk space: {free} bytes are free, and minimumRequiredSpace is {least}"
            )));
        }
        Ok(())
    }

    fn ensure_working(&self) -> Result<(), Failure> {
        let failure = self.failure.get();
        failure.map_or(Ok(()), |reason| {
            Err(Failure::new(format!(
                "the disk has failed ({reason}); once it is healthy, a restart recovers the channel"
            )))
        })
    }

    /// Returns when the log is durable up to `end`. Whoever waits here meanwhile has its events in the next sync.
    async fn sync(self: &Arc<Shared>, end: Offset) -> Result<(), Failure> {
        let mut backoff = BACKOFF;
        loop {
            let _syncing = self.syncing.lock().await;
            if self.log.lock().recovery_point() >= end {
                return Ok(());
            }
            self.ensure_working()?;
            let shared = Arc::clone(self);
            let synced = tokio::task::spawn_blocking(move || {
                let Some(target) = shared.log.lock().take_sync_target() else {
                    return Ok(());
                };
                target.sync(&**shared.dir.disk())?;
                shared.log.lock().on_synced(&target);
                Ok(())
            });
            match synced.await? {
                Ok(()) => self.filled.notify_one(),
                Err(SyncError::Postponed(error)) => {
                    tracing::debug!("a sync is postponed: {error}");
                    tokio::time::sleep(backoff.next_delay()).await;
                }
                Err(SyncError::Failed(error)) => {
                    let _ = self.failure.set(error.to_string());
                }
            }
        }
    }
}

/// One that is larger than a segment gets a segment of its own.
fn append_batch(log: &mut PartitionLog, batch: Bytes, segment_bytes: u32, now_ms: i64) -> Result<(), AppendError> {
    let context = AppendContext {
        leader_epoch: LeaderEpoch(0),
        now_ms,
        origin: AppendOrigin::Coordinator,
        zstd_allowed: true,
        earlier_rejection: None,
        sequence_wait_ms: 0,
    };
    if batch.len() <= segment_bytes as usize {
        return log.append_as_leader(batch, context).map(drop);
    }
    log.roll(now_ms)?;
    log.update_config(Arc::new(log_config(i32::MAX as u32)));
    let appended = log.append_as_leader(batch, context);
    log.update_config(Arc::new(log_config(segment_bytes)));
    appended.map(drop)
}

#[cfg(test)]
mod tests;
