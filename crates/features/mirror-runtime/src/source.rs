//! Connections to a source cluster. They carry only requests that read, and only after the server has shown the expected cluster id.
//!
//! FindCoordinator and Metadata for named topics are not used, because both can create topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dohle_client_core::cluster_metadata::ClusterMetadata;
use dohle_client_core::config::ClientConfig;
use dohle_client_core::connection::{Connection, ExpectedNode};
use dohle_client_core::error::ClientError;
use dohle_mirror::PartitionKey;
use dohle_mirror::promotion::Offsets;
use dohle_protocol::messages::alter_mirror::MirrorPartition;
use dohle_protocol::messages::describe_acls::DescribeAclsRequest;
use dohle_protocol::messages::describe_client_quotas::DescribeClientQuotasRequest;
use dohle_protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult};
use dohle_protocol::messages::describe_groups::DescribeGroupsRequest;
use dohle_protocol::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;
use dohle_protocol::messages::fetch::FetchRequest;
use dohle_protocol::messages::list_config_resources::ListConfigResourcesRequest;
use dohle_protocol::messages::list_groups::{ListGroupsRequest, ListedGroup};
use dohle_protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use dohle_protocol::messages::metadata::{MetadataRequest, MetadataResponse};
use dohle_protocol::messages::mirror::{MirrorRequest, MirrorResponse, is_supported};
use dohle_protocol::messages::offset_fetch::OffsetFetchRequest;
use dohle_protocol::{ApiKey, ErrorCode, Request};
use dohle_replication_runtime::ReplicaNode;
use futures_util::FutureExt;
use futures_util::future::{join_all, select_ok};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::limits::{NEXT_ADDRESS_AFTER, SOURCE_THROTTLE_MAX};

/// The first version of Fetch that reports a divergence, and the last that names topics.
pub(crate) const FETCH_BY_NAME: i16 = 12;
/// The versions of Kafka 0.11, which introduced record batches and transactions.
const OLDEST_VERSIONS: [(ApiKey, i16); 3] = [(ApiKey::Fetch, 4), (ApiKey::ListOffsets, 2), (ApiKey::Metadata, 4)];
/// The last version of OffsetFetch for a single group, and the first with `require_stable`.
pub(crate) const OFFSET_FETCH_VERSION: i16 = 7;
/// Later versions only add other lookups, and a timeout for them.
const LIST_OFFSETS_VERSION: i16 = 7;
const CONSUMER_REPLICA_ID: i32 = -1;
/// With this replica id, ListOffsets is not limited by the high watermark. It needs no further permission.
const DEBUGGING_REPLICA_ID: i32 = -2;

/// A request that changes nothing at the source.
pub(crate) trait ReadOnly: Request {}
impl ReadOnly for DescribeAclsRequest {}
impl ReadOnly for DescribeClientQuotasRequest {}
impl ReadOnly for DescribeGroupsRequest {}
impl ReadOnly for DescribeShareGroupOffsetsRequest {}
impl ReadOnly for ListConfigResourcesRequest {}
impl ReadOnly for FetchRequest {}
impl ReadOnly for OffsetFetchRequest {}

/// Whether the source will never serve this request to the mirror, as hosted services do for some administrative ones.
pub(crate) fn is_denied(error_code: i16) -> bool {
    use ErrorCode::{
        ClusterAuthorizationFailed, GroupAuthorizationFailed, InvalidRequest, PolicyViolation, TopicAuthorizationFailed, UnsupportedVersion,
    };
    matches!(
        ErrorCode::from_code(error_code),
        ClusterAuthorizationFailed
            | GroupAuthorizationFailed
            | InvalidRequest
            | PolicyViolation
            | TopicAuthorizationFailed
            | UnsupportedVersion
    )
}

/// Where a partition is fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) broker: i32,
    /// -1 if the source's metadata have no epochs.
    pub(crate) leader_epoch: i32,
    pub(crate) topic_id: Uuid,
}

impl Route {
    pub(crate) fn find(metadata: &ClusterMetadata, (name, index): &PartitionKey) -> Result<Route> {
        let topic = metadata
            .topic(name)
            .context("the source does not list the topic: if it was deleted, delete the copy; if not, allow the mirror to describe it")?;
        let partition = topic
            .partitions
            .get(*index as usize)
            .filter(|it| it.index == *index && it.leader >= 0);
        let partition = partition.context("the partition has no leader at the source")?;
        Ok(Route {
            broker: partition.leader,
            leader_epoch: partition.leader_epoch,
            topic_id: topic.id,
        })
    }

    /// Whether the source now mirrors this cluster, so that its later records are our own.
    pub(crate) fn has_failed_back(self, stored: &MirrorPartition) -> bool {
        stored.is_sealed && self.leader_epoch >= stored.stop_epoch
    }

    pub(crate) fn fetch_version_max(self) -> i16 {
        if self.topic_id.is_nil() { FETCH_BY_NAME } else { i16::MAX }
    }
}

/// The offset that ListOffsets looks up.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lookup {
    LogStart,
    HighWatermark,
    LastStable,
    /// The end of the leader's log, with the records that are not committed yet.
    LogEnd,
    /// The result is -1 if no record is that late.
    Time(i64),
}

pub(crate) struct SourceConnection(Connection);

impl SourceConnection {
    pub(crate) async fn call<R: ReadOnly>(&self, request: &R, version_max: i16) -> Result<R::Response> {
        Ok(self.0.call_up_to(request, version_max).await?)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    pub(crate) fn fetch_version(&self) -> i16 {
        self.0.version_of(ApiKey::Fetch).unwrap_or_default()
    }

    pub(crate) fn supports(&self, api: ApiKey, version: i16) -> bool {
        self.0.version_of(api).is_ok_and(|newest| newest >= version)
    }

    /// Only the new kinds of groups have settings. An older Kafka does not know that type of resource.
    pub(crate) fn has_group_settings(&self) -> bool {
        let features = &self.0.versions().features;
        self.supports(ApiKey::DescribeConfigs, 1)
            && ["group.version", "share.version", "streams.version"]
                .iter()
                .any(|name| features.get(*name).is_some_and(|level| *level > 0))
    }

    /// How long to wait after a throttled fetch. Before version 8 the source has delayed the response instead (KIP-219).
    pub(crate) fn delay_after_fetch(&self, throttle_time_ms: i32) -> Duration {
        let ms = u64::try_from(throttle_time_ms).ok().filter(|_| self.supports(ApiKey::Fetch, 8));
        Duration::from_millis(ms.unwrap_or_default()).min(SOURCE_THROTTLE_MAX)
    }

    /// The settings of topics or groups, by name.
    pub(crate) async fn configs(&self, resource_type: i8, names: &[String]) -> Result<BTreeMap<String, DescribeConfigsResult>> {
        let resources = Vec::from_iter(names.iter().map(|name| DescribeConfigsResource {
            resource_type,
            resource_name: name.clone(),
            configuration_keys: None,
            ..Default::default()
        }));
        let response = self
            .0
            .call(&DescribeConfigsRequest {
                resources,
                ..Default::default()
            })
            .await?;
        Ok(response
            .results
            .into_iter()
            .map(|result| (result.resource_name.clone(), result))
            .collect())
    }

    /// The groups that this broker coordinates.
    pub(crate) async fn groups(&self) -> Result<Vec<ListedGroup>> {
        let response = self.0.call(&ListGroupsRequest::default()).await?;
        ClientError::check(response.error_code, None)?;
        Ok(response.groups)
    }

    /// The topics among `names` for which a lookup fails with `error`. That tells a deleted topic from one that the mirror may not describe.
    pub(crate) async fn topics_failing_with(&self, names: &BTreeSet<String>, error: ErrorCode) -> Result<BTreeSet<String>> {
        if names.is_empty() {
            return Ok(BTreeSet::new());
        }
        let topics = Vec::from_iter(names.iter().map(|name| ListOffsetsTopic {
            name: name.clone(),
            partitions: vec![ListOffsetsPartition {
                timestamp: -1,
                ..Default::default()
            }],
            ..Default::default()
        }));
        let request = ListOffsetsRequest {
            replica_id: CONSUMER_REPLICA_ID,
            topics,
            ..Default::default()
        };
        let mut topics = self.0.call_up_to(&request, LIST_OFFSETS_VERSION).await?.topics;
        topics.retain(|topic| topic.partitions.iter().any(|it| it.error_code == error.code()));
        Ok(topics.into_iter().map(|topic| topic.name).collect())
    }

    pub(crate) async fn all_topics(&self, with_permissions: bool) -> Result<MetadataResponse> {
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: with_permissions && self.supports(ApiKey::Metadata, 8),
            ..Default::default()
        };
        Ok(self.0.call(&request).await?)
    }

    /// The source's own mirrors; none if it is Kafka.
    pub(crate) async fn mirrors(&self, config: &ClientConfig) -> Result<MirrorResponse, ClientError> {
        if !is_supported(&self.0.versions().features) {
            return Ok(MirrorResponse::default());
        }
        let response = self
            .0
            .start(&MirrorRequest::default(), 0, config.request_timeout)
            .await?
            .wait()
            .await?;
        ClientError::check(response.error_code, response.error_message.clone())?;
        Ok(response)
    }

    /// Leaves out the partitions with an error.
    pub(crate) async fn offsets(&self, partitions: &[(PartitionKey, Route)], lookup: Lookup) -> Result<Offsets> {
        let timestamp = match lookup {
            Lookup::LogStart => -2,
            Lookup::HighWatermark | Lookup::LastStable | Lookup::LogEnd => -1,
            Lookup::Time(time_ms) => time_ms,
        };
        let mut topics = BTreeMap::<&str, Vec<_>>::new();
        for ((name, index), route) in partitions {
            topics.entry(name).or_default().push(ListOffsetsPartition {
                partition_index: *index,
                current_leader_epoch: route.leader_epoch,
                timestamp,
                ..Default::default()
            });
        }
        let request = ListOffsetsRequest {
            replica_id: if matches!(lookup, Lookup::LogEnd) {
                DEBUGGING_REPLICA_ID
            } else {
                CONSUMER_REPLICA_ID
            },
            isolation_level: matches!(lookup, Lookup::LastStable).into(),
            topics: topics
                .into_iter()
                .map(|(name, partitions)| ListOffsetsTopic {
                    name: name.to_owned(),
                    partitions,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        };
        let mut offsets = Offsets::new();
        for topic in self.0.call_up_to(&request, LIST_OFFSETS_VERSION).await?.topics {
            let name = Arc::<str>::from(topic.name);
            let found = topic
                .partitions
                .iter()
                .filter(|it| it.error_code == 0 && (it.offset >= 0 || timestamp >= 0));
            offsets.extend(found.map(|it| ((Arc::clone(&name), it.partition_index), it.offset)));
        }
        Ok(offsets)
    }
}

/// An address, and the broker that has to be there, if that matters.
type Target = (String, Option<i32>);

pub(crate) struct Source {
    pub(crate) config: ClientConfig,
    /// The broker that connects.
    node: Arc<ReplicaNode>,
    /// Empty until the first connection of a new mirror.
    cluster_id: Mutex<String>,
    /// The brokers' addresses in the latest metadata.
    addresses: Mutex<BTreeMap<i32, String>>,
    /// For all requests but the fetchers'.
    shared: Mutex<BTreeMap<Target, Arc<SourceConnection>>>,
    /// Counts the calls of [`Source::any`], so that one broker with stale metadata is not asked forever.
    next_address: Mutex<usize>,
}

impl Source {
    pub(crate) fn new(config: ClientConfig, cluster_id: String, node: Arc<ReplicaNode>) -> Source {
        Source {
            config,
            node,
            cluster_id: Mutex::new(cluster_id),
            addresses: Mutex::default(),
            shared: Mutex::default(),
            next_address: Mutex::default(),
        }
    }

    pub(crate) fn cluster_id(&self) -> String {
        self.cluster_id.lock().clone()
    }

    async fn connect(&self, (address, broker): &Target) -> Result<SourceConnection> {
        let node = broker.map(|node_id| ExpectedNode {
            cluster_id: self.cluster_id(),
            node_id,
        });
        let connection = SourceConnection(Box::pin(Connection::open_to(address, node, (&self.config).into())).await?);
        for (api, version) in OLDEST_VERSIONS {
            ensure!(
                connection.supports(api, version),
                "{address} is too old: a source needs version {version} of {api}, as in Kafka 0.11"
            );
        }
        let request = MetadataRequest {
            topics: Some(Vec::new()),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let found = connection.0.call(&request).await?.cluster_id.filter(|id| !id.is_empty());
        let found = found.with_context(|| format!("{address} has no cluster id"))?;
        if self.node.quorum.image().cluster_id() == Some(found.as_str()) {
            Box::pin(self.check_is_backup(address, &connection)).await?;
        }
        let mut expected = self.cluster_id.lock();
        if expected.is_empty() {
            *expected = found;
        } else if *expected != found {
            bail!("another cluster is at {address}: its id is {found}, and the source's is {expected}");
        }
        Ok(connection)
    }

    /// A started backup has this cluster's id, but none of its processes is registered here. Addresses prove nothing: a proxy may lead
    /// back to this cluster, and so may the addresses that a backup advertises.
    async fn check_is_backup(&self, address: &str, connection: &SourceConnection) -> Result<()> {
        let unproven = || {
            format!(
                "{address} has this cluster's id, and a cluster cannot mirror itself. A started backup must run this release of Dohle, \
                 and give the mirror Describe permission on the cluster"
            )
        };
        let process = connection.mirrors(&self.config).await.with_context(unproven)?.incarnation_id;
        ensure!(!process.is_nil(), unproven());
        let image = self.node.quorum.image();
        if let Some(own) = image.brokers().iter().find(|broker| broker.incarnation_id == process) {
            bail!("A cluster cannot mirror itself: {address} leads to its broker {}.", own.id);
        }
        Ok(())
    }

    fn address(&self, broker: i32) -> Result<String> {
        self.addresses
            .lock()
            .get(&broker)
            .cloned()
            .with_context(|| format!("the source does not list its broker {broker}"))
    }

    /// A connection that nobody else uses.
    pub(crate) async fn dedicated(&self, broker: i32) -> Result<SourceConnection> {
        self.connect(&(self.address(broker)?, Some(broker))).await
    }

    pub(crate) async fn broker(&self, broker: i32) -> Result<Arc<SourceConnection>> {
        self.shared((self.address(broker)?, Some(broker))).await
    }

    /// Resolves the brokers' names again. Without KIP-1242, a connection made while DNS was stale may lead to the wrong broker.
    pub(crate) fn reconnect(&self) {
        self.shared.lock().clear();
    }

    async fn shared(&self, target: Target) -> Result<Arc<SourceConnection>> {
        if let Some(open) = self.shared.lock().get(&target).filter(|it| !it.is_closed()) {
            return Ok(Arc::clone(open));
        }
        let opened = Arc::new(self.connect(&target).await?);
        let mut shared = self.shared.lock();
        shared.retain(|_, connection| !connection.is_closed());
        Ok(Arc::clone(shared.entry(target).or_insert(opened)))
    }

    pub(crate) async fn any(&self) -> Result<Arc<SourceConnection>> {
        let mut addresses = Vec::from_iter(self.addresses.lock().values().cloned());
        {
            let mut next_address = self.next_address.lock();
            *next_address = (*next_address + 1) % addresses.len().max(1);
            addresses.rotate_left(*next_address);
        }
        addresses.extend(self.config.bootstrap_servers.iter().cloned());
        let attempts = Vec::from_iter((0..).zip(addresses).map(|(position, address)| {
            let attempt = async move {
                tokio::time::sleep(NEXT_ADDRESS_AFTER * position).await;
                self.shared((address, None)).await
            };
            attempt.boxed()
        }));
        Ok(select_ok(attempts).await?.0)
    }

    pub(crate) async fn metadata(&self) -> Result<ClusterMetadata> {
        let metadata = ClusterMetadata::empty().updated(self.any().await?.all_topics(false).await?);
        ensure!(!metadata.brokers.is_empty(), "the source lists no broker");
        *self.addresses.lock() = metadata.brokers.values().map(|broker| (broker.id, broker.address())).collect();
        Ok(metadata)
    }

    /// Asks the leaders. Returns the offsets that were found, and an error if any is missing.
    pub(crate) async fn some_offsets(
        &self,
        metadata: &ClusterMetadata,
        partitions: &[PartitionKey],
        lookup: Lookup,
    ) -> (Offsets, Result<()>) {
        let mut by_broker = BTreeMap::<i32, Vec<_>>::new();
        for key in partitions {
            if let Ok(route) = Route::find(metadata, key) {
                by_broker.entry(route.broker).or_default().push((key.clone(), route));
            }
        }
        let requests = by_broker
            .into_iter()
            .map(|(broker, led)| async move { self.broker(broker).await?.offsets(&led, lookup).await });
        let mut offsets = Offsets::new();
        let mut result = Ok(());
        for response in join_all(Vec::from_iter(requests)).await {
            result = result.and(response.map(|found| offsets.extend(found)));
        }
        if let Some((topic, index)) = partitions.iter().find(|key| !offsets.contains_key(*key)) {
            result = result.and(Err(anyhow::anyhow!("{topic}-{index} is not available at the source")));
        }
        (offsets, result)
    }

    pub(crate) async fn offsets(&self, metadata: &ClusterMetadata, partitions: &[PartitionKey], lookup: Lookup) -> Result<Offsets> {
        let (offsets, result) = self.some_offsets(metadata, partitions, lookup).await;
        result.map(|()| offsets)
    }
}
