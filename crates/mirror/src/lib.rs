//! The decisions of a mirror, which copies topics from a source cluster with the same bytes and offsets.
//!
//! [`copy`] decides on each fetch response, [`Comparison`] whether two logs hold the same records, and [`promotion`] whether a switch loses
//! nothing. The states of topics are in the metadata; `dohle-mirror-runtime` does the I/O.

mod comparison;
pub mod copy;
mod limits;
mod progress;
pub mod promotion;
mod selection;
mod session;
pub mod summary;

pub use comparison::{Comparison, Difference};
pub use progress::Progress;
pub use selection::{Filter, Selection};
pub use session::FetchSession;

/// A topic's name and a partition index.
pub type PartitionKey = (std::sync::Arc<str>, i32);

#[cfg(test)]
mod tests;
