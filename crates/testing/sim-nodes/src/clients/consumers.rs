//! Clients that read or commit offsets.

use std::time::Duration;

use anyhow::Result;
use dohle_client::consumer::{OffsetAndMetadata, Offsets, StartAt};
use dohle_client::{Admin, ConsumerRecord, ProducerRecord, TopicPartition};

use super::{CONSUMER_GROUP, COPIER_GROUP, POLL_TIMEOUT, Shared, id_of, producers, think};
use crate::history::RecordId;
use crate::plan::Client;
use crate::topics::{COPY, DELETE_RETENTION_KEY, EVENTS, TABLE};
use crate::{os, trace};

/// A commit that took longer may have been sent twice, and the delayed request could create its group again.
const PROMPT_COMMIT_MAX: Duration = Duration::from_secs(1);

pub(super) fn read(shared: &Shared, record: &ConsumerRecord) -> RecordId {
    let (id, partition) = (id_of(record), TopicPartition::new(record.topic.clone(), record.partition));
    tracing::debug!("read record {id} at {} of {partition}", record.offset);
    shared.check(|history| history.read(&partition, record.offset, id));
    id
}

fn member_of(group: &str, is_classic: bool) -> [(&str, &str); 3] {
    let protocol = if is_classic {
        ("session.timeout.ms", "10000")
    } else {
        ("group.protocol", "consumer")
    };
    [("group.id", group), ("max.poll.interval.ms", "30000"), protocol]
}

/// Members of both protocols share one group, which is upgraded and downgraded as they come and go.
pub(super) async fn consume(shared: &Shared, client: Client) -> Result<()> {
    let mut consumer = shared.consumer(&member_of(CONSUMER_GROUP, client == Client::ClassicMember)).await?;
    consumer.subscribe([EVENTS])?;
    loop {
        for record in consumer.poll(POLL_TIMEOUT).await? {
            let id = read(shared, &record);
            shared.history.borrow_mut().consumed.insert(id);
        }
        // A commit may fail during a rebalance.
        if consumer.membership().is_some() && consumer.commit().await.is_ok() {
            shared.completed(client);
        }
        think(3_000).await;
    }
}

pub(super) async fn copy(shared: &Shared, index: usize) -> Result<()> {
    let producer = producers::connect(shared, Some(format!("copier-{index}"))).await?;
    let mut consumer = shared.consumer(&member_of(COPIER_GROUP, shared.copiers_are_classic)).await?;
    consumer.subscribe([EVENTS])?;
    loop {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        if records.is_empty() {
            continue;
        }
        producer.begin_transaction()?;
        for record in records {
            read(shared, &record);
            producer.send(ProducerRecord::new(COPY, record.key, record.value)).await?;
        }
        producer
            .send_offsets_to_transaction(&consumer.positions(), &consumer.group_metadata()?)
            .await?;
        think(1_000).await;
        producer.commit_transaction().await?;
        tracing::debug!("committed {:?}", consumer.positions());
        shared.completed(Client::Copier);
        think(3_000).await;
    }
}

/// Reads old segments and objects while they are compacted, uploaded and deleted.
pub(super) async fn replay(shared: &Shared) -> Result<()> {
    let mut consumer = shared.consumer(&[]).await?;
    loop {
        let (topic, partition) = [(EVENTS, 0), (EVENTS, 1), (TABLE, 0)][os::below(3)];
        consumer.assign([(TopicPartition::new(topic, partition), StartAt::Earliest)]);
        for _ in 0..5 {
            let records = consumer.poll(POLL_TIMEOUT).await?;
            for record in &records {
                read(shared, record);
            }
            if !records.is_empty() {
                shared.completed(Client::Replayer);
            }
        }
        think(8_000).await;
    }
}

/// Commits once for each of many groups. The offset's metadata is the name of its group. If tombstones expire within the
/// run, it deletes some of the groups later.
pub(super) async fn commit_offsets(shared: &Shared) -> Result<()> {
    let admin = shared.admin().await?;
    let deletes_groups = shared.cluster.setting(DELETE_RETENTION_KEY).is_some();
    loop {
        let started = os::now();
        let group = format!("group-{}", started.as_micros());
        let offset = OffsetAndMetadata {
            metadata: group.clone(),
            ..OffsetAndMetadata::new(0)
        };
        let results = admin
            .alter_group_offsets(&group, &Offsets::from([(TopicPartition::new(EVENTS, 0), offset)]))
            .await?;
        results.into_values().collect::<Result<(), _>>()?;
        if deletes_groups && os::now() < started + PROMPT_COMMIT_MAX && os::below(2) == 0 {
            shared.history.borrow_mut().deletable_groups.push(group);
        } else {
            shared.history.borrow_mut().committed_groups.push(group);
        }
        shared.completed(Client::OffsetCommitter);
        think(4_000).await;
        delete_some_group(shared, &admin).await?;
    }
}

async fn delete_some_group(shared: &Shared, admin: &Admin) -> Result<()> {
    let count = shared.history.borrow().deletable_groups.len();
    // The groups pile up first, so that a replica can have a commit and miss the deletion.
    let index = os::below(count + 4);
    if index >= count {
        return Ok(());
    }
    let group = shared.history.borrow_mut().deletable_groups.swap_remove(index);
    if admin.delete_groups(std::slice::from_ref(&group)).await?.values().all(Result::is_ok) {
        trace::count("client: deleted a group");
        shared.history.borrow_mut().deleted_groups.push(group);
    }
    Ok(())
}
