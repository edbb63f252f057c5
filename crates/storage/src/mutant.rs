//! Seeded bugs that the simulator of whole nodes must detect. They exist only with the feature `mutants`.

/// One bug each, named after what goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// Recovery takes a missing first segment for one that retention has deleted.
    LostSegmentExpired,
    /// Recovery takes a missing transaction index for a segment without aborts.
    LostAbortsIgnored,
}

impl Mutant {
    pub const ALL: [Mutant; 2] = [Mutant::LostSegmentExpired, Mutant::LostAbortsIgnored];
}

thread_local! {
    static ENABLED: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// From now on, nodes that run on this thread have this bug, or none.
#[cfg(feature = "mutants")]
pub fn set_mutant(mutant: Option<Mutant>) {
    ENABLED.set(mutant);
}

pub(crate) fn mutant_is(mutant: Mutant) -> bool {
    cfg!(feature = "mutants") && ENABLED.get() == Some(mutant)
}
