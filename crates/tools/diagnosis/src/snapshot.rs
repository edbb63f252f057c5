//! The responses collected from the cluster, as plain values, and what they prove about nodes and the controller.
//!
//! A timeout proves nothing. A node is down, or the controller is lost, only if a connection is refused or the cluster itself reports it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client::admin::any_groups::{GroupType, Position};
use dohle_client::admin::groups::MemberDescription;
use dohle_client::admin::log_dirs::LogDirDescription;
use dohle_client::admin::quorum::QuorumDescription;
use dohle_client::admin::transactions::TransactionDescription;
use dohle_client::cluster_metadata::{Broker, Partition};
use dohle_client::{ClientError, ClusterMetadata, TopicPartition};
use dohle_protocol::cluster_observations::{DirectoryReport, PartitionAborts};
use dohle_protocol::messages::balancer::BalancerResponse;
use dohle_protocol::messages::mirror::MirrorStatus;
use dohle_protocol::node_report::NodeReport;
use dohle_protocol::observations::Observations;
use dohle_protocol::placement::partition_of;

use crate::group_state::{ObservedGroups, PartitionLag};
use crate::limits::{PENDING_OFFSETS_MS, STATUS_VOTER_SILENCE};
use crate::report::Missing;

const SILENCE_MS: i64 = STATUS_VOTER_SILENCE.as_millis() as i64;

pub(crate) struct ClusterSnapshot {
    pub(crate) metadata: Arc<ClusterMetadata>,
    pub(crate) bootstrap_servers: Vec<String>,
    /// The brokers that are registered, but not in service.
    pub(crate) fenced: Vec<Broker>,
    /// The fenced brokers that respond.
    pub(crate) fenced_but_running: BTreeSet<i32>,
    /// The brokers in the metadata that have responded to nothing.
    pub(crate) silent: BTreeMap<i32, Silence>,
    pub(crate) quorum: Option<QuorumDescription>,
    pub(crate) log_dirs: BTreeMap<i32, Vec<LogDirDescription>>,
    /// The node reports, which Apache Kafka does not send.
    pub(crate) reports: BTreeMap<i32, NodeReport>,
    /// The brokers' observations, which Apache Kafka does not send.
    pub(crate) observations: BTreeMap<i32, Observations>,
    /// The finalized level of `dohle.metadata`.
    pub(crate) metadata_level: Option<i16>,
    /// `min.insync.replicas` by topic.
    pub(crate) min_in_sync: BTreeMap<String, usize>,
    /// The settings that advice is checked against, for the topics that it may be about.
    pub(crate) topic_settings: BTreeMap<String, BTreeMap<&'static str, String>>,
    /// The topics in `topic_settings` that `policy.topic.protected` covers.
    pub(crate) protected_topics: Vec<String>,
    /// For partitions without a leader: the ELR and the last known ELR, which their election may wait for.
    pub(crate) eligible: BTreeMap<TopicPartition, Vec<i32>>,
    /// The replicas that reassignments are adding.
    pub(crate) adding: BTreeMap<TopicPartition, Vec<i32>>,
    pub(crate) balancer: Option<BalancerResponse>,
    pub(crate) groups: Vec<Group>,
    /// The members of the groups that could be described.
    pub(crate) members: BTreeMap<String, Vec<MemberDescription>>,
    pub(crate) observed_groups: ObservedGroups,
    pub(crate) mirrors: Vec<MirrorStatus>,
    /// The end offset of each partition that a group has committed for, or reads.
    pub(crate) ends: BTreeMap<TopicPartition, i64>,
    /// The log start offsets of those partitions.
    pub(crate) starts: BTreeMap<TopicPartition, i64>,
    /// The aborted transactions in the explained topic, or in those of the explained group.
    pub(crate) aborts: Vec<PartitionAborts>,
    /// The time within which the brokers in the metadata have made their observations.
    pub(crate) observed_within_ms: i64,
    pub(crate) transactions: Vec<(String, TransactionDescription)>,
    pub(crate) missing: MissingParts,
    /// The time of the collection in milliseconds since 1970, on the clock of this machine.
    pub(crate) now_ms: i64,
}

impl ClusterSnapshot {
    /// A snapshot with nothing but the metadata.
    pub(crate) fn new(metadata: Arc<ClusterMetadata>, now_ms: i64) -> ClusterSnapshot {
        ClusterSnapshot {
            metadata,
            bootstrap_servers: Vec::new(),
            fenced: Vec::new(),
            fenced_but_running: BTreeSet::new(),
            silent: BTreeMap::new(),
            quorum: None,
            log_dirs: BTreeMap::new(),
            reports: BTreeMap::new(),
            observations: BTreeMap::new(),
            metadata_level: None,
            min_in_sync: BTreeMap::new(),
            topic_settings: BTreeMap::new(),
            protected_topics: Vec::new(),
            eligible: BTreeMap::new(),
            adding: BTreeMap::new(),
            balancer: None,
            groups: Vec::new(),
            members: BTreeMap::new(),
            observed_groups: ObservedGroups::default(),
            mirrors: Vec::new(),
            ends: BTreeMap::new(),
            starts: BTreeMap::new(),
            aborts: Vec::new(),
            observed_within_ms: 0,
            transactions: Vec::new(),
            missing: MissingParts::default(),
            now_ms,
        }
    }

    /// Every partition, with the name of its topic.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&str, &Partition)> {
        let topics = self.metadata.topics.values();
        topics.flat_map(|topic| topic.partitions.iter().map(|partition| (&*topic.name, partition)))
    }

    pub(crate) fn hosts_of(&self, topic: &str) -> BTreeSet<i32> {
        let partitions = self.metadata.topics.get(topic).into_iter().flat_map(|topic| &topic.partitions);
        partitions.flat_map(|partition| &partition.replicas).copied().collect()
    }

    pub(crate) fn setting(&self, topic: &str, name: &str) -> Option<&str> {
        self.topic_settings.get(topic)?.get(name).map(String::as_str)
    }

    pub(crate) fn directory_report(&self, id: i32, path: &str) -> Option<&DirectoryReport> {
        self.observations.get(&id)?.directories.iter().find(|report| report.path == path)
    }

    /// Whether there is evidence that no controller is active, so that leaders and ISRs are frozen.
    pub(crate) fn lacks_controller(&self) -> bool {
        match &self.quorum {
            Some(quorum) if is_from_leader(quorum) => !quorum.has_majority(STATUS_VOTER_SILENCE),
            Some(quorum) if quorum.leader_id < 0 || self.refuses_connections(quorum.leader_id) => true,
            _ => self.controller_silence_ms().is_some_and(|ms| ms > SILENCE_MS),
        }
    }

    /// The time since any responding broker was in contact with an active controller.
    pub(crate) fn controller_silence_ms(&self) -> Option<i64> {
        let times = self.observations.values().map(|observed| observed.controller_silence_ms);
        times.filter(|ms| *ms >= 0).min()
    }

    fn refuses_connections(&self, id: i32) -> bool {
        self.silent.get(&id).is_some_and(|silence| !silence.is_timeout)
    }

    /// Whether the active controller has recently been in contact with the node. `None` if the controller has not responded.
    pub(crate) fn reaches_controller(&self, id: i32) -> Option<bool> {
        let quorum = self.quorum.as_ref()?;
        let last_fetch_ms = |id: i32| {
            let members = quorum.voters.iter().chain(&quorum.observers).filter(|it| it.replica_id == id);
            members.map(|it| it.last_fetch_timestamp).max().filter(|ms| *ms >= 0)
        };
        let now_ms = last_fetch_ms(quorum.leader_id)?;
        Some(last_fetch_ms(id).is_some_and(|ms| now_ms - ms <= SILENCE_MS))
    }

    /// Whether the node is a broker that does not respond, and more than a timeout shows that.
    pub(crate) fn is_down(&self, id: i32) -> bool {
        if self.fenced.iter().any(|broker| broker.id == id) {
            return !self.fenced_but_running.contains(&id);
        }
        let is_confirmed = |silence: &Silence| !silence.is_timeout || self.reaches_controller(id) == Some(false) || self.lacks_controller();
        self.silent.get(&id).is_some_and(is_confirmed)
    }

    /// Whether the node has responded, as a broker or through one.
    pub(crate) fn is_running(&self, id: i32) -> bool {
        let is_serving = self.metadata.brokers.contains_key(&id) && !self.silent.contains_key(&id);
        is_serving || self.fenced_but_running.contains(&id) || self.reports.contains_key(&id)
    }

    /// Whether the broker has listed its logs, and the partition's log is not among them.
    pub(crate) fn lacks_log(&self, id: i32, partition: &TopicPartition) -> bool {
        let has_log = |dir: &LogDirDescription| dir.replicas.iter().any(|replica| replica.partition == *partition);
        self.metadata.brokers.contains_key(&id)
            && self
                .log_dirs
                .get(&id)
                .is_some_and(|dirs| !dirs.is_empty() && !dirs.iter().any(has_log))
    }

    /// Whether the balancer has named the broker as slow.
    pub(crate) fn is_named_slow(&self, id: i32) -> bool {
        self.balancer
            .iter()
            .flat_map(|state| &state.slow_brokers)
            .any(|broker| broker.id == id)
    }

    /// The slow broker that is kept out of leadership and the ISRs on purpose.
    pub(crate) fn demoted(&self) -> Option<i32> {
        let mut slow = self.balancer.iter().flat_map(|state| &state.slow_brokers);
        slow.find(|broker| broker.is_demoted).map(|broker| broker.id)
    }

    pub(crate) fn lags(&self, group: &Group) -> Vec<PartitionLag> {
        self.observed_groups.lags(&group.id, &group.positions, &self.starts, &self.ends)
    }

    /// The name of a quota that throttles a member of the group.
    pub(crate) fn quota_of(&self, group: &str) -> Option<&str> {
        self.observed_groups.quota(self.members.get(group)?)
    }

    /// Whether a consumer of the group keeps being refused its offsets, because an open transaction has committed some.
    pub(crate) fn has_pending_offsets(&self, group: &str) -> bool {
        self.observations.values().any(|observed| {
            let mut errors = observed.client_problems.iter().filter(|it| it.group.as_deref() == Some(group));
            errors.any(|it| it.cause == "UNSTABLE_OFFSET_COMMIT" && observed.now_ms.saturating_sub(it.last_ms) < PENDING_OFFSETS_MS)
        })
    }

    /// The transaction with the group's pending offsets, if only one of the long ones has written to its partition of `__consumer_offsets`.
    pub(crate) fn transaction_with_offsets(&self, group: &str) -> Option<&(String, TransactionDescription)> {
        let topic = self.metadata.topics.get("__consumer_offsets")?;
        let count = i32::try_from(topic.partitions.len()).ok().filter(|count| *count > 0)?;
        let tp = TopicPartition::new(topic.name.clone(), partition_of(group, count));
        let mut candidates = self.transactions.iter().filter(|(_, it)| it.partitions.contains(&tp));
        let first = candidates.next();
        first.filter(|_| candidates.next().is_none() && self.has_pending_offsets(group))
    }

    /// Whether the group has no members because its running consumers assign their partitions themselves.
    pub(crate) fn is_self_assigned(&self, group: &Group) -> bool {
        !group.has_had_members && self.observations.values().any(|it| it.self_assigned_groups.contains(&group.id))
    }

    /// How long the transaction has been open, by its coordinator's clock if that is known.
    pub(crate) fn open_ms(&self, transaction: &TransactionDescription) -> i64 {
        let now_ms = self.observations.get(&transaction.coordinator).map_or(self.now_ms, |it| it.now_ms);
        transaction.started_at_ms.map_or(0, |started_ms| now_ms.saturating_sub(started_ms))
    }

    pub(crate) fn has_full_disk(&self, id: i32) -> bool {
        self.log_dirs
            .get(&id)
            .is_some_and(|dirs| dirs.iter().any(LogDirDescription::is_full))
    }
}

/// Whether the quorum's leader has made the description. Otherwise a broker has made it from memory, and it has no timestamps.
pub(crate) fn is_from_leader(quorum: &QuorumDescription) -> bool {
    let mut leader = quorum.voters.iter().filter(|voter| voter.replica_id == quorum.leader_id);
    quorum.has_majority(STATUS_VOTER_SILENCE) || leader.any(|leader| leader.last_fetch_timestamp >= 0)
}

pub(crate) struct Group {
    pub(crate) id: String,
    pub(crate) group_type: GroupType,
    /// The group's state, as Kafka names it.
    pub(crate) state: String,
    /// The number of members; `None` if the group could not be described.
    pub(crate) members: Option<usize>,
    /// False if the group has only ever stored offsets, for consumers that assign their partitions themselves.
    pub(crate) has_had_members: bool,
    pub(crate) positions: BTreeMap<TopicPartition, Position>,
}

/// The error with which a request has failed to get any response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Silence {
    pub(crate) reason: String,
    /// False if the connection was refused or closed, or the address is unusable.
    pub(crate) is_timeout: bool,
}

impl Silence {
    /// `None` for an error that the node has sent.
    pub(crate) fn of(error: &ClientError) -> Option<Silence> {
        let is_timeout = match error {
            ClientError::TimedOut { .. } => true,
            ClientError::Unreachable { reason, .. } | ClientError::Disconnected { reason, .. } => reason.contains("timed out"),
            _ => return None,
        };
        let reason = error.to_string();
        Some(Silence { reason, is_timeout })
    }
}

/// The parts of the cluster's state that could not be collected. The key is the part and the reason, and the value is the nodes concerned.
#[derive(Default)]
pub(crate) struct MissingParts(BTreeMap<(&'static str, String), BTreeSet<i32>>);

impl MissingParts {
    /// Returns the response of one node, or of the cluster for `None`. If the request has failed, records the part as missing.
    pub(crate) fn take<T>(&mut self, node: Option<i32>, what: &'static str, result: Result<T, ClientError>) -> Option<T> {
        result.map_err(|error| self.add(node, what, reason(&error))).ok()
    }

    pub(crate) fn add(&mut self, node: Option<i32>, what: &'static str, reason: String) {
        self.0.entry((what, reason)).or_default().extend(node);
    }

    pub(crate) fn has(&self, node: i32, what: &str) -> bool {
        self.0.iter().any(|((part, _), nodes)| *part == what && nodes.contains(&node))
    }

    pub(crate) fn to_vec(&self) -> Vec<Missing> {
        let parts = self.0.iter().map(|((what, reason), nodes)| Missing {
            what,
            reason: reason.clone(),
            nodes: nodes.clone(),
        });
        parts.collect()
    }
}

/// The error without the node's name, so that nodes with the same error are listed together.
fn reason(error: &ClientError) -> String {
    match error {
        ClientError::Unsupported { api, .. } => format!("{api} is not supported"),
        ClientError::TimedOut { timeout_ms, .. } => format!("no response within {timeout_ms} ms"),
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use dohle_protocol::messages::describe_quorum::Node;

    use super::*;
    use crate::check::check;
    use crate::check::sample::{partition, quorum, silence, snapshot};

    fn timeout() -> Result<(), ClientError> {
        Err(ClientError::TimedOut {
            address: "h:1".to_owned(),
            api: "OffsetFetch",
            timeout_ms: 3_000,
        })
    }

    fn cluster() -> ClusterSnapshot {
        snapshot(&[1, 2, 3], vec![partition(0, 3, &[3, 1, 2], &[3, 1, 2])])
    }

    #[test]
    fn requests_that_time_out_are_named_in_the_first_line_and_are_no_outage() {
        let mut snapshot = cluster();
        snapshot.missing.take(Some(1), "groups", timeout());
        snapshot.missing.take(Some(3), "groups", timeout());
        snapshot.missing.take(None, "the quorum", timeout());
        let expected = "The cluster is well, as far as can be seen. Not seen: groups of nodes 1, 3; the quorum.";
        assert_eq!(check(&snapshot).headline(), expected);
    }

    #[test]
    fn a_silent_broker_is_down_only_if_it_refuses_connections_or_the_controller_misses_it() {
        let outcome = |is_timeout: bool, ago_ms: Option<i64>| {
            let mut snapshot = cluster();
            snapshot.silent.insert(3, silence(is_timeout));
            snapshot.quorum = ago_ms.map(|ago_ms| quorum(1, &[(1, 0), (2, 0), (3, ago_ms)]));
            let report = check(&snapshot);
            (report.is_healthy(), report.unwritable_partitions, report.unchecked_partitions)
        };
        let (unknown, down) = ((true, 0, 1), (false, 1, 0));
        assert_eq!([outcome(true, None), outcome(true, Some(100))], [unknown; 2]);
        assert_eq!(
            [outcome(true, Some(9_000)), outcome(false, None), outcome(false, Some(100))],
            [down; 3]
        );
    }

    #[test]
    fn a_leader_that_a_broker_only_remembers_is_lost_only_if_no_broker_is_in_contact() {
        let lacks_controller = |silences_ms: &[i64]| {
            let mut snapshot = cluster();
            let mut remembered = quorum(1, &[(1, 0), (2, 0), (3, 0)]);
            remembered.voters.iter_mut().for_each(|voter| voter.last_fetch_timestamp = -1);
            remembered.nodes.push(Node::default());
            snapshot.quorum = Some(remembered);
            for (id, ms) in (1..).zip(silences_ms) {
                snapshot.observations.entry(id).or_default().controller_silence_ms = *ms;
            }
            check(&snapshot).findings.iter().any(|it| it.kind.name == "no_controller")
        };
        assert_eq!(
            [&[][..], &[9_000, 200], &[9_000, 8_000]].map(lacks_controller),
            [false, false, true]
        );
    }
}
