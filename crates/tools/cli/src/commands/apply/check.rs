//! Validates a plan against the cluster before anything is changed: only the cluster knows all its configurations and limits.

use dohle_client::admin::configs::Resource;
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::admin::topics::NewTopic;
use dohle_client::{Admin, ClientError};
use dohle_protocol::acl::{Acl, Operation, Permission};
use dohle_text::nearest::nearest;

use super::steps::{changes, new_topic};
use crate::cluster_file::{Alteration, GroupChange, Plan, Problem, QuotaChange, WantedTopic};
use crate::connect::pipelined;
use crate::limits::TOPICS_PER_BATCH;

/// Kafka's and Dohle's, to find the one that was meant; which of them there are, the cluster says.
const TOPIC_CONFIGS: &[&str] = &[
    "balancer.exclude",
    "cleanup.policy",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "confluent.key.schema.validation",
    "confluent.key.subject.name.strategy",
    "confluent.schema.validation.context.name",
    "confluent.value.schema.validation",
    "confluent.value.subject.name.strategy",
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "flush.policy",
    "index.interval.bytes",
    "leader.preferred.racks",
    "local.retention.bytes",
    "local.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "preallocate",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "schema.validation.depth",
    "schema.validation.formats",
    "segment.bytes",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
    "strict.validation",
    "unclean.leader.election.enable",
];

/// The error is that nobody could tell.
pub(super) async fn refusals(admin: &Admin, plan: &Plan) -> Result<Vec<Problem>, ClientError> {
    let mut problems = Vec::new();
    for some in Vec::from_iter(plan.created.iter()).chunks(TOPICS_PER_BATCH) {
        let topics = Vec::from_iter(some.iter().map(|(name, topic)| new_topic(name, topic)));
        let results = admin.create_topics(&topics, true).await?;
        for (name, topic) in some.iter().filter(|(name, _)| !matches!(results.get(name.as_str()), Some(Ok(_)))) {
            problems.extend(of_new(admin, name, topic).await?);
        }
    }
    problems.extend(
        pipelined(plan.altered.iter().map(|altered| of_altered(admin, altered)))
            .await?
            .into_iter()
            .flatten(),
    );
    problems.extend(
        pipelined(plan.altered.iter().map(|altered| of_grown(admin, altered)))
            .await?
            .into_iter()
            .flatten(),
    );
    problems.extend(
        pipelined(plan.groups.iter().map(|change| of_group(admin, change)))
            .await?
            .into_iter()
            .flatten(),
    );
    problems.extend(
        pipelined(plan.quotas.iter().map(|change| of_quotas(admin, change)))
            .await?
            .into_iter()
            .flatten(),
    );
    Ok(problems)
}

async fn of_grown(admin: &Admin, altered: &Alteration) -> Result<Option<Problem>, ClientError> {
    let Some((_, count)) = altered.partitions else { return Ok(None) };
    let what = refusal(admin.validate_partitions(&altered.topic, count).await)?;
    Ok(what.map(|what| Problem::new(altered.line, format_args!("topic {}: partitions: {what}", altered.topic))))
}

async fn of_group(admin: &Admin, GroupChange { group, line, configs }: &GroupChange) -> Result<Option<Problem>, ClientError> {
    let what = refusal(admin.alter_entity_configs(EntityType::Group, group, &changes(configs), true).await)?;
    Ok(what.map(|what| {
        let named = configs.iter().find(|difference| what.contains(&difference.config));
        Problem::new(
            named.map_or(*line, |difference| difference.line),
            format_args!("group {group}: {what}"),
        )
    }))
}

async fn of_quotas(admin: &Admin, QuotaChange { entity, rates }: &QuotaChange) -> Result<Vec<Problem>, ClientError> {
    let mut problems = Vec::new();
    for (key, _, to) in rates {
        let what = refusal(admin.validate_quotas(entity, &[(key.clone(), Some(to.value))]).await)?;
        problems.extend(what.map(|what| Problem::new(to.line, format_args!("quotas of {entity}: {key}: {what}"))));
    }
    Ok(problems)
}

/// CreateAcls has no dry run, so its preconditions are checked one by one.
pub(super) async fn can_add_acls(admin: &Admin, acls: &[Acl]) -> anyhow::Result<()> {
    anyhow::ensure!(
        admin.is_authorized_on_cluster(Operation::Alter).await? != Some(false),
        "Nothing was changed: the file adds ACLs, and this user is not authorized to Alter the cluster"
    );
    let features = admin.features().await?.features;
    // Another product may match other principals and hosts.
    if features.iter().all(|feature| feature.name != "dohle.metadata") {
        return Ok(());
    }
    let has_groups = crate::commands::acls::may_match_groups(admin, acls).await;
    let mut denials = acls.iter().filter(|acl| acl.permission == Permission::Deny);
    if let Some((acl, reason)) = denials.find_map(|acl| Some((acl, acl.check_enforceable_with(has_groups).err()?))) {
        anyhow::ensure!(
            stores_unenforced_deny(admin).await == Some(true),
            "Nothing was changed: the ACL {acl} would not be enforced, because {reason}"
        );
    }
    Ok(())
}

/// Whether the difference `unenforced-deny` is switched off. `None` if the settings of a broker cannot be read.
async fn stores_unenforced_deny(admin: &Admin) -> Option<bool> {
    let id = admin.describe_cluster(false).await.ok()?.brokers.first()?.broker.id;
    let entries = admin.describe_configs(&[Resource::Broker(id)], false).await.ok()?.pop()?;
    let lists = |key: &str, name: &str| {
        let value = entries
            .iter()
            .find(|entry| entry.name == key)
            .and_then(|entry| entry.value.as_deref());
        value.is_some_and(|names| names.split(',').any(|listed| listed.trim() == name))
    };
    let is_disabled_with_all = lists("kafka.differences.disable", "all") && !lists("kafka.differences.enable", "unenforced-deny");
    Some(is_disabled_with_all || lists("kafka.differences.disable", "unenforced-deny"))
}

async fn of_new(admin: &Admin, name: &str, topic: &WantedTopic) -> Result<Vec<Problem>, ClientError> {
    let new = new_topic(name, topic);
    let Some(all) = refusal(admin.validate_topic(&new).await)? else {
        return Ok(Vec::new());
    };
    // A server names one mistake at a time: so it is asked about each part.
    let mut problems = Vec::new();
    let bare = NewTopic {
        configs: Vec::new(),
        ..new
    };
    let of_bare = refusal(admin.validate_topic(&bare).await)?;
    problems.extend(
        of_bare
            .iter()
            .map(|what| Problem::new(topic.line, format_args!("topic {name}: {what}"))),
    );
    for (config, declared) in &topic.configs {
        let only = NewTopic {
            name: name.to_owned(),
            configs: vec![(config.clone(), declared.value.clone())],
            ..NewTopic::default()
        };
        let what = refusal(admin.validate_topic(&only).await)?.filter(|what| of_bare.as_ref() != Some(what));
        problems.extend(what.map(|what| of_config(name, config, declared.line, &what)));
    }
    if problems.is_empty() {
        problems.push(Problem::new(topic.line, format_args!("topic {name}: {all}")));
    }
    Ok(problems)
}

async fn of_altered(admin: &Admin, altered: &Alteration) -> Result<Vec<Problem>, ClientError> {
    if altered.configs.is_empty() {
        return Ok(Vec::new());
    }
    let (name, resource) = (&altered.topic, Resource::Topic(altered.topic.clone()));
    let changes = changes(&altered.configs);
    let Some(all) = refusal(admin.validate_configs(&resource, &changes).await)? else {
        return Ok(Vec::new());
    };
    let mut problems = Vec::new();
    for (difference, change) in altered.configs.iter().zip(&changes) {
        let what = refusal(admin.validate_configs(&resource, std::slice::from_ref(change)).await)?;
        problems.extend(what.map(|what| of_config(name, &difference.config, difference.line, &what)));
    }
    if problems.is_empty() {
        problems.push(Problem::new(altered.line, format_args!("topic {name}: {all}")));
    }
    Ok(problems)
}

fn refusal<T>(outcome: Result<T, ClientError>) -> Result<Option<String>, ClientError> {
    match outcome {
        Ok(_) => Ok(None),
        Err(ClientError::Refused { message, .. }) => Ok(Some(message)),
        Err(error) => Err(error),
    }
}

fn of_config(topic: &str, config: &str, line: usize, what: &str) -> Problem {
    let misspelt = Some(config).filter(|config| !TOPIC_CONFIGS.contains(config));
    let meant = misspelt.and_then(|config| nearest(config, TOPIC_CONFIGS.iter().copied()));
    let hint = meant.map(|meant| format!(" Did you mean {meant}?")).unwrap_or_default();
    Problem::new(line, format_args!("topic {topic}: {config}: {what}{hint}"))
}
