//! Tells states apart. Epochs count only by their order, so that a cluster which returns to a state is not searched again.
//!
//! Timers, and the controller's memory of dead brokers, are left out. The search may therefore skip a history, but never invents one.

use std::hash::{DefaultHasher, Hash, Hasher};

use dohle_metadata::controller::METADATA_FEATURE;
use dohle_protocol::id::LeaderEpoch;
use uuid::Uuid;

use crate::broker::Broker;
use crate::controller::{MIN_INSYNC_REPLICAS, Metadata, TOPIC};
use crate::disk::{Content, Volume};
use crate::world::World;

#[derive(Default)]
struct Fingerprint {
    bytes: Bytes,
    leader_epochs: Vec<i64>,
    partition_epochs: Vec<i64>,
    broker_epochs: [Vec<i64>; 4],
}

/// Collects the values, because hashing them one by one is slow.
#[derive(Default)]
struct Bytes(Vec<u8>);

impl Hasher for Bytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.push(bytes.iter().fold(0, |sum, byte| sum.wrapping_mul(31) ^ byte));
    }

    fn finish(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.0);
        hasher.finish()
    }
}

impl World {
    pub(crate) fn fingerprint(&self) -> u64 {
        let mut print = Fingerprint::default();
        print.add((&self.clients, &self.faults, self.writes, self.controller.minimum));
        print.add_metadata(&self.controller.latest);
        for broker in &self.brokers {
            print.add_broker(broker, &self.controller.latest);
        }
        if let Some(fetch) = &self.late_fetch {
            let request = fetch.request;
            print.add((fetch.leader, request.replica, request.offset));
            print
                .leader_epochs
                .extend([request.current_leader_epoch, request.last_fetched_epoch].map(|it| i64::from(it.0)));
            print.broker_epochs[request.replica.0 as usize].push(request.broker_epoch);
        }
        for epochs in print.broker_epochs.iter().chain([&print.leader_epochs, &print.partition_epochs]) {
            let rank = |epoch: &i64| epochs.iter().filter(|other| (0..*epoch).contains(other)).count() as u8 + u8::from(*epoch >= 0);
            print.bytes.0.extend(epochs.iter().map(rank));
        }
        print.bytes.finish()
    }
}

impl Fingerprint {
    fn add(&mut self, value: impl Hash) {
        value.hash(&mut self.bytes);
    }

    fn add_metadata(&mut self, metadata: &Metadata) {
        let (image, Some(it)) = (&metadata.image, metadata.partition()) else {
            return;
        };
        for ids in [
            &it.replicas,
            &it.adding_replicas,
            &it.removing_replicas,
            &it.isr,
            &it.elr,
            &it.last_known_elr,
        ] {
            self.add(ids.iter().map(|id| 1_u8 << id.0).sum::<u8>());
        }
        self.add((it.leader, it.successor, it.recovering, image.features().level(METADATA_FEATURE)));
        self.add([image.topic_config(TOPIC), image.configs().broker(None)].map(|config| config.get(MIN_INSYNC_REPLICAS)));
        self.leader_epochs.push(it.leader_epoch.0.into());
        self.partition_epochs.push(it.partition_epoch.into());
        for log in &it.superseded_logs {
            self.add((log.broker, log.directory));
            self.broker_epochs[log.broker.0 as usize].push(log.broker_epoch);
        }
        for broker in image.brokers().iter() {
            let known = it.last_in_sync_or_hidden(broker.id);
            let was_outranked = known.is_some_and(|known| known.was_outranked);
            self.add(known.map_or(&[][..], |known| &known.hidden_in));
            self.add((broker.fenced, broker.is_redundant, broker.in_controlled_shutdown, was_outranked));
            self.add(metadata.is_rebuilding(broker.id));
            let last_in_sync = known.map_or(-1, |known| known.broker_epoch);
            self.broker_epochs[broker.id.0 as usize].extend([broker.epoch, broker.unfenced_epoch, last_in_sync]);
            for epoch in [broker.unfenced_epoch, last_in_sync] {
                self.add(broker.directories.was_absent(Uuid::from_u128(1), epoch));
            }
        }
    }

    fn add_broker(&mut self, broker: &Broker, latest: &Metadata) {
        self.add((broker.policy, broker.minimum, broker.spare.is_some(), broker.process.is_some()));
        for volume in [&broker.volume].into_iter().chain(&broker.neighbor).chain(&broker.spare) {
            self.add_volume(broker, volume);
        }
        let Some(process) = &broker.process else { return };
        self.add((process.wants_sync, process.is_cut_off, process.is_stopping, &process.superseded));
        if process.metadata.offset != latest.offset {
            self.add_metadata(&process.metadata);
        }
        let (integrity, log) = (&process.integrity, broker.extent());
        self.add((
            integrity.report(log).condition,
            integrity.is_whole(),
            integrity.awaits_repair(),
            integrity.is_shared(log),
        ));
        self.add(process.proposal.as_ref().map(|it| (it.isr.len(), it.next_leader())));
        let Some(leader) = broker.replica().and_then(|replica| replica.role().leader(LeaderEpoch::NONE).ok()) else {
            return;
        };
        self.add((
            leader.high_watermark(),
            leader.is_settled(),
            leader.may_commit(),
            leader.is_paused(),
        ));
        for &id in process.metadata.partition().iter().flat_map(|partition| &partition.replicas) {
            self.add((
                leader.in_sync_replicas().contains(&id),
                leader.may_be_in_sync(id),
                leader.confirmed_by(id),
            ));
        }
    }

    fn add_volume(&mut self, broker: &Broker, volume: &Volume) {
        self.add((volume.directory_id, volume.is_offline, volume.lost_end, volume.log.synced));
        self.broker_epochs[broker.id.0 as usize].extend([volume.broker_epoch, volume.ended_epoch]);
        for Content { records, has_mark } in [&volume.log.cached, &volume.log.stored] {
            self.add((records.len(), has_mark));
            for record in records {
                self.add((record.value, record.is_damaged));
                self.leader_epochs.push(record.epoch.0.into());
            }
        }
    }
}
