//! Records that a consumer will never return, because the cluster no longer has them.

use std::fmt;

use crate::cluster_metadata::TopicPartition;

/// A jump of the position that the application did not ask for. See [`RebalanceListener::skipped`](super::RebalanceListener::skipped).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Gap {
    /// Offset `from` was out of range, and reading continues at `to`. If that is smaller, the log was truncated, and may have grown again.
    OutOfRange { partition: TopicPartition, from: i64, to: i64 },
    /// The topic was deleted and created again. Offsets of records that `poll` returned earlier must no longer be committed.
    TopicRecreated {
        topic: std::sync::Arc<str>,
        /// The partitions of the old topic that were being read.
        unread: Vec<Unread>,
    },
}

/// What `poll` had not returned of a partition when its topic was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unread {
    pub partition: TopicPartition,
    pub position: i64,
    /// The high watermark of the last fetch. More may have been written since.
    pub end: Option<i64>,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Gap::OutOfRange { partition, from, to } if to < from => {
                write!(
                    f,
                    "The log of {partition} was truncated below offset {from}, continuing at offset {to}"
                )
            }
            Gap::OutOfRange { partition, from, to } => write!(f, "Offset {from} of {partition} is out of range, continuing at offset {to}"),
            Gap::TopicRecreated { topic, .. } => write!(f, "Topic {topic} was deleted and created again, its old offsets no longer apply"),
        }
    }
}
