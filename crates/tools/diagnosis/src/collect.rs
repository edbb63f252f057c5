//! Collects the input of the health checks. Each request has a timeout, and one that times out is recorded as missing information.
//!
//! A broker responds to the requests of a connection in order. So the requests go out in rounds, those that can be slow last.

mod groups;
mod nodes;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::time::Duration;

use dohle_client::cluster::Topics;
use dohle_client::cluster_metadata::{Partition, Topic};
use dohle_client::{Admin, ClientError, TopicPartition};
use dohle_protocol::observations::{ObservationRequest, Observations};
use dohle_service::clock;
use futures_util::future::join_all;

use super::snapshot::ClusterSnapshot;
use crate::check::disks::{is_low, topic_sizes};
use crate::limits::EXPLAIN_NAMED_MAX;

/// The topic settings that advice is checked against.
const ADVICE_SETTINGS: [&str; 6] = [
    "cleanup.policy",
    "segment.bytes",
    "remote.storage.enable",
    "retention.ms",
    "retention.bytes",
    "follower.replication.throttled.replicas",
];

/// A pending request. It is boxed, because many of them are awaited together.
type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, ClientError>> + Send + 'a>>;

/// How much is collected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Everything,
    /// Only what decides whether partitions take writes. That is cheap in a cluster of any size.
    Availability,
}

/// The parameters of one collection.
#[derive(Clone, Copy)]
struct Collector<'a> {
    admin: &'a Admin,
    timeout: Duration,
    wanted: &'a ObservationRequest,
    scope: Scope,
}

/// Fails only if no broker provides the metadata.
pub(crate) async fn collect(
    admin: &Admin,
    timeout: Duration,
    wanted: &ObservationRequest,
    scope: Scope,
) -> Result<ClusterSnapshot, ClientError> {
    let all = Box::pin(admin.cluster().refresh_patiently(Topics::All));
    let metadata = within(timeout, "the cluster", "Metadata", all).await?;
    let admin = &Box::pin(admin.within_permissions(timeout)).await;
    let collector = Collector {
        admin,
        timeout,
        wanted,
        scope,
    };
    let mut snapshot = ClusterSnapshot::new(metadata, clock::now_ms());
    snapshot.bootstrap_servers = admin.cluster().config().bootstrap_servers.clone();
    let began_ms = clock::steady_ms();
    let responses = Box::pin(collector.ask_brokers(&mut snapshot)).await;
    snapshot.observed_within_ms = clock::steady_ms() - began_ms;
    let forwarder = Box::pin(collector.ask_quorum_and_probe(responses, &mut snapshot)).await;
    let forwarding = forwarder.map_or_else(|| admin.clone(), |id| admin.through(id));
    Box::pin(collector.ask_fenced(&mut snapshot)).await;
    Box::pin(collector.ask_balancer(&forwarding, &mut snapshot)).await;
    if scope == Scope::Everything {
        Box::pin(collector.ask_for_mirrors(&forwarding, &mut snapshot)).await;
        Box::pin(collector.ask_for_settings(&mut snapshot)).await;
        Box::pin(collector.ask_coordinators(&mut snapshot)).await;
        Box::pin(collector.ask_for_log_ranges(&mut snapshot)).await;
        Box::pin(collector.ask_for_aborts(&mut snapshot)).await;
        Box::pin(collector.ask_controllers(forwarder, &mut snapshot)).await;
    }
    Ok(snapshot)
}

/// Collects only the brokers and their observations.
pub(crate) async fn collect_observations(admin: &Admin, timeout: Duration) -> Result<ClusterSnapshot, ClientError> {
    let metadata = admin.cluster().refresh_patiently(Topics::None).await?;
    let responses = observations(admin, timeout, &ObservationRequest::default()).await;
    let mut snapshot = ClusterSnapshot::new(metadata, clock::now_ms());
    for (id, response) in responses {
        snapshot.observations.extend(response.ok().flatten().map(|observed| (id, observed)));
    }
    Ok(snapshot)
}

/// Asks all known brokers at the same time.
pub(crate) async fn observations(
    admin: &Admin,
    timeout: Duration,
    wanted: &ObservationRequest,
) -> Vec<(i32, Result<Option<Observations>, ClientError>)> {
    let ids = Vec::from_iter(admin.cluster().metadata().brokers.keys().copied());
    let mut pending = Vec::new();
    for &id in &ids {
        pending.push(within(
            timeout,
            "a broker",
            "DescribeCluster",
            Box::pin(admin.observations(id, wanted)),
        ));
    }
    ids.into_iter().zip(join_all(pending).await).collect()
}

async fn within<T>(timeout: Duration, peer: &str, api: &'static str, pending: Pending<'_, T>) -> Result<T, ClientError> {
    let timed_out = |_| ClientError::TimedOut {
        address: peer.to_owned(),
        api,
        timeout_ms: timeout.as_millis(),
    };
    tokio::time::timeout(timeout, pending).await.map_err(timed_out)?
}

fn lacks_replica(topic: &Topic) -> bool {
    let is_short = |partition: &Partition| partition.in_sync.len() < partition.replicas.len();
    topic.partitions.iter().any(is_short)
}

impl Collector<'_> {
    async fn of_cluster<T>(&self, api: &'static str, pending: Pending<'_, T>) -> Result<T, ClientError> {
        within(self.timeout, "the cluster", api, pending).await
    }

    /// The first round: each broker's own state, and the parts of the metadata that Metadata omits. Returns the brokers' responses.
    async fn ask_brokers(&self, snapshot: &mut ClusterSnapshot) -> Vec<nodes::Responses> {
        let admin = self.admin;
        let topics = snapshot.metadata.topics.values();
        let topics = topics.filter(|topic| self.scope == Scope::Everything || lacks_replica(topic));
        let topics = Vec::from_iter(topics.map(|topic| topic.name.to_string()));
        let brokers = Vec::from_iter(snapshot.metadata.brokers.keys().map(|id| self.ask_broker(*id)));
        let (responses, level, described, min_in_sync, moves, eligible) = tokio::join!(
            join_all(brokers),
            self.metadata_level(),
            self.of_cluster("DescribeCluster", Box::pin(admin.describe_cluster(true))),
            self.of_cluster("DescribeConfigs", Box::pin(admin.topic_setting(&topics, "min.insync.replicas"))),
            self.of_cluster("ListPartitionReassignments", Box::pin(admin.list_reassignments(None))),
            self.eligible_replicas(snapshot),
        );
        (snapshot.metadata_level, snapshot.eligible) = (level, eligible);
        let missing = &mut snapshot.missing;
        if let Some(described) = missing.take(None, "brokers that are not in service", described) {
            let fenced = described.brokers.into_iter().filter(|described| described.is_fenced);
            snapshot.fenced = fenced.map(|described| described.broker).collect();
        }
        for (topic, value) in missing.take(None, "min.insync.replicas", min_in_sync).unwrap_or_default() {
            let value = missing.take(None, "min.insync.replicas of some topics", value).flatten();
            snapshot
                .min_in_sync
                .extend(value.and_then(|value| Some((topic, value.parse().ok()?))));
        }
        let moves = missing.take(None, "replicas that are on the move", moves).unwrap_or_default();
        snapshot.adding = moves.into_iter().map(|(tp, reassignment)| (tp, reassignment.adding)).collect();
        responses
    }

    /// A failure is not recorded: Kafka before 3.8 has no such request, and the report then names every replica that is down.
    async fn eligible_replicas(&self, snapshot: &ClusterSnapshot) -> BTreeMap<TopicPartition, Vec<i32>> {
        let offline = snapshot
            .metadata
            .topics
            .values()
            .filter(|topic| topic.partitions.iter().any(|it| it.leader < 0));
        let names = Vec::from_iter(offline.map(|topic| topic.name.to_string()));
        let mut eligible = BTreeMap::new();
        if names.is_empty() {
            return eligible;
        }
        let described = self.of_cluster("DescribeTopicPartitions", Box::pin(self.admin.describe_topics(&names, i32::MAX)));
        for topic in described.await.unwrap_or_default() {
            for partition in topic.partitions.into_iter().filter(|it| it.leader < 0) {
                let ids = partition.eligible.into_iter().chain(partition.last_known_eligible).flatten();
                eligible.insert(TopicPartition::new(topic.name.as_str(), partition.index), ids.collect());
            }
        }
        eligible
    }

    /// A failure is not recorded, because the other requests of the round fail for the same reasons.
    async fn metadata_level(&self) -> Option<i16> {
        if self.scope == Scope::Availability {
            return None;
        }
        let described = self.of_cluster("ApiVersions", Box::pin(self.admin.features())).await.ok()?;
        Some(described.features.iter().find(|it| it.name == "dohle.metadata")?.level)
    }

    /// The balancer needs the same permission as the quorum, and the same controller.
    async fn ask_balancer(&self, forwarding: &Admin, snapshot: &mut ClusterSnapshot) {
        let is_needed = self.scope == Scope::Everything || snapshot.metadata.topics.values().any(lacks_replica);
        if is_needed && snapshot.quorum.is_some() && !snapshot.lacks_controller() {
            let described = self.of_cluster("Balancer", Box::pin(forwarding.describe_balancer())).await;
            snapshot.balancer = snapshot.missing.take(None, "the balancer", described).flatten();
        }
    }

    async fn ask_for_mirrors(&self, forwarding: &Admin, snapshot: &mut ClusterSnapshot) {
        // Without any report, the cluster is not Dohle, or the user lacks the permission, which is already noted.
        if !snapshot.reports.is_empty() {
            let mirrors = self.of_cluster("Mirror", Box::pin(forwarding.describe_mirrors())).await;
            snapshot.mirrors = snapshot.missing.take(None, "mirrors", mirrors).unwrap_or_default();
        }
    }

    /// Reads the settings of the explained topic, and of those that advice may be about. Advice that needs a missing setting is withheld.
    async fn ask_for_settings(&self, snapshot: &mut ClusterSnapshot) {
        let mut topics = topics_of_advice(snapshot);
        let explained = self.wanted.topic.clone();
        topics.extend(explained.filter(|name| snapshot.metadata.topics.contains_key(name.as_str()) && !topics.contains(name)));
        if topics.is_empty() {
            return;
        }
        let request = |setting| self.of_cluster("DescribeConfigs", Box::pin(self.admin.topic_setting(&topics, setting)));
        let pending = ADVICE_SETTINGS.map(request);
        let protected = tokio::time::timeout(self.timeout, Box::pin(self.admin.protected_topics(topics.clone())));
        let (responses, protected) = tokio::join!(join_all(pending), protected);
        let Ok(protected) = protected else { return };
        snapshot.protected_topics = protected;
        for (setting, values) in ADVICE_SETTINGS.into_iter().zip(responses) {
            for (topic, value) in values.unwrap_or_default() {
                let value = value.ok().flatten().map(|value| (setting, value));
                snapshot.topic_settings.entry(topic).or_default().extend(value);
            }
        }
    }
}

/// The largest topics on disks that are nearly full, the topics of groups with problems, and the first topics that lack a replica.
fn topics_of_advice(snapshot: &ClusterSnapshot) -> Vec<String> {
    let mut topics = BTreeSet::new();
    for dir in snapshot.log_dirs.values().flatten().filter(|dir| is_low(dir)) {
        topics.extend(topic_sizes(dir).into_iter().take(EXPLAIN_NAMED_MAX).map(|(name, _)| name));
    }
    let problems = snapshot.observations.values().flat_map(|observed| &observed.group_problems);
    topics.extend(problems.filter_map(|problem| problem.topic.as_deref()));
    let short = snapshot.metadata.topics.values().filter(|topic| lacks_replica(topic));
    topics.extend(short.take(EXPLAIN_NAMED_MAX).map(|topic| &*topic.name));
    topics.into_iter().map(str::to_owned).collect()
}
