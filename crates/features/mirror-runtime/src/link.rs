//! One mirror on one broker. Its jobs run as separate tasks, so that a source that hangs cannot hold up a failover.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use dohle_metadata::record::MirrorTopicRecord;
use dohle_mirror::{Findings, PartitionKey, Selection};
use dohle_protocol::messages::alter_mirror::{AlterMirrorRequest, MirrorLink};
use dohle_replication_runtime::Rewind;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::fetcher::Throttle;
use crate::partition::Partition;
use crate::service::Host;
use crate::source::Source;
use crate::sync::MetadataSync;
use crate::watch::Snapshot;
use crate::{drill, failback, groups, leader, limits, sync, verify};

/// The jobs whose findings a status shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    /// Reads the source's metadata. The jobs that copy wait for it.
    Metadata,
    /// Copies topics, ACLs and settings.
    Sync,
    Groups,
    /// Stores the state of partitions in the metadata.
    Reports,
    /// Truncates logs after a failback or a drill.
    Rewinds,
    /// Looks for tombstones that expired before they were copied.
    Tombstones,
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
    pub(crate) partitions: Mutex<Arc<BTreeMap<PartitionKey, Arc<Partition>>>>,
    /// What each job has found in its last round.
    pub(crate) findings: Mutex<BTreeMap<Job, Findings>>,
    /// Held while topics, ACLs and settings are copied.
    pub(crate) sync: tokio::sync::Mutex<MetadataSync>,
    /// Held while offsets are copied, so that an earlier reading cannot overwrite the last one of a promote.
    pub(crate) offsets_lock: tokio::sync::Mutex<()>,
    pub(crate) throttle: Mutex<Throttle>,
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
            findings: Mutex::default(),
            sync: tokio::sync::Mutex::default(),
            offsets_lock: tokio::sync::Mutex::default(),
            throttle: Mutex::default(),
        });
        link.spawn(leader::run);
        link.spawn(sync::run);
        link.spawn(groups::run);
        link.spawn(crate::watch::watch_metadata);
        link.spawn(crate::watch::watch_ends);
        link.spawn(Link::follow_log_starts);
        link.spawn(Link::rewind_logs);
        link.spawn(Link::check_tombstones);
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
            .get_or_try_init(|| async { Selection::new(&self.config.settings).map_err(anyhow::Error::new) })
            .await
    }

    pub(crate) fn partitions(&self) -> Arc<BTreeMap<PartitionKey, Arc<Partition>>> {
        Arc::clone(&self.partitions.lock())
    }

    /// Whether the whole mirror was promoted, failed over or deleted.
    pub(crate) fn is_stopped(&self) -> bool {
        self.host
            .image()
            .mirrors()
            .get(&self.config.name)
            .is_none_or(|it| it.link.is_stopped)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.host
            .image()
            .mirrors()
            .get(&self.config.name)
            .is_some_and(|it| it.link.is_paused)
    }

    /// The names of the mirror's topics that are in `scope`, if there is one, and satisfy `is_wanted`.
    pub(crate) fn topic_names(&self, scope: Option<&[String]>, is_wanted: impl Fn(&MirrorTopicRecord) -> bool) -> Vec<String> {
        let image = self.host.image();
        let scope = scope.map(BTreeSet::from_iter);
        let topics = image.mirrors().topics_of(&self.config.name);
        let in_scope = topics.filter(|topic| scope.as_ref().is_none_or(|scope| scope.contains(&topic.name)));
        in_scope.filter(|topic| is_wanted(topic)).map(|topic| topic.name.clone()).collect()
    }

    /// See [`Host::alter`].
    pub(crate) async fn alter(&self, operation: i8, change: AlterMirrorRequest) -> Result<Vec<String>> {
        self.host.alter(operation, &self.config, change).await
    }

    /// Why the source's metadata cannot be read at present.
    pub(crate) fn source_error(&self) -> Option<String> {
        self.findings.lock().get(&Job::Metadata)?.errors.first().cloned()
    }

    pub(crate) fn interval(&self) -> Duration {
        Duration::from_millis(self.config.settings.sync_interval_ms.unsigned_abs().into())
    }

    /// Waits for the next round of a periodic job: a new snapshot, and most of an interval since `last`.
    pub(crate) async fn next_round(&self, last: &mut Option<Instant>) -> Arc<Snapshot> {
        let snapshot = self.snapshot_since(last.map(|last| last + self.interval() / 2)).await;
        *last = Some(Instant::now());
        snapshot
    }

    /// A snapshot that is requested after this call, unless the source is too slow.
    pub(crate) async fn fresh_snapshot(&self) -> Option<Arc<Snapshot>> {
        let now = Instant::now();
        self.needs_snapshot.notify_one();
        timeout(limits::PEER_TIMEOUT, self.snapshot_since(Some(now))).await.ok()
    }

    async fn snapshot_since(&self, due: Option<Instant>) -> Arc<Snapshot> {
        let mut snapshots = self.snapshot.subscribe();
        let found = snapshots
            .wait_for(|it| it.as_ref().is_some_and(|it| Some(it.asked_at) >= due))
            .await;
        found.ok().and_then(|it| it.clone()).expect("the link owns the sender")
    }

    /// Keeps a job's findings for the status, and logs when it begins or ceases to fail.
    pub(crate) fn note(&self, job: Job, outcome: Result<Findings>) {
        let name = &self.config.name;
        let findings = outcome.unwrap_or_else(Findings::from_error);
        let now = findings.check();
        let before = self.findings.lock().insert(job, findings).unwrap_or_default().check();
        match (before, now) {
            (Ok(()), Err(error)) => tracing::warn!("mirror {name}: {error}; retrying"),
            (Err(error), Ok(())) => tracing::info!("mirror {name}: recovered from: {error}"),
            _ => {}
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

    /// Removes local records from the end of mirrored logs. It does not need the source.
    async fn rewind_logs(self: Arc<Link>) {
        loop {
            let mut errors = Vec::new();
            for partition in self.partitions().values() {
                let rewind = partition.pending_rewind(&partition.state.lock());
                let outcome = match rewind {
                    Some(Rewind::Drill) => drill::rewind(&self, partition).await,
                    Some(Rewind::Failback) => failback::rewind(&self, partition).await,
                    None => continue,
                };
                errors.extend(outcome.err().map(|error| format!("{partition}: {error:#}")));
                self.changed.notify_one();
            }
            self.end_repair_round(Job::Rewinds, errors).await;
        }
    }

    /// Compares whole logs with the source's, one partition at a time.
    async fn check_tombstones(self: Arc<Link>) {
        loop {
            let mut errors = Vec::new();
            for partition in self.partitions().values() {
                if partition.is_due_for_comparison() {
                    let outcome = verify::check_for_lost_tombstones(&self, partition).await;
                    errors.extend(outcome.err().map(|error| format!("{partition}: {error:#}")));
                    self.changed.notify_one();
                }
            }
            self.end_repair_round(Job::Tombstones, errors).await;
        }
    }

    async fn end_repair_round(&self, job: Job, errors: Vec<String>) {
        let delay = if errors.is_empty() { limits::TICK } else { limits::REPAIR_RETRY };
        self.note(
            job,
            Ok(Findings {
                errors,
                ..Findings::default()
            }),
        );
        sleep(delay).await;
    }
}
