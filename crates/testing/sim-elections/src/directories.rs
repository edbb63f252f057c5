//! A broker's log directories: their failure, the rebuild of the log in the other one, and the choice between two logs at a start.

use std::mem;

use dohle_metadata::controller::replica_reports::reliance;
use dohle_metadata::image::directories::{UNOPENED_DIRECTORY, may_store_epoch};
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, DAMAGED_WITHIN, ReplicaReport, UNREADABLE};
use dohle_replication::{Integrity, Reliance, ReplicaLog};
use uuid::Uuid;

use crate::broker::Broker;
use crate::controller::Metadata;
use crate::disk::{Log, Volume};

/// The volumes at the second path have the ids from this one on.
pub(crate) const SECOND_DIRECTORY: u128 = 100;

impl Volume {
    fn id(&self) -> Uuid {
        Uuid::from_u128(self.directory_id)
    }

    fn has_path_of(&self, other: &Volume) -> bool {
        (self.directory_id < SECOND_DIRECTORY) == (other.directory_id < SECOND_DIRECTORY)
    }
}

impl Broker {
    fn volumes(&self) -> impl Iterator<Item = &Volume> {
        [&self.volume].into_iter().chain(&self.neighbor)
    }

    fn online_volumes(&mut self) -> impl Iterator<Item = &mut Volume> {
        [&mut self.volume].into_iter().chain(&mut self.neighbor).filter(|it| !it.is_offline)
    }

    pub(crate) fn online_neighbor(&self) -> Option<&Volume> {
        self.neighbor.as_ref().filter(|neighbor| !neighbor.is_offline)
    }

    pub(crate) fn has_two_logs(&self) -> bool {
        self.volumes().filter(|volume| volume.has_log).count() == 2
    }

    /// The directory in whose place `spare` is mounted.
    pub(crate) fn at_path_of(&self, spare: &Volume) -> &Volume {
        self.neighbor.as_ref().filter(|it| it.has_path_of(spare)).unwrap_or(&self.volume)
    }

    pub(crate) fn mount_spare(&mut self) {
        let spare = self.spare.take().expect("there is another volume");
        let neighbor = self.neighbor.as_mut().filter(|it| it.has_path_of(&spare));
        *neighbor.unwrap_or(&mut self.volume) = spare;
    }

    /// A directory that has failed works again at the next start, unless it is the neighbor and does not open.
    pub(crate) fn open_directories(&mut self, opens_neighbor: bool) {
        self.volume.is_offline = false;
        self.neighbor.iter_mut().for_each(|neighbor| neighbor.is_offline = !opens_neighbor);
    }

    pub(crate) fn directory_ids(&self) -> Vec<Uuid> {
        Vec::from_iter(self.volumes().map(|it| if it.is_offline { UNOPENED_DIRECTORY } else { it.id() }))
    }

    /// The broker epoch of the last clean shutdown of all directories, or -1.
    pub(crate) fn ended_epoch(&self) -> i64 {
        let epoch = self.volume.ended_epoch;
        if self.volumes().all(|it| !it.is_offline && it.ended_epoch == epoch) {
            epoch
        } else {
            -1
        }
    }

    pub(crate) fn set_ended_epoch(&mut self, epoch: i64) {
        self.online_volumes().for_each(|volume| volume.ended_epoch = epoch);
    }

    pub(crate) fn store_epoch(&mut self, metadata: &Metadata) {
        let (me, Some(epoch)) = (self.id, self.process.as_ref().map(|process| process.epoch)) else {
            return;
        };
        for volume in self.online_volumes() {
            if may_store_epoch(&metadata.image, me, volume.broker_epoch) {
                volume.broker_epoch = epoch;
            }
        }
    }

    /// Keeps one log at a start, as `table/copies.rs` does.
    pub(crate) fn choose_log(&mut self, metadata: &Metadata) {
        if let Some(neighbor) = self.neighbor.as_mut().filter(|it| it.has_log && !it.is_offline) {
            let partition = metadata.partition().expect("the topic exists");
            let me = metadata.image.broker(self.id).expect("the broker is registered");
            let rank = |it: &Volume, other: &Volume| {
                let is_trusted = partition.trusts_log_in(me, it.id(), it.broker_epoch);
                let supersedes = is_trusted && partition.is_outdated_in(me, other.id(), other.broker_epoch);
                (
                    it.has_log,
                    supersedes,
                    it.log.last_record_epoch(),
                    it.log.records().len(),
                    is_trusted,
                )
            };
            if rank(neighbor, &self.volume) > rank(&self.volume, neighbor) {
                mem::swap(neighbor, &mut self.volume);
            }
            (neighbor.has_log, neighbor.log, neighbor.lost_end) = (false, Log::default(), None);
        }
        self.volume.has_log = true;
    }

    pub(crate) fn fail_directory(&mut self, now_ms: i64) {
        let process = self.process.as_mut().expect("the broker runs");
        (process.replica, process.proposal, process.wants_sync) = (None, None, false);
        process.integrity = Integrity::default();
        self.volume.is_offline = true;
        let metadata = process.metadata.clone();
        self.learn(&metadata, now_ms);
    }

    pub(crate) fn report_failed_directory(&self) -> Option<ReplicaReport> {
        let metadata = &self.process.as_ref()?.metadata;
        let partition = metadata.partition()?;
        let condition = match reliance(&metadata.image, partition, self.id, false) {
            Reliance::Trusted => DAMAGED_WITHIN,
            Reliance::Spare | Reliance::Leaderless => CUT_SHORT,
            Reliance::Best => return None,
        };
        Some(ReplicaReport {
            topic_id: metadata.key().0.0,
            leader_epoch: partition.leader_epoch.0,
            condition,
            log_end: UNREADABLE,
            is_inaccessible: true,
            ..ReplicaReport::default()
        })
    }

    /// Starts an empty log in the neighbor, as `table/rebuild.rs` does.
    pub(crate) fn begin_rebuild(&mut self, metadata: &Metadata) {
        let (Some(process), Some(neighbor), Some(partition)) = (&mut self.process, &mut self.neighbor, metadata.partition()) else {
            return;
        };
        let is_due = self.volume.is_offline && metadata.is_rebuilding(self.id);
        if !is_due || reliance(&metadata.image, partition, self.id, false) != Reliance::Spare {
            return;
        }
        process.superseded.insert(metadata.key(), self.volume.id());
        process.superseded.compare(&metadata.image, self.id);
        if process.superseded.is_stored(metadata.key()) {
            mem::swap(neighbor, &mut self.volume);
            (self.volume.has_log, self.volume.lost_end) = (true, None);
        }
    }
}
