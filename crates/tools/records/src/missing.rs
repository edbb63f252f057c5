//! The parts of a range that could not be read, and why.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    pub partition: i32,
    /// `None` if not even the partition's offsets are known. An end of `i64::MAX` is no end.
    pub offsets: Option<Range<i64>>,
    pub cause: Cause,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Cause {
    #[error("the records were deleted before they were read")]
    Deleted,
    #[error("compaction removed the latest value of a key before it was read")]
    Compacted,
    #[error("the log was truncated")]
    Truncated,
    #[error("the topic was deleted")]
    TopicDeleted,
    #[error("the topic was deleted and created again")]
    TopicRecreated,
    #[error("an open transaction holds back committed records")]
    OpenTransaction,
    #[error("there is no leader")]
    Offline,
    #[error("the leader sent nothing for {0} s")]
    Silent(u64),
    #[error("{0}")]
    Failed(String),
}

impl Missing {
    pub(crate) fn new(partition: i32, offsets: Range<i64>, cause: Cause) -> Missing {
        let offsets = Some(offsets);
        Missing { partition, offsets, cause }
    }
}

/// The place alone.
impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {}", self.partition)?;
        match self.offsets {
            None => Ok(()),
            Some(Range { start, end: i64::MAX }) => write!(f, " from offset {start}"),
            Some(Range { start, end }) if start + 1 == end => write!(f, " at offset {start}"),
            Some(Range { start, end }) => write!(f, " at offsets {start} to {}", end - 1),
        }
    }
}

/// One sentence for each cause, with all its places.
pub fn sentences(missing: &[Missing]) -> Vec<String> {
    let mut by_cause: BTreeMap<&Cause, Vec<&Missing>> = BTreeMap::new();
    for one in missing {
        by_cause.entry(&one.cause).or_default().push(one);
    }
    let sentences = by_cause.into_iter().map(|(cause, mut places)| {
        places.sort_by_key(|one| one.partition);
        let places: Vec<String> = places.iter().map(ToString::to_string).collect();
        format!("Missing {}: {}.", places.join(", "), cause.to_string().trim_end_matches('.'))
    });
    sentences.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_listed_by_cause_with_their_last_offset() {
        let offline = Missing {
            partition: 7,
            offsets: None,
            cause: Cause::Offline,
        };
        let deleted = [(2, 5..6), (1, 0..10), (3, 4..i64::MAX)].map(|(index, offsets)| Missing::new(index, offsets, Cause::Deleted));
        assert_eq!(
            sentences(&[&[offline][..], &deleted].concat()),
            [
                "Missing partition 1 at offsets 0 to 9, partition 2 at offset 5, partition 3 from offset 4: the records were deleted before \
                 they were read.",
                "Missing partition 7: there is no leader."
            ]
        );
    }
}
