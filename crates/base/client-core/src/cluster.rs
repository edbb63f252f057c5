//! The connection pool and metadata cache of a client.
//!
//! The rare, large futures are boxed here: an `async fn` would be compiled again in each crate that awaits it.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::messages::describe_cluster::DescribeClusterRequest;
use dohle_protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use dohle_protocol::{ApiKey, Request};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::cluster_metadata::{Broker, ClusterMetadata, Leader, TopicPartition};
use crate::config::ClientConfig;
use crate::connection::{Connection, ExpectedNode};
use crate::error::ClientError;
use crate::limits::ANSWER_AWAITED_AFTER;

mod bootstrap;
mod first_success;
mod outages;
mod retries;
mod spare;

use first_success::first_success;
use outages::Outages;
pub use retries::Retries;
use spare::SpareConnections;

/// What DescribeCluster is to list.
#[doc(hidden)]
pub const CONTROLLERS: i8 = 2;

/// Connections and metadata of one cluster. Can be shared by a producer, an admin client, and any consumers with the same configuration.
pub struct Cluster {
    this: Weak<Cluster>,
    config: ClientConfig,
    connections: Mutex<HashMap<Target, Arc<Slot>>>,
    spare: Mutex<SpareConnections>,
    outages: Outages,
    metadata: RwLock<Arc<ClusterMetadata>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Target {
    /// Index into `bootstrap.servers`.
    Bootstrap(usize),
    Node(i32),
    /// A second connection to a node, for heartbeats, which must not wait behind anything slow.
    Heartbeats(i32),
}

/// Locked while dialling, so that a node is dialled once at a time.
type Slot = tokio::sync::Mutex<Option<Arc<Connection>>>;

/// Which topics a metadata request asks about.
#[derive(Debug, Clone, Copy)]
pub enum Topics<'a> {
    All,
    None,
    Named { names: &'a [Arc<str>], create_missing: bool },
}

impl Cluster {
    fn unconnected(config: ClientConfig) -> Arc<Cluster> {
        Arc::new_cyclic(|this| Cluster {
            this: this.clone(),
            config,
            connections: Mutex::new(HashMap::new()),
            spare: Mutex::default(),
            outages: Outages::default(),
            metadata: RwLock::new(Arc::new(ClusterMetadata::empty())),
        })
    }

    pub fn config(&self) -> &ClientConfig {
        &self.config
    }

    pub fn metadata(&self) -> Arc<ClusterMetadata> {
        self.metadata.read().clone()
    }

    /// Refreshes the metadata from any node, and returns it.
    pub fn refresh<'a>(&'a self, topics: Topics<'a>) -> BoxFuture<'a, Result<Arc<ClusterMetadata>, ClientError>> {
        Box::pin(async move { self.refresh_from(&*self.any().await?, topics).await })
    }

    async fn refresh_from(&self, connection: &Connection, topics: Topics<'_>) -> Result<Arc<ClusterMetadata>, ClientError> {
        if self.config.to_controllers {
            return self.refresh_controllers(connection).await;
        }
        let request = metadata_request(topics, connection.version_of(ApiKey::Metadata)?);
        let response = call_with_timeout(connection, &request).await?;
        let mut metadata = self.metadata.write();
        let base = if matches!(topics, Topics::All) {
            ClusterMetadata::empty()
        } else {
            (**metadata).clone()
        };
        let updated = Arc::new(base.updated(response));
        let previous = std::mem::replace(&mut *metadata, Arc::clone(&updated));
        drop(metadata);
        // A bootstrap server may be the broker that has left. If it is cut off from the cluster, its metadata will never change.
        if previous.brokers.keys().any(|id| !updated.brokers.contains_key(id)) {
            self.connections.lock().retain(|target, _| !matches!(target, Target::Bootstrap(_)));
        }
        Ok(updated)
    }

    /// Controllers know nothing of Metadata, and describe themselves instead (KIP-919).
    async fn refresh_controllers(&self, connection: &Connection) -> Result<Arc<ClusterMetadata>, ClientError> {
        let request = DescribeClusterRequest {
            endpoint_type: CONTROLLERS,
            ..Default::default()
        };
        let response = connection.call(&request).await?;
        ClientError::check(response.error_code, response.error_message.clone())?;
        let known = Arc::new(ClusterMetadata::of_controllers(response));
        *self.metadata.write() = Arc::clone(&known);
        Ok(known)
    }

    /// Like `refresh`, but retries retriable errors.
    pub async fn refresh_patiently(&self, topics: Topics<'_>) -> Result<Arc<ClusterMetadata>, ClientError> {
        let mut retries = self.retries();
        loop {
            match self.refresh(topics).await {
                Ok(metadata) => return Ok(metadata),
                Err(error) => retries.after(error).await?,
            }
        }
    }

    /// Returns a connection to any node: an open one, if possible not stalled, else one to a known broker, else one to a bootstrap
    /// server. An unresponsive node delays the next attempt only briefly.
    pub fn any(&self) -> BoxFuture<'_, Result<Arc<Connection>, ClientError>> {
        Box::pin(self.find_connection())
    }

    async fn find_connection(&self) -> Result<Arc<Connection>, ClientError> {
        let metadata = self.metadata();
        let is_usable = |target: &Target| match target {
            Target::Bootstrap(_) => true,
            Target::Node(id) => metadata.brokers.contains_key(id),
            Target::Heartbeats(_) => false,
        };
        let slots: Vec<Arc<Slot>> = {
            let connections = self.connections.lock();
            connections
                .iter()
                .filter(|(target, _)| is_usable(target))
                .map(|(_, slot)| slot.clone())
                .collect()
        };
        if let Some(connection) = slots.iter().filter_map(|slot| open_in(slot)).min_by_key(|it| it.is_stalled()) {
            return Ok(connection);
        }
        let nodes: Vec<i32> = metadata.brokers.keys().copied().collect();
        let targets = nodes
            .into_iter()
            .map(Target::Node)
            .chain((0..self.config.bootstrap_servers.len()).map(Target::Bootstrap));
        let attempts = targets.map(|target| self.connection(target).boxed()).collect();
        let connection = first_success(attempts, |error: &ClientError| !error.is_retriable()).await;
        connection.inspect(|_| self.outages.forget()).map_err(none_reached)
    }

    /// An open connection to one broker.
    pub async fn node(&self, id: i32) -> Result<Arc<Connection>, ClientError> {
        self.connection(Target::Node(id)).await
    }

    /// A connection to one broker that carries the heartbeats of all members, and nothing that may take its time.
    #[doc(hidden)]
    pub async fn node_for_heartbeats(&self, id: i32) -> Result<Arc<Connection>, ClientError> {
        self.must_know(id).await?;
        self.connection(Target::Heartbeats(id)).await
    }

    fn open_to(&self, id: i32) -> BoxFuture<'_, Result<Connection, ClientError>> {
        Box::pin(async move {
            self.must_know(id).await?;
            self.in_task(move |cluster| async move { cluster.open(Target::Node(id)).await })
                .await
        })
    }

    /// Connecting takes locks. A consumer's requests are polled only during `poll`, so they must not hold one themselves: a commit would
    /// wait for it forever. Dropping the future cancels the task.
    async fn in_task<T: Send + 'static, F>(&self, work: impl FnOnce(Arc<Cluster>) -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>> + Send + 'static,
    {
        let cluster = self.this.upgrade().expect("the caller has a reference");
        match AbortOnDropHandle::new(tokio::spawn(work(cluster).boxed())).await {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(ClientError::Incomplete("the runtime is shutting down".to_owned())),
        }
    }

    async fn open(&self, target: Target) -> Result<Connection, ClientError> {
        match self.dial(target).await {
            Err(error) if error.is_wrong_node() => {
                Box::pin(self.rebootstrap()).await.map_err(|_| error)?;
                self.dial(target).await
            }
            dialled => dialled,
        }
    }

    /// Learns the nodes from a bootstrap server again: they may have other addresses, or the cluster may have been recreated.
    async fn rebootstrap(&self) -> Result<(), ClientError> {
        let attempts = (0..self.config.bootstrap_servers.len())
            .map(|index| self.dial(Target::Bootstrap(index)).boxed())
            .collect();
        let connection = first_success(attempts, |error: &ClientError| !error.is_retriable())
            .await
            .map_err(none_reached)?;
        self.refresh_from(&connection, Topics::None).await.map(drop)
    }

    async fn dial(&self, target: Target) -> Result<Connection, ClientError> {
        let address = self.address_of(target)?;
        let expected = match (target, self.metadata().cluster_id.clone()) {
            (Target::Node(node_id) | Target::Heartbeats(node_id), Some(cluster_id)) => Some(ExpectedNode { cluster_id, node_id }),
            _ => None,
        };
        self.outages
            .watch(&address, Connection::open_to(&address, expected, (&self.config).into()))
            .await
    }

    async fn must_know(&self, id: i32) -> Result<(), ClientError> {
        if !self.metadata().brokers.contains_key(&id) {
            self.refresh(Topics::None).await?;
        }
        Ok(())
    }

    async fn connection(&self, target: Target) -> Result<Arc<Connection>, ClientError> {
        let slot = self.connections.lock().entry(target).or_default().clone();
        if let Some(connection) = open_in(&slot) {
            return Ok(connection);
        }
        self.fill(slot, target).await
    }

    /// Dials `target`, unless another task has done so meanwhile.
    fn fill(&self, slot: Arc<Slot>, target: Target) -> BoxFuture<'_, Result<Arc<Connection>, ClientError>> {
        Box::pin(self.in_task(move |cluster| async move {
            let mut slot = slot.lock().await;
            if let Some(connection) = slot.as_ref().filter(|connection| !connection.is_closed()) {
                return Ok(connection.clone());
            }
            let connection = Arc::new(cluster.open(target).await?);
            *slot = Some(connection.clone());
            Ok(connection)
        }))
    }

    fn address_of(&self, target: Target) -> Result<String, ClientError> {
        match target {
            Target::Bootstrap(index) => Ok(self.config.bootstrap_servers[index].clone()),
            Target::Node(id) | Target::Heartbeats(id) => match self.metadata().brokers.get(&id) {
                Some(broker) => Ok(broker.address()),
                None => Err(ClientError::Unreachable {
                    address: format!("node {id}"),
                    reason: "it is not in the cluster metadata".to_owned(),
                }),
            },
        }
    }

    /// Takes up what a node says of a leader; `false` if that is no news.
    #[doc(hidden)]
    pub fn learn_leader(&self, partition: &TopicPartition, leader: i32, epoch: i32, nodes: &[Broker]) -> bool {
        self.metadata.write().learn_leader(partition, leader, epoch, nodes)
    }

    /// Returns the leader of the partition, from the cache or after a metadata refresh.
    pub async fn leader(&self, partition: &TopicPartition) -> Result<Leader, ClientError> {
        if let Some(leader) = self.metadata().leader(partition) {
            return Ok(leader);
        }
        let names = [partition.topic.clone()];
        let metadata = self
            .refresh(Topics::Named {
                names: &names,
                create_missing: false,
            })
            .await?;
        metadata.leader(partition).ok_or_else(|| no_leader(&metadata, partition))
    }

    /// Waits until the topic has partitions, which may include its creation.
    pub async fn wait_for_topic(
        &self,
        name: &Arc<str>,
        create_missing: bool,
        wait_max: Duration,
    ) -> Result<Arc<ClusterMetadata>, ClientError> {
        let deadline = Instant::now() + wait_max;
        let mut failures = 0;
        loop {
            let metadata = self.metadata();
            if metadata.topic(name).is_some_and(|topic| !topic.partitions.is_empty()) {
                return Ok(metadata);
            }
            let names = [name.clone()];
            let error = match self
                .refresh(Topics::Named {
                    names: &names,
                    create_missing,
                })
                .await
            {
                Ok(metadata) => match metadata.topics.get(name) {
                    Some(topic) if topic.error == ErrorCode::None && !topic.partitions.is_empty() => continue,
                    Some(topic) => ClientError::refused(topic.error.code(), None),
                    None => ClientError::refused(ErrorCode::UnknownTopicOrPartition.code(), None),
                },
                Err(error) => error,
            };
            failures += 1;
            let wait = self.config.backoff().after(failures);
            if !error.is_retriable() {
                return Err(error);
            }
            if Instant::now() + wait >= deadline {
                return Err(ClientError::Incomplete(format!(
                    "Topic {name} not present in metadata after {} ms: {error}",
                    wait_max.as_millis()
                )));
            }
            tokio::time::sleep(wait).await;
        }
    }

    /// Sends a request to any node, retrying retriable errors within `default.api.timeout.ms`.
    pub async fn call_any<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        let mut retries = self.retries();
        loop {
            match async { call_with_timeout(&*self.any().await?, request).await }.await {
                Ok(response) => return Ok(response),
                Err(error) => retries.after(error).await?,
            }
        }
    }

    /// Sends a request to the controller that the metadata names; in KRaft any broker forwards it to the active one.
    pub async fn call_controller<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        let mut retries = self.retries();
        loop {
            match async { call_with_timeout(&*self.controller().await?, request).await }.await {
                Ok(response) => return Ok(response),
                Err(error) => retries.after(error).await?,
            }
            // Another node may be the controller by now. If nobody answers, the next attempt says so.
            let _ = self.refresh(Topics::None).await;
        }
    }

    pub async fn call_node<R: Request>(&self, id: i32, request: &R) -> Result<R::Response, ClientError> {
        let mut retries = self.retries();
        loop {
            match async { call_with_timeout(&*self.node(id).await?, request).await }.await {
                Ok(response) => return Ok(response),
                Err(error) => retries.after(error).await?,
            }
        }
    }

    async fn controller(&self) -> Result<Arc<Connection>, ClientError> {
        let metadata = self.metadata();
        match metadata.brokers.contains_key(&metadata.controller_id) {
            true => match self.node(metadata.controller_id).await {
                // One forwarded port may stand for several brokers, and each of them forwards to the controller.
                Err(error) if error.is_wrong_node() => self.any().await,
                connected => connected,
            },
            false => self.any().await,
        }
    }

    /// Runs `attempt` until it succeeds, fails with a non-retriable error, or times out.
    pub async fn retry<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T, ClientError>) -> Result<T, ClientError> {
        let mut retries = self.retries();
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) => retries.after(error).await?,
            }
        }
    }

    /// For attempts that `retry` cannot run: a future with a closure that awaits cannot be sent to another thread.
    pub fn retries(&self) -> Retries<'_> {
        Retries::new(&self.config, self.config.api_timeout)
    }
}

/// `None` also while the slot's node is being dialled.
fn open_in(slot: &Slot) -> Option<Arc<Connection>> {
    slot.try_lock().ok()?.clone().filter(|connection| !connection.is_closed())
}

/// One exchange. If it takes long, it is said who keeps the caller waiting.
async fn call_with_timeout<R: Request>(connection: &Connection, request: &R) -> Result<R::Response, ClientError> {
    let mut response = pin!(connection.call(request));
    tokio::select! {
        biased;
        response = &mut response => return response,
        () = tokio::time::sleep(ANSWER_AWAITED_AFTER) => {
            tracing::warn!(target: "dohle_client::cluster", "Waiting for {} to respond to {}", connection.address(), R::KEY.name());
        }
    }
    response.await
}

/// What is final, or else all that went wrong.
fn none_reached(failures: Vec<ClientError>) -> ClientError {
    let mut reasons: Vec<String> = Vec::new();
    for failure in failures {
        match failure {
            ClientError::Unreachable { address, reason } => reasons.push(format!("{address} ({reason})")),
            failure if failure.is_retriable() => reasons.push(failure.to_string()),
            failure => return failure,
        }
    }
    reasons.dedup();
    ClientError::Unreachable {
        address: reasons.join(", "),
        reason: "no server is left to try".to_owned(),
    }
}

fn metadata_request(topics: Topics<'_>, version: i16) -> MetadataRequest {
    let topic = |name: &Arc<str>| MetadataRequestTopic {
        name: Some(name.to_string()),
        ..Default::default()
    };
    let (topics, create_missing) = match topics {
        Topics::All => (None, false),
        Topics::None => (Some(Vec::new()), false),
        Topics::Named { names, create_missing } => (Some(names.iter().map(topic).collect()), create_missing),
    };
    // Older versions cannot refuse the creation.
    let allow_auto_topic_creation = create_missing || version < 4;
    MetadataRequest {
        topics,
        allow_auto_topic_creation,
        ..Default::default()
    }
}

fn no_leader(metadata: &ClusterMetadata, partition: &TopicPartition) -> ClientError {
    let code = match metadata.topics.get(&partition.topic) {
        Some(topic) if topic.error != ErrorCode::None => topic.error,
        Some(topic) if topic.partition(partition.partition).is_some() => ErrorCode::LeaderNotAvailable,
        _ => ErrorCode::UnknownTopicOrPartition,
    };
    ClientError::refused(code.code(), None)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_caller_that_is_no_longer_polled_blocks_no_other_connection_attempt() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let cluster = Cluster::unconnected(ClientConfig::for_servers(&listener.local_addr().unwrap().to_string()).unwrap());
        let _closer = AbortOnDropHandle::new(tokio::spawn(async move { while listener.accept().await.is_ok() {} }));
        let mut suspended = pin!(cluster.any());
        assert!(suspended.as_mut().now_or_never().is_none());
        let other = tokio::time::timeout(Duration::from_secs(60), cluster.any()).await;
        assert!(other.expect("the attempt ends").is_err());
    }
}
