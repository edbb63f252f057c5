//! Computes which records a fault has destroyed, from the disks before and after it.
//!
//! A record is written off only if both of these hold. Any other loss fails the run.
//!
//! 1. Faults have destroyed as many of its copies as the topic's settings guaranteed when it was written: see `Durability::may_lose`.
//! 2. No replica has it any more, not even one that is down, out of sync or on an unmounted volume.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dohle_client::TopicPartition;
use dohle_storage::{Disk, FaultyDisk};

use crate::clients::Shared;
use crate::durability::Struck;
use crate::history::RecordAtOffset;
use crate::os::{Volume, now};
use crate::replica_files::{folders, local_start, log_end, records, topic_id_copies};
use crate::topics::{self, ARCHIVE, COPY, TRACES, TRACES_RETENTION};
use crate::{MachineId, trace};

pub(crate) struct DiskChange {
    pub(crate) before: FaultyDisk,
    /// What a power cut has left. `None` if the disk was replaced.
    pub(crate) after: Option<FaultyDisk>,
}

#[derive(Default)]
pub(crate) struct Losses {
    partitions: BTreeMap<TopicPartition, PartitionLosses>,
    /// The replicas of which a power cut has left nothing of use.
    emptied_logs: BTreeSet<(TopicPartition, MachineId)>,
    replaced_disks: BTreeSet<MachineId>,
}

#[derive(Default)]
struct PartitionLosses {
    struck: BTreeMap<RecordAtOffset, Struck>,
    /// The first missing offset of each log that has not been recovered yet. What follows the hole is of no use.
    torn_at: BTreeMap<MachineId, i64>,
    /// Records that meet the first condition, with the brokers that still have them. A move that was already decided may remove those.
    at_risk: BTreeMap<RecordAtOffset, Vec<MachineId>>,
    lost_end: Option<i64>,
}

impl DiskChange {
    /// Whether a power cut has taken a log's topic id, or all its records that were not deleted.
    fn has_emptied(&self, shared: &Shared, partition: &TopicPartition, folder: &Path) -> bool {
        let Some(after) = &self.after else { return false };
        if topic_id_copies(after, folder) == 0 {
            return true;
        }
        let everywhere = Struck {
            by_power_cut: shared.cluster.brokers().collect(),
            ..Struck::default()
        };
        let broker_policy = shared.cluster.setting("log.flush.policy");
        // The records of a synced topic may be in the journal.
        let settings = topics::durabilities(shared, &partition.topic, Duration::ZERO..now());
        if !settings.iter().any(|it| it.may_lose(broker_policy.as_deref(), &everywhere)) {
            return false;
        }
        let history = shared.history.borrow();
        let start = match &*partition.topic {
            ARCHIVE => history.archive_start_max,
            TRACES => history.first_offset_younger_than(TRACES, TRACES_RETENTION),
            _ => 0,
        };
        let (before, left) = (records(&self.before, folder), records(after, folder));
        let first_lost = before.difference(&left).next();
        first_lost.is_some_and(|(hole, _)| !left.iter().any(|(offset, _)| (start..*hole).contains(offset)))
    }
}

impl Losses {
    /// Whether a fault has ever destroyed the whole log of a replica. An unmounted volume destroys nothing.
    pub(crate) fn has_destroyed_log(&self, partition: &TopicPartition, id: MachineId) -> bool {
        self.replaced_disks.contains(&id) || self.emptied_logs.contains(&(partition.clone(), id))
    }

    /// The offset after the last committed record that was on a replaced disk, and of which no copy is left.
    pub(crate) fn lost_end(&self, partition: &TopicPartition) -> Option<i64> {
        self.partitions.get(partition)?.lost_end
    }

    /// Accounts for the faults since the last call.
    pub(crate) fn update(&mut self, shared: &Shared) {
        let cluster = &shared.cluster;
        for id in cluster.nodes() {
            let changes = std::mem::take(&mut cluster.node(id).disk_changes);
            for change in changes {
                self.replaced_disks.extend(change.after.is_none().then_some(id));
                for (partition, folder) in folders(&change.before, &cluster.log_dirs(id)) {
                    if change.has_emptied(shared, &partition, &folder) {
                        self.emptied_logs.insert((partition.clone(), id));
                    }
                    if shared.drawn_topics.contains_key(&*partition.topic) && *partition.topic != *COPY {
                        let losses = self.partitions.entry(partition.clone()).or_default();
                        losses.strike(shared, &partition, id, &folder, &change);
                    }
                }
            }
        }
        for (partition, losses) in &mut self.partitions {
            losses.torn_at.retain(|id, _| !cluster.node(*id).is_ready());
            if !losses.at_risk.is_empty() {
                losses.write_off(shared, partition);
            }
        }
    }
}

impl PartitionLosses {
    fn strike(&mut self, shared: &Shared, partition: &TopicPartition, id: MachineId, folder: &Path, change: &DiskChange) {
        let mut destroyed = records(&change.before, folder);
        if let Some(after) = &change.after {
            // Records without a topic id may be those of a deleted topic, so they cannot be served.
            let left = if topic_id_copies(after, folder) > 0 {
                records(after, folder)
            } else {
                BTreeSet::new()
            };
            let Some(first) = destroyed.difference(&left).next().copied() else {
                return;
            };
            destroyed = destroyed.split_off(&first);
            self.torn_at.entry(id).and_modify(|at| *at = first.0.min(*at)).or_insert(first.0);
        } else {
            // Some were only in the journal. Those below the first segment are in the store, or deleted.
            let start = local_start(&change.before, folder).unwrap_or(0);
            destroyed.extend(shared.history.borrow().records_in(partition).filter(|(offset, _)| *offset >= start));
        }
        let broker_policy = shared.cluster.setting("log.flush.policy");
        for record in destroyed {
            let struck = self.struck.entry(record).or_default();
            match change.after {
                Some(_) => struck.by_power_cut.insert(id),
                None => struck.by_disk_loss.insert(id),
            };
            let in_flight = shared.history.borrow().time_in_flight(record.1);
            let settings = topics::durabilities(shared, &partition.topic, in_flight);
            if settings.iter().any(|it| it.may_lose(broker_policy.as_deref(), struck)) {
                self.at_risk.insert(record, Vec::new());
            }
        }
    }

    /// Looks again for the records at risk that have no known holder, and writes off those that are nowhere.
    fn write_off(&mut self, shared: &Shared, partition: &TopicPartition) {
        let replicas = copies_of(shared, partition);
        let is_replica = |id: &MachineId| replicas.iter().any(|(replica, ..)| replica == id);
        let unheld = Vec::from_iter(self.at_risk.extract_if(.., |_, holders| !holders.iter().any(is_replica)));
        if unheld.is_empty() {
            return;
        }
        let logs = Vec::from_iter(replicas.iter().map(|(id, disk, folder)| {
            let mut log = records(disk, folder);
            log.retain(|(offset, _)| self.torn_at.get(id).is_none_or(|hole| offset < hole));
            (*id, log)
        }));
        let mut lost_offsets = BTreeSet::new();
        for (record, _) in unheld {
            let holders = Vec::from_iter(logs.iter().filter(|(_, log)| log.contains(&record)).map(|(id, _)| *id));
            if holders.is_empty() {
                if !self.struck[&record].by_disk_loss.is_empty() && shared.history.borrow().is_committed(record.1) {
                    self.lost_end = self.lost_end.max(Some(record.0 + 1));
                }
                shared.history.borrow_mut().write_off(record);
                lost_offsets.insert(record.0);
                trace::count("checker: wrote off a record without a copy");
            } else {
                self.at_risk.insert(record, holders);
            }
        }
        if !lost_offsets.is_empty() {
            trace::line(format_args!("no copy is left of the offsets {lost_offsets:?} of {partition}"));
        }
    }
}

/// The folders of the partition, including those on unmounted volumes. A broker that has copied records to the mount point has moved on
/// from the volume's log, and the new one is its copy.
fn copies_of(shared: &Shared, partition: &TopicPartition) -> Vec<(MachineId, FaultyDisk, PathBuf)> {
    let cluster = &shared.cluster;
    let mounted = replicas_of(shared, partition).into_iter();
    let mut copies = Vec::from_iter(mounted.map(|(id, folder)| (id, cluster.disk(id), folder)));
    for id in cluster.brokers().filter(|id| local_offsets(shared, partition, *id).is_empty()) {
        for volume in cluster.node(id).volumes.iter().filter(|volume| !volume.is_mounted) {
            copies.extend(volume.hidden_folder(partition).map(|folder| (id, volume.hidden.clone(), folder)));
        }
    }
    copies
}

/// Where a broker's longest log of the partition ends that it cannot see: on an unmounted volume, or under a mounted one.
pub(crate) fn hidden_end(shared: &Shared, partition: &TopicPartition, id: MachineId) -> Option<i64> {
    let node = shared.cluster.node(id);
    let end_on = |volume: &Volume| Some(log_end(&volume.hidden, &volume.hidden_folder(partition)?));
    node.volumes.iter().filter_map(end_on).max()
}

pub(crate) fn local_offsets(shared: &Shared, partition: &TopicPartition, id: MachineId) -> Range<i64> {
    let disk = shared.cluster.disk(id);
    let folders = replicas_of(shared, partition).into_iter().filter(|(holder, _)| *holder == id);
    let spans = folders.filter_map(|(_, folder)| Some(local_start(&disk, &folder)?..log_end(&disk, &folder)));
    spans.max_by_key(|span| span.end).unwrap_or_default()
}

pub(crate) fn replicas_of(shared: &Shared, partition: &TopicPartition) -> Vec<(MachineId, PathBuf)> {
    let cluster = &shared.cluster;
    let name = partition.to_string();
    let mut replicas = Vec::new();
    for id in cluster.brokers() {
        let folders = cluster.log_dirs(id).into_iter().map(|dir| Path::new(&dir).join(&name));
        // A directory has no length.
        replicas.extend(
            folders
                .filter(|folder| cluster.disk(id).len(folder).is_err())
                .map(|folder| (id, folder)),
        );
    }
    replicas
}
