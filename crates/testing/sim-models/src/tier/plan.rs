//! What a seed chooses once: the sizes, the topic's settings, and the rates of faults.

use dohle_sim_core::random::Random;
use dohle_tier::{CleanerPolicy, Policy};

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// One for each replica, so that they roll at different offsets.
    pub(crate) segment_bytes: Vec<u64>,
    pub(crate) object_bytes: u64,
    pub(crate) block_bytes: u64,
    pub(crate) page_entries: usize,
    pub(crate) policy: Policy,
    /// `None` unless the topic is compacted.
    pub(crate) cleaner: Option<CleanerPolicy>,
    /// The mean time between two faults of nodes, or acts of the operator.
    pub(crate) fault_interval_ms: i64,
    /// Requests to the store or the controller that fail, per mille.
    pub(crate) failure_rate: u32,
    /// Steps of an upload after which its node is killed or paused, per mille.
    pub(crate) interruption_rate: u32,
    pub(crate) loses_logs: bool,
    pub(crate) deletes_records: bool,
    /// Whether leaders may keep their epoch over a restart, and `copy.disable` may meet compaction.
    pub(crate) has_more_operations: bool,
}

impl Plan {
    pub(crate) fn new(seed: u64, random: &mut Random) -> Plan {
        let replicas = *random.pick(&[1, 2, 3, 3]);
        let (is_compacted, retention_ms) = (random.chance(400), *random.pick(&[-1, -1, 1500, 4000]));
        Plan {
            segment_bytes: (0..replicas).map(|_| random.between(100..=900) as u64).collect(),
            object_bytes: *random.pick(&[150, 400, 2000]),
            block_bytes: *random.pick(&[1, 150, 400]),
            page_entries: *random.pick(&[2, 3, 8]),
            policy: Policy {
                retention_ms,
                retention_bytes: if is_compacted { -1 } else { *random.pick(&[-1, -1, 2000, 6000]) },
                local_retention_ms: *random.pick(&[-2, 0, 500]),
                local_retention_bytes: *random.pick(&[-2, 0, 1000]),
                copy_lag_ms: *random.pick(&[0, 0, 300]),
                ..Policy::default()
            },
            cleaner: is_compacted.then(|| CleanerPolicy {
                min_dirty_ratio: *random.pick(&[0.0, 0.5]),
                min_lag_ms: *random.pick(&[0, 0, 400]),
                max_lag_ms: 1000,
                retention_ms,
                object_bytes: *random.pick(&[1, 500, 3000]),
            }),
            fault_interval_ms: *random.pick(&[200, 600, 2000]),
            failure_rate: *random.pick(&[0, 50, 250]),
            interruption_rate: *random.pick(&[0, 20, 80]),
            loses_logs: random.chance(500),
            deletes_records: random.chance(400),
            // Not drawn, so that the seeds which tests name keep their runs.
            has_more_operations: seed % 5 < 2,
        }
    }
}
