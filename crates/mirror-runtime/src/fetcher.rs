//! Fetches some partitions from one broker of the source, as a consumer with `read_uncommitted`, and appends the batches unchanged.
//!
//! A partition's first fetch is for its last batch, which must still be the source's. After any error the fetcher drops the partition's lease.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use dohle_mirror::copy::{self, Position, Rejection};
use dohle_mirror::{FetchSession, PartitionKey};
use dohle_protocol::batch::BatchHeader;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData};
use dohle_replica::ProduceWait;
use dohle_service::{clock, system};
use dohle_storage::ReadRequest;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::limits;
use crate::link::Link;
use crate::partition::{Lease, Partition, local_error};
use crate::source::{FETCH_BY_NAME, Lookup, SourceConnection};

struct Fetcher {
    link: Arc<Link>,
    broker: i32,
    version_max: i16,
    connection: Option<SourceConnection>,
    session: FetchSession,
    partitions: BTreeMap<PartitionKey, Fetched>,
    fetch_bytes: usize,
    /// Completes when the large appends of the last response are committed.
    replication: Arc<ProduceWait>,
    responded_at: Instant,
    confirmed_at: Instant,
    copied_bytes: Counter,
}

struct Fetched {
    lease: Lease,
    position: Position,
    /// The last batch of the log, until the source has shown the same.
    unconfirmed: Option<BatchHeader>,
    /// The source's high watermark is below that batch. Only a fetch from the end shows whether its log is that short too.
    is_ahead: bool,
    /// In the latest response that had this partition.
    source_end: Option<i64>,
}

pub(crate) async fn run(link: Arc<Link>, broker: i32, version_max: i16, mut leases: UnboundedReceiver<Lease>) {
    let mut fetcher = Fetcher {
        copied_bytes: link.host.metrics.copied_bytes(&link.config.name),
        link,
        broker,
        version_max,
        connection: None,
        session: FetchSession::default(),
        partitions: BTreeMap::new(),
        fetch_bytes: *limits::FETCH_BYTES.start(),
        replication: Arc::default(),
        responded_at: Instant::now(),
        confirmed_at: Instant::now(),
    };
    loop {
        let mut added = Vec::new();
        if fetcher.partitions.is_empty() || !leases.is_empty() {
            if leases.recv_many(&mut added, usize::MAX).await == 0 {
                return;
            }
            fetcher.add(added.into_iter().map(|lease| (lease, Offset::ZERO)).collect()).await;
        }
        if !fetcher.partitions.is_empty()
            && let Err(error) = fetcher.fetch().await
        {
            fetcher.fetch_bytes = *limits::FETCH_BYTES.start();
            fetcher.release_all(Some(&format!("{error:#}")));
        }
    }
}

fn retry(error: impl std::fmt::Display) -> Rejection {
    Rejection::Retry(format!("{error:#}"))
}

fn reject(lease: &Lease, rejection: Rejection) {
    lease.update(|state| match rejection {
        Rejection::Fail(failure) => lease.partition.fail(state, &failure),
        Rejection::Retry(reason) => state.error = Some(reason),
        Rejection::OutOfRange => {}
    });
}

/// Restarts the log at `start` if it ends before, and reads its last batch if that is on the local disk. Blocks.
fn prepare(partition: &Partition, start: Offset) -> Result<(Position, Option<BatchHeader>)> {
    let (end, replica) = (partition.position()?.end, &partition.replica);
    let stored = partition.state.lock().stored.clone();
    let start = start.max(Offset(stored.start_offset.max(stored.restart_offset)));
    if start > end {
        replica.restart_mirror(partition.epoch, end, start).map_err(local_error)?;
        // Tiered records are still there.
        partition.state.lock().source_start = Some(start).filter(|_| replica.is_tiered());
    }
    let (position, log) = (partition.position()?, replica.inspect(|log| log.read_view()));
    if position.end <= log.log_start_offset() {
        return Ok((position, None));
    }
    let read = log.read(ReadRequest {
        offset: position.end - 1,
        upper_bound: position.end,
        max_bytes: 1,
        min_one_batch: true,
    })?;
    let last = BatchHeader::parse(&read.records).ok();
    if let Some(last) = last.as_ref().filter(|it| it.max_timestamp <= clock::now_ms()) {
        let since_ms = &mut partition.state.lock().behind_since_ms;
        *since_ms = last.max_timestamp.max(*since_ms);
    }
    Ok((position, last))
}

impl Fetcher {
    /// Each lease comes with the lowest offset at which its log may end.
    async fn add(&mut self, leases: Vec<(Lease, Offset)>) {
        let node = Arc::clone(&self.link.host.node);
        let prepared = system::spawn_blocking(move || {
            let valid = leases.into_iter().filter(|(lease, _)| lease.update(|_| {}));
            let prepared = Vec::from_iter(valid.map(|(lease, start)| (prepare(&lease.partition, start), lease)));
            node.replicas.correct_checkpoints();
            prepared
        });
        let prepared = prepared.await.unwrap_or_default();
        if self.partitions.is_empty() {
            self.responded_at = Instant::now();
        }
        for (prepared, lease) in prepared {
            match prepared {
                Ok((position, unconfirmed)) => {
                    self.session.remove(&lease.partition.key);
                    self.keep(Fetched {
                        lease,
                        position,
                        unconfirmed,
                        is_ahead: false,
                        source_end: None,
                    });
                }
                Err(error) => reject(&lease, retry(error)),
            }
        }
    }

    /// Puts a partition into the next request.
    fn keep(&mut self, fetched: Fetched) {
        let (key, route) = (fetched.lease.partition.key.clone(), fetched.lease.route);
        let (offset, bytes) = match &fetched.unconfirmed {
            Some(last) if !fetched.is_ahead => (last.last_offset(), last.size_in_bytes()),
            _ => (fetched.position.end, *limits::FETCH_BYTES.end()),
        };
        let wanted = FetchPartition {
            partition: key.1,
            current_leader_epoch: route.leader_epoch,
            fetch_offset: offset.0,
            last_fetched_epoch: fetched.position.last_epoch.0,
            partition_max_bytes: i32::try_from(bytes).unwrap_or(i32::MAX),
            ..Default::default()
        };
        self.session.set(&key, route.topic_id, wanted);
        self.partitions.insert(key, fetched);
    }

    fn release_all(&mut self, error: Option<&String>) {
        for fetched in std::mem::take(&mut self.partitions).into_values() {
            fetched.lease.update(|state| state.error = error.cloned());
        }
        (self.session, self.connection) = (FetchSession::default(), None);
    }

    /// Whether a fetch by name may reach another topic than the last one did.
    async fn doubts_names(&self, open: &SourceConnection) -> bool {
        if open.fetch_version().min(self.version_max) > FETCH_BY_NAME || self.responded_at.elapsed() <= limits::FETCH_BY_NAME_PAUSE_MAX {
            return false;
        } else if self.version_max == FETCH_BY_NAME {
            return true;
        }
        self.link.needs_snapshot.notify_one();
        let Ok(snapshot) = timeout(limits::PEER_TIMEOUT, self.link.snapshot_since(Some(Instant::now()))).await else {
            return true;
        };
        let id_of = |name: &str| snapshot.metadata.topic(name).map(|topic| topic.id);
        self.partitions
            .iter()
            .any(|(key, it)| id_of(&key.0) != Some(it.lease.route.topic_id))
    }

    async fn fetch(&mut self) -> Result<()> {
        let connection = match self.connection.take() {
            None => self.link.source().await?.dedicated(self.broker).await?,
            Some(open) => {
                if open.is_closed() || self.doubts_names(&open).await {
                    // The source may have changed unnoticed, so all last batches are confirmed again.
                    self.release_all(None);
                    return Ok(());
                }
                open
            }
        };
        let throttle = usize::try_from(self.link.config.settings.throttle).ok().filter(|rate| *rate > 0);
        let max_bytes = self.fetch_bytes.min(throttle.map_or(usize::MAX, |rate| rate.div_ceil(8)));
        // A new partition should show its lag at once, even if it is idle.
        let request = self.session.next_request();
        let max_wait_ms = if request.session_id == 0 && self.partitions.values().any(|it| it.source_end.is_none()) {
            10
        } else {
            limits::FETCH_WAIT_MS
        };
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes: max_bytes as i32,
            ..request
        };
        let (asked_at, asked_ms) = (Instant::now(), clock::now_ms());
        let response = connection.call(&request, self.version_max).await?;
        self.responded_at = Instant::now();
        let pause = Duration::from_millis(response.throttle_time_ms.max(0).unsigned_abs().into()).min(limits::SOURCE_THROTTLE_MAX);
        if self
            .session
            .accept(&response)
            .map_err(|error| anyhow!("the source responds with {error}"))?
        {
            let bytes = self.apply(&connection, response, asked_ms).await?;
            self.confirm_idle(asked_ms);
            self.resize(bytes, self.responded_at - asked_at);
            if let Some(rate) = throttle.filter(|_| bytes > 0) {
                sleep_until(self.charge(Duration::from_secs_f64(bytes as f64 / rate as f64), asked_at)).await;
            }
        }
        self.connection = Some(connection);
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(())
    }

    /// Returns when the link's throttle allows the next fetch.
    fn charge(&self, cost: Duration, since: Instant) -> Instant {
        let mut until = self.link.throttled_until.lock();
        *until = since.max(*until) + cost;
        *until
    }

    /// Large fetches hide a long round trip, but must not time out on a narrow link.
    fn resize(&mut self, bytes: usize, took: Duration) {
        let wanted = if took > limits::FETCH_TIME_TARGET * 2 {
            self.fetch_bytes / 2
        } else if took < limits::FETCH_TIME_TARGET && bytes > self.fetch_bytes / 2 {
            self.fetch_bytes * 2
        } else {
            return;
        };
        let brokers = self.link.snapshot.borrow().as_ref().map_or(1, |it| it.metadata.brokers.len());
        let share = dohle_node::memory::budget(limits::FETCH_MEMORY_BYTES) / (brokers * limits::LANES_PER_BROKER);
        self.fetch_bytes = wanted.min(share).clamp(*limits::FETCH_BYTES.start(), *limits::FETCH_BYTES.end());
    }

    /// Notes that the partitions which responses leave out have not changed, and drops the revoked ones.
    fn confirm_idle(&mut self, asked_ms: i64) {
        if self.confirmed_at.elapsed() < limits::TICK {
            return;
        }
        self.confirmed_at = Instant::now();
        self.partitions.retain(|key, it| {
            let is_valid = it.lease.update(|state| {
                if let Some(end) = it.source_end {
                    state.progress.observe(end, asked_ms, limits::CONTACT_VALID_MS);
                }
            });
            if !is_valid {
                self.session.remove(key);
            }
            is_valid
        });
    }

    /// Returns the bytes that were appended.
    async fn apply(&mut self, connection: &SourceConnection, response: FetchResponse, asked_ms: i64) -> Result<usize> {
        // A first copy must not push the followers out of the ISR.
        let _ = timeout(limits::REPLICATION_WAIT_MAX, std::mem::take(&mut self.replication).all_completed()).await;
        let (mut bytes, mut out_of_range) = (0, Vec::new());
        for topic in response.responses {
            let Some(name) = self.session.name_of(&topic) else { continue };
            for data in topic.partitions {
                let key = (Arc::clone(&name), data.partition_index);
                let Some(mut fetched) = self.partitions.remove(&key) else {
                    continue;
                };
                match fetched.apply(&data, asked_ms, &self.replication).await {
                    Ok(appended) => {
                        bytes += appended;
                        self.keep(fetched);
                        continue;
                    }
                    Err(Rejection::OutOfRange) => out_of_range.push(fetched),
                    Err(rejection) => reject(&fetched.lease, rejection),
                }
                self.session.remove(&key);
            }
        }
        self.copied_bytes.inc_by(bytes as u64);
        if !out_of_range.is_empty() {
            self.reposition(connection, out_of_range).await?;
        }
        Ok(bytes)
    }

    async fn reposition(&mut self, connection: &SourceConnection, partitions: Vec<Fetched>) -> Result<()> {
        let routes = Vec::from_iter(partitions.iter().map(|it| (it.lease.partition.key.clone(), it.lease.route)));
        let starts = connection.offsets(&routes, Lookup::LogStart).await?;
        let ends = connection.offsets(&routes, Lookup::HighWatermark).await?;
        let (image, mut restarted) = (self.link.host.node.quorum.image(), Vec::new());
        for fetched in partitions {
            let (partition, topic) = (&fetched.lease.partition, &fetched.lease.partition.key.0);
            // Kafka Streams deletes the records of a repartition topic as soon as it has processed them.
            let is_purged = topic.ends_with("-repartition") && image.topic_config(topic).get("retention.ms").is_some_and(|ms| ms == "-1");
            let range = starts
                .get(&partition.key)
                .zip(ends.get(&partition.key))
                .ok_or_else(|| retry("the source does not list the partition's offsets"));
            match range.and_then(|(start, end)| fetched.restart_offset(Offset(*start), Offset(*end), is_purged)) {
                Ok(start) => restarted.push((fetched.lease, start)),
                Err(rejection) => reject(&fetched.lease, rejection),
            }
        }
        self.add(restarted).await;
        Ok(())
    }
}

impl Fetched {
    /// The source holds `start..end`, and has refused the fetch offset.
    fn restart_offset(&self, start: Offset, end: Offset, is_purged: bool) -> Result<Offset, Rejection> {
        let (partition, position) = (&self.lease.partition, self.position);
        let mut state = partition.state.lock();
        state.progress.advance(partition.log().map_or(-1, |log| log.high_watermark.0));
        let is_first_copy = state.wanted.synced_ms < 0 && state.progress.synced_ms().is_none();
        let is_new = is_first_copy && position.has_never_held_a_record();
        // A first copy begins in the segment that the source deletes next.
        let is_overtaken = is_first_copy && self.source_end.is_some() && state.stored.rewind_offset < 0;
        let is_accepted = state.stored.skips_hole && state.stored.end_offset == position.end.0;
        let start = copy::on_out_of_range(position, start, end, is_new || is_purged || is_overtaken || is_accepted)?;
        if !is_new && !is_purged {
            let (mirror, from) = (&partition.topic.mirror, position.end);
            tracing::warn!("mirror {mirror}: {partition} drops its records, and skips from offset {from} to {start}");
            state.wanted.has_skipped = true;
        }
        state.wanted.restart_offset = start.0;
        Ok(start)
    }

    /// Returns whether the response shows that the partition has everything. One that is behind is healthy only after a fetch from its end.
    fn confirm(&mut self, data: &PartitionData) -> Result<bool, Rejection> {
        let Some(last) = self.unconfirmed.as_ref().filter(|_| !self.is_ahead) else {
            copy::on_records(self.position, data)?;
            return Err(retry("the source's high watermark was behind this copy"));
        };
        match copy::on_last_batch(self.position, last, data) {
            Ok(is_confirmed) => self.unconfirmed.take_if(|_| is_confirmed),
            Err(behind @ Rejection::Retry(_)) if data.error_code == 0 && data.high_watermark < self.position.end.0 => {
                self.is_ahead = true;
                reject(&self.lease, behind);
                return Ok(false);
            }
            Err(rejection) => return Err(rejection),
        };
        Ok(self.unconfirmed.is_none() && data.error_code == 0 && data.high_watermark == self.position.end.0)
    }

    /// Returns the bytes that were appended.
    async fn apply(&mut self, data: &PartitionData, asked_ms: i64, replication: &Arc<ProduceWait>) -> Result<usize, Rejection> {
        let (partition, mut append) = (Arc::clone(&self.lease.partition), copy::Append::default());
        if self.unconfirmed.is_some() {
            if !self.confirm(data)? {
                return Ok(0);
            }
        } else {
            // The log start offset may have moved since.
            self.position.start = partition.position().map_err(retry)?.start;
            append = copy::on_records(self.position, data)?;
        }
        self.source_end = Some(data.high_watermark);
        if !self
            .lease
            .update(|state| state.progress.observe(data.high_watermark, asked_ms, limits::CONTACT_VALID_MS))
        {
            return Err(retry("the lease is revoked"));
        }
        let mut bytes = 0;
        for (end, records) in append.pieces {
            if append.gap == Some(end) && !partition.admit_gap(end).map_err(Rejection::Fail)? {
                return Err(retry("the source has compacted records that were not copied yet"));
            }
            partition.state.lock().appends_since_ms.get_or_insert(asked_ms);
            if bytes > 0 {
                tokio::task::yield_now().await;
            }
            bytes += records.len();
            partition
                .replica
                .append_mirrored(partition.epoch, end, records)
                .map_err(|error| retry(local_error(error)))?;
        }
        self.position = partition.position().map_err(retry)?;
        if bytes >= *limits::FETCH_BYTES.start() / 2 {
            // An error shows at the next append.
            let _ = partition
                .replica
                .park_until_acknowledged(partition.epoch, self.position.end, || replication.ticket(0).into());
        }
        self.lease.update(|state| {
            let floor = self.position.start.max(Offset(state.stored.keeps_below));
            state.source_start = Some(Offset(data.log_start_offset)).filter(|start| *start > floor);
            (state.error, state.retries) = (None, 0);
        });
        partition.follow_log_start();
        Ok(bytes)
    }
}
