//! Copies topics, partitions, configurations and ACLs. The controller gets a request only if something has changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use dohle_client_core::cluster_metadata::{ClusterMetadata, Topic};
use dohle_client_core::error::ClientError;
use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::described::describe_topic;
use dohle_metadata::config::mirroring;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::image::ClusterImage;
use dohle_mirror::Selection;
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::{Operation, PatternType, Permission, ResourceType};
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest, MirrorAcl, Setting, SourceTopic};
use dohle_protocol::messages::describe_acls::DescribeAclsRequest;
use dohle_protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use dohle_protocol::messages::mirror::TopicState;

use crate::limits::TOPICS_PER_REQUEST;
use crate::link::{Job, Link};
use crate::service::Host;
use crate::source::Source;

/// What one broker remembers between syncs.
#[derive(Default)]
pub(crate) struct TopicSync {
    /// Counts the syncs, each of which checks the configurations of another part of the topics.
    round: usize,
    /// The ACLs that the controller has last accepted.
    acls: Option<Vec<MirrorAcl>>,
    /// By topic.
    warnings: BTreeMap<String, Vec<String>>,
}

/// Topics as the controller needs them, and what is wrong with others.
#[derive(Default)]
pub(crate) struct Described {
    pub(crate) topics: Vec<SourceTopic>,
    pub(crate) errors: Vec<String>,
    /// By topic.
    pub(crate) warnings: BTreeMap<String, Vec<String>>,
}

pub(crate) async fn run(link: Arc<Link>) {
    let (mut last, mut sync) = (None, TopicSync::default());
    loop {
        let snapshot = link.next_round(&mut last).await;
        let image = link.host.node.quorum.image();
        let is_responsible = image
            .brokers()
            .iter()
            .find(|broker| broker.is_active())
            .is_some_and(|first| first.id == link.host.node.services.me);
        let is_running = image.mirrors().get(&link.config.name).is_some_and(|it| !it.link.is_stopped);
        if is_responsible && is_running {
            link.note(Job::Topics, sync.periodic(&link, &snapshot.metadata).await);
        } else {
            sync = TopicSync::default();
            link.note(Job::Topics, Ok(Vec::new()));
            let missing = if is_responsible {
                left_out(&link, &snapshot.metadata).await
            } else {
                Ok(Vec::new())
            };
            link.note(Job::LeftOut, missing);
        }
    }
}

pub(crate) fn selected<'a>(metadata: &'a ClusterMetadata, selection: &Selection) -> Vec<&'a Topic> {
    metadata
        .topics
        .values()
        .filter(|topic| !topic.is_internal && !topic.partitions.is_empty() && selection.has_topic(&topic.name))
        .collect()
}

/// A message for each selected topic of which the source has more partitions than the mirror.
async fn left_out(link: &Link, metadata: &ClusterMetadata) -> Result<Vec<String>> {
    let (mut topics, image) = (selected(metadata, link.selection().await?), link.host.node.quorum.image());
    topics.retain(|topic| {
        let is_known = image.mirrors().topic(&topic.name).is_some();
        !is_known
            || image
                .topic(&topic.name)
                .is_none_or(|local| local.partitions.len() < topic.partitions.len())
    });
    Ok(topics
        .iter()
        .map(|it| format!("The source has partitions of topic {} that are not here.", it.name))
        .collect())
}

impl TopicSync {
    async fn periodic(&mut self, link: &Link, metadata: &ClusterMetadata) -> Result<Vec<String>> {
        let (mut topics, image) = (selected(metadata, link.selection().await?), link.host.node.quorum.image());
        let (parts, mut position) = (topics.len().div_ceil(TOPICS_PER_REQUEST), self.round);
        self.round += 1;
        topics.retain(|topic| {
            position += 1;
            let local = image
                .topic(&topic.name)
                .filter(|_| image.mirrors().owner(&topic.name) == Some(&link.config.name));
            position.is_multiple_of(parts) || local.is_none_or(|local| local.partitions.len() < topic.partitions.len())
        });
        self.copy(link, metadata, topics).await
    }

    /// Copies these topics and all ACLs. Returns the warnings. One topic's error does not hold up the others.
    pub(crate) async fn copy(&mut self, link: &Link, metadata: &ClusterMetadata, mut topics: Vec<&Topic>) -> Result<Vec<String>> {
        let (host, name, source) = (&link.host, &link.config.name, link.source().await?);
        let image = host.node.quorum.image();
        let is_paused = image.mirrors().get(name).is_some_and(|mirror| mirror.link.is_paused);
        let mut errors = Vec::new();
        if link.config.settings.copies_acls
            && !is_paused
            && let Err(error) = self.copy_acls(link, metadata).await
        {
            errors.push(format!("{error:#}"));
        }
        // A new topic must not become readable before its ACLs apply.
        let takes_new = !is_paused && errors.is_empty();
        topics.retain(|topic| {
            image
                .mirrors()
                .topic(&topic.name)
                .filter(|it| it.mirror == *name)
                .map_or(takes_new, |it| it.state() == TopicState::Mirroring)
        });
        let mut described = describe(host, source, &topics).await?;
        described.topics.retain(|topic| !is_current(&image, name, topic));
        errors.append(&mut described.errors);
        for topics in described.topics.chunks(TOPICS_PER_REQUEST) {
            errors.extend(
                host.alter(
                    alter_mirror::SYNC,
                    &link.config,
                    AlterMirrorRequest {
                        topics: topics.to_vec(),
                        ..Default::default()
                    },
                )
                .await?,
            );
        }
        self.warnings.append(&mut described.warnings);
        self.warnings
            .retain(|topic, warnings| !warnings.is_empty() && metadata.topic(topic).is_some());
        fail_with_first(&errors)?;
        Ok(self.warnings.values().flatten().cloned().collect())
    }

    async fn copy_acls(&mut self, link: &Link, metadata: &ClusterMetadata) -> Result<()> {
        let acls = read_acls(&link.host, link.source().await?, metadata, link.selection().await?).await?;
        if acls != self.acls {
            link.host
                .alter(
                    alter_mirror::SYNC,
                    &link.config,
                    AlterMirrorRequest {
                        acls: acls.clone(),
                        ..Default::default()
                    },
                )
                .await?;
            self.acls = acls;
        }
        Ok(())
    }
}

pub(crate) fn fail_with_first(errors: &[String]) -> Result<()> {
    match errors {
        [] => Ok(()),
        [only] => bail!("{only}"),
        [first, rest @ ..] => bail!("{first} (and {} more errors)", rest.len()),
    }
}

fn is_current(image: &ClusterImage, mirror: &str, topic: &SourceTopic) -> bool {
    let followed = image
        .topic_config(&topic.name)
        .iter()
        .filter(|(key, _)| mirroring::follows_source(key));
    image.mirrors().owner(&topic.name) == Some(mirror)
        && image
            .topic(&topic.name)
            .is_some_and(|local| local.partitions.len() >= topic.leader_epochs.len())
        && followed.eq(topic.configs.iter().map(|it| (&it.name, &it.value)))
}

pub(crate) async fn describe(host: &Host, source: &Source, topics: &[&Topic]) -> Result<Described> {
    let (image, mut described) = (host.node.quorum.image(), Described::default());
    let defaults = describe_topic(
        &BTreeMap::new(),
        BrokerView::of(&image, host.node.services.me, host.node.config.values.as_map()),
        false,
    );
    for topics in topics.chunks(TOPICS_PER_REQUEST) {
        let resources = Vec::from_iter(topics.iter().map(|topic| DescribeConfigsResource {
            resource_type: ConfigResource::TOPIC,
            resource_name: topic.name.to_string(),
            configuration_keys: None,
            ..Default::default()
        }));
        let response = source
            .any()
            .await?
            .call(
                &DescribeConfigsRequest {
                    resources,
                    ..Default::default()
                },
                i16::MAX,
            )
            .await?;
        for topic in topics {
            let name = topic.name.to_string();
            let result = response.results.iter().find(|result| result.resource_name == name);
            let result = result.with_context(|| format!("the source does not describe topic {name}"))?;
            if let Err(error) = ClientError::check(result.error_code, None) {
                described.errors.push(format!(
                    "Cannot read the configuration of topic {name} at the source, which needs DescribeConfigs permission: {error}"
                ));
                continue;
            }
            let (configs, skipped) = mirroring::select(&result.configs, &defaults);
            described.warnings.insert(
                name.clone(),
                skipped
                    .iter()
                    .map(|reason| format!("A setting of {name} is not copied: {reason}"))
                    .collect(),
            );
            described.topics.push(SourceTopic {
                name,
                source_id: topic.id,
                // A partition has more replicas while it is reassigned.
                replication_factor: topic.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(1).max(1) as i16,
                leader_epochs: topic.partitions.iter().map(|it| it.leader_epoch).collect(),
                configs: configs.into_iter().map(|(name, value)| Setting::new(name, value)).collect(),
                ..Default::default()
            });
        }
    }
    Ok(described)
}

/// `None` if the source has no authorizer.
pub(crate) async fn read_acls(
    host: &Host,
    source: &Source,
    metadata: &ClusterMetadata,
    selection: &Selection,
) -> Result<Option<Vec<MirrorAcl>>> {
    const FAILED: &str = "Cannot read the source's ACLs, which needs Describe permission on its cluster (or a mirror with --no-acls)";
    let request = DescribeAclsRequest {
        resource_type_filter: ResourceType::Any.code(),
        pattern_type_filter: PatternType::Any.code(),
        operation: Operation::Any.code(),
        permission_type: Permission::Any.code(),
        ..Default::default()
    };
    let response = source.any().await?.call(&request, i16::MAX).await.context(FAILED)?;
    if response.error_code == ErrorCode::SecurityDisabled.code() {
        return Ok(None);
    }
    ClientError::check(response.error_code, None).context(FAILED)?;
    let (mut acls, image) = (BTreeMap::new(), host.node.quorum.image());
    // A copy outlives its topic at the source, and still needs the ACLs on its prefixes.
    let copies = image
        .mirrors()
        .iter()
        .flat_map(|mirror| image.mirrors().topics_of(&mirror.link.name));
    let names = Vec::from_iter(metadata.topics.keys().map(|name| &**name).chain(copies.map(|it| it.name.as_str())));
    for (resource, it) in response
        .resources
        .iter()
        .flat_map(|resource| resource.acls.iter().map(move |it| (resource, it)))
    {
        let copied = MirrorAcl {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            pattern_type: resource.pattern_type,
            principal: it.principal.clone(),
            host: it.host.clone(),
            operation: it.operation,
            permission: it.permission_type,
            ..Default::default()
        };
        match copied.to_acl() {
            Some(acl) if selection.has_acl(&acl, names.iter().copied()) => drop(acls.insert(acl, copied)),
            Some(_) => {}
            // Without it, the other ACLs might allow more than at the source.
            None => ensure!(
                it.permission_type != Permission::Deny.code(),
                "The source has a Deny ACL of an unknown kind on {}.",
                resource.resource_name
            ),
        }
    }
    Ok(Some(acls.into_values().collect()))
}
