//! Finds the schemas of a topic's keys and values, and encodes JSON with them for the console's Produce dialog.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dohle_records::decoding::type_name;
use dohle_records::subjects::latest;
use dohle_registry_client::path_segment;
use dohle_schema::JsonStyle;
use dohle_schema::framing::{self, SchemaId};
use dohle_service::bulk;
use serde::Deserialize;
use serde_json::{Value, json};

use super::schemas::{get, refusal, registry, shown};
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_ENCODED_BYTES_MAX;
use crate::response::{Parameters, RestResult, json};

#[derive(Deserialize)]
pub(super) struct Wanted {
    /// `TOPIC-key` or `TOPIC-value`.
    subject: String,
    /// The id or GUID that a record names.
    id: Option<String>,
}

/// The schema that a record names, or else the latest of the subject. Null if there is neither.
pub(super) async fn of_record(caller: Caller, Parameters(wanted): Parameters<Wanted>) -> RestResult {
    let found = find(&caller, &wanted).await?;
    Ok(json(
        &found.map(|found| shown(&found, found["subject"].as_str().unwrap_or_default())),
    ))
}

/// Whether the schema that `id` stands for under the subject `source` is a version of `target`, with that id.
pub(super) async fn is_version_of(caller: &Caller, id: SchemaId, source: &str, target: &str) -> Result<bool, RestError> {
    let wanted = |subject: &str| Wanted {
        subject: subject.to_owned(),
        id: Some(id.to_string()),
    };
    let written = find(caller, &wanted(source)).await?;
    let read = find(caller, &wanted(target)).await?;
    Ok(written
        .zip(read)
        .is_some_and(|(written, read)| read["subject"] == target && read["schema"] == written["schema"]))
}

async fn find(caller: &Caller, Wanted { subject, id }: &Wanted) -> Result<Option<Value>, RestError> {
    let Some(registry) = caller.proxy.registry_for(caller) else {
        return Ok(None);
    };
    let Some(id) = id else {
        return latest(&registry, subject).await.map_err(|error| refusal(&error));
    };
    let (id, hint) = match id.parse::<i64>() {
        Ok(id) => (id, subject.clone()),
        Err(_) => {
            let first = &get(&registry, &format!("/schemas/guids/{}/ids", path_segment(id))).await?[0];
            (
                first["id"].as_i64().unwrap_or_default(),
                format!(":{}:", first["context"].as_str().unwrap_or(".")),
            )
        }
    };
    let uses = get(
        &registry,
        &format!("/schemas/ids/{id}/versions?deleted=true&subject={}", path_segment(&hint)),
    )
    .await?;
    let uses = uses
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|used| used["subject"].as_str().zip(used["version"].as_i64()));
    let Some((name, version)) = uses.max_by_key(|(name, version)| (name == subject, *version)) else {
        return Ok(None);
    };
    get(
        &registry,
        &format!("/subjects/{}/versions/{version}?deleted=true", path_segment(name)),
    )
    .await
    .map(Some)
}

/// The ways to encode with the schema of [`of_record`], each with a template. Protobuf has one for each message.
pub(super) async fn encodings(caller: Caller, Parameters(wanted): Parameters<Wanted>) -> RestResult {
    let Some(found) = find(&caller, &wanted).await? else {
        return Ok(json(&json!([])));
    };
    let id = found["id"].as_i64().and_then(|id| i32::try_from(id).ok()).unwrap_or_default();
    let subject = found["subject"].as_str().unwrap_or(&wanted.subject);
    let schema = registry(&caller)?
        .schema_in(SchemaId::Id(id), subject)
        .await
        .map_err(|error| refusal(&error))?;
    let encodings = schema.templates().into_iter().map(|template| {
        json!({
            "subject": subject, "version": found["version"], "id": id, "type": type_name(schema.kind()),
            "message": template.message, "template": template.json,
        })
    });
    Ok(json(&encodings.collect::<Value>()))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Encode {
    subject: String,
    id: i32,
    message: Option<String>,
    /// In the style in which the console shows records.
    text: String,
}

/// The key or value in base64.
pub(super) async fn encode(caller: Caller, body: RequestBody) -> RestResult {
    let Encode {
        subject,
        id,
        message,
        text,
    } = body.parse()?;
    if text.len() > CONSOLE_ENCODED_BYTES_MAX {
        return Err(RestError::too_large(format!(
            "The console encodes at most {CONSOLE_ENCODED_BYTES_MAX} bytes of JSON."
        )));
    }
    let schema = registry(&caller)?
        .schema_to_write(SchemaId::Id(id), &subject)
        .await
        .map_err(|error| refusal(&error))?;
    let payload = bulk::run(text.len(), || schema.encode(&text, JsonStyle::Exact, message.as_deref()));
    let payload = payload.map_err(|error| RestError::unprocessable(format!("This does not match {subject}: {error}")))?;
    Ok(json(&STANDARD.encode(framing::frame(id, &payload))))
}
