//! A broker's list of its superseded logs: those that it has given up, but could not delete because their directory had failed.
//!
//! Such a log looks intact when its directory returns. So the controller stores it for the present broker epoch, before the broker starts
//! another log for the partition. In later epochs the directory's file `broker-epoch` shows that it is outdated.

use std::collections::BTreeMap;

use dohle_protocol::id::{BrokerId, TopicId};
use dohle_protocol::messages::broker_heartbeat::SupersededLogReport;
use uuid::Uuid;

use crate::image::ClusterImage;
use crate::image::balancer::PartitionKey;
use crate::image::last_in_sync::SupersededLog;
use crate::mutant::{Mutant, mutant_is};

/// An entry stays after its directory has the partition's log again, because an earlier report may still be in flight.
#[derive(Debug, Clone, Default, Hash)]
pub struct SupersededLogs(BTreeMap<(PartitionKey, Uuid), Entry>);

#[derive(Debug, Clone, Copy, Hash)]
struct Entry {
    is_superseded: bool,
    /// Whether the metadata agreed with `is_superseded` at the last comparison.
    is_stored: bool,
}

impl SupersededLogs {
    /// Notes that the partition's log in this directory is no longer the replica's log.
    pub fn insert(&mut self, partition: PartitionKey, directory: Uuid) {
        let new = Entry {
            is_superseded: true,
            is_stored: false,
        };
        let entry = self.0.entry((partition, directory)).or_insert(new);
        if !entry.is_superseded {
            *entry = new;
        }
    }

    /// Notes that the directory is to hold the replica's log again.
    pub fn remove(&mut self, partition: PartitionKey, directory: Uuid) {
        if let Some(entry) = self.0.get_mut(&(partition, directory)).filter(|entry| entry.is_superseded) {
            entry.is_superseded = false;
            entry.is_stored = false;
        }
    }

    pub fn remove_topic(&mut self, topic: TopicId) {
        self.0.retain(|((id, _), _), _| *id != topic);
    }

    /// Whether the metadata show all changes of this partition, so that a new log may begin.
    pub fn is_stored(&self, partition: PartitionKey) -> bool {
        let mut entries = self.0.range((partition, Uuid::nil())..=(partition, Uuid::max()));
        entries.all(|(_, entry)| entry.is_stored)
    }

    pub fn needs_report(&self) -> bool {
        self.0.values().any(|entry| !entry.is_stored)
    }

    /// Compares the list with the metadata, and returns the differences for the next heartbeat. A controller of 0.7.0 would not store
    /// them, so there are none until the level is raised.
    pub fn compare(&mut self, image: &ClusterImage, me: BrokerId) -> Vec<SupersededLogReport> {
        let Some(broker) = image.broker(me) else { return Vec::new() };
        let is_reported = image.features().leaders_release_elr() && !mutant_is(Mutant::SupersededLogTrusted);
        let mut reports = Vec::new();
        for (&((topic, index), directory), entry) in &mut self.0 {
            let log = SupersededLog::new(me, broker.epoch, directory);
            let partition = image.topic_by_id(topic).and_then(|topic| topic.partitions.get(&index));
            entry.is_stored = !is_reported || partition.is_none_or(|it| it.superseded_logs.contains(&log) == entry.is_superseded);
            if !entry.is_stored {
                reports.push(SupersededLogReport {
                    topic_id: topic.0,
                    partition_index: index.0,
                    directory_id: directory,
                    is_superseded: entry.is_superseded,
                    ..SupersededLogReport::default()
                });
            }
        }
        reports
    }
}
