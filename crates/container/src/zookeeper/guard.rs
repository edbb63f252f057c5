//! Stops a broker in ZooKeeper mode that would be a second Dohle cluster under one `zookeeper.connect`.

use std::future;

use anyhow::{Error, Result, anyhow};
use dohle_keeper_client::{Ensemble, Options, Session, SessionError};
use dohle_node::config::NodeConfig;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::advice;
use crate::limits;

/// What running brokers have published in ZooKeeper.
pub(super) struct Registered {
    pub(super) brokers: Vec<i32>,
    /// `None` unless it is a Dohle cluster.
    cluster_id: Option<String>,
}

impl Registered {
    pub(super) async fn read(session: &Session, chroot: &str) -> Result<Registered, SessionError> {
        let ids = session.children(&format!("{chroot}/brokers/ids")).await?.unwrap_or_default();
        let cluster = session.get(&format!("{chroot}/cluster/id")).await?;
        let cluster: Value = cluster.and_then(|(data, _)| serde_json::from_slice(&data).ok()).unwrap_or_default();
        Ok(Registered {
            brokers: ids.iter().filter_map(|id| id.parse().ok()).collect(),
            cluster_id: cluster["id"].as_str().filter(|_| cluster["server"] == "dohle").map(str::to_owned),
        })
    }
}

pub struct Guard {
    ensemble: Ensemble,
    node_id: i32,
    advice: String,
}

impl Guard {
    /// `None` unless the node is in ZooKeeper mode and has a `broker.id`, as the file of a Kafka broker has.
    pub fn of(config: &NodeConfig) -> Option<Guard> {
        let applies = config.is_zookeeper_mode() && config.values.as_map().contains_key("broker.id");
        let ensemble = config.zookeeper.clone().filter(|_| applies)?;
        Some(Guard {
            ensemble,
            node_id: config.node_id,
            advice: advice(config, None),
        })
    }

    /// Checks once, before the node starts. An unreachable ZooKeeper is not an error.
    pub async fn check(&self, cluster_id: Option<&str>) -> Result<()> {
        let session = Session::open(self.ensemble.clone(), Options::from_environment());
        let read = async {
            session.connected().await?;
            Registered::read(&session, "").await
        };
        let registered = timeout(limits::PROBE_TIMEOUT, read).await.ok().and_then(Result::ok);
        session.close(limits::DISCOVERY_RETRY).await;
        registered.and_then(|it| self.conflict(&it, cluster_id)).map_or(Ok(()), Err)
    }

    /// Returns if brokers that started at the same time, or before ZooKeeper, have registered another cluster.
    pub async fn violated(&self, cluster_id: &str) -> Error {
        let mut backoff = limits::DISCOVERY_RETRY;
        let mut confirmations = 0;
        // Two brokers can claim ZooKeeper at once, so the first confirmation is not final.
        while confirmations < 2 {
            let session = Session::open(self.ensemble.clone(), Options::from_environment());
            if let Ok(registered) = Registered::read(&session, "").await {
                if let Some(error) = self.conflict(&registered, Some(cluster_id)) {
                    return error;
                }
                confirmations += usize::from(registered.brokers.contains(&self.node_id));
            }
            session.close(limits::DISCOVERY_RETRY).await;
            backoff = (backoff * 2).min(limits::PROBE_TIMEOUT);
            sleep(backoff).await;
        }
        future::pending().await
    }

    fn conflict(&self, registered: &Registered, ours: Option<&str>) -> Option<Error> {
        let theirs = registered.cluster_id.as_deref().filter(|id| Some(*id) != ours)?;
        let other = registered.brokers.iter().find(|id| **id != self.node_id)?;
        Some(anyhow!(
            "zookeeper.connect={}: broker {other} of cluster {theirs} is registered there, and this broker would be a separate cluster. {}",
            self.ensemble,
            self.advice
        ))
    }
}
