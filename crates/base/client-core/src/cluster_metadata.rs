//! An immutable snapshot of cluster metadata: brokers, topics and leaders. [`Cluster`](crate::cluster::Cluster) keeps the newest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::messages::describe_cluster::DescribeClusterResponse;
use dohle_protocol::messages::metadata::{MetadataResponse, MetadataResponsePartition, MetadataResponseTopic};
use dohle_service::host_port;
use uuid::Uuid;

pub use crate::assignors::TopicPartition;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

impl Broker {
    /// `host:port`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        host_port::join(&self.host, self.port)
    }
}

#[derive(Debug, Clone)]
pub struct Topic {
    pub name: Arc<str>,
    pub id: Uuid,
    pub is_internal: bool,
    pub error: ErrorCode,
    /// Sorted by partition index.
    pub partitions: Vec<Partition>,
}

impl Topic {
    pub fn partition(&self, index: i32) -> Option<&Partition> {
        Some(&self.partitions[self.position_of(index)?])
    }

    fn position_of(&self, index: i32) -> Option<usize> {
        // Brokers list partitions without gaps, so the search is only a fallback.
        let usual = usize::try_from(index).ok();
        let usual = usual.filter(|at| self.partitions.get(*at).is_some_and(|partition| partition.index == index));
        usual.or_else(|| self.partitions.binary_search_by_key(&index, |partition| partition.index).ok())
    }

    /// A broker may lag behind the one that was asked before, and tell of leaders that are none any more.
    fn keep_newer_leaders(&mut self, known: &Topic) {
        if self.id.is_nil() || self.id != known.id {
            return;
        }
        for partition in &mut self.partitions {
            let known = known.partition(partition.index);
            if let Some(newer) = known.filter(|known| known.leader_epoch > partition.leader_epoch) {
                *partition = newer.clone();
            }
        }
    }
}

#[derive(Debug, Clone)]
pub struct Partition {
    pub index: i32,
    /// -1: none at present.
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
}

/// The leader of one partition, with what a request to it must specify.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leader {
    pub node: i32,
    pub epoch: i32,
    pub topic_id: Uuid,
}

#[derive(Debug, Clone)]
pub struct ClusterMetadata {
    pub cluster_id: Option<String>,
    pub controller_id: i32,
    pub brokers: BTreeMap<i32, Broker>,
    pub topics: BTreeMap<Arc<str>, Topic>,
    pub fetched_at: Instant,
}

impl ClusterMetadata {
    pub fn empty() -> ClusterMetadata {
        ClusterMetadata {
            cluster_id: None,
            controller_id: -1,
            brokers: BTreeMap::new(),
            topics: BTreeMap::new(),
            fetched_at: Instant::now(),
        }
    }

    /// Replaces the brokers and the requested topics, and keeps the other topics. Topics that do not exist are dropped, so that requests
    /// for many unknown names cannot fill the memory.
    pub fn updated(&self, response: MetadataResponse) -> ClusterMetadata {
        let brokers = response.brokers.into_iter().map(|b| {
            (
                b.node_id,
                Broker {
                    id: b.node_id,
                    host: b.host,
                    port: b.port,
                    rack: b.rack,
                },
            )
        });
        let usable = self.topics.iter().filter(|(_, topic)| topic.error == ErrorCode::None);
        let mut topics: BTreeMap<Arc<str>, Topic> = usable.map(|(name, topic)| (name.clone(), topic.clone())).collect();
        for mut topic in response.topics.into_iter().filter_map(read_topic) {
            if let Some(known) = self.topics.get(&topic.name) {
                topic.keep_newer_leaders(known);
            }
            topics.insert(topic.name.clone(), topic);
        }
        ClusterMetadata {
            cluster_id: response.cluster_id,
            controller_id: response.controller_id,
            brokers: brokers.collect(),
            topics,
            fetched_at: Instant::now(),
        }
    }

    /// Takes up what a node says of a leader, and returns whether that is news (KIP-951). Copies the snapshot only if it is shared.
    pub(crate) fn learn_leader(self: &mut Arc<Self>, partition: &TopicPartition, leader: i32, epoch: i32, nodes: &[Broker]) -> bool {
        let is_reachable = self.brokers.contains_key(&leader) || nodes.iter().any(|node| node.id == leader);
        let outdated = self.topics.get(&partition.topic).and_then(|topic| {
            let at = topic.position_of(partition.partition)?;
            (is_reachable && epoch > topic.partitions[at].leader_epoch).then_some(at)
        });
        let Some(at) = outdated else { return false };
        let newer = Arc::make_mut(self);
        newer.brokers.extend(nodes.iter().map(|node| (node.id, node.clone())));
        let known = &mut newer.topics.get_mut(&partition.topic).expect("it was found").partitions[at];
        (known.leader, known.leader_epoch) = (leader, epoch);
        true
    }

    /// The controllers take the place of the brokers; the topics are not known.
    pub fn of_controllers(response: DescribeClusterResponse) -> ClusterMetadata {
        let controllers = response.brokers.into_iter().map(|controller| {
            let id = controller.broker_id;
            let node = Broker {
                id,
                host: controller.host,
                port: controller.port,
                rack: controller.rack,
            };
            (id, node)
        });
        ClusterMetadata {
            cluster_id: Some(response.cluster_id),
            controller_id: response.controller_id,
            brokers: controllers.collect(),
            ..ClusterMetadata::empty()
        }
    }

    /// The topic, if it exists and can be used.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(name).filter(|topic| topic.error == ErrorCode::None)
    }

    pub fn leader(&self, partition: &TopicPartition) -> Option<Leader> {
        let topic = self.topic(&partition.topic)?;
        let found = topic.partition(partition.partition)?;
        (found.leader >= 0).then_some(Leader {
            node: found.leader,
            epoch: found.leader_epoch,
            topic_id: topic.id,
        })
    }

    pub fn topic_name(&self, id: &Uuid) -> Option<Arc<str>> {
        self.topics.values().find(|topic| topic.id == *id).map(|topic| topic.name.clone())
    }

    /// Like `topic_name` for many ids, in one pass over the topics. Unknown ids are left out.
    pub fn topic_names(&self, ids: impl IntoIterator<Item = Uuid>) -> BTreeMap<Uuid, Arc<str>> {
        let ids: BTreeSet<Uuid> = ids.into_iter().filter(|id| !id.is_nil()).collect();
        let found = self.topics.values().filter(|topic| ids.contains(&topic.id));
        found.take(ids.len()).map(|topic| (topic.id, topic.name.clone())).collect()
    }
}

fn read_topic(topic: MetadataResponseTopic) -> Option<Topic> {
    let mut partitions: Vec<Partition> = topic.partitions.into_iter().map(read_partition).collect();
    partitions.sort_unstable_by_key(|partition| partition.index);
    Some(Topic {
        name: Arc::from(topic.name?),
        id: topic.topic_id,
        is_internal: topic.is_internal,
        error: ErrorCode::from_code(topic.error_code),
        partitions,
    })
}

fn read_partition(partition: MetadataResponsePartition) -> Partition {
    Partition {
        index: partition.partition_index,
        leader: partition.leader_id,
        leader_epoch: partition.leader_epoch,
        replicas: partition.replica_nodes,
        in_sync: partition.isr_nodes,
    }
}

#[cfg(test)]
mod tests {
    use dohle_protocol::messages::metadata::MetadataResponseBroker;

    use super::*;

    const ID: Uuid = Uuid::from_u128(7);

    fn metadata_response(id: Uuid, leader: i32, epoch: i32) -> MetadataResponse {
        let partition = MetadataResponsePartition {
            leader_id: leader,
            leader_epoch: epoch,
            ..Default::default()
        };
        let topic = MetadataResponseTopic {
            name: Some("t".into()),
            topic_id: id,
            partitions: vec![partition],
            ..Default::default()
        };
        let broker = |node_id| MetadataResponseBroker {
            node_id,
            host: "h".into(),
            ..Default::default()
        };
        MetadataResponse {
            brokers: vec![broker(1), broker(2)],
            topics: vec![topic],
            ..Default::default()
        }
    }

    fn leader(metadata: &ClusterMetadata) -> i32 {
        metadata.leader(&TopicPartition::new("t", 0)).unwrap().node
    }

    #[test]
    fn a_broker_that_lags_behind_does_not_bring_an_old_leader_back() {
        let known = ClusterMetadata::empty().updated(metadata_response(ID, 2, 5));
        assert_eq!(leader(&known.updated(metadata_response(ID, 1, 4))), 2);
        assert_eq!(leader(&known.updated(metadata_response(ID, 1, 5))), 1);
        assert_eq!(leader(&known.updated(metadata_response(ID, 1, 6))), 1);
        let created_anew = Uuid::from_u128(8);
        assert_eq!(leader(&known.updated(metadata_response(created_anew, 1, 0))), 1);
    }

    #[test]
    fn a_hint_counts_if_it_is_news_and_the_leader_can_be_reached() {
        let old = Arc::new(ClusterMetadata::empty().updated(metadata_response(ID, 1, 5)));
        let (mut known, tp) = (Arc::clone(&old), TopicPartition::new("t", 0));
        assert!(!known.learn_leader(&tp, 2, 5, &[]));
        assert!(!known.learn_leader(&TopicPartition::new("t", 1), 2, 6, &[]));
        assert!(!known.learn_leader(&tp, 3, 6, &[]));
        assert!(Arc::ptr_eq(&known, &old), "nothing is copied without news");
        assert!(known.learn_leader(&tp, 2, 6, &[]));
        assert_eq!((leader(&known), leader(&old)), (2, 1));
        let copy = Arc::as_ptr(&known);
        let third = Broker {
            id: 3,
            host: "h".into(),
            port: 3,
            rack: None,
        };
        assert!(known.learn_leader(&tp, 3, 7, std::slice::from_ref(&third)));
        assert_eq!((leader(&known), known.brokers.get(&3)), (3, Some(&third)));
        assert_eq!(Arc::as_ptr(&known), copy, "the hints of one response share a copy");
    }

    #[test]
    fn partitions_are_found_in_a_list_with_gaps() {
        let mut response = metadata_response(ID, 1, 5);
        let partition = |partition_index| MetadataResponsePartition {
            partition_index,
            ..Default::default()
        };
        response.topics[0].partitions = [7, 0, 2].map(partition).into();
        let known = ClusterMetadata::empty().updated(response);
        let found = (-1..9).filter_map(|index| known.topic("t")?.partition(index));
        assert_eq!(Vec::from_iter(found.map(|partition| partition.index)), [0, 2, 7]);
        assert_eq!(known.topic_names([Uuid::nil(), ID, Uuid::max()]), [(ID, "t".into())].into());
    }
}
