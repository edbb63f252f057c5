//! Estimates what a flush costs on the journal's device, and so how many bytes are worth writing twice to save one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::limits;

/// The transfer rate of a hard disk or a basic cloud volume. On a faster device the journal is used less than would pay off.
const BYTES_PER_MICROSECOND: u64 = 128;
/// The flushes that a sync of segments takes beyond the journal's one, because it also commits the file system's metadata.
const FLUSHES_SAVED: u64 = 2;
/// From this flush time on, a device takes longer to sync a few files one by one than to sync the whole file system.
const SLOW_MICROSECONDS: u64 = 4_000;
const SAMPLES: usize = 5;

#[derive(Debug, Default)]
pub(super) struct FlushCost {
    /// The microseconds of the latest writes without their transfer time, oldest first.
    samples: Mutex<[u64; SAMPLES]>,
    /// The median of `samples`, which a single stall does not move. Appends read it without the lock.
    microseconds: AtomicU64,
}

impl FlushCost {
    pub(super) fn record(&self, bytes: usize, took: Duration) {
        let mut samples = self.samples.lock();
        samples.rotate_left(1);
        samples[SAMPLES - 1] = (took.as_micros() as u64).saturating_sub(bytes as u64 / BYTES_PER_MICROSECOND);
        let mut sorted = *samples;
        sorted.sort_unstable();
        self.microseconds.store(sorted[SAMPLES / 2], Ordering::Relaxed);
    }

    pub(super) fn is_slow(&self) -> bool {
        self.microseconds.load(Ordering::Relaxed) >= SLOW_MICROSECONDS
    }

    /// The most bytes that each of `logs` should add to one write. Beyond that, the second transfer takes longer than the saved flushes.
    pub(super) fn log_bytes_max(&self, logs: usize) -> usize {
        let worthwhile = self.microseconds.load(Ordering::Relaxed) * FLUSHES_SAVED * BYTES_PER_MICROSECOND;
        (worthwhile as usize / logs).clamp(limits::JOURNAL_LOG_BYTES_MIN, limits::JOURNAL_WRITE_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(milliseconds: &[u64], bytes: usize) -> FlushCost {
        let cost = FlushCost::default();
        for took in milliseconds {
            cost.record(bytes, Duration::from_millis(*took));
        }
        cost
    }

    #[test]
    fn a_slow_flush_admits_more_bytes_and_the_logs_of_a_write_share_them() {
        let cost = after(&[8; SAMPLES], 0);
        assert!(cost.is_slow());
        assert_eq!([1, 4, 100].map(|logs| cost.log_bytes_max(logs)), [2_048_000, 512_000, 128 << 10]);
    }

    #[test]
    fn neither_a_stall_nor_a_long_transfer_makes_a_device_slow() {
        for cost in [after(&[0, 5_000, 0, 5_000, 0], 0), after(&[8; SAMPLES], 1 << 20)] {
            assert!(!cost.is_slow());
            assert_eq!(cost.log_bytes_max(1), limits::JOURNAL_LOG_BYTES_MIN);
        }
    }
}
