//! The end of a workload: lets the cluster recover, and compares it with what the clients were told.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use dohle_client::Admin;
use dohle_protocol::node_report::flush_step;

use crate::clients::{CONSUMER_GROUP, COPIER_GROUP, STREAMS_GROUP, Shared, tables};
use crate::history::Logs;
use crate::os::now;
use crate::plan::Client;
use crate::time::{TIMEOUT, retry, retry_within, sleep};
use crate::topics::{ARCHIVE, EVENTS, JOBS, METRICS};
use crate::{advice, audit, balancing, operator, trace};

pub(crate) fn run(shared: &Shared) {
    let cluster = &shared.cluster;
    retry("the cluster to recover", async || operator::set_up(shared).await);
    let admin = cluster.admin();
    balancing::settle(&admin, cluster);
    wait_for_health(shared, &admin);
    reveal_cached_corruption(shared, &admin);
    wait_for_progress(shared);
    shared.kill_clients(|client| {
        matches!(
            client,
            Client::Producer | Client::Transactor | Client::OffsetCommitter | Client::Replayer
        )
    });
    sleep(Duration::from_secs(1));
    let logs = check_contents(shared, &admin);
    check_groups(shared, &admin, &logs);
    shared.kill_clients(|_| true);
    // Other replicas must have the same contents, and other coordinators must load the same state.
    if let Some((_, log)) = logs.iter().find(|(partition, _)| *partition.topic == *ARCHIVE) {
        let history = &mut *shared.history.borrow_mut();
        (history.archive_start_min, history.archive_start_max) = (log.start, log.start);
        shared.deletions.borrow_mut().disabling_tiering = 0;
    }
    check_search_by_time(shared);
    for _ in 1..cluster.replication_factor().max(2) {
        retry("a reassignment", async || operator::prefer_followers(&admin).await);
        retry("new leaders", async || operator::elect_preferred(&admin).await);
        let logs = check_contents(shared, &admin);
        if shared.clients.contains(&Client::Copier) {
            shared.check(|history| history.check_copy(&logs));
        }
        check_search_by_time(shared);
    }
    for step in [flush_step::UPLOAD, flush_step::BACK_UP]
        .into_iter()
        .filter(|_| cluster.is_tiered())
    {
        retry("a flush to begin", async || audit::flush(&admin, cluster, step).await);
        retry("a flush", async || audit::flush(&admin, cluster, flush_step::POLL).await);
    }
    wait_for_health(shared, &admin);
}

/// A leader serves a corrupted batch intact while it is in its tail cache. New leaders read the disk, and the operator follows the advice.
fn reveal_cached_corruption(shared: &Shared, admin: &Admin) {
    if shared.drawn_topics.is_empty() || shared.corrupted.borrow().is_empty() {
        return;
    }
    retry("a reassignment", async || operator::prefer_followers(admin).await);
    retry("new leaders", async || operator::elect_preferred(admin).await);
    advice::recover(shared);
    wait_for_health(shared, admin);
}

/// The leader's time indexes agree with its records.
fn check_search_by_time(shared: &Shared) {
    if !shared.drawn_topics.contains_key(METRICS) {
        return;
    }
    let partition = shared.cluster.partition(METRICS, 0);
    let records = partition.records();
    for time in records.iter().step_by(records.len() / 6 + 1).map(|record| record.timestamp_ms) {
        let expected = records
            .iter()
            .find(|record| record.timestamp_ms >= time)
            .map(|record| record.offset);
        let found = partition.offset(time);
        if expected != Some(found) {
            trace::fail(format!(
                "wrong offset for a time: {found} of {partition} for {time}, not {expected:?}"
            ));
        }
    }
}

pub(crate) fn wait_for_progress(shared: &Shared) {
    shared.progress.borrow_mut().clear();
    let all_work = async || {
        let stuck = Vec::from_iter(shared.clients.iter().filter(|client| !shared.progress.borrow().contains(client)));
        ensure!(stuck.is_empty(), "{stuck:?}");
        Ok(())
    };
    retry("progress of all clients", all_work);
}

fn wait_for_health(shared: &Shared, admin: &Admin) {
    retry("a healthy status", async || audit::health(admin, shared).await);
}

pub(crate) fn check_contents(shared: &Shared, admin: &Admin) -> Logs {
    let logs = retry("the logs", async || audit::logs(admin, shared).await);
    shared.check(|history| history.check_logs(&logs));
    if let Some(group) = retry("committed offsets", async || audit::lost_commit(admin, shared).await) {
        trace::fail(format!("lost offset commit: {group}"));
    }
    if let Some(group) = retry("deleted groups", async || audit::undeleted_group(admin, shared).await) {
        trace::fail(format!("deleted group is back: {group}"));
    }
    logs
}

pub(crate) fn check_groups(shared: &Shared, admin: &Admin, logs: &Logs) {
    let has = |client| shared.clients.contains(&client);
    if has(Client::ClassicMember) || has(Client::ConsumerMember) {
        wait_for_backlog("the consumer group", async || audit::caught_up(admin, CONSUMER_GROUP, logs).await);
        shared.check(|history| history.check_consumed(logs, EVENTS));
    }
    if has(Client::StreamsMember) {
        wait_for_backlog("the Streams group", async || audit::caught_up(admin, STREAMS_GROUP, logs).await);
        shared.check(|history| history.check_streamed(logs));
    }
    if has(Client::Copier) {
        wait_for_backlog("the copiers", async || audit::caught_up(admin, COPIER_GROUP, logs).await);
    }
    for topic in tables::topics_of(shared).into_iter().filter(|_| has(Client::TableWriter)) {
        wait_for_backlog(&format!("the table {topic}"), async || {
            tables::check(shared, admin, topic, logs).await
        });
    }
    let consumed = async || {
        shared
            .history
            .borrow()
            .check_consumed(logs, JOBS)
            .map_err(|violation| anyhow!(violation.0))
    };
    wait_for_backlog("the share group", consumed);
}

/// Waits for a group to catch up. Its backlog grows with the run, and its members pause after each fetch.
fn wait_for_backlog(what: &str, attempt: impl AsyncFnMut() -> Result<()>) {
    retry_within(TIMEOUT.max(now() / 4), what, attempt);
}
