//! Tests which producer state counts against `producer.state.max.bytes`, and which is evicted.

use std::sync::atomic::AtomicI64;

use dohle_protocol::id::{ProducerEpoch, ProducerId};
use dohle_storage::AppendContext;

use super::*;
use crate::limits::PRODUCER_ENTRY_BYTES;
use crate::maintenance::schedule::Task;
use crate::produce::producer_budget::ClientKey;

/// Writes a producer's first batch directly to the log, as a follower or recovery would.
fn write(replica: &Arc<LocalReplica>, id: i64, is_transactional: bool, now_ms: i64) {
    let batch = RecordBatchBuilder::new().producer(ProducerId(id), ProducerEpoch(0), 0);
    let mut batch = if is_transactional { batch.transactional() } else { batch };
    batch.append(now_ms, None, Some(b"value"), &[]);
    let context = AppendContext {
        leader_epoch: LeaderEpoch(0),
        now_ms,
        origin: AppendOrigin::Client,
        zstd_allowed: true,
        earlier_rejection: None,
        sequence_wait_ms: 0,
    };
    replica
        .lock()
        .unwrap()
        .storage
        .log
        .append_as_leader(batch.build(), context)
        .unwrap();
}

fn knows(replica: &LocalReplica, id: i64) -> bool {
    replica.inspect(|log| log.producers().get(ProducerId(id)).is_some()).unwrap()
}

#[test]
fn an_eviction_spares_connected_producers_open_transactions_and_other_clients() {
    let replica = leader_replica(FlushPolicy::Os);
    let services = Arc::clone(&replica.services);
    let now_ms = clock::now_ms();
    let budget = &services.producer_budget;
    services.set_producer_budget(100 * PRODUCER_ENTRY_BYTES);
    let connected = Arc::new(AtomicI64::new(1));
    budget.watch_connection(&connected);
    for id in 0..200 {
        let client = ClientKey::new("User:a", if id == 0 { "shop" } else { "job" });
        write(&replica, id, id == 2, now_ms - 60_000 + 100 * id);
        budget.on_first_batch(&replica, ProducerId(id), &client);
        if id == 80 {
            let delay = budget.throttle(&client, Duration::from_secs(5));
            assert_eq!(delay, Some(Duration::from_secs(5)), "the throttle comes before the eviction");
        }
    }
    assert_eq!(budget.usage().0, 200 * PRODUCER_ENTRY_BYTES);
    assert_eq!(services.schedule.take(|task| matches!(task, Task::ProducerEviction)).len(), 1);

    services.evict_producers();
    assert_eq!(budget.usage().0, 80 * PRODUCER_ENTRY_BYTES);
    assert_eq!([0, 1, 2, 3, 199].map(|id| knows(&replica, id)), [true, true, true, false, true]);
    drop(replica);
    assert_eq!(budget.usage().0, 0);
}

#[test]
fn loading_a_log_drops_expired_and_excess_producers() {
    let replica = leader_replica(FlushPolicy::Os);
    let services = &replica.services;
    let now_ms = clock::now_ms();
    write(&replica, 0, false, now_ms - LogConfig::default().producer_id_expiration_ms);
    (1..=20).for_each(|id| write(&replica, id, false, now_ms));
    services.producer_budget.admit_loaded(&replica);
    assert_eq!((knows(&replica, 0), replica.producer_count()), (false, 20));
    services.set_producer_budget(10 * PRODUCER_ENTRY_BYTES);
    services.producer_budget.admit_loaded(&replica);
    assert_eq!(replica.producer_count(), 8);
}
