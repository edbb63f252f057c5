//! The way back: Kafka's metadata with what has changed under Dohle. Epochs and producer ids only rise.

mod keys;
mod kraft;
mod zookeeper;

use std::collections::BTreeSet;

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::controller::{GROUP_FEATURE, SHARE_FEATURE, STREAMS_FEATURE, TRANSACTION_FEATURE};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::record::MetadataRecord;
use dohle_metadata::topic_name::SHARE_GROUP_STATE;
use dohle_protocol::id::BrokerId;

pub use kraft::{Snapshot, kraft};
pub use zookeeper::{Write, Writes, zookeeper};

use crate::cluster::{Configs, describe, resource};
use crate::release::KAFKA_4_1;
use crate::report::counted;
use crate::{Finding, Plan, Properties, Report};

/// What both kinds of metadata need to know.
struct Changes<'a> {
    plan: &'a Plan,
    /// Dohle's metadata at the adoption, and now.
    adopted: ClusterImage,
    image: &'a ClusterImage,
    report: Report,
}

impl<'a> Changes<'a> {
    fn new(plan: &'a Plan, image: &'a ClusterImage) -> Changes<'a> {
        let mut changes = Changes {
            plan,
            adopted: plan.image(),
            image,
            report: Report::default(),
        };
        changes.check_cluster();
        changes.check_topics();
        changes.check_default_min_isr();
        changes.check_share_groups();
        changes.check_acls();
        changes
    }

    fn check_cluster(&mut self) {
        if self.image.cluster_id() != Some(self.plan.cluster_id.as_str()) || self.image.next_producer_id() < self.adopted.next_producer_id()
        {
            let text = format!(
                "Dohle's metadata does not descend from the plan for cluster {}.",
                self.plan.cluster_id
            );
            self.report.push(Finding::refused("cluster", text));
        }
        for name in [TRANSACTION_FEATURE, GROUP_FEATURE, SHARE_FEATURE, STREAMS_FEATURE] {
            let (before, now) = (self.adopted.features().level(name), self.image.features().level(name));
            if now > before {
                let text = format!(
                    "{name} was raised from {before} to {now}. Kafka may not read the groups or transactions that were stored since."
                );
                self.report.push(Finding::lost("raised-features", text));
            }
        }
    }

    fn check_acls(&mut self) {
        for acl in self.image.acls().iter() {
            self.report
                .extend(crate::acls::for_kafka(acl, self.plan.release, self.adopted.acls().contains(acl)));
        }
    }

    fn check_default_min_isr(&mut self) {
        let raised = self.image.topics().iter().filter(|topic| topic.default_min_isr() > 1).count();
        if raised > 0 {
            let text = format!(
                "min.insync.replicas: where it is not set, it falls from 2 to Kafka's 1 for {} created since the adoption.",
                counted(raised, "topic")
            );
            self.report.push(Finding::changed("defaults", text));
        }
    }

    fn check_share_groups(&mut self) {
        if self.image.topic(SHARE_GROUP_STATE).is_none() {
            return;
        }
        self.report.push(if self.plan.release < KAFKA_4_1 {
            let text = "Share groups lose their positions, also for a later adoption: Kafka before 4.1 cannot hold them. To note them, \
                        start Dohle and run `dohle share-groups --describe --all-groups`.";
            Finding::lost("share-groups", text)
        } else if self.adopted.features().level(SHARE_FEATURE) == 0 {
            Finding::changed(
                "share-groups",
                format!("Share groups keep their positions, but Kafka needs {SHARE_FEATURE}=1 to serve them."),
            )
        } else {
            Finding::carried("share-groups", "the positions of share groups")
        });
    }

    fn check_topics(&mut self) {
        let mut unknown_brokers = BTreeSet::new();
        for topic in self.image.topics().iter() {
            if dohle_metadata::config::tiering::is_tiered(self.image.topic_config(&topic.name)) {
                let text = format!(
                    "Topic {} has remote.storage.enable=true, and Kafka cannot read its tiered records. Copy them elsewhere if they are \
                     needed, then delete the topic or disable its tiered storage.",
                    topic.name
                );
                self.report.push(Finding::refused("tiered-storage", text));
            }
            for (index, partition) in topic.partitions.iter() {
                if partition.needs_log_comparison() || partition.isr.is_empty() {
                    let text = format!(
                        "No replica of {}-{index} is known to have all records. Start Dohle until it has a leader, and stop it again.",
                        topic.name
                    );
                    self.report.push(Finding::refused("unclean-recovery", text));
                }
                let is_new = |id: &&BrokerId| self.adopted.broker(**id).is_none() && self.image.broker(**id).is_some();
                unknown_brokers.extend(partition.replicas.iter().filter(is_new).copied());
            }
        }
        for id in unknown_brokers {
            // ZooKeeper does not tell a new broker from one of Kafka's that had no replicas.
            self.report.push(if self.plan.is_kraft() {
                let text = format!("Broker {id} has joined since the adoption, and has replicas. Reassign them to Kafka's brokers first.");
                Finding::refused("new-brokers", text)
            } else {
                let text =
                    format!("Broker {id} had no replicas at the adoption. Those that it has now are lost unless it returns to Kafka too.");
                Finding::lost("new-brokers", text)
            });
        }
        let missing_in =
            |from: &ClusterImage, other: &ClusterImage| from.topics().iter().filter(|it| other.topic_by_id(it.id).is_none()).count();
        let text = format!(
            "{}; since the adoption, {} created and {} deleted",
            counted(self.image.topics().len(), "topic"),
            missing_in(self.image, &self.adopted),
            missing_in(&self.adopted, self.image)
        );
        self.report.push(Finding::carried("topics", text));
    }

    /// Kafka's old configurations with the changes since. A value that was translated, and has not changed, is Kafka's again.
    fn configs(&mut self) -> Configs {
        let is_current = |resource: &ConfigResource| match resource {
            ConfigResource::Topic(name) => {
                let id = |image: &ClusterImage| image.topic(name).map(|topic| topic.id);
                id(self.image).is_some() && id(self.image) == id(&self.adopted)
            }
            _ => true,
        };
        let mut configs = self.plan.kafka_configs.clone();
        configs.retain(|resource, _| is_current(resource));
        for record in self.image.to_records() {
            if let MetadataRecord::Config(record) = record
                && let Some(resource) = resource(record.resource_type, record.resource_name)
            {
                configs.entry(resource).or_default();
            }
        }
        let nothing = Properties::new();
        for (resource, values) in &mut configs {
            let before = if is_current(resource) {
                self.adopted.configs().of(resource)
            } else {
                &nothing
            };
            let now = self.image.configs().of(resource);
            values.retain(|name, _| now.contains_key(name) || !before.contains_key(name));
            for (name, value) in now.iter().filter(|(name, value)| before.get(*name) != Some(*value)) {
                if values.contains_key(name) || keys::is_known(self.plan.release, resource, name) {
                    values.insert(name.clone(), value.clone());
                } else {
                    let text = format!("{}: this Kafka has no setting {name}.", describe(resource));
                    self.report.push(Finding::lost("new-configs", text));
                }
            }
        }
        configs
    }
}

fn raw_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}
