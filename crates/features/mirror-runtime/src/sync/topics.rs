//! Copies topics, their partitions and their settings.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use dohle_client_core::cluster_metadata::{ClusterMetadata, Topic};
use dohle_client_core::error::ClientError;
use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::described::describe_topic;
use dohle_metadata::config::mirroring;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::config::schema_validation::SchemaValidation;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name::SCHEMAS;
use dohle_mirror::completeness::topics::{self, LocalCopy, TopicSnapshot};
use dohle_mirror::{Findings, Selection};
use dohle_protocol::ApiKey;
use dohle_protocol::id::TopicId;
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest, MirrorLink, Setting, SourceTopic};
use dohle_protocol::messages::mirror::TopicState;

use super::Depth;
use crate::limits::RESOURCES_PER_REQUEST;
use crate::link::Link;
use crate::service::Host;
use crate::source::{Source, is_denied};

#[derive(Default)]
pub(super) struct TopicSync {
    /// Counts the periodic rounds, each of which reads the settings of another part of the topics.
    round: usize,
    /// See [`Described::skipped`].
    skipped: BTreeMap<String, Option<Vec<String>>>,
}

/// Topics of the source as the controller needs them.
#[derive(Default)]
pub(crate) struct Described {
    pub(crate) topics: Vec<SourceTopic>,
    /// Why other topics could not be described.
    pub(crate) errors: Vec<String>,
    /// By topic, the reason for each setting that is not copied; `None` if the source does not show its settings.
    pub(crate) skipped: BTreeMap<String, Option<Vec<String>>>,
}

impl Described {
    pub(crate) fn hides_settings(&self, topic: &str) -> bool {
        self.skipped.get(topic).is_some_and(Option::is_none)
    }
}

impl TopicSync {
    /// With an `acl_error` no topic is created, because it must not become readable before its ACLs apply.
    pub(super) async fn run(
        &mut self,
        link: &Link,
        metadata: &ClusterMetadata,
        depth: Depth<'_>,
        acl_error: Option<String>,
    ) -> Result<Findings> {
        let mirror = link.config.name.as_str();
        let image = link.host.image();
        let mut findings = Findings::default();
        let mut due = selected(metadata, link.selection().await?);
        self.keep_due(&mut due, &image, mirror, depth);
        due.retain(
            |topic| match (image.mirrors().topic(&topic.name).filter(|it| it.mirror == mirror), &acl_error) {
                (Some(known), _) => known.state() == TopicState::Mirroring,
                (None, None) => !link.is_paused(),
                (None, Some(error)) => {
                    findings.errors.push(format!("Topic {} cannot be mirrored: {error}", topic.name));
                    false
                }
            },
        );
        let mut described = describe(&link.host, link.source().await?, &due).await?;
        described.topics.retain(|topic| !is_current(&image, mirror, topic));
        findings.errors.extend(described.errors);
        findings.errors.extend(store(link, &described.topics).await?);

        let image = link.host.image();
        self.skipped.extend(described.skipped);
        self.skipped
            .retain(|name, _| image.mirrors().owner(name) == Some(mirror) && metadata.topic(name).is_some());
        for (name, skipped) in &self.skipped {
            topics::compare_settings(name, skipped.as_deref(), &mut findings);
        }
        Ok(findings)
    }

    /// A periodic round takes the topics that are new or have grown, and the others in turn.
    fn keep_due(&mut self, topics: &mut Vec<&Topic>, image: &ClusterImage, mirror: &str, depth: Depth<'_>) {
        match depth {
            Depth::Full(None) => {}
            Depth::Full(Some(names)) => {
                let names = BTreeSet::from_iter(names.iter().map(String::as_str));
                topics.retain(|topic| names.contains(&*topic.name));
            }
            Depth::Periodic => {
                let parts = topics.len().div_ceil(RESOURCES_PER_REQUEST);
                self.round += 1;
                let mut position = self.round;
                topics.retain(|topic| {
                    position += 1;
                    position.is_multiple_of(parts) || mirrored_partitions(image, mirror, &topic.name) < topic.partitions.len()
                });
            }
        }
    }
}

/// Has the controller create or update the topics. Returns the reason for each one that it refuses.
async fn store(link: &Link, topics: &[SourceTopic]) -> Result<Vec<String>> {
    let mut refused = Vec::new();
    for topics in topics.chunks(RESOURCES_PER_REQUEST) {
        let change = AlterMirrorRequest {
            topics: topics.to_vec(),
            ..Default::default()
        };
        refused.extend(link.alter(alter_mirror::SYNC, change).await?);
    }
    Ok(refused)
}

/// Starts new copies of the topics among `names` whose writable copies were deleted. Returns the errors.
pub(crate) async fn copy_again(link: &Link, metadata: &ClusterMetadata, names: &[String]) -> Result<Vec<String>> {
    let mut topics = selected(metadata, link.selection().await?);
    let image = link.host.image();
    let deleted = BTreeSet::from_iter(link.topic_names(Some(names), |it| image.topic_by_id(TopicId(it.topic_id)).is_none()));
    topics.retain(|topic| deleted.contains(&*topic.name));
    let mut described = describe(&link.host, link.source().await?, &topics).await?;
    described.topics.iter_mut().for_each(|topic| topic.is_copied_again = true);
    described.errors.extend(store(link, &described.topics).await?);
    Ok(described.errors)
}

pub(crate) fn selected<'a>(metadata: &'a ClusterMetadata, selection: &Selection) -> Vec<&'a Topic> {
    let topics = metadata
        .topics
        .values()
        .filter(|topic| !topic.is_internal && !topic.partitions.is_empty());
    topics.filter(|topic| selection.has_topic(&topic.name)).collect()
}

fn mirrored_partitions(image: &ClusterImage, mirror: &str, topic: &str) -> usize {
    let local = image.topic(topic).filter(|_| image.mirrors().owner(topic) == Some(mirror));
    local.map_or(0, |local| local.partitions.len())
}

fn followed_settings(image: &ClusterImage, topic: &str) -> Vec<Setting> {
    let followed = image.topic_config(topic).iter().filter(|(key, _)| mirroring::follows_source(key));
    followed.map(|(key, value)| Setting::new(key, value)).collect()
}

fn is_current(image: &ClusterImage, mirror: &str, topic: &SourceTopic) -> bool {
    mirrored_partitions(image, mirror, &topic.name) >= topic.leader_epochs.len() && followed_settings(image, &topic.name) == topic.configs
}

/// The settings of a topic for which the source shows none. This cluster's defaults might delete records after the switch.
fn fallback_settings(image: &ClusterImage, topic: &str) -> Vec<Setting> {
    if image.topic(topic).is_some() {
        return followed_settings(image, topic);
    }
    let policy = if topic == SCHEMAS { "compact" } else { "delete" };
    vec![
        Setting::new("cleanup.policy", policy),
        Setting::new("retention.bytes", "-1"),
        Setting::new("retention.ms", "-1"),
    ]
}

pub(crate) async fn describe(host: &Host, source: &Source, topics: &[&Topic]) -> Result<Described> {
    let image = host.image();
    let defaults = describe_topic(
        &BTreeMap::new(),
        BrokerView::of(&image, host.node.services.me, host.node.config.values.as_map()),
        1,
    );
    let mut described = Described::default();
    for topics in topics.chunks(RESOURCES_PER_REQUEST) {
        let names = Vec::from_iter(topics.iter().map(|topic| topic.name.to_string()));
        let connection = source.any().await?;
        // Version 0 does not tell a topic's own settings from those of its broker.
        let results = match connection.supports(ApiKey::DescribeConfigs, 1) {
            true => Some(connection.configs(ConfigResource::TOPIC, &names).await?),
            false => None,
        };
        for (topic, name) in topics.iter().zip(names) {
            let result = results
                .as_ref()
                .map(|it| it.get(&name).with_context(|| format!("the source does not describe topic {name}")));
            let (configs, skipped) = match result.transpose()?.filter(|result| !is_denied(result.error_code)) {
                None => (fallback_settings(&image, &name), None),
                Some(result) if let Err(error) = ClientError::check(result.error_code, None) => {
                    described
                        .errors
                        .push(format!("Cannot read the settings of topic {name} at the source: {error}"));
                    continue;
                }
                Some(result) => {
                    let (configs, skipped) = mirroring::select(&result.configs, &defaults);
                    (
                        configs.into_iter().map(|(key, value)| Setting::new(key, value)).collect(),
                        Some(skipped),
                    )
                }
            };
            described.skipped.insert(name.clone(), skipped);
            described.topics.push(SourceTopic {
                name,
                source_id: topic.id,
                // A partition has more replicas while it is reassigned.
                replication_factor: topic.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(1).max(1) as i16,
                leader_epochs: topic.partitions.iter().map(|it| it.leader_epoch.max(0)).collect(),
                configs,
                ..Default::default()
            });
        }
    }
    Ok(described)
}

/// Compares the source's topics with what this cluster has now.
pub(crate) async fn compare(link: &Link, metadata: &ClusterMetadata) -> Result<Findings> {
    let selection = link.selection().await?;
    let image = link.host.image();
    let snapshots = metadata
        .topics
        .values()
        .filter(|topic| !topic.is_internal)
        .map(|topic| TopicSnapshot {
            name: &topic.name,
            // A topic with an error is listed without partitions.
            partitions: topic.partitions.len().max(1),
            copy: local_copy(&image, &link.config, selection, topic),
        });
    let mut findings = Findings::default();
    topics::compare(&Vec::from_iter(snapshots), &mut findings);
    Ok(findings)
}

fn local_copy(image: &ClusterImage, link: &MirrorLink, selection: &Selection, topic: &Topic) -> LocalCopy {
    let has_same_source = |mirror: &str| {
        image
            .mirrors()
            .get(mirror)
            .is_some_and(|it| it.link.source_cluster_id == link.source_cluster_id)
    };
    let record = image.mirrors().topic(&topic.name).filter(|it| has_same_source(&it.mirror));
    let local = record.and_then(|it| image.topic_by_id(TopicId(it.topic_id)));
    let is_selected = selection.has_topic(&topic.name);
    match (record, local) {
        (Some(record), Some(_)) if record.mirror != link.name => LocalCopy::InOtherMirror,
        (Some(record), Some(local)) if !record.has_moved() => LocalCopy::Present {
            partitions: local.partitions.len(),
            needs_schemas: SchemaValidation::of_topic(image.topic_config(&topic.name)).is_some(),
        },
        _ if !is_selected => LocalCopy::NotSelected,
        (Some(record), Some(_)) if !record.is_copy_of(topic.id) => LocalCopy::Outdated,
        (Some(_), Some(local)) => LocalCopy::Present {
            partitions: local.partitions.len(),
            needs_schemas: false,
        },
        (Some(_), None) => LocalCopy::Deleted,
        (None, _) => LocalCopy::Missing,
    }
}
