//! The limits and thresholds of this crate.

use std::time::Duration;

/// The cases that a finding of `status` names. Further cases are only counted.
pub(crate) const STATUS_NAMED_MAX: usize = 3;

/// The cases that a finding names in the explanation of one subject.
pub(crate) const EXPLAIN_NAMED_MAX: usize = 10;

/// The time without progress after which `status` mentions uploads to tiered storage.
pub(crate) const STATUS_UPLOAD_LAG: Duration = Duration::from_secs(15 * 60);

/// A disk is slow, whatever the other brokers do, if its median sync takes this long, and [`SLOW_SYNCS_TOTAL_MS`] is reached.
pub(crate) const SLOW_SYNC_MS: i64 = 500;

/// The total time for which writes must have waited for a slow disk within a minute.
pub(crate) const SLOW_SYNCS_TOTAL_MS: i64 = 15_000;

/// A disk is reported as hanging when it has not completed a read or a sync of one byte for this long.
pub(crate) const DISK_SILENCE_MS: i64 = 4_000;

/// A producer is limited by its requests in flight if it has the maximum for this share of the time.
pub(crate) const WINDOW_FULL_PERCENT_MIN: i32 = 50;

/// Records are queued in a producer if they are older on arrival than this many response times, and [`QUEUED_MS_MIN`].
pub(crate) const QUEUED_RESPONSES_MIN: i64 = 2;
pub(crate) const QUEUED_MS_MIN: i64 = 50;

/// A producer's batches are full if their mean size is this share of the largest.
pub(crate) const FULL_BATCH_PERCENT_MIN: i64 = 66;

/// Larger batches are not advised from this size on, which is half of the default `max.message.bytes`.
pub(crate) const LARGE_BATCH_BYTES: i64 = 512 << 10;

/// Syncs explain a response time of up to this many of them. A write waits for about three, and reported times are rounded down.
pub(crate) const SYNCS_PER_RESPONSE_MAX: i64 = 6;

/// No single disk is blamed if the median syncs of all disks are within this factor.
pub(crate) const SIMILAR_SYNCS_FACTOR: i64 = 4;

/// The period whose slow spells make a finding.
pub(crate) const SLOW_WINDOW_MS: i64 = 300_000;

/// Slow spells are a finding when they add up to this time, or when there are [`SLOW_SPELLS_MIN`] of them.
pub(crate) const SLOW_TOTAL_MS: i64 = 20_000;

/// The number of spells, with waits of at least [`SLOW_ALONE_MS`], that are a finding however short they are.
pub(crate) const SLOW_SPELLS_MIN: usize = 3;

/// A slow follower takes this many times as long as the other followers, or as it has taken at best.
pub(crate) const SLOW_FACTOR: i64 = 3;

/// The additional wait that makes a follower slow even if no other follower is faster.
pub(crate) const SLOW_ALONE_MS: i64 = 250;

/// The delay of a broker's own tasks that counts as a pause.
pub(crate) const SLOW_STALL_MS: i64 = 500;

/// Disks whose syncs take less are ruled out as the cause of slow writes.
pub(crate) const SLOW_CAUSE_MS: i64 = 25;

/// A broker may still be catching up for this long after its start.
pub(crate) const CATCH_UP_MS: i64 = 3_600_000;

/// The brokers that are asked for the quorum at the same time.
pub(crate) const QUORUM_SOURCES_MAX: usize = 3;

/// A finding that returns within this time after its end continues its entry in the timeline.
pub(crate) const EXPLAIN_CONTINUES_MS: i64 = 300_000;

/// The longest waits of writes that an explanation lists.
pub(crate) const EXPLAIN_WAITS_MAX: usize = 10;

/// Groups that `status` lists, the worst first.
pub(crate) const STATUS_GROUPS_MAX: usize = 10;

/// A node that has not fetched from the active controller for this long is away. A voter that has not caught up for this long is behind.
pub(crate) const STATUS_VOTER_SILENCE: Duration = Duration::from_secs(5);

/// A transaction is long after this time, and hangs when it has been open for this long beyond its timeout.
pub(crate) const STATUS_TRANSACTION_LONG: Duration = Duration::from_secs(60);

/// The age from which transactions are collected. It is below the time after which a coordinator reports a group as blocked.
pub(crate) const TRANSACTION_LISTED_AGE: Duration = Duration::from_secs(20);

/// The rows of the table that shows a group's lag over time.
pub(crate) const LAG_HISTORY_ROWS_MAX: usize = 6;

/// The clients that the explanation of a topic or a client lists.
pub(crate) const EXPLAIN_CLIENTS_MAX: usize = 50;

/// A partition is hot if, within a minute, it gets so many times the average of the topic's other partitions, this share of the topic's
/// bytes, and so many bytes over so long a time. A producer without keys stays on one partition only for a batch.
pub(crate) const HOT_FACTOR_MIN: i64 = 4;
pub(crate) const HOT_PERCENT_MIN: i64 = 10;
pub(crate) const HOT_BYTES_MIN: i64 = 2 << 20;
pub(crate) const HOT_ACTIVE_MS_MIN: i64 = 15_000;

/// The share of a partition's writes from which a client is named as its main writer.
pub(crate) const MAIN_WRITER_PERCENT_MIN: i32 = 25;

/// Smaller files of a log directory count among the other files on its volume.
pub(crate) const DISK_CONTENT_BYTES_MIN: i64 = 8 << 20;

/// The advice for a full disk ignores what takes less than the volume's size divided by this.
pub(crate) const DISK_REMEDY_SHARE_MIN: u64 = 20;

/// A timeline combines the same change of different partitions within so many milliseconds.
pub(crate) const EXPLAIN_MERGE_MS: i64 = 5_000;

/// A certificate expires soon if less than this time is left, and less than its lifetime divided by [`CERTIFICATE_SOON_DIVISOR`].
pub(crate) const CERTIFICATE_SOON_MS: i64 = 30 * 86_400_000;

/// Programs that renew short-lived certificates usually do so when a third of the lifetime is left.
pub(crate) const CERTIFICATE_SOON_DIVISOR: i64 = 4;

/// The difference between two brokers' clocks that is reported.
pub(crate) const CLOCK_SKEW_MS: i64 = 60_000;

/// A group waits for pending offsets if a consumer was refused them within this time. Clients retry every few seconds at most.
pub(crate) const PENDING_OFFSETS_MS: i64 = 10_000;

/// More consumers cannot help a group that has this share of its lag in one partition.
pub(crate) const LAG_SKEW_PERCENT: i64 = 80;

/// A producer is reported if its timestamps are so far in the future.
pub(crate) const TIMESTAMP_AHEAD_MS: i64 = 300_000;
