//! A table's consumer group. The member that is assigned partition 0 writes the whole table, and publishes its offsets and errors.
//!
//! The group avoids wasted work, shows the lag, and remembers that the table has existed. No writer starts from its offsets, and two owners at once do no harm.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::config::OffsetReset;
use dohle_client::consumer::{FetchLimits, OffsetAndMetadata, Offsets, RebalanceListener, StartAt};
use dohle_client::{Admin, ClientError, Consumer, TopicPartition};
use dohle_protocol::ErrorCode;
use dohle_service::clock::now_ms;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::error::{Error, Result};
use crate::limits::{BACKOFF, LEAVE_TIMEOUT, POLL_TIMEOUT, REPORT_INTERVAL_MAX};
use crate::table::Table;
use crate::topic::Topic;

/// Whether this process owns the table; `None` before the first assignment. An owner goes on writing during a rebalance.
pub(crate) type Ownership = watch::Sender<Option<bool>>;

/// Fetch limits that keep the group member from buffering records. It only holds the assignment; a session reads the records.
const NO_FETCHES: FetchLimits = FetchLimits {
    response_bytes: 1,
    response_wait: POLL_TIMEOUT,
    prefetch_bytes: 0,
    poll_bytes: 1,
};

struct Listener(Ownership);

impl RebalanceListener for Listener {
    fn assigned(&mut self, partitions: &[TopicPartition], starts: &mut BTreeMap<TopicPartition, StartAt>) {
        starts.extend(partitions.iter().map(|partition| (partition.clone(), StartAt::Latest)));
        self.0
            .send_replace(Some(partitions.iter().any(|partition| partition.partition == 0)));
    }
}

pub(crate) async fn run(table: Arc<Table>, ownership: Ownership, leave: CancellationToken) {
    let mut backoff = BACKOFF;
    let mut last_warning = String::new();
    while !leave.is_cancelled() {
        let mut member = new_consumer(&table);
        member.set_listener(Listener(ownership.clone()));
        if let Some(Err(error)) = leave.run_until_cancelled(Box::pin(take_part(&table, &mut member))).await {
            let message = format!("group {}: {error}", table.group_id());
            // An owner keeps writing without its group, so for it this is only a warning.
            if *ownership.borrow() != Some(true) {
                table.set_error(Some(&Error::Unavailable(message)));
            } else if message != last_warning {
                table.warn(&message);
                last_warning = message;
            }
        }
        let _ = tokio::time::timeout(LEAVE_TIMEOUT, publish(&table, &mut member, &mut Offsets::new())).await;
        // Ignore a failure to leave: the coordinator removes the member when its session expires.
        let _ = Box::pin(member.close(LEAVE_TIMEOUT)).await;
        backoff.wait(&leave).await;
    }
}

fn new_consumer(table: &Table) -> Consumer {
    let mut config = table.process.settings.consumer.clone();
    config.offset_reset = OffsetReset::Latest;
    config.group.as_mut().expect("group.id has a default").id = table.group_id();
    let mut consumer = Consumer::new(Arc::clone(&table.cluster), config);
    consumer.limit_fetches(NO_FETCHES);
    consumer
}

async fn take_part(table: &Table, member: &mut Consumer) -> Result<()> {
    member.subscribe([Arc::clone(&table.settings.topic)])?;
    let mut published = Offsets::new();
    let mut has_failed = false;
    loop {
        member.poll(POLL_TIMEOUT).await?;
        let result = publish(table, member, &mut published).await;
        if let (Err(error), false) = (&result, has_failed) {
            table.info(&format!("the group's offsets are not updated: {error}"));
        }
        has_failed = result.is_err();
    }
}

async fn publish(table: &Table, member: &mut Consumer, published: &mut Offsets) -> Result<()> {
    let partition = |index: usize| TopicPartition::new(Arc::clone(&table.settings.topic), index as i32);
    if !member.assignment().contains(&partition(0)) {
        published.clear();
        return Ok(());
    }
    let status = table.status.lock().clone();
    let mut offsets = Offsets::new();
    match &status.checkpoint {
        Some(checkpoint) => {
            for (index, position) in checkpoint.positions.iter().enumerate() {
                offsets.insert(partition(index), OffsetAndMetadata::new(position.next));
            }
        }
        None if published.is_empty() => offsets = member.committed(&[partition(0)]).await?,
        None => offsets.clone_from(published),
    }
    offsets.entry(partition(0)).or_insert_with(|| OffsetAndMetadata::new(0)).metadata = status.to_report(now_ms());
    if offsets != *published {
        member.commit_offsets(offsets.clone()).await?;
        *published = offsets;
    }
    Ok(())
}

/// How far the table had come, by partition, as far as this process or the group knows. Empty for a new table.
pub(crate) async fn reached_offsets(table: &Table) -> Result<Vec<i64>> {
    if let Some(checkpoint) = &table.status.lock().checkpoint {
        return Ok(checkpoint.positions.iter().map(|position| position.next).collect());
    }
    let groups = [table.group_id()];
    let listed = Admin::new(Arc::clone(&table.cluster)).list_group_offsets(&groups).await;
    match listed.and_then(|mut all| all.remove(&groups[0]).transpose()) {
        // `--once` needs no permission for the group.
        Err(ClientError::Refused {
            code: ErrorCode::GroupAuthorizationFailed,
            ..
        }) => Ok(Vec::new()),
        offsets => {
            let of_topic = offsets?
                .into_iter()
                .flatten()
                .filter(|(partition, _)| partition.topic == table.settings.topic);
            Ok(of_topic.map(|(_, committed)| committed.offset).collect())
        }
    }
}

/// Commits the table's offsets without joining the group. That fails while the group has a member, which commits them itself.
pub(crate) async fn publish_once(table: &Table) {
    let mut consumer = new_consumer(table);
    consumer.assign([(TopicPartition::new(Arc::clone(&table.settings.topic), 0), StartAt::Latest)]);
    let _ = tokio::time::timeout(LEAVE_TIMEOUT, publish(table, &mut consumer, &mut Offsets::new())).await;
}

/// Keeps the lag up to date, also while the writer waits.
pub(crate) async fn measure_lag(table: Arc<Table>) {
    loop {
        let ends = async { Topic::look_up(&table).await?.high_watermarks().await }.await;
        {
            let mut status = table.status.lock();
            status.lag = status
                .checkpoint
                .as_ref()
                .zip(ends.ok())
                .map(|(checkpoint, ends)| checkpoint.lag(&ends));
        }
        sleep(table.settings.commit_interval.clamp(POLL_TIMEOUT, REPORT_INTERVAL_MAX)).await;
    }
}
