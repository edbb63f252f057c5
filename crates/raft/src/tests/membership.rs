//! Voters that come and go, as seen inside of openraft.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{BasicNode, RaftMetrics};
use tokio::time::timeout;

use super::cluster::{Cluster, Node, PATIENCE};
use super::*;
use crate::type_config::{Membership, NodeId};

/// With a vote of its own, a node that does not answer would leave a group of one without a majority.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_does_not_answer_gets_no_vote_until_it_does() {
    let mut cluster = Cluster::start(1).await;
    let first = Arc::clone(&cluster.nodes[&1]);
    first.count().await.unwrap();
    let adding = tokio::spawn({
        let first = Arc::clone(&first);
        async move { first.add_voter(2, "2".to_owned()).await }
    });
    learns(&first, 2).await;
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_millis(25)).await;
        timeout(PATIENCE, first.count()).await.expect("no majority").unwrap();
        assert_eq!(first.voters(), [1]);
    }
    cluster.start_unattached(2).await;
    assert!(timeout(PATIENCE, adding).await.unwrap().unwrap().is_ok());
    assert_eq!(first.voters(), [1, 2]);
    cluster.agree().await;
}

/// Returns when the node is on its way to become a voter.
async fn learns(leader: &Node, id: NodeId) {
    let has_begun = |metrics: &RaftMetrics<TypeConfig>| metrics.membership_config.nodes().any(|(node_id, _)| *node_id == id);
    let wait = leader.raft().wait(Some(PATIENCE));
    wait.metrics(has_begun, "a learner").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_voter_whose_power_fails_while_another_one_is_added_leads_again() {
    let mut cluster = Cluster::start(1).await;
    let first = Arc::clone(&cluster.nodes[&1]);
    let last = first.count().await.unwrap();
    let adding = tokio::spawn({
        let first = Arc::clone(&first);
        async move { first.add_voter(2, "2".to_owned()).await }
    });
    learns(&first, 2).await;
    drop(first);
    cluster.kill(1).await;
    assert!(timeout(PATIENCE, adding).await.unwrap().unwrap().is_err());
    cluster.start_node(1).await;
    let (_, leader) = cluster.leader().await;
    assert!(*leader.value.borrow() > last, "{last} is forgotten");
    cluster.start_unattached(2).await;
    leader.add_voter(2, "2".to_owned()).await.unwrap();
    assert_eq!(leader.voters(), [1, 2]);
    cluster.agree().await;
}

/// Takes only the first step of adding node 4 to the voters 1 to 3.
async fn enter_joint_consensus(leader: &Node) {
    let raft = leader.raft();
    raft.add_learner(4, BasicNode::new("4"), true).await.unwrap();
    let nodes: BTreeMap<NodeId, BasicNode> = (1..=4).map(|id| (id, BasicNode::new(id))).collect();
    let halfway = Membership::new(vec![[1, 2, 3].into(), [1, 2, 3, 4].into()], nodes).unwrap();
    raft.append_membership(halfway, EntryPayload::Blank, []).await.unwrap();
}

async fn wait_for_second_step(leader: &Node) {
    let expected = vec![BTreeSet::from([1, 2, 3, 4])];
    let is_finished = |metrics: &RaftMetrics<TypeConfig>| *metrics.membership_config.membership().get_joint_config() == expected;
    let wait = leader.raft().wait(Some(Duration::from_secs(10)));
    wait.metrics(is_finished, "the second step").await.unwrap();
    assert_eq!(leader.voters(), [1, 2, 3, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_its_leader_left_half_way_is_finished_by_the_next_one() {
    let mut cluster = Cluster::start(3).await;
    let (id, leader) = cluster.leader().await;
    cluster.start_unattached(4).await;
    let _request = leader.begin_change().await;
    enter_joint_consensus(&leader).await;
    drop(leader);
    cluster.kill(id).await;
    let (_, next) = cluster.leader().await;
    wait_for_second_step(&next).await;
}

/// openraft refuses the second step while the leader's lease is expired, and the leader may keep its term.
#[tokio::test(flavor = "multi_thread")]
async fn a_change_whose_request_failed_half_way_is_finished_by_the_same_leader() {
    let mut cluster = Cluster::start(3).await;
    let (_, leader) = cluster.leader().await;
    cluster.start_unattached(4).await;
    let request = leader.begin_change().await;
    enter_joint_consensus(&leader).await;
    drop(request);
    wait_for_second_step(&leader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_has_removed_itself_admits_nobody() {
    let mut cluster = Cluster::start(1).await;
    let first = Arc::clone(&cluster.nodes[&1]);
    cluster.start_unattached(2).await;
    let only = |id: NodeId| crate::Members {
        voters: [id].into(),
        addresses: [(id, id.to_string())].into(),
    };
    first.add_voter(2, "2".to_owned()).await.unwrap();
    let (id, leader) = cluster.leader().await;
    let raft = leader.raft();
    let request = leader.begin_change().await;
    raft.change_membership(only(3 - id).voters, false).await.unwrap();
    drop(request);
    raft.wait(Some(PATIENCE)).voter_ids([3 - id], "its removal").await.unwrap();
    let refusal = crate::VoterChangeError::NotLeader { leader: None };
    assert_eq!(leader.admit(&only(id)).await, Err(refusal));
}
