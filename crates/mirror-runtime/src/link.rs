//! One mirror on one broker. Its jobs run as separate tasks, so that a source that hangs cannot hold up a failover.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use dohle_client_core::cluster_metadata::ClusterMetadata;
use dohle_mirror::{PartitionKey, Selection};
use dohle_protocol::messages::alter_mirror::MirrorLink;
use dohle_protocol::messages::mirror::TopicState;
use dohle_service::clock;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::partition::Partition;
use crate::service::Host;
use crate::source::{Lookup, Route, Source};
use crate::{failback, leader, limits, offsets, topics, verify};

/// The jobs whose errors and warnings a status shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    Metadata,
    Topics,
    Offsets,
    Reports,
    Repairs,
    /// After a stop: looks for topics and partitions that only the source has.
    LeftOut,
}

/// The source's metadata.
pub(crate) struct Snapshot {
    pub(crate) asked_at: Instant,
    pub(crate) metadata: ClusterMetadata,
}

pub(crate) struct Link {
    pub(crate) host: Arc<Host>,
    /// A change replaces the link. `is_paused` and `is_stopped` are not kept current.
    pub(crate) config: MirrorLink,
    pub(crate) stop: CancellationToken,
    source: OnceCell<Source>,
    selection: OnceCell<Selection>,
    pub(crate) snapshot: watch::Sender<Option<Arc<Snapshot>>>,
    /// Asks for a new snapshot before it is due.
    pub(crate) needs_snapshot: Notify,
    /// Wakes the task of `leader.rs`.
    pub(crate) changed: Arc<Notify>,
    /// Those that this broker leads.
    pub(crate) partitions: Mutex<Arc<BTreeMap<PartitionKey, Arc<Partition>>>>,
    /// The last outcome of each job: its warnings, or its error.
    pub(crate) outcomes: Mutex<BTreeMap<Job, Result<Vec<String>, String>>>,
    /// Held while offsets are copied, so that an earlier reading cannot overwrite the last one of a promote.
    pub(crate) offsets_lock: tokio::sync::Mutex<()>,
    /// When the throttle has paid for all bytes so far.
    pub(crate) throttled_until: Mutex<Instant>,
}

impl Link {
    pub(crate) fn start(host: &Arc<Host>, config: MirrorLink, stop: CancellationToken) -> Arc<Link> {
        let link = Arc::new(Link {
            host: Arc::clone(host),
            config,
            stop,
            source: OnceCell::new(),
            selection: OnceCell::new(),
            snapshot: watch::Sender::new(None),
            needs_snapshot: Notify::new(),
            changed: Arc::default(),
            partitions: Mutex::default(),
            outcomes: Mutex::default(),
            offsets_lock: tokio::sync::Mutex::default(),
            throttled_until: Mutex::new(Instant::now()),
        });
        link.spawn(leader::run);
        link.spawn(topics::run);
        link.spawn(offsets::run);
        link.spawn(Link::watch_metadata);
        link.spawn(Link::watch_ends);
        link.spawn(Link::follow_log_starts);
        link.spawn(Link::repair);
        link
    }

    pub(crate) fn spawn<F: Future<Output = ()> + Send + 'static>(self: &Arc<Link>, job: impl FnOnce(Arc<Link>) -> F) {
        self.host.tasks.spawn(
            self.stop
                .clone()
                .run_until_cancelled_owned(futures_util::FutureExt::boxed(job(Arc::clone(self)))),
        );
    }

    pub(crate) fn has_config(&self, other: &MirrorLink) -> bool {
        let own = &self.config;
        (own.created_ms, &own.settings, &own.client_config, &own.sealed_config)
            == (other.created_ms, &other.settings, &other.client_config, &other.sealed_config)
    }

    pub(crate) async fn source(&self) -> Result<&Source> {
        self.source.get_or_try_init(|| self.host.open_source(&self.config)).await
    }

    pub(crate) async fn selection(&self) -> Result<&Selection> {
        self.selection
            .get_or_try_init(|| async { Selection::new(&self.config.settings).map_err(anyhow::Error::msg) })
            .await
    }

    pub(crate) fn partitions(&self) -> Arc<BTreeMap<PartitionKey, Arc<Partition>>> {
        Arc::clone(&self.partitions.lock())
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(self.config.settings.sync_interval_ms.unsigned_abs().into())
    }

    /// Waits for the next round of a periodic job: a new snapshot, and most of an interval since `last`.
    pub(crate) async fn next_round(&self, last: &mut Option<Instant>) -> Arc<Snapshot> {
        let snapshot = self.snapshot_since(last.map(|last| last + self.interval() / 2)).await;
        *last = Some(Instant::now());
        snapshot
    }

    pub(crate) async fn snapshot_since(&self, due: Option<Instant>) -> Arc<Snapshot> {
        let mut snapshots = self.snapshot.subscribe();
        let found = snapshots
            .wait_for(|it| it.as_ref().is_some_and(|it| Some(it.asked_at) >= due))
            .await;
        found.ok().and_then(|it| it.clone()).expect("the link owns the sender")
    }

    /// Keeps a job's outcome for the status, and logs when it begins or ceases to fail.
    pub(crate) fn note(&self, job: Job, outcome: Result<Vec<String>>) {
        let (name, mut outcome) = (&self.config.name, outcome.map_err(|error| format!("{error:#}")));
        outcome.iter_mut().for_each(|warnings| warnings.truncate(limits::MESSAGES_MAX));
        let before = self.outcomes.lock().insert(job, outcome.clone());
        match (before.and_then(Result::err), outcome) {
            (None, Err(error)) => tracing::warn!("mirror {name}: {error}; retrying"),
            (Some(error), Ok(_)) => tracing::info!("mirror {name}: recovered from: {error}"),
            _ => {}
        }
    }

    async fn watch_metadata(self: Arc<Link>) {
        let mut backoff = limits::RETRY;
        loop {
            let asked_at = Instant::now();
            match async { self.source().await?.metadata().await }.await {
                Ok(metadata) => {
                    self.snapshot.send_replace(Some(Arc::new(Snapshot { asked_at, metadata })));
                    self.note(Job::Metadata, Ok(Vec::new()));
                    self.changed.notify_one();
                    backoff.reset();
                    let pause = limits::METADATA_PAUSE.min(self.interval());
                    sleep(pause).await;
                    let _ = timeout(self.interval() - pause, self.needs_snapshot.notified()).await;
                }
                Err(error) => {
                    self.note(Job::Metadata, Err(error));
                    sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Reads the source's ends of the partitions that are not fetched: for the lag of paused ones, and to notice writes after a stop.
    async fn watch_ends(self: Arc<Link>) {
        let mut last = None;
        loop {
            let snapshot = self.next_round(&mut last).await;
            let (partitions, asked_ms, mut keys) = (self.partitions(), clock::now_ms(), Vec::new());
            for (key, partition) in partitions.iter().filter(|(_, it)| it.topic.state() != TopicState::Mirroring) {
                let mut state = partition.state.lock();
                let (stop_epoch, end) = (state.stored.stop_epoch, state.stored.end_offset);
                match Route::find(&snapshot.metadata, key) {
                    // After a failback the source mirrors this cluster.
                    Ok(route) if state.stored.is_sealed && route.leader_epoch >= stop_epoch => state.progress.observe(end, asked_ms, 0),
                    Ok(route) if partition.is_same_topic(route) => keys.push(key.clone()),
                    _ => state.progress.lose_contact(),
                }
            }
            let Ok(source) = self.source().await else { continue };
            let (ends, _) = source.some_offsets(&snapshot.metadata, &keys, Lookup::HighWatermark).await;
            let valid_ms = limits::CONTACT_VALID_MS + i64::from(self.config.settings.sync_interval_ms);
            for key in &keys {
                let progress = &mut partitions[key].state.lock().progress;
                match ends.get(key) {
                    Some(end) => progress.observe(*end, asked_ms, valid_ms),
                    None => progress.lose_contact(),
                }
            }
        }
    }

    /// Catches up on the log start offsets that a fetcher could not apply at once.
    async fn follow_log_starts(self: Arc<Link>) {
        loop {
            sleep(limits::TICK).await;
            for partition in self.partitions().values() {
                if let Some(start) = partition.follow_log_start() {
                    // Tiered storage reports its own errors, and the next round tries again.
                    let _ = timeout(
                        limits::CONTROLLER_TIMEOUT,
                        Box::pin(self.host.tier.delete_records(&partition.replica, Some(start))),
                    )
                    .await;
                }
            }
        }
    }

    /// Does the work that reads whole logs, one partition at a time.
    async fn repair(self: Arc<Link>) {
        loop {
            sleep(limits::TICK).await;
            let mut outcome = Ok(Vec::new());
            for partition in self.partitions().values() {
                let repaired = if partition.needs_rewind() {
                    failback::rewind(&self, partition).await
                } else if partition.is_due_for_comparison() {
                    verify::look_for_lost_tombstones(&self, partition).await
                } else {
                    continue;
                };
                self.changed.notify_one();
                if let Err(error) = repaired {
                    outcome = Err(error.context(partition.to_string()));
                }
            }
            let has_failed = outcome.is_err();
            self.note(Job::Repairs, outcome);
            if has_failed {
                sleep(limits::REPAIR_RETRY).await;
            }
        }
    }
}
