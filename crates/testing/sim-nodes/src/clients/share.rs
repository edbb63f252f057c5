//! A member of the share group, which tells the checker how it may have lost its locks.

use std::time::Duration;

use anyhow::Result;
use dohle_client::share_consumer::AcknowledgeType;
use dohle_client::{ShareConsumer, ShareConsumerConfig, TopicPartition};
use dohle_protocol::messages::metadata::MetadataRequest;

use super::{POLL_TIMEOUT, REQUEST_TIMEOUT, SHARE_GROUP, Shared, consumers, think};
use crate::history::Hold;
use crate::os::{self, now};
use crate::plan::Client;
use crate::time::secs;
use crate::topics::JOBS;
use crate::{Cluster, trace};

/// The default of `share.record.lock.duration.ms`.
const LOCK_DURATION: Duration = secs(30);

pub(super) async fn work(shared: &Shared) -> Result<()> {
    let properties = shared.properties(&[("group.id", SHARE_GROUP), ("share.acknowledgement.mode", "explicit")]);
    let mut consumer = ShareConsumer::connect(ShareConsumerConfig::from_properties(&properties)?).await?;
    consumer.subscribe([JOBS]);
    let jobs = TopicPartition::new(JOBS, 0);
    let mut known_epoch = consumer.cluster().leader(&jobs).await?.epoch;
    let mut last_poll = (now(), known_epoch);
    loop {
        known_epoch = consumer.cluster().metadata().leader(&jobs).map_or(known_epoch, |it| it.epoch);
        // A poll can return what the one before has fetched.
        let (fetched_after, leader_epoch) = std::mem::replace(&mut last_poll, (now(), known_epoch));
        let mut accepted = Vec::new();
        for record in consumer.poll(POLL_TIMEOUT).await? {
            let id = consumers::read(shared, &record);
            if record.delivery_count == 1 && os::below(5) == 0 {
                consumer.acknowledge(&record, AcknowledgeType::Release)?;
            } else {
                consumer.acknowledge(&record, AcknowledgeType::Accept)?;
                accepted.push(id);
            }
        }
        shared.history.borrow_mut().consumed.extend(&accepted);
        think(2_000).await;
        if consumer.commit().await.is_err() || accepted.is_empty() {
            continue;
        }
        // The response with the records may have been delayed.
        let has_expired = now() + REQUEST_TIMEOUT >= fetched_after + LOCK_DURATION;
        let hold = Hold {
            time: fetched_after..now(),
            leader_epoch,
            may_have_ended: has_expired || os::with(|os| os.was_disconnected_since(fetched_after)),
        };
        let mut latest_epoch = known_epoch;
        if accepted.iter().any(|id| shared.history.borrow().was_accepted(*id)) {
            trace::count("client: a share record was accepted again");
            latest_epoch = latest_leader_epoch(shared.active()).await;
        }
        shared.check(|history| accepted.iter().try_for_each(|id| history.accept(*id, &hold, latest_epoch)));
        shared.completed(Client::ShareMember);
    }
}

/// The highest leader epoch of [`JOBS`] that any broker knows. It waits for those that are down.
async fn latest_leader_epoch(cluster: &Cluster) -> i32 {
    let request = MetadataRequest {
        topics: None,
        ..Default::default()
    };
    let mut latest = -1;
    for id in cluster.brokers() {
        let response = loop {
            match cluster.call_broker(id, &request).await {
                Ok(response) => break response,
                Err(_) => tokio::time::sleep(secs(1)).await,
            }
        };
        let jobs = response.topics.iter().filter(|topic| topic.name.as_deref() == Some(JOBS));
        latest = jobs
            .flat_map(|topic| &topic.partitions)
            .map(|it| it.leader_epoch)
            .fold(latest, i32::max);
    }
    latest
}
