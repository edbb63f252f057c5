//! Decides from the roster whether a broker creates a cluster, joins one or resumes its own.
//!
//! A broker with an empty directory creates a cluster only if no other member may hold metadata. It declares its own directory empty
//! while it waits, so brokers that have all lost their data start over, and one that is merely down is never left behind.
//!
//! A ZooKeeper that has lost its data looks like a new one. Brokers with data get a head start then, and refuse to start if they miss it.
//! A broker that is configured by a file grants that only if its settings imply other brokers.
//!
//! A broker that is configured by a file does not depend on the roster: with data it always starts, and without it creates a cluster if
//! ZooKeeper is unusable, unless `zookeeper.standalone.broker.id` names another broker, or a former peer calls its controller port.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dohle_controller_runtime::identity;
use dohle_keeper_client::{Ensemble, Options, Session, SessionError};
use dohle_node_config::config::{Endpoint, KafkaEnvironment, NodeConfig, Overrides};
use dohle_storage::{METADATA_LOG_DIR, MetaProperties, RealDisk};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};

use super::guard::{Guard, Registered};
use super::roster::{Member, Roster};
use super::{advice, listener};
use crate::limits;

/// A broker's place in its cluster.
pub struct Discovered {
    node_id: i32,
    /// The id of a cluster that this broker creates. A joining broker learns the id from the quorum.
    created: Option<String>,
    has_data: bool,
    peers: Vec<(i32, String)>,
    /// The address of this broker's controller listener.
    address: Option<Endpoint>,
    /// The entry that this broker still has to add to the roster.
    unlisted: Option<Member>,
}

struct Search<'a> {
    config: &'a NodeConfig,
    ensemble: &'a Ensemble,
    /// Whether the configuration comes from a file, and not from the variables of a container.
    is_from_file: bool,
    /// The address of this broker's controller listener.
    address: Option<Endpoint>,
    /// `None` if it is to be generated.
    node_id: Option<i32>,
    /// With the cluster id of the data directory, or else the configured one.
    me: Member,
    has_data: bool,
    /// When this broker first found its id at another address. If it has moved, the others may be about to.
    moved: Option<Instant>,
    /// Until when brokers with data may register first. `None` until ZooKeeper has responded.
    create_after: Option<Instant>,
    /// The result if the wait times out. Only a broker with data has one.
    fallback: Option<Discovered>,
    /// Whether this broker may create a cluster without ZooKeeper. Never once it has seen another broker.
    may_create_alone: bool,
    /// The former peer that has called this broker's controller port.
    caller: Option<IpAddr>,
}

enum Step {
    Done(Discovered),
    Wait(String),
    /// This broker has data, and another cluster is registered. With the message for the operator.
    Conflict(String),
    /// ZooKeeper is down, denies access, or belongs to Apache Kafka. With the reason.
    Unusable(String),
}

/// Whether a broker that is configured by a file looks for its cluster in ZooKeeper. One that is about to fail, because its port or its
/// directory is another broker's, must not change the roster.
pub fn is_discoverable(config: &NodeConfig) -> bool {
    if !config.is_zookeeper_mode() || config.zookeeper.is_none() {
        return false;
    }
    let port = listener::inter_broker(config).bind.port;
    let is_own = |dir: &PathBuf| {
        let stored = MetaProperties::read(&RealDisk::default(), dir);
        stored.is_ok_and(|stored| stored.is_none_or(|stored| stored.node_id.0 == config.node_id))
    };
    port != 0 && !listener::is_in_use(config, port) && is_own(&config.log_dirs[0])
}

/// Finds the cluster of a node [in ZooKeeper mode](NodeConfig::is_zookeeper_mode). `environment` is `None` without `--kafka-env`.
pub async fn discover(config: &NodeConfig, environment: Option<&KafkaEnvironment>) -> Result<Discovered> {
    let ensemble: Ensemble = config
        .values
        .optional("zookeeper.connect")
        .unwrap_or_default()
        .parse()
        .context("zookeeper.connect")?;
    let stored = MetaProperties::read(&RealDisk::default(), &config.log_dirs[0])?;
    let prefix = environment.map(|environment| {
        let is_bitnami = environment
            .settings
            .values()
            .any(|(variable, _)| variable.starts_with("KAFKA_CFG_"));
        if is_bitnami { "KAFKA_CFG_" } else { "KAFKA_" }
    });
    let found = Search::new(config, &ensemble, stored, prefix.is_none())
        .run(&advice(config, prefix))
        .await?;
    let may_be_unwanted = found.has_data && found.peers.is_empty() && !listener::is_loopback(config);
    if let Some(address) = found.address.as_ref().filter(|_| may_be_unwanted) {
        tracing::warn!(
            "because zookeeper.connect is set, this broker opens a controller listener on port {} ({}) for other brokers to join. If it \
             runs alone, remove zookeeper.connect to close the port",
            address.port,
            config.listeners.inter_broker_protocol
        );
    }
    Ok(found)
}

impl<'a> Search<'a> {
    fn new(config: &'a NodeConfig, ensemble: &'a Ensemble, stored: Option<MetaProperties>, is_from_file: bool) -> Search<'a> {
        let has_data = stored.is_some() && config.log_dirs[0].join(METADATA_LOG_DIR).exists();
        // Ids are generated only in containers.
        let configured_id = (is_from_file || has_id(config)).then_some(config.node_id);
        let node_id = stored.as_ref().map(|meta| meta.node_id.0).or(configured_id);
        let mut address = listener::address(config);
        if let Some(taken) = address.take_if(|address| is_from_file && listener::is_in_use(config, address.port)) {
            tracing::warn!(
                "port {} is in use, so this broker has no controller listener, and cannot be in a cluster with others",
                taken.port
            );
        }
        let advertised: Vec<String> = config.listeners.clients.iter().map(|it| it.reachable().to_string()).collect();
        let me = Member {
            address: address.as_ref().map(Endpoint::to_string),
            advertised: advertised.join(","),
            cluster_id: stored.map(|meta| meta.cluster_id).or_else(|| config.cluster_id.clone()),
            is_founder: false,
        };
        let mut search = Search {
            config,
            ensemble,
            is_from_file,
            address,
            node_id,
            me,
            has_data,
            moved: None,
            create_after: None,
            fallback: None,
            caller: None,
            may_create_alone: is_from_file && !names_other_standalone_broker(config),
        };
        search.fallback = node_id.filter(|_| has_data).map(|id| search.unlisted(id));
        search
    }

    fn among(&self, roster: &Roster, node_id: i32) -> Discovered {
        let holders = roster.holders(node_id).into_iter();
        Discovered {
            node_id,
            created: None,
            has_data: self.has_data,
            peers: holders.filter_map(|(id, member)| Some((id, member.address.clone()?))).collect(),
            address: self.address.clone(),
            unlisted: None,
        }
    }

    /// This broker without a roster.
    fn unlisted(&self, node_id: i32) -> Discovered {
        Discovered {
            unlisted: Some(self.me.clone()),
            ..self.among(&Roster::default(), node_id)
        }
    }

    /// Starts a broker of a file without the roster. `None` if it has to wait.
    async fn without_roster(&mut self, reason: &str, waited: Duration) -> Option<Discovered> {
        if self.has_data {
            return self.is_from_file.then(|| self.unlisted(self.config.node_id));
        }
        if !self.may_create_alone || (self.implies_other_brokers() && waited < limits::REPLICATED_CREATION_DELAY) {
            return None;
        }
        if let Some(address) = &self.address {
            self.caller = listener::first_caller(self.config, address.port).await;
        }
        if self.caller.is_some() {
            self.may_create_alone = false;
            return None;
        }
        let text = format!("this broker creates a cluster of its own, because it cannot look for other brokers in ZooKeeper: {reason}");
        match self.config.values.optional("zookeeper.standalone.broker.id") {
            Some(_) => tracing::info!("{text}"),
            None => tracing::warn!("{text}. Each new broker that starts like this is a separate cluster"),
        }
        Some(self.unlisted(self.config.node_id))
    }

    fn timeout(&self) -> Duration {
        let configured = self
            .config
            .values
            .as_map()
            .get("zookeeper.connection.timeout.ms")
            .and_then(|ms| ms.trim().parse().ok());
        match self.has_data {
            true => limits::REDISCOVERY_TIMEOUT,
            false => Duration::from_millis(configured.unwrap_or(0)).max(limits::DISCOVERY_TIMEOUT),
        }
    }

    fn implies_other_brokers(&self) -> bool {
        let factor = |key: &str| self.config.values.as_map().get(key)?.trim().parse::<i16>().ok();
        let keys = [
            "default.replication.factor",
            "offsets.topic.replication.factor",
            "transaction.state.log.replication.factor",
        ];
        keys.into_iter().filter_map(factor).any(|factor| factor > 1)
    }

    fn creation_delay(&self) -> Duration {
        match self.implies_other_brokers() {
            true => limits::REPLICATED_CREATION_DELAY,
            false if names_other_standalone_broker(self.config) => limits::STANDALONE_REGISTRATION_DELAY,
            // Nothing in its file suggests that another broker exists.
            false if self.is_from_file => Duration::ZERO,
            false => limits::CREATION_DELAY,
        }
    }

    async fn run(mut self, advice: &str) -> Result<Discovered> {
        let (began, mut logged) = (Instant::now(), String::new());
        loop {
            let session = Session::open(self.ensemble.without_chroot(), Options::from_environment());
            let step = self.attempt(&session).await;
            session.close(limits::DISCOVERY_RETRY).await;
            let step = match step.map_err(anyhow::Error::downcast::<SessionError>) {
                Ok(step) => step,
                Err(Ok(error)) if Roster::is_concurrent_update(&error) => Step::Wait("another broker to register".to_owned()),
                Err(Ok(error)) => Step::Unusable(error.to_string()),
                Err(Err(refusal)) => Step::Conflict(format!("{refusal}. {advice}")),
            };
            let awaited = match step {
                Step::Done(found) => return Ok(found),
                Step::Wait(awaited) => awaited,
                Step::Conflict(message) if self.is_from_file && self.has_data => {
                    tracing::warn!(
                        "this broker is not listed for others to join: zookeeper.connect={}: {message}",
                        self.ensemble
                    );
                    return Ok(self.unlisted(self.config.node_id));
                }
                Step::Conflict(message) => bail!("zookeeper.connect={}: {message}", self.ensemble),
                Step::Unusable(reason) => match (self.without_roster(&reason, began.elapsed()).await, self.caller) {
                    (Some(found), _) => return Ok(found),
                    (None, Some(peer)) => format!("ZooKeeper, to rejoin the cluster that calls this broker from {peer} ({reason})"),
                    (None, None) => format!("ZooKeeper, where the brokers find each other ({reason})"),
                },
            };
            if began.elapsed() >= self.timeout() {
                let Some(found) = self.fallback else {
                    bail!("timed out waiting for {awaited}. {advice}");
                };
                tracing::warn!("starting without {awaited}");
                return Ok(found);
            }
            if awaited != logged {
                tracing::info!("waiting for {awaited}");
                logged = awaited;
            }
            sleep(limits::DISCOVERY_RETRY).await;
        }
    }

    /// A [`SessionError`] is retriable, and any other error is a refusal.
    async fn attempt(&mut self, session: &Session) -> Result<Step> {
        match timeout(limits::PROBE_TIMEOUT, session.connected()).await {
            Err(_) if self.is_from_file => return Ok(Step::Unusable(format!("no response from {}", self.ensemble))),
            _ => session.connected().await?,
        }
        // A file that was copied from Apache Kafka names that cluster's ZooKeeper.
        if self.is_from_file && Registered::read(session, self.ensemble.chroot()).await?.is_kafkas {
            return Ok(Step::Unusable(format!("a cluster of Apache Kafka uses {}", self.ensemble)));
        }
        let roster = Roster::read(session, &Roster::path(self.ensemble)).await?;
        let id = self.node_id.unwrap_or_else(|| roster.generated_id(&self.me.advertised));
        self.may_create_alone &= roster.holders(id).is_empty();
        if let Some(message) = self.conflict(&roster, id) {
            return Ok(Step::Conflict(message));
        }
        let earlier = roster.members.get(&id).filter(|member| member.address != self.me.address);
        if let Some(address) = earlier.and_then(|member| member.address.as_deref()) {
            ensure!(
                !responds(address).await,
                "the broker at {address} has the same id ({id}) or advertised listeners"
            );
            let waited = self.moved.get_or_insert_with(Instant::now).elapsed();
            // A broker that has just registered does not listen yet. The name of a removed container no longer resolves.
            if !self.has_data && waited < limits::PROBE_TIMEOUT && lookup_host(address).await.is_ok() {
                return Ok(Step::Wait(format!("the broker at {address}, which had the id {id}")));
            }
        }
        for (other, member) in roster.holders(id) {
            if let (Some(ours), Some(theirs)) = (&self.me.cluster_id, &member.cluster_id) {
                ensure!(
                    ours == theirs,
                    "this broker belongs to cluster {ours}, but broker {other} to cluster {theirs}"
                );
            }
            ensure!(
                self.me.address.is_some() && member.address.is_some(),
                "broker {other} cannot be joined automatically, since the inter-broker listener uses SCRAM or its own JAAS section, or the \
                 port of a controller listener is in use"
            );
        }
        match self.has_data {
            true => self.resume(session, &roster, id).await,
            false => self.create_or_join(session, &roster, id).await,
        }
    }

    /// Explains why this broker's data is not of the registered cluster. With `CLUSTER_ID`, both clusters have the same id.
    fn conflict(&self, roster: &Roster, id: i32) -> Option<String> {
        let ours = self.me.cluster_id.as_ref().filter(|_| self.has_data)?;
        let is_foreign =
            |member: &Member| member.cluster_id.as_ref() != Some(ours) || (member.is_founder && !roster.members.contains_key(&id));
        let (other, member) = roster.holders(id).into_iter().find(|(_, member)| is_foreign(member))?;
        Some(format!(
            "this broker belongs to cluster {ours}, but broker {other} to cluster {}, which was created separately. Keep this broker's \
             data. If ZooKeeper and broker {other} ({}) lost theirs, stop the brokers of the new cluster, delete the znode {}, and start \
             the brokers with the original data. The others can then join on new volumes. To keep the clusters separate, give each its \
             own chroot in zookeeper.connect",
            member.cluster_id.as_ref()?,
            member.advertised,
            Roster::path(self.ensemble)
        ))
    }

    async fn resume(&mut self, session: &Session, roster: &Roster, id: i32) -> Result<Step> {
        self.me.is_founder = roster
            .members
            .get(&id)
            .is_some_and(|member| member.is_founder && member.cluster_id == self.me.cluster_id);
        roster.update(session, &Roster::path(self.ensemble), id, self.me.clone()).await?;
        let found = self.among(roster, id);
        if self.moved.is_some() && !found.peers.is_empty() {
            for (other, address) in found.peers.clone() {
                if lookup_host(&address).await.is_err() {
                    self.fallback = Some(found);
                    return Ok(Step::Wait(format!("the new address of broker {other}")));
                }
            }
            tracing::warn!(
                "this broker's host name has changed, and running brokers learn that only when they restart. Give each container a fixed \
                 `hostname:`"
            );
        }
        Ok(Step::Done(found))
    }

    async fn awaited_before_creating(&mut self, session: &Session, roster: &Roster) -> Result<Option<String>> {
        let registered = Registered::read(session, self.ensemble.chroot()).await?;
        let now = Instant::now();
        if let Some(other) = registered.brokers.iter().find(|other| !roster.members.contains_key(other)) {
            // When it leaves, it may only be restarting.
            self.create_after = Some(now + limits::REPLICATED_CREATION_DELAY);
            return Ok(Some(format!(
                "broker {other}, which is running but not listed in the znode {} (if ZooKeeper lost its data, restart that broker first)",
                Roster::path(self.ensemble)
            )));
        }
        if let Some(peer) = self.caller {
            return Ok(Some(format!("the broker at {peer}, which has called this one, to register")));
        }
        let delay = self.creation_delay();
        let is_early = roster.members.is_empty() && now < *self.create_after.get_or_insert(now + delay);
        Ok(is_early.then(|| "brokers with data to register, before creating a cluster".to_owned()))
    }

    async fn create_or_join(&mut self, session: &Session, roster: &Roster, id: i32) -> Result<Step> {
        let path = Roster::path(self.ensemble);
        let holders = roster.holders(id);
        if holders.is_empty()
            && let Some(awaited) = self.awaited_before_creating(session, roster).await?
        {
            return Ok(Step::Wait(awaited));
        }
        let declare = |cluster_id| {
            roster.update(
                session,
                &path,
                id,
                Member {
                    cluster_id,
                    is_founder: holders.is_empty(),
                    ..self.me.clone()
                },
            )
        };
        let mut found = self.among(roster, id);
        let Some((_, holder)) = holders.first() else {
            found.created = Some(self.me.cluster_id.clone().unwrap_or_else(identity::new_cluster_id));
            declare(found.created.clone()).await?;
            return Ok(Step::Done(found));
        };
        let is_set = |key: &str| self.config.values.optional(key).is_some();
        ensure!(
            !is_set("authorizer.class.name") || is_set("super.users") || self.config.has_anonymous_peers(),
            "with an authorizer, brokers can join only as super users: set {} to their principals on all of them",
            if self.is_from_file { "super.users" } else { "KAFKA_SUPER_USERS" }
        );
        for (_, address) in &found.peers {
            if responds(address).await {
                declare(holder.cluster_id.clone()).await?;
                return Ok(Step::Done(found));
            }
        }
        declare(None).await?;
        let hint = match listener::is_loopback(self.config) {
            true => "brokers on several machines need `listeners` with an address that the others can reach; ",
            false => "",
        };
        Ok(Step::Wait(format!(
            "one of the controllers {} ({hint}if their data is gone for good, delete the znode {path})",
            found.peer_addresses()
        )))
    }
}

async fn responds(address: &str) -> bool {
    matches!(timeout(limits::PROBE_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_)))
}

/// Whether another broker may have created the cluster while ZooKeeper was down.
fn names_other_standalone_broker(config: &NodeConfig) -> bool {
    let standalone_id = config.values.optional("zookeeper.standalone.broker.id");
    standalone_id.is_some_and(|id| id.parse() != Ok(config.node_id))
}

fn has_id(config: &NodeConfig) -> bool {
    let is_set = |key: &str| config.values.as_map().get(key).is_some_and(|id| id.trim() != "-1");
    is_set("node.id") || is_set("broker.id")
}

impl Discovered {
    /// The guard of a broker that has started without the roster. It adds the broker when ZooKeeper responds.
    pub fn guard(&self, config: &NodeConfig) -> Option<Guard> {
        let member = self.unlisted.clone()?;
        Some(Guard::of(config)?.listing(member))
    }

    fn peer_addresses(&self) -> String {
        self.peers.iter().map(|(_, address)| address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Adds the settings that make the broker of `config` a controller of its cluster.
    pub fn apply(&self, config: &NodeConfig, overrides: &mut Overrides) {
        overrides.environment.cluster_id.clone_from(&self.created);
        let mut set = |key: &str, value: String| overrides.set.push((key.to_owned(), value));
        if !has_id(config) {
            set("node.id", self.node_id.to_string());
        }
        let Some(address) = &self.address else { return };
        if !self.peers.is_empty() {
            set("controller.quorum.bootstrap.servers", self.peer_addresses());
            set("controller.quorum.auto.join.enable", "true".to_owned());
            if self.has_data {
                // The metadata log decides who votes. The list only corrects addresses.
                let peers: Vec<String> = self.peers.iter().map(|(id, address)| format!("{id}@{address}")).collect();
                set(
                    "controller.quorum.voters",
                    format!("{}@{address},{}", self.node_id, peers.join(",")),
                );
            }
        }
        overrides.set.extend(listener::settings(config, address));
    }
}
