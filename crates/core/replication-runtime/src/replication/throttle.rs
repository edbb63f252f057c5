//! Replication throttles (KIP-73): they slow down the replicas that an operator has listed, on followers and on leaders. A replica in the ISR is
//! never held back, or it would drop out. Neither is one that is out of the ISR only because its broker is demoted.

use std::sync::Arc;
use std::time::Duration;

use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::cluster_observations::{ThrottledReplicas, ThrottledTopic};
use dohle_protocol::id::{BrokerId, PartitionIndex};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{REPLICATION_THROTTLE_BURST, REPLICATION_THROTTLE_RECHECK, REPLICATION_THROTTLE_WINDOW};
use crate::local_replica::LocalReplica;
use crate::replica_node::ReplicaNode;

const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";
const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";

/// A token bucket for one direction of a broker. The debt is kept in bytes, so that a new rate applies to it at once.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// The bytes beyond the rate, negative for unused allowance, and the time of the last update.
    debt: Mutex<Option<(f64, Instant)>>,
}

impl Throttle {
    pub(crate) fn record(&self, bytes: usize, bytes_per_second: u64, now: Instant) {
        self.update(bytes_per_second, now, |debt, _| debt + bytes as f64);
    }

    /// Counts bytes that cannot be throttled. Their debt is capped, or a long burst would stall the throttled replicas long after its end.
    fn record_unthrottled(&self, bytes: usize, bytes_per_second: u64, now: Instant) {
        self.update(bytes_per_second, now, |debt, rate| {
            (debt + bytes as f64)
                .min(rate * REPLICATION_THROTTLE_WINDOW.as_secs_f64())
                .max(debt)
        });
    }

    /// When to check again if the rate is exceeded. That is soon even under a large debt, because the operator may lift the throttle.
    pub(crate) fn exceeded_until(&self, bytes_per_second: u64, now: Instant) -> Option<Instant> {
        let seconds = self.update(bytes_per_second, now, |debt, _| debt);
        (seconds > 0.0).then(|| now + Duration::from_secs_f64(seconds.min(REPLICATION_THROTTLE_RECHECK.as_secs_f64())))
    }

    /// Pays off the debt up to `now` and applies `change(debt, rate)`. Returns the new debt in seconds.
    fn update(&self, bytes_per_second: u64, now: Instant, change: impl FnOnce(f64, f64) -> f64) -> f64 {
        let rate = bytes_per_second.max(1) as f64;
        let mut state = self.debt.lock();
        let (debt, since) = state.unwrap_or((0.0, now));
        let paid = rate * now.saturating_duration_since(since).as_secs_f64();
        let debt = change((debt - paid).max(-rate * REPLICATION_THROTTLE_BURST.as_secs_f64()), rate);
        *state = Some((debt, now.max(since)));
        debt / rate
    }
}

/// The leader's throttle as it applies to one Fetch request of a follower.
pub(crate) struct LeaderThrottle {
    pub(crate) throttle: Arc<Throttle>,
    pub(crate) bytes_per_second: u64,
    pub image: Arc<ClusterImage>,
    pub leader: BrokerId,
    pub(crate) follower: BrokerId,
}

impl LeaderThrottle {
    /// When to check again if the follower must get no records of this partition now.
    pub(crate) fn withholds_until(&self, replica: &LocalReplica) -> Option<Instant> {
        let until = self.throttle.exceeded_until(self.bytes_per_second, Instant::now())?;
        (is_out_of_sync(&self.image, replica, self.follower) && is_listed(&self.image, LEADER_REPLICAS, replica, self.leader))
            .then_some(until)
    }

    /// Counts the bytes that the follower gets of a listed partition. As in Kafka, they count even if the follower is in sync.
    pub(crate) fn record(&self, replica: &LocalReplica, bytes: usize) {
        if bytes == 0 || !is_listed(&self.image, LEADER_REPLICAS, replica, self.leader) {
            return;
        }
        match is_out_of_sync(&self.image, replica, self.follower) {
            true => self.throttle.record(bytes, self.bytes_per_second, Instant::now()),
            false => self.throttle.record_unthrottled(bytes, self.bytes_per_second, Instant::now()),
        }
    }
}

pub(crate) fn applies_to_follower(image: &ClusterImage, replica: &LocalReplica, me: BrokerId) -> bool {
    is_out_of_sync(image, replica, me) && is_listed(image, FOLLOWER_REPLICAS, replica, me)
}

impl ReplicaNode {
    /// For each throttle of this broker, the partitions in which it holds back a replica whose broker is in service.
    pub fn throttled_replicas(&self) -> Vec<ThrottledReplicas> {
        let (image, settings) = (self.quorum.image(), self.settings.load());
        let me = self.services.me;
        let is_behind = |partition: &PartitionImage, id: BrokerId| {
            partition.replicas.contains(&id) && !partition.isr.contains(&id) && image.brokers().is_active(id)
        };
        let as_leader = |it: &PartitionImage| it.leader == me && it.replicas.iter().any(|id| is_behind(it, *id));
        let as_follower = |it: &PartitionImage| is_behind(it, me);
        let report = |setting: &str, rate: Option<u64>, key: &str, is_held_back: &dyn Fn(&PartitionImage) -> bool| {
            let bytes_per_second = i64::try_from(rate?).ok()?;
            let topics = image.topics().iter().filter_map(|topic| {
                let listed = image.configs().topic(&topic.name).get(key)?;
                let is_throttled = |(index, it): &(&PartitionIndex, &PartitionImage)| is_held_back(it) && lists(listed, index.0, me.0);
                let partitions = Vec::from_iter(topic.partitions.iter().filter(is_throttled).map(|(index, _)| index.0));
                (!partitions.is_empty()).then(|| ThrottledTopic {
                    topic: topic.name.to_string(),
                    partitions,
                    ..ThrottledTopic::default()
                })
            });
            Some(ThrottledReplicas {
                setting: format!("{setting}.replication.throttled.rate"),
                bytes_per_second,
                topics: topics.collect(),
                ..ThrottledReplicas::default()
            })
        };
        let leader = report("leader", settings.leader_bytes_per_second_max, LEADER_REPLICAS, &as_leader);
        let follower = report("follower", settings.follower_bytes_per_second_max, FOLLOWER_REPLICAS, &as_follower);
        follower.into_iter().chain(leader).collect()
    }
}

fn is_out_of_sync(image: &ClusterImage, replica: &LocalReplica, broker: BrokerId) -> bool {
    let partition = image
        .topic(&replica.topic)
        .and_then(|topic| topic.partitions.get(&replica.partition));
    let is_spared = |partition: &PartitionImage| !partition.adding_replicas.contains(&broker) && replica.is_excluded_as_slow(broker);
    partition.is_some_and(|partition| !partition.isr.contains(&broker) && !is_spared(partition))
}

fn is_listed(image: &ClusterImage, key: &str, replica: &LocalReplica, broker: BrokerId) -> bool {
    let replicas = image.configs().topic(&replica.topic).get(key);
    replicas.is_some_and(|replicas| lists(replicas, replica.partition.0, broker.0))
}

fn lists(replicas: &str, partition: i32, broker: i32) -> bool {
    let is_pair = |(left, right): (&str, &str)| left.parse() == Ok(partition) && right.parse() == Ok(broker);
    replicas
        .split(',')
        .map(str::trim)
        .any(|item| item == "*" || item.split_once(':').is_some_and(is_pair))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: u64 = 1_000_000;

    #[test]
    fn replicas_are_pairs_or_all() {
        assert!(lists("0:1, 2:3", 2, 3));
        assert!(lists("*", 7, 7));
        assert!(!lists("0:1,2:3", 0, 3));
        assert!(!lists("12:3", 2, 3));
        assert!(!lists("", 0, 0));
    }

    #[test]
    fn the_throttle_holds_until_the_bytes_are_paid_for() {
        let throttle = Throttle::default();
        let begin = Instant::now();
        let at = |seconds: f64| begin + Duration::from_secs_f64(seconds);
        assert_eq!(throttle.exceeded_until(RATE, begin), None);
        throttle.record(1_250_000, RATE, begin);
        assert_eq!(throttle.exceeded_until(RATE, at(1.0)), Some(at(1.25)));
        assert_eq!(throttle.exceeded_until(RATE, at(1.25)), None);
        // After a long idle time, the unused allowance is still only one second's worth.
        throttle.record(1_250_000, RATE, at(100.0));
        assert_eq!(throttle.exceeded_until(RATE, at(100.0)), Some(at(100.25)));
    }

    #[test]
    fn a_higher_rate_ends_the_wait_of_a_lower_one() {
        let throttle = Throttle::default();
        let begin = Instant::now();
        throttle.record(1_000_000, 0, begin);
        assert_eq!(throttle.exceeded_until(0, begin), Some(begin + REPLICATION_THROTTLE_RECHECK));
        assert_eq!(throttle.exceeded_until(RATE, begin + Duration::from_secs(1)), None);
    }

    #[test]
    fn in_sync_traffic_counts_for_one_window_at_most() {
        let throttle = Throttle::default();
        let begin = Instant::now();
        throttle.record_unthrottled(1_000_000_000, RATE, begin);
        assert!(throttle.exceeded_until(RATE, begin + Duration::from_secs(1)).is_some());
        assert_eq!(throttle.exceeded_until(RATE, begin + REPLICATION_THROTTLE_WINDOW), None);
    }
}
