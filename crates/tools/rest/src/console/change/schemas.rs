//! Plans that register a schema, and set a compatibility level.

use dohle_diagnosis::access::why_misleading;
use dohle_registry_client::{RegistryError, SchemaSource, path_segment};
use serde::Deserialize;
use serde_json::{Value, json};

use super::plan::{Effect, Failure, Plan, Preview, applied};
use crate::caller::Caller;
use crate::config::RegistryAccess;
use crate::console::schemas::{get, refusal, registry};
use crate::error::RestError;

const SUBJECT_NOT_FOUND: i32 = 40401;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Register {
    subject: String,
    /// As the registry's API has it.
    source: Value,
    /// The version that the user has edited.
    based_on: Option<i64>,
}

pub(super) async fn register(caller: Caller, wanted: Register) -> Result<Plan, RestError> {
    let Register { subject, source, based_on } = wanted;
    let source = SchemaSource::from_json(&source).ok().filter(|_| !subject.is_empty());
    let source =
        source.ok_or_else(|| RestError::unprocessable("A schema needs a subject, a type and a text, and each reference a version."))?;
    let client = registry(&caller)?;
    let mut preview = Preview::default();
    let path = format!("/subjects/{}/versions", path_segment(&subject));
    let latest = match client.request("GET", &path, None).await {
        Err(error) if error.code() == Some(SUBJECT_NOT_FOUND) => None,
        versions => versions
            .map_err(|error| refusal(&error))?
            .as_array()
            .and_then(|all| all.iter().filter_map(Value::as_i64).max()),
    };
    if let (None, Some(reason)) = (latest, why_misleading(&subject)) {
        return Err(RestError::unprocessable(format!(
            "No serializer would use the subject {subject:?}: {reason}."
        )));
    }
    if let (Some(latest), Some(based_on)) = (latest, based_on)
        && latest != based_on
    {
        let text = format!("You have edited version {based_on}, but the latest is {latest}. The new version lacks the changes in between.");
        preview.warn(format!("ignores version {latest}"), text);
    }
    let path = format!("/compatibility{path}?verbose=true");
    let checked = match client.request("POST", &path, Some(&source.to_json())).await {
        // Some registries say this of a new subject.
        Err(error) if error.code() == Some(SUBJECT_NOT_FOUND) => json!({"is_compatible": true}),
        response => response.map_err(|error| refusal(&error))?,
    };
    let messages: Vec<&str> = checked["messages"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    if checked["is_compatible"].as_bool() != Some(true) {
        return Err(RestError::unprocessable(format!(
            "The schema cannot be registered: {}",
            messages.join("; ")
        )));
    }
    preview.note_as("good", "The schema is compatible.");
    for message in messages {
        preview.warn(message, message);
    }
    Ok(preview.then(async move {
        must_be_writable(&caller)?;
        let registered = client.register(&subject, &source, false).await.map_err(|error| failure(&error))?;
        applied(format!(
            "The schema is version {} of {subject}, with id {}.",
            registered["version"], registered["id"]
        ))
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SetLevel {
    /// `None`: the registry's default.
    subject: Option<String>,
    level: String,
}

pub(super) async fn set_level(caller: Caller, wanted: SetLevel) -> Result<Plan, RestError> {
    let SetLevel { subject, level } = wanted;
    let client = registry(&caller)?;
    let path = subject.map_or_else(|| "/config".to_owned(), |subject| format!("/config/{}", path_segment(&subject)));
    let config = get(&client, &format!("{path}?defaultToGlobal=true")).await.unwrap_or_default();
    let mut preview = Preview::default();
    preview.replaces(
        "Compatibility",
        &json!(config["compatibilityLevel"].as_str().unwrap_or("unknown")),
        &json!(level),
    );
    if level == "NONE" {
        preview.warn(
            "no checks",
            "Any schema can then be registered, also one that consumers cannot read.",
        );
    }
    Ok(preview.then(async move {
        must_be_writable(&caller)?;
        let body = json!({"compatibility": level});
        client.request("PUT", &path, Some(&body)).await.map_err(|error| failure(&error))?;
        applied(format!("The level is {level}."))
    }))
}

/// An external registry sees the console's credentials, with which every user could change everything.
fn must_be_writable(caller: &Caller) -> Result<(), Failure> {
    let config = &caller.proxy.config;
    if config.authentication.is_some() && matches!(config.registry, RegistryAccess::External(_)) {
        let reason = "The external schema registry cannot check your permissions. Use the command instead.";
        return Err(Failure::unsent(RestError::forbidden(reason)));
    }
    Ok(())
}

fn failure(error: &RegistryError) -> Failure {
    let error = refusal(error);
    let effect = if error.status().is_client_error() {
        Effect::Refused
    } else {
        Effect::Unknown
    };
    Failure { error, effect }
}
