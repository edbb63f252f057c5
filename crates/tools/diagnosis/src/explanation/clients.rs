//! The tables of clients' traffic, errors and failed connections, and the timeline entries about hot partitions.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dohle_protocol::client_observations::{ClientProblem, ClientTraffic, NO_TIMESTAMP, ObservedClient, TopicLoad};
use dohle_protocol::group_observations::isolation;
use dohle_protocol::observations::{Event, Observations};
use dohle_text::duration::span_text;
use indicatif::HumanBytes;

use super::{Cell, Entry, Table};
use crate::Subject;
use crate::check::{client_problems, hot_partitions};
use crate::limits::{EXPLAIN_CLIENTS_MAX, EXPLAIN_NAMED_MAX};
use crate::snapshot::ClusterSnapshot;

const MINUTE_MS: i64 = 60_000;
const CURRENT_TIMESTAMP_MS: i64 = 5_000;

/// The tables about clients. The brokers have already left out other topics, groups and clients than the subject.
pub(super) fn tables(snapshot: &ClusterSnapshot, subject: Option<&Subject>) -> Vec<Table> {
    let is_shown = |observer: i32| !matches!(subject, Some(Subject::Broker(id)) if *id != observer);
    let sums = traffic_sums(snapshot, &is_shown);
    let mut tables = match subject {
        Some(Subject::Group(_)) => Vec::new(),
        Some(Subject::Topic(name)) => vec![
            traffic(&sums, EXPLAIN_CLIENTS_MAX),
            busiest_partitions(snapshot, name),
            timestamps(&sums),
        ],
        Some(Subject::Client(_)) => vec![traffic(&sums, EXPLAIN_CLIENTS_MAX), timestamps(&sums)],
        Some(Subject::Broker(_)) | None => vec![traffic(&sums, EXPLAIN_NAMED_MAX), failed_connections(snapshot, &is_shown)],
    };
    tables.push(client_errors(&snapshot.observations, subject));
    tables.push(earlier_events(snapshot));
    tables
}

/// The table of the error responses of the last hour, from the observations of each broker by its id.
pub fn client_errors(observations: &BTreeMap<i32, Observations>, subject: Option<&Subject>) -> Table {
    let is_shown = |observer: i32, error: &ClientProblem| match subject {
        Some(Subject::Broker(id)) => observer == *id,
        Some(Subject::Topic(name)) => error.topic.as_ref() == Some(name),
        Some(Subject::Group(_) | Subject::Client(_)) | None => true,
    };
    let errors = client_problems::merge(observations, |observed| &observed.client_errors, is_shown);
    let rows_max = match subject {
        Some(Subject::Broker(_)) | None => EXPLAIN_NAMED_MAX,
        Some(_) => EXPLAIN_CLIENTS_MAX,
    };
    let row = |merged: &client_problems::Merged<'_>| {
        let it = merged.problem;
        let names = [&it.topic, &it.group, &it.transactional_id].map(|name| text_if_any(name.as_deref().unwrap_or_default()));
        let error = [Cell::text(&it.api), Cell::text(&it.cause)];
        let frequency = [Cell::number(merged.count), seconds(merged.last_ago_ms)];
        identity(&it.client)
            .into_iter()
            .chain(error)
            .chain(names)
            .chain(frequency)
            .collect()
    };
    Table {
        name: "errors",
        title: title("Errors in the last hour", rows_max, errors.len()),
        columns: &[
            ("client_id", "CLIENT"),
            ("host", "HOST"),
            ("api", "REQUEST"),
            ("error", "ERROR"),
            ("topic", "TOPIC"),
            ("group", "GROUP"),
            ("transactional_id", "TRANSACTIONAL ID"),
            ("count", "COUNT"),
            ("last_ago_ms", "SINCE LAST"),
        ],
        rows: errors.iter().take(rows_max).map(row).collect(),
    }
}

/// The table of what the brokers did to the subject on their own before the timeline begins, the latest first.
fn earlier_events(snapshot: &ClusterSnapshot) -> Table {
    let mut events = Vec::new();
    for observed in snapshot.observations.values() {
        events.extend(
            observed
                .earlier_events
                .iter()
                .map(|it| (observed.now_ms.saturating_sub(it.last_ms), it)),
        );
    }
    events.sort_by_key(|(ago_ms, _)| *ago_ms);
    let row = |(ago_ms, event): &(i64, &Event)| vec![Cell::span(*ago_ms), Cell::text(&event.kind), Cell::text(&event.message)];
    Table {
        name: "earlier_events",
        title: title("Before the last hour", EXPLAIN_NAMED_MAX, events.len()),
        columns: &[("ago_ms", "AGO"), ("kind", "KIND"), ("message", "EVENT")],
        rows: events.iter().take(EXPLAIN_NAMED_MAX).map(row).collect(),
    }
}

/// The cell for the age that a producer's timestamps have on arrival. Batching and retries explain a few seconds.
fn timestamp_age(age_ms: i64) -> Cell {
    match age_ms {
        NO_TIMESTAMP => Cell::unknown(),
        _ if age_ms < -CURRENT_TIMESTAMP_MS => Cell::new(format!("{} ahead", span_text(-age_ms)), age_ms),
        _ if age_ms > CURRENT_TIMESTAMP_MS => Cell::new(format!("{} old", span_text(age_ms)), age_ms),
        _ => Cell::new("current", age_ms),
    }
}

fn text_if_any(text: &str) -> Cell {
    if text.is_empty() { Cell::unknown() } else { Cell::text(text) }
}

fn rate(bytes_per_second: i64) -> Cell {
    Cell::new(format!("{}/s", HumanBytes(bytes_per_second.unsigned_abs())), bytes_per_second)
}

fn percent(percent: i64) -> Cell {
    Cell::new(format!("{percent}%"), percent)
}

fn seconds(ms: i64) -> Cell {
    match ms {
        ..1000 => Cell::new("0s", 0),
        _ => Cell::span(ms / 1000 * 1000),
    }
}

fn identity(client: &ObservedClient) -> [Cell; 2] {
    [text_if_any(&client.client_id), Cell::text(&client.host)]
}

fn title(title: &str, shown: usize, all: usize) -> String {
    match all > shown {
        true => format!("{title} (the first {shown} of at least {all})"),
        false => title.to_owned(),
    }
}

/// Each client's reads and writes of each topic, over all brokers, the busiest first.
fn traffic_sums(snapshot: &ClusterSnapshot, is_shown: &dyn Fn(i32) -> bool) -> Vec<ClientTraffic> {
    let mut sums: BTreeMap<_, ClientTraffic> = BTreeMap::new();
    let observations = snapshot.observations.iter().filter(|(id, _)| is_shown(**id));
    for it in observations.flat_map(|(_, observed)| &observed.client_traffic) {
        let client = &it.client;
        let key = (&client.client_id, &client.host, &client.user, &client.software, &client.version);
        let add = |sum: &mut ClientTraffic| {
            sum.bytes_per_second = sum.bytes_per_second.saturating_add(it.bytes_per_second);
            sum.records_per_second = sum.records_per_second.saturating_add(it.records_per_second);
            sum.peak_bytes_per_second = sum.peak_bytes_per_second.saturating_add(it.peak_bytes_per_second);
            if it.idle_ms < sum.idle_ms {
                sum.timestamp_age_ms = it.timestamp_age_ms;
            }
            sum.isolation |= it.isolation;
            sum.idle_ms = sum.idle_ms.min(it.idle_ms);
        };
        sums.entry((key, &it.topic, it.is_read))
            .and_modify(add)
            .or_insert_with(|| it.clone());
    }
    let mut sums = Vec::from_iter(sums.into_values());
    sums.sort_by_key(|sum| Reverse((sum.bytes_per_second, sum.peak_bytes_per_second)));
    sums
}

fn timestamps(sums: &[ClientTraffic]) -> Table {
    let producers = Vec::from_iter(sums.iter().filter(|it| !it.is_read));
    let row = |it: &&ClientTraffic| {
        let rest = [Cell::text(&it.topic), timestamp_age(it.timestamp_age_ms)];
        identity(&it.client).into_iter().chain(rest).collect()
    };
    Table {
        name: "timestamps",
        title: title("The timestamps that producers send", EXPLAIN_CLIENTS_MAX, producers.len()),
        columns: &[
            ("client_id", "CLIENT"),
            ("host", "HOST"),
            ("topic", "TOPIC"),
            ("timestamp_age_ms", "TIMESTAMPS"),
        ],
        rows: producers.iter().take(EXPLAIN_CLIENTS_MAX).map(row).collect(),
    }
}

fn traffic(sums: &[ClientTraffic], rows_max: usize) -> Table {
    let row = |it: &ClientTraffic| {
        let rest = [
            text_if_any(it.client.user.as_deref().unwrap_or_default()),
            text_if_any(&it.client.software),
            text_if_any(&it.client.version),
            Cell::text(if it.is_read { "reads" } else { "writes" }),
            Cell::text(&it.topic),
            rate(it.bytes_per_second),
            Cell::number(it.records_per_second),
            rate(it.peak_bytes_per_second),
            seconds(it.idle_ms),
            text_if_any(isolation::name(it.isolation).unwrap_or_default()),
        ];
        identity(&it.client).into_iter().chain(rest).collect()
    };
    Table {
        name: "clients",
        title: title("Clients, the busiest first, with rates rounded up", rows_max, sums.len()),
        columns: &[
            ("client_id", "CLIENT"),
            ("host", "HOST"),
            ("user", "USER"),
            ("software", "SOFTWARE"),
            ("version", "VERSION"),
            ("action", "ACTION"),
            ("topic", "TOPIC"),
            ("bytes_per_second", "RATE"),
            ("records_per_second", "RECORDS/S"),
            ("peak_bytes_per_second", "PEAK"),
            ("idle_ms", "IDLE"),
            ("isolation_level", "ISOLATION"),
        ],
        rows: sums.iter().take(rows_max).map(row).collect(),
    }
}

fn busiest_partitions(snapshot: &ClusterSnapshot, topic: &str) -> Table {
    let loads = hot_partitions::by_topic(snapshot).remove(topic).unwrap_or_default();
    let row = |share: &hot_partitions::Share<'_>| {
        let mut row = vec![
            Cell::number(share.load.partition.into()),
            rate(share.bytes_per_second()),
            percent(share.percent()),
        ];
        match share.has_main_writer() {
            true => row.extend(
                identity(&share.load.writer)
                    .into_iter()
                    .chain([percent(share.load.writer_percent.into())]),
            ),
            false => row.extend([Cell::unknown(), Cell::unknown(), Cell::unknown()]),
        }
        row
    };
    Table {
        name: "busiest_partitions",
        title: "Partitions with the most writes in the last minute".to_owned(),
        columns: &[
            ("partition", "PARTITION"),
            ("bytes_per_second", "RATE"),
            ("percent", "OF TOPIC"),
            ("client_id", "MAIN WRITER"),
            ("host", "HOST"),
            ("writer_percent", "ITS SHARE"),
        ],
        // A broker reports only its three busiest partitions, so a fourth row could be the wrong one.
        rows: hot_partitions::shares(&loads).iter().take(3).map(row).collect(),
    }
}

fn failed_connections(snapshot: &ClusterSnapshot, is_shown: &dyn Fn(i32) -> bool) -> Table {
    let failures = client_problems::merged(snapshot, |observer, it| it.listener.is_some() && is_shown(observer));
    let row = |merged: &client_problems::Merged<'_>| {
        let it = merged.problem;
        let rest = [
            text_if_any(it.listener.as_deref().unwrap_or_default()),
            Cell::text(&it.cause),
            Cell::number(merged.count),
            seconds(merged.last_ago_ms),
        ];
        identity(&it.client).into_iter().chain(rest).collect()
    };
    Table {
        name: "failed_connections",
        title: title("Failed connections in the last hour", EXPLAIN_NAMED_MAX, failures.len()),
        columns: &[
            ("client_id", "CLIENT"),
            ("host", "HOST"),
            ("listener", "LISTENER"),
            ("cause", "CAUSE"),
            ("count", "COUNT"),
            ("last_ago_ms", "SINCE LAST"),
        ],
        rows: failures.iter().take(EXPLAIN_NAMED_MAX).map(row).collect(),
    }
}

/// An entry for each run of minutes in which a partition of the explained topic was hot. The entry describes the busiest minute.
pub(super) fn entries(snapshot: &ClusterSnapshot, subject: Option<&Subject>) -> Vec<Entry> {
    let Some(Subject::Topic(topic)) = subject else { return Vec::new() };
    let mut minutes: BTreeMap<i64, Vec<(i32, &TopicLoad)>> = BTreeMap::new();
    for (&observer, observed) in &snapshot.observations {
        for load in &observed.past_topic_loads {
            let minute = load.time_ms.saturating_add(MINUTE_MS / 2) / MINUTE_MS;
            minutes.entry(minute).or_default().push((observer, load));
        }
    }
    let hot = minutes.iter().filter_map(|(&minute, loads)| {
        let &(observer, reported) = loads.iter().max_by_key(|(_, load)| load.partitions.first().map(|it| it.bytes))?;
        let share = hot_partitions::shares(&Vec::from_iter(loads.iter().map(|(_, load)| *load)))
            .into_iter()
            .next()?;
        let since_ms = reported.time_ms.saturating_sub(share.load.span_ms);
        let since_ago_ms = snapshot.observations[&observer].now_ms.saturating_sub(since_ms);
        share
            .is_hot(snapshot, topic, since_ago_ms)
            .then_some((minute, observer, since_ms, share))
    });
    let hot = Vec::from_iter(hot);
    let runs = hot.chunk_by(|one, next| one.0 + 1 == next.0 && one.3.load.partition == next.3.load.partition);
    let entries = runs.filter_map(|run| {
        let (_, observer, _, share) = run.iter().max_by_key(|(.., share)| share.bytes_per_second())?;
        let active_ms = run.iter().fold(0_i64, |sum, (.., share)| sum.saturating_add(share.load.active_ms));
        let writer = share.has_main_writer().then_some(&share.load.writer);
        let event = Event {
            time_ms: run[0].2,
            last_ms: run[run.len() - 1].0.saturating_mul(MINUTE_MS),
            kind: "hot_partition".to_owned(),
            message: format!(
                "For about {}, partition {topic}-{} {}",
                span_text(active_ms),
                share.load.partition,
                share.describe()
            ),
            topic: Some(topic.clone()),
            client_id: writer.map(|writer| writer.client_id.clone()),
            host: writer.map(|writer| writer.host.clone()),
            ..Event::default()
        };
        Some(Entry {
            observer: *observer,
            event,
        })
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use dohle_protocol::client_observations::PartitionLoad;

    use super::*;
    use crate::check::sample::{partition, snapshot};

    /// The observations of the leader of `partition`, with the MiB written to it in minutes 1, 2 and so on.
    fn observed(partition: i32, mebibytes: &[i64]) -> Observations {
        let load = |(minute, mebibytes): (i64, &i64)| TopicLoad {
            topic: "t".to_owned(),
            time_ms: minute * MINUTE_MS + i64::from(partition) * 40 - 20,
            bytes: mebibytes << 20,
            partitions: vec![PartitionLoad {
                partition,
                bytes: mebibytes << 20,
                span_ms: MINUTE_MS,
                active_ms: MINUTE_MS,
                ..PartitionLoad::default()
            }],
            ..TopicLoad::default()
        };
        Observations {
            now_ms: 30 * MINUTE_MS,
            past_topic_loads: (1..).zip(mebibytes).map(load).collect(),
            loads_complete_for_ms: 60 * MINUTE_MS,
            ..Observations::default()
        }
    }

    #[test]
    fn the_minutes_in_which_a_partition_was_hot_are_one_entry() {
        let mut snapshot = snapshot(&[1, 2], vec![partition(0, 1, &[1], &[1]), partition(1, 2, &[2], &[2])]);
        snapshot.observations = [(1, observed(0, &[9, 9, 15, 9])), (2, observed(1, &[9, 50, 60, 9]))].into();
        let entries = entries(&snapshot, Some(&Subject::Topic("t".to_owned())));
        let expected = "For about 2min, partition t-1 got 80% of its topic's writes, 1.00 MiB/s; no single client sent much of that";
        let reported = Vec::from_iter(entries.iter().map(|it| (it.observer, it.event.last_ms, it.text())));
        assert_eq!(reported, [(2, 3 * MINUTE_MS, expected.to_owned())]);
    }
}
