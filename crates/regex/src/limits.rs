//! Limits on the size and cost of a pattern.

/// Groups and character classes within each other. The parser is recursive.
pub(crate) const NESTING_MAX: usize = 50;

/// A pattern with more distinct character classes is compiled for all of Unicode.
pub(crate) const ALPHABET_CLASSES_MAX: usize = 256;

/// The budget of one pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Backtracking steps in one search.
    pub backtracks: usize,
    /// The size of the compiled pattern.
    pub compiled_bytes: usize,
}

impl Limits {
    /// For patterns from an operator's settings, on texts of up to a few megabytes.
    pub const DEFAULT: Limits = Limits {
        backtracks: 10_000_000,
        compiled_bytes: 10 << 20,
    };

    /// For patterns that are applied to short texts which a peer chooses: names of topics, subjects of certificates.
    pub const NAMES: Limits = Limits {
        backtracks: 200_000,
        ..Limits::DEFAULT
    };
}
