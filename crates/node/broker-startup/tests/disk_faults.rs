//! Disks that fail, fill up, or lose what was not synced, seen from a client.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::harness::*;
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::delete_topics::DeleteTopicsRequest;
use dohle_protocol::messages::describe_log_dirs::DescribeLogDirsRequest;
use dohle_storage::FaultyDisk;
use dohle_storage::disk::Operation;

const DIR: (&str, &str) = ("log.dirs", "/data");

async fn start(disk: &FaultyDisk) -> TestBroker {
    let broker = TestBroker::open(Arc::new(disk.clone()), &[DIR]).await;
    broker.create_test_topics().await;
    broker
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_records_survive_a_power_cut_at_any_moment() {
    for seed in 0..10 {
        let disk = FaultyDisk::new();
        let broker = start(&disk).await;
        let mut client = broker.connect().await;
        let mut acknowledged = Vec::new();
        for number in 0..5 + seed {
            let value = format!("{number}");
            let acks = if number % 2 == 0 { 1 } else { -1 };
            let written = client
                .produce_with(9, &produce_request(acks, "t", 0, Some(batch_of(&[&value]))))
                .await;
            assert_eq!(written.error_code, 0);
            acknowledged.push(value);
        }
        // This record may be written but not synced at the power cut.
        client.send(9, &produce_request(-1, "t", 0, Some(batch_of(&["in doubt"])))).await;
        let crashed = disk.crash(seed);
        drop(broker);
        let broker = TestBroker::open(Arc::new(crashed), &[DIR]).await;
        let read = broker.connect().await.fetch("t", 0, 0).await;
        assert_eq!(error_of(read.error_code), ErrorCode::None);
        let mut found = values(read.records.unwrap());
        found.retain(|value| value != "in doubt");
        assert_eq!(found, acknowledged, "seed {seed}");
        broker.canary().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_topic_of_an_old_name_begins_at_0_and_stays_whole_in_a_power_cut() {
    let disk = FaultyDisk::new();
    let broker = start(&disk).await;
    let mut client = broker.connect().await;
    let values_of = |generation: &str| (0..5).map(|number| format!("{generation}{number}")).collect::<Vec<_>>();
    for value in values_of("old") {
        assert_eq!(client.produce("t", 0, batch_of(&[&value])).await.error_code, 0);
    }
    let deleted = client.call(2, &delete_records_request("t", 3)).await;
    assert_eq!(deleted.topics[0].partitions[0].error_code, 0);
    let request = DeleteTopicsRequest {
        topic_names: vec!["t".to_string()],
        timeout_ms: 10_000,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(client.call(5, &request).await.responses[0].error_code, 0);
    broker.create_topic("t", 1, &[]).await;
    for value in values_of("new") {
        assert_eq!(client.produce("t", 0, batch_of(&[&value])).await.error_code, 0);
    }
    let crashed = disk.crash(1);
    drop(broker);
    let broker = TestBroker::open(Arc::new(crashed), &[DIR]).await;
    let mut client = broker.connect().await;
    assert_eq!(client.list_offset(7, "t", 0, -2).await.1, 0);
    assert_eq!(values(client.fetch("t", 0, 0).await.records.unwrap()), values_of("new"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_interval_policy_syncs_after_its_interval() {
    let disk = FaultyDisk::new();
    let broker = start(&disk).await;
    broker
        .create_topic("interval", 1, &[("flush.policy", "interval"), ("flush.ms", "50")])
        .await;
    let mut client = broker.connect().await;
    assert_eq!(client.produce("interval", 0, batch_of(&["x"])).await.error_code, 0);
    tokio::time::sleep(Duration::from_secs(3)).await;
    let crashed = disk.crash(1);
    drop(broker);
    let broker = TestBroker::open(Arc::new(crashed), &[DIR]).await;
    assert_eq!(values(broker.connect().await.fetch("interval", 0, 0).await.records.unwrap()), ["x"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_failed_sync_writes_fail_and_earlier_records_stay_readable() {
    let disk = FaultyDisk::new();
    let broker = start(&disk).await;
    let mut client = broker.connect().await;
    assert_eq!(client.produce("t", 0, batch_of(&["kept"])).await.error_code, 0);
    disk.fail(Operation::Sync, "dohle.journal", ErrorKind::Other, 1);
    assert_eq!(
        error_of(client.produce("t", 0, batch_of(&["lost"])).await.error_code),
        ErrorCode::KafkaStorageError
    );
    // The disk works again, but the directory stays offline: a failed sync may have lost data.
    for partition in [0, 1] {
        assert_eq!(
            error_of(client.produce("t", partition, batch_of(&["x"])).await.error_code),
            ErrorCode::KafkaStorageError
        );
    }
    let read = client.fetch("t", 0, 0).await;
    assert_eq!((read.high_watermark, values(read.records.unwrap())), (1, vec!["kept".to_string()]));
    let described = client.call(4, &DescribeLogDirsRequest::default()).await;
    assert_eq!(error_of(described.results[0].error_code), ErrorCode::KafkaStorageError);
}

/// A single node queues early connections instead of refusing them, since the client has no other node to try.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_connects_to_a_starting_single_node_is_served_when_it_is_ready() {
    const ENOSPC: i32 = 28;
    let disk = FaultyDisk::new();
    disk.refuse(Operation::Write, "__cluster_metadata", ENOSPC, u64::MAX);
    let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let starts_on = disk.clone();
    let starting = tokio::spawn(async move {
        let listeners = format!("PLAINTEXT://{address}");
        TestBroker::open(Arc::new(starts_on), &[DIR, ("listeners", &listeners)]).await
    });
    while tokio::net::TcpStream::connect(address).await.is_err() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut client = Client::connect(address).await;
    let id = client.send(4, &DescribeLogDirsRequest::default()).await;
    assert!(!starting.is_finished());
    disk.clear_faults();
    let described = client.receive::<DescribeLogDirsRequest>(4, id).await;
    assert_eq!(error_of(described.results[0].error_code), ErrorCode::None);
    starting.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_rejects_records_until_space_is_freed() {
    let disk = FaultyDisk::new();
    // Turn off retention: the records are dated 1970, and a full directory applies retention at once.
    let broker = TestBroker::open(Arc::new(disk.clone()), &[DIR, ("log.retention.ms", "-1")]).await;
    broker.create_test_topics().await;
    let mut client = broker.connect().await;
    assert_eq!(client.produce("t", 0, batch_of(&["a"])).await.error_code, 0);
    disk.set_free_bytes(Some(0));
    assert_eq!(
        error_of(client.produce("t", 0, batch_of(&["b"])).await.error_code),
        ErrorCode::KafkaStorageError
    );
    assert_eq!(values(client.fetch("t", 0, 0).await.records.unwrap()), ["a"]);
    disk.set_free_bytes(None);
    assert_eq!(client.produce("t", 0, batch_of(&["c"])).await.base_offset, 1);
    assert_eq!(values(client.fetch("t", 0, 0).await.records.unwrap()), ["a", "c"]);
    broker.canary().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_are_spread_over_directories_and_one_may_be_missing_at_the_start() {
    let disk = FaultyDisk::new();
    let dirs = [("log.dirs", "/one,/two")];
    let broker = TestBroker::open(Arc::new(disk.clone()), &dirs).await;
    broker.create_test_topics().await;
    broker.create_topic("many", 6, &[]).await;
    let mut client = broker.connect().await;
    for partition in 0..6 {
        assert_eq!(client.produce("many", partition, batch_of(&["x"])).await.error_code, 0);
    }
    let described = client.call(4, &DescribeLogDirsRequest::default()).await;
    let held = described
        .results
        .iter()
        .map(|dir| dir.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>());
    let held: Vec<usize> = held.collect();
    assert!(held.len() == 2 && held[0].abs_diff(held[1]) <= 1, "{held:?}");
    broker.shutdown().await;

    disk.fail(Operation::Open, "/two", ErrorKind::PermissionDenied, u64::MAX);
    disk.fail(Operation::Read, "/two", ErrorKind::PermissionDenied, u64::MAX);
    disk.fail(Operation::Write, "/two", ErrorKind::PermissionDenied, u64::MAX);
    let broker = TestBroker::open(Arc::new(disk.clone()), &dirs).await;
    let mut client = broker.connect().await;
    let mut outcomes = Vec::new();
    for partition in 0..6 {
        outcomes.push(error_of(client.produce("many", partition, batch_of(&["y"])).await.error_code));
    }
    outcomes.sort_by_key(|error| error.code());
    assert_eq!(outcomes, [[ErrorCode::None; 3], [ErrorCode::KafkaStorageError; 3]].concat());
    broker.create_topic("new", 1, &[]).await;
    assert_eq!(
        client.produce("new", 0, batch_of(&["z"])).await.error_code,
        0,
        "new partitions go where there is a directory"
    );
}
