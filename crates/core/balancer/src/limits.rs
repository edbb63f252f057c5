//! The limits and thresholds of this crate.

/// The default of `cluster.balancer.max.disk.percent`, as a fraction.
pub(crate) const DISK_SHARE_MAX: f64 = 0.8;

/// Replicas move off a full disk until its usage is this far below the limit, so that a disk near the limit causes no repeated moves.
pub(crate) const DISK_HYSTERESIS: f64 = 0.1;

/// Two disks count as equally full if their used fractions differ by at most this much.
pub(crate) const DISK_TOLERANCE: f64 = 0.01;

/// No move uses the last twentieth of a disk, or its last 10 GiB if that is less.
pub(crate) const DISK_RESERVE_DIVISOR: i64 = 20;
pub(crate) const DISK_RESERVE_BYTES_MAX: i64 = 10 << 30;

/// A broker pauses a copy between its log directories while the target has less free space, or a sixteenth of a small disk.
pub(crate) const LOCAL_COPY_FREE_BYTES_MIN: i64 = 256 << 20;

/// The number of brokers in each rack that are considered as the target of one replica, emptiest first. This keeps planning linear.
pub(crate) const CANDIDATES_PER_RACK: usize = 8;

/// A broker sheds leaders if its traffic exceeds the mean by a fifth, and by this many KiB/s.
pub(crate) const TRAFFIC_MARGIN_DIVISOR: i64 = 5;
pub(crate) const TRAFFIC_MARGIN_KIB_MIN: i64 = 16;

/// The time constant of the moving average of traffic.
pub(crate) const TRAFFIC_WINDOW_MS: f64 = 120_000.0;

/// Continuous balancing waits this many intervals after a broker has joined, because more may follow.
pub(crate) const SETTLE_INTERVALS: i64 = 2;

/// Healing pauses if at least two brokers, and more than one in this many, are down.
pub(crate) const OUTAGE_DIVISOR: usize = 4;

/// The maximum number of large copies that one leader serves at a time. The throttle limits only the receiving brokers.
pub(crate) const LARGE_COPIES_PER_LEADER_MAX: usize = 4;
pub(crate) const LARGE_COPY_BYTES: i64 = 64 << 20;

/// The maximum number of steps in one metadata change.
pub(crate) const STEPS_PER_ROUND_MAX: usize = 1_000;

/// The maximum number of partitions that one message lists by name.
pub(crate) const PARTITIONS_NAMED_MAX: usize = 3;

/// The maximum number of changed notes in one metadata change.
pub(crate) const NOTES_PER_ROUND_MAX: usize = 2_000;

/// A running timer is persisted in this many steps, so a controller failover sets it back by at most one step.
pub(crate) const TIMER_STEPS: i64 = 10;

/// Healing reserves disk space for this many node timeouts of growth at the measured rate: by default, for an hour.
pub(crate) const GROWTH_PERIODS: i64 = 4;

/// A disk that other programs have filled beyond the limit still has headroom if its free space is this many times its logs.
pub(crate) const HEADROOM_FACTOR: i64 = 10;

/// A broker's bytes or traffic count as balanced within a tenth of the mean, or within the two minimum margins below if those are larger.
pub(crate) const LOAD_MARGIN_DIVISOR: i64 = 10;
pub(crate) const LOAD_MARGIN_BYTES_MIN: i64 = 4 << 20;
pub(crate) const LOAD_MARGIN_KIB_MIN: i64 = 32;

/// A partition with less than a tenth of the mean size or traffic is balanced only by replica count.
pub(crate) const NEGLIGIBLE_LOAD_DIVISOR: i64 = 10;

/// When balancing replica counts, a target broker is skipped after this many candidate replicas would all unbalance bytes or traffic.
pub(crate) const REPLICAS_TRIED_MAX: usize = 16;

/// The time constant of the long-term average of traffic, which keeps a burst from moving replicas.
pub(crate) const SUSTAINED_TRAFFIC_WINDOW_MS: f64 = 1_800_000.0;

/// A controller measures traffic for this many intervals before continuous balancing moves replicas by traffic.
pub(crate) const TRAFFIC_INTERVALS_MIN: i64 = 24;

/// Probes must fail for this long before leaderships and copies are taken from a broker. It gets no new ones from the first failure on.
pub(crate) const IMPAIRED_AFTER_MS: i64 = 2_000;

/// A copy that has received nothing is cancelled after the node timeout, clamped to this minimum and the maximum below.
pub(crate) const STALL_TIMEOUT_MS_MIN: i64 = 15_000;
pub(crate) const STALL_TIMEOUT_MS_MAX: i64 = 60_000;

/// After a stalled copy, its target broker is the last choice for the node timeout, and at least for this long.
pub(crate) const STALL_PENALTY_MS_MIN: i64 = 60_000;

/// The maximum number of bytes that a broker is assumed to fetch ahead of its throttle.
pub(crate) const THROTTLE_DEBT_BYTES_MAX: i64 = 64 << 20;

/// The longest topic name that fits into the directory name of a future replica, which a move between log directories creates.
pub(crate) const LOCAL_COPY_TOPIC_CHARS_MAX: usize = 213;

/// A broker probes this many following brokers in the order of ids, and beyond those only the 16th, the 32nd and so on.
pub(crate) const PROBED_NEIGHBOURS: usize = 8;

/// A broker becomes slow when it takes this many times as long as the others. It stays slow until it is below [`STILL_SLOW_FACTOR`].
pub(crate) const SLOW_FACTOR: i64 = 3;
pub(crate) const STILL_SLOW_FACTOR: i64 = 2;

/// A broker is reported as slow after it has been an outlier for this long without a break. The report ends after an equally long time
/// without an outlying round.
pub(crate) const SLOW_AFTER_MS: i64 = 20_000;

/// A broker is demoted after it has delayed replication for this long without a break.
pub(crate) const DEMOTE_AFTER_MS: i64 = 30_000;

/// A disk stalls repeatedly after this many stalls within [`SLOW_AFTER_MS`] or more, if they add up to [`STALLED_MS_MIN`].
pub(crate) const STALLS_MIN: usize = 3;

/// The least total of those stalls, without the longest. It is a hundredth of the period that brokers report, so it shows in the p99.
pub(crate) const STALLED_MS_MIN: i64 = 3_000;

/// The maximum that one round adds to the time for which a broker has been slow, because a report covers only a few seconds.
pub(crate) const SLOW_ROUND_MS_MAX: i64 = 5_000;

/// A demotion ends when the broker has not been slow for this long. Each repeated demotion doubles this hold time, up to 32 minutes.
pub(crate) const DEMOTION_HOLD_MS: i64 = 60_000;
pub(crate) const DEMOTION_DOUBLINGS_MAX: i64 = 5;

/// A broker's count of earlier demotions is reset this long after its last recovery.
pub(crate) const DEMOTION_MEMORY_MS: i64 = 4 * 3_600_000;

/// No broker is demoted for this long after another was out of service, so that a rolling restart causes no flapping.
pub(crate) const DEMOTION_SUSPENSION_MS: i64 = 60_000;

/// The round trips until a follower acknowledges an append: one for the fetch that is already in flight, and one for the next.
pub(crate) const ROUND_TRIPS_PER_ACK: i64 = 2;

/// A write takes several steps. One step counts as the cause of a broker's slowness if it is slower by the threshold divided by this.
pub(crate) const CAUSE_THRESHOLD_DIVISOR: i64 = 4;

/// For this long after its start, a broker that is still catching up is not reported as slow.
pub(crate) const CATCH_UP_GRACE_MS: i64 = 15 * 60_000;

/// How long a stopping broker waits for followers that make progress. The packages allow a stop at least 60 s.
pub const STOP_HANDOVER_MS_MAX: i64 = 50_000;

/// `can-stop` refuses a backlog that takes longer than this. It leaves a margin, because the estimate is rough.
pub(crate) const STOP_BACKLOG_MS_MAX: i64 = STOP_HANDOVER_MS_MAX / 2;
