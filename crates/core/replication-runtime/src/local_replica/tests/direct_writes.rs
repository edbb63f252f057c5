//! Tests that a large append stays in memory only where nothing is acknowledged without a sync, and that no append waits for one.

use bytes::Bytes;
use dohle_replication::Acks;
use dohle_storage::Disk;
use dohle_storage::disk::Operation;

use super::replicated::{ME, OTHER, ask, of_two, records};
use super::*;

fn defaults() -> ReplicationSettings {
    ReplicationSettings {
        acks_one_skips_sync: true,
        ..FlushPolicy::Commit.into()
    }
}

fn large_batch() -> Bytes {
    let mut batch = RecordBatchBuilder::new().leader_epoch(LeaderEpoch(0));
    batch.append(1, None, Some(&vec![0; 300_000]), &[]);
    batch.build()
}

/// Appends as the leader or as a follower while no sync can begin, calls `change`, and returns whether the batch is in the file then.
fn is_written(disk: &FaultyDisk, replica: &Arc<LocalReplica>, acks: Acks, change: impl FnOnce()) -> bool {
    let directory = replica.directory();
    directory.committer().drain();
    let _no_sync = directory.committer().hold();
    if replica.check_leader().is_ok() {
        let wait = Arc::new(ProduceWait::default());
        let context = ProduceContext {
            acks,
            ..ProduceContext::of_coordinator(LeaderEpoch::NONE, 1)
        };
        replica.append(large_batch(), context, || wait.ticket(0).into()).unwrap();
    } else {
        replica.on_fetch_response(ask(replica).token, records(0), large_batch(), Instant::now());
    }
    change();
    let size = replica.inspect(PartitionLog::size_in_bytes).unwrap();
    assert!(size > 0);
    disk.len(Path::new("/data/t-0/00000000000000000000.log")).unwrap() == Some(size)
}

#[test]
fn a_write_is_deferred_only_by_a_sole_replica_that_syncs() {
    let alone = Assignment::alone(ME, LeaderEpoch(0));
    let leading = of_two(ME, 0, &[ME, OTHER]);
    for (settings, assignment, acks, waits) in [
        (defaults(), alone.clone(), Acks::Leader, true),
        (FlushPolicy::Os.into(), alone, Acks::All, false),
        (defaults(), leading.clone(), Acks::All, false),
        (defaults(), leading, Acks::Leader, false),
        (defaults(), of_two(OTHER, 0, &[OTHER]), Acks::All, false),
    ] {
        let disk = FaultyDisk::new();
        let replica = replica_on(&disk, settings);
        replica.assign(&assignment);
        assert_eq!(
            is_written(&disk, &replica, acks, || {}),
            !waits,
            "{settings:?} {assignment:?} {acks:?}"
        );
    }
}

fn add_a_replica(replica: &Arc<LocalReplica>) {
    assert!(replica.assign(&of_two(ME, 1, &[ME])));
}

fn stop_syncing(replica: &Arc<LocalReplica>) {
    replica.configure(&TopicSettings {
        log: Arc::default(),
        replication: FlushPolicy::Os.into(),
    });
}

#[test]
fn deferred_writes_are_flushed_when_syncing_stops_or_the_directory_goes_offline() {
    for (change, fails) in [add_a_replica, stop_syncing]
        .into_iter()
        .flat_map(|change| [(change, false), (change, true)])
    {
        let disk = FaultyDisk::new();
        let replica = replica_on(&disk, defaults());
        replica.assign(&Assignment::alone(ME, LeaderEpoch(0)));
        disk.fail(Operation::Write, ".log", io::ErrorKind::StorageFull, u64::from(fails));
        assert_eq!(is_written(&disk, &replica, Acks::All, || change(&replica)), !fails);
        assert_eq!(replica.directory().is_offline(), fails);
        if fails {
            assert_eq!(replica.writable_epoch(), Err(ErrorCode::KafkaStorageError));
        }
    }
}

#[test]
fn the_first_roll_of_a_busy_log_does_not_wait_for_a_sync() {
    let disk = FaultyDisk::new();
    let replica = replica_on(&disk, FlushPolicy::Os.into());
    replica.assign(&Assignment::alone(ME, LeaderEpoch(0)));
    let log = LogConfig {
        segment_bytes: 2 * limits::FIRST_SYNC_BYTES_MIN as u32,
        ..LogConfig::default()
    };
    replica.configure(&TopicSettings {
        log: Arc::new(log),
        replication: FlushPolicy::Os.into(),
    });
    let directory = replica.directory();
    let mut recovery_points = Vec::new();
    while replica.inspect(PartitionLog::segment_count).unwrap() == 1 {
        directory.committer().drain();
        recovery_points.push(replica.inspect(PartitionLog::recovery_point).unwrap());
        let syncs = disk.count(Operation::Sync);
        let _no_background_sync = directory.committer().hold();
        let wait = Arc::new(ProduceWait::default());
        let context = ProduceContext::of_coordinator(LeaderEpoch::NONE, 1);
        replica.append(large_batch(), context, || wait.ticket(0).into()).unwrap();
        assert_eq!(disk.count(Operation::Sync), syncs);
    }
    recovery_points.dedup();
    assert_eq!(
        recovery_points,
        [Offset(0), Offset(14)],
        "one sync, when half of the segment is full"
    );
}
