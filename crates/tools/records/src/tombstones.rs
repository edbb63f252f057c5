//! Sends a tombstone to every partition that has its key. Another partitioner, or added partitions, may have put the key anywhere.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use bytes::Bytes;
use dohle_client::config::IsolationLevel::ReadUncommitted;
use dohle_client::producer::ProduceError;
use dohle_client::{Producer, ProducerRecord};
use dohle_service::clock::now_ms;
use tokio::time::Instant;

use crate::bounds::Located;
use crate::limits::TOMBSTONE_BYTES_MAX;
use crate::missing::{Cause, Missing, sentences};
use crate::scan::{Origin, Pace, Scan};

/// Tombstones wait at least so long for others, so that one search serves many.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// They also wait so many times as long as the last search took, so that searches take a bounded share of a long input's time.
const WAIT_PER_SEARCH_TIME: u32 = 10;

/// Whether the record deletes a key, and leaves the partition to the partitioner.
pub fn is_unplaced_tombstone(record: &ProducerRecord) -> bool {
    record.partition.is_none() && record.key.is_some() && record.value.is_none()
}

#[derive(Debug, thiserror::Error)]
pub enum SpreadError {
    #[error("the topic cannot be searched. {}", sentences(.0).join(" "))]
    Search(Vec<Missing>),
    #[error(transparent)]
    Produce(#[from] ProduceError),
}

/// What [`Tombstones::spread`] has done.
#[derive(Debug, Default, Clone, Copy, serde::Serialize)]
pub struct Spread {
    /// The tombstones that it wrote.
    pub copies: usize,
    /// The keys of which the topic has no value. They may be misspelt, or encoded in another way.
    pub unknown_keys: usize,
}

/// Tombstones that have gone to their usual partitions, and not yet to any other.
pub struct Tombstones {
    origin: Origin,
    by_key: HashMap<Bytes, Pending>,
    bytes: usize,
    wait: Duration,
    due: Option<Instant>,
}

struct Pending {
    tombstone: ProducerRecord,
    /// The key that was written, of which this one may be another encoding.
    written_key: Bytes,
}

impl Tombstones {
    pub fn new(mut origin: Origin) -> Tombstones {
        // An open transaction may still commit a value, and may be the writer's own.
        origin.config.isolation = ReadUncommitted;
        Tombstones {
            origin,
            by_key: HashMap::new(),
            bytes: 0,
            wait: WAIT_MIN,
            due: None,
        }
    }

    /// `tombstone` names the partition that it has gone to. `other_keys` are other encodings of its key, which are deleted too.
    pub fn add(&mut self, mut tombstone: ProducerRecord, other_keys: Vec<Bytes>) {
        // A slice would keep a whole block of input alive.
        let key = Bytes::copy_from_slice(tombstone.key.as_deref().unwrap_or_default());
        let headers = tombstone
            .headers
            .iter()
            .map(|header| header.key.len() + header.value.as_ref().map_or(0, Bytes::len));
        self.bytes += (size_of::<Pending>() + key.len() + headers.sum::<usize>()) * (1 + other_keys.len());
        tombstone.key = Some(key.clone());
        // The copies are written later than a new value that follows the tombstone, and must not count as newer.
        tombstone.timestamp_ms = Some((tombstone.timestamp_ms.unwrap_or_else(now_ms) - 1).max(0));
        for other in other_keys {
            let tombstone = ProducerRecord {
                partition: None,
                key: Some(other.clone()),
                ..tombstone.clone()
            };
            let written_key = key.clone();
            self.by_key.insert(other, Pending { tombstone, written_key });
        }
        self.by_key.insert(
            key.clone(),
            Pending {
                tombstone,
                written_key: key,
            },
        );
        let wait = if self.bytes > TOMBSTONE_BYTES_MAX {
            Duration::ZERO
        } else {
            self.wait
        };
        self.due = self.due.into_iter().chain([Instant::now() + wait]).min();
    }

    /// Drops the tombstones among these records, which were not sent after all.
    pub fn forget(&mut self, records: impl Iterator<Item = ProducerRecord>) {
        let keys = HashSet::<Bytes>::from_iter(records.filter(|record| record.value.is_none()).filter_map(|record| record.key));
        self.by_key.retain(|_, pending| !keys.contains(&pending.written_key));
    }

    /// When to call [`Tombstones::spread`], if the input goes on until then.
    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Reads the topic once, and writes the tombstones to the other partitions that have a value of their keys.
    pub async fn spread(&mut self, producer: &Producer) -> Result<Spread, SpreadError> {
        if self.by_key.is_empty() {
            return Ok(Spread::default());
        }
        let began = Instant::now();
        let holders = Box::pin(self.holders()).await;
        // A search that is cancelled keeps them.
        let by_key = std::mem::take(&mut self.by_key);
        (self.bytes, self.due) = (0, None);
        let has_other_places = self.origin.topic.partitions.len() > 1 || by_key.iter().any(|(key, pending)| *key != pending.written_key);
        let holders = match holders {
            Err(_) if !has_other_places => return Ok(Spread::default()),
            holders => holders.map_err(SpreadError::Search)?,
        };
        self.wait = WAIT_MIN.max(began.elapsed() * WAIT_PER_SEARCH_TIME);
        let written = HashSet::<&Bytes>::from_iter(by_key.values().map(|pending| &pending.written_key));
        let unknown_keys = written.len() - HashSet::<&Bytes>::from_iter(holders.iter().map(|(_, key)| &by_key[key].written_key)).len();
        let mut deliveries = Vec::new();
        for (partition, key) in holders
            .iter()
            .filter(|(partition, key)| by_key[key].tombstone.partition != Some(*partition))
        {
            let copy = ProducerRecord {
                partition: Some(*partition),
                ..by_key[key].tombstone.clone()
            };
            deliveries.push(producer.send(copy).await?);
        }
        for delivery in &deliveries {
            delivery.wait().await?;
        }
        Ok(Spread {
            copies: deliveries.len(),
            unknown_keys,
        })
    }

    async fn holders(&self) -> Result<BTreeSet<(i32, Bytes)>, Vec<Missing>> {
        let origin = &self.origin;
        let located = Located::whole(origin).await;
        if !located.missing.is_empty() {
            return Err(located.missing);
        }
        let mut scan = Scan::begin(origin, located.stretches.clone(), Pace::Ahead).await.map_err(|error| {
            let cause = Cause::Failed(error.to_string());
            Vec::from_iter(
                located
                    .stretches
                    .into_iter()
                    .map(|(index, offsets)| Missing::new(index, offsets, cause.clone())),
            )
        })?;
        let mut holders = BTreeSet::new();
        while !scan.left().is_empty() {
            for record in scan.next_or_lose(Some(origin.config.client.api_timeout)).await {
                let key = record.key.as_ref().filter(|_| record.value.is_some());
                let found = key.and_then(|key| self.by_key.get_key_value(key));
                holders.extend(found.map(|(key, _)| (record.partition, key.clone())));
            }
        }
        let mut missing = scan.take_missing();
        missing.retain(|missing| missing.cause != Cause::Deleted);
        if missing.is_empty() { Ok(holders) } else { Err(missing) }
    }
}
