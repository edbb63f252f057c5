//! Limits of fault rules.

/// The longest delay of a request: an hour.
pub(crate) const DELAY_MS_MAX: u64 = 3_600_000;
