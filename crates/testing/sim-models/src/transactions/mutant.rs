//! The seeded bugs of the transaction simulation: those in the state machines, and those in the simulated broker.

use dohle_coordinator::txn::mutant::{TxnMutant, set_mutant};

/// One bug each, named after what goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// Markers go out before the decision is committed.
    MarkerBeforeDecision,
    /// A producer that takes over gets the epoch of the one before.
    EpochNotRaised,
    /// A batch is taken for one of an earlier epoch with the same sequence.
    DuplicateOfEarlierEpoch,
    /// Nobody asks the coordinator before the first batch of a transaction.
    NotVerified,
    /// Offsets count before their transaction is committed.
    OffsetsAtOnce,
    /// A timeout goes off for the next transaction.
    TimeoutOfEarlier,
    /// Readers of committed records read up to the high watermark.
    ReadsUncommitted,
    /// The snapshot of producers forgets which transactions are open.
    SnapshotWithoutOpen,
    /// A marker that comes twice is an error.
    RepeatedMarkerRefused,
    /// A marker is confirmed when it is appended.
    MarkerLostWithLeader,
    /// Offsets count in whatever transaction is open when they come.
    LateOffsets,
    /// The first v2 batch of a producer joins its last v1 transaction.
    JoinsAcrossProtocols,
    /// The result of a marker counts for a later load of the coordinator.
    ResultOfEarlierLoad,
}

impl Mutant {
    pub const ALL: [Mutant; 13] = [
        Mutant::MarkerBeforeDecision,
        Mutant::EpochNotRaised,
        Mutant::DuplicateOfEarlierEpoch,
        Mutant::NotVerified,
        Mutant::OffsetsAtOnce,
        Mutant::TimeoutOfEarlier,
        Mutant::ReadsUncommitted,
        Mutant::SnapshotWithoutOpen,
        Mutant::RepeatedMarkerRefused,
        Mutant::MarkerLostWithLeader,
        Mutant::LateOffsets,
        Mutant::JoinsAcrossProtocols,
        Mutant::ResultOfEarlierLoad,
    ];
}

/// Switches the bug on in the machines of this thread, as long as it lives.
pub(super) struct Switch;

impl Switch {
    pub(super) fn on(mutant: Option<Mutant>) -> Switch {
        set_mutant(match mutant {
            Some(Mutant::EpochNotRaised) => Some(TxnMutant::EpochNotRaised),
            Some(Mutant::TimeoutOfEarlier) => Some(TxnMutant::TimeoutOfEarlier),
            _ => None,
        });
        dohle_coordinator::mutant::set_mutant(match mutant {
            Some(Mutant::OffsetsAtOnce) => Some(dohle_coordinator::mutant::Mutant::VisibleBeforeCommit),
            _ => None,
        });
        Switch
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        set_mutant(None);
        dohle_coordinator::mutant::set_mutant(None);
    }
}
