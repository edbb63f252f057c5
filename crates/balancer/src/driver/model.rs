//! Builds the planner's input from the metadata image and the brokers' reports.

use std::collections::BTreeMap;

use dohle_metadata::image::balancer::PartitionKey;
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::id::BrokerId;

use super::Situation;
use super::monitor::{Monitor, disk_of, key_of};
use crate::cluster::{Broker, Cluster, Disk, Partition, Replica, ReplicaState, StoredLog};

pub(super) struct Model {
    pub(super) cluster: Cluster,
    logs: BTreeMap<PartitionKey, Vec<StoredLog>>,
    /// The replicas that are being copied between the log directories of a broker.
    pub(super) local_moves: Vec<(PartitionKey, BrokerId)>,
}

impl Model {
    pub(super) fn new(now: Situation<'_>, monitor: &Monitor, held: &BTreeMap<PartitionKey, i64>) -> Model {
        let mut model = Model::of_brokers(now, monitor);
        for topic in now.image.topics().iter() {
            let min_isr = now.config.min_isr(now.image, &topic.name);
            for (index, assigned) in topic.partitions.iter() {
                let key = (topic.id, *index);
                let staying = assigned.replicas.iter().filter(|id| !assigned.removing_replicas.contains(id));
                let partition = Partition {
                    topic: topic.name.clone(),
                    index: index.0,
                    replicas: staying.map(|id| model.replica(now, monitor, key, assigned, *id)).collect(),
                    bytes: model.size(key, assigned),
                    kib_per_second: monitor.kib_per_second(key),
                    has_leader: now.image.brokers().is_active(assigned.leader)
                        && !monitor.brokers[&assigned.leader].offline.contains_key(&key),
                    is_pinned: assigned.is_reassigning() && !now.image.balancer().moves.contains_key(&key),
                    // A further replica would raise the ISR that writes need, until it is in sync.
                    is_held: held.contains_key(&key) || (2..min_isr).contains(&assigned.replicas.len()),
                };
                model.cluster.add(partition, model.logs.get(&key).map_or(&[], Vec::as_slice));
            }
        }
        model
    }

    fn of_brokers(now: Situation<'_>, monitor: &Monitor) -> Model {
        let (mut brokers, mut logs, mut local_moves) = (Vec::new(), BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for (broker, (id, observed)) in monitor.brokers.iter().enumerate() {
            for (disk, directory) in observed.directories.iter().enumerate() {
                for replica in &directory.replicas {
                    let (bytes, is_future) = (replica.bytes, replica.is_future);
                    logs.entry(key_of(replica)).or_default().push(StoredLog {
                        broker,
                        disk,
                        bytes,
                        is_future,
                    });
                    local_moves.extend(is_future.then(|| (key_of(replica), *id)));
                }
            }
            brokers.push(Broker {
                id: id.0,
                rack: now.image.broker(*id).and_then(|broker| broker.rack.clone()),
                state: observed.state,
                is_draining: now.image.brokers().marks(*id).is_draining,
                disks: observed.directories.iter().map(disk_of).collect(),
            });
        }
        let mut cluster = Cluster::new(brokers);
        cluster.disk_limit = now.config.disk_percent_max as f64 / 100.0;
        Model {
            cluster,
            logs,
            local_moves,
        }
    }

    fn replica(&self, now: Situation<'_>, monitor: &Monitor, key: PartitionKey, assigned: &PartitionImage, id: BrokerId) -> Replica {
        let broker = self.cluster.index_of(id.0).expect("the monitor has observed this image");
        let (state, disk) = if assigned.adding_replicas.contains(&id) {
            let path = now.image.balancer().moves.get(&key).and_then(|running| running.directory.as_ref());
            (
                ReplicaState::Arriving,
                self.cluster.brokers[broker].disks.iter().position(|disk| Some(&disk.path) == path),
            )
        } else if monitor.is_lost(now, id, key) {
            (ReplicaState::Lost, None)
        } else if monitor.brokers[&id].offline.contains_key(&key) {
            (ReplicaState::Offline, None)
        } else if assigned.isr.contains(&id) {
            (ReplicaState::InSync, None)
        } else {
            (ReplicaState::Behind, None)
        };
        Replica { broker, disk, state }
    }

    fn logs(&self, key: PartitionKey) -> impl Iterator<Item = (BrokerId, &StoredLog)> {
        self.logs
            .get(&key)
            .into_iter()
            .flatten()
            .map(|log| (BrokerId(self.cluster.brokers[log.broker].id), log))
    }

    /// The largest reported size of an in-sync replica.
    pub(super) fn size(&self, key: PartitionKey, assigned: &PartitionImage) -> Option<i64> {
        self.logs(key)
            .filter(|(id, _)| assigned.isr.contains(id))
            .map(|(_, log)| log.bytes)
            .max()
    }

    /// The size and disk of the log that a broker is receiving.
    pub(super) fn copy_on(&self, key: PartitionKey, broker: BrokerId) -> Option<(i64, &Disk)> {
        let (_, log) = self
            .logs(key)
            .filter(|(id, _)| *id == broker)
            .max_by_key(|(_, log)| log.is_future)?;
        Some((log.bytes, &self.cluster.brokers[log.broker].disks[log.disk]))
    }
}
