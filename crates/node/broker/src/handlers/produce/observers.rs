//! Passes each produced batch to the broker's statistics. The replica has already passed it to its own.

use dohle_network::Transfer;
use dohle_protocol::client_observations::NO_TIMESTAMP;
use dohle_replication_runtime::{LocalReplica, ProducedBatch};

use super::Produce;

impl Produce<'_> {
    #[inline]
    pub(super) fn observe(&mut self, replica: &LocalReplica, batch: &ProducedBatch) {
        let (broker, ctx) = (self.broker, self.ctx);
        broker.kafka_counters.count_batch(&replica.topic);
        if broker.senders.is_watched() {
            let client_id = ctx.client_id.as_deref().unwrap_or_default();
            broker.senders.note(client_id, ctx.connection.peer_addr.ip(), &replica.topic, batch);
        }
        let mut counter = broker.client_observer.counter(ctx);
        if let Some(window) = self.window.take() {
            counter.add_window_use(window);
        }
        counter.add(Transfer {
            topic_id: replica.topic_id,
            topic: &replica.topic,
            written_partition: Some(replica.partition.0),
            bytes: batch.sent_bytes,
            records: batch.records,
            timestamp_age_ms: batch.timestamp_age_ms().unwrap_or(NO_TIMESTAMP),
            is_expired: replica.is_expired_on_arrival(batch),
        });
    }
}
