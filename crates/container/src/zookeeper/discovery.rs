//! Decides from the roster whether a broker creates a cluster, joins one or resumes its own.
//!
//! A broker with an empty directory creates a cluster only if no other member may hold metadata. It declares its own directory empty
//! while it waits, so brokers that have all lost their data start over, and one that is merely down is never left behind.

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
    /// The result if the wait times out. Only a broker with data has one.
    fallback: Option<Discovered>,
}

enum Step {
    Done(Discovered),
    /// With what the broker waits for.
    Wait(String),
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
    Search::new(config, &ensemble, stored).run(&advice).await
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

    async fn run(mut self, advice: &str) -> Result<Discovered> {
        let (began, mut logged) = (Instant::now(), String::new());
        loop {
            let session = Session::open(self.ensemble.without_chroot(), Options::default());
            let step = self.attempt(&session).await;
            session.close(limits::DISCOVERY_RETRY).await;
            let awaited = match step.map_err(anyhow::Error::downcast::<SessionError>) {
                Ok(Step::Done(found)) => return Ok(found),
                Ok(Step::Wait(awaited)) => awaited,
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

    async fn resume(&mut self, session: &Session, roster: &Roster, id: i32) -> Result<Step> {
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

    async fn create_or_join(&self, session: &Session, roster: &Roster, id: i32) -> Result<Step> {
        let path = Roster::path(self.ensemble);
        let declare = |cluster_id| {
            roster.update(
                session,
                &path,
                id,
                Member {
                    cluster_id,
                    ..self.me.clone()
                },
            )
        };
        let mut found = Discovered::among(roster, id, false);
        let holders = roster.holders(id);
        let Some((_, holder)) = holders.first() else {
            let registered = Registered::read(session, self.ensemble.chroot()).await?;
            if let Some(other) = registered
                .brokers
                .iter()
                .find(|other| **other != id && !roster.members.contains_key(other))
            {
                return Ok(Step::Wait(format!(
                    "broker {other} to leave ZooKeeper: it is not a broker that this one can join"
                )));
            }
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
            "one of the controllers {} (if they are gone for good, delete the znode {path})",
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
