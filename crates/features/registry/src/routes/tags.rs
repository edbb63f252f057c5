//! Notes requests that find or edit the tags inside a schema's text. The registry stores those with the text, and does not interpret them.

use dohle_schema::SchemaType;
use serde_json::Value;

use super::Call;
use super::candidate::Candidate;
use crate::content::Content;
use crate::contract::Contract;
use crate::error::ApiError;
use crate::ignored::Ignored;
use crate::state::latest;

/// `findTags` finds nothing in a schema without tags, which is also the response without it.
pub(super) fn check_read(call: &Call<'_>, content: &Content) {
    if call.parameters("findTags").any(|tag| !tag.is_empty()) && has_tags(content) {
        call.ignore(Ignored::FindTags);
    }
}

/// Serializers send `propagateSchemaTags` with every registration, so it matters only if the latest version has tags to pass on.
pub(super) fn check_registration(call: &Call<'_>, candidate: &Candidate) {
    let body = &call.request.body;
    for (name, ignored) in [
        ("schemaTagsToAdd", Ignored::TagsToAdd),
        ("schemaTagsToRemove", Ignored::TagsToRemove),
    ] {
        if body
            .get(name)
            .is_some_and(|list| list.as_array().is_none_or(|list| !list.is_empty()))
        {
            call.ignore(ignored);
        }
    }
    let previous = || latest(&candidate.versions, false).map(|(_, version)| &*version.content);
    let propagates = body.get("propagateSchemaTags") == Some(&Value::Bool(true));
    let is_new = || candidate.find(call, printed(candidate).as_deref(), false).is_none();
    if propagates && previous().is_some_and(has_tags) && is_new() {
        call.ignore(Ignored::PropagateTags);
    }
}

/// Refuses a new version that would lack tags which the request asks for, if a rule goes by tags. It may be the one that encrypts a field.
pub(super) fn check_rules(call: &Call<'_>, candidate: &Candidate, contract: &Contract) -> Result<(), ApiError> {
    let ignored = call.request.ignored();
    let count = |text: &str| text.matches("tags").count();
    let loses_tags = latest(&candidate.versions, false).is_some_and(|(_, version)| count(&version.content.text) > count(&candidate.text));
    let lacks_tags = ignored.contains(&Ignored::TagsToAdd) || ignored.contains(&Ignored::PropagateTags) && loses_tags;
    if lacks_tags && contract.has_rule_for_tags() {
        let message = "The subject's rules depend on tags, and schemaTagsToAdd and propagateSchemaTags are not supported. Write the tags \
                       into the schema's text, or into metadata.tags.";
        return Err(ApiError::new(ApiError::UNPROCESSABLE, message));
    }
    Ok(())
}

fn printed(candidate: &Candidate) -> Option<String> {
    let schema = candidate.parse(dohle_schema::Strictness::Stored).ok()?;
    Some(candidate.printed(&schema))
}

fn has_tags(content: &Content) -> bool {
    match content.kind {
        SchemaType::Avro | SchemaType::Json => content.text.contains("\"confluent:tags\""),
        SchemaType::Protobuf => content.text.contains("_meta)") && content.text.contains("tags"),
    }
}
