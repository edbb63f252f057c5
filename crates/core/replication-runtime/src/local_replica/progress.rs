//! Reports the state of a partition to the coordinator of groups that consume it.

use dohle_protocol::ErrorCode;
use dohle_protocol::cluster_observations::PartitionAborts;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::partition_progress::{NOTHING_TO_READ, OffsetAge, PartitionProgress, UNKNOWN, WantedPartition};
use dohle_service::clock;
use dohle_storage::LogConfig;

use super::{LocalReplica, State};
use crate::fetch::partition_view::PartitionView;

impl LocalReplica {
    /// Reports the partition's offsets and consumers. Fails unless this broker leads it. Blocks.
    pub fn progress(&self, wanted: &WantedPartition) -> Result<PartitionProgress, ErrorCode> {
        let (view, config, open, leader_epoch) = {
            let state = &mut *self.lock_for_request()?;
            let leader_epoch = state.role().leader_epoch();
            let State { replica, storage, .. } = state;
            let view = replica.view(storage, LeaderEpoch::NONE, true)?;
            let open = storage.log.producers().open_transactions().next();
            (view, LogConfig::clone(storage.log.config()), open, leader_epoch)
        };
        if !view.is_settled {
            return Err(ErrorCode::OffsetNotAvailable);
        }
        let now_ms = clock::now_ms();
        let mut progress = PartitionProgress {
            log_start_offset: view.log_start_offset.0,
            last_stable_offset: view.last_stable_offset.0,
            high_watermark: view.high_watermark.0,
            open_producer_id: open.map_or(-1, |open| open.producer_id.0),
            open_ms: open.map_or(0, |open| (now_ms - open.since_ms).max(0)),
            retention_ms: if config.delete { config.retention_ms } else { UNKNOWN },
            offsets: self.ages(&view, &config, wanted, now_ms),
            leader_epoch: leader_epoch.0,
            aborts: Vec::from_iter(wanted.with_aborts.then(|| self.aborts(&view)).flatten()),
            ..PartitionProgress::default()
        };
        self.readers.report(clock::steady_ms(), &mut progress);
        Ok(progress)
    }

    fn aborts(&self, view: &PartitionView) -> Option<PartitionAborts> {
        let (count, latest) = view.log.count_aborted(view.log_start_offset.max(view.log.log_start_offset()))?;
        Some(PartitionAborts {
            topic: self.topic.to_string(),
            partition: self.partition.0,
            transactions: count as i64,
            producer_id: latest.producer_id.0,
            first_offset: latest.first_offset.0,
            last_offset: latest.last_offset.0,
            ..PartitionAborts::default()
        })
    }

    /// The age and the time to expiry of each wanted offset. Unreadable ones stay unknown; fetches and the scrubber report the damage.
    fn ages(&self, view: &PartitionView, config: &LogConfig, wanted: &WantedPartition, now_ms: i64) -> Vec<OffsetAge> {
        let mut bytes_per_ms = None;
        let mut segment = (None, Offset::NONE);
        let mut ages = Vec::new();
        for &offset in wanted.offsets.iter().filter(|offset| **offset < view.high_watermark.0) {
            let offset = Offset(offset);
            let expires_in_ms = if offset < view.log_start_offset {
                Some(0)
            } else if offset < view.log.log_start_offset() {
                None
            } else {
                if offset >= segment.1 {
                    let rate = *bytes_per_ms.get_or_insert_with(|| self.write_rate(view, config, now_ms));
                    segment = view.log.expires_in_ms(offset, config, now_ms, rate).unwrap_or((None, offset));
                }
                segment.0
            };
            let is_aged = wanted.aged_offsets.binary_search(&offset.0).is_ok();
            let is_tiered = offset.max(view.log_start_offset) < view.log.log_start_offset();
            let (age_ms, age_on_arrival_ms) = match is_aged.then(|| view.log.next_record_time(offset, view.high_watermark)) {
                Some(Ok(None)) if !is_tiered => (NOTHING_TO_READ, 0),
                Some(Ok(Some(timestamp_ms))) => self.record_age(offset.max(view.log_start_offset), timestamp_ms, now_ms),
                _ => (UNKNOWN, 0),
            };
            ages.push(OffsetAge {
                offset: offset.0,
                age_ms,
                age_on_arrival_ms,
                expires_in_ms: expires_in_ms.unwrap_or(UNKNOWN),
                ..OffsetAge::default()
            });
        }
        ages
    }

    /// The time since the record at `offset` arrived, and how old its timestamp was then.
    fn record_age(&self, offset: Offset, timestamp_ms: i64, now_ms: i64) -> (i64, i64) {
        let arrived_ms = self.arrivals.lock().time_of(offset, timestamp_ms);
        let age_ms = if arrived_ms < 0 {
            UNKNOWN
        } else {
            now_ms.saturating_sub(arrived_ms).max(0)
        };
        (
            age_ms,
            if timestamp_ms < 0 {
                0
            } else {
                arrived_ms.saturating_sub(timestamp_ms)
            },
        )
    }

    /// The write rate in bytes per millisecond: the higher of the rate by record timestamps, which shows bursts, and the counted rate.
    fn write_rate(&self, view: &PartitionView, config: &LogConfig, now_ms: i64) -> f64 {
        if config.retention_bytes < 0 {
            return 0.0;
        }
        let usage = self.traffic.usage(self.partition.0, false);
        let counted = usage.written_bytes as f64 / usage.counted_ms.max(1_000) as f64;
        view.log.write_rate(now_ms).unwrap_or_default().max(counted)
    }
}
