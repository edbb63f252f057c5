//! Fetches some partitions from one broker of the source, as a consumer with `read_uncommitted`, and appends the batches unchanged.
//!
//! A partition's first fetch is for its last batch, which must still be the source's. After any error the fetcher drops the partition's lease.

mod fetched;
mod throttle;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use dohle_metadata::topic_name::is_purged_by_streams;
use dohle_mirror::copy::{self, Rejection};
use dohle_mirror::{FetchSession, PartitionKey};
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::fetch::{FetchRequest, FetchResponse};
use dohle_replication_runtime::ProduceWait;
use dohle_service::{clock, system};
use futures_util::future::{OptionFuture, join};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::link::Link;
use crate::operations::millis;
use crate::partition::Lease;
use crate::source::{FETCH_BY_NAME, Lookup, SourceConnection};
use crate::{limits, old_format};
use fetched::{Fetched, Phase, prepare, reject, retry};
pub(crate) use throttle::Throttle;

struct Fetcher {
    link: Arc<Link>,
    broker: i32,
    version_max: i16,
    connection: Option<SourceConnection>,
    session: FetchSession,
    partitions: BTreeMap<PartitionKey, Fetched>,
    fetch_bytes: usize,
    /// The next response, if it was fetched while the last one was appended. No partition is added until it is applied.
    prefetched: Option<Exchange>,
    /// Completes when the large appends of the last response are committed.
    replication: Arc<ProduceWait>,
    responded_at: Instant,
    confirmed_at: Instant,
    copied_bytes: Counter,
}

struct Exchange {
    response: FetchResponse,
    asked_at: Instant,
    asked_ms: i64,
    responded_at: Instant,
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
        prefetched: None,
        replication: Arc::default(),
        responded_at: Instant::now(),
        confirmed_at: Instant::now(),
    };
    loop {
        let mut added = Vec::new();
        if fetcher.prefetched.is_none() && (fetcher.partitions.is_empty() || !leases.is_empty()) {
            if leases.recv_many(&mut added, usize::MAX).await == 0 {
                return;
            }
            fetcher.add(added.into_iter().map(|lease| (lease, Offset::ZERO)).collect()).await;
        }
        if (fetcher.prefetched.is_some() || !fetcher.partitions.is_empty())
            && let Err(error) = fetcher.fetch(leases.is_empty()).await
        {
            fetcher.fetch_bytes = *limits::FETCH_BYTES.start();
            fetcher.release_all(Some(&format!("{error:#}")));
        }
    }
}

async fn exchange(connection: &SourceConnection, mut request: FetchRequest, version_max: i16) -> Result<Exchange> {
    if connection.fetch_version() < FETCH_BY_NAME {
        for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.last_fetched_epoch = LeaderEpoch::NONE.0;
        }
    }
    let asked_at = Instant::now();
    let asked_ms = clock::now_ms();
    Ok(Exchange {
        response: connection.call(&request, version_max).await?,
        asked_at,
        asked_ms,
        responded_at: Instant::now(),
    })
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
                Ok((position, last_batch)) => {
                    lease.update(|state| state.is_confirmed = last_batch.is_none());
                    self.session.remove(&lease.partition.key);
                    self.keep(Fetched {
                        lease,
                        position,
                        phase: last_batch.map_or(Phase::Copying, Phase::Confirming),
                        source_end: None,
                        prefetch_offset: None,
                    });
                }
                Err(error) => reject(&lease, retry(error)),
            }
        }
    }

    /// Puts a partition into the next request.
    fn keep(&mut self, fetched: Fetched) {
        fetched.ask(&mut self.session, fetched.position);
        self.partitions.insert(fetched.lease.partition.key.clone(), fetched);
    }

    fn release_all(&mut self, error: Option<&String>) {
        for fetched in std::mem::take(&mut self.partitions).into_values() {
            fetched.lease.update(|state| state.error = error.cloned());
        }
        self.session = FetchSession::default();
        self.connection = None;
        self.prefetched = None;
    }

    /// Whether a fetch by name may reach another topic than the last one did.
    async fn may_have_stale_names(&self, open: &SourceConnection) -> bool {
        if open.fetch_version().min(self.version_max) > FETCH_BY_NAME || self.responded_at.elapsed() <= limits::FETCH_BY_NAME_BACKOFF_MAX {
            return false;
        } else if self.version_max == FETCH_BY_NAME {
            return true;
        }
        let Some(snapshot) = self.link.fresh_snapshot().await else {
            return true;
        };
        let id_of = |name: &str| snapshot.metadata.topic(name).map(|topic| topic.id);
        self.partitions
            .iter()
            .any(|(key, it)| id_of(&key.0) != Some(it.lease.route.topic_id))
    }

    async fn fetch(&mut self, may_prefetch: bool) -> Result<()> {
        let connection = match self.connection.take() {
            None => self.link.source().await?.dedicated(self.broker).await?,
            Some(open) => {
                if open.is_closed() || self.may_have_stale_names(&open).await {
                    // The source may have changed unnoticed, so all last batches are confirmed again.
                    self.release_all(None);
                    return Ok(());
                }
                open
            }
        };
        let exchanged = match self.prefetched.take() {
            Some(prefetched) => prefetched,
            None => exchange(&connection, self.next_request(), self.version_max).await?,
        };
        self.responded_at = exchanged.responded_at;
        let throttle_time_ms = exchanged.response.throttle_time_ms;
        let is_over_quota = throttle_time_ms > 0;
        if is_over_quota {
            self.link
                .throttle
                .lock()
                .note_quota(Instant::now() + millis(throttle_time_ms).min(limits::SOURCE_THROTTLE_MAX));
        }
        if self
            .session
            .accept(&exchanged.response)
            .map_err(|error| anyhow!("the source responds with {error}"))?
        {
            self.process(&connection, exchanged, may_prefetch && !is_over_quota).await?;
        }
        if is_over_quota {
            // Small responses make short pauses, in which the other partitions wait too.
            self.fetch_bytes = *limits::FETCH_BYTES.start();
            sleep(connection.delay_after_fetch(throttle_time_ms)).await;
        }
        self.connection = Some(connection);
        Ok(())
    }

    /// Appends a response, fetches the next one meanwhile if the source has more, and waits for the mirror's own throttle.
    async fn process(&mut self, connection: &SourceConnection, exchanged: Exchange, may_prefetch: bool) -> Result<()> {
        let Exchange {
            mut response,
            asked_at,
            asked_ms,
            responded_at,
        } = exchanged;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let size: usize = partitions.flat_map(|it| &it.records).map(Bytes::len).sum();
        self.resize(size, responded_at - asked_at);
        self.upgrade_old_formats(&mut response).await?;

        let may_prefetch = may_prefetch && self.rate().is_none() && size >= limits::PREFETCH_BYTES_MIN;
        let request = may_prefetch.then(|| self.request_after(&response)).flatten();
        let next = OptionFuture::from(request.map(|request| exchange(connection, request, self.version_max)));
        let (next, appended) = join(next, self.apply(connection, response, asked_ms)).await;
        let bytes = appended?;
        self.prefetched = next.transpose()?;
        self.responded_at = self.prefetched.as_ref().map_or(responded_at, |it| it.responded_at);
        self.confirm_idle(asked_ms);
        if let Some(rate) = self.rate().filter(|_| bytes > 0) {
            let until = self.link.throttle.lock().charge(bytes, rate, asked_at);
            sleep_until(until).await;
        }
        Ok(())
    }

    async fn upgrade_old_formats(&self, response: &mut FetchResponse) -> Result<()> {
        for topic in &mut response.responses {
            let Some(name) = self.session.name_of(topic) else { continue };
            for data in &mut topic.partitions {
                let fetched = self.partitions.get(&(Arc::clone(&name), data.partition_index));
                let last_epoch = fetched.filter(|it| it.phase == Phase::Copying).map(|it| it.position.last_epoch);
                if let Some(records) = data.records.take() {
                    data.records = Some(old_format::upgrade(records, last_epoch).await?);
                }
            }
        }
        Ok(())
    }

    /// The mirror's own throttle, in bytes per second.
    fn rate(&self) -> Option<usize> {
        usize::try_from(self.link.config.settings.throttle).ok().filter(|rate| *rate > 0)
    }

    fn next_request(&mut self) -> FetchRequest {
        let max_bytes = self.fetch_bytes.min(self.rate().map_or(usize::MAX, |rate| rate.div_ceil(8)));
        let request = self.session.next_request();
        // A new partition should show its lag at once, even if it is idle.
        let has_new = request.session_id == 0 && self.partitions.values().any(|it| it.source_end.is_none());
        FetchRequest {
            max_wait_ms: if has_new { 10 } else { limits::FETCH_WAIT_MS },
            min_bytes: 1,
            max_bytes: max_bytes as i32,
            ..request
        }
    }

    /// The request that follows `response` once that is appended, so that the link is not idle meanwhile. `None` unless the source has more,
    /// and every partition simply continues.
    fn request_after(&mut self, response: &FetchResponse) -> Option<FetchRequest> {
        let mut positions = Vec::new();
        let mut has_more = false;
        for topic in &response.responses {
            let name = self.session.name_of(topic)?;
            for data in &topic.partitions {
                let key = (Arc::clone(&name), data.partition_index);
                let fetched = self.partitions.get(&key).filter(|it| it.phase == Phase::Copying)?;
                let position = copy::position_after(fetched.position, data).ok()?;
                has_more |= position.end.0 < data.high_watermark;
                positions.push((key, position));
            }
        }
        if !has_more {
            return None;
        }
        for (key, position) in positions {
            let fetched = self.partitions.get_mut(&key).expect("it was just found");
            fetched.prefetch_offset = Some(position.end);
            fetched.ask(&mut self.session, position);
        }
        Some(self.next_request())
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
        let share = dohle_node_config::memory::budget(limits::FETCH_MEMORY_BYTES) / (2 * brokers * limits::LANES_PER_BROKER);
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
        let mut bytes = 0;
        let mut out_of_range = Vec::new();
        for topic in response.responses {
            let Some(name) = self.session.name_of(&topic) else { continue };
            for data in topic.partitions {
                let key = (Arc::clone(&name), data.partition_index);
                let Some(mut fetched) = self.partitions.remove(&key) else {
                    continue;
                };
                match fetched.apply(&self.link, &data, asked_ms, &self.replication).await {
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
        let image = self.link.host.image();
        let mut restarted = Vec::new();
        for fetched in partitions {
            let partition = &fetched.lease.partition;
            let topic = &fetched.lease.partition.key.0;
            let is_purged = is_purged_by_streams(topic) && image.topic_config(topic).get("retention.ms").is_some_and(|ms| ms == "-1");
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
