//! The error of a failed operation.

use std::error::Error;
use std::fmt;

/// A reason, in words for people. Whatever was tried is tried again, for as long as it takes.
///
/// Errors become one by `?`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    reason: String,
    suspects: Vec<usize>,
}

impl Failure {
    pub(crate) fn new(reason: impl fmt::Display) -> Failure {
        Failure {
            reason: reason.to_string(),
            suspects: Vec::new(),
        }
    }

    /// Marks a failed delivery that one of its events may have caused. **The destination must have all events but those at `indexes`.**
    pub(crate) fn suspecting(mut self, indexes: impl IntoIterator<Item = usize>) -> Failure {
        self.suspects = indexes.into_iter().collect();
        self.suspects.sort_unstable();
        self
    }

    /// The undelivered events, by their ascending indexes in the batch. Empty for an outage, after which the whole batch is retried.
    pub(crate) fn suspects(&self) -> &[usize] {
        &self.suspects
    }
}

impl<E: Error> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure::new(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}
