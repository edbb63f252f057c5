//! The settings of a topic that decide what survives, and what docs/concepts/durability.md promises for them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::MachineId;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Durability {
    pub(crate) replicas: usize,
    pub(crate) min_isr: usize,
    /// Without one, the topic has the policy of the brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) flush_policy: Option<String>,
}

/// The brokers on which faults destroy a copy of a record.
#[derive(Debug, Clone, Default)]
pub(crate) struct Struck {
    pub(crate) by_power_cut: BTreeSet<MachineId>,
    /// These lose synced bytes too.
    pub(crate) by_disk_loss: BTreeSet<MachineId>,
}

impl Durability {
    /// Whether the flush policy is `commit`, which is the default.
    pub(crate) fn syncs_on_commit(&self, broker_policy: Option<&str>) -> bool {
        self.flush_policy
            .as_deref()
            .or(broker_policy)
            .is_none_or(|policy| policy == "commit")
    }

    /// Whether these faults can destroy all the copies that an acknowledgement guarantees.
    pub(crate) fn may_lose(&self, broker_policy: Option<&str>, struck: &Struck) -> bool {
        let brokers = struck.by_power_cut.union(&struck.by_disk_loss).count();
        struck.by_disk_loss.len() >= self.min_isr || (!self.syncs_on_commit(broker_policy) && brokers >= self.min_isr)
    }
}

/// The `min.insync.replicas` that the manual promises if it is set nowhere.
pub(crate) fn default_min_isr(replicas: usize) -> usize {
    if replicas >= 3 { 2 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_on_all_guaranteed_copies_excuse_a_loss() {
        for (replicas, min_isr, policy, power_cuts, disks, may_lose) in [
            (1, 1, None, 3, 0, false),
            (1, 1, Some("os"), 1, 0, true),
            (2, 1, None, 1, 0, false),
            (2, 1, None, 2, 0, false),
            (2, 1, Some("commit"), 0, 1, true),
            (3, 2, Some("commit"), 2, 1, false),
            (3, 2, None, 3, 1, false),
            (3, 2, Some("os"), 1, 1, true),
            (3, 3, Some("interval"), 2, 0, false),
        ] {
            let topic = Durability {
                replicas,
                min_isr,
                flush_policy: None,
            };
            let struck = Struck {
                by_power_cut: (0..power_cuts).collect(),
                by_disk_loss: (5..5 + disks).collect(),
            };
            assert_eq!(topic.may_lose(policy, &struck), may_lose, "{topic:?} {policy:?} {struck:?}");
        }
    }
}
