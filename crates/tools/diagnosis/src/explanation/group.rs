//! The tables that explain a group, and its lag over time.

use std::collections::BTreeSet;

use dohle_client::TopicPartition;
use dohle_protocol::group_observations::{GroupLagReport, GroupMember, LagSample, PartitionLag};
use dohle_text::date_format::format_ms;
use serde_json::{Value, json};

use super::{Cell, Table};
use crate::group_state::total_lag;
use crate::limits::{EXPLAIN_NAMED_MAX, LAG_HISTORY_ROWS_MAX};
use crate::snapshot::{ClusterSnapshot, Group};

pub(super) fn tables(snapshot: &ClusterSnapshot, id: &str) -> Vec<Table> {
    let report = reports(snapshot).find(|report| report.is_coordinator);
    let group = snapshot.groups.iter().find(|group| group.id == id);
    let partitions = report.map(|report| partitions(&report.partitions));
    let tables = [
        summary(snapshot, id, group, report),
        Some(members(snapshot, group)),
        partitions,
        group.map(|group| uncommitted(snapshot, group)),
        group.map(|group| left_topics(snapshot, group)),
        history(&lag_samples(snapshot)),
    ];
    tables.into_iter().flatten().collect()
}

/// The brokers' lag reports. There are none unless the request has named a group.
fn reports(snapshot: &ClusterSnapshot) -> impl Iterator<Item = &GroupLagReport> {
    snapshot.observations.values().flat_map(|observed| &observed.group_lags)
}

/// The samples of the group's present and former coordinators, oldest first.
pub(super) fn lag_samples(snapshot: &ClusterSnapshot) -> Vec<LagSample> {
    let mut samples = Vec::from_iter(reports(snapshot).flat_map(|report| &report.samples).cloned());
    samples.sort_by_key(|sample| sample.time_ms);
    samples
}

pub(super) fn sample_json(sample: &LagSample) -> Value {
    json!({"time_ms": sample.time_ms, "records": sample.records, "lag_ms": (sample.lag_ms >= 0).then_some(sample.lag_ms)})
}

/// The cell for a number from a broker, in which -1 means unknown.
fn known(value: i64, cell: fn(i64) -> Cell) -> Cell {
    if value >= 0 { cell(value) } else { Cell::unknown() }
}

/// The coordinator's report stands in for what the other requests have not returned in time.
fn summary(snapshot: &ClusterSnapshot, id: &str, group: Option<&Group>, report: Option<&GroupLagReport>) -> Option<Table> {
    let (group_type, state) = match (group, report) {
        (Some(group), _) => (group.group_type.name(), &group.state),
        (None, Some(report)) if !report.state.is_empty() => (report.group_type.as_str(), &report.state),
        (None, _) => return None,
    };
    let members = group.and_then(|group| group.members).map(|members| members as i64);
    let latest = report.and_then(|report| report.samples.last());
    let lags = group.filter(|group| !group.positions.is_empty()).map(|group| snapshot.lags(group));
    let lag = lags.and_then(|lags| total_lag(&lags)).or(latest.map(|sample| sample.records));
    let trend = report.filter(|_| latest.is_some()).map(|report| match report.trend {
        1.. => "grows",
        0 => "steady",
        _ => "shrinks",
    });
    let row = vec![
        Cell::text(group_type),
        Cell::text(state),
        known(members.or(report.map(|report| report.members.into())).unwrap_or(-1), Cell::number),
        known(report.map_or(-1, |report| report.idle_members.into()), Cell::number),
        known(lag.unwrap_or(-1), Cell::number),
        known(latest.map_or(-1, |sample| sample.lag_ms), Cell::span),
        trend.map_or_else(Cell::unknown, Cell::text),
        known(report.map_or(-1, |report| report.missed_records), Cell::number),
        snapshot.observed_groups.isolation().map_or_else(Cell::unknown, Cell::text),
        snapshot.quota_of(id).map_or_else(Cell::unknown, Cell::text),
    ];
    Some(Table {
        name: "group",
        title: "The group".to_owned(),
        columns: &[
            ("type", "TYPE"),
            ("state", "STATE"),
            ("members", "MEMBERS"),
            ("idle_members", "IDLE"),
            ("lag", "LAG"),
            ("lag_ms", "BEHIND"),
            ("trend", "TREND"),
            ("missed_records", "MISSED"),
            ("isolation_level", "ISOLATION"),
            ("quota", "LIMITED BY"),
        ],
        rows: vec![row],
    })
}

fn members(snapshot: &ClusterSnapshot, group: Option<&Group>) -> Table {
    let members = snapshot.observations.values().flat_map(|observed| &observed.group_members);
    let list = |names: Vec<String>| match names.is_empty() {
        true => Cell::new("-", names),
        false => Cell::new(names.join(","), names),
    };
    let row = |member: &GroupMember| {
        let regex = member.subscribed_regex.iter().map(|regex| format!("/{regex}/"));
        let assigned = member
            .assigned_topics
            .iter()
            .map(|it| format!("{}({})", it.topic, it.partition_count));
        let counts = member.assigned_topics.iter().map(|it| (it.topic.clone(), it.partition_count));
        vec![
            Cell::text(&member.client_id),
            Cell::text(&member.host),
            member.instance_id.as_ref().map_or_else(Cell::unknown, Cell::text),
            list(member.assignors.clone()),
            list(member.subscribed_topics.iter().cloned().chain(regex).collect()),
            Cell::new(list(assigned.collect()).text, Value::from_iter(counts)),
        ]
    };
    let rows = Vec::from_iter(members.map(row));
    Table {
        name: "members",
        title: match group.and_then(|group| group.members).filter(|all| *all > rows.len()) {
            Some(all) => format!("{} of {all} members", rows.len()),
            None => "The members".to_owned(),
        },
        columns: &[
            ("client_id", "CLIENT"),
            ("host", "HOST"),
            ("instance_id", "INSTANCE"),
            ("assignors", "ASSIGNORS"),
            ("subscription", "SUBSCRIPTION"),
            ("assigned_partitions", "ASSIGNED PARTITIONS"),
        ],
        rows,
    }
}

fn partitions(partitions: &[PartitionLag]) -> Table {
    let optional = |text: &Option<String>| text.as_ref().map_or_else(Cell::unknown, Cell::text);
    let row = |lag: &PartitionLag| {
        vec![
            Cell::text(&lag.topic),
            Cell::number(lag.partition.into()),
            known(lag.offset, Cell::number),
            known(lag.records, Cell::number),
            known(lag.lag_ms, Cell::span),
            known(lag.expires_in_ms, Cell::span),
            optional(&lag.client_id),
            optional(&lag.host),
        ]
    };
    Table {
        name: "partitions",
        title: "The partitions that are furthest behind".to_owned(),
        columns: &[
            ("topic", "TOPIC"),
            ("partition", "PARTITION"),
            ("offset", "OFFSET"),
            ("lag", "LAG"),
            ("lag_ms", "BEHIND"),
            ("retention_left_ms", "RETENTION-LEFT"),
            ("client_id", "CLIENT"),
            ("host", "HOST"),
        ],
        rows: partitions.iter().map(row).collect(),
    }
}

/// The table of the topics in which the group has offsets for only some partitions.
fn uncommitted(snapshot: &ClusterSnapshot, group: &Group) -> Table {
    let mut names = BTreeSet::from_iter(group.positions.keys().map(|tp| &*tp.topic));
    names.retain(|name| !snapshot.observed_groups.has_left(&group.id, name));
    let mut lags = snapshot.lags(group);
    lags.retain(|it| it.committed.is_none());
    let row = |name: &str| {
        let topic = snapshot.metadata.topics.get(name)?;
        let has_offset = |index: i32| {
            let position = group.positions.get(&TopicPartition::new(topic.name.clone(), index));
            position.is_some_and(|position| position.offset >= 0)
        };
        let without = topic.partitions.iter().filter(|partition| !has_offset(partition.index)).count();
        (without > 0).then(|| {
            let of_topic = lags.iter().filter(|it| *it.partition.topic == *name);
            vec![
                Cell::text(name),
                Cell::number(topic.partitions.len() as i64),
                Cell::number(without as i64),
                known(
                    of_topic.filter_map(|it| it.records).reduce(i64::saturating_add).unwrap_or(-1),
                    Cell::number,
                ),
            ]
        })
    };
    Table {
        name: "uncommitted",
        title: "Topics with partitions in which the group has never committed".to_owned(),
        columns: &[
            ("topic", "TOPIC"),
            ("partitions", "PARTITIONS"),
            ("without_offset", "WITHOUT OFFSET"),
            ("lag", "THEIR LAG"),
        ],
        rows: names.into_iter().filter_map(row).take(EXPLAIN_NAMED_MAX).collect(),
    }
}

fn left_topics(snapshot: &ClusterSnapshot, group: &Group) -> Table {
    let names = BTreeSet::from_iter(group.positions.keys().map(|tp| &*tp.topic));
    let left = names.into_iter().filter(|name| snapshot.observed_groups.has_left(&group.id, name));
    let row = |name: &str| {
        let positions = group.positions.iter().filter(|(tp, _)| *tp.topic == *name);
        let lags = positions.filter_map(|(tp, position)| Some(position.lag(*snapshot.ends.get(tp)?)));
        vec![
            Cell::text(name),
            known(lags.reduce(i64::saturating_add).unwrap_or(-1), Cell::number),
        ]
    };
    Table {
        name: "left_topics",
        title: "Topics with offsets to which no member subscribes; LAG leaves them out".to_owned(),
        columns: &[("topic", "TOPIC"), ("unread", "UNREAD")],
        rows: left.take(EXPLAIN_NAMED_MAX).map(row).collect(),
    }
}

/// The table of lag peaks: the worst sample of each of a few equal periods, so that a past incident shows, and then the latest sample.
/// `None` if the group has never been behind.
fn history(samples: &[LagSample]) -> Option<Table> {
    let (latest, earlier) = samples.split_last()?;
    let start_ms = earlier.first()?.time_ms;
    let period_ms = (latest.time_ms - start_ms) / (LAG_HISTORY_ROWS_MAX as i64 - 1) + 1;
    let period = |sample: &LagSample| (sample.time_ms - start_ms) / period_ms;
    let periods = earlier.chunk_by(|a, b| period(a) == period(b));
    let worst = periods.filter_map(|period| period.iter().max_by_key(|sample| (sample.lag_ms, sample.records)));
    let row = |sample: &LagSample| {
        let time = Cell::new(format_ms("HH:mm:ss", sample.time_ms), sample.time_ms);
        vec![time, Cell::number(sample.records), known(sample.lag_ms, Cell::span)]
    };
    samples.iter().any(|sample| sample.records > 0).then(|| Table {
        name: "lag_peaks",
        title: "The peaks of the lag (UTC)".to_owned(),
        columns: &[("time_ms", "TIME"), ("lag", "LAG"), ("lag_ms", "BEHIND")],
        rows: worst.chain([latest]).map(row).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::sample::snapshot;

    #[test]
    fn a_group_whose_listing_has_timed_out_is_summarized_from_the_report_of_its_coordinator() {
        let mut snapshot = snapshot(&[1], vec![]);
        assert!(tables(&snapshot, "g").iter().all(|table| table.name != "group"));
        snapshot.observations.entry(1).or_default().group_lags.push(GroupLagReport {
            is_coordinator: true,
            group_type: "classic".to_owned(),
            state: "Stable".to_owned(),
            members: 2,
            samples: vec![LagSample {
                records: 7,
                ..LagSample::default()
            }],
            ..GroupLagReport::default()
        });
        let summary = tables(&snapshot, "g").remove(0);
        let texts = Vec::from_iter(summary.rows[0].iter().take(5).map(|cell| cell.text.as_str()));
        assert_eq!((summary.name, texts), ("group", vec!["classic", "Stable", "2", "0", "7"]));
    }

    #[test]
    fn a_short_peak_in_a_long_history_has_its_row() {
        let sample = |second: i64| LagSample {
            time_ms: second * 1_000,
            records: if second == 1_234 { 900 } else { 0 },
            ..LagSample::default()
        };
        let samples = Vec::from_iter((0..3_600).map(sample));
        let rows = history(&samples).unwrap().rows;
        let lags = Vec::from_iter(rows.iter().map(|row| row[1].text.as_str()));
        assert_eq!(lags, ["0", "900", "0", "0", "0", "0"]);
        assert_eq!(history(&samples[..1_000]), None);
    }
}
