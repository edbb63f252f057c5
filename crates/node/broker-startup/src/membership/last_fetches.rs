//! Lets the followers of a stopping broker fetch the records that it has acknowledged with `acks=1`, as long as they make progress.

use dohle_protocol::id::Offset;
use dohle_replication_runtime::{LocalReplica, ReplicaNode};
use dohle_service::clock::steady_ms;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::limits::{HANDOVER_POLL, HANDOVER_STALL_MAX, LAST_FETCH_POLL, LAST_FETCH_STALL_MAX};

/// Moves the end of the hand-overs, `end_ms`, towards `deadline` whenever the followers have made progress. Never returns.
pub(super) async fn extend_handovers(node: &ReplicaNode, deadline: Instant, end_ms: &watch::Sender<i64>) {
    let mut before = 0;
    loop {
        sleep(HANDOVER_POLL).await;
        let topics = node.replicas.topics();
        let replicas = topics.iter().flat_map(|topic| topic.responsive_replicas());
        let led = replicas.filter_map(|replica| replica.replication_progress());
        let missing: i64 = led.filter_map(|it| Some(it.missing_below(it.handover_end?).sum::<i64>())).sum();
        if missing < std::mem::replace(&mut before, missing) {
            let time = HANDOVER_STALL_MAX.min(deadline.saturating_duration_since(Instant::now()));
            end_ms.send_replace(steady_ms() + time.as_millis() as i64);
        }
    }
}

/// For a broker that still leads, because no controller has moved its leaderships: rejects further writes of clients, and waits for all
/// in-sync followers, since the next controller may elect any of them. Logs the acknowledged records that they lack, and returns their
/// number.
pub(super) async fn wait(node: &ReplicaNode, deadline: Instant) -> i64 {
    node.services.close();
    let topics = node.replicas.topics();
    let replicas = topics.iter().flat_map(|topic| topic.responsive_replicas());
    // The ends are fixed now, because coordinators and clients with `acks=0` may go on writing.
    let ends = Vec::from_iter(replicas.filter_map(|replica| Some((replica, replica.replication_progress()?.log_end))));
    let (mut fewest, mut progressed) = (i64::MAX, Instant::now());
    loop {
        let missing: i64 = ends.iter().map(|(replica, end)| unconfirmed(replica, *end)).sum();
        if missing == 0 {
            return 0;
        }
        if missing < fewest {
            (fewest, progressed) = (missing, Instant::now());
        }
        let may_lose = || ends.iter().any(|(replica, _)| at_risk(replica) > 0);
        let stall = progressed.elapsed();
        if Instant::now() >= deadline || stall >= HANDOVER_STALL_MAX || (stall >= LAST_FETCH_STALL_MAX && !may_lose()) {
            return ends.iter().map(|(replica, _)| give_up(replica)).sum();
        }
        sleep(LAST_FETCH_POLL).await;
    }
}

fn unconfirmed(replica: &LocalReplica, end: Offset) -> i64 {
    replica.replication_progress().map_or(0, |it| it.missing_below(end).sum())
}

/// How many records the slowest follower lacks, up to the last one that was acknowledged with `acks=1`.
fn at_risk(replica: &LocalReplica) -> i64 {
    let progress = replica.replication_progress();
    progress.and_then(|it| it.missing_below(it.acks_one_end).max()).unwrap_or(0)
}

fn give_up(replica: &LocalReplica) -> i64 {
    let (topic, partition, records) = (&replica.topic, replica.partition.0, at_risk(replica));
    if records > 0 {
        tracing::warn!(
            "{topic}-{partition}: this broker stops as the leader; the next one may lack up to {records} records that were acknowledged \
             with acks=1"
        );
    }
    records
}
