//! The activity and problems of a broker's clients in the last hour, in bounded memory. Pure: the time is an argument.
//!
//! Requests count their records in the [`Activity`] of their connection, which is added to the [`ClientHistory`] every few seconds.
//! Problems are rare, and are recorded at once. `cause.rs` decides which problems the command `dohle status` reports, and
//! `errors.rs` how each error response counts.

mod activity;
mod cause;
mod client;
mod errors;
#[cfg(test)]
mod every_error;
mod names;
mod partitions;
mod problems;
mod recent;
mod report;
mod table;
#[cfg(test)]
mod tests;
mod traffic;
mod window;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use dohle_protocol::ApiKey;
use dohle_protocol::response_errors::Resources;
use dohle_text::date_format::readable_ms;
use dohle_text::duration::span_text;
use uuid::Uuid;

pub(crate) use activity::Activity;
pub use activity::Transfer;
pub use cause::{Cause, ConnectionFailure};
pub(crate) use client::{Client, shortened};
pub use errors::ErrorCounts;
pub use names::ResourceNames;
use partitions::Partitions;
use problems::Problem;
pub(crate) use report::Viewer;
use table::Table;
use traffic::Traffic;
pub(crate) use window::WindowMeter;
pub use window::WindowUse;

use crate::limits;

type ProblemKey = (Cause, ResourceNames);

/// Finds the name of the topic with an id.
pub type TopicNames<'a> = &'a dyn Fn(Uuid) -> Option<Arc<str>>;

#[derive(Debug)]
pub(crate) struct ClientHistory {
    /// The traffic of each client, keyed by topic and direction (`true` for reads).
    traffic: Table<(Arc<str>, bool), Traffic>,
    partitions: Partitions,
    /// Problems for which every occurrence is reported.
    failures: Table<ProblemKey, Problem>,
    /// Problems that are reported only above a rate. Healthy clients have them too, so a separate table keeps them from evicting failures.
    rates: Table<ProblemKey, Problem>,
    /// Hosts that have reached this broker by its advertised address.
    reached_from: BTreeSet<IpAddr>,
}

impl ClientHistory {
    pub(crate) fn new(now_ms: i64) -> ClientHistory {
        ClientHistory {
            traffic: Table::new(limits::CLIENT_TRAFFIC_ROWS_MAX),
            partitions: Partitions::new(now_ms),
            failures: Table::new(limits::CLIENT_PROBLEM_ROWS_MAX),
            rates: Table::new(limits::CLIENT_PROBLEM_ROWS_MAX),
            reached_from: BTreeSet::new(),
        }
    }

    /// Moves a connection's counts since the last call into the history.
    pub(crate) fn collect(&mut self, activity: &mut Activity, now_ms: i64) {
        let (since_ms, counts) = activity.take_counts();
        let window = std::mem::take(&mut activity.window);
        let Some(client) = &activity.client else { return };
        for of_topic in counts.chunk_by(|one, next| one.topic_id == next.topic_id && one.is_read() == next.is_read()) {
            let first = &of_topic[0];
            let (bytes, records) = of_topic.iter().fold((0, 0), |sum, it| (sum.0 + it.bytes, sum.1 + it.records));
            let key = (Arc::clone(&first.topic), first.is_read());
            let traffic = self.traffic.entry(key, client, limits::CLIENT_TRAFFIC_IDS_MAX, now_ms);
            traffic.add(since_ms, bytes, records);
            if first.is_read() {
                traffic.isolation = activity.isolation;
                continue;
            }
            traffic.timestamp_age_ms = Some(first.timestamp_age_ms);
            if let Some(summary) = window.summary(of_topic) {
                traffic.window = Some((now_ms, summary));
            }
            self.partitions.add(of_topic, client, since_ms);
            // Retention deletes whole segments, so an old record among current ones is safe.
            if of_topic.iter().all(|count| count.are_all_expired) {
                let detail = || describe_timestamp(first.timestamp_age_ms, now_ms);
                self.note(client, (Cause::ExpiredRecords, Some(&first.topic)), records, now_ms, detail);
            }
        }
    }

    /// Records `amount` occurrences of a problem. `detail` is called only if its text is stored.
    pub(crate) fn note(
        &mut self,
        client: &Client,
        (cause, resource): (Cause, Option<&str>),
        amount: u64,
        now_ms: i64,
        detail: impl FnOnce() -> String,
    ) {
        let names = ResourceNames::single(cause.resource_type(), resource.unwrap_or_default());
        self.problem((cause, names), client, now_ms).note(cause, amount, now_ms, detail);
    }

    /// Records the errors of one response.
    pub(crate) fn note_errors(&mut self, client: &Client, api: ApiKey, errors: &ErrorCounts<'_>, topic_names: TopicNames<'_>, now_ms: i64) {
        for (error, count) in &errors.0 {
            let by_id = topic_names(error.resources.topic_id);
            let names = ResourceNames::new(Resources {
                topic: by_id.as_deref().unwrap_or(error.resources.topic),
                ..error.resources
            });
            let cause = Cause::Error(api, error.code);
            let detail = || error.message.to_owned();
            self.problem((cause, names), client, now_ms).note(cause, *count, now_ms, detail);
        }
    }

    fn problem(&mut self, key: ProblemKey, client: &Client, now_ms: i64) -> &mut Problem {
        let cause = key.0;
        let table = match cause.rate() {
            Some(_) => &mut self.rates,
            None => &mut self.failures,
        };
        table.entry(key, client, cause.ids_max(), now_ms)
    }

    pub(crate) fn on_reached(&mut self, host: IpAddr) {
        if self.reached_from.len() >= limits::REACHING_HOSTS_MAX && !self.reached_from.contains(&host) {
            self.reached_from.pop_first();
        }
        self.reached_from.insert(host);
    }

    /// Samples partition write loads and expires old entries, once a minute. Call it every few seconds, after collecting connection counts.
    pub(crate) fn tick(&mut self, now_ms: i64) {
        if self.partitions.sample_if_due(now_ms) {
            self.traffic.expire(now_ms);
            self.failures.expire(now_ms);
            self.rates.expire(now_ms);
        }
    }
}

fn describe_timestamp(age_ms: i64, now_ms: i64) -> String {
    // As seconds since 1970, these numbers are the years from 2001 to 2286.
    let hint = match now_ms - age_ms {
        1_000_000_000..10_000_000_000 => ", so it is probably in seconds instead of milliseconds",
        _ => "",
    };
    format!(
        "a timestamp was {}, which is {} ago{hint}",
        readable_ms(now_ms - age_ms),
        span_text(age_ms)
    )
}
