//! Starts the parts of a node and shuts them down, in order.

use std::future;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dohle_audit::AuditLog;
use dohle_broker::dispatch::Dispatcher;
use dohle_broker::metrics::clients::ClientMetrics;
use dohle_broker::metrics::kafka_counters::KafkaCounters;
use dohle_broker::metrics::process::Process;
use dohle_broker::metrics::senders::Senders;
use dohle_broker::state::BrokerState;
use dohle_controller_runtime::metadata_level::{self, UnfinishedUpgrade};
use dohle_controller_runtime::{
    ClusterIdMismatch, ControllerClient, InitialUsersError, NodeConnections, ProducerIds, QuorumMembership, VotersError, active_controller,
    auto_join, identity, initial_users, majority, voters,
};
use dohle_coordinator::differences::Difference;
use dohle_coordinator_runtime::{
    DisconnectedProducers, EndOffsets, GroupCoordinator, MarkerSender, ShareCoordinator, ShareStateClient, Takeovers,
    TransactionCoordinator, TransactionVerifier, hanging_transactions,
};
use dohle_metadata::controller::Controller;
use dohle_metadata::image::ClusterImage;
use dohle_mirror_runtime::Mirrors;
use dohle_network::{Authorizer, BoundListener, ClientObserver, ConnectionServices, ListenError, Quotas, ServerMetrics, Service, acceptor};
use dohle_node_config::config::{Endpoint, KafkaNames, Listener, NodeConfig, Settings, Voters};
use dohle_node_config::{config, memory};
use dohle_protocol::id::BrokerId;
use dohle_protocol::scram_mechanism::ScramMechanism;
use dohle_quorum::{Quorum, QuorumConfig};
use dohle_registry_runtime::SchemaRegistry;
use dohle_replication_runtime::{
    LogDirectory, RejectedBatches, ReplicaNode, cleaner, fetcher, housekeeping, isr_sender, log_starts, mover, repairer, scrubber,
};
use dohle_service::system;
use dohle_share_runtime::ShareManager;
use dohle_storage::limits::RECOVERY_CHECK_INTERVAL;
use dohle_storage::{Disk, LogDir, LogDirError, METADATA_LOG_DIR, MetaProperties, RealDisk};
use dohle_tier_runtime::{Store, TieredStorage, open_store, store_settings};
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::control_runtime::ControlRuntime;
use crate::log_directories::lost_metadata::{self, LostMetadataError};
use crate::log_directories::{self, Footprint, LockedDirectories, LogDirectories, keep_metadata_private};
use crate::membership::{Member, RegistrationError, RegistrationInfo, suspended_writes};
use crate::metadata_applier::MetadataApplier;
use crate::metrics_exporter::Exporter;
use crate::request_workers::RequestWorkers;
use crate::zookeeper::{self, ThisNode};
use crate::{http, limits, load_reporter, test_node};

/// A running node. Dropping it without [`Broker::shutdown`] is like a crash.
pub struct Broker {
    state: Arc<BrokerState>,
    addresses: Vec<(String, SocketAddr)>,
    /// Connections of clients and followers.
    connections: TaskGroup,
    /// Connections to this node's controller listeners.
    controllers: TaskGroup,
    background: TaskGroup,
    /// The registration in ZooKeeper.
    zookeeper: TaskGroup,
    /// `None` on a controller-only node, and until the broker has registered.
    member: Option<Member>,
    /// The runtime that started the node, which serves the requests.
    workers: RequestWorkers,
    control: ControlRuntime,
}

#[derive(Default)]
struct TaskGroup {
    stop: CancellationToken,
    tasks: TaskTracker,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    ClusterId(#[from] ClusterIdMismatch),
    #[error(transparent)]
    LogDir(#[from] LogDirError),
    #[error(transparent)]
    LostMetadata(#[from] LostMetadataError),
    #[error(transparent)]
    Voters(#[from] VotersError),
    #[error(transparent)]
    UnfinishedUpgrade(#[from] UnfinishedUpgrade),
    #[error(transparent)]
    InitialUsers(#[from] InitialUsersError),
    #[error(transparent)]
    Quorum(#[from] dohle_quorum::StartError),
    #[error(transparent)]
    Registration(#[from] RegistrationError),
    #[error("{0}")]
    RemoteStore(dohle_tier_runtime::StoreConfigError),
    #[error(transparent)]
    Audit(#[from] dohle_audit::OpenError),
    #[error("failed to start the control thread: {0}")]
    ControlThread(io::Error),
}

impl Broker {
    /// Starts a node, and returns when it serves clients. The future is boxed so that callers do not compile the whole node again.
    pub fn start(config: NodeConfig) -> BoxFuture<'static, Result<Broker, StartError>> {
        Broker::start_on(Arc::new(RealDisk::new().with_cache_factor(memory::cache_factor())), config)
    }

    /// Like [`Broker::start`], on the given disk. Tests pass one that fails.
    pub fn start_on(disk: Arc<dyn Disk>, config: NodeConfig) -> BoxFuture<'static, Result<Broker, StartError>> {
        Box::pin(async move {
            let footprint = Footprint::of(&config, &*disk);
            let started = Broker::begin(Arc::clone(&disk), config).await;
            // Clean up after a failure, unless another process holds the directory's lock and so owns its contents.
            if !matches!(started, Ok(_) | Err(StartError::LogDir(LogDirError::Locked { .. }))) {
                footprint.remove(&*disk);
            }
            started
        })
    }

    async fn begin(disk: Arc<dyn Disk>, config: NodeConfig) -> Result<Broker, StartError> {
        // Bind before touching the disk: a port in use is the most common mistake.
        let clients = bind(&config, &config.listeners.clients)?;
        let controllers = bind(&config, &config.listeners.controllers)?;
        let control = ControlRuntime::start().map_err(StartError::ControlThread)?;
        let http_listener = control.run(http::bind(config.metrics_listener.clone())).await?;
        let store = open_store(&config).map_err(StartError::RemoteStore)?;
        let known_id = identity::cluster_id(&*disk, &config.log_dirs)?;
        let is_new = known_id.is_none();
        let is_first_start = is_new || disk.list(&config.log_dirs[0].join(METADATA_LOG_DIR)).is_err();
        let voting = QuorumMembership::resolve(&config, &*disk, &controllers)?;
        let was_member = check_directories(&config, &*disk, known_id.as_deref(), &voting)?;
        if voting.is_alone() {
            // Listen at once, so that connections queue: clients of a single node have no other to try.
            clients.iter().try_for_each(BoundListener::listen)?;
        }
        // A single voter need not wait for the quorum to agree on a cluster id.
        let configured_id = known_id.or_else(|| config.cluster_id.clone());
        let cluster_id = configured_id.or_else(|| voting.is_alone().then(identity::new_cluster_id));
        let locked = LockedDirectories::lock(&config, &disk)?;
        let audit = Arc::new(AuditLog::open_for_node(
            &config.audit_settings(),
            Some(config.node_id),
            dohle_controller_runtime::is_in_node_log,
        )?);
        let metadata_disk = locked.metadata_disk();
        let directories = match &cluster_id {
            Some(cluster_id) if needs_identity_first(&config, &*disk) => Directories::Open(locked.open(&config, cluster_id)?),
            _ => Directories::Locked(locked),
        };
        let peers = NodeConnections::on(control.handle().clone(), config.node_id, config.outgoing.to_controllers.clone());
        let mut is_logged = false;
        let quorum = loop {
            match start_quorum(&config, &voting, was_member, cluster_id.clone(), &peers, &metadata_disk, &control).await {
                // Wait instead of exiting: restarting the process would not free disk space.
                Err(StartError::Quorum(dohle_quorum::StartError::Disk { path, source })) if metadata_disk.report(&source) => {
                    if !std::mem::replace(&mut is_logged, true) {
                        LogDir::remove_deleted(&*metadata_disk, &config.log_dirs[0]);
                        tracing::warn!("waiting until {} can be written: {source}", path.display());
                    }
                    tokio::time::sleep(RECOVERY_CHECK_INTERVAL).await;
                }
                started => break started?,
            }
        };
        let mut node = Broker::assemble(assemble(config, quorum, peers, store, audit), control);
        let controller = controllers.first().map(BoundListener::reachable);
        node.serve(controllers)?;
        node.member = tokio::select! {
            joined = node.join(directories, &clients, controller) => joined?,
            failure = node.failed() => return Err(dohle_quorum::StartError::Raft(failure).into()),
        };
        let state = Arc::clone(&node.state);
        record_start(&state, is_new, is_first_start);
        node.maintain_logs();
        node.background.spawn(|stop| {
            let (transactions, groups) = (Arc::clone(&state.transactions), Arc::clone(&state.groups));
            hanging_transactions::run(transactions, groups, state.peers.clone(), stop)
        });
        if let Some(listener) = http_listener {
            node.spawn_control(|stop| http::serve(node.http_parts(), listener, stop));
        }
        node.addresses = clients.iter().flat_map(named_addresses).collect();
        node.register_in_zookeeper(&clients);
        for listener in clients {
            node.connections.accept(listener, &state)?;
        }
        Ok(node)
    }

    fn http_parts(&self) -> http::NodeParts {
        let state = &self.state;
        http::NodeParts {
            controller: Arc::clone(&state.controller),
            authorizer: Arc::clone(&state.authorizer),
            node: Arc::clone(&state.replica_node),
            metrics: Arc::new(Exporter::new(state)),
            workers: self.workers.clone(),
        }
    }

    /// Starts a background task on the thread that is reserved for Raft, the controller and heartbeats.
    fn spawn_control<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(CancellationToken) -> F) {
        let _entered = self.control.handle().enter();
        self.background.spawn(task);
    }

    fn maintain_logs(&self) {
        let node = || Arc::clone(&self.state.replica_node);
        self.background.spawn(|stop| housekeeping::run(node(), stop));
        self.background.spawn(|stop| cleaner::run(node(), stop));
        self.background.spawn(|stop| mover::run(node(), stop));
        self.background.spawn(|stop| scrubber::run(node(), stop));
        self.background.spawn(|stop| repairer::run(node(), stop));
    }

    /// Starts the controller listeners. They must serve before the cluster id is known, or several voters could never form a quorum.
    fn serve(&self, controllers: Vec<BoundListener>) -> Result<(), ListenError> {
        let _entered = self.control.handle().enter();
        let mut controllers = controllers.into_iter();
        controllers.try_for_each(|listener| self.controllers.accept(listener, &self.state))
    }

    /// Joins the cluster and starts applying its metadata. Returns when the broker is unfenced and leads its partitions. `controller` is
    /// the address of this node's controller listener.
    async fn join(
        &self,
        directories: Directories,
        clients: &[BoundListener],
        controller: Option<Endpoint>,
    ) -> Result<Option<Member>, StartError> {
        let state = &self.state;
        let cluster_id = self.join_quorum(controller).await?;
        // Start the controller first: opening logs may be slow, and this broker may have to wait for its old registration to be fenced.
        if state.config.roles.controller {
            self.spawn_control(|stop| active_controller::run(Arc::clone(&state.controller), stop));
        }
        let directories = match directories {
            Directories::Open(directories) => directories,
            Directories::Locked(locked) => locked.open_as_agreed(&state.config, &cluster_id)?,
        };
        if let Some(warning) = state.quorum.status().warning.filter(|_| state.config.roles.controller) {
            tracing::warn!("{warning}");
        }
        let ended_epoch = directories.ended_epoch();
        let remembered_cluster = self.attach(directories);
        let member = if state.config.roles.broker {
            remembered_cluster.check(&state.controller).await?;
            let (node, controller) = (Arc::clone(&state.replica_node), Arc::clone(&state.controller));
            let info = RegistrationInfo::new(clients);
            let control = self.control.handle();
            let member = Member::join(node.clone(), controller.clone(), info, ended_epoch, control, self.workers.clone()).await?;
            self.background.spawn(|stop| load_reporter::run(node, controller, stop));
            Some(member)
        } else {
            None
        };
        log_directories::activate(
            &state.config,
            state.replicas.directories().iter().map(|directory| directory.files()),
        )?;
        let subscription = state.quorum.subscribe();
        let settings = Settings::of(&subscription.start.image, state.services.me, &state.config.values);
        state.settings.store(Arc::new(settings));
        let applier = MetadataApplier {
            node: Arc::clone(&state.replica_node),
            controller: Arc::clone(&state.controller),
            authorizer: Arc::clone(&state.authorizer),
            quotas: Arc::clone(&state.quotas),
            kafka_counters: Arc::clone(&state.kafka_counters),
            groups: Arc::clone(&state.groups),
            transactions: Arc::clone(&state.transactions),
            shares: Arc::clone(&state.share_state.coordinator),
            schema_registry: Arc::clone(&state.schema_registry),
            history: Arc::clone(&state.cluster_history),
        };
        let applied = Arc::clone(&subscription.start.image);
        applier.start(subscription.start).await;
        self.background
            .spawn(|stop| log_directories::hangs::watch_disks(&state.replica_node, stop));
        self.background.spawn(|stop| applier.follow(applied, subscription.changes, stop));
        // Listen before the broker is unfenced, so that no client that learns of it is refused.
        clients.iter().try_for_each(BoundListener::listen)?;
        if let Some(member) = &member {
            self.start_replication();
            member.lead().await?;
            self.background.spawn(|stop| Arc::clone(&state.schema_registry).start(stop));
        }
        self.spawn_control(|stop| majority::watch(Arc::clone(&state.controller), stop));
        Ok(member)
    }

    /// Returns the cluster id, once this node has metadata at a level that it can run at. It touches no partition.
    async fn join_quorum(&self, controller: Option<Endpoint>) -> Result<String, StartError> {
        let state = &self.state;
        let joined = async {
            if let Some(address) = controller.filter(|_| state.config.quorum.auto_join) {
                auto_join::become_voter(&state.controller, &address).await?;
            }
            Ok::<_, StartError>(voters::waiting(&state.controller, state.quorum.cluster_id()).await?)
        };
        let has_level = async { Ok(metadata_level::wait_for_minimum(&state.controller).await?) };
        let (cluster_id, ()) = tokio::try_join!(biased; joined, has_level)?;
        Ok(cluster_id)
    }

    /// Gives the log directories to the replica manager. Returns the topics and brokers recorded in them, to detect lost metadata.
    fn attach(&self, directories: LogDirectories) -> lost_metadata::RememberedCluster {
        let state = &self.state;
        let LogDirectories { working, missing } = directories;
        if let Some(directory_id) = working.first().and_then(|directory| directory.meta().directory_id) {
            state.quorum.set_directory_id(directory_id);
        }
        let working = Vec::from_iter(working.into_iter().map(LogDirectory::new));
        let remembered_cluster = lost_metadata::RememberedCluster::of(&working);
        state.replicas.attach(working, missing);
        remembered_cluster
    }

    /// Starts the tasks of a registered broker: replica fetchers, ISR changes, transaction markers and tiered storage.
    fn start_replication(&self) {
        let state = &self.state;
        self.background.spawn(|stop| fetcher::run(Arc::clone(&state.replica_node), stop));
        let (node, controller) = (Arc::clone(&state.replica_node), Arc::clone(&state.controller));
        let alter_partition = move |request, timeout| {
            let controller = Arc::clone(&controller);
            async move { controller.change(request, timeout).await }
        };
        self.background
            .spawn(|stop| log_starts::run(Arc::clone(&node), alter_partition.clone(), stop));
        self.background.spawn(|stop| isr_sender::run(node, alter_partition, stop));
        self.background
            .spawn(|stop| suspended_writes::redirect(Arc::clone(&state.replica_node), Arc::clone(&state.controller), stop));
        let markers = MarkerSender::new(
            Arc::clone(&state.replica_node),
            Arc::clone(&state.groups),
            Arc::clone(&state.transactions),
            Arc::clone(&state.producer_ids),
            state.peers.clone(),
        );
        self.background.spawn(|stop| Arc::new(markers).run(stop));
        self.background.spawn(|stop| Arc::clone(&state.groups).monitor(stop));
        self.background.spawn(|stop| Arc::clone(&state.client_observer).run(stop));
        self.background.spawn(|stop| Arc::clone(&state.tier).run(stop));
        self.background
            .spawn(|stop| Arc::clone(&state.cluster_history).follow_elections(Arc::clone(&state.quorum), stop));
        self.background.spawn(|stop| Arc::clone(&state.mirrors).run(stop));
        if matches!(store_settings(&state.config), Ok(Some(_))) {
            let backups = Arc::clone(&state.backups);
            let node = Arc::clone(&state.replica_node);
            let tier = Arc::clone(&state.tier);
            self.background
                .spawn(|stop| async move { backups.run(node, || tier.writable_store(), stop).await });
        }
    }

    /// Starts the registration in ZooKeeper in the background. The node does not depend on it.
    fn register_in_zookeeper(&self, clients: &[BoundListener]) {
        if let Some(ensemble) = self.state.config.zookeeper.clone() {
            let listeners = clients
                .iter()
                .map(|bound| (bound.listener.name.clone(), bound.listener.protocol, bound.reachable()));
            let node = ThisNode {
                controller: Arc::clone(&self.state.controller),
                listeners: listeners.collect(),
            };
            self.zookeeper.spawn(|stop| zookeeper::run(ensemble, node, stop));
        }
    }

    /// Names of the listeners for clients, and the addresses that they are bound to.
    pub fn listeners(&self) -> &[(String, SocketAddr)] {
        &self.addresses
    }

    /// The broker's schema registry. Every broker has one for validation; it serves clients only if the caller adds an HTTP server.
    pub fn schema_registry(&self) -> &Arc<SchemaRegistry> {
        &self.state.schema_registry
    }

    /// Returns a function from a user to the names of the SASL mechanisms for which that user has a password.
    pub fn password_mechanisms(&self) -> impl Fn(&str) -> Vec<&'static str> + Send + Sync + use<> {
        let state = Arc::downgrade(&self.state);
        move |user: &str| {
            let Some(state) = state.upgrade() else { return Vec::new() };
            let image = state.quorum.image();
            let scram = ScramMechanism::ALL
                .into_iter()
                .filter(|mechanism| image.scram_credential(user, *mechanism).is_some());
            scram
                .map(ScramMechanism::name)
                .chain(state.config.has_plain_password(user).then_some("PLAIN"))
                .collect()
        }
    }

    /// The node's audit log, which the servers in its process share.
    pub fn audit_log(&self) -> &Arc<AuditLog> {
        &self.state.audit
    }

    /// Creates the topics that a container is configured to start with. Those that need more brokers are created in the background.
    pub(crate) async fn create_topics(&self, mut topics: dohle_container::InitialTopics) {
        let controller = Arc::clone(&self.state.controller);
        topics.create(&controller).await;
        self.background.spawn(|stop| async move {
            stop.run_until_cancelled(topics.create_remaining(&controller)).await;
        });
    }

    /// Calls `notify` once this broker advertises addresses that were set at run time.
    pub(crate) fn on_advertised_change(&self, notify: fn()) {
        let quorum = Arc::clone(&self.state.quorum);
        let me = Some(self.state.services.me);
        let mut versions = quorum.watch();
        self.background.spawn(|stop| async move {
            while !quorum.image().configs().broker(me).contains_key(config::advertised::KEY) {
                let Some(Ok(())) = stop.run_until_cancelled(versions.changed()).await else {
                    return;
                };
            }
            notify();
        });
    }

    /// Calls `note` with the voters of the metadata quorum, once now and again whenever the set of voters changes.
    pub(crate) fn follow_voters(&self, note: impl Fn(&Voters) + Send + 'static) {
        let quorum = Arc::clone(&self.state.quorum);
        let mut versions = quorum.watch();
        let mut noted = voters::known(&quorum);
        note(&noted);
        self.background.spawn(|stop| async move {
            while let Some(Ok(())) = stop.run_until_cancelled(versions.changed()).await {
                let now = voters::known(&quorum);
                if now != noted {
                    note(&now);
                    noted = now;
                }
            }
        });
    }

    /// Returns the reason when this node can no longer follow the metadata. It should exit then, or it would serve stale metadata forever.
    /// Never returns on a single-node cluster, which keeps serving reads.
    pub async fn failed(&self) -> String {
        let failure = self.state.quorum.failed().await;
        if self.state.controller.is_alone() {
            return future::pending().await;
        }
        failure
    }

    /// Returns the voter of another cluster that addresses this node as a member, if this node is the only one of its own cluster.
    pub(crate) async fn claimed_while_alone(&self) -> String {
        let mut claimed = self.state.quorum.claimed();
        let peer = claimed.wait_for(Option::is_some).await.ok().and_then(|peer| peer.clone());
        match peer.filter(|_| self.state.controller.is_alone()) {
            Some(peer) => peer,
            None => future::pending().await,
        }
    }

    /// Returns when another process has registered with this broker's id. This process should exit then.
    pub async fn superseded(&self) {
        match &self.member {
            Some(member) => member.superseded().await,
            None => future::pending().await,
        }
    }

    /// Finishes the requests in flight, closes the logs, and marks the shutdown as clean in the log directories.
    /// Returns how many records, acknowledged with `acks=1`, the next leaders may lack.
    pub fn shutdown(self) -> BoxFuture<'static, i64> {
        Box::pin(self.end())
    }

    async fn end(mut self) -> i64 {
        let mut abandoned = 0;
        self.zookeeper.end().await;
        let is_alone = self.state.controller.is_alone();
        if let Some(member) = self.member.as_mut().filter(|_| !is_alone) {
            tokio::join!(self.state.backups.finish(), self.state.tier.finish());
            // Controlled shutdown: leadership moves while clients are still served.
            abandoned = member.leave().await;
        }
        // Close the coordinators first, so that members with a pending JoinGroup look for another one instead of waiting.
        self.state.groups.shards.close();
        self.state.transactions.shards.close();
        self.connections.end_within(limits::SHUTDOWN_DRAIN_MAX).await;
        // Close the share coordinator only now, so that the acknowledgements of the last requests are written.
        self.state.share_manager.close();
        self.state.share_state.coordinator.shards.close();
        if is_alone {
            tokio::join!(self.state.backups.finish(), self.state.tier.finish());
        }
        self.background.end().await;
        self.state.share_state.coordinator.shards.ended().await;
        self.state.groups.shards.ended().await;
        self.state.transactions.shards.ended().await;
        if let Some(member) = self.member.as_mut().filter(|_| is_alone) {
            // A single node leaves only now, so that clients do not see an empty broker list while their last requests complete.
            member.leave().await;
        }
        if let Err(error) = self.state.quorum.shutdown().await {
            tracing::error!(%error, "failed to shut down the metadata quorum");
        }
        // The controller listeners close last, because a new quorum leader may have had to reach this node.
        self.controllers.end_within(limits::PEER_DRAIN_MAX).await;
        let state = Arc::clone(&self.state);
        let close = move || {
            let version = state.quorum.version();
            state
                .replicas
                .directories()
                .iter()
                .for_each(|directory| state.replicas.remember(directory, &version));
            state.replicas.close(state.epoch.get());
            state.audit.close();
        };
        let closed = system::spawn_blocking(close).await;
        if let Err(error) = closed {
            tracing::error!(%error, "failed to close the logs");
        }
        abandoned
    }

    fn assemble(state: Arc<BrokerState>, control: ControlRuntime) -> Broker {
        Broker {
            workers: RequestWorkers::new(Handle::current(), state.config.broker_session_timeout()),
            control,
            state,
            addresses: Vec::new(),
            connections: TaskGroup::default(),
            controllers: TaskGroup::default(),
            background: TaskGroup::default(),
            zookeeper: TaskGroup::default(),
            member: None,
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.connections.stop.cancel();
        self.controllers.stop.cancel();
        self.background.stop.cancel();
        self.zookeeper.stop.cancel();
        self.state.groups.shards.close();
        self.state.transactions.shards.close();
        self.state.share_manager.close();
        self.state.share_state.coordinator.shards.close();
    }
}

impl TaskGroup {
    fn accept(&self, listener: BoundListener, state: &Arc<BrokerState>) -> Result<(), ListenError> {
        let service: Arc<dyn Service> = if !listener.listener.is_controller
            && let Some(injector) = test_node::fault_injector(state)
        {
            injector
        } else {
            Arc::new(Dispatcher { broker: Arc::clone(state) })
        };
        acceptor::serve(listener, &service, &state.connection_services, &self.stop, &self.tasks)
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(CancellationToken) -> F) {
        // Boxed, so that tokio's task code is compiled once.
        self.tasks.spawn(futures_util::FutureExt::boxed(task(self.stop.clone())));
    }

    async fn end(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    async fn end_within(&self, limit: Duration) {
        if tokio::time::timeout(limit, self.end()).await.is_err() {
            let connections = self.tasks.len();
            tracing::warn!(connections, "shutting down with requests still in flight");
        }
    }
}

/// The log directories during startup.
enum Directories {
    /// The directories are only locked, until the quorum has agreed on the cluster id.
    Locked(LockedDirectories),
    Open(LogDirectories),
}

/// Whether `meta.properties` must be written before the metadata log. The next startup would refuse a metadata log without it.
fn needs_identity_first(config: &NodeConfig, disk: &dyn Disk) -> bool {
    config.roles.controller && matches!(MetaProperties::read(disk, &config.log_dirs[0]), Ok(None))
}

/// `is_new` is whether the log directories had no cluster id. Formatted ones have it before the first start.
fn record_start(state: &BrokerState, is_new: bool, is_first_start: bool) {
    state.process.set_first_start(is_first_start);
    if is_new {
        tracing::info!("this node belongs to cluster {} now", state.cluster_id());
    }
}

/// Runs the read-only startup checks. Returns whether this node is a controller that has been in a cluster.
fn check_directories(
    config: &NodeConfig,
    disk: &dyn Disk,
    cluster_id: Option<&str>,
    voting: &QuorumMembership,
) -> Result<bool, StartError> {
    log_directories::check(config, disk, cluster_id, voting.is_alone())?;
    // Refuse Kafka's metadata log in any directory: Kafka's brokers have a copy of it too.
    let metadata_dir = config.values.optional("metadata.log.dir").map(PathBuf::from);
    for dir in config.log_dirs.iter().chain(&metadata_dir) {
        dohle_quorum::reject_kafka_directory(disk, &dir.join(METADATA_LOG_DIR))?;
    }
    controller(config, disk)?;
    Ok(config.roles.controller && lost_metadata::check_log(config, disk, voting.is_alone())?)
}

fn bind(config: &NodeConfig, listeners: &[Listener]) -> Result<Vec<BoundListener>, ListenError> {
    let bind_one = |listener: &Listener| BoundListener::bind(listener, config.listeners.other_wildcard(listener));
    listeners.iter().map(bind_one).collect()
}

async fn start_quorum(
    config: &NodeConfig,
    voting: &QuorumMembership,
    was_member: bool,
    cluster_id: Option<String>,
    peers: &NodeConnections,
    disk: &Arc<dyn Disk>,
    control: &ControlRuntime,
) -> Result<Quorum, StartError> {
    let quorum = QuorumConfig {
        node_id: config.quorum_id(),
        role: voting.role,
        cluster_id,
        dir: config.log_dirs[0].join(METADATA_LOG_DIR),
        voters: voting.voters.clone(),
        deployment: voters::deployment(config, was_member),
        bootstrap: voting.bootstrap.clone(),
        peers: Arc::new(peers.clone()),
        controller: controller(config, &**disk)?,
    };
    let quorum = control.run(Quorum::start(quorum, Arc::clone(disk))).await?;
    keep_metadata_private(config, quorum.watch());
    voting.warn_if_separate(config, &quorum);
    voting.check_listener(config, &quorum)?;
    Ok(quorum)
}

/// Builds the controller's state machine from the configuration.
fn controller(config: &NodeConfig, disk: &dyn Disk) -> Result<Controller, InitialUsersError> {
    let users = config.roles.controller.then(|| initial_users::read(disk, &config.log_dirs[0]));
    let levels = config
        .roles
        .controller
        .then(|| initial_users::read_features(disk, &config.log_dirs[0]));
    let differences = Settings::of(&ClusterImage::default(), BrokerId(config.node_id), &config.values).differences;
    Ok(Controller {
        initial_users: users.transpose()?.unwrap_or_default(),
        initial_features: levels.transpose()?.unwrap_or_default(),
        file: config.values.as_map().clone(),
        broker_keys: config.controller_keys(),
        refuses_unenforced_deny: differences.has(Difference::UnenforcedDeny),
        session_timeout_ms: i64::try_from(config.broker_session_timeout().as_millis()).unwrap_or(i64::MAX),
        ..Controller::new(BrokerId(config.node_id))
    })
}

fn named_addresses(bound: &BoundListener) -> impl Iterator<Item = (String, SocketAddr)> {
    let name = bound.listener.name.clone();
    bound.addresses().into_iter().map(move |address| (name.clone(), address))
}

fn assemble(config: NodeConfig, quorum: Quorum, peers: NodeConnections, store: Option<Store>, audit: Arc<AuditLog>) -> Arc<BrokerState> {
    let me = BrokerId(config.node_id);
    let metrics = Arc::new(ServerMetrics::new(config.kafka_metric_names() == KafkaNames::Confluent));
    let (config, quorum) = (Arc::new(config), Arc::new(quorum));
    let observer = Arc::new(ClientObserver::new(Arc::clone(&audit)));
    let authorizer = Arc::new(Authorizer::new(&config, &quorum, &metrics, &observer));
    let quotas = Arc::new(Quotas::new(&config, &metrics));
    let controller = ControllerClient::new(config.clone(), quorum.clone(), peers, authorizer.clone(), quotas.clone(), &audit);
    let controller = Arc::new(controller);
    let peers = NodeConnections::new(config.node_id, config.outgoing.to_brokers.clone());
    let node = Arc::new(ReplicaNode::new(config, quorum));
    let (settings, connections) = (Arc::clone(&node.settings), Arc::clone(&node.services.connections));
    let connection_services = ConnectionServices::new(&node.config, settings, Arc::clone(&metrics), connections, &quotas, &observer);
    let transactions = Arc::new(TransactionCoordinator::new(Arc::clone(&node), Arc::clone(&controller)));
    let shares = ShareCoordinator::new(Arc::clone(&node), Arc::clone(&controller));
    let share_state = Arc::new(ShareStateClient::new(shares, peers.clone()));
    let share_manager = ShareManager::new(Arc::clone(&node), Arc::clone(&share_state), Arc::clone(&controller), peers.clone());
    let groups = GroupCoordinator::new(Arc::clone(&node), Arc::clone(&controller), Arc::clone(&share_state));
    let schema_registry = SchemaRegistry::new(
        Arc::clone(&node),
        Arc::clone(&controller),
        Arc::clone(&groups),
        Arc::clone(&authorizer),
    );
    let tier = TieredStorage::new(Arc::clone(&node), Arc::clone(&controller), store);
    Arc::new(BrokerState {
        apis: &dohle_broker_admin::SERVED_APIS,
        config: Arc::clone(&node.config),
        settings: Arc::clone(&node.settings),
        quorum: Arc::clone(&node.quorum),
        authorizer,
        audit,
        quotas,
        suspects: Arc::clone(&node.suspects),
        producer_ids: Arc::new(ProducerIds::new(me, Arc::clone(&node.epoch), Arc::clone(&controller))),
        mirrors: Mirrors::new(&node, &controller, &groups, &share_state, &tier),
        groups,
        schema_registry: Arc::new(schema_registry),
        transaction_verifier: TransactionVerifier::new(Arc::clone(&node), Arc::clone(&transactions), peers.clone()),
        clients: Arc::new(DisconnectedProducers::new(node.clone(), transactions.clone(), peers.clone())),
        transactions,
        share_state,
        end_offsets: EndOffsets::new(Arc::clone(&node)),
        share_manager: Arc::new(share_manager),
        backups: Arc::default(),
        cluster_history: Arc::default(),
        tier,
        peers,
        controller,
        epoch: Arc::clone(&node.epoch),
        replicas: Arc::clone(&node.replicas),
        services: Arc::clone(&node.services),
        takeovers: Takeovers::default(),
        rejected_batches: RejectedBatches::default(),
        fetch_sessions: Arc::clone(&node.fetch_sessions),
        connection_services: Arc::new(connection_services),
        response_budget: Arc::new(Semaphore::new(memory::budget(limits::RESPONSE_BUDGET_BYTES))),
        metrics,
        kafka_counters: Arc::new(KafkaCounters::new(&node.config)),
        client_observer: observer,
        senders: Senders::default(),
        client_metrics: Arc::new(ClientMetrics::new(&node.config)),
        process: Arc::new(Process::starting_now()),
        replica_node: node,
    })
}
