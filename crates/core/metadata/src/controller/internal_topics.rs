//! Chooses the replication factor of internal topics, and raises it when brokers join.

use std::collections::BTreeMap;

use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::create_topics::CreatableTopic;
use dohle_protocol::private_tags;

use super::Controller;
use super::draft::Draft;
use super::partition_change::{Cause, PartitionChange};
use super::placement::assign_replicas;
use super::random::Random;
use super::reassignments::start_reassignment;
use crate::config::replication::default_replication_factor;
use crate::image::ClusterImage;
use crate::limits::DEFAULT_REPLICATION_FACTOR;
use crate::record::MetadataRecord;
use crate::topic_name;

/// The internal topics whose replication factor is raised as brokers join, and the keys that configure it.
const GROWING: [(&str, &str); 3] = [
    (topic_name::CONSUMER_OFFSETS, "offsets.topic.replication.factor"),
    (topic_name::TRANSACTION_STATE, "transaction.state.log.replication.factor"),
    (topic_name::SHARE_GROUP_STATE, "share.coordinator.state.topic.replication.factor"),
];

/// Asks for `configured` replicas, or as many as are possible if that is fewer. The controller counts the brokers again, because a broker
/// that joins while the request is in flight cannot add a replica to a topic that does not exist yet.
pub fn request_replicas(topic: &mut CreatableTopic, image: &ClusterImage, configured: i16) {
    topic.replication_factor = possible_replication_factor(image, configured);
    let encoded = configured.to_be_bytes().to_vec();
    topic.unknown_tagged_fields.push(private_tags::CONFIGURED_FACTOR, encoded.into());
}

/// The replication factor of a topic to create; -1 for the default.
pub(super) fn requested_replication_factor(image: &ClusterImage, topic: &CreatableTopic) -> i16 {
    let field = topic
        .unknown_tagged_fields
        .iter()
        .find(|(tag, _)| *tag == private_tags::CONFIGURED_FACTOR);
    let configured = field.and_then(|(_, bytes)| bytes.first_chunk().copied().map(i16::from_be_bytes));
    configured.map_or(topic.replication_factor, |configured| {
        possible_replication_factor(image, configured).max(topic.replication_factor)
    })
}

/// One replica per unfenced broker, but no fewer than other topics get by default.
fn possible_replication_factor(image: &ClusterImage, configured: i16) -> i16 {
    let unfenced = image.brokers().iter().filter(|broker| !broker.fenced).count();
    configured.min(i16::try_from(unfenced.max(default_replication_factor(image))).unwrap_or(i16::MAX))
}

impl Controller {
    /// Adds replicas to the internal topics that were created with fewer brokers, up to the replication factor in the broker's `file`.
    pub(super) fn grow_internal_topics(&self, draft: &mut Draft, file: &BTreeMap<String, String>) {
        let schemas = (topic_name::SCHEMAS, "schema.registry.topic.replication.factor");
        let schemas = self.is_protected(draft.image(), schemas.0).then_some(schemas);
        for (name, key) in GROWING.into_iter().chain(schemas) {
            let configured = file.get(key).and_then(|value| value.trim().parse().ok());
            let records = self.growth(draft, name, configured.unwrap_or(DEFAULT_REPLICATION_FACTOR));
            draft.extend(records);
        }
    }

    fn growth(&self, draft: &Draft, name: &str, replication_factor: usize) -> Vec<MetadataRecord> {
        let image = draft.image();
        let brokers = draft.image().brokers();
        let active = brokers.iter().filter(|broker| broker.is_active()).count();
        let wanted = replication_factor.min(active);
        let Some(topic) = image.topic(name).filter(|topic| topic.replication_factor() < wanted) else {
            return Vec::new();
        };
        // Seed with the topic id, so that every controller computes the same placement.
        let mut random = Random::new(topic.id.0.as_u128());
        let Ok(targets) = assign_replicas(draft, topic.partitions.len(), wanted, &mut random) else {
            return Vec::new();
        };
        let rules = self.rules(draft, name);
        let moves = topic.partitions.iter().zip(targets).map(|((index, partition), target)| {
            let mut change = PartitionChange::new((topic.id, *index), partition, rules, Cause::Routine);
            start_reassignment(&mut change.after, keeping(&partition.replicas, target));
            change.record().map(Into::into)
        });
        moves.flatten().collect()
    }
}

/// Substitutes the existing replicas into `target`, so that no replica is moved needlessly.
fn keeping(existing: &[BrokerId], mut target: Vec<BrokerId>) -> Vec<BrokerId> {
    let missing: Vec<BrokerId> = existing.iter().copied().filter(|id| !target.contains(id)).collect();
    for id in missing {
        if let Some(other) = target.iter_mut().rev().find(|other| !existing.contains(other)) {
            *other = id;
        }
    }
    target
}
