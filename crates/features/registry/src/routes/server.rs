//! Routes about the registry itself.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Call, Outcome, respond};
use crate::subject::{DEFAULT_CONTEXT, context_of};

pub(crate) fn root(_: &Call<'_>) -> Outcome {
    respond(&json!({}))
}

pub(crate) fn types(_: &Call<'_>) -> Outcome {
    respond(&json!(["JSON", "PROTOBUF", "AVRO"]))
}

/// Serializers ask this first, and fall back to the topic's name if there are none.
pub(crate) fn associations(_: &Call<'_>) -> Outcome {
    respond(&json!([]))
}

pub(crate) fn cluster(call: &Call<'_>) -> Outcome {
    let clusters = json!({"kafka-cluster": call.environment.cluster_id, "schema-registry-cluster": "schema-registry"});
    respond(&json!({"id": "", "scope": {"path": [], "clusters": clusters}}))
}

pub(crate) fn deployment(_: &Call<'_>) -> Outcome {
    respond(&json!({"attributes": []}))
}

pub(crate) fn version(call: &Call<'_>) -> Outcome {
    respond(&json!({"version": call.environment.version, "commitId": ""}))
}

pub(crate) fn contexts(call: &Call<'_>) -> Outcome {
    let state = call.registry.read();
    let named = state
        .subjects
        .keys()
        .filter(|subject| subject.starts_with(":.") && call.sees(subject));
    let contexts: BTreeSet<&str> = named.map(|subject| context_of(subject)).chain([DEFAULT_CONTEXT]).collect();
    let prefix = call.parameter("contextPrefix").unwrap_or_default();
    respond(&json!(
        call.page(contexts.into_iter().filter(|context| context.starts_with(prefix)))?
    ))
}
