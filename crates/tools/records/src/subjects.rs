//! Finds out whether a topic has a schema: from the registry, or from its records.

use dohle_registry_client::{RegistryClient, RegistryError, path_segment};
use dohle_schema::framing::SchemaId;
use serde_json::Value;

use crate::bounds::Located;
use crate::decoding::Part;
use crate::limits::{SAMPLE_OFFSETS, SAMPLE_PARTITIONS, SAMPLE_TIMEOUT};
use crate::scan::{Origin, Pace, Scan};

/// The latest version of a subject such as `orders-value`: through an alias, or else in any context.
pub async fn latest(registry: &RegistryClient, subject: &str) -> Result<Option<Value>, RegistryError> {
    let path = |subject: &str| format!("/subjects/{}/versions/latest", path_segment(subject));
    match registry.request("GET", &path(subject), None).await {
        Err(error) if matches!(error.code(), Some(40401 | 40402)) => {}
        response => return response.map(Some),
    }
    let others = registry
        .request("GET", &format!("/subjects?subjectPrefix=:*:{}", path_segment(subject)), None)
        .await?;
    let is_namesake = |name: &&str| name.starts_with(":.") && name.splitn(3, ':').nth(2) == Some(subject);
    let other = others.as_array().into_iter().flatten().filter_map(Value::as_str).find(is_namesake);
    let Some(other) = other else { return Ok(None) };
    registry.request("GET", &path(other), None).await.map(Some)
}

/// The schema id of a recent value. `None` if some recent value has none, and also if none can be read.
pub async fn recent_schema_id(origin: &Origin) -> Option<SchemaId> {
    let sample = async {
        let stretches = Located::whole(origin)
            .await
            .stretches
            .into_iter()
            .filter(|(_, all)| !all.is_empty());
        let ends = stretches.map(|(index, all)| (index, all.start.max(all.end - SAMPLE_OFFSETS)..all.end));
        let mut scan = Scan::begin(origin, ends.take(SAMPLE_PARTITIONS).collect(), Pace::OnDemand)
            .await
            .ok()?;
        let mut found = None;
        while !scan.left().is_empty() {
            for record in scan.next().await.ok()?.iter().filter(|record| record.value.is_some()) {
                found = Some(Part::Value.framed(record)?.0);
            }
        }
        found
    };
    tokio::time::timeout(SAMPLE_TIMEOUT, sample).await.ok()?
}
