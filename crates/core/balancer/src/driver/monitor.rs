//! Tracks the brokers from round to round: their latest reports, and for how long they or their disks have been down.

use std::collections::{BTreeMap, BTreeSet};

use dohle_metadata::controller::balancer::Avoidance;
use dohle_metadata::image::balancer::{Note, NoteKind, PartitionKey, Reason};
use dohle_metadata::image::brokers::Marks;
use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::report_load::{DirectoryLoad, ReplicaLoad, ReportLoadRequest};

use super::links::Links;
use super::memory::Memory;
use super::usage::Usage;
use super::{Situation, steps};
use crate::cluster::{BrokerState, Disk, percent};
use crate::limits::OUTAGE_DIVISOR;

#[derive(Default)]
pub(super) struct Monitor {
    /// The brokers that are registered or have replicas.
    pub(super) brokers: BTreeMap<BrokerId, Observed>,
    /// The description of a current failure of many brokers at once. During such an outage, no further broker is declared lost.
    pub(super) outage: Option<String>,
    pub(super) last_join_ms: i64,
    pub(super) links: Links,
    pub(super) usage: Usage,
}

#[derive(Default)]
pub(super) struct Observed {
    epoch: Option<i64>,
    pub(super) has_replicas: bool,
    /// Whether `directories` comes from a report of this round.
    is_current: bool,
    /// Whether the broker has replicas that could be rebuilt from other replicas.
    is_healable: bool,
    pub(super) state: BrokerState,
    pub(super) directories: Vec<DirectoryLoad>,
    /// Since when the broker has been fenced and sent no reports. A broker that is fenced for a full disk, or is loading its logs, still
    /// reports.
    down_since_ms: Option<i64>,
    /// How long the broker was down before it began to load its logs. If it crashes while loading, its downtime continues from this value.
    was_down_ms: i64,
    /// When each of the broker's offline replicas went offline.
    pub(super) offline: BTreeMap<PartitionKey, i64>,
    /// When the broker's replicas went offline according to the previous controller. The broker's next report moves this time into
    /// `offline`.
    recalled_offline_ms: Option<i64>,
    /// The offline replicas that the broker could rebuild on another disk.
    pub(super) rebuildable: BTreeSet<PartitionKey>,
}

impl Observed {
    fn take_in(&mut self, report: ReportLoadRequest, now_ms: i64, in_maintenance: bool) {
        let recalled_ms = self.recalled_offline_ms.take();
        let since_ms = |key| {
            self.offline
                .get(&key)
                .copied()
                .or(recalled_ms)
                .filter(|_| !in_maintenance)
                .unwrap_or(now_ms)
        };
        self.offline = report.offline.iter().map(key_of).map(|key| (key, since_ms(key))).collect();
        self.rebuildable = report.offline.iter().filter(|replica| replica.can_rebuild).map(key_of).collect();
        self.directories = report.directories;
    }

    fn down_ms(&self, now_ms: i64) -> i64 {
        self.down_since_ms.map_or(self.was_down_ms, |since_ms| now_ms - since_ms)
    }
}

pub(super) fn key_of(replica: &ReplicaLoad) -> PartitionKey {
    (TopicId(replica.topic_id), PartitionIndex(replica.partition))
}

pub(super) fn disk_of(directory: &DirectoryLoad) -> Disk {
    let mut disk = Disk::new(directory.path.clone(), directory.total_bytes, directory.free_bytes);
    disk.deleting_bytes = directory.deleting_bytes;
    disk.final_bytes -= directory.deleting_bytes;
    // A disk whose free space is unknown accepts no replicas either.
    disk.is_cordoned = directory.is_cordoned || directory.is_draining || directory.is_full || directory.total_bytes < 0;
    disk.is_full = directory.is_full;
    disk
}

pub(super) fn seconds_left(now: Situation<'_>, since_ms: i64) -> i64 {
    (now.config.node_timeout_ms - (now.now_ms - since_ms)) / 1000
}

impl Monitor {
    pub(super) fn recall(&mut self, now: Situation<'_>) {
        self.links.recall(now);
        for kind in [NoteKind::Down, NoteKind::Lost, NoteKind::Offline] {
            for (note, value) in now.image.balancer().notes_of(kind) {
                let observed = self.brokers.entry(note.broker).or_default();
                observed.epoch = now.image.brokers().last_epoch(note.broker);
                match kind {
                    NoteKind::Down => observed.was_down_ms = value.number,
                    NoteKind::Lost => observed.state = BrokerState::Lost,
                    _ => observed.recalled_offline_ms = Some(now.now_ms - value.number),
                }
            }
        }
    }

    pub(super) fn remember(&self, now: Situation<'_>, memory: &mut Memory) {
        let timeout_ms = now.config.node_timeout_ms;
        for (id, observed) in &self.brokers {
            memory.add_timer(NoteKind::Down.of_broker(*id), observed.down_ms(now.now_ms), timeout_ms);
            memory.add_flags((observed.state == BrokerState::Lost).then(|| NoteKind::Lost.of_broker(*id)));
            if let Some(since_ms) = observed.offline.values().copied().max().or(observed.recalled_offline_ms) {
                memory.add_timer(NoteKind::Offline.of_broker(*id), now.now_ms - since_ms, timeout_ms);
            }
        }
        for (note, value) in now.image.balancer().notes_of(NoteKind::Rebuild) {
            if self.is_rebuilding(now, note, &value.text) {
                memory.add(note.clone(), value.number, &value.text);
            }
        }
    }

    /// Whether a rebuild is still in progress. After a failed rebuild, healing plans the replica again.
    fn is_rebuilding(&self, now: Situation<'_>, note: &Note, directory: &str) -> bool {
        let assigned = steps::partition(now.image, note.partition);
        if !assigned.is_some_and(|it| it.replicas.contains(&note.broker) && !it.isr.contains(&note.broker)) {
            return false;
        }
        let observed = &self.brokers[&note.broker];
        let can_begin = observed.rebuildable.contains(&note.partition) && observed.directories.iter().any(|it| it.path == directory);
        can_begin || !self.is_lost(now, note.broker, note.partition)
    }

    pub(super) fn observe(&mut self, now: Situation<'_>, reports: Vec<(ReportLoadRequest, bool)>) {
        let (registered, mut holders) = (now.image.brokers(), BTreeMap::<BrokerId, bool>::new());
        for partition in now.image.topics().iter().flat_map(|topic| topic.partitions.values()) {
            partition
                .replicas
                .iter()
                .for_each(|id| *holders.entry(*id).or_default() |= partition.replicas.len() > 1);
        }
        self.usage.observe(now, &reports);
        self.links.observe(now, &reports, |id| holders.contains_key(&id));
        let mut reports = BTreeMap::from_iter(reports.into_iter().map(|report| (BrokerId(report.0.broker_id), report)));
        let mut before = std::mem::take(&mut self.brokers);
        for id in BTreeSet::from_iter(registered.iter().map(|broker| broker.id).chain(holders.keys().copied())) {
            let (epoch, in_maintenance) = (registered.last_epoch(id), registered.marks(id).in_maintenance);
            let mut observed = before.remove(&id).unwrap_or_default();
            if std::mem::replace(&mut observed.epoch, epoch) != epoch {
                observed.state = BrokerState::Away;
                observed.directories.clear();
            }
            let report = reports.remove(&id).filter(|(report, _)| Some(report.broker_epoch) == epoch);
            let is_down = report.is_none() && !registered.is_active(id) && !in_maintenance;
            observed.is_current = report.as_ref().is_some_and(|(report, is_current)| report.is_loaded && *is_current);
            let is_ready = observed.is_current && registered.is_active(id) && !in_maintenance && !self.links.is_unproven(id);
            if is_ready && observed.state != BrokerState::Ready {
                self.last_join_ms = now.now_ms;
            }
            observed.state = match observed.state {
                _ if is_ready => BrokerState::Ready,
                BrokerState::Lost if is_down => BrokerState::Lost,
                _ => BrokerState::Away,
            };
            (observed.has_replicas, observed.is_healable) = (holders.contains_key(&id), holders.get(&id) == Some(&true));
            let down_ms = observed.down_ms(now.now_ms);
            observed.was_down_ms = if report.as_ref().is_some_and(|(report, _)| !report.is_loaded) {
                down_ms
            } else {
                0
            };
            observed.down_since_ms = is_down.then_some(now.now_ms - down_ms);
            if let Some((report, _)) = report.filter(|(report, _)| report.is_loaded) {
                observed.take_in(report, now.now_ms, in_maintenance);
            }
            self.brokers.insert(id, observed);
        }
        self.declare_lost(now);
    }

    fn declare_lost(&mut self, now: Situation<'_>) {
        self.outage = self.find_outage(now);
        for observed in self.brokers.values_mut() {
            match &mut observed.down_since_ms {
                // Restart the timer during an outage. Brokers return one by one, and the last one must still get the whole node timeout.
                Some(since_ms) if self.outage.is_some() && observed.state != BrokerState::Lost => *since_ms = now.now_ms,
                Some(since_ms) if now.has_timed_out(*since_ms) => {
                    observed.state = BrokerState::Lost;
                    observed.directories.clear();
                    observed.offline.clear();
                }
                _ => {}
            }
        }
    }

    fn find_outage(&self, now: Situation<'_>) -> Option<String> {
        // Count the brokers that are down, and all brokers, by rack. A broker that is down counts only if it has replicated partitions and
        // is not lost, draining or in maintenance.
        let mut racks = BTreeMap::<Option<&str>, (usize, usize)>::new();
        for (id, observed) in &self.brokers {
            let is_down = observed.down_since_ms.is_some();
            let is_expected =
                observed.is_healable && observed.state != BrokerState::Lost && now.image.brokers().marks(*id) == Marks::default();
            if let Some(broker) = now.image.broker(*id).filter(|_| !is_down || is_expected) {
                let (down, all) = racks.entry(broker.rack.as_deref()).or_default();
                (*down, *all) = (*down + usize::from(is_down), *all + 1);
            }
        }
        let (down, all) = racks.values().fold((0, 0), |sum, rack| (sum.0 + rack.0, sum.1 + rack.1));
        match racks
            .iter()
            .find_map(|(name, (down, all))| name.filter(|_| *down > 1 && down == all))
        {
            Some(rack) => Some(format!("all brokers of rack {rack} are down")),
            None => (down > 1 && down * OUTAGE_DIVISOR > all).then(|| format!("{down} of {all} brokers are down")),
        }
    }

    pub(super) fn draining_directory(&self, broker: BrokerId, path: &str) -> Option<&DirectoryLoad> {
        let observed = self.brokers.get(&broker).filter(|observed| observed.is_current)?;
        observed
            .directories
            .iter()
            .find(|directory| directory.is_draining && directory.path == path)
    }

    /// Whether the broker's replica of the partition has been unavailable for the node timeout.
    pub(super) fn is_lost(&self, now: Situation<'_>, broker: BrokerId, partition: PartitionKey) -> bool {
        let observed = &self.brokers[&broker];
        let is_lagging = || steps::partition(now.image, partition).is_some_and(|assigned| !assigned.isr.contains(&broker));
        observed.state == BrokerState::Lost
            || self.links.is_abandoned(now, broker) && is_lagging()
            || observed
                .offline
                .get(&partition)
                .is_some_and(|since_ms| now.has_timed_out(*since_ms))
    }

    pub(super) fn absent(&self, now: Situation<'_>) -> Option<BrokerId> {
        let away = self
            .brokers
            .iter()
            .filter(|(_, observed)| observed.has_replicas && observed.state == BrokerState::Away);
        away.map(|(id, _)| *id)
            .find(|id| !now.image.brokers().marks(*id).is_draining && self.links.impairment(now, *id).is_none())
    }

    pub(super) fn is_draining(&self, now: Situation<'_>) -> bool {
        let mut directories = now.image.balancer().draining_directories.keys();
        directories.any(|(id, path)| self.draining_directory(*id, path).is_none_or(|directory| directory.needed_logs > 0))
            || self
                .brokers
                .iter()
                .any(|(id, observed)| observed.has_replicas && now.image.brokers().marks(*id).is_draining)
    }

    /// Whether there is nothing to drain or heal, so that the round need not build the model.
    pub(super) fn is_quiet(&self, now: Situation<'_>) -> bool {
        let is_healthy = |observed: &Observed| {
            let mut shares = observed
                .directories
                .iter()
                .map(|directory| percent(disk_of(directory).share_with(0)));
            observed.down_since_ms.is_none() && observed.offline.is_empty() && shares.all(|share| share <= now.config.disk_percent_max)
        };
        !self.is_draining(now) && (!now.wants(Reason::Lost) || self.brokers.values().filter(|it| it.has_replicas).all(is_healthy))
    }

    /// A message for each broker with unavailable replicas, with the time until they are replaced.
    pub(super) fn countdowns(&self, now: Situation<'_>) -> Vec<String> {
        let countdown = |(id, observed): (&BrokerId, &Observed)| {
            let (since_ms, what) = match observed.down_since_ms {
                Some(since_ms) => (since_ms, "is down. Its replicas"),
                None => (*observed.offline.values().max()?, "has offline replicas. They"),
            };
            let is_pending = observed.has_replicas && now.image.brokers().marks(*id) == Marks::default() && !now.has_timed_out(since_ms);
            is_pending.then(|| {
                format!(
                    "Broker {id} {what} are replaced in {} s, if another broker can take them.",
                    seconds_left(now, since_ms)
                )
            })
        };
        let heals = now.wants(Reason::Lost) && self.outage.is_none();
        self.brokers.iter().filter(|_| heals).filter_map(countdown).collect()
    }

    /// The brokers that new partitions should avoid: all their disks are cordoned or too full, or their links are broken and the balancer
    /// is on.
    pub(super) fn avoided(&self, now: Situation<'_>) -> BTreeMap<BrokerId, Avoidance> {
        let avoidance = |directory: &DirectoryLoad| match disk_of(directory) {
            _ if directory.is_cordoned => Some(Avoidance::Cordoned),
            disk if !disk.has_capacity(0) => Some(Avoidance::Full),
            disk => (percent(disk.share_with(0)) > now.config.disk_percent_max).then_some(Avoidance::Filling),
        };
        let cut_off = |id: BrokerId| match self.links.impairment(now, id).filter(|_| now.wants(Reason::Lost))?.kind {
            NoteKind::Unreachable => Some(Avoidance::Unreachable),
            _ => Some(Avoidance::CannotFetch),
        };
        let brokers = self.brokers.iter();
        brokers
            .filter_map(|(id, observed)| Some((*id, observed.directories.iter().map(avoidance).min().flatten().max(cut_off(*id))?)))
            .collect()
    }
}
