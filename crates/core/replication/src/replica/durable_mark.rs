//! Keeps a log's durable mark true. The mark says that every record that the replica has let count towards the high watermark is synced,
//! so that a crash counts as a clean stop. The flush policy cannot say that, because it may have changed since.
//!
//! Only an ISR member writes the mark. A replica that has crashed without one may have lost records, however often it syncs afterwards.

use dohle_protocol::id::{BrokerId, Offset};

use super::Replica;
use crate::assignment::{Assignment, Durability, PartitionConfig};
use crate::effect::Effect;
use crate::mutant::{Mutant, mutant_is};
use crate::replica_log::ReplicaLog;
use crate::waiters::ParkedFetch;

#[derive(Debug, Clone, Default)]
pub(super) struct MarkState {
    /// Whether the replica leads or follows. Until then no record counts, and the mark stays as the start has found it.
    has_role: bool,
    may_write: bool,
    /// The log end offset when the mark was first wanted. Records below it may have counted without a sync.
    due_at: Option<Offset>,
    /// Whether the replica syncs only because its log may still have the mark.
    is_enforced: bool,
}

impl MarkState {
    pub(super) fn on_assignment(&mut self, assignment: &Assignment, me: BrokerId) {
        let is_in_sync = assignment.isr.contains(&me) || mutant_is(Mutant::MarkOutsideIsr);
        self.has_role = !assignment.leader.is_none() || mutant_is(Mutant::MarkOutsideIsr);
        self.may_write = self.has_role && is_in_sync && assignment.uses_durable_mark && assignment.replicas.len() > 1;
    }

    /// The rules to work by: whatever the flush policy is, no unsynced record counts while the log may have the mark.
    pub(super) fn enforce(&mut self, log: &impl ReplicaLog, rules: PartitionConfig) -> PartitionConfig {
        self.is_enforced = !rules.always_syncs() && log.may_have_durable_mark() && !mutant_is(Mutant::MarkOutlivesPolicy);
        if !self.is_enforced {
            return rules;
        }
        PartitionConfig {
            durability: Durability::Synced,
            ..rules
        }
    }
}

impl<P, F: ParkedFetch> Replica<P, F> {
    /// Writes or removes the mark, when that is due. Call it after a change of the rules or the assignment, and after a sync.
    #[inline]
    pub(super) fn update_mark(&mut self, log: &mut impl ReplicaLog, effects: &mut Vec<Effect<P, F>>) {
        let always_syncs = self.rules.always_syncs();
        let due_at = self.mark.due_at.take();
        if always_syncs && self.mark.may_write && !log.has_durable_mark() && !self.has_stopped_writes() {
            let end = log.log_end();
            let due_at = due_at.map_or(end.written, |offset| offset.min(end.written));
            self.mark.due_at = Some(due_at);
            if end.synced >= due_at || mutant_is(Mutant::MarkBeforeSync) {
                log.set_durable_mark(true);
                // The mark of an empty log is synced with its first record.
                effects.extend((log.has_durable_mark() && end.written > Offset::ZERO).then_some(Effect::Sync));
            }
        } else if !always_syncs && self.mark.has_role && log.has_durable_mark() && !self.has_stopped_writes() {
            log.set_durable_mark(false);
        }
        if self.mark.is_enforced && !log.may_have_durable_mark() {
            effects.extend(self.apply_rules(log));
        }
    }
}
