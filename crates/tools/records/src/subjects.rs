//! Finds the subject of a topic's keys or values.

use dohle_registry_client::{RegistryClient, RegistryError, path_segment};
use serde_json::Value;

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
