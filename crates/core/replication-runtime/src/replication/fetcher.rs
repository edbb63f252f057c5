//! The replica fetchers: for each leader, one task fetches the partitions that have caught up, with several requests in flight. Another
//! fetches the rest, one request at a time. `num.replica.fetchers` spreads the partitions over several such pairs.
//!
//! `local_replica/following.rs` applies the responses to the logs; the design is in docs/internals/replication.md.

mod pipeline;
pub(crate) mod request;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem::take;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dohle_client_core::{ClientError, Connection, ConnectionConfig};
use dohle_node_config::connect_to_broker;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_protocol::messages::fetch::FetchResponse;
use dohle_replication::limits::{RECHECK_PARTITIONS_PER_STEP, RECHECK_STEPS_MAX};
use dohle_replication::{FetchMode, FetchResult, FetcherStep, FollowerSession, PartitionId, SessionResult};
use dohle_service::{bulk, system};
use dohle_storage::{Pacer, PartitionLog, batch_syncs};
use tokio::task::{self, JoinSet};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::fetch::response::partitions_below_tombstone_offset;
use crate::limits;
use crate::local_replica::{LocalReplica, NextFetch};
use crate::replica_node::ReplicaNode;
use crate::replication::fetcher_queues::{FetcherId, FetcherKind, FetcherSlot, LeaderQueue};
use crate::replication::move_throttle::MoveThrottle;
use crate::replication::throttle;
use crate::replication::throttle::Throttle;

/// Runs a fetcher for each queue, until `stop`. The future is boxed here, so that it is compiled and optimised with this crate.
pub fn run(broker: Arc<ReplicaNode>, stop: CancellationToken) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(supervise(broker, stop))
}

async fn supervise(broker: Arc<ReplicaNode>, stop: CancellationToken) {
    let mut fetchers = JoinSet::new();
    let mut ids = HashMap::new();
    let mut replaced = JoinSet::new();
    let throttle = Arc::new(Throttle::default());
    let mut disk_abandoned = broker.services.disk_abandoned.subscribe();
    loop {
        for (id, queue) in broker.services.followed.take_new() {
            let fetcher = Fetcher::new(&broker, id, queue, &throttle);
            let stop = stop.clone();
            let task = fetchers.spawn(async move { stop.run_until_cancelled(fetcher.work()).await });
            ids.insert(task.id(), id);
        }
        tokio::select! {
            () = stop.cancelled() => break,
            () = broker.services.followed.leader_added() => {}
            _ = disk_abandoned.changed() => {
                // Replace all fetchers: one that is stuck in a write to the hung disk also has partitions on other disks.
                fetchers.abort_all();
                // A stuck response or request may have queued syncs on other disks without starting them.
                broker.replicas.directories().iter().for_each(|directory| directory.committer().resume());
                ids.values().for_each(|id| follow_again(&broker, *id));
                replaced.spawn(requeue_on_exit(Arc::clone(&broker), take(&mut fetchers), take(&mut ids)));
            }
            Some(_) = replaced.join_next() => {}
            Some(Err(error)) = fetchers.join_next() => {
                tracing::error!(%error, "replica fetcher failed; restarting it");
                tokio::time::sleep(limits::REPLICA_FAILURE_BACKOFF).await;
                if let Some(id) = ids.remove(&error.id()) {
                    follow_again(&broker, id);
                }
            }
        }
    }
    while fetchers.join_next().await.is_some() {}
}

/// When an aborted fetcher task exits, requeues its leader's partitions: it may have invalidated the fetches of the task that replaced it.
async fn requeue_on_exit(broker: Arc<ReplicaNode>, mut aborted: JoinSet<Option<()>>, ids: HashMap<task::Id, FetcherId>) {
    while let Some(ended) = aborted.join_next().await {
        if let Some((leader, _)) = ended.err().and_then(|error| ids.get(&error.id())) {
            requeue(&broker, *leader);
        }
    }
}

/// Starts a successor for a fetcher that has panicked or is stuck.
fn follow_again(broker: &ReplicaNode, (leader, slot): FetcherId) {
    broker.services.followed.forget((leader, slot));
    requeue(broker, leader);
}

fn requeue(broker: &ReplicaNode, leader: BrokerId) {
    for topic in broker.replicas.topics() {
        topic.replicas().for_each(|replica| replica.follow_again(leader));
    }
}

type PendingFetch = dohle_replication::PendingFetch<Arc<LocalReplica>>;

struct Fetcher {
    broker: Arc<ReplicaNode>,
    leader: BrokerId,
    slot: FetcherSlot,
    queue: Arc<LeaderQueue>,
    throttle: Arc<Throttle>,
    move_throttle: MoveThrottle,
    connection_config: ConnectionConfig,
    connection: Option<Connection>,
    /// The connection for ListOffsets in a pipelined session, where such a request would wait for the fetches in flight.
    lookup_connection: Option<Connection>,
    /// Whether the last response was pipelined. The leader then need not hold the fetch that opens the next session.
    was_pipelined: bool,
    /// The fetch positions that were sent, or will be with the next request.
    session: FollowerSession<Arc<LocalReplica>>,
    /// Partitions whose fetch position may have changed.
    ready: BTreeMap<PartitionId, Arc<LocalReplica>>,
    /// Partitions that are backing off, and until when.
    delayed: Vec<(Instant, Arc<LocalReplica>)>,
    /// Partitions whose fetched records are being synced. Unless it is pipelined, the fetcher waits for them, because the leader may hold a
    /// fetch without them.
    syncing: BTreeSet<PartitionId>,
    syncing_until: Instant,
    /// Paces the writes of replicas that are catching up.
    pacer: Pacer,
    /// Partitions that must be delayed once their sync is complete, and until when.
    delayed_after_sync: BTreeMap<PartitionId, Instant>,
    /// When the next group of unchanged partitions is rechecked. `rescanned_to` is the last partition that has been rechecked.
    rescan_at: Instant,
    rescanned_to: Option<PartitionId>,
    /// Whether the leader is unreachable, and that has been logged.
    is_unreachable: bool,
    /// Until this time, more partitions are likely to move to this leader.
    expects_moves_until: Instant,
}

impl Fetcher {
    fn new(broker: &Arc<ReplicaNode>, (leader, slot): FetcherId, queue: Arc<LeaderQueue>, throttle: &Arc<Throttle>) -> Fetcher {
        let mode = match slot.kind {
            FetcherKind::Tail => FetchMode::Pipelined,
            // Throttles and I/O budgets decide after each response whether to fetch again.
            FetcherKind::CatchUp => FetchMode::OneAtATime,
        };
        Fetcher {
            broker: Arc::clone(broker),
            leader,
            slot,
            queue,
            throttle: Arc::clone(throttle),
            move_throttle: broker.move_throttle.clone(),
            connection_config: request::connection_config(broker),
            connection: None,
            lookup_connection: None,
            was_pipelined: false,
            session: FollowerSession::new(broker.settings.load().replica_fetch_partition_bytes_max, mode),
            ready: BTreeMap::new(),
            delayed: Vec::new(),
            syncing: BTreeSet::new(),
            syncing_until: Instant::now(),
            pacer: Pacer::default(),
            delayed_after_sync: BTreeMap::new(),
            rescan_at: Instant::now(),
            rescanned_to: None,
            is_unreachable: false,
            expects_moves_until: Instant::now(),
        }
    }

    async fn work(mut self) {
        loop {
            self.wait_until_ready().await;
            self.update_positions().await;
            if !self.session.has_pending() {
                // Close an idle catch-up fetcher's connection: its next use may be days away.
                if self.slot.kind == FetcherKind::CatchUp && self.delayed.is_empty() {
                    self.disconnect();
                }
                continue;
            }
            let queue = Arc::clone(&self.queue);
            let may_abandon = self.may_abandon_fetch();
            let is_overdue = async {
                queue.urgent().await;
                tokio::time::sleep(limits::REPLICA_BATCHING_DELAY).await;
            };
            let result = tokio::select! {
                result = self.fetch() => result,
                // Abandon the request in flight for a new partition: the leader would otherwise hold it until its timeout.
                () = is_overdue, if may_abandon => {
                    self.disconnect();
                    continue;
                }
            };
            if let Err(reason) = self.continue_session(result).await {
                bulk::run(self.session.pending_count(), || self.on_error(&reason));
                tokio::select! {
                    () = self.reconnect() => {}
                    () = queue.urgent() => {}
                }
            }
        }
    }

    /// Applies a response. If the leader has accepted a pipelined session with it, runs that session to its end.
    async fn continue_session(&mut self, response: Result<FetchResponse, ClientError>) -> Result<(), ClientError> {
        self.on_response(response?).await;
        self.was_pipelined = self.session.is_pipelined();
        if self.was_pipelined {
            self.run_pipeline().await?;
            self.disconnect();
        }
        Ok(())
    }

    /// Gives the session the fetch positions of the ready partitions.
    async fn update_positions(&mut self) {
        self.rescan();
        let to_discard = bulk::run(self.ready.len(), || self.update_session());
        let dropped = self.discard_logs(to_discard).await;
        if !dropped.is_empty() {
            self.finish_truncations(dropped).await;
        }
    }

    fn may_abandon_fetch(&self) -> bool {
        self.session.pending_count() <= limits::REPLICA_SESSION_REBUILD_PARTITIONS_MAX
    }

    /// Retries the connection for a while, without visiting the partitions: that would take CPU time from the failover.
    async fn reconnect(&mut self) {
        let deadline = Instant::now() + limits::REPLICA_RECONNECT_MAX;
        loop {
            tokio::time::sleep(limits::REPLICA_FETCH_BACKOFF).await;
            if Instant::now() >= deadline || self.connect().await.is_ok() {
                return;
            }
        }
    }

    /// Waits until there is a partition to fetch, and no pending sync is worth waiting for.
    async fn wait_until_ready(&mut self) {
        loop {
            if self.slot.kind == FetcherKind::CatchUp {
                self.broker.services.followed.expect_handovers((self.leader, self.slot));
            }
            let now = Instant::now();
            self.collect_ready(now);
            if now >= self.syncing_until {
                self.syncing.clear();
            }
            let has_partitions = !self.ready.is_empty() || self.session.has_pending();
            if has_partitions && self.syncing.is_empty() {
                return;
            }
            let syncing_until = (!self.syncing.is_empty()).then_some(self.syncing_until);
            let next = self.next_due().into_iter().chain(syncing_until).min();
            tokio::select! {
                () = self.queue.added() => {}
                () = tokio::time::sleep_until(next.unwrap_or(now)), if next.is_some() => {}
            }
        }
    }

    /// Marks the queued partitions as ready, and those whose back-off or throttle has ended.
    fn collect_ready(&mut self, now: Instant) {
        self.take_queued();
        let due: Vec<_> = self.delayed.extract_if(.., |(due, _)| *due <= now).collect();
        self.move_throttle.update(&self.broker.quorum.image(), &self.broker.config);
        for (_, replica) in due {
            match self
                .throttled_until(&replica, 0, now)
                .or_else(|| self.move_throttle.try_resume(key(&replica), now))
            {
                Some(later) => self.delayed.push((later, replica)),
                // A newer replica of the partition may be queued already.
                None => {
                    self.ready.entry(key(&replica)).or_insert(replica);
                }
            }
        }
    }

    fn take_queued(&mut self) {
        if self.queue.is_urgent() {
            self.expects_moves_until = Instant::now() + limits::REPLICA_MOVES_EXPECTED_FOR;
        }
        let queued = self.queue.take();
        // A background sync queues its replica too, which must not end that replica's back-off.
        let delayed: BTreeSet<_> = match queued.is_empty() {
            true => BTreeSet::new(),
            false => self.delayed.iter().map(|(_, replica)| Arc::as_ptr(replica)).collect(),
        };
        for (replica, is_urgent) in queued {
            self.syncing.remove(&key(&replica));
            if let Some(due) = self.delayed_after_sync.remove(&key(&replica)) {
                self.delayed.push((due, replica));
            } else if is_urgent || !delayed.contains(&Arc::as_ptr(&replica)) {
                self.ready.insert(key(&replica), replica);
            }
        }
    }

    fn next_due(&self) -> Option<Instant> {
        self.delayed.iter().map(|(due, _)| *due).min()
    }

    /// Discards the logs that must be copied again, if the leader is reachable. Returns the replicas that need a checkpoint before they
    /// fetch.
    async fn discard_logs(&mut self, to_discard: Vec<Arc<LocalReplica>>) -> Vec<Arc<LocalReplica>> {
        let mut dropped = Vec::new();
        for replica in to_discard {
            let step = match self.connect().await {
                Ok(_) => replica
                    .discard_stale_log(self.leader)
                    .unwrap_or_else(|| replica.discard_log(self.leader)),
                Err(_) => FetcherStep::BackOff,
            };
            match step {
                FetcherStep::Truncated => dropped.push(replica),
                step => self.schedule_next(replica, step, Instant::now()),
            }
        }
        dropped
    }

    /// Marks the next slice of partitions as ready, so that each is rechecked once per interval and no round has to check them all.
    fn rescan(&mut self) {
        let now = Instant::now();
        if now < self.rescan_at {
            return;
        }
        let pending = self.session.pending_count();
        let count = pending.div_ceil(RECHECK_STEPS_MAX).max(RECHECK_PARTITIONS_PER_STEP).min(pending);
        self.rescan_at = now + limits::REPLICA_RESCAN_INTERVAL / pending.div_ceil(count.max(1)).max(1) as u32;
        for (partition, fetch) in self.session.pending_fetches_after(self.rescanned_to).take(count) {
            self.ready.entry(partition).or_insert_with(|| Arc::clone(&fetch.replica));
            self.rescanned_to = Some(partition);
        }
    }

    /// Updates the session's fetch positions. Returns the partitions whose logs must be discarded.
    fn update_session(&mut self) -> Vec<Arc<LocalReplica>> {
        let mut to_discard = Vec::new();
        for (partition, replica) in take(&mut self.ready) {
            let next = replica.next_fetch((self.leader, self.slot), self.session.mode());
            if let NextFetch::Fetch { position, log_start } = next {
                self.session.ask(
                    partition,
                    PendingFetch {
                        replica,
                        position,
                        log_start,
                    },
                );
                continue;
            }
            let asked = self.session.pending_fetch(partition);
            if asked.is_some_and(|fetch| Arc::ptr_eq(&fetch.replica, &replica)) {
                self.session.withdraw(partition);
            }
            match next {
                NextFetch::DiscardLog => to_discard.push(replica),
                NextFetch::HandOver(to) => {
                    self.broker.services.followed.expect_handovers(to);
                    self.broker.services.followed.add(to, &replica, false);
                }
                _ => {}
            }
        }
        to_discard
    }

    async fn connect(&mut self) -> Result<&Connection, ClientError> {
        if self.connection.as_ref().is_none_or(Connection::is_closed) {
            if self.session.is_pipelined() {
                self.disconnect();
            }
            self.connection = Some(self.open_connection().await?);
            self.broker.suspects.is_alive(self.leader);
        }
        Ok(self.connection.as_ref().expect("it was just opened"))
    }

    async fn connect_for_lookup(&mut self) -> Result<&Connection, ClientError> {
        if !self.session.is_pipelined() {
            return self.connect().await;
        }
        if self.lookup_connection.as_ref().is_none_or(Connection::is_closed) {
            self.lookup_connection = Some(self.open_connection().await?);
        }
        Ok(self.lookup_connection.as_ref().expect("it was just opened"))
    }

    async fn open_connection(&self) -> Result<Connection, ClientError> {
        let image = self.broker.quorum.image();
        connect_to_broker(&image, &self.broker.config, self.leader, self.connection_config.clone()).await
    }

    /// How long the leader may hold the next request, unless the session is pipelined.
    fn fetch_wait_max(&self, now: Instant) -> Duration {
        let wait_max = if self.was_pipelined {
            // The fetch lacks the partitions that are being synced, whose acknowledgements must not wait for it.
            Duration::ZERO
        } else if self.queue.expects_handovers(now) {
            limits::REPLICA_HANDOVER_WAIT_MAX
        } else if now < self.expects_moves_until && !self.may_abandon_fetch() {
            // Keep the fetch short: it cannot be cancelled, so a partition that moves to this leader has to wait for it.
            limits::REPLICA_FETCH_BACKOFF
        } else {
            limits::REPLICA_FETCH_WAIT_MAX
        };
        self.next_due().map_or(wait_max, |due| due.duration_since(now).min(wait_max))
    }

    async fn fetch(&mut self) -> Result<FetchResponse, ClientError> {
        self.until_unfenced().await;
        let wait_max = self.fetch_wait_max(Instant::now());
        // Connect first, so that no request is built for a leader that is down.
        self.connect().await?;
        loop {
            let partitions = bulk::run(self.session.changed_count(), || self.session.request());
            let request = request::fetch(&self.broker, partitions, wait_max);
            let response = self.connect().await?.call_up_to(&request, request::FETCH_VERSION).await?;
            match ErrorCode::from_code(response.error_code) {
                // The leader has restarted, or has evicted the session.
                ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch if request.session_epoch != 0 => {
                    self.session.forget();
                }
                ErrorCode::None => return Ok(response),
                code => return Err(ClientError::refused(code.code(), None)),
            }
        }
    }

    /// Waits until this broker is unfenced, because leaders send no records to a fenced broker.
    async fn until_unfenced(&self) {
        let me = self.broker.services.me;
        if self.broker.quorum.image().brokers().is_fenced(me) {
            let mut versions = self.broker.quorum.watch();
            // An error means that the quorum has stopped, so the broker is shutting down.
            let _ = versions.wait_for(|version| !version.image.brokers().is_fenced(me)).await;
        }
    }

    /// Closes the connection and resets the fetch session, abandoning any request in flight.
    fn disconnect(&mut self) {
        self.connection = None;
        self.lookup_connection = None;
        self.session.forget();
    }

    async fn on_response(&mut self, response: FetchResponse) {
        self.queue.count_response();
        if take(&mut self.is_unreachable) {
            tracing::info!("replica fetcher: fetching from broker {} again", self.leader);
        }
        let now = Instant::now();
        let items = match self.slot.kind {
            FetcherKind::Tail => response.responses.iter().map(|topic| topic.partitions.len()).sum(),
            // Always count a catch-up response as heavy work: writing megabytes blocks an async worker as long as many partitions do.
            FetcherKind::CatchUp => bulk::ITEMS_MIN,
        };
        let (mut truncated, out_of_range) = bulk::run(items, || batch_syncs(|| self.apply_all(response, now)));
        // Handle out-of-range fetches last, because they need further requests, which must not delay the other partitions.
        let me = self.broker.services.me;
        let mut is_reachable = true;
        for fetch in out_of_range {
            let connection = if is_reachable { self.connect_for_lookup().await.ok() } else { None };
            is_reachable = connection.is_some();
            let result = match connection {
                Some(connection) => bounds(connection, me, &fetch).await,
                None => FetchResult::Failed,
            };
            truncated.extend(self.apply(fetch, result, Bytes::new(), now));
        }
        if !truncated.is_empty() {
            self.finish_truncations(truncated).await;
        }
    }

    /// Returns the replicas whose logs were truncated, and the fetches that were out of range.
    fn apply_all(&mut self, response: FetchResponse, now: Instant) -> (Vec<Arc<LocalReplica>>, Vec<PendingFetch>) {
        let (mut truncated, mut out_of_range) = (Vec::new(), Vec::new());
        let below_tombstone_offset = partitions_below_tombstone_offset(&response);
        for (fetch, result) in self.session.on_response(response) {
            let compaction = below_tombstone_offset.get(&key(&fetch.replica));
            match result {
                _ if compaction.is_some_and(|it| fetch.replica.rejects_as_stale(fetch.position, *it, now)) => {
                    truncated.extend(self.apply(fetch, FetchResult::Failed, Bytes::new(), now));
                }
                SessionResult::Decided(result, records) => truncated.extend(self.apply(fetch, result, records, now)),
                SessionResult::OutOfRange => out_of_range.push(fetch),
                SessionResult::Refused(ErrorCode::OffsetMovedToTieredStorage) => {
                    let result = fetch.replica.on_moved_to_tier();
                    truncated.extend(self.apply(fetch, result, Bytes::new(), now));
                }
                SessionResult::Refused(code) => {
                    let replica = &fetch.replica;
                    tracing::debug!("{}-{}: replica fetch failed with {code}", replica.topic, replica.partition.0);
                    truncated.extend(self.apply(fetch, FetchResult::Failed, Bytes::new(), now));
                }
            }
        }
        (truncated, out_of_range)
    }

    /// Applies one partition's response. Returns the replica if its log was truncated.
    fn apply(&mut self, fetch: PendingFetch, result: FetchResult, records: Bytes, now: Instant) -> Option<Arc<LocalReplica>> {
        let replica = fetch.replica;
        let throttled = (!records.is_empty())
            .then(|| self.throttled_until(&replica, records.len(), now))
            .flatten();
        let bytes = records.len();
        let step = match replica.on_fetch_response(fetch.position.token, result, records, now) {
            FetcherStep::AwaitSync if self.session.is_pipelined() => FetcherStep::Continue,
            step => step,
        };
        let mut paced = self.paced_until(&replica, fetch.position.offset, result, bytes);
        if let FetchResult::Records { high_watermark, .. } = result
            && self.move_throttle.applies_to(key(&replica))
            && let Ok(log_end) = replica.inspect(PartitionLog::log_end_offset)
        {
            let fetched = fetch.position.offset.0..log_end.0;
            paced = paced.max(self.move_throttle.record(key(&replica), fetched, bytes, high_watermark.0, now));
        }
        let resume_at = throttled.max(paced);
        if let (FetcherStep::AwaitSync, Some(due)) = (step, resume_at) {
            self.delayed_after_sync.insert(key(&replica), due);
        }
        match (step, resume_at) {
            (FetcherStep::Truncated, _) => return Some(replica),
            (FetcherStep::Continue, Some(due)) => self.delayed.push((due, replica)),
            (step, _) => self.schedule_next(replica, step, now),
        }
        None
    }

    /// Charges catch-up records, those below the leader's high watermark, to the I/O budget. Returns when the replica may fetch again.
    fn paced_until(&self, replica: &LocalReplica, offset: Offset, result: FetchResult, bytes: usize) -> Option<Instant> {
        match result {
            FetchResult::Records { high_watermark, .. } if bytes > 0 && offset < high_watermark => {
                self.pacer.charge(&replica.io_budget(), bytes as u64);
                replica
                    .resume_at(&self.pacer, replica.inspect(PartitionLog::log_end_offset).ok()?, high_watermark)
                    .filter(|due| *due > Instant::now())
            }
            _ => None,
        }
    }

    /// Counts `bytes` against the follower's throttle if it applies to the partition. Returns when to check again if it is exceeded.
    fn throttled_until(&self, replica: &LocalReplica, bytes: usize, now: Instant) -> Option<Instant> {
        let bytes_per_second = self.broker.settings.load().follower_bytes_per_second_max?;
        if !throttle::applies_to_follower(&self.broker.quorum.image(), replica, self.broker.services.me) {
            return None;
        }
        self.throttle.record(bytes, bytes_per_second, now);
        self.throttle.exceeded_until(bytes_per_second, now)
    }

    async fn finish_truncations(&mut self, replicas: Vec<Arc<LocalReplica>>) {
        let broker = Arc::clone(&self.broker);
        let corrected = system::spawn_blocking(move || broker.replicas.correct_checkpoints()).await;
        if let Err(error) = corrected {
            tracing::error!(%error, "failed to rewrite the checkpoints after a truncation");
        }
        let now = Instant::now();
        for replica in replicas {
            let step = replica.finish_truncation(self.leader);
            self.schedule_next(replica, step, now);
        }
    }

    fn schedule_next(&mut self, replica: Arc<LocalReplica>, step: FetcherStep, now: Instant) {
        match step {
            FetcherStep::Continue => {
                self.ready.insert(key(&replica), replica);
            }
            FetcherStep::AwaitSync => {
                if self.syncing.is_empty() {
                    self.syncing_until = now + limits::REPLICA_SYNC_WAIT_MAX;
                }
                self.syncing.insert(key(&replica));
            }
            FetcherStep::BackOff => self.delayed.push((now + limits::REPLICA_FETCH_BACKOFF, replica)),
            FetcherStep::WriteFailed => self.delayed.push((now + limits::REPLICA_FAILURE_BACKOFF, replica)),
            FetcherStep::Truncated | FetcherStep::Ignore => {}
        }
    }

    fn on_error(&mut self, reason: &ClientError) {
        self.disconnect();
        if !std::mem::replace(&mut self.is_unreachable, true) {
            tracing::warn!("replica fetcher: cannot fetch from broker {}: {reason}", self.leader);
            self.broker.suspects.may_be_gone(self.leader);
        }
        let now = Instant::now();
        for PendingFetch { replica, position, .. } in self.session.give_up() {
            let step = replica.on_fetch_response(position.token, FetchResult::Failed, Bytes::new(), now);
            self.schedule_next(replica, step, now);
        }
    }
}

/// Asks for the leader's log start and end offsets after OFFSET_OUT_OF_RANGE.
async fn bounds(connection: &Connection, me: BrokerId, fetch: &PendingFetch) -> FetchResult {
    let epoch = fetch.position.current_leader_epoch;
    let start = request::offset_at(connection, me, &fetch.replica, epoch, request::EARLIEST).await;
    let end = request::offset_at(connection, me, &fetch.replica, epoch, request::LATEST).await;
    match (start, end) {
        (Some(log_start), Some(log_end)) => FetchResult::OutOfRange { log_start, log_end },
        _ => FetchResult::Failed,
    }
}

fn key(replica: &LocalReplica) -> PartitionId {
    (replica.topic_id, replica.partition)
}

#[cfg(test)]
mod tests;
