//! Seeded bugs, which the simulator has to find. Without the feature `mutants` there are none.

/// One bug each, named after what goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MachineMutant {
    /// Ephemeral nodes stay when their session has expired.
    EphemeralKept,
    /// New data of a node count as a change of its children.
    SetDataRaisesCversion,
    /// The leader decides without what it has decided before and nobody has applied yet.
    PendingForgotten,
    /// Watches that are set again do not tell what their client has missed.
    MissedUntold,
    /// A member keeps its clients although no leader confirms their sessions.
    LeaseNeverEnds,
}

thread_local! {
    static ENABLED: std::cell::Cell<Option<MachineMutant>> = const { std::cell::Cell::new(None) };
}

/// Enables a seeded bug on this thread, or disables it with `None`.
#[cfg(feature = "mutants")]
pub fn set_mutant(mutant: Option<MachineMutant>) {
    ENABLED.set(mutant);
}

pub(crate) fn mutant_is(mutant: MachineMutant) -> bool {
    cfg!(feature = "mutants") && ENABLED.get() == Some(mutant)
}
