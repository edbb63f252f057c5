//! Adds the cluster's history, and this broker's listeners, log directories and partitions, to the diagnostics for `dohle explain`.

use std::collections::BTreeSet;

use dohle_broker::cluster_history::Resource;
use dohle_broker::state::BrokerState;
use dohle_node_config::config::advertised;
use dohle_protocol::cluster_observations::{AdvertisedListener, DirectoryReport, PartitionAborts};
use dohle_protocol::id::BrokerId;
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest, Observations};
use dohle_protocol::partition_progress::{ProgressRequest, WantedPartition};
use dohle_replication_runtime::LogDirectory;
use dohle_service::bulk;
use dohle_storage::{DirState, StateChange};
use futures_util::future::join_all;

use super::change_authors;
use super::describe_log_dirs::shown;
use super::observations::Visibility;

pub(super) fn add(broker: &BrokerState, request: &ObservationRequest, visibility: &Visibility<'_>, observations: &mut Observations) {
    observations.rejecting = broker.replica_node.rejecting_partitions();
    observations.rejecting.retain(|it| visibility.topic(&it.topic));
    if visibility.cluster() {
        observations.listeners = listeners(broker);
    }
    if visibility.configs(Resource::Cluster) {
        observations.throttles = broker.replica_node.throttled_replicas();
        for throttle in &mut observations.throttles {
            throttle.topics.retain(|it| visibility.topic(&it.topic));
        }
    }
    if !request.with_history {
        return;
    }
    let history = &broker.cluster_history;
    let now_ms = observations.now_ms;
    let sees_cluster = visibility.cluster();
    let includes = |resource: Resource<'_>| match (resource, request.group.as_deref(), request.topic.as_deref()) {
        (Resource::Cluster, None, _) => sees_cluster,
        (Resource::Topic(name), None, wanted) => wanted.is_none_or(|wanted| wanted == name) && visibility.topic(name),
        (Resource::Group(id), wanted, None) => wanted.is_none_or(|wanted| wanted == id) && visibility.group(id),
        _ => false,
    };
    bulk::run_long(|| change_authors::add(broker, &includes, sees_cluster, observations));
    if request.client_id.is_some() {
        return;
    }
    observations.cluster_events = bulk::run_long(|| history.events(now_ms, &includes, &|resource| visibility.configs(resource)));
    if request.group.is_some() {
        return;
    }
    observations.has_dropped_events |= history.has_dropped(now_ms);
    for directory in broker.replicas.directories() {
        let changes = directory.disk().state_changes().into_iter();
        let events = changes.map(|change| directory_event(broker.config.node_id, &directory, &change, now_ms));
        observations.events.extend(events);
    }
}

fn listeners(broker: &BrokerState) -> Vec<AdvertisedListener> {
    let (image, id) = (broker.quorum.image(), BrokerId(broker.config.node_id));
    let endpoints = image.broker(id).into_iter().flat_map(|registered| &registered.endpoints);
    let listeners = endpoints.map(|endpoint| {
        let altered = advertised::altered(&image, id, &endpoint.name);
        let (host, port) = altered.map_or_else(|| (endpoint.host.clone(), endpoint.port), |it| (it.host, it.port));
        AdvertisedListener {
            name: endpoint.name.clone(),
            host,
            port: port.into(),
            ..AdvertisedListener::default()
        }
    });
    listeners.collect()
}

/// The aborted transactions in the partitions of these topics that this broker leads.
pub(super) async fn aborts(broker: &BrokerState, topics: &BTreeSet<&str>) -> Vec<PartitionAborts> {
    let mut request = ProgressRequest::default();
    let image = broker.quorum.image();
    for topic in topics.iter().filter_map(|name| image.topic(name)) {
        let led = topic.partitions.iter().filter(|(_, it)| it.leader.0 == broker.config.node_id);
        request.partitions.extend(led.map(|(index, _)| WantedPartition {
            topic: topic.name.to_string(),
            partition: index.0,
            with_aborts: true,
            ..WantedPartition::default()
        }));
    }
    let response = broker.groups.partition_progress(request).await;
    response.partitions.into_iter().flat_map(|progress| progress.aborts).collect()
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
