//! Reads all partitions of a Fetch request once, in request order and within its size limits.

mod positions;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use dohle_node_config::StoredRecords;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_protocol::messages::fetch::PartitionData;
use dohle_replication::{FetchPartition, FetchPlan, FollowerFetch, FollowerFetchResult, Reader, TopicRef, pipeline};
use dohle_service::bulk;
use dohle_storage::{ReadError, ReadRequest, StoredBatches};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::fetch::follower::FollowingBroker;
use crate::fetch::idle_partitions::IdlePartitions;
use crate::fetch::pacing::{Admission, FetchPacing};
use crate::fetch::partition_view::{Isolation, PartitionView};
use crate::fetch::response::{empty_response, error_response, on_the_wire, warn_of_removed_tombstones, with_diverging_epoch};
use crate::fetch::tail_cache::ReadLimits;
use crate::fetch::wait::ParkedPartitions;
use crate::fetch::watch::FetchWatch;
use crate::local_replica::{LocalReplica, PartitionRead, ReadOutcome};
use crate::metrics::traffic::ReadPosition;
use crate::replica_node::ReplicaNode;
use crate::replication::throttle::LeaderThrottle;
use crate::table::TopicReplicas;
use crate::{limits, not_leader};

#[derive(Debug, Clone, Copy)]
pub struct FetchLimits {
    pub isolation: Isolation,
    pub bytes_max: usize,
    pub origin: FetchOrigin,
}

#[derive(Debug, Clone, Copy)]
pub enum FetchOrigin {
    /// A consumer with an older Fetch version, which may only read from the leader.
    LeaderOnlyConsumer,
    Consumer,
    Follower(FollowingBroker),
}

pub struct FetchPass {
    broker: Arc<ReplicaNode>,
    plan: FetchPlan<Arc<FetchWatch>>,
    /// The idle partitions of a consumer without a fetch session. `plan` then holds only the other partitions.
    idle: Option<IdlePartitions>,
    limits: FetchLimits,
    pacing: FetchPacing,
    bytes: usize,
    /// The limit on record bytes in memory, while the partitions are read and the response is sent. `memory` is the amount in use.
    memory_max: usize,
    memory: usize,
    results: Vec<PartitionResult>,
    /// The results of this request's previous read, for the partitions that have not changed since.
    unchanged_results: Vec<Option<PartitionResult>>,
    /// The next partition to read, if it needs a file read on a blocking thread.
    in_files: Option<InFiles>,
    /// Records that are read from disk only while the response is sent, in partition order.
    stored: Vec<StoredRecords>,
    /// Whether the response must be sent at once, because of an error, a diverging epoch, a redirect or an awaited high watermark.
    is_urgent: bool,
    /// Whether more is readable than fits in the response, so that waiting is pointless.
    is_full: bool,
    /// The number of partitions in a follower's request; 0 for a consumer. Each fetch offset is recorded once, even if it is read again.
    follower_fetches: usize,
    follower_fetches_taken: usize,
    /// Errors and diverging epochs that were found while recording a follower's fetch offsets before the read, by index in the request.
    early_responses: BTreeMap<usize, PartitionData>,
    /// Brokers in the consumer's rack, if it should be redirected to one.
    near: Vec<BrokerId>,
    /// Checks whether the client may read a topic; `None` if it may read all.
    may_read: Option<MayRead>,
    /// The replication throttle; set if the request is a follower's and this broker has a `leader.replication.throttled.rate`.
    throttle: Option<LeaderThrottle>,
    /// Signals the end of a download from tiered storage. It is created at the first tiered read.
    downloaded: OnceLock<Arc<Notify>>,
}

pub(crate) type MayRead = Box<dyn Fn(&TopicRef) -> bool + Send + Sync>;

enum ReadStep {
    Response(PartitionResponse),
    InFiles(InFiles),
}

struct InFiles {
    replica: Arc<LocalReplica>,
    view: PartitionView,
    request: ReadRequest,
}

struct PartitionResponse {
    response: PartitionData,
    replica: Option<Arc<LocalReplica>>,
    /// Further records, which are read from disk while the response is sent.
    stored: Option<Box<StoredRecords>>,
    /// The offset after the records, if there are any.
    next_offset: Offset,
    /// Whether the log has more readable records than the response returns.
    is_rest_left: bool,
    /// Whether the partition had no records, and will notify the fetch session of its next change.
    is_parked: bool,
    /// When to read again, if a throttle, an I/O budget or a pending download withholds the partition's records.
    withheld_until: Option<Instant>,
}

impl PartitionResponse {
    fn new(replica: &Arc<LocalReplica>, response: PartitionData) -> PartitionResponse {
        PartitionResponse {
            replica: Some(Arc::clone(replica)),
            ..PartitionResponse::from(response)
        }
    }
}

impl From<PartitionData> for PartitionResponse {
    fn from(response: PartitionData) -> PartitionResponse {
        PartitionResponse {
            response,
            replica: None,
            stored: None,
            next_offset: Offset::NONE,
            is_rest_left: false,
            is_parked: false,
            withheld_until: None,
        }
    }
}

struct PartitionResult {
    response: PartitionData,
    replica: Option<Arc<LocalReplica>>,
    next_offset: Offset,
    /// Whether the response or the log has records or an error for the client.
    has_more: bool,
    /// Whether the fetch session is registered for the partition's next change, and none has happened yet.
    is_parked: bool,
    withheld_until: Option<Instant>,
}

/// The records that were read, and the next offset.
struct Records {
    first: Bytes,
    stored: Option<StoredBatches>,
    next_offset: Offset,
}

impl FetchPass {
    pub fn new(
        broker: &Arc<ReplicaNode>,
        plan: FetchPlan<Arc<FetchWatch>>,
        limits: FetchLimits,
        pacing: FetchPacing,
        near: Vec<BrokerId>,
    ) -> FetchPass {
        if let Some(watch) = plan.watch().filter(|_| !plan.forgotten.is_empty()) {
            watch.forget(&plan.forgotten);
        }
        let follower_fetches = match limits.origin {
            FetchOrigin::Follower(_) => plan.partitions.len(),
            FetchOrigin::Consumer | FetchOrigin::LeaderOnlyConsumer => 0,
        };
        FetchPass {
            throttle: leader_throttle(broker, limits.origin),
            broker: Arc::clone(broker),
            results: Vec::new(),
            plan,
            idle: None,
            pacing,
            limits,
            bytes: 0,
            memory_max: 0,
            memory: 0,
            unchanged_results: Vec::new(),
            in_files: None,
            stored: Vec::new(),
            is_urgent: false,
            is_full: false,
            follower_fetches,
            follower_fetches_taken: 0,
            early_responses: BTreeMap::new(),
            near,
            may_read: None,
            downloaded: OnceLock::new(),
        }
    }

    /// Sets the check that authorizes each topic before it is read: a client may lose its permission during a fetch session.
    pub fn set_authorizer(&mut self, may_read: MayRead) {
        self.may_read = Some(may_read);
    }

    pub fn partition_count(&self) -> usize {
        self.idle
            .as_ref()
            .map_or(self.plan.partitions.len(), IdlePartitions::requested_count)
    }

    pub fn is_from_follower(&self) -> bool {
        matches!(self.limits.origin, FetchOrigin::Follower(_))
    }

    /// Starts reading the request's partitions from the first one, with up to `memory_max` bytes of memory for records.
    pub fn begin(&mut self, memory_max: usize) {
        self.drop_records();
        let unchanged = |result: PartitionResult| (result.is_parked && !result.has_more).then_some(result);
        self.unchanged_results = self.results.drain(..).map(unchanged).collect();
        (self.bytes, self.memory, self.memory_max) = (0, 0, memory_max);
        self.is_full = false;
        self.pacing.begin_pass();
        if self.plan.watch().is_none() && !self.is_from_follower() {
            bulk::run(self.partition_count(), || self.set_idle_aside());
        }
        self.results.reserve(self.plan.partitions.len());
    }

    fn set_idle_aside(&mut self) {
        let planned = std::mem::take(&mut self.plan.partitions);
        let earlier = self.idle.take();
        let mut idle = earlier.unwrap_or_else(|| IdlePartitions::new(planned, |topic| self.find_topic(topic).ok()));
        self.plan.partitions = idle.find_active(|wanted| dohle_replication::ReadRequest {
            reader: wanted.reader_end(),
            current_leader_epoch: wanted.current_leader_epoch,
            from_leader: !matches!(self.limits.origin, FetchOrigin::Consumer),
            isolation: self.limits.isolation,
            near: &self.near,
            follower: None,
        });
        self.idle = Some(idle);
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes of records that stay in memory until the response is sent.
    pub fn bytes_in_memory(&self) -> usize {
        if self.stored.is_empty() { self.memory } else { self.memory_max }
    }

    /// Whether the response must be sent now, without waiting for more records.
    pub fn is_final(&self) -> bool {
        self.is_urgent || self.is_full || self.plan.has_no_partitions()
    }

    /// When a throttle or an I/O budget may release withheld records. The caller needs a timer, since no append signals that.
    pub fn withheld_until(&self) -> Option<Instant> {
        if self.throttle.is_none() {
            return self.pacing.throttled_until;
        }
        self.results.iter().filter_map(|result| result.withheld_until).min()
    }

    /// Whether the disk's I/O budget has withheld records in the latest read. It withholds none after the request's deadline.
    pub fn is_io_throttled(&self) -> bool {
        self.pacing.throttled_until.is_some()
    }

    /// Notifies when a download from tiered storage has ended; `None` if no partition was read from there.
    pub fn downloaded(&self) -> Option<Arc<Notify>> {
        self.downloaded.get().cloned()
    }

    /// The most record bytes that the response can hold. Waiting for more is pointless.
    pub fn bytes_possible(&self) -> usize {
        usize::try_from(self.plan.bytes_max())
            .unwrap_or(usize::MAX)
            .min(self.limits.bytes_max)
    }

    /// Reads partitions from memory. Returns false at the first one that needs a disk read.
    pub fn read_memory(&mut self) -> bool {
        while let Some(step) = self.read_next() {
            let completed = match step {
                ReadStep::Response(completed) => completed,
                ReadStep::InFiles(found) => {
                    match self.metered(&found, || found.view.log.read_sequential(found.request, self.memory_left())) {
                        Some(read) => {
                            let records = Records {
                                first: read.records,
                                stored: None,
                                next_offset: read.next_offset,
                            };
                            self.found(&found, records)
                        }
                        None => {
                            self.in_files = Some(found);
                            self.apply_follower_fetches();
                            return false;
                        }
                    }
                }
            };
            self.push(completed);
        }
        true
    }

    /// Reads the remaining partitions. Blocks.
    pub fn read_files(&mut self) {
        while let Some(step) = self.in_files.take().map(ReadStep::InFiles).or_else(|| self.read_next()) {
            let completed = match step {
                ReadStep::Response(completed) => completed,
                ReadStep::InFiles(found) => self.read(&found),
            };
            self.push(completed);
        }
    }

    /// Drops the records but keeps their size: a waiting fetch holds none of the memory budget, and reads again afterwards.
    pub fn drop_records(&mut self) {
        let records = self.results.iter_mut().filter_map(|result| result.response.records.as_mut());
        records.for_each(|records| *records = Bytes::new());
        self.stored.clear();
    }

    /// Registers the delayed fetch with every partition, to be woken by new records. Returns false if one already has more to read.
    pub fn park(&mut self, parked: &mut ParkedPartitions) -> bool {
        if self.idle.as_mut().is_some_and(|idle| !idle.park(parked)) {
            return false;
        }
        self.plan.partitions.iter().zip(&self.results).all(|(wanted, result)| {
            if result.withheld_until.is_some() {
                return true;
            }
            let Some(replica) = &result.replica else { return false };
            let (reader, seen) = seen(self.limits.origin, wanted, &result.response);
            let key = replica.park_fetch(reader, seen, parked.ticket());
            key.map(|key| parked.push(Arc::clone(replica), key)).is_some()
        })
    }

    /// The tracker of changed partitions in the request's fetch session, if it has a session.
    pub fn watch(&self) -> Option<Arc<FetchWatch>> {
        self.plan.watch().cloned()
    }

    /// Has the partitions without data notify the fetch session of their next change. If the request `is_waiting`, the partitions with data
    /// do so too, until the wait ends. Returns false if one of them has more data by now.
    pub fn register_with(&mut self, watch: &FetchWatch, is_waiting: bool) -> bool {
        let mut is_quiet = true;
        for (wanted, result) in self.plan.partitions.iter().zip(&mut self.results) {
            let needs_ticket = is_waiting || !result.has_more;
            if !result.is_parked && needs_ticket {
                let (reader, seen) = seen(self.limits.origin, wanted, &result.response);
                result.is_parked = result
                    .replica
                    .as_ref()
                    .is_some_and(|replica| watch.park(wanted, replica, reader, seen));
            }
            is_quiet &= result.is_parked || result.withheld_until.is_some();
        }
        is_quiet
    }

    pub fn add_changed(&mut self) {
        if self.plan.watch().is_none() {
            return;
        }
        let changed = self.broker.fetch_sessions.add_changed(&mut self.plan);
        for (wanted, result) in self.plan.partitions.iter().zip(&mut self.results) {
            result.is_parked &= !changed.contains(&wanted.key);
        }
    }

    /// Returns the requested partitions, the response for each, and the records that are still to be read from disk.
    pub fn finish(mut self, steady_ms: i64) -> (FetchPlan<Arc<FetchWatch>>, Vec<PartitionData>, Vec<StoredRecords>) {
        if !self.is_from_follower() {
            for (wanted, PartitionResult { response, replica, .. }) in self.plan.partitions.iter().zip(&self.results) {
                let Some(replica) = replica else { continue };
                let bytes = response.records.as_ref().map_or(0, Bytes::len) + response.records_absent;
                let position = ReadPosition {
                    log_start: response.log_start_offset,
                    offset: wanted.fetch_offset.0,
                    high_watermark: response.high_watermark,
                };
                replica.traffic.read(bytes, position, steady_ms);
            }
        }
        if let Some(watch) = self.watch() {
            self.register_with(&watch, false);
            self.plan.watched = self.results.iter().map(|result| result.is_parked && !result.has_more).collect();
        }
        let responses = self.results.into_iter().map(|result| result.response);
        let Some(idle) = self.idle else {
            return (self.plan, responses.collect(), self.stored);
        };
        let (partitions, responses) = idle.finish(responses, self.limits.isolation, steady_ms);
        self.plan.partitions = partitions;
        (self.plan, responses, self.stored)
    }

    /// The memory left for records. A small remainder counts as none, since it would only split the read in two.
    fn memory_left(&self) -> usize {
        let left = self.memory_max.saturating_sub(self.memory);
        if left < limits::RESPONSE_MEMORY_BYTES_MIN { 0 } else { left }
    }

    fn push(&mut self, completed: PartitionResponse) {
        let PartitionResponse {
            response,
            replica,
            stored,
            next_offset,
            is_rest_left,
            is_parked,
            withheld_until,
        } = completed;
        let in_memory = response.records.as_ref().map_or(0, Bytes::len);
        if let (Some(throttle), Some(replica)) = (&self.throttle, &replica) {
            // A follower's fetch is answered as soon as it finds records, so these bytes are never counted twice.
            throttle.record(replica, in_memory + response.records_absent);
        }
        self.pacing.on_partition_read(in_memory + response.records_absent);
        self.memory += in_memory;
        self.bytes += in_memory + response.records_absent;
        self.stored.extend(stored.map(|stored| *stored));
        self.is_full |= is_rest_left && self.bytes > 0;
        let is_urgent = response.error_code != 0 || response.diverging_epoch.epoch >= 0 || response.preferred_read_replica >= 0;
        // If the follower gets no session, each of its requests would find the high watermark new.
        let pipelined = self.wanted().pipelined.filter(|_| !self.plan.opens_session());
        self.is_urgent |= is_urgent || pipelined.is_some_and(|pipelined| pipelined.must_send(Offset(response.high_watermark)));
        self.results.push(PartitionResult {
            withheld_until,
            has_more: is_urgent || is_rest_left || withheld_until.is_some() || in_memory + response.records_absent > 0,
            response,
            replica,
            next_offset,
            is_parked,
        });
    }

    fn replica(&self, wanted: &FetchPartition) -> Result<Arc<LocalReplica>, ErrorCode> {
        let key = &wanted.key;
        self.find_topic(&key.topic)
            .and_then(|topic| topic.replica(key.partition).cloned())
            .map_err(|error| not_leader::correct_error(&self.broker.quorum, &key.topic, key.partition, error))
    }

    fn find_topic(&self, topic: &TopicRef) -> Result<Arc<TopicReplicas>, ErrorCode> {
        if self.may_read.as_ref().is_some_and(|may_read| !may_read(topic)) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        match topic {
            TopicRef::Name(name) => self.broker.replicas.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition),
            TopicRef::Id(id) => self.broker.replicas.topic_by_id(*id).ok_or(ErrorCode::UnknownTopicId),
        }
    }

    /// Takes the follower's fetch offset and epochs for the partition at index `position`. `None` for a consumer, or if already taken.
    fn take_follower_fetch(&mut self, position: usize) -> Option<FollowerFetch> {
        let FetchOrigin::Follower(follower) = self.limits.origin else {
            return None;
        };
        if !(self.follower_fetches_taken..self.follower_fetches).contains(&position) {
            return None;
        }
        self.follower_fetches_taken = position + 1;
        Some(follower.fetch_of(&self.plan.partitions[position]))
    }

    /// Records the follower's remaining fetch offsets before a disk read, because `acks=all` producers are waiting for them.
    fn apply_follower_fetches(&mut self) {
        for position in self.follower_fetches_taken..self.follower_fetches {
            let Some(fetch) = self.take_follower_fetch(position) else { return };
            let wanted = &self.plan.partitions[position];
            let response = match self.replica(wanted).and_then(|replica| replica.on_follower_fetch(&fetch)) {
                Ok(FollowerFetchResult::Read) => continue,
                Ok(FollowerFetchResult::Diverging(end)) => with_diverging_epoch(error_response(wanted, ErrorCode::None), end),
                Err(error) => error_response(wanted, error),
            };
            self.early_responses.insert(position, response);
        }
    }

    /// Reads the next partition from memory. Returns `None` after the last one.
    fn read_next(&mut self) -> Option<ReadStep> {
        let position = self.results.len();
        self.plan.partitions.get(position)?;
        if let Some(PartitionResult { response, replica, .. }) = self.unchanged_results.get_mut(position).and_then(Option::take) {
            return Some(ReadStep::Response(PartitionResponse {
                replica,
                is_parked: true,
                ..PartitionResponse::from(response)
            }));
        }
        if let Some(response) = self.early_responses.remove(&position) {
            return Some(ReadStep::Response(response.into()));
        }
        let follower_fetch = self.take_follower_fetch(position);
        let wanted = &self.plan.partitions[position];
        Some(match self.read_partition(wanted, follower_fetch.as_ref()) {
            Ok(ReadStep::InFiles(found)) => self.pace(found),
            Ok(step) => step,
            Err(error) => ReadStep::Response(error_response(wanted, error).into()),
        })
    }

    fn pace(&mut self, mut found: InFiles) -> ReadStep {
        let withheld_until = match self.pacing.admit(&found.replica, &found.view, &mut found.request) {
            Admission::Read => return ReadStep::InFiles(found),
            Admission::ThrottledUntil(until) => Some(until),
            Admission::NextRequest => None,
        };
        let response = empty_response(self.wanted(), found.view.offsets(), self.limits.isolation);
        ReadStep::Response(PartitionResponse {
            is_rest_left: true,
            withheld_until,
            ..PartitionResponse::new(&found.replica, response)
        })
    }

    fn metered<T>(&self, found: &InFiles, read: impl FnOnce() -> T) -> T {
        self.pacing.pacer.metered(&found.replica.io_budget(), read)
    }

    fn read_partition(&self, wanted: &FetchPartition, follower_fetch: Option<&FollowerFetch>) -> Result<ReadStep, ErrorCode> {
        let replica = self.replica(wanted)?;
        let isolation = self.limits.isolation;
        let max_bytes = partition_bytes_max(wanted).min(self.limits.bytes_max.saturating_sub(self.bytes));
        // The first partition with records returns one batch whatever its size, or no consumer could get past it.
        let min_one_batch = self.bytes == 0;
        let partition_read = PartitionRead {
            reader: wanted.reader_end(),
            current_leader_epoch: wanted.current_leader_epoch,
            from_leader: !matches!(self.limits.origin, FetchOrigin::Consumer),
            isolation,
            limits: ReadLimits {
                bytes_max: max_bytes,
                min_one_batch,
                memory_max: self.memory_left(),
            },
            near: &self.near,
            follower_fetch,
        };
        let (view, found) = match self.plan.watch() {
            Some(watch) => watch.read_for_fetch(wanted, &replica, &partition_read)?,
            None => replica.read_for_fetch(&partition_read, None)?,
        };
        let bounds = || empty_response(wanted, view.offsets(), isolation);
        let throttle = self
            .throttle
            .as_ref()
            .filter(|_| matches!(found, ReadOutcome::Records(_) | ReadOutcome::InFiles));
        let withheld_until = throttle.and_then(|throttle| throttle.withholds_until(&replica));
        let completed: PartitionResponse = match found {
            _ if withheld_until.is_some() => PartitionResponse {
                withheld_until,
                ..PartitionResponse::new(&replica, bounds())
            },
            ReadOutcome::Diverging(end) if follower_fetch.is_some() => {
                with_diverging_epoch(error_response(wanted, ErrorCode::None), end).into()
            }
            ReadOutcome::Diverging(end) => with_diverging_epoch(bounds(), end).into(),
            ReadOutcome::PreferredReplica(nearer) => PartitionResponse::from(PartitionData {
                preferred_read_replica: nearer.0,
                ..bounds()
            }),
            ReadOutcome::Records(read) => {
                let records = Records {
                    first: read.records,
                    stored: None,
                    next_offset: read.next_offset,
                };
                self.with_records(&replica, wanted, &view, records)
            }
            ReadOutcome::Nothing(parked) => PartitionResponse {
                is_parked: parked.is_some(),
                ..PartitionResponse::new(&replica, bounds())
            },
            ReadOutcome::InFiles if max_bytes == 0 && !min_one_batch => PartitionResponse {
                is_rest_left: true,
                ..PartitionResponse::new(&replica, bounds())
            },
            ReadOutcome::InFiles | ReadOutcome::Tiered => {
                let request = ReadRequest {
                    offset: wanted.fetch_offset,
                    upper_bound: view.upper_bound(isolation),
                    max_bytes,
                    min_one_batch,
                };
                return self.read_stored(&found, InFiles { replica, view, request });
            }
        };
        Ok(ReadStep::Response(completed))
    }

    fn read_stored(&self, found: &ReadOutcome, read: InFiles) -> Result<ReadStep, ErrorCode> {
        match found {
            ReadOutcome::Tiered => self.read_tiered(read),
            _ => Ok(ReadStep::InFiles(read)),
        }
    }

    /// Reads a partition from tiered storage. It never waits for the store, so that the other partitions are not delayed.
    fn read_tiered(&self, InFiles { replica, view, request }: InFiles) -> Result<ReadStep, ErrorCode> {
        if self.is_from_follower() {
            return Err(ErrorCode::OffsetMovedToTieredStorage);
        }
        let ready = self.downloaded.get_or_init(Arc::default);
        let read = self.broker.services.tier.remote()?.read(&replica, request, ready)?;
        if let Some(gap) = read
            .as_ref()
            .filter(|read| read.records.is_empty() && read.next_offset > request.offset)
        {
            // Compaction has removed the last tiered offsets, so the next batch is a local one.
            if gap.next_offset < view.log.log_start_offset() {
                return Err(ErrorCode::KafkaStorageError);
            }
            let request = ReadRequest {
                offset: gap.next_offset.min(view.log_end_offset),
                ..request
            };
            return Ok(ReadStep::InFiles(InFiles { replica, view, request }));
        }
        let mut response = empty_response(self.wanted(), view.offsets(), self.limits.isolation);
        let withheld_until = read.is_none().then(Instant::now);
        let next_offset = read.as_ref().map_or(Offset::NONE, |read| read.next_offset);
        if let Some(read) = read {
            if let Some(list) = &mut response.aborted_transactions {
                list.extend(read.aborted.into_iter().map(on_the_wire));
            }
            response.records = Some(read.records);
        }
        Ok(ReadStep::Response(PartitionResponse {
            next_offset,
            is_rest_left: true,
            withheld_until,
            ..PartitionResponse::new(&replica, response)
        }))
    }

    fn wanted(&self) -> &FetchPartition {
        &self.plan.partitions[self.results.len()]
    }

    /// Builds the response for records that were read without the lock. If leadership was lost meanwhile, the log may hold another leader's
    /// records by now, which must not go to a follower of the previous epoch.
    fn found(&self, found: &InFiles, records: Records) -> PartitionResponse {
        let InFiles { replica, view, .. } = found;
        let is_sound = match self.limits.origin {
            FetchOrigin::Follower(_) => replica.check_leads_in(view.leader_epoch),
            FetchOrigin::Consumer | FetchOrigin::LeaderOnlyConsumer => Ok(()),
        };
        match is_sound {
            Ok(()) => self.with_records(replica, self.wanted(), view, records),
            Err(error) => error_response(self.wanted(), error).into(),
        }
    }

    fn read(&self, found: &InFiles) -> PartitionResponse {
        let InFiles { replica, view, request } = found;
        match self.metered(found, || view.log.find(*request, self.memory_left())) {
            Ok(read) => {
                let records = Records {
                    first: read.records,
                    stored: read.stored,
                    next_offset: read.next_offset,
                };
                self.found(found, records)
            }
            Err(error) => {
                let code = report_read_error(replica, view, self.limits.origin, *request, &error);
                error_response(self.wanted(), code).into()
            }
        }
    }

    fn with_records(
        &self,
        replica: &Arc<LocalReplica>,
        wanted: &FetchPartition,
        view: &PartitionView,
        records: Records,
    ) -> PartitionResponse {
        let isolation = self.limits.isolation;
        let mut response = empty_response(wanted, view.offsets(), isolation);
        if let Some(list) = &mut response.aborted_transactions {
            let aborted = view.log.aborted_transactions(wanted.fetch_offset, records.next_offset);
            list.extend(aborted.into_iter().map(on_the_wire));
        }
        // A follower at the high watermark may be in sync, and must keep its log. The offset can be higher after an unclean election.
        if self.is_from_follower() && wanted.fetch_offset < view.high_watermark {
            warn_of_removed_tombstones(&mut response, wanted.fetch_offset, replica.tombstone_offset(), view.log.cleaned_to);
        }
        if wanted.pipelined.is_some() {
            pipeline::set_next_offset(&mut response, records.next_offset);
        }
        response.records = Some(records.first);
        response.records_absent = records.stored.as_ref().map_or(0, StoredBatches::len);
        let stored = records.stored.map(|batches| {
            Box::new(StoredRecords {
                topic: Arc::clone(&replica.topic),
                partition: replica.partition,
                batches,
                piece_bytes: self.memory_max,
                pacer: Arc::clone(&self.pacing.pacer),
                budget: replica.io_budget(),
            })
        });
        PartitionResponse {
            stored,
            next_offset: records.next_offset,
            is_rest_left: records.next_offset < view.upper_bound(isolation),
            ..PartitionResponse::new(replica, response)
        }
    }
}

fn leader_throttle(broker: &ReplicaNode, origin: FetchOrigin) -> Option<LeaderThrottle> {
    let FetchOrigin::Follower(follower) = origin else { return None };
    Some(LeaderThrottle {
        bytes_per_second: broker.settings.load().leader_bytes_per_second_max?,
        throttle: Arc::clone(&broker.leader_throttle),
        image: broker.quorum.image(),
        leader: broker.services.me,
        follower: follower.id,
    })
}

/// Logs a failed read and reports lost records for repair. Returns the error for the client.
pub(crate) fn report_read_error(
    replica: &LocalReplica,
    view: &PartitionView,
    origin: FetchOrigin,
    request: ReadRequest,
    error: &ReadError,
) -> ErrorCode {
    let code = error.error_code();
    if code != ErrorCode::OffsetOutOfRange {
        tracing::error!(topic = %replica.topic, partition = replica.partition.0, offset = request.offset.0, "{error}");
    }
    if !replica.report_if_damaged(view.leader_epoch, request, error) {
        return code;
    }
    match origin {
        FetchOrigin::Follower(follower) => {
            replica.note_shared_damage(view.leader_epoch, follower.id);
            ErrorCode::CorruptMessage
        }
        // An in-sync replica will take over, so return a retriable error. Many clients give up on the error for corrupt records.
        _ if replica.has_others_in_sync() => ErrorCode::KafkaStorageError,
        _ => code,
    }
}

/// The kind of reader, and the offset to wait beyond: a follower's fetch offset, or the high watermark for a consumer.
fn seen(origin: FetchOrigin, wanted: &FetchPartition, response: &PartitionData) -> (Reader, Offset) {
    match origin {
        FetchOrigin::Follower(_) => (Reader::Follower, wanted.fetch_offset),
        FetchOrigin::Consumer | FetchOrigin::LeaderOnlyConsumer => (Reader::Consumer, Offset(response.high_watermark)),
    }
}

fn partition_bytes_max(wanted: &FetchPartition) -> usize {
    let wanted = usize::try_from(wanted.partition_max_bytes).unwrap_or_default();
    wanted.min(limits::FETCH_BYTES_MAX)
}
