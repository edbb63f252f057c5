//! One node of a Raft group: starts it, changes the voters, reports its status, and shuts it down.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_storage::Disk;
use futures_util::future::{self, BoxFuture};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::WaitError;
use openraft::{AsyncRuntime, Raft};
use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;

use crate::address_book::{AddressBook, addresses_in};
use crate::admission::{Admission, AdmissionState};
use crate::catch_up::CatchUp;
use crate::contacts::Contacts;
use crate::deployment::Deployment;
use crate::divergence::DivergenceMarker;
use crate::formation::{last_membership, lead_alone, raft_config, to_start_error};
use crate::group_id::GroupId;
use crate::heartbeats::Heartbeats;
use crate::identity::{ClusterName, Identity};
use crate::leader_contact::LeaderContact;
use crate::limits;
use crate::log_store::LogStore;
use crate::machine::{AnyMachine, Format, Machine};
use crate::members::Members;
use crate::network::{Caller, Network};
use crate::observer::{ObserverFetcher, ObserverShared};
use crate::peers::Peers;
use crate::proposer::{Proposer, Writer};
use crate::reachability::{Reachability, Reachable};
use crate::relocation::{Relocation, check_addresses};
use crate::replica::{AppliedEnd, Replica, end_of};
use crate::rpc::append::Append;
use crate::rpc::snapshot_chunk::SnapshotChunk;
use crate::rpc::vote::RequestVote;
use crate::rpc::{self, Call, Received, Refusal};
use crate::runtime::{Runtime, Tokio};
use crate::standby::Standby;
use crate::standing::StandingFile;
use crate::start_error::StartError;
use crate::state_machine::StateMachine;
use crate::status::{self, Follower, QuorumStatus, ReplicaStatus};
use crate::step_down::StepDown;
use crate::type_config::{Leader, Membership, NOBODY, NodeId};
use crate::voter::Voter;
use crate::voter_change_error::VoterChangeError;
use crate::voter_task::VoterTask;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Has a log. Votes in elections and may become the leader, while it is among the voters; otherwise it observes.
    Voter,
    /// Applies the committed entries, but does not vote.
    Observer,
}

#[derive(Clone)]
pub struct GroupConfig {
    pub group: GroupId,
    pub node_id: NodeId,
    pub role: Role,
    pub cluster: ClusterName,
    /// Directory of the log, used by no other group, and created if it does not exist. An observer needs none.
    pub dir: PathBuf,
    /// The initial voters and their addresses, the same on each of them.
    /// Ignored once the group exists. If empty, the node observes until it is added to a group, and finds that through `bootstrap`.
    pub voters: BTreeMap<NodeId, String>,
    pub deployment: Deployment,
    /// Additional addresses, without node ids, from which an observer may fetch.
    /// Any node also tries the ports of these addresses when a voter does not respond at its known port.
    pub bootstrap: Vec<String>,
    pub peers: Arc<dyn Peers>,
}

/// This node's membership in one Raft group, as a voter or an observer. Dropping it ends its background tasks.
pub struct Group<R: Runtime = Tokio> {
    pub(crate) identity: Arc<Identity>,
    applied_end: AppliedEnd,
    leader: watch::Receiver<Option<Leader>>,
    failure: watch::Receiver<Option<String>>,
    pub(crate) member: Member<R>,
    was_alone: bool,
    voters_at_start: Option<BTreeSet<NodeId>>,
    running: Mutex<Option<watch::Sender<()>>>,
}

pub(crate) enum Member<R: Runtime> {
    Voter(Arc<Voter<R>>),
    Observer(Arc<ObserverShared>),
}

/// Whether this voter is the group's only node according to its log, or else its configuration. It then cannot refetch a lost log.
fn is_alone(config: &GroupConfig, known: Option<&Membership>) -> Result<bool, StartError> {
    match known {
        Some(membership) => Ok(membership.nodes().all(|(id, _)| *id == config.node_id)),
        None if config.voters.len() == 1 && config.deployment.was_member => Err(StartError::LogLost {
            group: config.group.name,
            dir: config.dir.clone(),
        }),
        None => Ok(config.voters.len() == 1),
    }
}

/// Opens the `voter-state` file, and notes there that a new directory needs its admission. Also returns whether this node [`is_alone`].
fn open_standing<R: Runtime>(
    config: &GroupConfig,
    disk: &Arc<dyn Disk>,
    store: &LogStore<R>,
    known: Option<&Membership>,
) -> Result<(Arc<StandingFile>, bool), StartError> {
    let file = StandingFile::open(disk, &config.dir, config.node_id)?;
    // A log that is being copied may so far name only this node.
    let alone = is_alone(config, known)? && (known.is_none() || file.get().may_elect(store.last()));
    let noted = file.change_now(|standing| match alone {
        true if known.is_none() => (standing.is_recovering, standing.goal) = (false, None),
        true => {}
        false => standing.is_recovering |= store.vote().is_none(),
    });
    noted.map_err(|source| StartError::Disk {
        path: config.dir.clone(),
        source,
    })?;
    store.fitness().set_recovering(!file.get().may_elect(store.last()));
    Ok((Arc::new(file), alone))
}

impl<R: Runtime> Group<R> {
    /// Forms the group if the directory is empty, and restores it otherwise. `machine` is in its state before the first entry. If this node is the only
    /// voter, it is the leader when this returns, and its machine has applied the whole log.
    pub async fn start<M: Machine>(config: GroupConfig, machine: M, disk: Arc<dyn Disk>) -> Result<(Group<R>, Proposer<M, R>), StartError> {
        let group = Group::start_any(config, (Box::new(machine), Format::of::<M>()), disk).await?;
        let writer = Writer {
            node_id: group.identity.node_id,
            raft: match &group.member {
                Member::Voter(voter) => Some(voter.raft.clone()),
                Member::Observer(_) => None,
            },
            leader: group.leader.clone(),
        };
        Ok((group, Proposer::new(writer)))
    }

    /// Starts the node as a voter or an observer. The state machine is boxed, so that this code is compiled only once.
    fn start_any(
        config: GroupConfig,
        machine: (Box<dyn AnyMachine>, Format),
        disk: Arc<dyn Disk>,
    ) -> BoxFuture<'static, Result<Group<R>, StartError>> {
        Box::pin(async move {
            match config.role {
                Role::Voter => Group::start_voter(config, machine, disk).await,
                Role::Observer => Ok(Group::start_observer(config, machine)),
            }
        })
    }

    async fn start_voter(config: GroupConfig, machine: (Box<dyn AnyMachine>, Format), disk: Arc<dyn Disk>) -> Result<Group<R>, StartError> {
        let (node_id, group, format) = (config.node_id, config.group, machine.1);
        if !config.voters.is_empty() && !config.voters.contains_key(&node_id) {
            return Err(StartError::NotAVoter(node_id));
        }
        let store = LogStore::open(&disk, &config.dir, group, node_id)?;
        let divergence = DivergenceMarker::check(&disk, &config.dir)?;
        let state_machine = StateMachine::open(machine, &disk, &config.dir, store.purged()).await?;
        let progress = state_machine.progress();
        let known = last_membership(&store, state_machine.snapshot_meta(), format)
            .map_err(|source| StartError::of_log(group, &config.dir, source))?;
        let (standing, alone) = open_standing(&config, &disk, &store, known.as_ref())?;
        let identity = Arc::new(Identity::new(node_id, group, Arc::clone(&config.cluster)));
        let contacts = Arc::new(Contacts::new(Arc::clone(&progress.end)));
        let timing = config.deployment.timing;
        let caller = Caller::new(&identity, Arc::clone(&config.peers), timing, Some(Arc::clone(&standing)));
        let logged = known.as_ref().map(addresses_in).unwrap_or_default();
        let book = Arc::new(AddressBook::new(config.deployment.addresses.clone(), &logged).with_bootstrap(config.bootstrap.clone()));
        let has_moved = book.has_moved(&logged);
        if !alone {
            check_addresses::<R>(&config.deployment, &book, &logged, &caller).await?;
            book.announce(node_id, &config.deployment.own_address);
        }
        let network = Network::new(caller.clone(), &book, &contacts, store.fitness(), &standing);
        let raft_config = Arc::new(raft_config::<R>(group, alone, timing).validate().map_err(to_start_error)?);
        let raft = Raft::new(node_id, raft_config, network, store.clone(), state_machine)
            .await
            .map_err(to_start_error)?;
        // Wait for one request to complete: openraft publishes the membership before it handles its first request.
        raft.with_raft_state(|_| ()).await.map_err(to_start_error)?;
        if alone {
            lead_alone(&raft, &progress.end, config.voters.clone()).await?;
        }
        let (leads, leader) = watch::channel(None);
        let voter = Arc::new(Voter {
            raft,
            store,
            progress,
            catch_up: CatchUp::new(),
            format,
            identity,
            book,
            contacts,
            leader,
            failure: watch::Sender::default(),
            is_stopping: Arc::default(),
            divergence,
            standing,
            admission: AdmissionState::default(),
            was_member: config.deployment.was_member,
            has_moved,
            own_address: config.deployment.own_address.clone(),
            directory_id: Mutex::default(),
            timing,
            caller,
            leader_contact: Arc::new(LeaderContact::new(R::now_ms())),
            pings: Arc::default(),
            term_catch_up_due_ms: i64::MIN.into(),
            assembly: Arc::default(),
            voter_change_lock: Arc::default(),
        });
        let running = spawn_tasks(&voter, config, leads);
        Ok(Group {
            was_alone: alone,
            voters_at_start: known.map(|membership| membership.voter_ids().collect()),
            ..Group::of_voter(voter, running)
        })
    }

    fn of_voter(voter: Arc<Voter<R>>, running: watch::Sender<()>) -> Group<R> {
        Group {
            identity: Arc::clone(&voter.identity),
            applied_end: Arc::clone(&voter.progress.end),
            leader: voter.leader.clone(),
            failure: voter.failure.subscribe(),
            member: Member::Voter(voter),
            was_alone: false,
            voters_at_start: None,
            running: Mutex::new(Some(running)),
        }
    }

    fn start_observer(config: GroupConfig, (machine, format): (Box<dyn AnyMachine>, Format)) -> Group<R> {
        let replica = Replica::new(machine);
        let applied_end = Arc::clone(&replica.end);
        let identity = Arc::new(Identity::new(config.node_id, config.group, config.cluster));
        let (leader, known_leader) = watch::channel(None);
        let (fails, failure) = watch::channel(None);
        let shared = Arc::new(ObserverShared {
            leader,
            failure: fails,
            state: Mutex::default(),
        });
        let caller = Caller::new(&identity, config.peers, config.deployment.timing, None);
        let fetcher: ObserverFetcher<R> =
            ObserverFetcher::new(caller, (replica, format), config.voters, config.bootstrap, Arc::clone(&shared));
        let (running, stopped) = watch::channel(());
        spawn_until::<R>(stopped, fetcher.run());
        Group {
            identity,
            applied_end,
            leader: known_leader,
            failure,
            member: Member::Observer(shared),
            was_alone: false,
            voters_at_start: None,
            running: Mutex::new(Some(running)),
        }
    }

    /// Whether this node was the only member when it started, and so became the leader at once.
    pub fn was_alone(&self) -> bool {
        self.was_alone
    }

    /// Whether, at startup, every voter's configured address differed from its address in the Raft log.
    pub fn has_moved(&self) -> bool {
        matches!(&self.member, Member::Voter(voter) if voter.has_moved)
    }

    /// Whether this node is a voter that has applied every entry of its log.
    pub fn has_applied_its_log(&self) -> bool {
        let Member::Voter(voter) = &self.member else { return false };
        voter.raft.metrics().borrow_watched().last_log_index < Some(*self.applied_end.borrow())
    }

    /// The voters that the log named when this node started; `None` if it had no log.
    pub fn voters_at_start(&self) -> Option<&BTreeSet<NodeId>> {
        self.voters_at_start.as_ref()
    }

    /// Gives the initial voters to a node that was started without [`GroupConfig::voters`], and so could ask nobody for its admission.
    /// With `may_form`, it forms the group with them if that does not exist.
    pub fn set_initial_voters(&self, voters: BTreeMap<NodeId, String>, may_form: bool) {
        if let Member::Voter(voter) = &self.member {
            voter.admission.set_initial_voters(voters, may_form);
        }
    }

    /// Whether this node may lack votes or entries of an earlier directory, so that the group cannot rely on it yet.
    pub fn is_recovering(&self) -> bool {
        matches!(&self.member, Member::Voter(voter) if voter.store.fitness().get().is_recovering)
    }

    /// What this node waits for before it votes in a group that exists. `None` if it does not wait, or not for long yet.
    pub fn admission_wait(&self) -> Option<String> {
        let Member::Voter(voter) = &self.member else { return None };
        voter.admission.wait.borrow().clone()
    }

    /// The address of a member according to this node's Raft log. Always `None` on an observer.
    pub fn address_of(&self, node_id: NodeId) -> Option<String> {
        let Member::Voter(voter) = &self.member else { return None };
        let stored = voter.raft.metrics().borrow_watched().membership_config.clone();
        stored.membership().get_node(&node_id).map(|node| node.addr.clone())
    }

    /// Sets the directory id that an observer sends with its fetches, so that the voters can show it in the quorum status.
    pub fn set_directory_id(&self, directory_id: Uuid) {
        match &self.member {
            Member::Voter(voter) => *voter.directory_id.lock() = directory_id,
            Member::Observer(shared) => shared.state.lock().directory_id = directory_id,
        }
    }

    /// Handles a request that another node sent through its [`Peers`], and returns the encoded response.
    pub async fn serve(&self, request: Bytes) -> Bytes {
        let received = match Received::decode(request) {
            Ok(received) => received,
            Err(error) => return rpc::encode_refusal(&Refusal::invalid(error)),
        };
        if let Err(refusal) = self.identity.check(&received.header) {
            if matches!(received.kind, Append::KIND | RequestVote::KIND | SnapshotChunk::KIND) {
                self.identity.on_refused_voter(&received.header, &refusal);
            }
            return rpc::encode_refusal(&refusal);
        }
        match &self.member {
            Member::Voter(voter) => voter.serve(received).await,
            Member::Observer(_) => {
                let message = format!("node {} is not a voter", self.identity.node_id);
                rpc::encode_refusal(&Refusal::new(Refusal::UNAVAILABLE, message))
            }
        }
    }

    /// The last error message from a node that rejected this one because it belongs to another cluster.
    pub fn refused(&self) -> watch::Receiver<Option<String>> {
        self.identity.refused()
    }

    /// The voter of another cluster, if any, whose group has a member with this node's id and address.
    pub fn claimed(&self) -> watch::Receiver<Option<String>> {
        self.identity.claimed()
    }

    /// Waits until this node fails, and returns the reason. It then applies no entries until a restart. Never returns after a shutdown.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.clone();
        let failed = failure.wait_for(Option::is_some).await.ok().and_then(|failure| failure.clone());
        match failed {
            Some(failure) => failure,
            None => future::pending().await,
        }
    }

    /// Waits until this node has failed or shut down.
    pub async fn ended(&self) {
        match &self.member {
            // An error also means that openraft has stopped.
            Member::Voter(voter) => drop(
                voter
                    .raft
                    .wait(None)
                    .metrics(|metrics| metrics.running_state.is_err(), "shutdown")
                    .await,
            ),
            Member::Observer(_) => future::pending().await,
        }
    }

    /// The last known leader. It may already have been replaced.
    pub fn leader(&self) -> Option<Leader> {
        self.leader.borrow().clone()
    }

    pub fn watch_leader(&self) -> watch::Receiver<Option<Leader>> {
        self.leader.clone()
    }

    /// Makes a node a voter once it has caught up.
    /// The node must be running with no voters configured. Returns a warning if the new number of voters is even.
    pub async fn add_voter(&self, node_id: NodeId, address: String) -> Result<Option<String>, VoterChangeError> {
        self.voter_for_change()?.add(node_id, address).await
    }

    /// Removes a voter. Returns a warning if the new number of voters is even.
    pub async fn remove_voter(&self, node_id: NodeId) -> Result<Option<String>, VoterChangeError> {
        self.voter_for_change()?.remove(node_id).await
    }

    /// Begins a membership change: replicates the log to `members`, and switches to their voters once a majority of those has caught up.
    /// Former members still get the log, and this node keeps leading, until [`Group::remove_others`] completes the change.
    pub(crate) async fn admit(&self, members: &Members) -> Result<(), VoterChangeError> {
        self.voter_for_change()?.admit(members).await
    }

    /// Completes a change made by [`Group::admit`]: stops replicating to all nodes but `members`. A leader that is no longer a voter
    /// transfers its leadership instead, and leaves the removal to its successor.
    pub(crate) async fn remove_others(&self, members: &Members) -> Result<(), VoterChangeError> {
        self.voter_for_change()?.remove_others(members).await
    }

    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), VoterChangeError> {
        self.voter_for_change()?.transfer(to).await
    }

    /// Starts an election without waiting for the lease of a leader whose process has exited.
    /// Returns false if this voter started none. A false alarm is safe, and costs one election.
    pub async fn leader_is_gone(&self, gone: NodeId) -> bool {
        match &self.member {
            Member::Voter(voter) => voter.replace_dead_leader(gone).await,
            Member::Observer(_) => false,
        }
    }

    /// While `avoids` is set, this node hands the leadership to a voter that is willing to lead, and runs for election only as a last
    /// resort. Use it when the state machine rejects writes on a full disk although the Raft log can still be written.
    pub fn avoid_leading(&self, avoids: bool) {
        if let Member::Voter(voter) = &self.member {
            voter.store.fitness().avoid_leading(avoids);
        }
    }

    /// Reports whether the disk of the Raft log hangs. While it does, this node [is stalled](Group::is_stalled).
    pub fn set_disk_hung(&self, is_hung: bool) {
        if let Member::Voter(voter) = &self.member {
            voter.store.fitness().set_disk_hung(is_hung);
        }
    }

    /// Whether the Raft log cannot be written at present. Meanwhile this node does not apply entries, vote, or lead other voters.
    pub fn is_stalled(&self) -> bool {
        matches!(&self.member, Member::Voter(voter) if voter.store.fitness().get().is_stalled())
    }

    /// Checks that the other nodes can connect to this leader, which takes two round trips. Call it before expiring their sessions.
    /// If most running nodes cannot connect, waits until they can or until this node has resigned.
    pub async fn wait_until_reachable(&self) -> Reachable {
        match &self.member {
            Member::Voter(voter) => Box::pin(Reachability::of(voter).wait_until_reachable()).await,
            Member::Observer(_) => Reachable::AtOnce,
        }
    }

    /// The time since this node was last in contact with a leader that had a majority, or was that leader.
    /// This node may lack the entries written since then.
    pub fn time_without_leader(&self) -> Duration {
        let leader_contact_ms = match &self.member {
            Member::Voter(voter) => {
                let others = voter.vote_and_voters().1.into_keys().filter(|id| *id != self.identity.node_id);
                voter
                    .contacts
                    .majority_contact_ms(others)
                    .max(voter.leader_contact.leader_contact_ms())
            }
            Member::Observer(shared) => shared.state.lock().leader_contact_ms,
        };
        Duration::from_millis(u64::try_from(R::now_ms().saturating_sub(leader_contact_ms)).unwrap_or_default())
    }

    /// The other members that respond to this node. Empty unless it leads.
    pub fn followers(&self) -> Vec<Follower> {
        let Member::Voter(voter) = &self.member else { return Vec::new() };
        let metrics = voter.raft.metrics().borrow_watched().clone();
        let since_ms = R::now_ms() - limits::FOLLOWER_CONNECTED_MS;
        let connected = |id: NodeId| id != metrics.id && voter.contacts.voter(id).last_fetch_ms >= since_ms;
        let replication = metrics.replication.iter().flatten().filter(|(id, _)| connected(**id));
        let followers = replication.map(|(id, matched)| Follower {
            node_id: *id,
            votes: metrics.membership_config.voter_ids().any(|voter| voter == *id),
            is_synced: matched.is_some() && end_of(*matched) + limits::FOLLOWER_SYNCED_LAG_MAX >= end_of(metrics.local_committed),
        });
        followers.collect()
    }

    fn voter_for_change(&self) -> Result<&Voter<R>, VoterChangeError> {
        match &self.member {
            Member::Voter(voter) => Ok(voter),
            Member::Observer(_) => Err(VoterChangeError::NotLeader {
                leader: self.leader().map(|leader| leader.node_id),
            }),
        }
    }

    /// Writes a snapshot of all applied entries, and then purges the log before it, except for the last entries.
    /// The group also does so automatically. Does nothing on an observer.
    pub async fn snapshot(&self) -> io::Result<()> {
        let Member::Voter(voter) = &self.member else { return Ok(()) };
        let end = *self.applied_end.borrow();
        loop {
            voter.raft.trigger().snapshot().await.map_err(io::Error::other)?;
            // openraft ignores the trigger while it writes an earlier snapshot, so retry until a snapshot covers `end`.
            let wait = voter.raft.wait(Some(limits::SNAPSHOT_RETRY));
            match wait.metrics(|metrics| end_of(metrics.snapshot) >= end, "a snapshot").await {
                Ok(_) => return Ok(()),
                Err(WaitError::Timeout(..)) => {}
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }

    /// Before a shutdown, writes a snapshot if the next start would otherwise replay many entries.
    /// A failure or timeout only slows that start.
    pub async fn snapshot_for_next_start(&self) {
        let Member::Voter(voter) = &self.member else { return };
        if voter.progress.snapshot_is_due_at_stop() && !self.is_stalled() {
            let _ = R::Async::timeout(limits::SHUTDOWN_TIMEOUT, self.snapshot()).await;
        }
    }

    /// Index of the first entry in the log of this node. A snapshot holds the state before it.
    pub fn log_start(&self) -> u64 {
        match &self.member {
            Member::Voter(voter) => end_of(voter.store.purged()),
            Member::Observer(_) => *self.applied_end.borrow(),
        }
    }

    pub fn status(&self) -> QuorumStatus {
        match &self.member {
            Member::Voter(voter) => self.status_of_voter(voter),
            Member::Observer(shared) => self.status_of_observer(shared),
        }
    }

    fn status_of_voter(&self, voter: &Voter<R>) -> QuorumStatus {
        let metrics = voter.raft.metrics();
        let metrics = metrics.borrow_watched();
        let now_ms = R::now_ms();
        let me = self.identity.node_id;
        let is_replaceable = self.is_stalled() && metrics.membership_config.voter_ids().nth(1).is_some();
        let leader = metrics.current_leader.filter(|leader| !(is_replaceable && *leader == me));
        let leader = leader.filter(|_| *voter.leader_contact.watch_silent().borrow() != Some(metrics.vote));
        let leads = leader == Some(me);
        // openraft's metrics may lag behind the response to a proposal.
        let high_watermark = end_of(metrics.local_committed).max(*self.applied_end.borrow()) as i64;
        let own_end = metrics.last_log_index.map_or(0, |last| last as i64 + 1).max(high_watermark);
        let membership = metrics.membership_config.membership();
        let voters = membership.voter_ids().map(|node_id| {
            let logged = membership.get_node(&node_id).map_or("", |node| &node.addr);
            let address = voter.book.resolve(node_id, logged);
            let status = match node_id {
                _ if node_id == me => ReplicaStatus {
                    log_end_offset: Offset(own_end),
                    last_fetch_ms: now_ms,
                    last_caught_up_ms: now_ms,
                    ..ReplicaStatus::unknown(me)
                },
                _ if leads => voter.contacts.voter(node_id),
                _ => ReplicaStatus::unknown(node_id),
            };
            ReplicaStatus { address, ..status }
        });
        let mut observers = voter.contacts.observers(now_ms);
        observers.retain(|observer| membership.voter_ids().all(|id| id != observer.node_id));
        QuorumStatus {
            leader,
            leader_epoch: LeaderEpoch(metrics.current_term as i32),
            voted_for: Some(metrics.vote.leader_id.voted_for).filter(|id| metrics.vote.leader_id.term > 0 && *id != NOBODY),
            high_watermark: Offset(high_watermark),
            voters: voters.collect(),
            observers,
            warning: status::warning(membership.voter_ids().count()),
            failure: self
                .failure
                .borrow()
                .clone()
                .or_else(|| metrics.running_state.as_ref().err().map(ToString::to_string)),
        }
    }

    fn status_of_observer(&self, shared: &ObserverShared) -> QuorumStatus {
        let state = shared.state.lock().clone();
        let voters = state.voters.iter().map(|(node_id, address)| ReplicaStatus {
            address: address.clone(),
            ..ReplicaStatus::unknown(*node_id)
        });
        QuorumStatus {
            leader: self.leader().map(|leader| leader.node_id),
            leader_epoch: LeaderEpoch(state.term as i32),
            voted_for: None,
            high_watermark: Offset(state.committed_end as i64),
            voters: voters.collect(),
            observers: Vec::new(),
            warning: status::warning(state.voters.len()),
            failure: self.failure.borrow().clone(),
        }
    }

    /// Transfers the leadership if possible, stops openraft, and records the end of the log. Pending proposals fail.
    pub async fn shutdown(&self) -> io::Result<()> {
        if let Member::Voter(voter) = &self.member {
            voter.hand_over().await;
            voter.is_stopping.store(true, Ordering::Relaxed);
            // openraft's shutdown is not cancel safe (every later call would panic), so it runs in a task.
            let raft = voter.raft.clone();
            let stopping = R::Async::spawn(async move { raft.shutdown().await.map_err(|error| error.to_string()) });
            if let Ok(Ok(Err(error))) = R::Async::timeout(limits::SHUTDOWN_TIMEOUT, stopping).await {
                return Err(io::Error::other(error));
            }
            voter.store.close().await?;
        }
        drop(self.running.lock().take());
        Ok(())
    }

    /// Stops without a leadership transfer or a final write, to simulate a power failure in tests.
    pub async fn halt(&self) {
        if let Member::Voter(voter) = &self.member {
            voter.is_stopping.store(true, Ordering::Relaxed);
            // The test discards any further writes to the old disk.
            let _ = voter.raft.shutdown().await;
        }
    }
}

/// The tasks end when the returned sender is dropped.
fn spawn_tasks<R: Runtime>(voter: &Arc<Voter<R>>, config: GroupConfig, leader: watch::Sender<Option<Leader>>) -> watch::Sender<()> {
    let (running, stopped) = watch::channel(());
    let voter_task = VoterTask {
        raft: voter.raft.clone(),
        identity: Arc::clone(&voter.identity),
        book: Arc::clone(&voter.book),
        progress: voter.progress.clone(),
        fitness: voter.store.fitness().clone(),
        leader,
        silent_leader: voter.leader_contact.watch_silent(),
        failure: voter.failure.clone(),
        is_stopping: Arc::clone(&voter.is_stopping),
        voter_change_lock: Arc::clone(&voter.voter_change_lock),
    };
    drop(R::Async::spawn(voter_task.run(stopped.clone())));
    drop(R::Async::spawn(StepDown::of(voter).run(stopped.clone())));
    spawn_until::<R>(stopped.clone(), Reachability::of(voter).run());
    // A copy of a cluster has its own voters' addresses, but may still have the bootstrap servers of the original.
    let has_addresses = !config.deployment.addresses.is_empty();
    let bootstrap = if has_addresses { Vec::new() } else { config.bootstrap };
    let may_form = !config.voters.is_empty();
    voter.admission.set_initial_voters(config.voters, may_form);
    spawn_until::<R>(stopped.clone(), Admission::new(voter, config.deployment, bootstrap.clone()).run());
    spawn_until::<R>(stopped.clone(), Standby::new(Arc::clone(voter), bootstrap).run());
    let observes = !config.group.has_registrar;
    let detecting = Arc::clone(&voter.leader_contact).detect_silence(voter.raft.clone(), voter.timing, observes);
    spawn_until::<R>(stopped.clone(), detecting);
    let heartbeats = Heartbeats {
        raft: voter.raft.clone(),
        fitness: voter.store.fitness().clone(),
        timing: voter.timing,
    };
    spawn_until::<R>(stopped.clone(), heartbeats.run());
    let relocation = Relocation {
        raft: voter.raft.clone(),
        book: Arc::clone(&voter.book),
        caller: voter.caller.clone(),
        voter_change_lock: Arc::clone(&voter.voter_change_lock),
    };
    spawn_until::<R>(stopped, relocation.run());
    running
}

/// Runs `task` until the sender of `stopped` is dropped.
fn spawn_until<R: Runtime>(mut stopped: watch::Receiver<()>, task: impl Future<Output = ()> + Send + 'static) {
    drop(R::Async::spawn(async move {
        future::select(std::pin::pin!(task), std::pin::pin!(stopped.changed())).await;
    }));
}
