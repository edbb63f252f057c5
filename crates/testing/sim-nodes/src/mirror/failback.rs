//! The first cluster follows the second. Then a consumer reads the same from each of its replicas as from the second cluster.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use dohle_client::Admin;
use dohle_protocol::messages::mirror::MirrorRequest;

use super::operator::{Operator, creation};
use super::{logs, sleep_up_to};
use crate::clients::Shared;
use crate::history::{History, Log, RecordAtOffset, key_of};
use crate::time::{retry, secs};
use crate::topics::{ACCOUNTS, ARCHIVE, EVENTS, TABLE, TRACES};
use crate::{balancing, operator, os, store, trace};

pub(super) fn run(shared: &Shared, fragile_topics: &[String], has_failed_over: bool) {
    let second = shared.mirror();
    // Only the records that the first cluster has not uploaded can be set aside.
    if second.is_tiered() && os::below(2) == 0 {
        store::fail_for(100, secs(20));
    }
    shared.cluster.restart_all();
    let mut main = Operator::new(shared, &shared.cluster, fragile_topics);
    main.has_surplus = has_failed_over;
    sleep_up_to(secs(5));
    let create = MirrorRequest {
        is_failback: true,
        ..creation(second, &shared.cluster)
    };
    let standby = second.admin();
    if retry("the partitions", async || {
        Ok(event_partitions(&main.admin).await? > event_partitions(&standby).await?)
    }) {
        retry("the refusal of the failback", async || match main.call(&create).await {
            Ok(status) => trace::fail(format!("wrong mirror: a partition that was never mirrored fails back: {status:?}")),
            Err(error) if format!("{error:#}").contains("Delete it here to copy it anew") => Ok(()),
            Err(error) => Err(error),
        });
        retry("the deletion", async || {
            let _ = main.admin.delete_topic(EVENTS).await;
            ensure!(event_partitions(&main.admin).await? == 0, "the topic is still there");
            Ok(())
        });
        trace::count("mirror: failback refused for a new partition");
    }
    retry("the failback", async || main.call(&create).await);
    // The transactions of the killed clients time out.
    logs(shared, true);
    main.verify(second);
    balancing::settle(&main.admin, &shared.cluster);
    main.with_each_leader(|| {
        main.verify(second);
        check_equal(shared);
    });
    trace::count("mirror: failed back");
}

async fn event_partitions(admin: &Admin) -> Result<usize> {
    Ok(operator::partitions(admin).await?.keys().filter(|it| *it.topic == *EVENTS).count())
}

fn check_equal(shared: &Shared) {
    let (ours, theirs) = (logs(shared, false), logs(shared, true));
    let history = shared.history.borrow();
    for (partition, theirs) in &theirs {
        let Some(ours) = ours.get(partition) else {
            trace::fail(format!("lost partition: {partition} after a failback"));
        };
        let topic = &*partition.topic;
        // Each cluster has deleted on its own.
        let start = if matches!(topic, ARCHIVE | TRACES) {
            ours.start.max(theirs.start)
        } else {
            0
        };
        let events_start = |log: &Log| (topic == EVENTS).then_some(log.start);
        let [here, there] = [ours, theirs].map(|log| (events_start(log), log.end, contents(&history, topic, log, start)));
        if here != there {
            trace::fail(format!("the logs differ after a failback: {partition} is {here:?}, not {there:?}"));
        }
    }
}

/// The records from `start` on. Of a compacted log, only the latest value of each key.
fn contents(history: &History, topic: &str, log: &Log, start: i64) -> Vec<RecordAtOffset> {
    let mut latest = BTreeMap::new();
    for &(offset, id) in log.records.iter().filter(|(offset, _)| *offset >= start) {
        match (topic, history.tombstones.get(&id)) {
            (ACCOUNTS, Some(deleted)) => latest.remove(deleted),
            (ACCOUNTS, None) => latest.insert(id, (offset, id)),
            (TABLE, _) => latest.insert(key_of(id), (offset, id)),
            _ => latest.insert(offset as usize, (offset, id)),
        };
    }
    latest.into_values().collect()
}
