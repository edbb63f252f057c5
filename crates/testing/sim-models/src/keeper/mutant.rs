//! The seeded bugs of keeper's simulation: those in the state machine, and those in the simulated server.

use dohle_keeper::mutant::{MachineMutant, set_mutant};

/// One bug each, named after what goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// The events of a change leave behind the answer that shows it.
    WatchAfterAnswer,
    /// Ephemeral nodes stay when their session has expired.
    EphemeralKept,
    /// A member that does not lead ends sessions which it has not heard of.
    ExpiredByFollower,
    /// New data of a node count as a change of its children.
    SetDataRaisesCversion,
    /// A member serves a client before it has applied what connects it.
    ClientGoesBack,
    /// A refusal leaves before that is applied which it is due to.
    RefusedTooEarly,
    /// A leader decides without what it has decided before and nobody has applied yet.
    PendingForgotten,
    /// Watches that are set again do not tell what their client has missed.
    MissedUntold,
    /// A member keeps its clients although no leader confirms their sessions.
    LeaseNeverEnds,
}

impl Mutant {
    pub const ALL: [Mutant; 9] = [
        Mutant::WatchAfterAnswer,
        Mutant::EphemeralKept,
        Mutant::ExpiredByFollower,
        Mutant::SetDataRaisesCversion,
        Mutant::ClientGoesBack,
        Mutant::RefusedTooEarly,
        Mutant::PendingForgotten,
        Mutant::MissedUntold,
        Mutant::LeaseNeverEnds,
    ];
}

/// Switches the bug on in the machines of this thread, as long as it lives.
pub(super) struct Switch;

impl Switch {
    pub(super) fn on(mutant: Option<Mutant>) -> Switch {
        set_mutant(match mutant {
            Some(Mutant::EphemeralKept) => Some(MachineMutant::EphemeralKept),
            Some(Mutant::SetDataRaisesCversion) => Some(MachineMutant::SetDataRaisesCversion),
            Some(Mutant::PendingForgotten) => Some(MachineMutant::PendingForgotten),
            Some(Mutant::MissedUntold) => Some(MachineMutant::MissedUntold),
            Some(Mutant::LeaseNeverEnds) => Some(MachineMutant::LeaseNeverEnds),
            _ => None,
        });
        Switch
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        set_mutant(None);
    }
}
