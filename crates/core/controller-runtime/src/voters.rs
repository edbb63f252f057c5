//! Resolves the initial voters of the metadata quorum, and explains which voters are unreachable when there is no active controller.

use std::fmt::Write;
use std::net::SocketAddr;

use dohle_network::BoundListener;
use dohle_node_config::config::{Endpoint, Listener, NodeConfig, Voters, parse_voters};
use dohle_quorum::{Deployment, Quorum, Role, Timing};
use dohle_storage::{Disk, METADATA_LOG_DIR, initial_controllers};

use crate::client::ControllerClient;
use crate::limits;

/// This node's role in the quorum, and the initial voters and bootstrap servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumMembership {
    pub role: Role,
    pub voters: Voters,
    pub bootstrap: Vec<String>,
}

/// The voters, as the directory or the cluster has them, do not fit this node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct VotersError(pub(super) String);

impl QuorumMembership {
    /// A controller with no other node configured is the only voter.
    pub fn resolve(config: &NodeConfig, disk: &dyn Disk, controllers: &[BoundListener]) -> Result<QuorumMembership, VotersError> {
        let bootstrap = config.quorum.bootstrap.iter().map(Endpoint::to_string).collect();
        let voters = config.quorum.voters.clone();
        if !config.roles.controller {
            let role = Role::Observer;
            return Ok(QuorumMembership { role, voters, bootstrap });
        }
        let description = match voters.is_empty() {
            false => Some(voters),
            true if config.quorum.has_join_token => None,
            true => formatted(config, disk)?.map(|voters| with_present_address(voters, config)),
        };
        let voters = match description {
            Some(voters) => voters,
            None if bootstraps_from_others(config) => {
                check_can_join(config, disk)?;
                Voters::new()
            }
            None => Voters::from([(config.quorum_id(), own_address(config, controllers))]),
        };
        let role = Role::Voter;
        Ok(QuorumMembership { role, voters, bootstrap })
    }

    /// Warns if this node is configured to join other controllers, but its metadata log makes it a cluster of its own, or has
    /// other voters.
    pub fn warn_if_separate(&self, config: &NodeConfig, quorum: &Quorum) {
        let is_joining = self.role == Role::Voter && self.voters.is_empty();
        if is_joining && known(quorum).into_keys().eq([config.quorum_id()]) {
            tracing::warn!(
                "this node is the only controller of the cluster in {}, and does not join {}. If those belong to the same cluster, nothing \
                 needs to be done. To join another cluster, start with another data directory, and keep this one",
                config.log_dirs[0].display(),
                self.bootstrap.join(", ")
            );
        }
        let (logged, configured) = (known(quorum), &config.quorum.voters);
        if !logged.is_empty() && !configured.is_empty() && !logged.keys().eq(configured.keys()) {
            tracing::warn!(
                "controller.quorum.voters names the nodes {:?}, but the voters of this cluster are {:?}. Only `dohle metadata-quorum \
                 add-controller` and `remove-controller` change them",
                configured.keys(),
                logged.keys()
            );
        }
    }

    /// Fails if the metadata log makes this node one of several voters, which cannot reach it. It would never get the metadata.
    pub fn check_listener(&self, config: &NodeConfig, quorum: &Quorum) -> Result<(), VotersError> {
        let logged = known(quorum);
        if self.role == Role::Voter
            && config.listeners.controllers.is_empty()
            && logged.len() > 1
            && logged.contains_key(&config.quorum_id())
        {
            return Err(VotersError(format!(
                "this node is one of the controllers {:?}, but has no controller listener. The others expect it at {}: configure that \
                 listener, or free its port",
                logged.keys(),
                logged[&config.quorum_id()]
            )));
        }
        Ok(())
    }

    /// Nobody else votes.
    pub fn is_alone(&self) -> bool {
        self.role == Role::Voter && self.voters.len() == 1
    }
}

/// How the quorum treats addresses and empty logs.
pub fn deployment(config: &NodeConfig, was_member: bool) -> Deployment {
    let mut addresses = config.quorum.voters.clone();
    // Some files list their own node as localhost or 0.0.0.0, which is of no use to other machines.
    if !addresses.values().all(|address| is_this_host(address)) {
        addresses.retain(|_, address| !is_this_host(address));
    }
    Deployment {
        addresses,
        own_address: config.listeners.controllers.first().and_then(explicit_address).unwrap_or_default(),
        forms_with_all_voters: !config.quorum.forms_with_majority,
        accepts_lost_majority: config.quorum.forms_with_majority,
        lost_majority_advice: "Mount their volumes. If those are gone for good, stop all nodes, and start them once with \
                               controller.quorum.form.with.majority=true on these controllers",
        was_member,
        refuses_duplicate: true,
        timing: Timing::new(config.quorum_request_timeout()),
    }
}

/// The address that the configuration gives to a listener; `None` if it names no host or no port.
fn explicit_address(listener: &Listener) -> Option<String> {
    let endpoint = listener.reachable();
    let has_host = listener.advertised.is_some() || !listener.bind.is_wildcard();
    (has_host && endpoint.port != 0).then(|| endpoint.to_string())
}

/// Corrects the address of a node that was formatted as the only voter, since its listener may have changed.
fn with_present_address(mut voters: Voters, config: &NodeConfig) -> Voters {
    let is_alone = voters.len() == 1;
    if let (true, Some(address), Some(listener)) = (is_alone, voters.get_mut(&config.quorum_id()), config.listeners.controllers.first()) {
        *address = present_address(address, listener, &config.quorum.bootstrap);
    }
    voters
}

/// `storage format --standalone` records `localhost` for a listener without a host, because it may run on another machine.
fn present_address(formatted: &str, listener: &Listener, bootstrap: &[Endpoint]) -> String {
    if let Some(explicit) = explicit_address(listener) {
        return explicit;
    }
    if !is_this_host(formatted) || listener.bind.port == 0 {
        return formatted.to_owned();
    }
    // The certificate of a cluster on one machine may name only `localhost`.
    let is_on_one_machine = !bootstrap.is_empty() && bootstrap.iter().all(|server| is_this_host(&server.to_string()));
    if is_on_one_machine && listener.security.tls.is_some() {
        return formatted.to_owned();
    }
    // A bootstrap server that is this node shows by which name the others know it.
    let named = bootstrap
        .iter()
        .find(|server| !is_this_host(&server.to_string()) && is_own(listener, server));
    let mut endpoint = named.cloned().unwrap_or_else(|| listener.reachable());
    if endpoint.socket_addresses().is_err() {
        "localhost".clone_into(&mut endpoint.host);
    }
    endpoint.to_string()
}

fn is_this_host(address: &str) -> bool {
    let is_local = |address: SocketAddr| address.ip().is_loopback() || address.ip().is_unspecified();
    address.starts_with("localhost:") || address.parse().is_ok_and(is_local)
}

/// The voters that the first directory was formatted with.
fn formatted(config: &NodeConfig, disk: &dyn Disk) -> Result<Option<Voters>, VotersError> {
    let dir = &config.log_dirs[0];
    let read = initial_controllers::read(disk, dir).map_err(|error| VotersError(format!("{}: {error}", dir.display())))?;
    let Some(text) = read else { return Ok(None) };
    let wrong = |what: &str| {
        VotersError(format!(
            "{} was formatted with the initial controllers {text}: {what}",
            dir.display()
        ))
    };
    let voters = parse_voters(&text).ok_or_else(|| wrong("expected ID@HOST:PORT,..."))?;
    if !voters.contains_key(&config.quorum_id()) {
        return Err(wrong(&format!(
            "this node is {} and has the role controller, but is not among them",
            config.node_id
        )));
    }
    if voters.len() > 1 && config.listeners.controllers.is_empty() {
        return Err(wrong(
            "the other controllers cannot reach this node, because it has no controller listener",
        ));
    }
    Ok(Some(voters))
}

/// Whether the bootstrap servers name any other node than this one. Such a node never forms a quorum by itself.
pub fn bootstraps_from_others(config: &NodeConfig) -> bool {
    match config.quorum.bootstrap.as_slice() {
        [] => false,
        [only] if !config.quorum.has_join_token => !config.listeners.controllers.iter().any(|listener| is_own(listener, only)),
        _ => true,
    }
}

/// Whether `server` is this listener: at its bound address, or at a port of this machine that it advertises in place of the bound one.
fn is_own(listener: &Listener, server: &Endpoint) -> bool {
    let forwarded = listener
        .advertised
        .as_ref()
        .filter(|advertised| advertised.port != listener.bind.port);
    listener.bind.is_reached_at(server) || forwarded.is_some_and(|advertised| advertised.is_reached_at(server))
}

/// A new controller without a listener would wait forever to be added. One that has a metadata log takes its voters from there.
fn check_can_join(config: &NodeConfig, disk: &dyn Disk) -> Result<(), VotersError> {
    let has_log = || disk.list(&config.log_dirs[0].join(METADATA_LOG_DIR)).is_ok();
    if !config.listeners.controllers.is_empty() || has_log() {
        return Ok(());
    }
    Err(VotersError(format!(
        "controller.quorum.bootstrap.servers tells this node to join a cluster, but it has the role controller and no {} listener. Set \
         process.roles=broker, or add that listener. To start a new cluster, remove controller.quorum.bootstrap.servers",
        config.listeners.controller
    )))
}

/// Where other nodes reach the controller of this one; empty if they cannot.
fn own_address(config: &NodeConfig, controllers: &[BoundListener]) -> String {
    let Some(bound) = controllers.first() else {
        return String::new();
    };
    match (&bound.listener.advertised, config.quorum.bootstrap.first()) {
        (Some(advertised), _) => advertised.to_string(),
        (None, Some(server)) => server.to_string(),
        (None, None) => bound.reachable().to_string(),
    }
}

/// Awaits `what`, and meanwhile logs which controllers are unreachable.
pub async fn waiting<T>(controller: &ControllerClient, what: impl Future<Output = T>) -> T {
    let mut what = std::pin::pin!(what);
    loop {
        match tokio::time::timeout(limits::WAITING_LOG_INTERVAL, &mut what).await {
            Ok(done) => return done,
            Err(_) => tracing::warn!("waiting: {}", why_no_controller(controller)),
        }
    }
}

/// Explains why no controller is available.
pub fn why_no_controller(controller: &ControllerClient) -> String {
    if let Some(missing) = missing(controller) {
        return format!("there is no active controller. {missing}");
    }
    if let Some(reason) = why_no_new_cluster(controller, true) {
        return format!("there is no active controller. {reason}");
    }
    match controller.quorum.leader() {
        Some(leader) => format!("the controller, node {} at {}, is not responding", leader.node_id, leader.address),
        None => "there is no active controller (yet)".to_owned(),
    }
}

/// The voters as this node has heard of them.
pub fn known(quorum: &Quorum) -> Voters {
    let voters = quorum.status().voters.into_iter();
    voters.map(|voter| (voter.node_id, voter.address)).collect()
}

/// Describes the voters that this node cannot reach; `None` if it reaches all.
pub(crate) fn missing(controller: &ControllerClient) -> Option<String> {
    let me = controller.config.quorum_id();
    let mut voters = known(&controller.quorum);
    if voters.is_empty() {
        voters = controller.quorum.initial_voters().clone();
    }
    if voters.is_empty() {
        return Some(describe_unknown_voters(controller));
    }
    let others = voters.iter().filter(|(id, _)| **id != me);
    let missing: Vec<String> = others
        .filter_map(|(id, address)| Some(format!("{id} ({})", controller.peers.failure(address)?)))
        .collect();
    if missing.is_empty() {
        return None;
    }
    let (all, majority) = (voters.len(), voters.len() / 2 + 1);
    let reached = all - missing.len();
    let mut text = format!("{reached} of {all} controllers are reachable from this node, and a majority is {majority}; unreachable: ");
    write!(text, "{}", missing.join(", ")).expect("a string takes any text");
    if let Some(reason) = why_no_new_cluster(controller, false) {
        write!(text, ". {reason}").expect("a string takes any text");
    }
    Some(text)
}

/// Why a controller without a current metadata log does not vote or form a cluster; `None` on other nodes.
fn why_no_new_cluster(controller: &ControllerClient, reaches_all: bool) -> Option<String> {
    if let Some(wait) = controller.quorum.admission_wait() {
        return Some(format!("Also, {wait}"));
    }
    if !controller.config.roles.controller || !known(&controller.quorum).is_empty() {
        return None;
    }
    let reason = if controller.quorum.was_member() {
        "This controller has lost its metadata log, and needs a controller that still has one. Mount the first log directory of each \
         controller, or restore a backup. To give up the old cluster, start all nodes with other, empty log.dirs"
    } else if controller.config.quorum.forms_with_majority {
        return None;
    } else if reaches_all {
        "This controller has no metadata log, and forms a new cluster only if no other controller has been in one: see their logs"
    } else {
        "This controller has no metadata log, and forms a new cluster only with all controllers, because a missing one may have the \
         data. If none has any, controller.quorum.form.with.majority=true forms it without them"
    };
    Some(reason.to_owned())
}

/// The explanation for a node that does not know the voters yet.
fn describe_unknown_voters(controller: &ControllerClient) -> String {
    let servers = controller.config.quorum.bootstrap.iter().map(|server| {
        let address = server.to_string();
        let failure = controller.peers.failure(&address).unwrap_or_else(|| "no response".to_owned());
        format!("{address} ({failure})")
    });
    let servers: Vec<String> = servers.collect();
    format!(
        "None of controller.quorum.bootstrap.servers has returned the list of controllers: {}",
        servers.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener(bind: &str, advertised: Option<&str>) -> Listener {
        Listener {
            name: "CONTROLLER".to_owned(),
            bind: Endpoint::parse(bind).unwrap(),
            advertised: advertised.and_then(Endpoint::parse),
            is_controller: true,
            is_for_nodes: true,
            protocol: Default::default(),
            security: Default::default(),
        }
    }

    #[test]
    fn the_listener_corrects_the_formatted_address_of_a_sole_voter() {
        let wildcard = listener("0.0.0.0:9094", None);
        let machine = wildcard.reachable();
        let host = machine.socket_addresses().map_or("localhost", |_| machine.host.as_str());
        assert_eq!(present_address("localhost:9093", &wildcard, &[]), format!("{host}:9094"));
        assert_eq!(present_address("service:9093", &wildcard, &[]), "service:9093");
        assert_eq!(present_address("old:9093", &listener("0.0.0.0:9093", Some("new:1")), &[]), "new:1");
        assert_eq!(present_address("old:9093", &listener("new:2", None), &[]), "new:2");
    }
}
