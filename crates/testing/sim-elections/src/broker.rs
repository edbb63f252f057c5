//! A broker: connects the real [`Replica`] and [`Integrity`] to a volume, as `replication-runtime` does.

use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::controller::replica_reports::reliance;
use dohle_metadata::image::brokers::BrokerImage;
use dohle_metadata::superseded_logs::SupersededLogs;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};
use dohle_protocol::messages::broker_heartbeat::{BrokerHeartbeatRequest, ReplicaReport, StaticConfigs, SyncedReplica};
use dohle_protocol::private_tags::STATIC_CONFIGS;
use dohle_replication::{
    Acks, Effect, Integrity, IsrProposal, LogExtent, LostEnd, ParkedFetch, PartitionConfig, ReassignmentSync, Replica, ReplicaLog,
};
use uuid::Uuid;

use crate::clients::{Clients, Value};
use crate::controller::{MIN_INSYNC_REPLICAS, Metadata, TOPIC, file};
use crate::disk::{Log, Volume, offset};
use crate::scenario::Policy;

/// No fetch is parked here.
#[derive(Debug, Clone)]
pub(crate) enum NoFetch {}

impl ParkedFetch for NoFetch {
    fn on_readable(&self, _: u64) -> bool {
        match *self {}
    }
}

/// The offset and value of a write whose producer waits.
type Write = (usize, Value);
pub(crate) type Effects = Vec<Effect<Write, NoFetch>>;

#[derive(Debug, Clone)]
pub(crate) struct Broker {
    pub(crate) id: BrokerId,
    /// The directory with the replica's log.
    pub(crate) volume: Volume,
    /// The other log directory, if there are two.
    pub(crate) neighbor: Option<Volume>,
    /// An unmounted volume, or a copy.
    pub(crate) spare: Option<Volume>,
    pub(crate) policy: Policy,
    /// The `min.insync.replicas` in its file.
    pub(crate) minimum: usize,
    pub(crate) process: Option<Process>,
}

#[derive(Debug, Clone)]
pub(crate) struct Process {
    pub(crate) epoch: i64,
    pub(crate) metadata: Metadata,
    pub(crate) replica: Option<Replica<Write, NoFetch>>,
    pub(crate) integrity: Integrity,
    pub(crate) superseded: SupersededLogs,
    /// The AlterPartition request that is to be sent next.
    pub(crate) proposal: Option<IsrProposal>,
    pub(crate) wants_sync: bool,
    pub(crate) is_cut_off: bool,
    pub(crate) is_stopping: bool,
    /// The metadata offset and the reports of the last heartbeat. Repeating it would change nothing.
    pub(crate) last_heartbeat: Option<(i64, Vec<ReplicaReport>, Vec<SyncedReplica>)>,
    /// The writes of `acks=all` that were acknowledged since clients were last told.
    acknowledged: Vec<Write>,
}

impl Broker {
    pub(crate) fn replica(&self) -> Option<&Replica<Write, NoFetch>> {
        self.process.as_ref()?.replica.as_ref()
    }

    /// Runs `event` on the replica, if it is open, and takes note of its effects.
    pub(crate) fn drive<T>(&mut self, event: impl FnOnce(&mut Replica<Write, NoFetch>, &mut Log, &mut Effects) -> T) -> Option<T> {
        let process = self.process.as_mut()?;
        let mut effects = Vec::new();
        let result = event(process.replica.as_mut()?, &mut self.volume.log, &mut effects);
        for effect in effects {
            match effect {
                Effect::Sync => process.wants_sync = true,
                Effect::ProposeIsr(proposal) => process.proposal = Some(proposal),
                Effect::CompleteProduce { parked, outcome } => process.acknowledged.extend(outcome.ok().map(|()| parked)),
                Effect::Fetch => {}
                Effect::WakeFetch { parked } => match parked {},
            }
        }
        Some(result)
    }

    /// Starts a process that has registered with `epoch`, and opens the log.
    pub(crate) fn start(&mut self, epoch: i64, metadata: &Metadata, now_ms: i64) {
        self.choose_log(metadata);
        self.set_ended_epoch(-1);
        let mut integrity = Integrity::default();
        if let Some(former_end) = self.volume.lost_end {
            integrity.on_lost_end(LostEnd {
                is_missing: self.volume.log.records().is_empty(),
                former_end: offset(former_end),
                reason: None,
            });
        }
        self.process = Some(Process {
            epoch,
            metadata: Metadata::default(),
            replica: None,
            integrity,
            superseded: SupersededLogs::default(),
            proposal: None,
            // Recovery syncs the log in the background.
            wants_sync: !self.volume.log.is_synced(),
            is_cut_off: false,
            is_stopping: false,
            last_heartbeat: None,
            acknowledged: Vec::new(),
        });
        self.find_damage();
        self.learn(metadata, now_ms);
    }

    pub(crate) fn stop_cleanly(&mut self) {
        self.volume.log.sync();
        let epoch = self.process.take().map_or(-1, |process| process.epoch);
        self.set_ended_epoch(epoch);
    }

    pub(crate) fn learn(&mut self, metadata: &Metadata, now_ms: i64) {
        let (me, rules) = (self.id, self.rules(metadata));
        self.store_epoch(metadata);
        self.begin_rebuild(metadata);
        let Some(process) = &mut self.process else { return };
        process.metadata = metadata.clone();
        if self.volume.is_offline {
            return;
        }
        let Some(partition) = metadata.partition().filter(|partition| partition.replicas.contains(&me)) else {
            (process.replica, process.integrity) = (None, Integrity::default());
            (self.volume.log, self.volume.lost_end) = (Log::default(), None);
            return;
        };
        process
            .replica
            .get_or_insert_with(|| Replica::new(&self.volume.log, me, rules, Offset::ZERO));
        let assignment = partition.assignment(&metadata.image, metadata.key(), me);
        self.drive(|replica, log, effects| {
            effects.extend(replica.set_rules(log, rules));
            let assigned = replica.assign(log, &assignment, now_ms);
            effects.extend(assigned.expect("every truncation is finished at once").effects);
        });
        self.review_damage();
    }

    pub(crate) fn rules(&self, metadata: &Metadata) -> PartitionConfig {
        let file = file(self.minimum);
        let of_topic = metadata.image.topic_config(TOPIC).get(MIN_INSYNC_REPLICAS).map(String::as_str);
        let minimum = of_topic.or(BrokerView::of(&metadata.image, self.id, &file).get(MIN_INSYNC_REPLICAS));
        PartitionConfig {
            durability: self.policy.durability(),
            acks_one_skips_sync: false,
            min_insync_replicas: minimum.and_then(|text| text.parse().ok()).expect("the file has a number"),
            ..PartitionConfig::default()
        }
    }

    pub(crate) fn extent(&self) -> LogExtent {
        LogExtent {
            leader_epoch: self.replica().map_or(LeaderEpoch::NONE, |replica| replica.role().leader_epoch()),
            start: Offset::ZERO,
            end: self.volume.log.log_end().written,
            damage_end: self.volume.log.damage_end(),
        }
    }

    pub(crate) fn find_damage(&mut self) {
        let log = self.extent();
        if let Some(process) = self.process.as_mut().filter(|_| log.damage_end.is_some()) {
            process.integrity.on_damage(log);
        }
    }

    /// Advances the damage state by the metadata. A leader whose loss is final skips the lost offsets.
    pub(crate) fn review_damage(&mut self) {
        let log = self.extent();
        let Some(process) = self.process.as_mut().filter(|it| !it.integrity.is_whole()) else {
            return;
        };
        let Some(partition) = process.metadata.partition() else { return };
        let reliance = reliance(&process.metadata.image, partition, self.id, process.integrity.is_missing(log));
        if process.integrity.on_metadata(reliance, log).removes_marker {
            self.volume.lost_end = None;
        }
        if process.integrity.awaits_gap() && partition.leader == self.id {
            let former_end = process.integrity.first_unused_offset();
            process.integrity.on_gap_written();
            self.volume.lost_end = None;
            for _ in log.end.0..former_end.0 {
                self.drive(|replica, log, effects| replica.append_as_leader(log, None, effects).map(drop));
            }
            self.sync();
        }
    }

    pub(crate) fn sync(&mut self) {
        self.volume.log.sync();
        if let Some(process) = &mut self.process {
            process.wants_sync = false;
        }
        self.drive(|replica, log, effects| effects.extend(replica.on_synced(log)));
    }

    /// Appends a record. Its producer asks for `acks`, and if that is refused for `acks=1`, whose answer it then ignores.
    pub(crate) fn write(&mut self, value: Value, acks: Acks) -> bool {
        let written = self.drive(|replica, log, effects| {
            let is_paused = replica.check_append(log, LeaderEpoch::NONE, Acks::Leader)?.is_paused();
            if is_paused {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            let (parked, is_awaited) = (
                (log.records().len(), value),
                replica.check_append(log, LeaderEpoch::NONE, acks).is_ok(),
            );
            let end = replica
                .append_as_leader(log, Some(value), effects)
                .expect("a model log takes every record")
                .end;
            if is_awaited && !replica.park_until_acknowledged(acks, end, || parked) {
                effects.push(Effect::CompleteProduce { parked, outcome: Ok(()) });
            }
            Ok(())
        });
        written == Some(Ok(()))
    }

    /// What a consumer reads from this broker, by offset.
    pub(crate) fn read(&self) -> impl Iterator<Item = Option<Value>> {
        let end = self
            .replica()
            .and_then(|replica| replica.role().readable_end(LeaderEpoch::NONE).ok());
        let records = self.volume.log.records().iter().take(end.map_or(0, |end| end.0 as usize));
        records.map(|record| record.value.filter(|_| !record.is_damaged))
    }

    pub(crate) fn serve(&mut self, clients: &mut Clients) {
        let acknowledged = self.process.as_mut().map(|process| std::mem::take(&mut process.acknowledged));
        let read = self.read().enumerate().filter_map(|(offset, value)| Some((offset, value?)));
        for (offset, value) in acknowledged.into_iter().flatten().chain(read) {
            clients.record(offset, value);
        }
    }

    /// The next heartbeat, unless it would tell the controller nothing new.
    pub(crate) fn heartbeat(&mut self, latest: &Metadata) -> Option<BrokerHeartbeatRequest> {
        let (reports, synced) = (Vec::from_iter(self.report()), Vec::from_iter(self.confirm_sync()));
        let process = self.process.as_mut()?;
        let superseded = process.superseded.compare(&process.metadata.image, self.id);
        let is_awaited = |it: &BrokerImage| {
            if it.id == self.id {
                it.fenced
            } else {
                it.in_controlled_shutdown && !it.fenced
            }
        };
        // No promise may depend on these syncs, so they are confirmed without being made.
        let fenced = process.metadata.image.brokers().iter().filter(|it| it.awaits_syncs());
        let synced_for = Vec::from_iter(fenced.map(|it| it.id));
        let has_news = !reports.is_empty() || !synced.is_empty() || latest.image.brokers().iter().any(|it| is_awaited(it));
        let has_news = has_news || (!synced_for.is_empty() && latest.image.features().leaders_release_elr());
        let content = Some((
            if has_news { latest.offset + process.metadata.offset } else { 0 },
            reports.clone(),
            synced.clone(),
        ));
        if std::mem::replace(&mut process.last_heartbeat, content.clone()) == content && !process.is_stopping && superseded.is_empty() {
            return None;
        }
        let request = BrokerHeartbeatRequest {
            broker_id: self.id.0,
            broker_epoch: process.epoch,
            current_metadata_offset: process.metadata.offset,
            want_shut_down: process.is_stopping,
            // Only fencing lets another replica replace the last one in sync.
            want_fence: self.volume.is_offline && process.metadata.partition().is_some_and(|it| it.isr == [self.id]),
            ..Default::default()
        };
        let request = request.with_synced_for(&synced_for);
        let request = request.with_replica_reports(reports).and_then(|it| it.with_synced_replicas(synced));
        let request = request.and_then(|it| it.with_superseded_logs(superseded));
        let mut request = request.expect("the reports can be encoded");
        StaticConfigs::attach_as(
            STATIC_CONFIGS,
            &mut request.unknown_tagged_fields,
            &[MIN_INSYNC_REPLICAS],
            &file(self.minimum),
        );
        Some(request)
    }

    fn report(&self) -> Option<ReplicaReport> {
        if self.volume.is_offline {
            return self.report_failed_directory();
        }
        let (process, log) = (self.process.as_ref()?, &self.volume.log);
        let is_due = !process.integrity.is_whole() || process.metadata.partition()?.awaits_report_of(self.id);
        is_due.then(|| ReplicaReport {
            topic_id: process.metadata.key().0.0,
            last_epoch: log.last_record_epoch().0,
            is_durable: log.has_durable_mark() && process.integrity.is_whole(),
            directory_id: Uuid::from_u128(self.volume.directory_id),
            directory_epoch: self.volume.broker_epoch,
            earlier_epochs: log.earlier_epochs(),
            ..process.integrity.report(self.extent())
        })
    }

    fn confirm_sync(&mut self) -> Option<SyncedReplica> {
        let process = self.process.as_mut()?;
        match process.replica.as_ref()?.reassignment_sync(&self.volume.log) {
            ReassignmentSync::NotAwaited => None,
            ReassignmentSync::Due => {
                process.wants_sync = true;
                None
            }
            ReassignmentSync::Done { partition_epoch } => Some(SyncedReplica {
                topic_id: process.metadata.key().0.0,
                partition_epoch,
                ..Default::default()
            }),
        }
    }
}
