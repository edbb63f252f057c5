//! `--list --sort-by-size`.

use std::cmp::Reverse;
use std::collections::HashMap;

use anyhow::Context;
use dohle_client::admin::log_dirs::largest_replicas;
use dohle_client::cluster_metadata::Topic;
use dohle_client::{Admin, TopicPartition};
use futures_util::future::join_all;

use crate::limits::TIERED_SIZES_TIMEOUT;
use crate::listing::{Format, Listing, row};

/// The size of a topic is unknown if no broker reports one of its partitions.
pub(super) async fn list(admin: &Admin, topics: &[Topic], format: Format) -> anyhow::Result<()> {
    let brokers = Vec::from_iter(admin.cluster().metadata().brokers.keys().copied());
    let responses = join_all(brokers.iter().map(|id| admin.describe_log_dirs(*id, None))).await;
    let mut dirs = Vec::new();
    for (id, response) in brokers.iter().zip(responses) {
        dirs.extend(response.with_context(|| format!("Cannot read the sizes of the logs of broker {id}"))?);
    }
    let mut on_disk = HashMap::<_, i64>::new();
    for replica in dirs.iter().flat_map(|dir| &dir.replicas) {
        *on_disk.entry(replica.partition.topic.clone()).or_default() += replica.size_bytes.max(0);
    }
    let mut sizes = largest_replicas(dirs);
    sizes.extend(admin.tiered_sizes(TIERED_SIZES_TIMEOUT).await);
    let size_of = |topic: &Topic| -> Option<i64> {
        let partitions = topic.partitions.iter();
        partitions
            .map(|it| sizes.get(&TopicPartition::new(topic.name.clone(), it.index)))
            .sum()
    };
    let mut sized = Vec::from_iter(topics.iter().map(|topic| (topic, size_of(topic))));
    sized.sort_by_key(|(_, size)| Reverse(*size));
    let rows = sized
        .into_iter()
        .map(|(topic, size)| row![*topic.name, topic.partitions.len(), size, on_disk.get(&topic.name)]);
    Listing::new(["topic", "partitions", "size_bytes", "disk_bytes"], rows).print(format)
}
