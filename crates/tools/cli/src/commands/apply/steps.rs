//! Executes a plan in batches. Each change has its own outcome, so that a failure shows which changes were applied.

use std::fmt::{self, Display};
use std::mem::discriminant;

use dohle_client::admin::configs::{ConfigChange, Resource};
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::admin::topics::NewTopic;
use dohle_client::{Admin, ClientError};
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::Acl;
use futures_util::future::join_all;

use crate::cluster_file::{Alteration, Difference, GroupChange, Plan, QuotaChange, WantedTopic};
use crate::limits::{ADMIN_REQUESTS_IN_FLIGHT, TOPICS_PER_BATCH};
use crate::output::plain;

pub(super) enum Step<'a> {
    Create(&'a str, &'a WantedTopic),
    /// So many there are to be.
    Partitions(&'a str, i32),
    Configs(&'a Alteration),
    Group(&'a GroupChange),
    Quotas(&'a QuotaChange),
    /// In one request: the first rule alone may keep the user of this tool from adding the others.
    Rules(&'a [Acl]),
}

/// Rules come last: they may keep the user of this tool from all else.
pub(super) fn steps(plan: &Plan) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = plan.created.iter().map(|(name, topic)| Step::Create(name, topic)).collect();
    let grown = plan
        .altered
        .iter()
        .filter_map(|it| Some(Step::Partitions(&it.topic, it.partitions?.1)));
    steps.extend(grown);
    steps.extend(plan.altered.iter().filter(|it| !it.configs.is_empty()).map(Step::Configs));
    steps.extend(plan.groups.iter().map(Step::Group));
    steps.extend(plan.quotas.iter().map(Step::Quotas));
    steps.extend((!plan.acls.is_empty()).then_some(Step::Rules(&plan.acls)));
    steps
}

/// Steps of one kind, which do not depend on each other.
pub(super) fn batches<'s, 'a>(steps: &'s [Step<'a>]) -> impl Iterator<Item = &'s [Step<'a>]> {
    let kinds = steps.chunk_by(|one, other| discriminant(one) == discriminant(other));
    kinds.flat_map(|steps| match steps[0] {
        Step::Create(..) => steps.chunks(TOPICS_PER_BATCH),
        _ => steps.chunks(ADMIN_REQUESTS_IN_FLIGHT),
    })
}

/// The outcome of each step of a batch.
pub(super) async fn make_batch(admin: &Admin, batch: &[Step<'_>]) -> Vec<Result<(), ClientError>> {
    let topics = Vec::from_iter(batch.iter().filter_map(|step| match step {
        Step::Create(name, topic) => Some(new_topic(name, topic)),
        _ => None,
    }));
    if topics.is_empty() {
        return join_all(batch.iter().map(|step| step.make(admin))).await;
    }
    let results = match admin.create_topics(&topics, false).await {
        Ok(results) => results,
        Err(error) => return vec![Err(error); batch.len()],
    };
    let (mut outcomes, mut has_failed) = (Vec::new(), false);
    for (step, topic) in batch.iter().zip(&topics) {
        let outcome = match results.get(&topic.name) {
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) if has_failed || error.code() == Some(ErrorCode::RequestTimedOut) => Err(error.clone()),
            // The batch as a whole may have exceeded a limit or a quota.
            _ => step.make(admin).await,
        };
        has_failed |= outcome.is_err();
        outcomes.push(outcome);
    }
    outcomes
}

impl Step<'_> {
    async fn make(&self, admin: &Admin) -> Result<(), ClientError> {
        match self {
            Step::Create(name, topic) => admin.create_topic(&new_topic(name, topic)).await.map(drop),
            Step::Partitions(topic, count) => admin.create_partitions(topic, *count, None).await,
            Step::Configs(altered) => {
                let resource = Resource::Topic(altered.topic.clone());
                admin.alter_configs(&resource, &changes(&altered.configs)).await
            }
            Step::Group(GroupChange { group, configs, .. }) => {
                admin.alter_entity_configs(EntityType::Group, group, &changes(configs), false).await
            }
            Step::Quotas(change) => {
                let rates: Vec<_> = change.rates.iter().map(|(key, _, to)| (key.clone(), Some(to.value))).collect();
                admin.alter_quotas(&change.entity, &rates).await
            }
            Step::Rules(acls) => admin.create_acls(acls).await?.into_iter().collect(),
        }
    }
}

impl Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Create(name, _) => write!(f, "create topic {}", plain(name)),
            Step::Partitions(topic, count) => write!(f, "increase topic {} to {count} partitions", plain(topic)),
            Step::Configs(altered) => write!(f, "alter the configurations of topic {}", plain(&altered.topic)),
            Step::Group(change) => write!(f, "alter the configurations of group {}", plain(&change.group)),
            Step::Quotas(change) => write!(f, "set the quotas of {}", plain(&change.entity.to_string())),
            Step::Rules(acls) => write!(f, "add {} ACLs", acls.len()),
        }
    }
}

pub(super) fn new_topic(name: &str, topic: &WantedTopic) -> NewTopic {
    let configs = topic
        .configs
        .iter()
        .map(|(config, declared)| (config.clone(), declared.value.clone()));
    NewTopic {
        name: name.to_owned(),
        partitions: topic.partitions.as_ref().map(|declared| declared.value),
        replication_factor: topic.replication_factor.as_ref().map(|declared| declared.value),
        assignment: Vec::new(),
        configs: configs.collect(),
    }
}

/// In the order of the differences.
pub(super) fn changes(differences: &[Difference]) -> Vec<ConfigChange> {
    let change = differences.iter().map(|difference| match &difference.to {
        Some(value) => ConfigChange::Set(difference.config.clone(), value.clone()),
        None => ConfigChange::Delete(difference.config.clone()),
    });
    change.collect()
}
