//! Where a reset puts a group's offsets, for `--reset-offsets` and the console.

use std::collections::{BTreeMap, BTreeSet};

use dohle_client::admin::group_offsets::GroupOffsets;
use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel;
use dohle_client::{Admin, ClientError, TopicPartition};

pub type Offsets = BTreeMap<TopicPartition, i64>;

/// Where the offsets are to go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    Earliest,
    Latest,
    Current,
    Offset(i64),
    ShiftBy(i64),
    /// The first record at or after this time.
    Time(i64),
    /// The offsets of each group.
    File(BTreeMap<String, Offsets>),
}

#[derive(Debug, Default)]
pub struct NewOffsets {
    pub offsets: Offsets,
    /// The partitions that go to their end, because no record is as late as [`Target::Time`].
    pub without_later_record: BTreeSet<TopicPartition>,
    /// A sentence for each requested offset that lay outside its log.
    pub warnings: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ResetError {
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error("failed to list the offsets of {0}: {1}")]
    Listing(TopicPartition, ClientError),
    #[error("Cannot shift offset for partition {0} since there is no current committed offset")]
    NotCommitted(TopicPartition),
}

/// The offsets that `target` stands for in the partitions of `scope`. Changes nothing.
pub async fn new_offsets(
    admin: &Admin,
    group: &str,
    target: &Target,
    scope: &BTreeSet<TopicPartition>,
    committed: &GroupOffsets,
) -> Result<NewOffsets, ResetError> {
    let mut planned = NewOffsets::default();
    match target {
        Target::Earliest => planned.offsets = offsets_at(admin, scope, at::EARLIEST).await?,
        Target::Latest => planned.offsets = offsets_at(admin, scope, at::LATEST).await?,
        Target::Time(time_ms) => {
            planned.offsets = offsets_at(admin, scope, (*time_ms).max(0)).await?;
            planned.without_later_record = planned
                .offsets
                .iter()
                .filter(|(_, offset)| **offset < 0)
                .map(|(tp, _)| tp.clone())
                .collect();
            let ends = offsets_at(admin, &planned.without_later_record, at::LATEST).await?;
            planned.offsets.extend(ends);
        }
        Target::Current => {
            let without: BTreeSet<TopicPartition> = scope.iter().filter(|tp| !committed.contains_key(*tp)).cloned().collect();
            planned.offsets = offsets_at(admin, &without, at::LATEST).await?;
            planned
                .offsets
                .extend(scope.iter().filter_map(|tp| Some((tp.clone(), committed.get(tp)?.offset))));
        }
        Target::Offset(offset) => {
            let requested: Offsets = scope.iter().map(|tp| (tp.clone(), *offset)).collect();
            return within_logs(admin, scope, requested).await;
        }
        Target::ShiftBy(by) => return within_logs(admin, scope, shifted(scope, committed, *by)?).await,
        Target::File(plan) => return within_logs(admin, scope, plan.get(group).cloned().unwrap_or_default()).await,
    }
    Ok(planned)
}

async fn within_logs(admin: &Admin, scope: &BTreeSet<TopicPartition>, requested: Offsets) -> Result<NewOffsets, ResetError> {
    let starts = offsets_at(admin, scope, at::EARLIEST).await?;
    let ends = offsets_at(admin, scope, at::LATEST).await?;
    let mut planned = NewOffsets::default();
    for (tp, offset) in requested {
        let (within, warning) = into_range(&tp, offset, starts[&tp], ends[&tp]);
        planned.warnings.extend(warning);
        planned.offsets.insert(tp, within);
    }
    Ok(planned)
}

/// The offset of each partition at `time`, as ListOffsets takes it. Fails at the first partition that has an error.
pub async fn offsets_at(admin: &Admin, scope: &BTreeSet<TopicPartition>, time: i64) -> Result<Offsets, ResetError> {
    let wanted: Offsets = scope.iter().map(|tp| (tp.clone(), time)).collect();
    let mut offsets = Offsets::new();
    for (tp, result) in admin.list_offsets(&wanted, IsolationLevel::ReadUncommitted).await? {
        let found = result.map_err(|error| ResetError::Listing(tp.clone(), error))?;
        offsets.insert(tp, found.offset);
    }
    Ok(offsets)
}

fn shifted(scope: &BTreeSet<TopicPartition>, committed: &GroupOffsets, by: i64) -> Result<Offsets, ResetError> {
    let mut offsets = Offsets::new();
    for tp in scope {
        let current = committed.get(tp).ok_or_else(|| ResetError::NotCommitted(tp.clone()))?;
        offsets.insert(tp.clone(), current.offset.saturating_add(by));
    }
    Ok(offsets)
}

/// The offset, moved into the log if it lies outside, and what to say about that.
fn into_range(tp: &TopicPartition, offset: i64, start: i64, end: i64) -> (i64, Option<String>) {
    let moved = |bound: i64, relation: &str| {
        let warning = format!("New offset ({offset}) is {relation} offset for topic partition {tp}. Value will be set to {bound}");
        (bound, Some(warning))
    };
    if offset > end {
        moved(end, "higher than latest")
    } else if offset < start {
        moved(start, "lower than earliest")
    } else {
        (offset, None)
    }
}

#[cfg(test)]
mod tests {
    use dohle_client::consumer::OffsetAndMetadata;

    use super::*;

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    #[test]
    fn only_what_is_committed_can_be_shifted() {
        let committed = GroupOffsets::from([(tp(0), OffsetAndMetadata::new(7))]);
        let shift = |partitions: &[i32], by| {
            let scope = partitions.iter().map(|&partition| tp(partition)).collect();
            shifted(&scope, &committed, by).map_err(|error| error.to_string())
        };
        assert_eq!(shift(&[0], -2), Ok(Offsets::from([(tp(0), 5)])));
        assert_eq!(shift(&[0], i64::MAX), Ok(Offsets::from([(tp(0), i64::MAX)])));
        assert_eq!(
            shift(&[0, 1], 1),
            Err("Cannot shift offset for partition t-1 since there is no current committed offset".into())
        );
    }

    #[test]
    fn offsets_outside_the_log_are_moved_into_it() {
        assert_eq!(into_range(&tp(0), 5, 5, 10), (5, None));
        assert_eq!(into_range(&tp(0), 10, 5, 10), (10, None));
        let (offset, warning) = into_range(&tp(0), 100, 5, 10);
        assert_eq!(offset, 10);
        assert_eq!(
            warning.unwrap(),
            "New offset (100) is higher than latest offset for topic partition t-0. Value will be set to 10"
        );
        let (offset, warning) = into_range(&tp(0), -1, 5, 10);
        assert_eq!(offset, 5);
        assert_eq!(
            warning.unwrap(),
            "New offset (-1) is lower than earliest offset for topic partition t-0. Value will be set to 5"
        );
    }
}
