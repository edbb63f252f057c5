//! What a client cannot bring about at will: slow loading, lost leadership, a panic, the ends of transactions, another kind of machine.

mod tally;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

use dohle_coordinator::{GroupConfig, GroupRequest, GroupResponse, GroupShard};
use dohle_protocol::builder::RecordBatchBuilder;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::coordinator_records::{GroupRecord, OffsetCommitValue};
use dohle_protocol::id::{BrokerId, PartitionIndex, ProducerEpoch, ProducerId, TopicId};
use dohle_protocol::messages::heartbeat::HeartbeatRequest;
use dohle_protocol::messages::join_group::JoinGroupRequest;
use dohle_protocol::messages::offset_fetch::OffsetFetchRequestGroup;
use dohle_replication::{Acks, Assignment, Marker};
use dohle_replication_runtime::{FlushPolicy, LogDirectory, ReplicaServices};
use dohle_storage::{FaultyDisk, LogConfig, LogDir, LogIdentity, OpenState, PartitionLog};

use super::*;
use crate::shard_services::Environment;

const CALLER: Caller = Caller {
    client_id: String::new(),
    client_host: String::new(),
    api_version: 5,
    connection: 0,
};

fn replica() -> Arc<LocalReplica> {
    let disk = Arc::new(FaultyDisk::new());
    let dir = LogDir::open(Arc::clone(&disk) as Arc<_>, Path::new("/data"), "cluster", BrokerId(1)).unwrap();
    let identity = LogIdentity {
        topic: "__consumer_offsets".into(),
        partition: PartitionIndex(0),
        topic_id: TopicId::ZERO,
    };
    let path = dir.partition_dir("__consumer_offsets", PartitionIndex(0));
    let (directory, _) = LogDirectory::new(dir);
    let log = PartitionLog::open(disk, path, identity, Arc::new(LogConfig::default()), OpenState::default(), 0).unwrap();
    let services = ReplicaServices::new(BrokerId(1), Duration::from_secs(60), Duration::from_secs(60));
    let replica = LocalReplica::new(log, directory, Arc::new(services), FlushPolicy::Commit.into(), Offset::ZERO);
    lead(&replica, 0);
    replica
}

fn lead(replica: &Arc<LocalReplica>, epoch: i32) {
    replica.assign(&Assignment::alone(BrokerId(1), LeaderEpoch(epoch)));
}

#[derive(Debug, Default)]
struct Uncounted;

impl Environment<GroupShard> for Uncounted {
    fn config(&self, _: &LocalReplica) -> GroupConfig {
        GroupConfig::default()
    }

    fn load_chunk_bytes(&self) -> usize {
        1 << 20
    }

    fn act(&self, _: ShardId, action: dohle_coordinator::GroupAction, _: Result<(), ErrorCode>) {
        let is_log_line = matches!(action, dohle_coordinator::GroupAction::MemberMemoryExhausted { .. });
        assert!(is_log_line, "unexpected {action:?}");
    }

    fn count(&self, _: &mut GroupShard) {}

    fn skipped(&self, partition: i32, offset: Offset) {
        panic!("{partition} is damaged at {offset}");
    }

    fn loaded(&self, _: Duration) {}
}

fn services() -> Arc<ShardServices<GroupShard>> {
    ShardServices::new(Arc::new(Uncounted), limits::GROUP_MEMBER_BYTES_MAX)
}

/// Loads nothing before it is given permits.
fn busy_services() -> Arc<ShardServices<GroupShard>> {
    let services = services();
    services.loads.forget_permits(limits::SHARD_LOADS_MAX);
    services
}

fn shard(replica: &Arc<LocalReplica>, services: &Arc<ShardServices<GroupShard>>) -> Arc<Shard<GroupShard>> {
    Shard::new(Arc::clone(replica), replica.writable_epoch().unwrap(), Arc::clone(services))
}

fn commit(offset: i64) -> GroupRequest {
    use dohle_protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let partition = OffsetCommitRequestPartition {
        committed_offset: offset,
        ..OffsetCommitRequestPartition::default()
    };
    GroupRequest::CommitOffsets(OffsetCommitRequest {
        group_id: "g".to_string(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".to_string(),
            partitions: vec![partition],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    })
}

async fn committed(shard: &Arc<Shard<GroupShard>>) -> Result<Vec<i64>, ErrorCode> {
    let request = OffsetFetchRequestGroup {
        group_id: "g".to_string(),
        ..OffsetFetchRequestGroup::default()
    };
    let request = GroupRequest::FetchOffsets {
        group: request,
        require_stable: false,
    };
    let Ok(GroupResponse::FetchOffsets(fetched)) = shard.ask(&CALLER, request)?.response().await else {
        panic!("unexpected response");
    };
    let partitions = fetched.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(partitions.map(|partition| partition.committed_offset).collect())
}

/// What is committed once the shard answers.
async fn committed_when_loaded(shard: &Arc<Shard<GroupShard>>) -> Vec<i64> {
    loop {
        match committed(shard).await {
            Err(ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator) => tokio::time::sleep(Duration::from_millis(1)).await,
            other => return other.unwrap(),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_gets_a_response_before_all_is_loaded_and_topics_deleted_meanwhile_are_forgotten() {
    let replica = replica();
    let first = shard(&replica, &services());
    for offset in 1..=3 {
        first.ask(&CALLER, commit(offset)).unwrap().response().await.unwrap();
    }
    let (busy, busier) = (busy_services(), busy_services());
    let (second, third) = (shard(&replica, &busy), shard(&replica, &busier));
    third.on_metadata(&MetadataChange {
        topics_deleted: vec!["t".to_string()],
        cluster: None,
    });
    for waiting in [&second, &third] {
        assert_eq!(committed(waiting).await, Err(ErrorCode::CoordinatorLoadInProgress));
        assert_eq!(waiting.ask(&CALLER, commit(9)).unwrap_err(), ErrorCode::CoordinatorLoadInProgress);
    }
    busy.loads.add_permits(1);
    assert_eq!(committed_when_loaded(&second).await, [3]);
    busier.loads.add_permits(1);
    assert_eq!(committed_when_loaded(&third).await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_decided_in_an_older_epoch_is_not_written() {
    let replica = replica();
    let shard = shard(&replica, &services());
    shard.ask(&CALLER, commit(1)).unwrap().response().await.unwrap();
    lead(&replica, 1);
    let end = replica.inspect(PartitionLog::log_end_offset).unwrap();
    assert_eq!(
        shard.ask(&CALLER, commit(2)).unwrap().response().await,
        Err(ErrorCode::NotCoordinator)
    );
    assert_eq!(replica.inspect(PartitionLog::log_end_offset).unwrap(), end);
    assert_eq!(committed(&shard).await, Err(ErrorCode::NotCoordinator));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_without_groups_has_no_task_and_forgets_who_hangs_up() {
    let services = services();
    let shard = shard(&replica(), &services);
    let unknown = HeartbeatRequest {
        group_id: "g".to_string(),
        ..HeartbeatRequest::default()
    };
    shard
        .ask(&CALLER, GroupRequest::Heartbeat(unknown))
        .unwrap()
        .response()
        .await
        .unwrap();
    assert_eq!(services.tasks.len(), 0);
    let join = JoinGroupRequest {
        group_id: "g".to_string(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_string(),
        protocols: vec![Default::default()],
        ..JoinGroupRequest::default()
    };
    // Before version 4 a member is given its id and joins in one.
    let caller = Caller { api_version: 3, ..CALLER };
    let waiting = |shard: &Shard<GroupShard>| match &*shard.state.lock() {
        State::Active(active) => active.waiting.len(),
        _ => panic!("not active"),
    };
    let pending = shard.ask(&caller, GroupRequest::Join(join)).unwrap();
    assert_eq!((waiting(&shard), services.tasks.len()), (1, 1));
    drop(pending);
    assert_eq!(waiting(&shard), 0);
    shard.end();
    services.tasks.close();
    services.tasks.wait().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_panic_the_machine_is_thrown_away_and_loaded_again() {
    let replica = replica();
    let shard = shard(&replica, &services());
    let pending = shard.ask(&CALLER, commit(1)).unwrap();
    let panicked = catch_unwind(AssertUnwindSafe(|| shard.run_step(|_, _| panic!("a defect"))));
    assert!(panicked.is_err());
    assert_eq!(committed(&shard).await, Err(ErrorCode::NotCoordinator));
    // It was appended before.
    pending.response().await.unwrap();
    assert_eq!(committed_when_loaded(&shard).await, [1]);
}

/// As a Kafka that has transactions leaves them behind.
#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_a_transaction_count_once_it_has_been_committed() {
    let replica = replica();
    let append = |batch| {
        let context = ProduceContext {
            acks: Acks::None,
            ..ProduceContext::of_coordinator(LeaderEpoch::NONE, 1)
        };
        replica.append(batch, context, || unreachable!("nobody waits")).unwrap();
    };
    let record = |partition, offset| {
        let value = OffsetCommitValue {
            offset,
            ..OffsetCommitValue::default()
        };
        GroupRecord::OffsetCommit {
            group: "g".to_string(),
            topic: "t".to_string(),
            partition,
            value: Some(value),
        }
    };
    for (producer, committed) in [(7, Some(true)), (8, Some(false)), (9, None)] {
        let (key, value) = record(producer as i32, producer).encode();
        let mut batch = RecordBatchBuilder::new()
            .producer(ProducerId(producer), ProducerEpoch(0), 0)
            .transactional();
        batch.append(1, Some(&key), value.as_deref(), &[]);
        append(batch.build());
        if let Some(committed) = committed {
            let marker = EndTxnMarker {
                committed,
                coordinator_epoch: 0,
            };
            append(marker.to_batch(1, ProducerId(producer), ProducerEpoch(0), LeaderEpoch(0)));
        }
    }
    assert_eq!(committed_when_loaded(&shard(&replica, &services())).await, [7]);
}

fn commit_as(producer: Producer, offset: i64) -> GroupRequest {
    match commit(offset) {
        GroupRequest::CommitOffsets(request) => GroupRequest::CommitInTransaction(producer, request),
        _ => unreachable!(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_ends_in_the_log_of_the_shard_and_an_older_producer_is_fenced_there() {
    let replica = replica();
    let services = services();
    let first = shard(&replica, &services);
    let of_epoch = |epoch| Producer {
        id: ProducerId(7),
        epoch: ProducerEpoch(epoch),
    };
    let ended = |epoch, coordinator_epoch, committed| TransactionEnd {
        marker: Marker {
            producer_id: ProducerId(7),
            epoch: ProducerEpoch(epoch),
            coordinator_epoch,
            has_own_epoch: false,
            connection: 1,
        },
        committed,
        decided_ms: None,
        only: None,
    };
    for (offset, is_committed) in [(1, true), (2, false)] {
        let written = first.ask(&CALLER, commit_as(of_epoch(1), offset)).unwrap().response().await;
        assert!(matches!(written, Ok(GroupResponse::CommitOffsets(_))));
        assert_ne!(committed(&first).await.unwrap(), [offset]);
        for _ in 0..2 {
            // The second time it is there already.
            let committed = first.end_transaction(&ended(1, 3, is_committed)).unwrap();
            committed.await.unwrap().unwrap();
        }
        assert_eq!(committed(&first).await.unwrap(), [1]);
    }
    first.ask(&CALLER, commit_as(of_epoch(2), 3)).unwrap().response().await.unwrap();
    assert_eq!(
        first.ask(&CALLER, commit_as(of_epoch(1), 4)).unwrap().response().await,
        Err(ErrorCode::InvalidProducerEpoch)
    );
    let Err(MarkerError::Refused(stale)) = first.end_transaction(&ended(2, 2, true)) else {
        panic!("an older coordinator ended it")
    };
    assert_eq!(stale.error_code(), ErrorCode::TransactionCoordinatorFenced);
    // Neither costs the others their coordinator. The next one finds the transaction as it is.
    assert_eq!(committed(&first).await.unwrap(), [1]);
    let second = shard(&replica, &services);
    assert_eq!(committed_when_loaded(&second).await, [1]);
    second.end_transaction(&ended(2, 3, true)).unwrap().await.unwrap().unwrap();
    assert_eq!(committed(&second).await.unwrap(), [3]);
}

#[tokio::test]
async fn members_of_all_shards_share_the_memory_of_the_broker() {
    use dohle_protocol::messages::join_group::JoinGroupRequestProtocol;
    let join = || {
        let protocol = JoinGroupRequestProtocol {
            name: "range".to_string(),
            ..JoinGroupRequestProtocol::default()
        };
        GroupRequest::Join(JoinGroupRequest {
            group_id: "g".to_string(),
            protocol_type: "consumer".to_string(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 10_000,
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        })
    };
    let caller = Caller { api_version: 3, ..CALLER };
    let services = services();
    let (full, ended) = (shard(&replica(), &services), shard(&replica(), &services));
    let _joining = ended.ask(&caller, join()).unwrap();
    let taken = services.client_bytes.load(Ordering::Relaxed);
    assert!(taken > 0);
    services
        .client_bytes
        .fetch_add(limits::GROUP_MEMBER_BYTES_MAX - taken, Ordering::Relaxed);
    let Ok(GroupResponse::Join(refused)) = full.ask(&caller, join()).unwrap().response().await else {
        panic!("unexpected response");
    };
    assert_eq!(refused.error_code, ErrorCode::GroupMaxSizeReached.code());
    ended.end();
    assert_eq!(
        services.client_bytes.load(Ordering::Relaxed),
        limits::GROUP_MEMBER_BYTES_MAX - taken
    );
    let _joining = full.ask(&caller, join()).unwrap();
    assert_eq!(services.client_bytes.load(Ordering::Relaxed), limits::GROUP_MEMBER_BYTES_MAX);
}
