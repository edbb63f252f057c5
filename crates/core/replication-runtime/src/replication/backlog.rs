//! Estimates how long a stop of this broker would have to wait for its successors.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::limits::BACKLOG_POLL;
use crate::replica_node::ReplicaNode;

impl ReplicaNode {
    /// How long it takes until each partition has a follower with the records that this broker has acknowledged with `acks=1` so far.
    /// Watches the followers for at most `limit`, and extrapolates from that. [`Duration::MAX`] if they make no progress.
    pub async fn backlog_time(&self, limit: Duration) -> Duration {
        let topics = self.replicas.topics();
        let replicas = topics.iter().flat_map(|topic| topic.responsive_replicas());
        let mut ends = Vec::from_iter(replicas.filter_map(|replica| Some((replica, replica.replication_progress()?.acks_one_end))));
        let mut count_missing = || {
            let mut sum = 0;
            ends.retain(|(replica, end)| {
                let missing = replica.replication_progress().and_then(|it| it.missing_below(*end).min());
                sum += missing.unwrap_or(0);
                missing > Some(0)
            });
            sum
        };
        let (began, at_first) = (Instant::now(), count_missing());
        let mut missing = at_first;
        while missing > 0 && began.elapsed() < limit {
            sleep(BACKLOG_POLL).await;
            missing = count_missing();
        }
        if missing == 0 {
            return began.elapsed();
        }
        let seconds = began.elapsed().as_secs_f64() * at_first as f64 / (at_first - missing) as f64;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
}
