//! The limits and timeouts of this crate.

/// The maximum number of uncommitted appends that a leader tracks separately. Later ones are merged into the last.
pub const UNREAD_APPENDS_MAX: usize = 1024;

/// How many leader epochs before its last one a replica reports for unclean recovery.
pub const EARLIER_EPOCHS_REPORTED_MAX: usize = 16;

/// A fetch session that was not used for this long may be evicted for any other.
pub const FETCH_SESSION_EVICTABLE_AFTER_MS: i64 = 120_000;

/// A follower's session that is idle for this long may be evicted for another follower's. A live follower fetches twice a second.
pub const FOLLOWER_SESSION_EVICTABLE_AFTER_MS: i64 = 10_000;

/// A fetch session polls its idle partitions in steps. These are the time between two steps, and the number of partitions per step.
pub const RECHECK_STEP_MS: i64 = 500;
pub const RECHECK_PARTITIONS_PER_STEP: usize = 1000;

/// The maximum number of steps that a fetch session takes to poll all its idle partitions once.
pub const RECHECK_STEPS_MAX: usize = 10;

/// The minimum number of times that a fetch session polls each idle partition within `replica.lag.time.max.ms`.
pub const RECHECKS_PER_LAG_TIME_MIN: i64 = 6;

/// The maximum number of partitions in all fetch sessions. A session that would exceed it evicts others, is not created, or is closed.
pub const FETCH_SESSION_PARTITIONS_MAX: usize = 200_000;

/// How many pipelined fetches a busy follower keeps in flight. An idempotent producer has as many requests in flight.
pub const FETCH_WINDOW: usize = 5;

/// The most pipelined fetches in flight. Acknowledgements exceed [`FETCH_WINDOW`]; with two more, the leader answers the oldest at once.
pub const FETCHES_IN_FLIGHT_MAX: usize = FETCH_WINDOW + 3;

/// A follower asks for each new high watermark until no consumer has waited on it for this many fetches.
pub const FETCHES_AFTER_CONSUMER_MAX: u32 = 1_000;

/// How long after a leader change clients may still use the old leader.
/// They refresh their metadata every 5 minutes, and a hanging broker can delay that.
pub const TAKEOVER_MS: i64 = 10 * 60 * 1000;

/// How long a leader waits for a producer's earlier batches after a hand-over. The old leader rejects them at once, and the client retries.
pub const HANDOVER_SEQUENCE_WAIT_MS: i64 = 1_000;

/// How long after rejecting an idempotent producer's batch a broker also rejects the later batches that were already in flight.
pub const REJECTED_BATCHES_REMEMBERED_MS: i64 = 30_000;

/// The maximum number of (producer, partition) pairs for which a broker tracks a rejected batch.
pub const REJECTED_BATCHES_MAX: usize = 10_000;

/// The default of `replica.lag.time.max.ms`: a follower that has not caught up for this long leaves the ISR.
pub const REPLICA_LAG_TIME_MS_MAX: i64 = 30_000;

/// The maximum number of producers whose last transaction marker's connection a leader tracks. Beyond it, coordinators must reconnect.
pub const MARKED_PRODUCERS_MAX: usize = 100_000;

/// The maximum number of verified open transactions (protocol v2) that a partition leader caches. An evicted one is verified again.
pub const ADDED_TRANSACTIONS_MAX: usize = 100_000;

/// A slow follower is taken out of the ISR only if this many replicas remain, however low `min.insync.replicas` is.
pub const COPIES_WITHOUT_DEMOTED_MIN: usize = 2;

/// A follower that lags by this long counts as stalled, and the leader does not rely on it when keeping a slow follower out of the ISR.
pub const FOLLOWER_STALL_MS: i64 = 1_000;

/// The timing of an append is abandoned if some follower has not acknowledged it after this time.
pub const ACK_TIMING_MS_MAX: i64 = 30_000;

/// A demoted follower may lag behind the high watermark by what it fetches in this time.
pub const BACKLOG_CATCH_UP_MS: i64 = 2_000;

/// A demoted follower may always lag by this many bytes of a partition, whatever its rate.
pub const BACKLOG_BYTES_MIN: u64 = 1024;

/// For this long, writes do not wait for a demoted follower that has kept up and then falls silent. A disk counts as hung after that.
pub const BACKLOG_SILENCE_MS_MAX: i64 = 20_000;

/// Meanwhile records may be committed this many times as fast as before, because loads vary.
pub const BACKLOG_PACE_FACTOR: i64 = 2;

/// A partition's pace is the mean over one to two of these periods, and over at least [`PACE_SPAN_MS_MIN`].
pub const PACE_PERIOD_MS: i64 = 10_000;
pub const PACE_SPAN_MS_MIN: i64 = 1_000;

/// The maximum number of appends that a leader tracks separately for a demoted follower. It must be even.
pub const BACKLOG_APPENDS_MAX: usize = 1024;

/// A leader asks to call a hand-over off if its successor has not caught up after this time.
pub const HANDOVER_MS_MAX: i64 = 30_000;

/// A hand-over stops holding producers back if its successor makes no progress for this long.
pub const HANDOVER_STALL_MS: i64 = 3_000;

/// A stopping leader waits this long for the named successor, before it takes another in-sync follower that has caught up.
pub const HANDOVER_REDIRECT_MS: i64 = 1_000;

/// How long a leader that has paused appends waits for its successor to fetch the unacknowledged records.
pub const HANDOVER_DRAIN_MS_MAX: i64 = 1_000;

/// The longest time for which a hand-over pauses appends.
pub const HANDOVER_PAUSE_MS_MAX: i64 = 3_000;
