//! What is wrong with a cluster, who causes it, and what to do: the one source of `dohle status`, `dohle explain`, the console's
//! diagnosis and the support bundle. It is a client of any cluster.
//!
//! `collect` queries the nodes and keeps their responses as `snapshot`. `check` turns those into a [`report::Report`] with [`findings`].
//! [`causes`] and [`advice`] then check each finding's possible causes and remedies against the snapshot.
//! An [`explanation::Explanation`] has the findings about one [`Subject`], with its tables and its timeline. Only `collect` does I/O.

pub mod advice;
pub mod causes;
mod check;
mod collect;
pub mod explanation;
pub mod findings;
mod limits;
pub mod poison;
pub mod report;
mod snapshot;
mod subject;

use std::time::Duration;

use dohle_client::{Admin, ClientError};
use dohle_protocol::observations::ObservationRequest;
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
