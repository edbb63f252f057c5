//! Copies the client history into a broker's observations, omitting entries that the caller is not authorized to describe.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use dohle_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};
use dohle_protocol::client_observations::{ClientProblem, ClientTraffic};
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest, Observations};
use dohle_protocol::{ApiKey, ErrorCode};

use super::errors::{ApiRole, ErrorClass};
use super::problems::{Episode, Problem};
use super::recent::signed;
use super::table::Row;
use super::{Cause, ClientHistory, ConnectionFailure, ProblemKey, ResourceNames, shortened};
use crate::limits::{CLIENT_PROBLEMS_REPORTED_MAX, CLIENT_TRAFFIC_REPORTED_MAX};

pub(crate) type Viewer<'a> = &'a dyn Fn(Operation, ResourceType, &str) -> bool;

struct Query<'a> {
    request: &'a ObservationRequest,
    may: Viewer<'a>,
    may_describe_cluster: bool,
    now_ms: i64,
    /// The wall clock minus the history's clock.
    clock_offset_ms: i64,
}

impl Query<'_> {
    fn wants_topic(&self, name: &str) -> bool {
        self.request.topic.as_ref().is_none_or(|wanted| wanted == name) && (self.may)(Operation::Describe, ResourceType::Topic, name)
    }

    fn wants_client<V>(&self, row: &Row<V>) -> bool {
        self.request.client_id.as_ref().is_none_or(|wanted| row.is_about(wanted))
    }

    fn sees(&self, resource_type: ResourceType, name: &str) -> bool {
        name.is_empty() || (self.may)(Operation::Describe, resource_type, name)
    }

    /// Whether the caller may see a problem. That needs Describe on its topic and group, or else on its transactional id or the cluster.
    fn is_visible(&self, names: &ResourceNames) -> bool {
        match (&*names.topic, &*names.group, &*names.transactional_id) {
            ("", "", "") => self.may_describe_cluster,
            ("", "", id) => self.sees(ResourceType::TransactionalId, id),
            (topic, group, _) => self.sees(ResourceType::Topic, topic) && self.sees(ResourceType::Group, group),
        }
    }

    /// Whether the caller may read the message of an error. It can quote a record or a setting, or name other resources.
    fn sees_message(&self, api: ApiKey, error: ErrorCode, names: &ResourceNames) -> bool {
        match ApiRole::of(api) {
            ApiRole::Write => error != ErrorCode::InvalidRecord || (self.may)(Operation::Read, ResourceType::Topic, &names.topic),
            ApiRole::Application if !names.group.is_empty() => (self.may)(Operation::Read, ResourceType::Group, &names.group),
            _ => (self.may)(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME),
        }
    }

    /// Whether a problem is about another topic or group than the requested one. One without any may still concern a client of the topic.
    fn is_of_other_resource(&self, names: &ResourceNames) -> bool {
        let is_unnamed = names.topic.is_empty() && names.group.is_empty() && names.listener.is_empty();
        let is_of_other_topic = |wanted: &String| **wanted != *names.topic && !is_unnamed;
        let is_of_other_group = |wanted: &String| shortened(wanted) != &*names.group;
        self.request.topic.as_ref().is_some_and(is_of_other_topic) || self.request.group.as_ref().is_some_and(is_of_other_group)
    }

    fn problem(&self, (cause, names): &ProblemKey, row: &Row<Problem>, episode: &Episode) -> ClientProblem {
        let mut names = names.clone();
        if !self.sees(ResourceType::TransactionalId, &names.transactional_id) {
            names.transactional_id = Box::default();
        }
        let optional = |name: &str| (!name.is_empty()).then(|| name.to_owned());
        let (api, detail) = match *cause {
            Cause::Error(api, error) if !self.sees_message(api, error, &names) => (api.name(), ""),
            Cause::Error(api, error) if episode.detail.is_empty() => (api.name(), error.message()),
            Cause::Error(api, _) => (api.name(), &*episode.detail),
            _ => ("", &*episode.detail),
        };
        ClientProblem {
            cause: cause.names().1.to_owned(),
            api: api.to_owned(),
            client: row.client.observed(row.has_many_ids, self.may_describe_cluster),
            topic: optional(&names.topic),
            group: optional(&names.group),
            instance_id: optional(&names.instance_id),
            transactional_id: optional(&names.transactional_id),
            listener: optional(&names.listener),
            broker: match cause {
                Cause::Loopback { broker, .. } => *broker,
                _ => -1,
            },
            message: cause.describe(&names, episode.amount, detail),
            count: match cause {
                Cause::Throttled(_) => 1,
                _ => signed(episode.amount),
            },
            first_ms: episode.first_ms + self.clock_offset_ms,
            last_ms: episode.last_ms.min(self.now_ms) + self.clock_offset_ms,
            ..ClientProblem::default()
        }
    }

    fn event(&self, cause: Cause, problem: &ClientProblem) -> Event {
        let client = &problem.client;
        let own_id = (!client.client_id.is_empty()).then(|| client.client_id.clone());
        Event {
            time_ms: problem.first_ms,
            last_ms: problem.last_ms,
            count: problem.count,
            kind: cause.names().0.to_owned(),
            message: format!("Client {client} {}", problem.message),
            group: problem.group.clone(),
            topic: problem.topic.clone(),
            // Prefer the client id from the query, so that the event matches it: either id may be a pattern that covers several clients.
            client_id: self.request.client_id.clone().or(own_id),
            host: Some(client.host.clone()),
            broker: problem.broker,
            ..Event::default()
        }
    }
}

impl ClientHistory {
    /// Adds the history to `observations`. `observations.now_ms` must be the wall-clock time that corresponds to the monotonic `now_ms`.
    pub(crate) fn report(&self, request: &ObservationRequest, may: Viewer<'_>, now_ms: i64, observations: &mut Observations) {
        let query = Query {
            request,
            may,
            may_describe_cluster: may(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME),
            now_ms,
            clock_offset_ms: observations.now_ms - now_ms,
        };
        self.report_problems(&query, observations);
        if request.group.is_none() {
            self.report_loads(&query, observations);
            if request.with_history {
                self.report_traffic(&query, observations);
            }
        }
    }

    fn report_problems(&self, query: &Query<'_>, observations: &mut Observations) {
        let explains_reconnects = |cause: Cause| match cause {
            Cause::ShortConnection | Cause::ShortProducer => true,
            Cause::Connection(failure) => failure == ConnectionFailure::SecurityProtocol,
            _ => false,
        };
        let rows = || {
            self.failures
                .rows()
                .chain(self.rates.rows())
                .filter(|(_, row)| !row.value.episodes.is_empty())
        };
        let reconnecting = rows().filter(|(key, _)| explains_reconnects(key.0));
        let reconnecting = BTreeSet::from_iter(reconnecting.map(|(_, row)| &row.client.program));
        let is_redundant = |cause: Cause, row: &Row<Problem>| match cause {
            // Omit unused connections and new producers if they are side effects of the client's already reported reconnects.
            Cause::EmptyConnection | Cause::NewProducer => reconnecting.contains(&row.client.program),
            Cause::Loopback { may_be_forwarded, .. } => may_be_forwarded && self.reached_from.contains(&row.client.program.host),
            _ => false,
        };
        let mut episodes = Vec::new();
        for (key @ (cause, names), row) in rows() {
            let is_quiet = is_quiet(*cause, row);
            // A quota names no group. The tool finds out whether it throttles a member of the requested one.
            let is_of_subject = matches!(cause, Cause::Throttled(_)) || !query.is_of_other_resource(names);
            let is_wanted = query.wants_client(row) && is_of_subject && (!is_quiet || query.request.client_id.is_some());
            if !is_wanted || is_redundant(*cause, row) || !query.is_visible(names) {
                continue;
            }
            for episode in row.value.episodes.iter().filter(|it| it.last_ms > query.now_ms - HISTORY_MS) {
                let finding = cause.finding(episode, query.now_ms).filter(|_| !is_quiet);
                if finding.is_some() || query.request.with_history {
                    episodes.push((finding, key, row, episode));
                }
            }
        }
        episodes.sort_by_key(|(finding, _, _, episode)| Reverse((finding.is_some(), episode.amount, episode.last_ms)));
        observations.has_dropped_events |= episodes.len() > CLIENT_PROBLEMS_REPORTED_MAX || self.failures.has_evicted(query.now_ms);
        for (finding, key, row, episode) in episodes.into_iter().take(CLIENT_PROBLEMS_REPORTED_MAX) {
            let problem = ClientProblem {
                kind: finding.unwrap_or_default().to_owned(),
                ..query.problem(key, row, episode)
            };
            if query.request.with_history {
                observations
                    .events
                    .extend((!is_quiet(key.0, row)).then(|| query.event(key.0, &problem)));
                observations
                    .client_errors
                    .extend((!problem.api.is_empty()).then(|| problem.clone()));
            }
            if finding.is_some() || problem.listener.is_some() {
                observations.client_problems.push(problem);
            }
        }
    }

    fn report_loads(&self, query: &Query<'_>, observations: &mut Observations) {
        let partitions = &self.partitions;
        let with_user = query.may_describe_cluster;
        observations.loads_complete_for_ms = query.now_ms - partitions.complete_since_ms;
        observations.topic_loads = partitions.present(|name| query.wants_topic(name), with_user, query.now_ms);
        if let Some(topic) = query.request.topic.as_ref().filter(|topic| query.wants_topic(topic)) {
            observations.past_topic_loads = partitions.past(topic, with_user);
        }
        for load in observations.topic_loads.iter_mut().chain(&mut observations.past_topic_loads) {
            load.time_ms += query.clock_offset_ms;
        }
    }

    fn report_traffic(&self, query: &Query<'_>, observations: &mut Observations) {
        let rows = self.traffic.rows();
        let rows = rows.filter(|((topic, _), row)| query.wants_client(row) && query.wants_topic(topic));
        let mut rows = Vec::from_iter(rows.map(|(key, row)| (key, row, row.value.rates(query.now_ms))));
        rows.sort_by_key(|(_, _, rates)| Reverse((rates.bytes_per_second, rates.peak_bytes_per_second)));
        rows.truncate(CLIENT_TRAFFIC_REPORTED_MAX);
        let traffic = rows.into_iter().map(|((topic, is_read), row, rates)| ClientTraffic {
            client: row.client.observed(row.has_many_ids, query.may_describe_cluster),
            topic: topic.to_string(),
            is_read: *is_read,
            idle_ms: query.now_ms - row.last_ms,
            ..rates
        });
        observations.client_traffic = traffic.collect();
    }
}

/// Whether an error is listed only in the explanation of its client, and is in no timeline or finding.
fn is_quiet(cause: Cause, row: &Row<Problem>) -> bool {
    match cause.error_class() {
        Some(ErrorClass::Expected | ErrorClass::Probe) => true,
        // During an outage, a script that polls `dohle status` would itself be reported.
        Some(ErrorClass::Retried) => row.client.is_dohle(),
        _ => false,
    }
}
