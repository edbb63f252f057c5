//! Adds the cluster's history, this broker's log directories and its unwritable partitions to the diagnostics for `dohle explain`.

use dohle_broker::state::BrokerState;
use dohle_protocol::cluster_observations::DirectoryReport;
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest, Observations};
use dohle_replication_runtime::LogDirectory;
use dohle_service::bulk;
use dohle_storage::{DirState, StateChange};
use futures_util::future::join_all;

use super::describe_log_dirs::shown;
use super::observations::Visibility;

pub(super) fn add(broker: &BrokerState, request: &ObservationRequest, visibility: &Visibility<'_>, observations: &mut Observations) {
    observations.rejecting = broker.replica_node.rejecting_partitions();
    observations.rejecting.retain(|it| visibility.topic(&it.topic));
    if !request.with_history || request.group.is_some() || request.client_id.is_some() {
        return;
    }
    let history = &broker.cluster_history;
    let now_ms = observations.now_ms;
    let includes = |topic: &str| request.topic.as_deref().is_none_or(|wanted| wanted == topic) && visibility.topic(topic);
    observations.cluster_events = bulk::run_long(|| history.events(now_ms, visibility.cluster(), &includes));
    observations.has_dropped_events |= history.has_dropped(now_ms);
    for directory in broker.replicas.directories() {
        let changes = directory.disk().state_changes().into_iter();
        let events = changes.map(|change| directory_event(broker.config.node_id, &directory, &change, now_ms));
        observations.events.extend(events);
    }
}

fn directory_event(broker: i32, directory: &LogDirectory, change: &StateChange, now_ms: i64) -> Event {
    let (kind, what) = match &change.state {
        DirState::Writable => ("directory_recovered", "accepts writes again".to_owned()),
        DirState::RejectsWrites(reason) => ("directory_rejects_writes", format!("rejects writes: {reason}")),
        DirState::Offline(reason) => ("directory_offline", format!("went offline: {reason}")),
    };
    Event {
        time_ms: now_ms - change.at.elapsed().as_millis().min(HISTORY_MS as u128) as i64,
        kind: kind.to_owned(),
        message: format!("Log directory {} of broker {broker} {what}", shown(directory.path())),
        broker,
        ..Event::default()
    }
}

/// Reports the state and contents of the log directories. It waits only briefly for a disk that does not respond.
pub(super) async fn directories(broker: &BrokerState, request: &ObservationRequest) -> Vec<DirectoryReport> {
    let is_about_disks = request.with_history && request.group.is_none() && request.topic.is_none() && request.client_id.is_none();
    let mut reports = Vec::new();
    for directory in broker.replicas.directories() {
        reports.push(async move {
            let problem = match directory.disk().state_changes().pop().map(|change| change.state) {
                Some(DirState::RejectsWrites(reason) | DirState::Offline(reason)) => Some(reason),
                Some(DirState::Writable) | None => None,
            };
            DirectoryReport {
                path: shown(directory.path()),
                problem,
                contents: broker.replica_node.contents_of(&directory, is_about_disks).await,
                silence_ms: i64::try_from(directory.disk().watchdog().silence().as_millis()).unwrap_or(i64::MAX),
                ..DirectoryReport::default()
            }
        });
    }
    join_all(reports).await
}
