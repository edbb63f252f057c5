//! The metadata quorum as one node sees it: formation, restart, requests, subscriptions, shutdown.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dohle_metadata::controller::{Controller, ControllerReply, ControllerRequest};
use dohle_metadata::image::ClusterImage;
use dohle_raft::runtime::{AsyncRuntime, Runtime, Tokio};
use dohle_raft::{ClusterName, Deployment, Group, GroupConfig, Leader, NodeId, Peers, QuorumStatus, Reachable, Role, VoterChangeError};
use dohle_storage::Disk;
use futures_util::future::{self, Either};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use crate::activity::{CountedPeers, QuorumActivity, SharedActivity};
use crate::cluster_name::{ClusterIdWriter, random_name};
use crate::controller_loop::{ControllerLoop, Submission};
use crate::log_end;
use crate::publisher::{MetadataVersion, Publisher, Subscription};
use crate::start_error::{StartError, reject_kafka_directory};
use crate::state_machine::MetadataStateMachine;
use crate::submit_error::SubmitError;
use crate::{METADATA, limits, stopped};

#[derive(Clone)]
pub struct QuorumConfig {
    pub node_id: NodeId,
    pub role: Role,
    /// The id for a new cluster, which an existing cluster must match. `None` if it is not known yet.
    pub cluster_id: Option<String>,
    /// The directory of the metadata log, `<log.dir>/__cluster_metadata-0`, which is created if missing. An observer needs none.
    pub dir: PathBuf,
    /// The initial voters and their addresses, the same on all of them.
    /// Once the quorum is formed, the log defines the voters. If empty, the node observes until it is added to a quorum.
    pub voters: BTreeMap<NodeId, String>,
    pub deployment: Deployment,
    /// Additional addresses, without node ids, from which an observer may fetch.
    pub bootstrap: Vec<String>,
    pub peers: Arc<dyn Peers>,
    /// The controller logic, which turns requests into records while this node is the leader.
    pub controller: Controller,
}

/// The metadata quorum, as seen from one node. Its tasks end when it is dropped.
pub struct Quorum<R: Runtime = Tokio> {
    dir: PathBuf,
    /// The expected cluster id; `None` accepts any.
    configured: Option<String>,
    initial_voters: BTreeMap<NodeId, String>,
    was_member: bool,
    publisher: Arc<Publisher>,
    /// The metadata with the users and ACLs from unapplied log entries, for use at startup. Dropped once this node has caught up.
    log_end: Mutex<Option<MetadataVersion>>,
    activity: SharedActivity,
    /// The controller loop's queue, or `None` on an observer.
    requests: Option<mpsc::Sender<Submission>>,
    pub(crate) group: Group<R>,
}

impl<R: Runtime> Quorum<R> {
    /// Forms the quorum if the directory is empty, and restores it otherwise.
    /// A sole voter is the leader, with all metadata applied, when this returns. Other nodes must first wait for [`Quorum::cluster_id`].
    pub async fn start(config: QuorumConfig, disk: Arc<dyn Disk>) -> Result<Quorum<R>, StartError> {
        if config.role == Role::Voter {
            reject_kafka_directory(&*disk, &config.dir)?;
        }
        let was_member = config.deployment.was_member;
        let state_machine = MetadataStateMachine::default();
        let publisher = Arc::clone(&state_machine.publisher);
        let activity = Arc::clone(&state_machine.activity);
        let group = GroupConfig {
            group: METADATA,
            node_id: config.node_id,
            role: config.role,
            cluster: cluster_name(config.cluster_id.clone(), stopped::origin(&*disk, &config.dir)?, &publisher),
            dir: config.dir.clone(),
            voters: config.voters.clone(),
            deployment: config.deployment,
            bootstrap: config.bootstrap,
            peers: Arc::new(CountedPeers {
                inner: config.peers,
                activity: Arc::clone(&activity),
            }),
        };
        let (group, proposer) = Group::start(group, state_machine, disk).await?;
        let log_end = log_end::read(&group, &publisher.current()).map_err(|source| StartError::Disk {
            path: config.dir.clone(),
            source,
        })?;
        let mut quorum = Quorum {
            log_end: Mutex::new(log_end),
            dir: config.dir,
            configured: config.cluster_id,
            initial_voters: config.voters,
            was_member,
            publisher,
            activity: Arc::clone(&activity),
            requests: None,
            group,
        };
        if config.role == Role::Voter {
            let (requests, queue) = mpsc::channel(limits::REQUESTS_QUEUED_MAX);
            let controller_loop = ControllerLoop::new(config.controller, proposer, Arc::clone(&quorum.publisher), activity, queue);
            drop(R::Async::spawn(controller_loop.run()));
            quorum.name_cluster(config.node_id, &requests).await?;
            quorum.requests = Some(requests);
        }
        Ok(quorum)
    }

    /// Writes the cluster id if there is none. A sole voter does so at once.
    /// Any other voter does so in a background task once it leads, because it must serve the other voters until then.
    async fn name_cluster(&self, node_id: NodeId, requests: &mpsc::Sender<Submission>) -> Result<(), StartError> {
        let cluster_id = self.configured.clone().unwrap_or_else(random_name::<R>);
        if !self.group.was_alone() {
            let naming = ClusterIdWriter {
                node_id,
                cluster_id,
                requests: requests.downgrade(),
                publisher: Arc::clone(&self.publisher),
                leader: self.group.watch_leader(),
            };
            drop(R::Async::spawn(naming.run::<R>()));
            return Ok(());
        }
        let named = match submit_to(requests, ControllerRequest::Bootstrap { cluster_id }).await {
            Ok(_) => self.cluster_id().await.map(drop),
            Err(error) => Err(StartError::Raft(error.to_string())),
        };
        if named.is_err()
            && let Err(error) = self.shutdown().await
        {
            tracing::error!(%error, "the metadata quorum did not shut down cleanly");
        }
        named
    }

    /// Waits until the cluster id is committed and applied here, and returns it. This node must not use the metadata before that.
    pub async fn cluster_id(&self) -> Result<String, StartError> {
        let mut versions = self.watch();
        let mut refused = self.group.refused();
        let found = {
            let named = std::pin::pin!(versions.wait_for(|version| version.image.cluster_id().is_some()));
            let refused = std::pin::pin!(refused.wait_for(Option::is_some));
            let ended = std::pin::pin!(self.group.ended());
            match future::select(future::select(named, refused), ended).await {
                Either::Left((Either::Left((Ok(version), _)), _)) => version.image.cluster_id().map(str::to_owned),
                Either::Left((Either::Right((Ok(refusal), _)), _)) => return Err(StartError::Foreign(refusal.clone().unwrap_or_default())),
                _ => None,
            }
        };
        let found = found.ok_or_else(|| StartError::Raft(self.status().failure.unwrap_or_else(|| "it was shut down".to_owned())))?;
        match &self.configured {
            Some(configured) if *configured != found => Err(StartError::OtherCluster {
                dir: self.dir.clone(),
                found,
                configured: configured.clone(),
            }),
            _ => Ok(found),
        }
    }

    /// Waits until this node fails, and returns the reason. Its metadata then stays stale until a restart. Never returns after a shutdown.
    pub async fn failed(&self) -> String {
        self.group.failed().await
    }

    /// The voter of another cluster, if any, whose quorum has a member with this node's id and address.
    pub fn claimed(&self) -> watch::Receiver<Option<String>> {
        self.group.claimed()
    }

    /// Handles a Raft request that another node sent through its [`Peers`].
    pub async fn serve(&self, request: Bytes) -> Bytes {
        self.group.serve(request).await
    }

    /// Submits a request to the controller, and returns the response once its records are committed and applied here.
    /// Fails unless this node leads.
    pub async fn submit(&self, request: ControllerRequest) -> Result<ControllerReply, SubmitError> {
        let Some(requests) = &self.requests else {
            let leader = self.leader().map(|leader| leader.node_id);
            return Err(SubmitError::NotController { leader });
        };
        submit_to(requests, request).await
    }

    /// The last known active controller. It may already have been replaced.
    pub fn leader(&self) -> Option<Leader> {
        self.group.leader()
    }

    /// The configured voters with which a new quorum is formed, and their addresses.
    pub fn initial_voters(&self) -> &BTreeMap<NodeId, String> {
        &self.initial_voters
    }

    /// Whether this node is known to have been a member of the quorum, so that an empty log means a lost log.
    pub fn was_member(&self) -> bool {
        self.was_member
    }

    /// See [`Group::is_recovering`].
    pub fn is_recovering(&self) -> bool {
        self.group.is_recovering()
    }

    /// See [`Group::admission_wait`].
    pub fn admission_wait(&self) -> Option<String> {
        self.group.admission_wait()
    }

    /// Whether, at startup, every voter's configured address differed from its address in the metadata log.
    pub fn has_moved(&self) -> bool {
        self.group.has_moved()
    }

    /// Whether this voter has applied its whole log.
    /// False on a new leader until it has committed an entry, and while a change is in flight.
    pub fn has_applied_its_log(&self) -> bool {
        self.group.has_applied_its_log()
    }

    pub fn watch_leader(&self) -> watch::Receiver<Option<Leader>> {
        self.group.watch_leader()
    }

    /// Makes a node a voter once it has caught up.
    /// The node must be running with no voters configured. Returns a warning if the new number of voters is even.
    pub async fn add_voter(&self, node_id: NodeId, address: String) -> Result<Option<String>, VoterChangeError> {
        self.group.add_voter(node_id, address).await
    }

    /// Removes a voter. Returns a warning if the new number of voters is even.
    pub async fn remove_voter(&self, node_id: NodeId) -> Result<Option<String>, VoterChangeError> {
        self.group.remove_voter(node_id).await
    }

    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), VoterChangeError> {
        self.group.transfer_leader(to).await
    }

    /// Starts an election without waiting for the lease of a leader whose process has exited.
    /// A false alarm is safe, and costs one election.
    pub async fn leader_is_gone(&self, gone: NodeId) {
        if self.group.leader_is_gone(gone).await {
            tracing::info!("the active controller, node {gone}, is down: this node starts an election");
        }
    }

    /// Waits until most running nodes can connect to this leader, or until it has resigned. Call it before expiring broker sessions.
    pub async fn wait_until_reachable(&self) -> Reachable {
        self.group.wait_until_reachable().await
    }

    /// The time since this node was last in contact with a leader that had a majority, or was such a leader itself.
    pub fn time_without_leader(&self) -> Duration {
        self.group.time_without_leader()
    }

    /// Sets the directory id that an observer sends with its fetches, so that the voters can show it in DescribeQuorum.
    pub fn set_directory_id(&self, directory_id: uuid::Uuid) {
        self.group.set_directory_id(directory_id);
    }

    pub fn image(&self) -> Arc<ClusterImage> {
        self.version().image
    }

    /// The metadata image for authentication and authorization only. Until a restarted voter has caught up, this image includes the users
    /// and ACLs from the unapplied, possibly uncommitted entries of its log.
    pub fn access_image(&self) -> Arc<ClusterImage> {
        let mut log_end = self.log_end.lock();
        log_end.take_if(|ahead| self.has_caught_up() || ahead.offset <= self.version().offset);
        log_end.as_ref().map_or_else(|| self.image(), |ahead| Arc::clone(&ahead.image))
    }

    /// Reports whether the disk of the metadata log hangs. While it does, this node leaves the leadership to other voters.
    pub fn set_disk_hung(&self, is_hung: bool) {
        self.group.set_disk_hung(is_hung);
    }

    /// Whether this node has caught up with a leader since it started, and has applied the entry with the cluster id and the first users.
    pub fn has_caught_up(&self) -> bool {
        self.group.has_caught_up() && self.image().cluster_id().is_some()
    }

    /// Whether this node only fetches the metadata, and can never vote.
    pub fn is_observer(&self) -> bool {
        self.requests.is_none()
    }

    pub fn version(&self) -> MetadataVersion {
        self.publisher.current()
    }

    /// Watches the metadata. A slow reader sees only the latest version.
    pub fn watch(&self) -> watch::Receiver<MetadataVersion> {
        self.publisher.watch()
    }

    /// Subscribes to every metadata change from now on. A subscriber that lags too far gets several changes as one.
    pub fn subscribe(&self) -> Subscription {
        self.publisher.subscribe()
    }

    pub fn activity(&self) -> QuorumActivity {
        *self.activity.lock()
    }

    pub fn status(&self) -> QuorumStatus {
        self.group.status()
    }

    /// Transfers the leadership if possible, stops the group, and records the end of its log. Pending requests fail.
    pub async fn shutdown(&self) -> io::Result<()> {
        self.group.snapshot_for_next_start().await;
        self.group.shutdown().await
    }
}

/// The cluster name in Raft requests: the configured or else the stored cluster id. A cluster migrated from Kafka appends `origin`.
fn cluster_name(configured: Option<String>, origin: String, publisher: &Arc<Publisher>) -> ClusterName {
    let publisher = Arc::clone(publisher);
    Arc::new(move || {
        configured
            .clone()
            .or_else(|| publisher.current().image.cluster_id().map(str::to_owned))
            .map(|name| name + &origin)
    })
}

async fn submit_to(requests: &mpsc::Sender<Submission>, request: ControllerRequest) -> Result<ControllerReply, SubmitError> {
    let (reply, response) = oneshot::channel();
    let submission = Submission { request, reply };
    requests.send(submission).await.map_err(|_| SubmitError::ShutDown)?;
    response.await.map_err(|_| SubmitError::ShutDown)?
}
