//! Partitions on several nodes: what is acknowledged, what is left when nodes are gone, and what comes back.

use std::io::ErrorKind;
use std::time::Duration;

use dohle_protocol::ErrorCode;
use dohle_protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use dohle_storage::disk::Operation;

use crate::cluster::log::{Log, NONE};
use crate::cluster::nodes::{Nodes, until};

const ALL: [i32; 3] = [1, 2, 3];

async fn started() -> Nodes {
    let mut nodes = Nodes::of(&ALL);
    nodes.start(&ALL).await;
    until(ALL.to_vec(), async || nodes.brokers(1).await).await;
    nodes
}

fn values(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}-{number}")).collect()
}

/// The two that are not `id`.
fn rest(id: i32) -> [i32; 2] {
    let mut rest = ALL.into_iter().filter(|other| *other != id);
    [rest.next().unwrap(), rest.next().unwrap()]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_all_acknowledge_is_on_all_of_them() {
    let nodes = started().await;
    let log = Log::create(&nodes, 1, "t", 3, &[]).await;
    let leader = log.led(&nodes, Some(&ALL)).await;
    let written = values("v", 30);
    for (number, value) in written.iter().enumerate() {
        assert_eq!(log.write(&nodes, leader, value).await, number as i64);
    }
    for id in ALL {
        // A follower knows a little later what is committed.
        until(written.clone(), async || log.read(&nodes, id).await).await;
    }
    // Who does not lead says so, and who does.
    let refused = log.produce(&nodes, rest(leader)[0], -1, "nobody").await;
    assert_eq!(ErrorCode::from_code(refused.error_code), ErrorCode::NotLeaderOrFollower);
    assert_eq!(refused.current_leader.leader_id, leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_without_a_replica_reports_who_leads() {
    let nodes = started().await;
    let log = Log::create(&nodes, 1, "elsewhere", 1, &[]).await;
    let leader = log.led(&nodes, None).await;
    for other in rest(leader) {
        let refused = log.produce(&nodes, other, 1, "x").await;
        assert_eq!(ErrorCode::from_code(refused.error_code), ErrorCode::NotLeaderOrFollower);
        let refused = log.fetch(&nodes, other, 0, "").await;
        assert_eq!(ErrorCode::from_code(refused.error_code), ErrorCode::NotLeaderOrFollower);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_comes_back_cuts_what_nobody_else_has() {
    const CONTROLLER: i32 = 4;
    let mut nodes = Nodes::with_roles(&[CONTROLLER], "controller");
    ALL.iter().for_each(|id| nodes.add_broker(*id));
    nodes.start(&[&ALL[..], &[CONTROLLER]].concat()).await;
    until(ALL.to_vec(), async || nodes.brokers(1).await).await;
    // The controller may register the others before it finds the leader gone, which is alone in sync then. Since one may commit nothing here,
    // the others may lead all the same.
    let log = Log::create(&nodes, 1, "t", 3, &[("min.insync.replicas", "2")]).await;
    let leader = log.led(&nodes, Some(&ALL)).await;
    log.write(&nodes, leader, "kept").await;
    let others = rest(leader);
    // Without a controller nobody leaves the replicas in sync. Those that stop in order are trusted when they are back.
    nodes.kill(CONTROLLER);
    nodes.stop(&others).await;
    for value in values("cut", 5) {
        assert_eq!(log.produce(&nodes, leader, 1, &value).await.error_code, NONE);
    }
    nodes.kill(leader);
    nodes.start(&[&others[..], &[CONTROLLER]].concat()).await;
    until(true, async || others.contains(&log.leader(&nodes, others[0]).await)).await;
    let next = log.leader(&nodes, others[0]).await;
    log.write(&nodes, next, "instead").await;
    nodes.start(&[leader]).await;
    until(ALL.to_vec(), async || log.isr(&nodes, next).await).await;
    for id in ALL {
        until(vec!["kept".to_owned(), "instead".to_owned()], async || log.read(&nodes, id).await).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_fails_hands_over_leadership() {
    let mut nodes = Nodes::of(&ALL);
    let disks = ALL.map(|id| nodes.give_disk(id));
    nodes.start(&ALL).await;
    until(ALL.to_vec(), async || nodes.brokers(1).await).await;
    let log = Log::create(&nodes, 1, "t", 3, &[("flush.policy", "commit"), ("min.insync.replicas", "2")]).await;
    let leader = log.led(&nodes, Some(&ALL)).await;
    log.write(&nodes, leader, "before").await;
    disks[leader as usize - 1].fail(Operation::Sync, "dohle.journal", ErrorKind::Other, 1);
    let refused = log.produce(&nodes, leader, -1, "in doubt").await;
    assert_ne!(refused.error_code, NONE);
    let others = rest(leader);
    until(others.to_vec(), async || log.isr(&nodes, others[0]).await).await;
    until(true, async || others.contains(&log.leader(&nodes, others[0]).await)).await;
    let next = log.leader(&nodes, others[0]).await;
    log.write(&nodes, next, "after").await;
    let mut read = log.read(&nodes, next).await;
    read.retain(|value| value != "in doubt");
    assert_eq!(read, ["before", "after"]);
    // With its disk it comes back.
    nodes.kill(leader);
    nodes.start(&[leader]).await;
    until(ALL.to_vec(), async || log.isr(&nodes, next).await).await;
}

/// The records are dated 1970, and a directory without room applies retention at once.
const UNLIMITED_RETENTION: (&str, &str) = ("retention.ms", "-1");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_is_full_hands_over_leadership_until_it_has_space_itself() {
    let mut nodes = Nodes::of(&ALL);
    let disks = ALL.map(|id| nodes.give_disk(id));
    nodes.start(&ALL).await;
    until(ALL.to_vec(), async || nodes.brokers(1).await).await;
    let log = Log::create(&nodes, 1, "t", 3, &[("min.insync.replicas", "2"), UNLIMITED_RETENTION]).await;
    let leader = log.led(&nodes, Some(&ALL)).await;
    let full = &disks[leader as usize - 1];
    full.fail(Operation::Write, "t-0", ErrorKind::StorageFull, u64::MAX);
    let refused = log.produce(&nodes, leader, -1, "no room").await;
    assert_eq!(ErrorCode::from_code(refused.error_code), ErrorCode::KafkaStorageError);
    let others = rest(leader);
    until(others.to_vec(), async || log.isr(&nodes, others[0]).await).await;
    until(true, async || others.contains(&log.leader(&nodes, others[0]).await)).await;
    let next = log.leader(&nodes, others[0]).await;
    log.write(&nodes, next, "room").await;
    full.clear_faults();
    until(ALL.to_vec(), async || log.isr(&nodes, next).await).await;
    assert_eq!(log.read(&nodes, next).await, ["room"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_only_a_broker_with_a_full_disk_has_is_still_read_there() {
    let mut nodes = Nodes::of(&ALL);
    for id in ALL {
        // It would move the partition off the full disk.
        nodes.set(id, "cluster.balancer.mode", "off");
    }
    let disks = ALL.map(|id| nodes.give_disk(id));
    nodes.start(&ALL).await;
    until(ALL.to_vec(), async || nodes.brokers(1).await).await;
    let log = Log::create(&nodes, 1, "t", 1, &[UNLIMITED_RETENTION]).await;
    let leader = log.led(&nodes, None).await;
    log.write(&nodes, leader, "kept").await;
    disks[leader as usize - 1].fail(Operation::Write, "t-0", ErrorKind::StorageFull, u64::MAX);
    // Long enough for several heartbeats.
    for _ in 0..20 {
        let refused = log.produce(&nodes, leader, -1, "no room").await;
        assert_eq!(ErrorCode::from_code(refused.error_code), ErrorCode::KafkaStorageError);
        assert_eq!(log.read(&nodes, leader).await, ["kept"]);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(log.leader(&nodes, rest(leader)[0]).await, leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_deleted_on_all_replicas() {
    let nodes = started().await;
    let log = Log::create(&nodes, 1, "t", 3, &[]).await;
    let leader = log.led(&nodes, Some(&ALL)).await;
    for value in values("v", 4) {
        log.write(&nodes, leader, &value).await;
    }
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: "t".to_owned(),
            partitions: vec![DeleteRecordsPartition {
                offset: 3,
                ..DeleteRecordsPartition::default()
            }],
            ..DeleteRecordsTopic::default()
        }],
        timeout_ms: 10_000,
        ..DeleteRecordsRequest::default()
    };
    let response = nodes.ask(leader, &request).await.topics.remove(0).partitions.remove(0);
    assert_eq!((response.error_code, response.low_watermark), (NONE, 3));
    for id in rest(leader) {
        assert_eq!(log.fetch(&nodes, id, 3, "").await.log_start_offset, 3, "before the answer left");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kip_392_a_consumer_is_sent_to_the_replica_in_its_rack() {
    let mut nodes = Nodes::of(&ALL);
    for id in ALL {
        nodes.set(id, "broker.rack", &format!("rack-{id}"));
        nodes.set(
            id,
            "replica.selector.class",
            "org.apache.kafka.common.replica.RackAwareReplicaSelector",
        );
    }
    nodes.start(&ALL).await;
    until(ALL.to_vec(), async || nodes.brokers(1).await).await;
    let log = Log::create(&nodes, 1, "t", 3, &[]).await;
    let leader = log.led(&nodes, Some(&ALL)).await;
    log.write(&nodes, leader, "v").await;
    for id in rest(leader) {
        let sent = log.fetch(&nodes, leader, 0, &format!("rack-{id}")).await;
        assert_eq!((sent.error_code, sent.preferred_read_replica), (NONE, id));
        until(vec!["v".to_owned()], async || log.read(&nodes, id).await).await;
    }
    let served = log.fetch(&nodes, leader, 0, &format!("rack-{leader}")).await;
    assert_eq!(served.preferred_read_replica, -1);
}
