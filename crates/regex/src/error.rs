//! The errors of compiling and of matching.

/// A pattern or replacement that is invalid in Java, or that uses a construct which is not supported. The message names the construct.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SyntaxError(pub(crate) String);

/// Matching was abandoned. Whether the text matches is unknown: this is not the same as "no match".
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the regular expression exceeded its backtracking limit")]
pub struct LimitExceeded;
