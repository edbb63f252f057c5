//! Describes a metadata delta as changes for the timeline. No I/O, no clock.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::delta::{Delta, PartitionDelta};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::cluster_observations::AFFECTED;
use dohle_protocol::id::BrokerId;

use super::settings::Difference;
use super::{Affected, Change};

const NO_BROKER: BrokerId = BrokerId(-1);

/// The changes of brokers that have started, begun to shut down, or been fenced or unfenced. `reasons` has the known causes of fencing.
pub fn of_brokers(before: &ClusterImage, now: &ClusterImage, delta: &Delta, reasons: &[(BrokerId, &str)]) -> Vec<Change> {
    let mut changes = Vec::new();
    for &id in &delta.brokers {
        let (old, new) = (before.broker(id), now.broker(id));
        let change = |kind, what: &str| Change::of_node(kind, id, format!("Broker {id} {what}"));
        let is_new_process = new.is_some_and(|new| old.is_none_or(|old| old.incarnation_id != new.incarnation_id));
        let was_unfenced = old.is_some_and(|old| !old.fenced);
        let is_unfenced = new.is_some_and(|new| !new.fenced);
        if before.brokers().is_active(id) && new.is_some_and(|new| new.in_controlled_shutdown) {
            changes.push(change("broker_stopping", "began a controlled shutdown"));
        }
        let stays_unfenced = was_unfenced && is_unfenced && !is_new_process;
        if was_unfenced && !stays_unfenced {
            changes.push(match reasons.iter().find(|(fenced, _)| *fenced == id) {
                Some((_, reason)) => Change {
                    has_reason: true,
                    ..change("broker_fenced", &format!("was fenced: {reason}"))
                },
                None => change("broker_fenced", "was fenced. The log of the active controller has the reason"),
            });
        }
        if is_new_process {
            changes.push(change("broker_started", "started and registered"));
        }
        if is_unfenced && !stays_unfenced {
            changes.push(change("broker_unfenced", "was unfenced, and is in service"));
        }
        if new.is_none() {
            changes.push(change("broker_unregistered", "was unregistered"));
        }
    }
    changes
}

/// Why a broker has lost a role in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Reassigned,
    Stopping,
    Fenced,
    /// The broker is still in service.
    Other,
}

/// The kind of a change to a partition or topic. The timeline lists simultaneous changes in the order of these variants.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ChangeKind {
    /// The number of partitions.
    Deleted(usize),
    /// The numbers of partitions and of replicas.
    Created(usize, usize),
    Configured(Difference),
    /// The numbers of partitions before and after.
    Added(usize, usize),
    MoveStarted,
    LeftIsr(BrokerId, Cause),
    LostLeadership(BrokerId, Cause),
    Offline(BrokerId),
    BelowMinIsr,
    JoinedIsr(BrokerId),
    Preferred(BrokerId),
    Online(BrokerId),
    AtMinIsr,
    MayHaveLostRecords,
    MoveEnded,
}

/// The changes of topics and partitions. `min_isr` returns a topic's `min.insync.replicas`.
pub fn of_topics(
    before: &ClusterImage,
    now: &ClusterImage,
    delta: &Delta,
    min_isr: &dyn Fn(&str) -> usize,
    may_have_lost: &dyn Fn(&PartitionDelta) -> bool,
) -> Vec<Change> {
    let mut all: BTreeMap<ChangeKind, Vec<Affected>> = BTreeMap::new();
    let mut add = |what: ChangeKind, topic: &Arc<str>, first_partition: i32| {
        let topics = all.entry(what).or_default();
        match topics.last_mut().filter(|last| last.topic == *topic) {
            Some(last) => last.count += 1,
            None => topics.push(Affected {
                topic: Arc::clone(topic),
                first_partition,
                count: 1,
            }),
        }
    };
    delta
        .topics_deleted
        .iter()
        .for_each(|topic| add(ChangeKind::Deleted(topic.partitions.len()), &topic.name, -1));
    delta.topics_created.iter().for_each(|topic| {
        add(
            ChangeKind::Created(topic.partitions.len(), topic.replication_factor()),
            &topic.name,
            -1,
        )
    });
    for name in delta.topic_configs.iter().filter(|name| before.topic(name).is_some()) {
        let (old, new) = (before.topic_config(name), now.topic_config(name));
        if let Some(difference) = Difference::of_configs(ConfigResource::TOPIC, old, new) {
            add(ChangeKind::Configured(difference), name, -1);
        }
    }
    for partitions in delta.partitions.chunk_by(|one, other| one.topic_id == other.topic_id) {
        let id = partitions[0].topic_id;
        let Some(old) = before.topic_by_id(id) else { continue };
        if let Some(new) = now.topic_by_id(id).filter(|new| new.partitions.len() > old.partitions.len()) {
            add(ChangeKind::Added(old.partitions.len(), new.partitions.len()), &new.name, -1);
        }
        let min_isr = min_isr(&partitions[0].topic);
        for partition in partitions {
            let changes = of_partition(partition, min_isr, &|id| state_of(before, now, id));
            for what in changes
                .into_iter()
                .chain(may_have_lost(partition).then_some(ChangeKind::MayHaveLostRecords))
            {
                add(what, &partition.topic, partition.index.0);
            }
        }
    }
    all.into_iter().map(|(what, topics)| what.describe(topics)).collect()
}

fn state_of(before: &ClusterImage, now: &ClusterImage, id: BrokerId) -> Cause {
    let is_stopping = |image: &ClusterImage| image.broker(id).is_some_and(|broker| broker.in_controlled_shutdown);
    if now.brokers().is_active(id) {
        Cause::Other
    } else if is_stopping(now) || is_stopping(before) {
        Cause::Stopping
    } else {
        Cause::Fenced
    }
}

fn of_partition(partition: &PartitionDelta, min_isr: usize, state_of: &dyn Fn(BrokerId) -> Cause) -> Vec<ChangeKind> {
    let (Some(old), new) = (&partition.before, &partition.now) else {
        return Vec::new();
    };
    let cause = |id: BrokerId| {
        if new.replicas.contains(&id) {
            state_of(id)
        } else {
            Cause::Reassigned
        }
    };
    let mut all = Vec::new();
    all.extend(
        old.isr
            .iter()
            .filter(|id| !new.isr.contains(id))
            .map(|id| ChangeKind::LeftIsr(*id, cause(*id))),
    );
    all.extend(
        new.isr
            .iter()
            .filter(|id| !old.isr.contains(id))
            .map(|id| ChangeKind::JoinedIsr(*id)),
    );
    if old.leader != new.leader {
        all.push(if new.leader.is_none() {
            ChangeKind::Offline(old.leader)
        } else if old.leader.is_none() {
            ChangeKind::Online(new.leader)
        } else if cause(old.leader) == Cause::Other && new.replicas.first() == Some(&new.leader) {
            ChangeKind::Preferred(new.leader)
        } else {
            ChangeKind::LostLeadership(old.leader, cause(old.leader))
        });
    }
    let is_below = |it: &PartitionImage| !it.leader.is_none() && it.isr.len() < min_isr.min(it.replicas.len());
    match (is_below(old), is_below(new)) {
        (false, true) => all.push(ChangeKind::BelowMinIsr),
        (true, false) if !new.leader.is_none() => all.push(ChangeKind::AtMinIsr),
        _ => {}
    }
    match (old.is_reassigning(), new.is_reassigning()) {
        (false, true) => all.push(ChangeKind::MoveStarted),
        (true, false) => all.push(ChangeKind::MoveEnded),
        _ => {}
    }
    all
}

impl ChangeKind {
    fn describe(self, topics: Vec<Affected>) -> Change {
        let (kind, broker, message) = self.text();
        // A node of an older release reports these without their values.
        let has_reason = self < ChangeKind::MoveStarted;
        let values = match self {
            ChangeKind::Configured(difference) => difference.values,
            _ => String::new(),
        };
        Change {
            topics,
            values,
            has_reason,
            ..Change::of_node(kind, broker, message)
        }
    }

    /// The kind of the event, the broker that it is about, and its message.
    fn text(&self) -> (&'static str, BrokerId, String) {
        let counted = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let because = |cause, otherwise: &'static str| match cause {
            Cause::Reassigned => ", because of a reassignment",
            Cause::Stopping => ", because it shuts down",
            Cause::Fenced => ", because it is fenced",
            Cause::Other => otherwise,
        };
        match *self {
            ChangeKind::Deleted(count) => (
                "topic_deleted",
                NO_BROKER,
                format!("Deleted {AFFECTED} with {}", counted(count, "partition")),
            ),
            ChangeKind::Created(count, replicas) => {
                let size = format!("{} and {}", counted(count, "partition"), counted(replicas, "replica"));
                ("topic_created", NO_BROKER, format!("Created {AFFECTED} with {size}"))
            }
            ChangeKind::Configured(ref it) => ("topic_configured", NO_BROKER, format!("Changed {} of {AFFECTED}", it.keys)),
            ChangeKind::Added(old, new) => (
                "partitions_added",
                NO_BROKER,
                format!("Added partitions to {AFFECTED}: from {old} to {new}"),
            ),
            ChangeKind::MoveStarted => ("reassignment_started", NO_BROKER, format!("The reassignment of {AFFECTED} started")),
            ChangeKind::MoveEnded => ("reassignment_ended", NO_BROKER, format!("The reassignment of {AFFECTED} ended")),
            ChangeKind::LeftIsr(id, cause) => {
                let why = because(cause, ", although it is in service");
                ("isr_shrunk", id, format!("Broker {id} left the ISR of {AFFECTED}{why}"))
            }
            ChangeKind::JoinedIsr(id) => ("isr_expanded", id, format!("Broker {id} joined the ISR of {AFFECTED}")),
            ChangeKind::LostLeadership(id, cause) => {
                let why = because(cause, "");
                ("leader_changed", id, format!("Broker {id} lost the leadership of {AFFECTED}{why}"))
            }
            ChangeKind::Preferred(id) => (
                "leader_changed",
                id,
                format!("Broker {id} took over {AFFECTED} as the preferred leader"),
            ),
            ChangeKind::Offline(id) => (
                "partition_offline",
                id,
                format!("No replica can replace broker {id} as the leader of {AFFECTED}"),
            ),
            ChangeKind::Online(id) => (
                "partition_online",
                id,
                format!("Broker {id} took over {AFFECTED}, which had no leader"),
            ),
            ChangeKind::BelowMinIsr => (
                "below_min_isr",
                NO_BROKER,
                format!("The ISR of {AFFECTED} fell below min.insync.replicas, so writes with acks=all fail"),
            ),
            ChangeKind::AtMinIsr => (
                "at_min_isr",
                NO_BROKER,
                format!("The ISR of {AFFECTED} reached min.insync.replicas again"),
            ),
            ChangeKind::MayHaveLostRecords => (
                "records_may_be_lost",
                NO_BROKER,
                format!("Acknowledged records may be missing in {AFFECTED}: no remaining replica is known to have them all"),
            ),
        }
    }
}
