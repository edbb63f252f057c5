//! Finds the replication throttles that allow less than producers write to the partitions that they hold back.

use dohle_protocol::client_observations::TopicLoad;
use dohle_protocol::cluster_observations::ThrottledTopic;
use indicatif::HumanBytes;

use crate::Subject;
use crate::findings::Findings;
use crate::findings::settings::THROTTLE_TOO_LOW;
use crate::snapshot::ClusterSnapshot;

/// The period that a [`TopicLoad`] covers.
const LOAD_SECONDS: i64 = 60;

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    for (&id, observed) in &snapshot.observations {
        for throttle in &observed.throttles {
            let written = throttle.topics.iter().map(|topic| written_bytes(snapshot, topic));
            let rate = written.fold(0, i64::saturating_add) / LOAD_SECONDS;
            let Some(first) = throttle.topics.first().filter(|_| rate > throttle.bytes_per_second) else {
                continue;
            };
            let topics = throttle.topics.iter().map(|it| Subject::Topic(it.topic.clone()));
            findings.add_about(
                &THROTTLE_TOO_LOW,
                &Vec::from_iter([Subject::Broker(id)].into_iter().chain(topics)),
                || {
                    let mut partitions = format!("{}-{}", first.topic, first.partitions.first().unwrap_or(&0));
                    if let count @ 2.. = throttle.topics.iter().map(|it| it.partitions.len()).sum::<usize>() {
                        partitions += &format!(" and {} more", count - 1);
                    }
                    let reason = format!(
                        "{}={} allows {}/s for {partitions}, but producers wrote at least {}/s in the last minute",
                        throttle.setting,
                        throttle.bytes_per_second,
                        HumanBytes(throttle.bytes_per_second.unsigned_abs()),
                        HumanBytes(rate.unsigned_abs()),
                    );
                    (format!("node {id}"), reason)
                },
            );
        }
    }
}

/// A lower bound of the bytes that were written to the throttled partitions of a topic in the last minute.
fn written_bytes(snapshot: &ClusterSnapshot, throttled: &ThrottledTopic) -> i64 {
    let Some(topic) = snapshot.metadata.topics.get(throttled.topic.as_str()) else {
        return 0;
    };
    let is_throttled = |index: i32| throttled.partitions.binary_search(&index).is_ok();
    let of_leader = |id: i32, load: &TopicLoad| {
        let listed = |index: i32| load.partitions.iter().find(|it| it.partition == index).map(|it| it.bytes);
        // A broker lists only its busiest partitions, so another one has got at most as much as the last of those.
        let unlisted_max = load.partitions.last().map_or(load.bytes, |it| it.bytes);
        let others = topic.partitions.iter().filter(|it| !is_throttled(it.index));
        let others_max = others.map(|it| listed(it.index).unwrap_or(if it.leader == id { unlisted_max } else { 0 }));
        let known = load.partitions.iter().filter(|it| is_throttled(it.partition)).map(|it| it.bytes);
        let leads_any = topic.partitions.iter().any(|it| it.leader == id && is_throttled(it.index));
        let rest = if leads_any {
            others_max.fold(load.bytes, i64::saturating_sub)
        } else {
            0
        };
        known.fold(0, i64::saturating_add).max(rest)
    };
    let mut bytes: i64 = 0;
    for (&id, observed) in &snapshot.observations {
        let load = observed.topic_loads.iter().find(|load| load.topic == throttled.topic);
        bytes = bytes.saturating_add(load.map_or(0, |load| of_leader(id, load)));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use dohle_protocol::client_observations::PartitionLoad;
    use dohle_protocol::cluster_observations::ThrottledReplicas;

    use super::*;
    use crate::check::sample::{partition, snapshot};

    /// Each of ten partitions gets 1,000 bytes a second.
    fn is_reported(throttled: &[i32], bytes_per_second: i64) -> bool {
        let mut snapshot = snapshot(&[1, 2], (0..10).map(|index| partition(index, 1, &[1, 2], &[1])).collect());
        let busiest = (0..3).map(|partition| PartitionLoad {
            partition,
            bytes: 60_000,
            ..PartitionLoad::default()
        });
        snapshot.observations.entry(1).or_default().topic_loads.push(TopicLoad {
            topic: "t".to_owned(),
            bytes: 600_000,
            partitions: busiest.collect(),
            ..TopicLoad::default()
        });
        snapshot.observations.entry(2).or_default().throttles.push(ThrottledReplicas {
            bytes_per_second,
            topics: vec![ThrottledTopic {
                topic: "t".to_owned(),
                partitions: throttled.to_vec(),
                ..ThrottledTopic::default()
            }],
            ..ThrottledReplicas::default()
        });
        let mut findings = Findings::default();
        check(&snapshot, &mut findings);
        !findings.found.is_empty()
    }

    #[test]
    fn a_throttle_is_compared_with_the_sum_of_the_partitions_that_it_holds_back() {
        assert!(is_reported(&[0], 900) && is_reported(&[7], 900) && is_reported(&[1, 5, 6, 7], 3_900));
        assert!(!is_reported(&[0], 1_100) && !is_reported(&[7], 1_100) && !is_reported(&[1, 5, 6, 7], 4_100));
        assert!(!is_reported(&[], 1));
    }
}
