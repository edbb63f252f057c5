//! Ties a default topic or group, such as `a1.c1` or `flume`, to the pipeline that has used it first.
//!
//! Claims are the records of the topic `NAME.dohle-owners`, which has one partition. Agents that start at the same time append theirs,
//! and read the same order back, so exactly one wins. A name that the configuration sets is not claimed: it may be shared on purpose.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::{ClientConfig, ClientError, Cluster};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use super::Subscription;
use super::owners::{OwnersError, OwnersTopic};
use crate::failure::Failure;
use crate::installation::Access;
use crate::limits::{BACKOFF, CLAIM_CONNECT_MAX, CLAIM_MAX};
use crate::outage::Outage;
use crate::settings::Settings;
use crate::this_machine;

#[derive(Debug)]
pub(crate) struct Claim {
    client: ClientConfig,
    owners: OwnersTopic,
    claimed: Claimed,
    owner: Owner,
    adopt_command: String,
    granted: OnceCell<()>,
}

#[derive(Debug)]
pub(crate) enum Claimed {
    /// The right to write to a topic.
    Topic(String),
    /// The offsets of a group in these topics. Other pipelines may use the group for other topics.
    Group(String, Subscription),
}

/// The value of a record. Its key names what is claimed.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Owner {
    destination: u64,
    installation: u64,
    host: String,
    file: String,
    /// The name of the source or channel.
    component: String,
    /// Written by `dohle agent adopt`.
    adopted: bool,
}

enum ClaimError {
    /// Another pipeline is the owner.
    Refused(String),
    /// The cluster does not let this client use the topic with the claims.
    Forbidden(Failure),
    Unavailable(Failure),
}

impl<E: Into<OwnersError>> From<E> for ClaimError {
    fn from(error: E) -> ClaimError {
        match error.into() {
            OwnersError::Forbidden(failure) => ClaimError::Forbidden(failure),
            OwnersError::Unavailable(failure) => ClaimError::Unavailable(failure),
        }
    }
}

impl Owner {
    /// A component may change the sinks of its own claim. Its clone on another machine may not.
    fn replaces(&self, earlier: &Owner) -> bool {
        self.adopted || (self.installation, &self.host, &self.component) == (earlier.installation, &earlier.host, &earlier.component)
    }
}

impl Claim {
    /// Also adds the claim to the component's pipeline, where the plan finds it.
    pub(crate) fn new(settings: &mut Settings, client: &ClientConfig, claimed: Claimed) -> Arc<Claim> {
        let (Claimed::Topic(name) | Claimed::Group(name, _)) = &claimed;
        let component = settings.name().to_owned();
        let pipeline = &mut settings.pipeline;
        let claim = Arc::new(Claim {
            client: client.clone(),
            owners: OwnersTopic::of(name),
            claimed,
            owner: Owner {
                destination: pipeline.destination,
                installation: pipeline.installation.id,
                host: this_machine::name(),
                file: pipeline.installation.file.clone(),
                component,
                adopted: false,
            },
            adopt_command: pipeline.installation.adopt_command(),
            granted: OnceCell::new(),
        });
        pipeline.claims.push(Arc::clone(&claim));
        claim
    }

    /// Waits while the cluster is unavailable, or another pipeline is the owner.
    pub(crate) async fn granted(&self) {
        let mut backoff = BACKOFF;
        let mut outage = Outage::of(format!("the claim of {}", self.owner.component));
        loop {
            match self.attempt(Access::Claim).await {
                Ok(()) => return outage.ends(),
                Err(ClaimError::Refused(reason)) => outage.goes_on(&Failure::new(reason)),
                Err(ClaimError::Forbidden(failure) | ClaimError::Unavailable(failure)) => outage.goes_on(&failure),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Fails if another pipeline owns one of the names. An unavailable cluster is no error: the components wait for it.
    pub(crate) async fn check_all(claims: &[Arc<Claim>], access: Access) -> Result<(), String> {
        for claim in claims {
            match claim.attempt(access).await {
                Err(ClaimError::Refused(reason)) => return Err(reason),
                Err(_) => break,
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// Makes this pipeline the owner.
    pub(crate) async fn adopt(&self) -> Result<(), String> {
        self.settle(Access::Adopt).await.map_err(|error| match error {
            ClaimError::Refused(reason) => reason,
            ClaimError::Forbidden(failure) | ClaimError::Unavailable(failure) => format!("topic {}: {failure}", self.owners),
        })
    }

    async fn attempt(&self, access: Access) -> Result<(), ClaimError> {
        let settled = async || match self.settle(access).await {
            Err(ClaimError::Forbidden(failure)) => {
                let (component, owners) = (&self.owner.component, &self.owners);
                tracing::warn!(
                    "{component} cannot check that no other pipeline uses its default name: topic {owners}: {failure}. Allow that topic, \
                     or set {}",
                    self.setting()
                );
                Ok(())
            }
            outcome => outcome,
        };
        self.granted.get_or_try_init(settled).await.copied()
    }

    async fn settle(&self, access: Access) -> Result<(), ClaimError> {
        let outcome = tokio::time::timeout(CLAIM_MAX, Box::pin(self.read_and_append(access))).await;
        outcome.unwrap_or_else(|_| {
            Err(ClaimError::Unavailable(Failure::new(format!(
                "topic {} is unavailable",
                self.owners
            ))))
        })
    }

    async fn read_and_append(&self, access: Access) -> Result<(), ClaimError> {
        let cluster = Cluster::connect_within(self.client.clone(), CLAIM_CONNECT_MAX).await?;
        let keys = self.keys(&cluster).await?;
        let owner = Owner {
            adopted: access == Access::Adopt,
            ..self.owner.clone()
        };
        loop {
            let unclaimed = self.unclaimed(&keys, &owner, &read(&cluster, &self.client, &self.owners).await?)?;
            if unclaimed.is_empty() || access == Access::Read {
                return Ok(());
            }
            let value = serde_json::to_string(&owner).expect("strings and numbers");
            self.owners.append(&cluster, &self.client, unclaimed, &value).await?;
        }
    }

    async fn keys(&self, cluster: &Cluster) -> Result<Vec<String>, ClientError> {
        match &self.claimed {
            Claimed::Topic(topic) => Ok(vec![format!("topic {topic}")]),
            Claimed::Group(group, topics) => topics.keys(cluster, group).await,
        }
    }

    /// The keys for which `own` has to be appended.
    fn unclaimed(&self, keys: &[String], own: &Owner, owners: &BTreeMap<String, Owner>) -> Result<Vec<String>, ClaimError> {
        let mut unclaimed = Vec::new();
        for key in keys {
            match owners.get(key) {
                Some(owner) if owner.destination == own.destination => {}
                Some(owner) if !own.replaces(owner) => {
                    return Err(ClaimError::Refused(format!(
                        "{key} belongs to a pipeline with other sinks: {} in {} on {}. If this one replaces it, run `{}`. Otherwise \
                         give {} its own {}",
                        owner.component,
                        owner.file,
                        owner.host,
                        self.adopt_command,
                        own.component,
                        self.setting()
                    )));
                }
                _ => unclaimed.push(key.clone()),
            }
        }
        Ok(unclaimed)
    }

    fn setting(&self) -> &'static str {
        match self.claimed {
            Claimed::Topic(_) => "kafka.topic",
            Claimed::Group(..) => "kafka.consumer.group.id",
        }
    }
}

/// Whether sinks have claimed `group` for `topic`, or may have: only a cluster that forbids the claims counts as having none.
pub(crate) async fn may_be_claimed(cluster: &Arc<Cluster>, client: &ClientConfig, group: &str, topic: &str) -> bool {
    let owners = OwnersTopic::of(group);
    match tokio::time::timeout(CLAIM_MAX, Box::pin(read(cluster, client, &owners))).await {
        Ok(Ok(owners)) => owners.contains_key(&group_key(group, topic)),
        Ok(Err(ClaimError::Forbidden(_))) => false,
        _ => true,
    }
}

pub(super) fn group_key(group: &str, topic: &str) -> String {
    format!("group {group} on topic {topic}")
}

/// The present owner of each key.
async fn read(cluster: &Arc<Cluster>, client: &ClientConfig, topic: &OwnersTopic) -> Result<BTreeMap<String, Owner>, ClaimError> {
    let mut owners = BTreeMap::new();
    for (key, value) in topic.read(cluster, client).await? {
        if let Ok(owner) = serde_json::from_slice::<Owner>(&value)
            && owners.get(&key).is_none_or(|earlier| owner.replaces(earlier))
        {
            owners.insert(key, owner);
        }
    }
    Ok(owners)
}
