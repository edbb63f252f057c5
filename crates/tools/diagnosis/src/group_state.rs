//! A group's lag, isolation level and quota. `status`, `explain` and the console all take them from here, so that they agree.
//!
//! The lag is the number of offsets in the log that the group has yet to commit. The committed offsets do not show that alone, so the
//! coordinator reports the topics that the group has left, and the partitions that it reads without having committed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use dohle_client::TopicPartition;
use dohle_client::admin::any_groups::Position;
use dohle_client::admin::groups::MemberDescription;
use dohle_protocol::client_observations::{ClientProblem, problem};
use dohle_protocol::client_pattern::pattern_of;
use dohle_protocol::group_observations::isolation;
use dohle_protocol::observations::Observations;

/// An offset for each partition.
pub type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Debug, Default)]
struct Scope {
    left_topics: BTreeSet<String>,
    /// The offsets from which the partitions without a committed offset count.
    uncommitted: Offsets,
}

/// What the brokers have observed of groups. It is empty for Apache Kafka.
#[derive(Debug, Default)]
pub struct ObservedGroups {
    scopes: BTreeMap<String, Scope>,
    throttled: Vec<ClientProblem>,
    isolation: i8,
}

/// A partition that adds to a group's lag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionLag {
    pub partition: TopicPartition,
    pub committed: Option<i64>,
    /// `None` if the end of the log is unknown.
    pub records: Option<i64>,
}

/// The lag of a group; `None` if that of no partition is known.
pub fn total_lag(partitions: &[PartitionLag]) -> Option<i64> {
    partitions.iter().filter_map(|it| it.records).reduce(i64::saturating_add)
}

impl ObservedGroups {
    pub(crate) fn of(observations: &BTreeMap<i32, Observations>) -> ObservedGroups {
        let mut groups = ObservedGroups::default();
        for observed in observations.values() {
            for reported in &observed.lag_scopes {
                let starts = reported.uncommitted.iter();
                let scope = Scope {
                    left_topics: reported.left_topics.iter().cloned().collect(),
                    uncommitted: starts
                        .map(|it| (TopicPartition::new(it.topic.as_str(), it.partition), it.start_offset))
                        .collect(),
                };
                groups.scopes.insert(reported.group.clone(), scope);
            }
            groups
                .throttled
                .extend(observed.client_problems.iter().filter(|it| slows_consumer(it)).cloned());
            groups.isolation |= observed.group_lags.iter().fold(0, |levels, report| levels | report.isolation);
        }
        groups
    }

    /// The partitions that add to the group's lag, although it may have no offset for them.
    pub fn uncommitted(&self, group: &str) -> Vec<TopicPartition> {
        self.scopes
            .get(group)
            .map_or_else(Vec::new, |scope| scope.uncommitted.keys().cloned().collect())
    }

    /// Whether the group has offsets in the topic, but no member subscribes to it.
    pub fn has_left(&self, group: &str, topic: &str) -> bool {
        self.scopes.get(group).is_some_and(|scope| scope.left_topics.contains(topic))
    }

    /// The lag in each partition that the group reads. `starts` and `ends` are those of the logs.
    pub fn lags(&self, group: &str, positions: &BTreeMap<TopicPartition, Position>, starts: &Offsets, ends: &Offsets) -> Vec<PartitionLag> {
        let lag = |tp: &TopicPartition, position: Position, committed: Option<i64>| {
            let start = starts.get(tp).copied().unwrap_or(0);
            PartitionLag {
                partition: tp.clone(),
                committed,
                records: ends.get(tp).map(|end| position.lag(*end).min(end.saturating_sub(start)).max(0)),
            }
        };
        let read = positions
            .iter()
            .filter(|(tp, it)| it.offset >= 0 && !self.has_left(group, &tp.topic));
        let mut lags = Vec::from_iter(read.map(|(tp, position)| lag(tp, *position, Some(position.offset))));
        for (tp, &offset) in self.scopes.get(group).into_iter().flat_map(|scope| &scope.uncommitted) {
            if positions.get(tp).is_none_or(|it| it.offset < 0) {
                lags.push(lag(
                    tp,
                    Position {
                        offset,
                        reported_lag: None,
                    },
                    None,
                ));
            }
        }
        lags
    }

    /// The isolation level of the group that the brokers were asked about.
    pub fn isolation(&self) -> Option<&'static str> {
        isolation::name(self.isolation)
    }

    /// The name of a quota that throttles one of the members at present.
    pub fn quota(&self, members: &[MemberDescription]) -> Option<&str> {
        let throttled = self.throttled.iter().find(|it| throttles_member(it, members));
        throttled.map(|it| it.cause.as_str())
    }
}

fn slows_consumer(it: &ClientProblem) -> bool {
    it.kind == problem::THROTTLED && matches!(it.cause.as_str(), "consumer_byte_rate" | "request_percentage")
}

/// Whether the problem is that a quota delays the fetches of one of the members.
pub(crate) fn throttles_member(it: &ClientProblem, members: &[MemberDescription]) -> bool {
    let address = |host: &str| host.trim_start_matches('/').parse::<IpAddr>().ok();
    let client = &it.client;
    let is_client = |member: &MemberDescription| {
        let has_id = member.client_id == client.client_id || pattern_of(&member.client_id) == client.client_id;
        has_id && address(&member.host) == address(&client.host)
    };
    slows_consumer(it) && members.iter().any(is_client)
}

#[cfg(test)]
mod tests {
    use dohle_protocol::client_observations::ObservedClient;
    use dohle_protocol::group_observations::{LagScope, UncommittedPartition};

    use super::*;

    #[test]
    fn the_lag_has_uncommitted_partitions_but_no_left_topics_or_deleted_records() {
        let uncommitted = |partition| UncommittedPartition {
            topic: "t".to_owned(),
            partition,
            start_offset: 40,
            ..UncommittedPartition::default()
        };
        let scope = LagScope {
            group: "g".to_owned(),
            left_topics: vec!["old".to_owned()],
            // The group has committed in partition 0 since the coordinator's sample.
            uncommitted: vec![uncommitted(0), uncommitted(1)],
            ..LagScope::default()
        };
        let observed = Observations {
            lag_scopes: vec![scope],
            ..Observations::default()
        };
        let groups = ObservedGroups::of(&[(1, observed)].into());
        let [first, second, old] = [("t", 0), ("t", 1), ("old", 0)].map(|(topic, index)| TopicPartition::new(topic, index));
        let position = Position {
            offset: 10,
            reported_lag: None,
        };
        let positions = BTreeMap::from([(first.clone(), position), (old.clone(), position)]);
        let starts = Offsets::from([(first.clone(), 70)]);
        let ends = Offsets::from([first, second, old].map(|tp| (tp, 100)));
        let total = |group| total_lag(&groups.lags(group, &positions, &starts, &ends));
        assert_eq!((total("g"), total("other")), (Some(30 + 60), Some(30 + 90)));
        assert_eq!(total_lag(&groups.lags("g", &positions, &starts, &Offsets::new())), None);
    }

    #[test]
    fn only_a_read_quota_of_a_member_throttles_its_group() {
        let members = [MemberDescription {
            id: "m".to_owned(),
            instance_id: None,
            client_id: "app-7".to_owned(),
            host: "/0:0:0:0:0:0:0:1".to_owned(),
            assignment: Vec::new(),
        }];
        let throttles = |cause: &str, client_id: &str, host: &str| {
            let throttled = ClientProblem {
                kind: problem::THROTTLED.to_owned(),
                cause: cause.to_owned(),
                client: ObservedClient {
                    client_id: client_id.to_owned(),
                    host: host.to_owned(),
                    ..ObservedClient::default()
                },
                ..ClientProblem::default()
            };
            throttles_member(&throttled, &members)
        };
        assert!(throttles("consumer_byte_rate", "app-7", "::1") && throttles("request_percentage", "app-*", "::1"));
        assert!(!throttles("producer_byte_rate", "app-7", "::1"));
        assert!(!throttles("consumer_byte_rate", "app-8", "::1") && !throttles("consumer_byte_rate", "app-7", "::2"));
    }
}
