//! Starts and stops one member of keeper.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dohle_keeper::State;
use dohle_raft::{Deployment, Group, GroupConfig, Members, Role, Timing};
use dohle_storage::{Disk, LockedDir, LogDir, LogDirError, RealDisk};
use dohle_tls::ServerTls;
use thiserror::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::admin::{self, Reporter};
use crate::config::{Address, KeeperConfig};
use crate::connection::serve_clients;
use crate::full_disk::supervise_disk;
use crate::leadership::Leadership;
use crate::listening::{ListenError, Open, accept, listen};
use crate::lost_log::{self, LostLogError};
use crate::peers::{self, Directory, EnsembleName, PeerListener, RaftLinks, Transport};
use crate::reconfiguration::Reconfiguration;
use crate::replica::{KEEPER, Replica, seed};
use crate::service::{Reporting, Service};
use crate::stored_name::restore_name;

/// What keeper has in `dataLogDir`: nothing lies beside it that is not the operator's.
pub(crate) const DIR: &str = "keeper";
/// The log and its snapshots, in that directory.
pub(crate) const LOG_DIR: &str = "log";
/// Where ZooKeeper itself keeps its data.
const ZOOKEEPER_DIR: &str = "version-2";

#[derive(Debug, Error)]
pub enum StartError {
    #[error(
        "{dir} holds ZooKeeper data. `dohle zookeeper import {dir} ZOO.CFG` imports it; if it is not needed, remove the directory \
         {ZOOKEEPER_DIR}",
        dir = .0.display()
    )]
    ZooKeepersData(PathBuf),
    #[error(
        "the data in {} belongs to an ensemble with the members {known}, but server.N names {stated}. Name the old members: while a \
         majority of them runs, reconfig can change them. If the quorum is lost for good, `dohle zookeeper recover ZOO.CFG` starts a new \
         ensemble from the data of this member",
        dir.display()
    )]
    OtherMembers { dir: PathBuf, known: String, stated: String },
    #[error(transparent)]
    LostLog(#[from] LostLogError),
    #[error(transparent)]
    Dir(#[from] LogDirError),
    #[error(transparent)]
    Log(#[from] dohle_raft::StartError),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error("{0}")]
    Tls(String),
}

/// A member that serves clients until it is shut down or dropped.
pub struct KeeperServer {
    addresses: Vec<SocketAddr>,
    group: Arc<Group>,
    /// End with this.
    _tasks: JoinSet<()>,
    /// Nobody else uses the directory.
    _dir: LockedDir,
}

impl KeeperServer {
    /// Returns when clients are served, or will be as soon as there is a leader.
    pub async fn start(config: KeeperConfig) -> Result<KeeperServer, StartError> {
        let config = Arc::new(config);
        let path = config.data_log_dir.join(DIR);
        refuse_zookeepers(&config, &path.join(LOG_DIR))?;
        let may_form = lost_log::check(&config)?;
        let tls = client_tls(&config)?;
        let transport = Transport::new(config.quorum_tls.as_ref()).map_err(StartError::Tls)?;
        log_settings(&config);
        let dir = LogDir::lock(Arc::new(RealDisk::new()), &path)?;
        let disk = Arc::clone(dir.disk());
        let (ensemble, log_dir) = (EnsembleName::default(), path.join(LOG_DIR));
        if config.is_ensemble() {
            restore_name(&ensemble, config.member, &log_dir, &(Arc::clone(&disk) as Arc<dyn Disk>)).await?;
        }
        let directory = Arc::new(Directory::new(Arc::clone(&config), Arc::clone(&ensemble), transport));
        let service = Arc::new(Service::new(State::new(seed()), &config, ensemble));
        let group = group_config(&config, &directory, log_dir);
        let (group, proposer) = Group::start(group, Replica(Arc::clone(&service)), Arc::clone(&disk) as Arc<dyn Disk>).await?;
        let group = Arc::new(group);
        directory.attach(&group);
        service.attach(&group);
        match group.voters_at_start() {
            Some(known) => refuse_other_members(&config, known, group.was_alone() && service.roster().is_none())?,
            None => form_or_wait(&config, may_form, &group, &directory, &service).await,
        }
        let mut tasks = JoinSet::new();
        tasks.spawn(lost_log::record_start(&config, group.watch_leader()));
        let leadership = Leadership {
            service: Arc::clone(&service),
            config: Arc::clone(&config),
            group: Arc::clone(&group),
            proposer,
            leader: group.watch_leader(),
            disk: Arc::clone(&disk),
            reconfiguration: Reconfiguration {
                service: Arc::clone(&service),
                config: Arc::clone(&config),
                group: Arc::clone(&group),
                directory: Arc::clone(&directory),
            },
        };
        tasks.spawn(leadership.run());
        tasks.spawn(report(Arc::clone(&service), Arc::clone(&config)));
        tasks.spawn(supervise_disk(disk, Arc::clone(&group), Arc::clone(&service)));
        let peer_listener = Arc::new(PeerListener::new(Arc::clone(&service), Arc::clone(&group), Arc::clone(&directory)));
        for listener in listen_to_peers(&config)? {
            tasks.spawn(serve_peers(listener, Arc::clone(&peer_listener)));
        }
        if config.is_ensemble() {
            tasks.spawn(end_leases(Arc::clone(&service), report_interval(&config)));
            tasks.spawn(peers::follow(Arc::clone(&service), Arc::clone(&group), directory));
        }
        let listeners = listen_to_clients(&config, tls.as_ref())?;
        let addresses = listeners.iter().filter_map(|(listener, _)| listener.local_addr().ok()).collect();
        admin::open_ports(&mut tasks, &reporter(&service, &config), &config)?;
        let open = Arc::<Open>::default();
        for (listener, tls) in listeners {
            let (service, config) = (Arc::clone(&service), Arc::clone(&config));
            tasks.spawn(serve_clients(listener, tls, service, config, Arc::clone(&open)));
        }
        Ok(KeeperServer {
            addresses,
            group,
            _tasks: tasks,
            _dir: dir,
        })
    }

    /// Where clients connect.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the reason when this member can no longer take part, until it is started again.
    pub async fn failed(&self) -> String {
        self.group.failed().await
    }

    /// Ends in order: the next start has nothing to repair.
    pub async fn shutdown(self) -> io::Result<()> {
        self.group.shutdown().await
    }
}

fn reporter(service: &Arc<Service>, config: &Arc<KeeperConfig>) -> Arc<dyn Reporter> {
    Arc::new(Reporting {
        service: Arc::clone(service),
        config: Arc::clone(config),
    })
}

fn client_tls(config: &KeeperConfig) -> Result<Option<Arc<ServerTls>>, StartError> {
    let tls = config.secure.as_ref().map(|secure| secure.tls().map(Arc::new));
    tls.transpose().map_err(StartError::Tls)
}

/// Logs the settings that a look at the configuration file does not show, or that an operator waits for during a rolling restart.
fn log_settings(config: &KeeperConfig) {
    if !config.from_environment.is_empty() {
        tracing::info!("settings from the environment: {}", config.from_environment.join(", "));
    }
    if let Some(tls) = &config.quorum_tls {
        let opens = if tls.connects_with_tls { "TLS" } else { "plaintext" };
        let accepts = if tls.accepts_plaintext { "TLS and plaintext" } else { "only TLS" };
        tracing::info!("this member connects to others with {opens}, and accepts {accepts}");
    }
}

/// The voters according to the file, with their addresses.
fn stated_voters(config: &KeeperConfig) -> BTreeMap<u64, String> {
    let Members { voters, mut addresses } = Members::from(&config.roster);
    addresses.retain(|number, _| voters.contains(number));
    if addresses.is_empty() {
        addresses.insert(config.member, String::new());
    }
    addresses
}

fn group_config(config: &KeeperConfig, directory: &Arc<Directory>, dir: PathBuf) -> GroupConfig {
    let mut voters = stated_voters(config);
    if voters.keys().any(|number| *number != config.member) {
        // See `form_or_wait`.
        voters.clear();
    }
    let ensemble = Arc::clone(&directory.ensemble);
    GroupConfig {
        group: KEEPER,
        node_id: config.member,
        // Observers have a log too, so that they can become participants.
        role: Role::Voter,
        cluster: Arc::new(move || ensemble.get().map(|name| Uuid::from_bytes(*name).to_string())),
        dir,
        voters,
        deployment: Deployment {
            timing: Timing::new(config.quorum_request_timeout),
            lost_majority_advice: "Mount their volumes. If those are gone for good, run `dohle zookeeper recover` on a member with data",
            ..Deployment::default()
        },
        bootstrap: Vec::new(),
        peers: Arc::new(RaftLinks::new(Arc::clone(directory))),
    }
}

/// A participant without data forms an ensemble with the others in its file, unless one of them is in one already: several that are about to join could
/// otherwise be a majority of their own. The leader sends it the log as soon as it is a member, and the others have admitted it.
async fn form_or_wait(config: &KeeperConfig, may_form: bool, group: &Group, directory: &Directory, service: &Service) {
    if group.was_alone() {
        return;
    }
    let voters = stated_voters(config);
    let responses = directory.probe(&config.roster).await;
    let existing = responses.iter().find(|(_, response)| matches!(response, Ok(true)));
    match existing {
        Some((number, _)) => {
            tracing::info!("this member has no data, and waits to sync with the ensemble of member {number}");
            service.join();
        }
        None if !may_form => {
            tracing::warn!(
                "this member has no data, and waits for an ensemble that has some, because it has been in one or db.autocreate is \
                 false. To form a new ensemble, create the file initialize in dataDir, and start again"
            );
            service.join();
        }
        None => {}
    }
    let may_form = may_form && existing.is_none() && voters.contains_key(&config.member);
    group.set_initial_voters(voters, may_form);
}

/// Who votes stands in the log. The file may only say something else where a `reconfig` can have outdated it.
fn refuse_other_members(config: &KeeperConfig, known: &BTreeSet<u64>, was_standalone: bool) -> Result<(), StartError> {
    let stated: BTreeSet<u64> = stated_voters(config).into_keys().collect();
    if *known == stated || (config.machine.reconfig && config.is_ensemble() && !was_standalone) {
        return Ok(());
    }
    Err(StartError::OtherMembers {
        dir: config.data_log_dir.clone(),
        known: listed(known),
        stated: listed(&stated),
    })
}

fn listed(members: &BTreeSet<u64>) -> String {
    members.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// A socket, and the TLS that its clients speak.
type ClientListener = (TcpListener, Option<Arc<ServerTls>>);

fn listen_to_clients(config: &KeeperConfig, tls: Option<&Arc<ServerTls>>) -> Result<Vec<ClientListener>, ListenError> {
    let plain = config.client.iter().map(|address| (address, "clientPort", None));
    let secure = config.secure.iter().map(|secure| (&secure.address, "secureClientPort", tls));
    let mut listeners = Vec::new();
    for (address, key, tls) in plain.chain(secure) {
        listeners.extend(listen(address, key)?.into_iter().map(|listener| (listener, tls.cloned())));
    }
    Ok(listeners)
}

fn listen_to_peers(config: &KeeperConfig) -> Result<Vec<TcpListener>, ListenError> {
    let mut listeners = Vec::new();
    for peer in config.roster.members.get(&config.member).iter().flat_map(|own| &own.peers) {
        let host = if config.peers_on_all_interfaces { "" } else { &peer.host };
        listeners.extend(listen(&Address::new(host, peer.port), "server.N")?);
        if config.peers_on_all_interfaces {
            break;
        }
    }
    Ok(listeners)
}

/// Somebody who changes over by giving keeper the old `dataDir` would find it empty.
fn refuse_zookeepers(config: &KeeperConfig, own: &Path) -> Result<(), StartError> {
    let mut dirs = [&config.data_dir, &config.data_log_dir].into_iter();
    match dirs.find(|dir| dir.join(ZOOKEEPER_DIR).is_dir()) {
        Some(dir) if !own.exists() => Err(StartError::ZooKeepersData(dir.clone())),
        _ => Ok(()),
    }
}

/// Tells the leader which clients are there, also while it has not answered earlier reports: its disk may be slow. If it does not answer at all, this
/// member may have been cut off, and others are of more use to them.
async fn report(service: Arc<Service>, config: Arc<KeeperConfig>) {
    let interval = report_interval(&config);
    let mut reports = JoinSet::new();
    loop {
        tokio::select! {
            () = service.touched.notified() => {
                sleep(interval).await;
                let (service, limit) = (Arc::clone(&service), config.sync_limit);
                reports.spawn(async move { timeout(limit, service.report()).await.is_ok() });
            }
            Some(has_responded) = reports.join_next() => {
                if matches!(has_responded, Ok(false)) && config.is_ensemble() {
                    tracing::warn!("no leader has responded within syncLimit: the clients of this member must reconnect to another one");
                    service.part_from_clients();
                    // They were sent for the same clients.
                    reports.abort_all();
                }
            }
        }
    }
}

fn report_interval(config: &KeeperConfig) -> Duration {
    Duration::from_millis(config.machine.report_interval_ms.unsigned_abs().into())
}

/// Disconnects each client when its lease ends. New clients and contacts bring that time forward, so it looks at least once in `interval`.
async fn end_leases(service: Arc<Service>, interval: Duration) {
    loop {
        sleep(service.end_leases().map_or(interval, |next| next.min(interval))).await;
    }
}

async fn serve_peers(listener: TcpListener, peer_listener: Arc<PeerListener>) {
    accept(listener, |stream: TcpStream, from: IpAddr| {
        let peer_listener = Arc::clone(&peer_listener);
        async move { peer_listener.serve(stream, from).await }
    })
    .await;
}
