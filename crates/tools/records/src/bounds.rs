//! Finds the offsets of a range in each partition, as of now.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel::{self, ReadCommitted, ReadUncommitted};
use dohle_client::{Admin, ClientError};
use dohle_protocol::batch::batches;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use futures_util::future::join_all;
use tokio::time::Instant;

use crate::limits::{CHUNK_BYTES, TRANSACTION_WAIT_MAX};
use crate::missing::{Cause, Missing};
use crate::scan::{Origin, Stretches};

const TRANSACTION_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// One end of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// The same in each partition.
    Offset(i64),
    Time(i64),
}

/// The records that are wanted, by place or time. The default is all that are there now.
#[derive(Debug, Clone, Copy, Default)]
pub struct Bounds {
    pub from: Option<Bound>,
    /// Exclusive.
    pub until: Option<Bound>,
    /// Also the records that are written later.
    pub follows: bool,
}

/// The offsets that hold a range, and what is known to be missing of it.
#[derive(Debug, Default)]
pub struct Located {
    pub stretches: Stretches,
    pub missing: Vec<Missing>,
}

impl Bounds {
    /// The committed records of these partitions. Producers choose timestamps, so a time that ends the range ends no stretch.
    pub async fn locate(&self, origin: &Origin, partitions: &[i32]) -> Located {
        // One leader that does not respond keeps no other from being read.
        let mut by_leader: BTreeMap<i32, Stretches> = BTreeMap::new();
        let wanted: HashSet<&i32> = partitions.iter().collect();
        for partition in origin.topic.partitions.iter().filter(|one| wanted.contains(&one.index)) {
            by_leader.entry(partition.leader).or_default().insert(partition.index, 0..0);
        }
        let mut all = Located::default();
        for mut located in join_all(by_leader.into_values().map(|stretches| self.locate_at_leader(origin, stretches))).await {
            all.stretches.append(&mut located.stretches);
            all.missing.append(&mut located.missing);
        }
        all
    }

    async fn locate_at_leader(&self, origin: &Origin, stretches: Stretches) -> Located {
        let missing = Vec::new();
        let mut located = Located { stretches, missing };
        let high_watermarks = located.offsets(origin, at::LATEST, ReadUncommitted).await;
        let stable = located.offsets(origin, at::LATEST, ReadCommitted).await;
        let starts = located.offsets(origin, at::EARLIEST, ReadUncommitted).await;
        for (&index, stretch) in &mut located.stretches {
            let mut end = if self.follows { stable[&index] } else { high_watermarks[&index] };
            if let Some(Bound::Offset(until)) = self.until {
                end = end.min(until);
            }
            *stretch = starts[&index].min(end)..end;
            if let Some(Bound::Offset(from)) = self.from {
                if from < stretch.start {
                    located.missing.push(Missing::new(index, from..stretch.start, Cause::Deleted));
                }
                stretch.start = from.clamp(stretch.start, end);
            }
        }
        if let Some(Bound::Time(time_ms)) = self.from {
            located.skip_to(origin, time_ms).await;
        }
        let mut held = Located::default();
        for (&index, stretch) in &mut located.stretches {
            let unstable = stable[&index].max(stretch.start)..stretch.end;
            if unstable.is_empty() {
                continue;
            }
            // If that cannot be found out, there may be some.
            if has_committed(origin, index, &unstable, high_watermarks[&index])
                .await
                .unwrap_or(true)
            {
                held.stretches.insert(index, unstable);
            } else {
                stretch.end = unstable.start;
            }
        }
        held.wait_until_stable(origin).await;
        for (index, unstable) in held.stretches {
            located.stretches.entry(index).and_modify(|stretch| stretch.end = unstable.start);
            located.missing.push(Missing::new(index, unstable, Cause::OpenTransaction));
        }
        for failed in held.missing {
            located.stretches.remove(&failed.partition);
            located.missing.push(failed);
        }
        located
    }
}

impl Located {
    /// All records of the topic, also those of open transactions.
    pub(crate) async fn whole(origin: &Origin) -> Located {
        let mut located = Located {
            stretches: origin.topic.partitions.iter().map(|partition| (partition.index, 0..0)).collect(),
            missing: Vec::new(),
        };
        let starts = located.offsets(origin, at::EARLIEST, ReadUncommitted).await;
        let ends = located.offsets(origin, at::LATEST, ReadUncommitted).await;
        for (index, stretch) in &mut located.stretches {
            *stretch = starts[index]..ends[index];
        }
        located
    }

    /// Moves each start to the first record with this time or a later one.
    pub(crate) async fn skip_to(&mut self, origin: &Origin, time_ms: i64) {
        let found = self.offsets(origin, time_ms.max(0), ReadUncommitted).await;
        for (index, stretch) in &mut self.stretches {
            let offset = Some(found[index]).filter(|offset| *offset >= 0);
            stretch.start = offset.unwrap_or(i64::MAX).clamp(stretch.start, stretch.end);
        }
    }

    /// Leaves what open transactions still hold back when the time is up.
    async fn wait_until_stable(&mut self, origin: &Origin) {
        let deadline = Instant::now() + TRANSACTION_WAIT_MAX;
        while !self.stretches.is_empty() && Instant::now() < deadline {
            tokio::time::sleep(TRANSACTION_CHECK_INTERVAL).await;
            let stable = self.offsets(origin, at::LATEST, ReadCommitted).await;
            self.stretches.retain(|index, stretch| {
                stretch.start = stretch.start.max(stable[index]);
                !stretch.is_empty()
            });
        }
    }

    /// An offset for each partition that stays. The others are missing from now on.
    async fn offsets(&mut self, origin: &Origin, time_ms: i64, isolation: IsolationLevel) -> BTreeMap<i32, i64> {
        let mut offsets = BTreeMap::new();
        if self.stretches.is_empty() {
            return offsets;
        }
        let wanted = self.stretches.keys().map(|&index| (origin.partition(index), time_ms)).collect();
        let found = Admin::new(origin.cluster.clone()).list_offsets(&wanted, isolation).await;
        for tp in wanted.keys() {
            match found.as_ref().and_then(|found| found[tp].as_ref()) {
                Ok(found) => _ = offsets.insert(tp.partition, found.offset),
                Err(error) => {
                    self.stretches.remove(&tp.partition);
                    self.missing.push(Missing {
                        partition: tp.partition,
                        offsets: None,
                        cause: Cause::Failed(error.to_string()),
                    });
                }
            }
        }
        offsets
    }
}

/// Whether `unstable`, which an open transaction holds back, has records that were committed before offset `end` or need no commit.
async fn has_committed(origin: &Origin, index: i32, unstable: &Range<i64>, end: i64) -> Result<bool, ClientError> {
    let leader = origin.cluster.leader(&origin.partition(index)).await?;
    let (mut offset, mut open) = (unstable.start, HashSet::new());
    while offset < end {
        let partition = FetchPartition {
            partition: index,
            current_leader_epoch: leader.epoch,
            fetch_offset: offset,
            partition_max_bytes: CHUNK_BYTES as i32,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: origin.topic.name.to_string(),
            topic_id: origin.topic.id,
            partitions: vec![partition],
            ..Default::default()
        };
        let request = FetchRequest {
            topics: vec![topic],
            ..Default::default()
        };
        let response = origin.cluster.node(leader.node).await?.call(&request).await?;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let fetched_at = offset;
        for batch in batches(data.and_then(|data| data.records).unwrap_or_default()).map_while(Result::ok) {
            let header = batch.header;
            if header.base_offset.0 >= end {
                return Ok(false);
            }
            offset = offset.max(header.next_offset().0);
            if header.is_control() {
                if let Ok(Some(marker)) = EndTxnMarker::from_batch(&batch)
                    && open.remove(&header.producer_id.0)
                    && marker.committed
                {
                    return Ok(true);
                }
            } else if header.base_offset.0 < unstable.end {
                if !header.is_transactional() {
                    return Ok(true);
                }
                open.insert(header.producer_id.0);
            }
        }
        if offset == fetched_at {
            return Err(ClientError::Incomplete(format!("offset {offset} cannot be fetched")));
        }
    }
    Ok(false)
}
