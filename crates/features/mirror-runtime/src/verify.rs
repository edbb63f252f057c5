//! Reads a partition here and at the source, and feeds both to a [`Comparison`].

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use dohle_client_core::cluster_metadata::ClusterMetadata;
use dohle_client_core::error::ClientError;
use dohle_mirror::copy::Failure;
use dohle_mirror::{Comparison, Difference, Outcome, Outcomes, ReadBatch, UncertainTransactions};
use dohle_protocol::batch::{self, BatchError, BatchHeader};
use dohle_protocol::id::{Offset, ProducerId};
use dohle_protocol::messages::alter_mirror::MirrorPartition;
use dohle_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use dohle_protocol::messages::mirror::{MirrorStatus, PartitionStatus};
use dohle_service::system;
use dohle_storage::ReadRequest;
use futures_util::{FutureExt, StreamExt, stream};

use crate::link::Link;
use crate::partition::{Partition, local_error};
use crate::source::{Lookup, Route, Source};
use crate::sync::{self, Depth};
use crate::{groups, limits, old_format, status};

/// Fetches in a row that may return nothing below the high watermark, as while a tiered segment is downloaded.
const EMPTY_FETCHES_MAX: usize = 120;

/// This broker's status, with fresh findings of its jobs, and the results for the partitions that it leads.
pub(crate) async fn verify(link: &Link, topics: Option<&[String]>) -> Result<MirrorStatus> {
    let source = link.source().await?;
    let metadata = source.metadata().await?;
    sync::refresh(link, &metadata, Depth::Full(topics)).await;
    groups::refresh(link, &metadata).await;
    let mut status = status::local(link, status::with_schemas(topics).as_deref());
    let led = Vec::from_iter(status.topics.iter().filter_map(|topic| metadata.topic(&topic.name)));
    let described = sync::topics::describe(&link.host, source, &led).await?;
    let names = BTreeSet::from_iter(link.topic_names(topics, |_| true));
    let partitions = link.partitions();
    let mut comparisons = Vec::new();
    for topic in status.topics.iter_mut().filter(|topic| names.contains(&topic.name)) {
        let may_be_compacted = described.hides_settings(&topic.name);
        for result in &mut topic.partitions {
            if let Some(partition) = partitions.get(&(Arc::from(&*topic.name), result.stored.index)) {
                comparisons.push(verify_partition(source, &metadata, partition, may_be_compacted, result).boxed());
            }
        }
    }
    stream::iter(comparisons)
        .buffer_unordered(limits::COMPARISONS_IN_FLIGHT)
        .collect::<()>()
        .await;
    Ok(status)
}

async fn verify_partition(
    source: &Source,
    metadata: &ClusterMetadata,
    partition: &Partition,
    may_be_compacted: bool,
    result: &mut PartitionStatus,
) {
    if result.is_deleted_at_source {
        return;
    }
    if let Some(failure) = &result.stored.failure {
        // After a hole the two sides may have no offset in common, which is not equality.
        result.difference = Some(failure.clone());
        return;
    }
    if partition.pending_rewind(&partition.state.lock()).is_some() {
        result.error = Some("the log still ends with local records".to_owned());
        return;
    }
    let may_be_compacted = may_be_compacted || result.stored.was_compacted;
    let is_compacted = may_be_compacted || partition.replica.inspect(|log| log.config().compact || log.cleaned_to().is_some()) != Ok(false);
    match compare(source, metadata, partition, is_compacted).await {
        Ok(equal) => (result.verified_records, result.checksum) = (equal.records, equal.checksum.cast_signed()),
        Err(error) if error.downcast_ref().is_some_and(|it: &Difference| *it != Difference::TooManyKeys) || error.is::<Failure>() => {
            result.difference = Some(error.to_string())
        }
        Err(error) => result.error = Some(format!("{error:#}")),
    }
}

/// Fails the partition if one side holds a key that the other has deleted.
pub(crate) async fn check_for_lost_tombstones(link: &Link, partition: &Partition) -> Result<()> {
    let source = link.source().await?;
    let late_gaps = partition.state.lock().late_gaps;
    let compared = compare(source, &source.metadata().await?, partition, true).await;
    let mut state = partition.state.lock();
    match compared.as_ref().map_err(|error| error.downcast_ref::<Difference>()) {
        Ok(_) => state.wanted.needs_comparison = state.late_gaps != late_gaps,
        Err(Some(Difference::OnlyMirror(offset))) => partition.fail(&mut state, &Failure::TombstoneExpired(*offset)),
        Err(Some(Difference::OnlySource(offset))) if offset.0 < state.stored.rewind_offset => {
            partition.fail(&mut state, &Failure::UndeletedAtSource(*offset))
        }
        Err(Some(Difference::Changed(offset) | Difference::Outcome(offset) | Difference::OnlySource(offset))) => {
            partition.fail(&mut state, &Failure::Diverged(*offset))
        }
        Err(_) => return compared.map(drop).context("cannot check for expired tombstones"),
    }
    Ok(())
}

/// Looks at the source for the batches of the uncertain transactions, which this log has below `end`.
pub(crate) async fn find_uncertain_batches(
    source: &Source,
    route: Route,
    partition: &Partition,
    end: Offset,
    uncertain: &mut UncertainTransactions,
) -> Result<()> {
    let stable_end = Offset::ZERO;
    let mut theirs = Reader {
        partition,
        side: Side::Source { source, route, stable_end },
        next: uncertain.first_offset().unwrap_or(end),
        end,
        batches: VecDeque::new(),
    };
    while uncertain.first_offset().is_some()
        && let Some(read) = theirs.peek().await?.and_then(|last| theirs.take(last))
    {
        uncertain.on_source_batch(&read.batch.header);
    }
    Ok(())
}

/// Compares the offsets that both sides hold. A [`Difference`] is among the errors.
async fn compare(source: &Source, metadata: &ClusterMetadata, partition: &Partition, is_compacted: bool) -> Result<Comparison> {
    let log = partition.log().map_err(local_error)?;
    let route = Route::find(metadata, &partition.key)?;
    ensure!(partition.is_same_topic(route), Failure::Recreated);
    let stored = partition.state.lock().stored.clone();
    let end = if stored.is_sealed {
        Offset(stored.end_offset)
    } else {
        log.high_watermark
    };
    let keys = std::slice::from_ref(&partition.key);
    let lookup = |lookup| async move { anyhow::Ok(Offset(source.offsets(metadata, keys, lookup).await?[&keys[0]])) };
    let start = lookup(Lookup::LogStart).await?.max(log.start);
    let reader = |side, end| Reader {
        partition,
        side,
        next: start,
        end,
        batches: VecDeque::new(),
    };
    let sealed_end = stored.is_sealed.then_some(end);
    let mut ours = reader(Side::Mirror { sealed_end }, end);
    let stable_end = lookup(Lookup::LastStable).await?;
    let mut theirs = reader(Side::Source { source, route, stable_end }, lookup(Lookup::HighWatermark).await?);
    let mut comparison = Comparison::new(is_compacted);
    comparison.may_be_compacted_below = Offset(stored.rewind_offset);
    while let Some(last) = [ours.peek().await?, theirs.peek().await?]
        .into_iter()
        .flatten()
        .min()
        .filter(|last| *last < end)
    {
        match (ours.take(last), theirs.take(last)) {
            // The stop has aborted this transaction whatever the source did, and compaction has removed it here.
            (ours, Some(theirs)) if is_compacted && is_empty(ours.as_ref()) && was_aborted_by_stop(&stored, &theirs.batch.header) => {
                comparison.skip(&theirs)?;
            }
            (ours, theirs) => comparison.compare(ours.as_ref(), theirs.as_ref())?,
        }
        tokio::task::consume_budget().await;
    }
    if comparison.has_unmatched() {
        // A successor may have been written since the comparison began, or here after a stop.
        ours.end = partition.log().map_err(local_error)?.high_watermark;
        theirs.end = lookup(Lookup::HighWatermark).await?;
        ours.skip_rest(&mut comparison).await?;
        theirs.skip_rest(&mut comparison).await?;
    }
    comparison.finish()?;
    Ok(comparison)
}

fn is_empty(read: Option<&ReadBatch>) -> bool {
    read.is_none_or(|it| it.batch.header.record_count == 0)
}

fn was_aborted_by_stop(stored: &MirrorPartition, header: &BatchHeader) -> bool {
    header.is_transactional() && stored.aborted_producers.contains(&header.producer_id.0)
}

#[derive(Clone, Copy)]
enum Side<'a> {
    /// The markers from `sealed_end` on are not the source's.
    Mirror { sealed_end: Option<Offset> },
    /// The source lists aborted transactions only in fetches below its last stable offset.
    Source {
        source: &'a Source,
        route: Route,
        stable_end: Offset,
    },
}

struct Reader<'a> {
    partition: &'a Partition,
    side: Side<'a>,
    next: Offset,
    end: Offset,
    batches: VecDeque<ReadBatch>,
}

impl Reader<'_> {
    async fn peek(&mut self) -> Result<Option<Offset>> {
        let mut reads = 0;
        while self.batches.is_empty() && self.next < self.end {
            reads += 1;
            ensure!(reads <= EMPTY_FETCHES_MAX, "no records arrive at offset {}", self.next);
            let (records, mut outcomes) = match self.side {
                Side::Mirror { sealed_end } => self.read(sealed_end).await.context("cannot read the local log")?,
                Side::Source { source, route, stable_end } => self
                    .fetch_with_outcomes(source, route, stable_end)
                    .await
                    .context("cannot read the source")?,
            };
            for batch in batch::batches(records).take_while(|batch| !matches!(batch, Err(BatchError::Cut { .. }))) {
                let read = outcomes.resolve(batch?);
                if read.batch.header.last_offset() >= self.next {
                    self.next = read.batch.header.next_offset();
                    self.batches.push_back(read);
                }
            }
        }
        Ok(self.batches.front().map(|read| read.batch.header.last_offset()))
    }

    async fn skip_rest(&mut self, comparison: &mut Comparison) -> Result<()> {
        while comparison.has_unmatched()
            && let Some(batch) = self.peek().await?.and_then(|last| self.take(last))
        {
            comparison.skip(&batch)?;
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    fn take(&mut self, last: Offset) -> Option<ReadBatch> {
        self.batches.pop_front_if(|read| read.batch.header.last_offset() == last)
    }

    async fn read(&mut self, sealed_end: Option<Offset>) -> Result<(Bytes, Outcomes)> {
        let request = ReadRequest {
            offset: self.next,
            upper_bound: self.end,
            max_bytes: limits::READ_BYTES,
            min_one_batch: true,
        };
        let replica = &self.partition.replica;
        let view = self.partition.replica.view(self.partition.epoch).map_err(local_error)?;
        let stable_end = view.last_stable_offset;
        let (records, next, aborted) = if (view.log_start_offset..view.log.log_start_offset()).contains(&self.next) {
            let read = replica.read_tiered(request).await.map_err(local_error)?;
            read.map_or((Bytes::new(), self.next, Vec::new()), |it| (it.records, it.next_offset, it.aborted))
        } else {
            let replica = Arc::clone(replica);
            let reading = system::spawn_blocking(move || {
                let read = replica.read_log(&view.log, view.leader_epoch, request)?;
                let aborted = view.log.aborted_transactions(request.offset, read.next_offset);
                anyhow::Ok((read.records, request.upper_bound, aborted))
            });
            reading.await??
        };
        if records.is_empty() {
            self.next = next;
        }
        let listed = aborted.iter().map(|txn| {
            let is_copied = sealed_end.is_none_or(|end| txn.last_offset < end);
            (
                txn.first_offset,
                txn.producer_id,
                if is_copied { Outcome::Aborted } else { Outcome::Open },
            )
        });
        Ok((records, Outcomes::new(listed, stable_end)))
    }

    async fn fetch_with_outcomes(&self, source: &Source, route: Route, stable_end: Offset) -> Result<(Bytes, Outcomes)> {
        if self.next < stable_end {
            let committed = self.fetch(source, route, true).await?;
            if !committed.0.is_empty() {
                return Ok(committed);
            }
        }
        // Kafka's compaction may leave nothing below the last stable offset. Otherwise a download was in progress, and the caller tries again.
        let (records, outcomes) = self.fetch(source, route, false).await?;
        let is_stable = BatchHeader::parse(&records).is_ok_and(|first| first.last_offset() < stable_end);
        Ok((if is_stable { Bytes::new() } else { records }, outcomes))
    }

    async fn fetch(&self, source: &Source, route: Route, reads_committed: bool) -> Result<(Bytes, Outcomes)> {
        let (topic, index) = &self.partition.key;
        let max_bytes = limits::READ_BYTES as i32;
        let partitions = vec![FetchPartition {
            partition: *index,
            current_leader_epoch: route.leader_epoch,
            fetch_offset: self.next.0,
            partition_max_bytes: max_bytes,
            ..Default::default()
        }];
        let topics = vec![FetchTopic {
            topic: topic.to_string(),
            topic_id: route.topic_id,
            partitions,
            ..Default::default()
        }];
        let request = FetchRequest {
            max_wait_ms: limits::FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes,
            isolation_level: reads_committed.into(),
            topics,
            ..Default::default()
        };
        let connection = source.broker(route.broker).await?;
        let mut response = connection.call(&request, route.fetch_version_max()).await?;
        ClientError::check(response.error_code, None)?;
        tokio::time::sleep(connection.delay_after_fetch(response.throttle_time_ms)).await;
        let data = response
            .responses
            .pop()
            .and_then(|mut topic| topic.partitions.pop())
            .unwrap_or_default();
        ClientError::check(data.error_code, None)?;
        let aborted = data.aborted_transactions.iter().flatten();
        let listed = aborted.map(|txn| (Offset(txn.first_offset), ProducerId(txn.producer_id), Outcome::Aborted));
        let outcomes = Outcomes::new(listed, Offset(if reads_committed { i64::MAX } else { 0 }));
        Ok((old_format::upgrade(data.records.unwrap_or_default(), None).await?, outcomes))
    }
}
