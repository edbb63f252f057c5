//! What is wrong with a cluster, who causes it, and what to do: the one source of `dohle status`, `dohle explain`, the console's
//! diagnosis and the support bundle. It is a client of any cluster.
//!
//! `collect` queries the nodes and keeps their responses as `snapshot`. `check` turns those into a [`report::Report`] with [`findings`].
//! [`causes`] and [`advice`] then check each finding's possible causes and remedies against the snapshot.
//! An [`explanation::Explanation`] has the findings about one [`Subject`], with its tables and its timeline. Only `collect` does I/O.
//!
//! [`access`] and [`reset_plan`] stand apart: they are what the tools and the console both work out before a change.

pub mod access;
pub mod advice;
pub mod causes;
mod check;
mod collect;
pub mod explanation;
pub mod findings;
pub mod group_state;
mod limits;
pub mod poison;
pub mod report;
pub mod reset_plan;
mod snapshot;
mod subject;

use std::cmp::Reverse;
use std::time::Duration;

use dohle_client::cluster::Topics;
use dohle_client::{Admin, ClientError};
use dohle_protocol::group_observations::{OFFSETS_DELETED, OFFSETS_RESET};
use dohle_protocol::observations::{Event, ObservationRequest};
pub use subject::{Subject, SubjectError};

use crate::collect::Scope;

/// Checks the health of the cluster. Each node has `timeout` to respond. Fails only if no broker provides the metadata.
pub async fn status(admin: &Admin, timeout: Duration) -> Result<report::Report, ClientError> {
    let snapshot = Box::pin(collect::collect(admin, timeout, &ObservationRequest::default(), Scope::Everything)).await?;
    Ok(check::check(&snapshot))
}

/// A cheaper [`status`], whose report is complete only for the nodes, the quorum and the partitions that take no writes.
pub async fn availability(admin: &Admin, timeout: Duration) -> Result<report::Report, ClientError> {
    let snapshot = Box::pin(collect::collect(
        admin,
        timeout,
        &ObservationRequest::default(),
        Scope::Availability,
    ))
    .await?;
    Ok(check::check(&snapshot))
}

/// The partitions in which groups stand still, as [`explain`] would name them.
pub async fn stalls(admin: &Admin, timeout: Duration) -> Result<Vec<poison::Stall>, ClientError> {
    let snapshot = Box::pin(collect::collect_observations(admin, timeout)).await?;
    Ok(poison::stalls(&snapshot))
}

/// What the brokers have observed of one group, or of all. A broker that does not respond in time adds nothing.
pub async fn observe_groups(admin: &Admin, timeout: Duration, group: Option<&str>) -> group_state::ObservedGroups {
    let wanted = ObservationRequest {
        with_history: group.is_some(),
        group: group.map(str::to_owned),
        ..ObservationRequest::default()
    };
    let responses = Box::pin(collect::observations(admin, timeout, &wanted)).await;
    group_state::ObservedGroups::of(&responses.into_iter().filter_map(|(id, it)| Some((id, it.ok()??))).collect())
}

/// The resets and deletions of the group's offsets that the brokers remember, the latest first. Fails only if no broker responds.
pub async fn offset_resets(admin: &Admin, timeout: Duration, group: &str) -> Result<Vec<Event>, ClientError> {
    admin.cluster().refresh_patiently(Topics::None).await?;
    let wanted = explanation::request(Some(&Subject::Group(group.to_owned())));
    let mut responses = Box::pin(collect::observations(admin, timeout, &wanted)).await;
    if responses.iter().any(|(_, response)| response.is_ok()) {
        responses.retain(|(_, response)| response.is_ok());
    }
    let mut resets = Vec::new();
    for (_, response) in responses {
        let events = response?.into_iter().flat_map(|it| it.events.into_iter().chain(it.earlier_events));
        resets.extend(events.filter(|event| event.kind == OFFSETS_RESET || event.kind == OFFSETS_DELETED));
    }
    resets.sort_by_key(|event| Reverse(event.time_ms));
    Ok(resets)
}

/// Explains a subject, or the whole cluster if there is none. `server` is the flags that lead other tools to the cluster.
pub async fn explain(
    admin: &Admin,
    timeout: Duration,
    subject: Option<Subject>,
    server: &str,
) -> Result<explanation::Explanation, ClientError> {
    let request = explanation::request(subject.as_ref());
    let snapshot = Box::pin(collect::collect(admin, timeout, &request, Scope::Everything)).await?;
    Ok(explanation::explain(&snapshot, subject).with_server(server))
}
