//! Notices events that the topic has deleted before they were read: an outage was longer than its retention. A consumer skips them without a word.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use dohle_client::{Admin, Consumer, ConsumerRecord, TopicPartition};

/// How long events wait for the group to tell its offsets.
const ANSWER_MAX: Duration = Duration::from_secs(30);

pub(super) struct Expiry {
    group: String,
    /// The offset that should come next.
    expected: BTreeMap<TopicPartition, i64>,
}

impl Expiry {
    pub(super) fn new(group: String) -> Expiry {
        Expiry {
            group,
            expected: BTreeMap::new(),
        }
    }

    /// After each poll, before its records are delivered. Returns how many offsets were skipped because they are deleted.
    pub(super) async fn note(&mut self, consumer: &mut Consumer, polled: &[ConsumerRecord]) -> usize {
        self.expected.retain(|partition, _| consumer.position(partition).is_some());
        let mut total = 0;
        for (partition, run) in crate::kafka::runs(polled) {
            let log_start = consumer.ends(&partition).map_or(0, |ends| ends.log_start);
            let mut expected = self.expected.get(&partition).copied();
            if expected.is_none() && log_start > 0 {
                expected = self.committed(Admin::new(Arc::clone(consumer.cluster())), &partition).await;
            }
            let mut expected = expected.unwrap_or(log_start);
            for record in run {
                // Gaps above the start are of transactions and compaction.
                let lost = record.offset.min(log_start) - expected;
                if lost > 0 {
                    tracing::error!(
                        "up to {lost} events of {partition} are lost: the topic has deleted them before they were delivered; \
                         raise its retention.ms and retention.bytes"
                    );
                    total += lost as usize;
                }
                expected = record.offset + 1;
            }
            self.expected.insert(partition, expected);
        }
        total
    }

    async fn committed(&self, admin: Admin, partition: &TopicPartition) -> Option<i64> {
        let asked = admin.list_group_offsets(slice::from_ref(&self.group));
        let offsets = tokio::time::timeout(ANSWER_MAX, asked)
            .await
            .ok()?
            .ok()?
            .remove(&self.group)?
            .ok()?;
        Some(offsets.get(partition)?.offset).filter(|offset| *offset >= 0)
    }
}
