//! Derives the rate of an I/O budget from the latency of syncs, as congestion control does from round trips.
//!
//! No fixed latency suits both NVMe and a network volume, so "slow" is relative to a baseline. That is learned whenever background work is
//! near the floor or below it. If syncs stay slow there, they have another cause: the baseline follows them, and the rate recovers.

use std::time::Duration;

use crate::limits;

/// A sync is slow if it takes this many times the baseline.
const SLOW_FACTOR: f64 = 2.0;
const DECREASE: f64 = 0.5;
const INCREASE: f64 = 1.1;
/// The weights of a slower and of a faster window in the baseline. It stays near the peaks, so that regular slow syncs count as usual.
const RISE_WEIGHT: f64 = 0.5;
const DECAY_WEIGHT: f64 = 1.0 / 32.0;
/// An outlier, such as the sync of a whole segment, counts as at most this many times the baseline.
const OUTLIER_FACTOR: f64 = 4.0;

/// What happened in one period of observation.
pub(super) struct Window {
    pub(super) length: Duration,
    pub(super) slowest_sync: Option<Duration>,
    /// The rate of background I/O.
    pub(super) bytes_per_second: f64,
}

/// Rates are in bytes per second.
#[derive(Debug)]
pub(super) struct AdaptiveRate {
    /// Infinite while there is no limit.
    rate: f64,
    floor: f64,
    /// The usual latency of a window's slowest sync, in seconds.
    baseline: f64,
    without_syncs: Duration,
}

impl Default for AdaptiveRate {
    fn default() -> AdaptiveRate {
        AdaptiveRate {
            rate: f64::INFINITY,
            floor: f64::INFINITY,
            baseline: limits::SYNC_BASELINE_MIN.as_secs_f64(),
            without_syncs: Duration::ZERO,
        }
    }
}

impl AdaptiveRate {
    pub(super) fn limit(&self) -> Option<f64> {
        (self.rate < limits::IO_BUDGET_BYTES_PER_SECOND_MAX).then_some(self.rate)
    }

    pub(super) fn set_floor(&mut self, floor: f64) {
        self.floor = floor;
        self.rate = self.rate.max(floor);
    }

    pub(super) fn update(&mut self, window: &Window) {
        if let Some(slowest) = window.slowest_sync {
            self.without_syncs = Duration::ZERO;
            self.adapt(slowest.as_secs_f64(), window.bytes_per_second);
        } else {
            self.rate *= INCREASE;
        }
        self.without_syncs += window.length;
        if self.without_syncs > limits::IO_BUDGET_IDLE_MAX || self.limit().is_none() {
            self.rate = f64::INFINITY;
        }
    }

    fn adapt(&mut self, slowest: f64, used: f64) {
        let is_slow = slowest > self.baseline * SLOW_FACTOR;
        let used = used.min(self.rate);
        if used * DECREASE <= self.floor {
            let ratio = (slowest.max(limits::SYNC_BASELINE_MIN.as_secs_f64()) / self.baseline).min(OUTLIER_FACTOR);
            if ratio > 1.0 {
                self.baseline *= 1.0 + (ratio - 1.0) * RISE_WEIGHT;
            } else if self.limit().is_none() {
                self.baseline *= ratio.powf(DECAY_WEIGHT);
            }
        }
        if !is_slow {
            self.rate *= INCREASE;
        } else if used > self.floor {
            self.rate = (used * DECREASE).max(self.floor);
        }
    }
}
