//! One incremental fetch session (KIP-227): the partitions that a client reads, and the offsets last sent for each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset, TopicId};
use dohle_protocol::messages::fetch::PartitionData;

use crate::divergence::ReaderEnd;
use crate::limits::RECHECK_STEP_MS;
use crate::recheck::recheck_interval_ms;
use crate::session_watch::SessionWatch;

/// A topic as the client names it: by name up to version 12, by id from then on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicRef {
    Name(String),
    Id(TopicId),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionKey {
    pub topic: TopicRef,
    pub partition: i32,
}

/// What a client wants of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchPartition {
    pub key: PartitionKey,
    pub fetch_offset: Offset,
    pub partition_max_bytes: i32,
    pub current_leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    /// Where the log of a follower begins; [`Offset::NONE`] for consumers.
    pub log_start_offset: Offset,
}

impl FetchPartition {
    pub fn reader_end(&self) -> ReaderEnd {
        ReaderEnd {
            offset: self.fetch_offset,
            last_epoch: self.last_fetched_epoch,
        }
    }
}

#[derive(Debug)]
struct Remembered {
    wanted: FetchPartition,
    high_watermark: Offset,
    log_start_offset: Offset,
}

impl Remembered {
    /// Nothing told yet: the first response is always sent.
    fn new(wanted: FetchPartition) -> Remembered {
        Remembered {
            wanted,
            high_watermark: Offset::NONE,
            log_start_offset: Offset::NONE,
        }
    }

    /// Notes what the client is about to be told; true if that is news to it.
    fn learn(&mut self, response: &PartitionData) -> bool {
        let failed = response.error_code != ErrorCode::None.code();
        let (high_watermark, log_start_offset) = (Offset(response.high_watermark), Offset(response.log_start_offset));
        let is_news = failed
            || has_records(response)
            || self.high_watermark != high_watermark
            || self.log_start_offset != log_start_offset
            || response.preferred_read_replica >= 0
            || response.diverging_epoch.epoch >= 0;
        // After an error the next response without one is news, even if nothing else has changed.
        self.high_watermark = if failed { Offset::NONE } else { high_watermark };
        self.log_start_offset = log_start_offset;
        is_news
    }
}

fn has_records(response: &PartitionData) -> bool {
    response.records_absent > 0 || response.records.as_ref().is_some_and(|records| !records.is_empty())
}

#[derive(Debug)]
pub(crate) struct FetchSession<W> {
    /// The epoch that the next request must carry.
    pub(crate) epoch: i32,
    pub(crate) uses_topic_ids: bool,
    pub(crate) is_follower: bool,
    pub(crate) last_used_ms: i64,
    /// In the order in which they are served: whoever got records goes to the end.
    partitions: BTreeMap<u64, Remembered>,
    places: BTreeMap<PartitionKey, u64>,
    next_place: u64,
    /// Places of the partitions that are to be looked at: there is something, or something has changed. Who has nothing for the client is watched.
    open: BTreeSet<u64>,
    pub(crate) watch: W,
    /// What the watch need not know of any more.
    pub(crate) forgotten: Vec<PartitionKey>,
    /// The last step of the recheck, and the partition at which it ended. Not everything that matters to a client is an event.
    rechecked_ms: i64,
    rechecked_to: Option<PartitionKey>,
    /// The metadata may have changed since all partitions were read, so the next step rechecks all of them.
    pub(crate) is_outdated: bool,
    /// What all partitions together may have in one response.
    pub(crate) bytes_max: u64,
}

impl<W: SessionWatch> FetchSession<W> {
    pub(crate) fn new(uses_topic_ids: bool, is_follower: bool, watch: W, now_ms: i64) -> FetchSession<W> {
        let (partitions, places) = (BTreeMap::new(), BTreeMap::new());
        FetchSession {
            epoch: 1,
            uses_topic_ids,
            is_follower,
            last_used_ms: now_ms,
            partitions,
            places,
            next_place: 0,
            open: BTreeSet::new(),
            watch,
            forgotten: Vec::new(),
            rechecked_ms: now_ms,
            rechecked_to: None,
            is_outdated: true,
            bytes_max: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// Adds a partition, or changes what is wanted of one.
    pub(crate) fn want(&mut self, wanted: FetchPartition) {
        self.bytes_max += bytes_max(&wanted);
        let place = match self.places.get(&wanted.key) {
            Some(&place) => {
                let before = std::mem::replace(&mut self.at(place).wanted, wanted);
                self.bytes_max -= bytes_max(&before);
                place
            }
            None => self.append(Remembered::new(wanted)),
        };
        self.open.insert(place);
    }

    pub(crate) fn forget(&mut self, key: &PartitionKey) {
        if let Some(place) = self.places.remove(key) {
            self.open.remove(&place);
            let gone = self.partitions.remove(&place);
            self.bytes_max -= gone.map_or(0, |gone| bytes_max(&gone.wanted));
            self.forgotten.push(key.clone());
        }
    }

    /// The partitions to look at now, in their order.
    pub(crate) fn open(&mut self, now_ms: i64, replica_lag_time_ms_max: i64) -> Vec<FetchPartition> {
        self.open_changed(&self.watch.take_changed());
        let elapsed_ms = now_ms - self.rechecked_ms;
        if elapsed_ms >= RECHECK_STEP_MS {
            self.rechecked_ms = now_ms;
            self.recheck(elapsed_ms, recheck_interval_ms(self.len(), replica_lag_time_ms_max));
        }
        self.open.iter().map(|place| self.partitions[place].wanted.clone()).collect()
    }

    /// Opens the next partitions in turn: the share that makes one round take `interval_ms`.
    fn recheck(&mut self, elapsed_ms: i64, interval_ms: i64) {
        if std::mem::take(&mut self.is_outdated) || elapsed_ms >= interval_ms {
            self.open = self.partitions.keys().copied().collect();
            return;
        }
        let count = (self.len() * elapsed_ms as usize).div_ceil(interval_ms as usize);
        let after = self.rechecked_to.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let in_turn = self.places.range((after, Bound::Unbounded)).chain(&self.places);
        let mut last = None;
        for (key, place) in in_turn.take(count) {
            self.open.insert(*place);
            last = Some(key);
        }
        self.rechecked_to = last.cloned();
    }

    /// Opens the partitions that have changed, as the watch says.
    pub(crate) fn open_changed(&mut self, changed: &BTreeSet<Arc<PartitionKey>>) {
        self.open.extend(changed.iter().filter_map(|key| self.places.get(&**key)));
    }

    pub(crate) fn wanted(&self, key: &PartitionKey) -> Option<&FetchPartition> {
        Some(&self.partitions[self.places.get(key)?].wanted)
    }

    /// Notes the response for a partition; true if it has to be sent. One that `is_watched` need not be looked at until it changes.
    pub(crate) fn learn(&mut self, key: &PartitionKey, response: &PartitionData, is_watched: bool) -> bool {
        let Some(&place) = self.places.get(key) else {
            // Forgotten by a later request of an impatient client: that is not an error, and the response does no harm.
            self.forgotten.push(key.clone());
            return true;
        };
        // A follower may have dropped the response with the log start offset, and cannot join the ISR without it.
        let is_behind = self.is_follower && self.partitions[&place].wanted.log_start_offset.0.max(0) < response.log_start_offset;
        let is_news = self.at(place).learn(response) || is_behind;
        self.open.remove(&place);
        let place = match has_records(response).then(|| self.partitions.remove(&place)).flatten() {
            Some(remembered) => self.append(remembered),
            None => place,
        };
        if !is_watched {
            self.open.insert(place);
        }
        is_news
    }

    pub(crate) fn advance_epoch(&mut self) {
        // 0 opens a session and -1 means none, so the number after the largest is 1.
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    /// Returns the place.
    fn append(&mut self, remembered: Remembered) -> u64 {
        let place = self.next_place;
        self.places.insert(remembered.wanted.key.clone(), place);
        self.partitions.insert(place, remembered);
        self.next_place += 1;
        place
    }

    fn at(&mut self, place: u64) -> &mut Remembered {
        self.partitions.get_mut(&place).expect("every place holds a partition")
    }
}

/// What a partition may have in one response.
pub(crate) fn bytes_max(wanted: &FetchPartition) -> u64 {
    u64::try_from(wanted.partition_max_bytes).unwrap_or_default()
}
