//! Seeded bugs that the simulators must detect. They exist only with the feature `mutants`.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// A reassignment removes the old replicas as soon as the new ones are in the ISR, synced or not.
    RemovedBeforeSync,
    /// Unclean recovery does not wait for replicas that are offline.
    ShortLogElected,
    /// Unclean recovery waits for all replicas and compares them, also those that were not in sync.
    WaitsForEveryReplica,
    /// Unclean recovery elects an empty log although all logs are missing.
    MissingLogElected,
    /// The coordinators' internal topics are not synced as often as the most durable application topic.
    UnsyncedCoordinators,
    /// A planned change replaces the leader at once.
    NoHandover,
    /// With `min.insync.replicas=1`, the controller keeps no eligible leader replica.
    NoSecondCopy,
    /// A replica stays eligible after a crash, without the durable mark.
    CrashIsClean,
    /// An older copy of a log, or one on a returning volume, counts as the log that was in sync.
    OutdatedLogTrusted,
    /// A second start makes an older copy of a log directory look up to date.
    OldCopyForgotten,
    /// A broker does not report the log that it leaves in a failed directory.
    SupersededLogTrusted,
    /// A leader stops before it has released the ELR.
    StopsBeforeRelease,
}

impl Mutant {
    /// The bugs that seeded runs detect. The others take out a part of the election rule, and are for the search of histories.
    pub const ALL: [Mutant; 6] = [
        Mutant::RemovedBeforeSync,
        Mutant::ShortLogElected,
        Mutant::WaitsForEveryReplica,
        Mutant::MissingLogElected,
        Mutant::UnsyncedCoordinators,
        Mutant::NoHandover,
    ];
}

thread_local! {
    static ENABLED: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Enables a seeded bug for the nodes that run on this thread, or disables it with `None`.
#[cfg(feature = "mutants")]
pub fn set_mutant(mutant: Option<Mutant>) {
    ENABLED.set(mutant);
}

pub(crate) fn mutant_is(mutant: Mutant) -> bool {
    cfg!(feature = "mutants") && ENABLED.get() == Some(mutant)
}
