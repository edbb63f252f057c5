//! Decides from the roster whether a broker creates a cluster, joins one or resumes its own.
//!
//! A broker with an empty directory creates a cluster only if no other member may hold metadata. It declares its own directory empty
//! while it waits, so brokers that have all lost their data start over, and one that is merely down is never left behind.
//!
//! A ZooKeeper that has lost its data looks like a new one. Brokers with data get a head start then, and refuse to start if they miss it.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dohle_controller_client::identity;
use dohle_keeper_client::{Code, Ensemble, Options, Session, SessionError};
use dohle_node::config::{KafkaEnvironment, NodeConfig, Overrides};
use dohle_storage::{METADATA_LOG_DIR, MetaProperties, RealDisk};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};

use super::guard::Registered;
use super::roster::{Member, Roster};
use super::{advice, listener};
use crate::limits;

/// A broker's place in its cluster.
pub struct Discovered {
    node_id: i32,
    /// The id of a cluster that this broker creates. A joining broker learns the id from the quorum.
    created: Option<String>,
    has_data: bool,
    /// The other controllers.
    peers: Vec<(i32, String)>,
}

struct Search<'a> {
    config: &'a NodeConfig,
    ensemble: &'a Ensemble,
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
}

enum Step {
    Done(Discovered),
    /// With what the broker waits for.
    Wait(String),
    /// This broker has data, and another cluster is registered. With the message for the operator.
    Conflict(String),
}

/// Finds the cluster of a node [in ZooKeeper mode](NodeConfig::is_zookeeper_mode).
pub async fn discover(config: &NodeConfig, environment: &KafkaEnvironment) -> Result<Discovered> {
    let ensemble: Ensemble = config
        .values
        .optional("zookeeper.connect")
        .unwrap_or_default()
        .parse()
        .context("zookeeper.connect")?;
    let stored = MetaProperties::read(&RealDisk::default(), &config.log_dirs[0])?;
    let is_bitnami = environment
        .settings
        .values()
        .any(|(variable, _)| variable.starts_with("KAFKA_CFG_"));
    let advice = advice(config, Some(if is_bitnami { "KAFKA_CFG_" } else { "KAFKA_" }));
    let found = Search::new(config, &ensemble, stored).run(&advice).await?;
    if let Some(address) = listener::address(config).filter(|_| found.has_data && found.peers.is_empty()) {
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
    fn new(config: &'a NodeConfig, ensemble: &'a Ensemble, stored: Option<MetaProperties>) -> Search<'a> {
        let has_data = stored.is_some() && config.log_dirs[0].join(METADATA_LOG_DIR).exists();
        let is_set = |key: &str| config.values.as_map().get(key).is_some_and(|id| id.trim() != "-1");
        let configured_id = (is_set("node.id") || is_set("broker.id")).then_some(config.node_id);
        let node_id = stored.as_ref().map(|meta| meta.node_id.0).or(configured_id);
        let advertised: Vec<String> = config.listeners.clients.iter().map(|it| it.reachable().to_string()).collect();
        let me = Member {
            address: listener::address(config).map(|address| address.to_string()),
            advertised: advertised.join(","),
            cluster_id: stored.map(|meta| meta.cluster_id).or_else(|| config.cluster_id.clone()),
            is_founder: false,
        };
        let fallback = node_id
            .filter(|_| has_data)
            .map(|id| Discovered::among(&Roster::default(), id, true));
        Search {
            config,
            ensemble,
            node_id,
            me,
            has_data,
            moved: None,
            create_after: None,
            fallback,
        }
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

    fn creation_delay(&self) -> Duration {
        let factor = |key: &str| self.config.values.as_map().get(key)?.trim().parse::<i16>().ok();
        let keys = [
            "default.replication.factor",
            "offsets.topic.replication.factor",
            "transaction.state.log.replication.factor",
        ];
        match keys.into_iter().filter_map(factor).any(|factor| factor > 1) {
            true => limits::REPLICATED_CREATION_DELAY,
            false => limits::CREATION_DELAY,
        }
    }

    async fn run(mut self, advice: &str) -> Result<Discovered> {
        let (began, mut logged) = (Instant::now(), String::new());
        loop {
            let session = Session::open(self.ensemble.without_chroot(), Options::from_environment());
            let step = self.attempt(&session).await;
            session.close(limits::DISCOVERY_RETRY).await;
            let awaited = match step.map_err(anyhow::Error::downcast::<SessionError>) {
                Ok(Step::Done(found)) => return Ok(found),
                Ok(Step::Wait(awaited)) => awaited,
                Ok(Step::Conflict(message)) => bail!("zookeeper.connect={}: {message}", self.ensemble),
                Err(Ok(error)) if error.is(Code::BadVersion) || error.is(Code::NodeExists) => "another broker to register".to_owned(),
                Err(Ok(error)) => format!("ZooKeeper, where the brokers find each other ({error})"),
                Err(Err(refusal)) => bail!("zookeeper.connect={}: {refusal}. {advice}", self.ensemble),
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
        session.connected().await?;
        let roster = Roster::read(session, &Roster::path(self.ensemble)).await?;
        let id = self.node_id.unwrap_or_else(|| roster.generated_id(&self.me.advertised));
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
                "broker {other} cannot be joined automatically, since the inter-broker listener uses SCRAM or its own JAAS section"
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
        let found = Discovered::among(roster, id, true);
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
        let mut found = Discovered::among(roster, id, false);
        let Some((_, holder)) = holders.first() else {
            found.created = Some(self.me.cluster_id.clone().unwrap_or_else(identity::new_cluster_id));
            declare(found.created.clone()).await?;
            return Ok(Step::Done(found));
        };
        let is_set = |key: &str| self.config.values.optional(key).is_some();
        ensure!(
            !is_set("authorizer.class.name") || is_set("super.users") || self.config.has_anonymous_peers(),
            "with an authorizer, brokers can join only as super users: set KAFKA_SUPER_USERS to their principals on all of them"
        );
        for (_, address) in &found.peers {
            if responds(address).await {
                declare(holder.cluster_id.clone()).await?;
                return Ok(Step::Done(found));
            }
        }
        declare(None).await?;
        Ok(Step::Wait(format!(
            "one of the controllers {} (if their data is gone for good, delete the znode {path})",
            found.peer_addresses()
        )))
    }
}

async fn responds(address: &str) -> bool {
    matches!(timeout(limits::PROBE_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_)))
}

impl Discovered {
    fn among(roster: &Roster, node_id: i32, has_data: bool) -> Discovered {
        let peers = roster
            .holders(node_id)
            .into_iter()
            .filter_map(|(id, member)| Some((id, member.address.clone()?)));
        Discovered {
            node_id,
            created: None,
            has_data,
            peers: peers.collect(),
        }
    }

    fn peer_addresses(&self) -> String {
        self.peers.iter().map(|(_, address)| address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Adds the settings that make the broker of `config` a controller of its cluster.
    pub fn apply(&self, config: &NodeConfig, overrides: &mut Overrides) {
        overrides.environment.cluster_id.clone_from(&self.created);
        let mut set = |key: &str, value: String| overrides.set.push((key.to_owned(), value));
        if !config.values.as_map().contains_key("node.id") {
            set("node.id", self.node_id.to_string());
        }
        let Some(address) = listener::address(config) else { return };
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
        overrides.set.extend(listener::settings(config, &address));
    }
}
