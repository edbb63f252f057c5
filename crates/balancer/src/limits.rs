//! The limits and thresholds of this crate.

/// The default of `cluster.balancer.max.disk.percent`, as a share.
pub(crate) const DISK_SHARE_MAX: f64 = 0.8;

/// A disk is relieved until it is this far below its limit, so that one which hovers there causes no further moves.
pub(crate) const DISK_HYSTERESIS: f64 = 0.1;

/// Disks whose used shares differ by less count as equally full.
pub(crate) const DISK_TOLERANCE: f64 = 0.01;

/// No move uses the last twentieth of a disk, or its last 10 GiB if that is less.
pub(crate) const DISK_RESERVE_DIVISOR: i64 = 20;
pub(crate) const DISK_RESERVE_BYTES_MAX: i64 = 10 << 30;

/// A broker pauses a copy between its log directories while the target has less free space, or a sixteenth of a small disk.
pub(crate) const LOCAL_COPY_FREE_BYTES_MIN: i64 = 256 << 20;

/// The emptiest brokers of each rack that are compared for one replica, which keeps planning linear.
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

/// The throttle applies to receivers. This bounds the large copies that one leader serves at a time.
pub(crate) const LARGE_COPIES_PER_LEADER_MAX: usize = 4;
pub(crate) const LARGE_COPY_BYTES: i64 = 64 << 20;

/// Steps in one metadata change.
pub(crate) const STEPS_PER_ROUND_MAX: usize = 1_000;

/// Partitions that one message names.
pub(crate) const PARTITIONS_NAMED_MAX: usize = 3;
