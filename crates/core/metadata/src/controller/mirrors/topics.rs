//! Keeps mirrored topics in line with their source: creates them, adds partitions, and copies their configuration.
//!
//! A copy gets its own topic id. With the source's id, the logs and objects of a deleted copy would be mistaken for those of the next one.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::id::TopicId;
use dohle_protocol::messages::alter_mirror::{AlterMirrorRequest, MirrorLink, Setting, SourceTopic};
use dohle_protocol::messages::create_partitions::CreatePartitionsTopic;
use dohle_protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use dohle_protocol::messages::mirror::TopicState;

use super::states::{exceed_epoch, store};
use super::{Controller, Draft, Random, Refusal, atomically, invalid};
use crate::config::mirroring::follows_source;
use crate::config::policy::TopicPolicy;
use crate::config::resource::ConfigResource;
use crate::config::tiering;
use crate::config::topic_config::TopicConfig;
use crate::controller::partitions::grow_topic;
use crate::image::ClusterImage;
use crate::image::topics::TopicImage;
use crate::limits::MIRROR_PARTITIONS_MAX;
use crate::record::MirrorTopicRecord;
use crate::topic_name;

pub(super) fn to_map(settings: &[Setting]) -> BTreeMap<String, String> {
    settings
        .iter()
        .map(|setting| (setting.name.clone(), setting.value.clone()))
        .collect()
}

/// Adds the source cluster's topic settings to `config`. A local retention above the total retention becomes -2 (same as the total).
fn add_source_config(config: &mut BTreeMap<String, String>, source: &SourceTopic) {
    config.extend(to_map(&source.configs));
    for (total, local) in [("retention.ms", "local.retention.ms"), ("retention.bytes", "local.retention.bytes")] {
        let number = |key: &str| config.get(key).and_then(|value| value.parse::<i64>().ok());
        if number(total)
            .zip(number(local))
            .is_some_and(|(total, local)| (0..local).contains(&total))
        {
            config.insert(local.to_owned(), "-2".to_owned());
        }
    }
}

fn partition_count(image: &ClusterImage, topic: &str) -> usize {
    image.topic(topic).map_or(0, |topic| topic.partitions.len())
}

impl Controller {
    /// Creates or updates the local copies of the source cluster's topics. Returns the reason for each topic that is skipped.
    pub(super) fn follow_topics(
        &self,
        draft: &mut Draft,
        random: &mut Random,
        link: &MirrorLink,
        request: &AlterMirrorRequest,
    ) -> Vec<String> {
        let image = draft.image().clone();
        let count = |topic: &str| {
            if image.mirrors().owner(topic).is_some() {
                partition_count(&image, topic)
            } else {
                0
            }
        };
        let mut partitions: usize = image.mirrors().topics_of(&link.name).map(|topic| count(&topic.name)).sum();
        let mut skipped = Vec::new();
        for source in &request.topics {
            let added = source.leader_epochs.len().saturating_sub(count(&source.name));
            let followed = if partitions + added > MIRROR_PARTITIONS_MAX {
                Err(invalid(format!(
                    "A mirror has at most {MIRROR_PARTITIONS_MAX} partitions; split the topics among several."
                )))
            } else {
                atomically(draft, |draft| self.follow_topic(draft, random, link, source, request.now_ms))
            };
            match followed {
                Ok(()) => partitions += added,
                Err(refusal) => skipped.push(format!("Topic {} cannot be mirrored: {refusal}", source.name)),
            }
        }
        skipped
    }

    fn follow_topic(
        &self,
        draft: &mut Draft,
        random: &mut Random,
        link: &MirrorLink,
        source: &SourceTopic,
        now_ms: i64,
    ) -> Result<(), Refusal> {
        let name = &source.name;
        let known = draft
            .image()
            .mirrors()
            .topic(name)
            .filter(|topic| topic.mirror == link.name)
            .filter(|topic| !source.is_copied_again || draft.image().topic_by_id(TopicId(topic.topic_id)).is_some())
            .cloned();
        let id = match (&known, draft.image().topic(name).cloned()) {
            (Some(known), _)
                if known.state() == TopicState::Mirroring && (known.source_id.is_nil() || known.source_id == source.source_id) =>
            {
                TopicId(known.topic_id)
            }
            (Some(_), _) => return Ok(()),
            (None, None) if link.is_paused => return Ok(()),
            (None, None) => self.create_copy(draft, random, link, source)?,
            (None, Some(local)) => check_failback(draft.image(), &local, source).map(|()| local.id)?,
        };
        if source.leader_epochs.len() > partition_count(draft.image(), name) {
            let count = source.leader_epochs.len() as i32;
            grow_topic(
                self,
                draft,
                random,
                &CreatePartitionsTopic {
                    name: name.clone(),
                    count,
                    assignments: None,
                    ..Default::default()
                },
            )?;
        }
        if known.is_none() {
            draft.push(MirrorTopicRecord {
                name: name.clone(),
                topic_id: id.0,
                mirror: link.name.clone(),
                source_id: source.source_id,
                created_ms: now_ms,
                ..Default::default()
            });
            source.partitions.iter().for_each(|partition| store(draft, id, partition.clone()));
        }
        (0..)
            .zip(&source.leader_epochs)
            .for_each(|(index, epoch)| exceed_epoch(draft, id, index, *epoch));
        self.follow_config(draft, source)
    }

    fn create_copy(&self, draft: &mut Draft, random: &mut Random, link: &MirrorLink, source: &SourceTopic) -> Result<TopicId, Refusal> {
        if topic_name::is_internal(&source.name) {
            return Err(invalid("It is internal."));
        }
        let brokers = i16::try_from(draft.image().brokers().len()).unwrap_or(i16::MAX);
        let by_default = i16::try_from(self.default_replication_factor(draft.image())).unwrap_or(i16::MAX);
        let mut configs = to_map(&link.settings.topic_config);
        configs.retain(|key, _| source.name != topic_name::SCHEMAS || key != tiering::ENABLE);
        add_source_config(&mut configs, source);
        let configs = configs.into_iter().map(|(name, value)| CreatableTopicConfig {
            name,
            value: Some(value),
            ..Default::default()
        });
        let topic = CreatableTopic {
            name: source.name.clone(),
            num_partitions: source.leader_epochs.len() as i32,
            replication_factor: match link.settings.replication_factor {
                -1 => source.replication_factor.max(by_default).min(brokers),
                configured => configured,
            },
            configs: configs.collect(),
            ..Default::default()
        };
        Ok(TopicId(self.create_topic(draft, random, &topic, &mut 0)?.topic_id))
    }

    fn follow_config(&self, draft: &mut Draft, source: &SourceTopic) -> Result<(), Refusal> {
        let before = draft.image().topic_config(&source.name).clone();
        let mut after = before.clone();
        after.retain(|key, _| !follows_source(key));
        add_source_config(&mut after, source);
        TopicConfig::validate(&after).map_err(|error| invalid(error.to_string()))?;
        self.keep_protected_retention(draft, &source.name, &before, &mut after);
        self.complete_for_schemas(draft.image(), &source.name, &mut after)?;
        self.check_for_tiering(draft.image(), &source.name, &before, &after)?;
        let resource = ConfigResource::Topic(source.name.clone());
        let changed = BTreeSet::from_iter(before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key)));
        draft.extend(
            changed
                .into_iter()
                .map(|key| resource.to_record(key, after.get(key).map(String::as_str)).into()),
        );
        Ok(())
    }
}

/// Checks that a local topic can fail back to `source`, which must be its former mirror copy, with higher epochs since the switch.
fn check_failback(image: &ClusterImage, local: &TopicImage, source: &SourceTopic) -> Result<(), Refusal> {
    TopicPolicy::of(image).check_unprotected(&local.name, "be truncated by a failback")?;
    let mut partitions = local.partitions.values().zip(&source.partitions);
    if let Some(mirror) = image.mirrors().owner(&local.name) {
        Err(invalid(format!("Mirror {mirror} already copies a topic of this name.")))
    } else if local.id.0 != source.local_id {
        Err(invalid(
            "A local topic of this name already exists. Delete it, or leave it out with --exclude-topics.",
        ))
    } else if local.partitions.len() > source.partitions.len() {
        Err(invalid(
            "It has partitions that the source never mirrored. Delete it here to copy it anew.",
        ))
    } else if partitions.any(|(ours, theirs)| ours.leader_epoch.0 >= theirs.rewind_epoch) {
        Err(invalid(
            "Its leader epochs have passed those of the switch. Delete it here to copy it anew.",
        ))
    } else {
        Ok(())
    }
}
