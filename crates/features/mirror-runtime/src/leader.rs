//! Looks after the mirrored partitions that this broker leads: hands them to fetchers, seals them at a stop, and reports to the controller.
//! It never waits for the source.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::record::MirrorTopicRecord;
use dohle_mirror::Findings;
use dohle_mirror::copy::Failure;
use dohle_protocol::id::{LeaderEpoch, TopicId};
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest, MirrorPartition, PartitionReport};
use dohle_protocol::messages::mirror::TopicState;
use dohle_replication_runtime::{LocalReplica, Rewind};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::link::{Job, Link};
use crate::partition::{Lease, Partition, State, local_error};
use crate::source::Route;
use crate::watch::Snapshot;
use crate::{drill, fetcher, limits, schema_ids};

struct Leader {
    link: Arc<Link>,
    image: Arc<ClusterImage>,
    /// By the source's broker, the lane and the highest fetch version. A queue holds at most one valid lease for each partition.
    fetchers: BTreeMap<(i32, usize, i16), mpsc::UnboundedSender<Lease>>,
    next_pass: Instant,
}

/// What a partition needs.
enum Step {
    Wait,
    Fetch(Route),
    ExceedEpoch(i32),
}

pub(crate) async fn run(link: Arc<Link>) {
    let mut versions = link.host.node.quorum.watch();
    let mut leader = Leader {
        link: Arc::clone(&link),
        image: Arc::default(),
        fetchers: BTreeMap::new(),
        next_pass: Instant::now(),
    };
    loop {
        leader.apply(link.host.applied_image().await);
        let skipped = schema_ids::skip_before_seal(&link).await.context("cannot skip schema ids");
        let reported = report(&link, leader.pass()).await.context("cannot store the state of partitions");
        link.note(Job::Reports, skipped.and(reported).map(|()| Findings::default()));
        sleep(limits::POLL).await;
        tokio::select! {
            Ok(()) = versions.changed() => {}
            () = link.changed.notified() => {}
            () = sleep_until(leader.next_pass) => {}
        }
    }
}

async fn report(link: &Link, reports: Vec<PartitionReport>) -> Result<()> {
    if !reports.is_empty() {
        link.alter(
            alter_mirror::REPORT,
            AlterMirrorRequest {
                reports,
                ..Default::default()
            },
        )
        .await?;
    }
    Ok(())
}

impl Leader {
    fn apply(&mut self, image: Arc<ClusterImage>) {
        if Arc::ptr_eq(&image, &self.image) {
            return;
        }
        let node = &self.link.host.node;
        let mut before = BTreeMap::clone(&self.link.partitions());
        let mut partitions = BTreeMap::new();
        for topic in image.mirrors().topics_of(&self.link.config.name) {
            let id = TopicId(topic.topic_id);
            let Some((local, replicas)) = image.topic_by_id(id).zip(node.replicas.topic_by_id(id)) else {
                continue;
            };
            for (index, assigned) in local.partitions.iter().filter(|(_, it)| it.leader == node.services.me) {
                let Ok(replica) = replicas.replica(index.0) else { continue };
                let key = (Arc::clone(&local.name), index.0);
                let stored = image.mirrors().partition(id, index.0);
                let partition = renew(before.remove(&key), replica, assigned.leader_epoch, topic, stored);
                partitions.insert(key, partition);
            }
        }
        before.values().for_each(|partition| partition.state.lock().revoke());
        *self.link.partitions.lock() = Arc::new(partitions);
        self.image = image;
    }

    /// Moves every partition on, and returns what the controller has to store.
    fn pass(&mut self) -> Vec<PartitionReport> {
        self.next_pass = Instant::now() + limits::TICK;
        let snapshot = self.link.snapshot.borrow().clone();
        let mut reports = Vec::new();
        let mut routed = BTreeMap::<i32, usize>::new();
        for partition in self.link.partitions().values().filter(|it| !it.topic.state().is_stopped()) {
            let mut state = partition.state.lock();
            let step = self.step(partition, &mut state, snapshot.as_deref()).unwrap_or_else(|error| {
                state.error = Some(format!("{error:#}"));
                Step::Wait
            });
            let epoch_to_exceed = if let Step::ExceedEpoch(epoch) = step { epoch } else { -1 };
            if (state.wanted != state.stored || epoch_to_exceed >= 0) && reports.len() < limits::REPORTS_PER_REQUEST {
                reports.push(PartitionReport {
                    topic_id: partition.topic.topic_id,
                    leader_epoch: partition.epoch.0,
                    epoch_to_exceed,
                    partition: state.wanted.clone(),
                    ..Default::default()
                });
            }
            let lease = if let Step::Fetch(route) = step {
                Some(Lease::grant(partition, &mut state, route, &self.link.changed))
            } else {
                None
            };
            let Some(route) = state.route else { continue };
            drop(state);
            let count = routed.entry(route.broker).or_default();
            *count += 1;
            if let Some(lease) = lease {
                self.hand_over(lease, *count % limits::LANES_PER_BROKER);
            }
        }
        self.fetchers
            .retain(|(broker, ..), queue| routed.contains_key(broker) && !queue.is_closed());
        reports
    }

    fn hand_over(&mut self, lease: Lease, lane: usize) {
        let broker = lease.route.broker;
        let version_max = lease.route.fetch_version_max();
        let queue = self.fetchers.entry((broker, lane, version_max)).or_insert_with(|| {
            let (queue, leases) = mpsc::unbounded_channel();
            self.link.spawn(|link| fetcher::run(link, broker, version_max, leases));
            queue
        });
        // If the fetcher is gone, the lease is dropped and granted again.
        let _ = queue.send(lease);
    }

    fn step(&mut self, partition: &Partition, state: &mut State, snapshot: Option<&Snapshot>) -> Result<Step> {
        let log = match partition.log() {
            Err(_) if partition.replica.has_resigned(partition.epoch) => return Ok(Step::ExceedEpoch(partition.epoch.0)),
            log => log.map_err(local_error)?,
        };
        let is_undoing_drill = partition.topic.is_drill && partition.topic.state() == TopicState::Paused;
        if is_undoing_drill && state.wanted.failure.is_none() && !drill::can_be_undone(&state.stored, log.start.0) {
            partition.fail(state, &Failure::CannotUndoDrill);
        }
        match partition.pending_rewind(state) {
            Some(Rewind::Drill) => bail!("the records of the drill are being truncated"),
            Some(Rewind::Failback) => bail!("the records that the source never got are being set aside"),
            None => {}
        }
        if partition.topic.state().is_stopping() {
            return self.seal(partition, state).map(|()| Step::Wait);
        }
        state.wanted.was_compacted |= partition.replica.inspect(|log| log.config().compact) == Ok(true);
        state.progress.advance(log.high_watermark.0);
        store_progress_if_due(state);
        match snapshot {
            Some(snapshot) if partition.is_copying(state) => self.route(partition, state, snapshot, log.last_epoch),
            _ => Ok(Step::Wait),
        }
    }

    /// Decides whether the partition gets a new lease, and for which broker of the source.
    fn route(&mut self, partition: &Partition, state: &mut State, snapshot: &Snapshot, last_epoch: LeaderEpoch) -> Result<Step> {
        if state.route.is_none() && snapshot.deleted.contains(&partition.topic.name) {
            return Ok(Step::Wait);
        }
        let found = Route::find(&snapshot.metadata, &partition.key);
        if let Some(current) = state.route {
            // A broker's metadata may be stale, and the fetch itself fails if the leader or the topic is gone.
            if !found
                .as_ref()
                .is_ok_and(|found| found.leader_epoch > current.leader_epoch || !partition.is_same_topic(*found))
            {
                return Ok(Step::Wait);
            }
            state.revoke();
        } else if !self.is_due(state, snapshot) {
            return Ok(Step::Wait);
        }
        // Unless a lease follows, the next attempt waits for newer metadata.
        state.changed_at = Some(Instant::now());
        state.retries = state.retries.saturating_add(1);
        let route = found?;
        if !partition.is_same_topic(route) {
            partition.fail(state, &Failure::Recreated);
            return Ok(Step::Wait);
        }
        let theirs = route.leader_epoch;
        let ours = last_epoch.0;
        ensure!(
            theirs >= ours || LeaderEpoch(theirs).is_none(),
            "the source is in leader epoch {theirs}, but copied records have {ours}: the topic may have been recreated"
        );
        let theirs = state.fetched_epoch.map_or(theirs, |epoch| epoch.0.max(theirs));
        Ok(if theirs >= partition.epoch.0 {
            Step::ExceedEpoch(theirs)
        } else {
            Step::Fetch(route)
        })
    }

    /// Whether a partition without a lease has waited for its back-off, and for metadata that are newer than its error.
    fn is_due(&mut self, state: &State, snapshot: &Snapshot) -> bool {
        let Some(since) = state.changed_at else { return true };
        let due = since + limits::RETRY.delay_after(state.retries / 2);
        if state.retries > 0 && Instant::now() < due {
            self.next_pass = self.next_pass.min(due);
            return false;
        }
        if snapshot.asked_at < since {
            self.link.needs_snapshot.notify_one();
        }
        snapshot.asked_at >= since
    }

    /// Stores where the copied records end and which transactions are open; then aborts those; then reports that the markers are committed.
    /// A new leader can begin again at any point.
    fn seal(&mut self, partition: &Partition, state: &mut State) -> Result<()> {
        if state.wanted.is_sealed || schema_ids::must_skip(partition) && !state.has_skipped_schema_ids {
            return Ok(());
        }
        let replica = &partition.replica;
        let last_epoch = LeaderEpoch(state.stored.stop_epoch - 1);
        let end = replica
            .end_offset_for_epoch(partition.epoch, last_epoch)
            .map_err(local_error)?
            .end_offset;
        state.progress.advance(end.0);
        state.note_progress();
        state.wanted.end_offset = end.0;
        if partition.topic.is_drill {
            state.wanted.drill_log_start = partition.position()?.start.0;
        }
        let aborted = &mut state.wanted.aborted_producers;
        replica.inspect(|log| aborted.extend(log.producers().open_transactions().map(|txn| txn.producer_id.0)))?;
        aborted.sort_unstable();
        aborted.dedup();
        if state.wanted.aborted_producers != state.stored.aborted_producers {
            return Ok(());
        }
        // A follower may have copied more than this leader before a failover, or still hold the records that a rewind has removed.
        let was_rewound = [state.stored.drill_offset, state.stored.rewind_offset].contains(&end.0);
        let may_be_longer = partition.topic.state() == TopicState::FailingOver || was_rewound;
        let is_replicated = self
            .image
            .partition(&replica.topic, replica.partition)
            .is_some_and(|it| it.replicas.len() > 1);
        let needs_record = is_replicated && may_be_longer && partition.position()?.end == end;
        replica.seal_mirror(partition.epoch, needs_record).map_err(local_error)?;
        state.wanted.is_sealed = partition.log().is_ok_and(|log| log.high_watermark == log.end);
        state.error = None;
        self.next_pass = Instant::now();
        Ok(())
    }
}

/// A new leader has to know when the partition was last in sync: for its lag, for tombstones that may have expired, and for a failover.
///
/// The intervals follow the clock, so that partitions which are in sync become due together and share a request.
fn store_progress_if_due(state: &mut State) {
    let interval_of = |time_ms: i64| time_ms.div_euclid(limits::PROGRESS_REPORT_INTERVAL_MS);
    let stored_interval = interval_of(state.wanted.synced_ms);
    if state
        .progress
        .synced_ms()
        .is_some_and(|synced_ms| interval_of(synced_ms) != stored_interval)
    {
        state.note_progress();
    }
}

/// The partition for the current epoch and state. It inherits the progress of the `old` one.
fn renew(
    old: Option<Arc<Partition>>,
    replica: &Arc<LocalReplica>,
    epoch: LeaderEpoch,
    topic: &Arc<MirrorTopicRecord>,
    stored: MirrorPartition,
) -> Arc<Partition> {
    let mut state = State::default();
    state.behind_since_ms = stored.synced_ms.max(topic.created_ms);
    if let Some(old) = old {
        let is_same_log = Arc::ptr_eq(&old.replica, replica);
        let mut before = old.state.lock();
        if is_same_log && old.epoch == epoch && old.topic == *topic {
            before.stored = stored;
            return Arc::clone(&old);
        }
        before.revoke();
        if is_same_log {
            state.progress = before.progress.clone();
            state.behind_since_ms = before.behind_since_ms;
        }
    }
    state.revoke();
    state.wanted = stored.clone();
    state.stored = stored;
    Arc::new(Partition {
        key: (Arc::clone(&replica.topic), replica.partition.0),
        replica: Arc::clone(replica),
        epoch,
        topic: Arc::clone(topic),
        state: Mutex::new(state),
    })
}
