//! Warns on the active controller about offline partitions: which brokers they wait for, and how to force an election.

use std::collections::{BTreeMap, BTreeSet};

use dohle_metadata::controller::awaited_replicas;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::id::BrokerId;

use crate::client::ControllerClient;
use crate::limits::LEADERLESS_CHECK_SESSIONS;

/// Partitions that wait for the same brokers.
#[derive(Debug, PartialEq, Eq)]
struct Waiting {
    partitions: usize,
    /// One of them.
    topic: String,
    index: i32,
}

/// Runs while this node is the active controller. Warns once for each set of brokers, after a grace period.
pub(super) async fn watch(controller: &ControllerClient) {
    let grace_period = controller.config.broker_session_timeout() * LEADERLESS_CHECK_SESSIONS;
    let (mut before, mut logged) = (BTreeSet::new(), BTreeSet::new());
    loop {
        tokio::time::sleep(grace_period).await;
        let image = controller.quorum.image();
        let now = leaderless(&image);
        for (awaited, waiting) in &now {
            if before.contains(awaited) && logged.insert(awaited.clone()) {
                tracing::warn!("{}", advice(awaited, waiting));
            }
        }
        logged.retain(|awaited| now.contains_key(awaited));
        before = now.into_keys().collect();
    }
}

/// Leaderless partitions that have a live replica, by the offline brokers that they wait for. Those that wait for none are in unclean
/// recovery, and a live broker cannot open its log.
fn leaderless(image: &ClusterImage) -> BTreeMap<Vec<BrokerId>, Waiting> {
    let mut found: BTreeMap<Vec<BrokerId>, Waiting> = BTreeMap::new();
    for topic in image.topics().iter() {
        for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.leader.is_none()) {
            let awaited = awaited(image, partition);
            let has_others = partition.replicas.iter().any(|id| image.brokers().is_active(*id));
            if (awaited.is_empty() && !partition.needs_log_comparison()) || !has_others {
                continue;
            }
            let waiting = found.entry(awaited).or_insert_with(|| Waiting {
                partitions: 0,
                topic: topic.name.to_string(),
                index: index.0,
            });
            waiting.partitions += 1;
        }
    }
    found
}

/// The offline brokers that may hold the only copy of some records.
fn awaited(image: &ClusterImage, partition: &PartitionImage) -> Vec<BrokerId> {
    let is_offline = |id: &BrokerId| image.broker(*id).is_some_and(|broker| !broker.is_active());
    let mut awaited: Vec<BrokerId> = if partition.needs_log_comparison() {
        awaited_replicas(image, partition).into_iter().filter(is_offline).collect()
    } else {
        partition.isr.iter().chain(&partition.elr).copied().filter(is_offline).collect()
    };
    awaited.sort_unstable();
    awaited
}

fn advice(awaited: &[BrokerId], waiting: &Waiting) -> String {
    let Waiting { partitions, topic, index } = waiting;
    let elect = format!("`dohle leader-election --election-type unclean --topic {topic} --partition {index}`");
    if awaited.is_empty() {
        return format!(
            "{partitions} partitions have no leader, including {topic}-{index}: they wait for a log that its broker cannot open or has \
             lost, and that may hold the only copy of some records. See `dohle status` and the brokers' logs. If a volume is not mounted, \
             mount it and restart its broker. If the log is permanently lost, `dohle accept-loss` goes on without it, and so does {elect} \
             for one partition. That can lose acknowledged records"
        );
    }
    let joined = |text: &dyn Fn(&BrokerId) -> String, between: &str| awaited.iter().map(text).collect::<Vec<_>>().join(between);
    let brokers = joined(&|id| id.to_string(), ", ");
    let unregister = joined(&|id| format!("`dohle cluster unregister --id {id}`"), " and ");
    format!(
        "{partitions} partitions have no leader, including {topic}-{index}: they wait for offline brokers that may hold the only copy of \
         some records: {brokers}. If those are permanently lost, {unregister} elects the remaining replica with the longest log. \
         {elect} elects a live replica, for one partition. Either can lose acknowledged records"
    )
}

#[cfg(test)]
mod tests {
    use dohle_metadata::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use uuid::Uuid;

    use super::*;

    fn image(active: &[i32], partitions: &[(i32, &[i32])]) -> ClusterImage {
        let mut records: Vec<MetadataRecord> = Vec::new();
        for id in 1..=3 {
            let registered = RegisterBrokerRecord {
                broker_id: id,
                broker_epoch: i64::from(id),
                fenced: !active.contains(&id),
                ..Default::default()
            };
            records.push(registered.into());
        }
        let topic = TopicRecord {
            name: "t".to_owned(),
            topic_id: Uuid::from_u128(7),
            ..Default::default()
        };
        records.push(topic.into());
        for (index, (leader, isr)) in (0..).zip(partitions) {
            let partition = PartitionRecord {
                topic_id: Uuid::from_u128(7),
                partition_index: index,
                replicas: vec![1, 2, 3],
                isr: isr.to_vec(),
                leader: *leader,
                ..Default::default()
            };
            records.push(partition.into());
        }
        ClusterImage::from_records(&records)
    }

    #[test]
    fn the_log_explains_how_to_go_on_without_an_awaited_broker() {
        let found = leaderless(&image(&[1, 2], &[(1, &[1, 2]), (-1, &[3]), (-1, &[3])]));
        let (awaited, waiting) = found.first_key_value().unwrap();
        assert_eq!((found.len(), &awaited[..]), (1, &[BrokerId(3)][..]));
        let logged = advice(awaited, waiting);
        for part in [
            "2 partitions have no leader, including t-1",
            "`dohle cluster unregister --id 3`",
            "unclean --topic t --partition 1`",
        ] {
            assert!(logged.contains(part), "{logged}");
        }
        assert!(
            leaderless(&image(&[1, 2, 3], &[(-1, &[3])])).is_empty(),
            "the controller is about to decide"
        );
        assert!(leaderless(&image(&[], &[(-1, &[3])])).is_empty(), "nobody else could lead");
    }
}
