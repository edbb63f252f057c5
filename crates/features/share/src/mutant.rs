//! Seeded bugs. Built with the feature `mutants`, the simulator switches one on and has to detect it.

/// One bug each, named after what goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// A released record is acquired again before its release is durable.
    UnwrittenAcquired,
    /// A member acknowledges records that another member holds.
    ForeignAcknowledgement,
    /// A redelivery does not raise the delivery count.
    CountNotRaised,
    /// Acquisition locks never expire.
    LockEndless,
    /// The start offset that is written passes records that are still acquired.
    StartPassesAcquired,
    /// An acknowledgement succeeds without being written.
    AcknowledgementNotWritten,
    /// A record that waits for its dead letter is stored as archived.
    ArchivedBeforeDeadLetter,
    /// A record is acquired while another member has its lock.
    LockedTwice,
}

impl Mutant {
    pub const ALL: [Mutant; 8] = [
        Mutant::UnwrittenAcquired,
        Mutant::ForeignAcknowledgement,
        Mutant::CountNotRaised,
        Mutant::LockEndless,
        Mutant::StartPassesAcquired,
        Mutant::AcknowledgementNotWritten,
        Mutant::ArchivedBeforeDeadLetter,
        Mutant::LockedTwice,
    ];
}

thread_local! {
    static ENABLED: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Enables a seeded bug on this thread, or disables it with `None`.
#[cfg(feature = "mutants")]
pub fn set_mutant(mutant: Option<Mutant>) {
    ENABLED.set(mutant);
}

pub(crate) fn mutant_is(mutant: Mutant) -> bool {
    cfg!(feature = "mutants") && ENABLED.get() == Some(mutant)
}
