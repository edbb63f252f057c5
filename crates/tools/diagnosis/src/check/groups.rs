//! Checks the lag of groups.

use std::cmp::Reverse;

use crate::Subject;
use crate::findings::{Findings, GROUP_BEYOND_END, GROUP_STOPPED};
use crate::group_state::total_lag;
use crate::limits::STATUS_GROUPS_MAX;
use crate::report::{GroupLag, Groups};
use crate::snapshot::{ClusterSnapshot, Group};

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) -> Groups {
    let (groups, ends) = (&snapshot.groups, &snapshot.ends);
    let mut lagging: Vec<(i64, &Group)> = groups
        .iter()
        .map(|group| (total_lag(&snapshot.lags(group)).unwrap_or(0), group))
        .filter(|(lag, _)| *lag > 0)
        .collect();
    lagging.sort_unstable_by_key(|(lag, group)| (Reverse(*lag), &group.id));
    for (lag, group) in lagging
        .iter()
        .filter(|(_, group)| !has_members(group) && !snapshot.is_self_assigned(group))
    {
        findings.add_about(&GROUP_STOPPED, &[Subject::Group(group.id.clone())], || {
            let mut uncommitted = snapshot.lags(group);
            uncommitted.retain(|it| it.committed.is_none());
            let remark = match total_lag(&uncommitted) {
                Some(records @ 1..) => format!(", {records} of them in partitions without an offset"),
                _ => String::new(),
            };
            (group.id.clone(), format!("{lag} records behind{remark}"))
        });
    }
    for group in groups {
        let mut positions = group.positions.iter();
        let beyond = positions.find_map(|(tp, position)| Some((tp, position.offset, *ends.get(tp).filter(|end| **end < position.offset)?)));
        if let Some((tp, offset, end)) = beyond {
            findings.add_about(&GROUP_BEYOND_END, &[Subject::Group(group.id.clone())], || {
                (group.id.clone(), format!("at offset {offset} of {tp}, which ends at {end}"))
            });
        }
    }
    let worst = lagging.iter().take(STATUS_GROUPS_MAX).map(|(lag, group)| GroupLag {
        id: group.id.clone(),
        group_type: group.group_type.name(),
        state: group.state.clone(),
        members: group.members,
        lag: *lag,
    });
    Groups {
        total: groups.len(),
        without_members: groups.iter().filter(|group| !has_members(group)).count(),
        lagging: lagging.len(),
        worst: worst.collect(),
    }
}

fn has_members(group: &Group) -> bool {
    group.members.map_or(group.state != "Empty", |members| members > 0)
}

#[cfg(test)]
mod tests {
    use dohle_client::TopicPartition;
    use dohle_client::admin::any_groups::{GroupType, Position};

    use super::*;
    use crate::check::sample::snapshot;

    #[test]
    fn the_worst_come_first_and_those_without_members_are_reported() {
        let tp = |partition| TopicPartition::new("t", partition);
        let mut snapshot = snapshot(&[], vec![]);
        snapshot.ends = [(tp(0), 100), (tp(1), 50)].into();
        let position = |offset| Position {
            offset,
            reported_lag: None,
        };
        let group = |id: &str, members, committed: &[i64]| Group {
            id: id.into(),
            state: "Stable".into(),
            members,
            has_had_members: true,
            group_type: GroupType::Classic,
            positions: (0..).map(tp).zip(committed.iter().copied().map(position)).collect(),
        };
        snapshot.groups = vec![
            group("slow", Some(1), &[90, 50]),
            group("stopped", Some(0), &[10, 0]),
            group("done", Some(0), &[100, 60, 7]),
            group("dark", None, &[100]),
        ];
        let mut findings = Findings::default();
        let checked = check(&snapshot, &mut findings);
        let worst: Vec<_> = checked.worst.iter().map(|group| (group.id.as_str(), group.lag)).collect();
        assert_eq!(worst, [("stopped", 140), ("slow", 10)]);
        assert_eq!((checked.total, checked.lagging, checked.without_members), (4, 2, 2));
        assert_eq!(
            findings.reported(),
            [
                ("group_stopped", 1, "stopped: 140 records behind".to_owned()),
                ("group_beyond_end", 1, "done: at offset 60 of t-1, which ends at 50".to_owned())
            ]
        );
    }
}
