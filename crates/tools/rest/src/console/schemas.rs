//! Console endpoints for the schema registry, which is asked as the console's user.

use std::collections::BTreeMap;

use dohle_registry_client::{Reference, RegistryClient, RegistryError, path_segment};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::RestError;
use crate::response::{Parameters, RestResult, json};

#[derive(Deserialize)]
pub(super) struct Named {
    subject: String,
    version: Option<i32>,
}

/// Null if there is no registry.
pub(super) async fn list(caller: Caller) -> RestResult {
    let Some(registry) = caller.proxy.registry_for(&caller) else {
        return Ok(json(&Value::Null));
    };
    let subjects = get(&registry, "/subjects?subjectPrefix=:*:").await?;
    // The names do without the rest: with their texts, the schemas may exceed the limit of a response.
    let latest = get(&registry, "/schemas?latestOnly=true&subjectPrefix=:*:")
        .await
        .unwrap_or_default();
    let latest = latest.as_array().into_iter().flatten();
    let latest: BTreeMap<&str, &Value> = latest.filter_map(|version| Some((version["subject"].as_str()?, version))).collect();
    let rows = subjects.as_array().into_iter().flatten().filter_map(Value::as_str).map(|name| {
        let version = latest.get(name).copied();
        json!({
            "name": name, "type": version.map(schema_type),
            "version": version.map(|version| &version["version"]), "id": version.map(|version| &version["id"]),
        })
    });
    Ok(json(&rows.collect::<Value>()))
}

pub(super) async fn subject(caller: Caller, Parameters(named): Parameters<Named>) -> RestResult {
    let (registry, subject) = (registry(&caller)?, path_segment(&named.subject));
    let versions = get(&registry, &format!("/subjects/{subject}/versions")).await?;
    // Settings need a permission of their own.
    let config = get(&registry, &format!("/config/{subject}?defaultToGlobal=true"))
        .await
        .unwrap_or_default();
    Ok(json(&json!({"versions": versions, "compatibility": config["compatibilityLevel"]})))
}

pub(super) async fn default_level(caller: Caller) -> RestResult {
    Ok(json(
        &get(&registry(&caller)?, "/config?defaultToGlobal=true").await?["compatibilityLevel"],
    ))
}

pub(super) async fn version(caller: Caller, Parameters(named): Parameters<Named>) -> RestResult {
    let path = format!(
        "/subjects/{}/versions/{}",
        path_segment(&named.subject),
        named.version.unwrap_or(-1)
    );
    let found = get(&registry(&caller)?, &path).await?;
    Ok(json(&shown(&found, &named.subject)))
}

/// A registry's response for a schema of `subject`, as the page takes it.
pub(super) fn shown(found: &Value, subject: &str) -> Value {
    json!({
        "subject": subject, "version": found["version"], "id": found["id"], "type": schema_type(found), "text": found["schema"],
        "references": references(found, subject),
    })
}

/// The page links to their subjects, so these are named with their contexts.
fn references(version: &Value, subject: &str) -> Value {
    let references = Reference::list_from_json(&version["references"]).unwrap_or_default();
    let shown = |used: &Reference| json!({"name": used.name, "subject": used.subject_from(subject), "version": used.version});
    references.iter().map(shown).collect()
}

fn schema_type(version: &Value) -> &str {
    version["schemaType"].as_str().unwrap_or("AVRO")
}

pub(super) fn registry(caller: &Caller) -> Result<RegistryClient, RestError> {
    let registry = caller.proxy.registry_for(caller);
    registry.ok_or_else(|| RestError::not_found("There is no schema registry."))
}

pub(super) async fn get(registry: &RegistryClient, path: &str) -> Result<Value, RestError> {
    registry.request("GET", path, None).await.map_err(|error| refusal(&error))
}

/// Never 401: the page would log its user out.
pub(super) fn refusal(error: &RegistryError) -> RestError {
    match error.status() {
        Some(401 | 403) => RestError::forbidden(error.to_string()),
        Some(404) => RestError::not_found(error.to_string()),
        Some(400 | 409 | 422) => RestError::unprocessable(error.to_string()),
        None if error.is_invalid_schema() => RestError::unprocessable(error.to_string()),
        _ => RestError::unavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_lies_in_the_context_of_the_subject_that_has_it() {
        let reference = |subject: &str| json!([{"name": "Address", "subject": subject, "version": 2}]);
        for (referrer, written, linked) in [
            ("orders", "address", "address"),
            (":.eu:orders", "address", ":.eu:address"),
            (":.eu:orders", ":.us:address", ":.us:address"),
        ] {
            assert_eq!(references(&json!({"references": reference(written)}), referrer), reference(linked));
        }
        assert_eq!(references(&json!({}), "orders"), json!([]));
    }
}
