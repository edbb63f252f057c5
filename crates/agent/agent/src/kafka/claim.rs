//! Ties a default topic or group, such as `a1.c1` or `flume`, to the pipeline that has used it first.
//!
//! Claims are the records of the topic `NAME.dohle-owners`, which has one partition. Agents that start at the same time append theirs,
//! and read the same order back, so exactly one wins. A name that the configuration sets is not claimed: it may be shared on purpose.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel;
use dohle_client::consumer::{ConsumeError, StartAt};
use dohle_client::{Admin, ClientConfig, ClientError, Cluster, Consumer, ProducerRecord, TopicPartition};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use super::creation::{ensure_topic, is_forbidden, topic_exists, unlimited_retention};
use super::{Subscription, TopicWriter};
use crate::failure::Failure;
use crate::installation::Access;
use crate::limits::{BACKOFF, CLAIM_CONNECT_MAX, CLAIM_MAX, GROUP_POLLED_EVERY};
use crate::outage::Outage;
use crate::settings::Settings;
use crate::this_machine;

pub(super) const OWNERS_SUFFIX: &str = ".dohle-owners";

#[derive(Debug)]
pub(crate) struct Claim {
    client: ClientConfig,
    /// The topic with the claims.
    owners: Arc<str>,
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

impl From<ClientError> for ClaimError {
    fn from(error: ClientError) -> ClaimError {
        match is_forbidden(&error) {
            true => ClaimError::Forbidden(error.into()),
            false => ClaimError::Unavailable(error.into()),
        }
    }
}

impl From<ConsumeError> for ClaimError {
    fn from(error: ConsumeError) -> ClaimError {
        match error {
            ConsumeError::Client(reason) | ConsumeError::Partition { reason, .. } => reason.into(),
            other => ClaimError::Unavailable(other.into()),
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
            owners: format!("{name}{OWNERS_SUFFIX}").into(),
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
            let unclaimed = self.unclaimed(&keys, &owner, &self.read(&cluster).await?)?;
            if unclaimed.is_empty() || access == Access::Read {
                return Ok(());
            }
            ensure_topic(&cluster, &self.owners, Some(1), |_| unlimited_retention()).await?;
            let value = serde_json::to_string(&owner).expect("strings and numbers");
            let record = |key: String| ProducerRecord {
                partition: Some(0),
                ..ProducerRecord::new(Arc::clone(&self.owners), Some(key.into()), Some(value.clone().into()))
            };
            let writer = TopicWriter::new(super::plain_producer(&self.client));
            match writer.write(unclaimed.into_iter().map(record).collect()).await.pop() {
                Some(unwritten) if unwritten.is_denied || unwritten.is_refused => return Err(ClaimError::Forbidden(unwritten.reason)),
                Some(unwritten) => return Err(ClaimError::Unavailable(unwritten.reason)),
                None => {}
            }
        }
    }

    async fn keys(&self, cluster: &Cluster) -> Result<Vec<String>, ClientError> {
        let (group, topics) = match &self.claimed {
            Claimed::Topic(topic) => return Ok(vec![format!("topic {topic}")]),
            Claimed::Group(group, Subscription::Named(names)) => (group, names.clone()),
            Claimed::Group(group, topics @ Subscription::Matching(_, pattern)) => {
                let existing = topics.existing(cluster).await?.into_keys();
                (group, existing.chain([pattern.as_str().into()]).collect())
            }
        };
        Ok(topics.iter().map(|topic| format!("group {group} on topic {topic}")).collect())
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

    /// The present owner of each key.
    async fn read(&self, cluster: &Arc<Cluster>) -> Result<BTreeMap<String, Owner>, ClaimError> {
        let mut owners = BTreeMap::new();
        if !topic_exists(cluster, &self.owners).await? {
            return Ok(owners);
        }
        let partition = TopicPartition::new(Arc::clone(&self.owners), 0);
        let latest = BTreeMap::from([(partition.clone(), at::LATEST)]);
        let ends = Admin::new(Arc::clone(cluster))
            .list_offsets(&latest, IsolationLevel::ReadUncommitted)
            .await?;
        let end = ends.into_values().next().transpose()?.map_or(0, |found| found.offset);
        let mut consumer = Consumer::new(Arc::clone(cluster), super::plain_consumer(&self.client, None));
        consumer.assign([(partition.clone(), StartAt::Earliest)]);
        while consumer.position(&partition).unwrap_or(0) < end {
            for record in consumer.poll(GROUP_POLLED_EVERY).await? {
                let key = super::record::text(record.key.as_deref().unwrap_or_default());
                if let Ok(owner) = serde_json::from_slice::<Owner>(record.value.as_deref().unwrap_or_default())
                    && owners.get(&key).is_none_or(|earlier| owner.replaces(earlier))
                {
                    owners.insert(key, owner);
                }
            }
        }
        Ok(owners)
    }
}
