//! Finds the record that holds each key's latest value. It keeps the keys and no values.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use dohle_client::ConsumerRecord;

/// Of two records with one key in different partitions, the greater counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    time_ms: i64,
    is_tombstone: bool,
    partition: i32,
    offset: i64,
}

/// Within a partition the last record of a key counts, as for compaction. Between partitions the time decides.
#[derive(Default)]
pub(crate) struct LatestValues(BTreeMap<i32, HashMap<Box<[u8]>, Version>>);

impl LatestValues {
    /// Records come in order within each partition.
    pub(crate) fn add(&mut self, key: &[u8], record: &ConsumerRecord) {
        let version = Version {
            time_ms: record.timestamp_ms,
            is_tombstone: record.value.is_none(),
            partition: record.partition,
            offset: record.offset,
        };
        let keys = self.0.entry(record.partition).or_default();
        match keys.get_mut(key) {
            Some(known) => *known = version,
            None => _ = keys.insert(key.into(), version),
        }
    }

    /// The partition and offset of each key that is not deleted.
    pub(crate) fn places(self) -> BTreeSet<(i32, i64)> {
        let mut partitions = self.0.into_values();
        let mut all = partitions.next().unwrap_or_default();
        for (key, version) in partitions.flatten() {
            all.entry(key).and_modify(|known| *known = version.max(*known)).or_insert(version);
        }
        let alive = all.into_values().filter(|version| !version.is_tombstone);
        alive.map(|version| (version.partition, version.offset)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line::tests::record;

    #[test]
    fn the_offset_decides_within_a_partition_and_the_time_between_them() {
        let mut latest = LatestValues::default();
        let records = [
            ("late clock", 0, 9, true),
            ("late clock", 0, 1, true),
            ("moved", 1, 5, true),
            ("moved", 0, 6, true),
            ("deleted elsewhere", 0, 3, false),
            ("deleted elsewhere", 1, 3, true),
            ("back", 1, 1, false),
            ("back", 1, 2, true),
        ];
        for (offset, (key, partition, timestamp_ms, has_value)) in (0..).zip(records) {
            let record = ConsumerRecord {
                partition,
                offset,
                timestamp_ms,
                ..record(None, has_value.then_some(b"v"))
            };
            latest.add(key.as_bytes(), &record);
        }
        assert_eq!(Vec::from_iter(latest.places()), [(0, 1), (0, 3), (1, 7)]);
    }
}
