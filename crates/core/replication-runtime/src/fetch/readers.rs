//! Tracks the positions of a partition's recent consumers, so that a group coordinator can tell a member that does not fetch from one that
//! does not commit. A read that returns records costs a few plain stores; other fetches cost nothing.

use std::collections::VecDeque;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};

use dohle_protocol::group_observations::isolation;
use dohle_protocol::partition_progress::{PartitionProgress, PartitionReader, SkippedRange};
use dohle_protocol::placement::java_hash;
use parking_lot::Mutex;

use crate::limits;

/// The sender of a Fetch request.
#[derive(Debug, Clone, Copy)]
pub struct Consumer {
    /// The hash of the client id in the upper 32 bits, and the connection's number in the lower 32 bits. Never 0.
    key: u64,
    steady_ms: i64,
    is_read_committed: bool,
}

impl Consumer {
    pub fn new(client_id: &str, connection: u64, steady_ms: i64) -> Consumer {
        let key = (u64::from(java_hash(client_id).cast_unsigned()) << 32) | u64::from(connection as u32);
        Consumer {
            key: key.max(1),
            steady_ms,
            is_read_committed: false,
        }
    }

    pub(crate) fn reading_committed(self, is_read_committed: bool) -> Consumer {
        Consumer { is_read_committed, ..self }
    }
}

fn client_hash(key: u64) -> i32 {
    (key >> 32) as i32
}

/// The recent consumers of one partition. The table is allocated at its first read.
#[derive(Debug, Default)]
pub(crate) struct Readers(OnceLock<Box<Table>>);

#[derive(Debug, Default)]
struct Table {
    slots: [Slot; limits::READERS_PER_PARTITION_MAX],
    skips: Mutex<VecDeque<Skip>>,
}

/// One consumer's position. Two consumers that take the slot at the same moment can mix their values until the next read.
#[derive(Debug, Default)]
struct Slot {
    key: AtomicU64,
    first_offset: AtomicI64,
    is_read_committed: AtomicBool,
    next_offset: AtomicI64,
    read_at_ms: AtomicI64,
    /// Whether the consumer has requested `next_offset` and got OFFSET_OUT_OF_RANGE.
    is_out_of_range: AtomicBool,
}

#[derive(Debug)]
struct Skip {
    consumer: Consumer,
    from_offset: i64,
    to_offset: i64,
}

impl Table {
    /// The slot of a consumer that fetches `offset`. A new consumer replaces the one that has been idle for the longest time.
    fn slot(&self, consumer: Consumer, offset: i64) -> &Slot {
        let known = self.slots.iter().find(|slot| slot.key.load(Relaxed) == consumer.key);
        known.unwrap_or_else(|| {
            let oldest = self.slots.iter().min_by_key(|slot| slot.read_at_ms.load(Relaxed));
            let slot = oldest.expect("there are slots");
            slot.key.store(consumer.key, Relaxed);
            slot.first_offset.store(offset, Relaxed);
            slot.is_read_committed.store(consumer.is_read_committed, Relaxed);
            slot.is_out_of_range.store(false, Relaxed);
            slot
        })
    }

    #[cold]
    fn add_skip(&self, skip: Skip) {
        let mut skips = self.skips.lock();
        if skips.len() == limits::READERS_PER_PARTITION_MAX {
            skips.pop_front();
        }
        skips.push_back(skip);
    }
}

impl Readers {
    pub(crate) fn on_read(&self, consumer: Consumer, offset: i64, next_offset: i64) {
        let table = self.0.get_or_init(Box::default);
        let slot = table.slot(consumer, offset);
        if slot.is_out_of_range.load(Relaxed) {
            slot.is_out_of_range.store(false, Relaxed);
            let from_offset = slot.next_offset.load(Relaxed);
            if (0..offset).contains(&from_offset) {
                table.add_skip(Skip {
                    consumer,
                    from_offset,
                    to_offset: offset,
                });
            }
        }
        slot.next_offset.store(next_offset, Relaxed);
        slot.read_at_ms.store(consumer.steady_ms, Relaxed);
    }

    #[cold]
    pub(crate) fn on_out_of_range(&self, consumer: Consumer, offset: i64) {
        let slot = self.0.get_or_init(Box::default).slot(consumer, offset);
        // Keep the first offset that was out of range: the reset target may be deleted too before the consumer reads it.
        if !slot.is_out_of_range.swap(true, Relaxed) {
            slot.next_offset.store(offset, Relaxed);
        }
        slot.read_at_ms.store(consumer.steady_ms, Relaxed);
    }

    pub(crate) fn report(&self, steady_ms: i64, progress: &mut PartitionProgress) {
        progress.has_all_readers = true;
        let Some(table) = self.0.get() else { return };
        let used = table.slots.iter().filter(|slot| slot.key.load(Relaxed) != 0);
        let reader = |slot: &Slot| PartitionReader {
            client_hash: client_hash(slot.key.load(Relaxed)),
            next_offset: slot.next_offset.load(Relaxed),
            idle_ms: (steady_ms - slot.read_at_ms.load(Relaxed)).max(0),
            first_offset: slot.first_offset.load(Relaxed),
            isolation: isolation::of(slot.is_read_committed.load(Relaxed)),
            ..PartitionReader::default()
        };
        progress.readers = used.map(reader).collect();
        progress.has_all_readers =
            progress.readers.len() < table.slots.len() || progress.readers.iter().any(|reader| reader.idle_ms > limits::READER_IDLE_MS_MAX);
        let skipped = |skip: &Skip| SkippedRange {
            client_hash: client_hash(skip.consumer.key),
            from_offset: skip.from_offset,
            to_offset: skip.to_offset,
            ago_ms: (steady_ms - skip.consumer.steady_ms).max(0),
            ..SkippedRange::default()
        };
        progress.skips = table.skips.lock().iter().map(skipped).collect();
        // A consumer that has reset to the end of an idle log has read nothing since, so report the deleted records as skipped by it.
        let resetting = table.slots.iter().filter(|slot| slot.is_out_of_range.load(Relaxed)).map(reader);
        for reader in resetting.filter(|reader| (0..progress.log_start_offset).contains(&reader.next_offset)) {
            progress.skips.push(SkippedRange {
                client_hash: reader.client_hash,
                from_offset: reader.next_offset,
                to_offset: progress.log_start_offset,
                ago_ms: reader.idle_ms,
                ..SkippedRange::default()
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(readers: &Readers, steady_ms: i64) -> PartitionProgress {
        let mut progress = PartitionProgress::default();
        readers.report(steady_ms, &mut progress);
        progress
    }

    #[test]
    fn only_a_jump_forward_after_an_offset_out_of_range_is_a_skip() {
        let readers = Readers::default();
        let [slow, seeking, ahead] = [1, 2, 3].map(|connection| Consumer::new("app", connection, 1_000));
        readers.on_out_of_range(slow, 10);
        readers.on_read(seeking, 0, 5);
        readers.on_read(seeking, 70, 80);
        readers.on_out_of_range(slow, 40);
        readers.on_read(slow, 50, 60);
        readers.on_out_of_range(ahead, 900);
        readers.on_read(ahead, 50, 55);
        let progress = report(&readers, 1_500);
        let skips = Vec::from_iter(
            progress
                .skips
                .iter()
                .map(|it| (it.client_hash, it.from_offset, it.to_offset, it.ago_ms)),
        );
        assert_eq!(skips, [(java_hash("app"), 10, 50, 500)]);
        assert_eq!(Vec::from_iter(progress.readers.iter().map(|it| it.next_offset)), [60, 80, 55]);
        assert_eq!(Vec::from_iter(progress.readers.iter().map(|it| it.first_offset)), [10, 0, 900]);
    }

    #[test]
    fn excess_consumers_replace_the_idlest_and_mark_the_report_incomplete() {
        let readers = Readers::default();
        assert!(report(&readers, 0).has_all_readers);
        for number in 1..=1_000 {
            readers.on_read(Consumer::new("app", number, number as i64), 0, number as i64);
        }
        let progress = report(&readers, 1_000);
        assert!(!progress.has_all_readers);
        assert!(progress.readers.iter().all(|reader| reader.next_offset > 990));
        assert!(report(&readers, 1_000 + limits::READER_IDLE_MS_MAX).has_all_readers);
    }
}
