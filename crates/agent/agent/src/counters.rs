//! The counters of each component, under the names of Flume's metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::loss::Losses;
use crate::positions::Positions;

/// A number that goes up, and sometimes down.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }

    /// Returns the sum if it has reached another power of two, so that a warning that may apply to every event does not flood the log.
    pub(crate) fn add_and_log(&self, more: usize) -> Option<u64> {
        let before = self.0.fetch_add(more as u64, Ordering::Relaxed);
        Some(before + more as u64).filter(|sum| sum.checked_ilog2() != before.checked_ilog2())
    }

    pub(crate) fn subtract(&self, less: usize) {
        self.0.fetch_sub(less as u64, Ordering::Relaxed);
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Names and values, in the order in which they are shown.
pub(crate) type Counted = Vec<(&'static str, u64)>;

#[derive(Debug, Default)]
pub(crate) struct SourceCounters {
    pub(crate) received: Count,
    /// Those that all required channels have.
    pub(crate) accepted: Count,
    pub(crate) batches_received: Count,
    pub(crate) batches_accepted: Count,
    /// Batches that a channel did not take.
    pub(crate) channel_failures: Count,
    /// What came in and was no event.
    pub(crate) read_failures: Count,
    /// Events that were dropped because an interceptor could not process them.
    pub(crate) interceptor_failures: Count,
    /// Events that an interceptor filtered out, as configured.
    pub(crate) filtered: Count,
    /// Records that could not be decoded.
    pub(crate) dead_letters: Count,
    /// Events with one of the [`marks`](crate::marks).
    pub(crate) time_errors: Count,
    pub(crate) encoding_errors: Count,
    pub(crate) open_connections: Count,
    /// Files of a spooling directory that are not begun.
    pub(crate) waiting_files: Count,
    pub(crate) positions: Arc<Positions>,
    pub(crate) losses: Losses,
}

impl SourceCounters {
    pub(crate) fn read(&self) -> Counted {
        vec![
            ("EventReceivedCount", self.received.get()),
            ("EventAcceptedCount", self.accepted.get()),
            ("AppendBatchReceivedCount", self.batches_received.get()),
            ("AppendBatchAcceptedCount", self.batches_accepted.get()),
            ("AppendReceivedCount", 0),
            ("AppendAcceptedCount", 0),
            ("ChannelWriteFail", self.channel_failures.get()),
            ("EventReadFail", self.read_failures.get()),
            ("GenericProcessingFail", self.interceptor_failures.get()),
            ("EventFilteredCount", self.filtered.get()),
            ("DeadLetterCount", self.dead_letters.get()),
            ("TimestampErrorCount", self.time_errors.get()),
            ("EncodingErrorCount", self.encoding_errors.get()),
            ("OpenConnectionCount", self.open_connections.get()),
            ("WaitingFileCount", self.waiting_files.get()),
        ]
    }
}

#[derive(Debug, Default)]
pub(crate) struct ChannelCounters {
    /// Zero if there is none but that of a disk or a topic.
    pub(crate) capacity: Count,
    pub(crate) put_attempts: Count,
    pub(crate) put_successes: Count,
    pub(crate) take_attempts: Count,
    pub(crate) take_successes: Count,
    /// Events that the topic has deleted before they were read.
    pub(crate) expired: Count,
    pub(crate) losses: Losses,
}

impl ChannelCounters {
    pub(crate) fn read(&self, size: u64) -> Counted {
        vec![
            ("ChannelSize", size),
            ("ChannelCapacity", self.capacity.get()),
            ("EventPutAttemptCount", self.put_attempts.get()),
            ("EventPutSuccessCount", self.put_successes.get()),
            ("EventTakeAttemptCount", self.take_attempts.get()),
            ("EventTakeSuccessCount", self.take_successes.get()),
            ("EventExpiredCount", self.expired.get()),
        ]
    }
}

#[derive(Debug, Default)]
pub(crate) struct SinkCounters {
    pub(crate) attempts: Count,
    pub(crate) successes: Count,
    /// Batches as large as they may be.
    pub(crate) full_batches: Count,
    pub(crate) small_batches: Count,
    pub(crate) failures: Count,
    /// Events that went to the dead letters.
    pub(crate) refused: Count,
    /// Events that were delivered with a substitute for their text or time.
    pub(crate) altered: Count,
    /// Events that were moved to the deferred file, to be retried from there.
    pub(crate) deferred: Count,
    /// Events that are in the deferred file now.
    pub(crate) deferred_lag: Count,
    /// 1 if the last attempt has failed.
    pub(crate) failing: Count,
    /// When the batch in progress was begun, or last became shorter. The same for all sinks of a group.
    pub(crate) progressed: Mutex<Option<Instant>>,
    /// The name of its channel, while it runs.
    pub(crate) channel: Mutex<Option<String>>,
    pub(crate) positions: Positions,
    pub(crate) losses: Losses,
}

impl SinkCounters {
    pub(crate) fn read(&self, channel_size: u64) -> Counted {
        let deferred_lag = self.deferred_lag.get();
        let blocked_for = self.progressed.lock().map(|since| since.elapsed()).unwrap_or_default();
        vec![
            ("Lag", channel_size + deferred_lag),
            ("DeferredLag", deferred_lag),
            // The last attempt for a deferred event has failed too.
            ("Failing", self.failing.get().max(u64::from(deferred_lag > 0))),
            ("BlockedSeconds", blocked_for.as_secs()),
            ("EventDrainAttemptCount", self.attempts.get()),
            ("EventDrainSuccessCount", self.successes.get()),
            ("BatchCompleteCount", self.full_batches.get()),
            ("BatchUnderflowCount", self.small_batches.get()),
            ("BatchEmptyCount", 0),
            ("EventWriteFail", self.failures.get()),
            ("DeadLetterCount", self.refused.get()),
            ("AlteredEventCount", self.altered.get()),
            ("DeferredEventCount", self.deferred.get()),
            ("ChannelReadFail", 0),
            ("ConnectionCreatedCount", 0),
            ("ConnectionClosedCount", 0),
            ("ConnectionFailedCount", 0),
        ]
    }
}
