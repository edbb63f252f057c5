//! Metrics of the local replicas: appends, syncs, log sizes, compaction, integrity and replication.

mod cleaner;
pub(crate) mod fetchers;
mod gauges;
mod integrity;
mod io_budget;
pub mod load_meter;
mod open_transactions;
pub(crate) mod replication;
mod spells;
mod stalls;
pub(crate) mod strays;
pub mod timings;
pub(crate) mod traffic;

use dohle_node_config::{ShardedCounter, ShardedHistogram, metrics};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::exponential_buckets;
use prometheus_client::registry::Registry;

use crate::produce::produced_batch::ProducedBatch;
use cleaner::CleanerMetrics;
use gauges::Gauges;
use integrity::IntegrityMetrics;
use io_budget::IoBudgetMetrics;
use open_transactions::OpenTransactionMetrics;
use replication::ReplicationMetrics;
use strays::StrayLogs;
use traffic::{TrafficMetrics, TrafficTotals};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TopicLabels {
    topic: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PolicyLabels {
    topic: String,
    policy: &'static str,
}

metrics! {
    pub struct ReplicaMetrics {
        appended_batches: ShardedCounter => "appended_batches", "Record batches appended by producers";
        appended_bytes: ShardedCounter => "appended_bytes", "Bytes of record batches appended by producers";
        direct_write_bytes: Counter => "direct_write_bytes", "Bytes written to logs with direct I/O";
        journal_writes: Counter => "journal_writes", "Writes to the journals of the log directories";
        journal_batched_writes: Counter => "journal_batched_writes", "Writes to the journals after which more appends were awaited";
        journal_limited_writes: Counter => "journal_limited_writes", "Writes to the journals under a detected or configured rate limit";
        syncs: ShardedCounter => "syncs", "Syncs of a log to disk";
        sync_records: ShardedHistogram = ShardedHistogram::new(exponential_buckets(1.0, 4.0, 10))
            => "sync_records", "Records made durable by one sync of a log: what group commit gathers";
        partitions: Gauge => "partitions", "Partitions that this broker holds";
        offline_log_dirs: Gauge => "offline_log_dirs", "Log directories that are offline after a failure";
        log_bytes: Family<TopicLabels, Gauge> => "log_size_bytes", "Size of a topic's logs on this broker";
        flush_policy: Family<PolicyLabels, Gauge> => "flush_policy", "1 for the flush policy that a topic has";
        pub(crate) cleaner: CleanerMetrics;
        pub(crate) integrity: IntegrityMetrics;
        pub(crate) strays: StrayLogs;
        io_budget: IoBudgetMetrics;
        traffic: TrafficMetrics;
        replication: ReplicationMetrics;
        open_transactions: OpenTransactionMetrics;
    }
}

impl ReplicaMetrics {
    pub fn register_traffic(&self, registry: &mut Registry) {
        self.traffic.register(registry);
    }

    /// The client traffic of a topic, or of all topics including deleted ones, as of the last scrape.
    pub fn traffic_totals(&self, topic: Option<&str>) -> TrafficTotals {
        self.traffic.totals(topic)
    }

    pub fn register_maintenance(&self, registry: &mut Registry) {
        self.cleaner.register(registry);
        self.integrity.register(registry);
        self.io_budget.register(registry);
    }

    pub fn register_partitions(&self, registry: &mut Registry) {
        self.replication.register(registry);
        self.open_transactions.register(registry);
    }

    pub(crate) fn appended(&self, batch: &ProducedBatch) {
        self.appended_batches.inc_by(1);
        self.appended_bytes.inc_by(batch.stored_bytes);
    }

    /// Counts one sync of a log, which has made this many records durable.
    pub(crate) fn synced(&self, records: i64) {
        self.syncs.inc_by(1);
        self.sync_records.observe(records as f64);
    }

    fn set(&self, gauges: &Gauges) {
        self.partitions.set(gauges.partitions as i64);
        self.offline_log_dirs.set(gauges.offline_log_dirs as i64);
        // Clear the series, so that those of deleted topics disappear.
        self.log_bytes.clear();
        self.flush_policy.clear();
        for topic in &gauges.topics {
            self.log_bytes
                .get_or_create(&TopicLabels {
                    topic: topic.topic.clone(),
                })
                .set(topic.log_bytes as i64);
            self.flush_policy
                .get_or_create(&PolicyLabels {
                    topic: topic.topic.clone(),
                    policy: topic.flush_policy,
                })
                .set(1);
        }
        self.traffic.add(&gauges.topics);
        self.cleaner.set(&gauges.cleaner);
        self.integrity.set_damaged_partitions(gauges.damaged_partitions);
        self.replication.set(&gauges.replication);
        self.open_transactions.set(&gauges.open_transactions);
    }
}

#[cfg(test)]
mod tests {
    use super::gauges::TopicGauges;
    use super::open_transactions::{OldestTransaction, OpenTransactionGauges};
    use super::*;

    #[test]
    fn metrics_are_rendered_and_deleted_topics_disappear() {
        let metrics = ReplicaMetrics::default();
        let mut registry = Registry::with_prefix("dohle");
        metrics.register(&mut registry);
        metrics.register_traffic(&mut registry);
        metrics.register_partitions(&mut registry);
        let render = |gauges| {
            metrics.set(&gauges);
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
            text
        };
        metrics.synced(3);
        let topic = TopicGauges {
            topic: "logs".to_string(),
            log_bytes: 42,
            flush_policy: "commit",
            traffic: [70, 1, 3, 0],
        };
        let open_transactions = OpenTransactionGauges {
            oldest: vec![OldestTransaction {
                topic: "logs".to_string(),
                partition: 3,
                open_for_ms: 4_999,
            }],
            left_out: 0,
        };
        let text = render(Gauges {
            partitions: 2,
            topics: vec![topic],
            open_transactions,
            ..Gauges::default()
        });
        for line in [
            "dohle_syncs_total 1",
            "dohle_sync_records_sum 3.0",
            "dohle_partitions 2",
            "dohle_topic_written_records_total{topic=\"logs\"} 3",
            "dohle_log_size_bytes{topic=\"logs\"} 42",
            "dohle_flush_policy{topic=\"logs\",policy=\"commit\"} 1",
            "dohle_partition_oldest_transaction_seconds{topic=\"logs\",partition=\"3\"} 4",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
        assert!(!render(Gauges::default()).contains("topic=\"logs\""));
    }
}
