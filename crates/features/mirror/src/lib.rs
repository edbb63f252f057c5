//! The decisions of a mirror, which copies topics from a source cluster with the same bytes and offsets.
//!
//! [`copy`] decides on each fetch response, and [`Comparison`] whether two logs hold the same records. [`completeness`] compares everything
//! else, and names each [`Risk`] of a switch. [`promotion`] says when a promote may go on. The states of topics are in the metadata;
//! `dohle-mirror-runtime` does the I/O.

mod comparison;
pub mod completeness;
pub mod copy;
mod findings;
mod limits;
mod markers;
mod outcomes;
mod progress;
pub mod promotion;
mod selection;
mod session;
pub mod summary;

pub use comparison::{Comparison, Difference};
pub use findings::{Findings, FindingsError, Risk};
pub use markers::{OpenTransaction, UncertainTransactions};
pub use outcomes::{Outcome, Outcomes, ReadBatch};
pub use progress::Progress;
pub use selection::{Filter, FilterError, Selection};
pub use session::FetchSession;

pub type PartitionKey = (std::sync::Arc<str>, i32);

#[cfg(test)]
mod tests;
