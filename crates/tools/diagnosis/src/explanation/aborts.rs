//! The table of the aborted transactions in a topic, or in the topics of a group.

use std::cmp::Reverse;

use dohle_protocol::cluster_observations::PartitionAborts;

use super::{Cell, Table};
use crate::limits::EXPLAIN_NAMED_MAX;
use crate::snapshot::ClusterSnapshot;

pub(super) fn table(snapshot: &ClusterSnapshot) -> Table {
    let mut partitions = Vec::from_iter(&snapshot.aborts);
    partitions.sort_by_key(|it| (Reverse(it.transactions), &it.topic, it.partition));
    let total = partitions.iter().fold(0_i64, |sum, it| sum.saturating_add(it.transactions));
    let readers = match snapshot.observed_groups.isolation() {
        Some("read_committed") => "This group skips their records",
        Some("read_uncommitted") => "This group gets their records, because it uses read_uncommitted",
        _ => "Consumers with read_uncommitted get their records",
    };
    let row = |it: &&PartitionAborts| {
        vec![
            Cell::text(&it.topic),
            Cell::number(it.partition.into()),
            Cell::number(it.transactions),
            Cell::number(it.first_offset),
            Cell::number(it.last_offset),
            Cell::number(it.producer_id),
        ]
    };
    Table {
        name: "aborted",
        title: format!("Aborted transactions on the brokers' disks, {total} in all. {readers}"),
        columns: &[
            ("topic", "TOPIC"),
            ("partition", "PARTITION"),
            ("transactions", "TRANSACTIONS"),
            ("first_offset", "LATEST FROM"),
            ("last_offset", "TO"),
            ("producer_id", "PRODUCER"),
        ],
        rows: partitions.iter().take(EXPLAIN_NAMED_MAX).map(row).collect(),
    }
}
