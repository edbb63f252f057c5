//! Routes that register a schema under a subject, or find its version there.

use std::sync::Arc;

use dohle_schema::{SchemaType, Strictness};
use serde_json::Value;

use super::candidate::Candidate;
use super::{Call, Outcome, compatibility, flaws, respond, tags, write};
use crate::access::Action;
use crate::content::{Content, number};
use crate::error::ApiError;
use crate::record::Change;
use crate::request::Decision;
use crate::settings::IMPORT;
use crate::state::{State, Version, latest};
use crate::subject::DEFAULT_CONTEXT;

/// What parsing and comparing found. It holds as long as the candidate is the same.
#[derive(Debug, Clone)]
pub(crate) struct Evaluated {
    candidate: Candidate,
    number: i32,
    plan: Plan,
}

#[derive(Debug, Clone)]
enum Plan {
    Existing(Version),
    New { content: Arc<Content>, warnings: Vec<String> },
    Import { content: Arc<Content>, id: i32 },
}

pub(crate) fn look_up(call: &Call<'_>) -> Outcome {
    let (subject, with_deleted) = (call.subject(Action::Read)?, call.flag("deleted")?);
    let candidate = {
        let state = call.registry.read();
        state.subject(&subject, with_deleted)?;
        Candidate::of(call, &state, &subject)?
    };
    let printed = candidate.parse(Strictness::Stored).map(|schema| candidate.printed(&schema));
    let find = |with_deleted| candidate.find(call, printed.as_deref().ok(), with_deleted);
    match find(false).or_else(|| with_deleted.then(|| find(true))?) {
        Some((number, version)) => respond(&call.version_json(&subject, number, version)?),
        None => Err(printed
            .err()
            .unwrap_or_else(|| ApiError::new(ApiError::NO_SCHEMA, "Schema not found"))),
    }
}

pub(crate) fn register(call: &Call<'_>) -> Outcome {
    let subject = call.subject(Action::Register)?;
    let mut evaluated = call.request.evaluated.lock();
    loop {
        let state = call.registry.read();
        let candidate = Candidate::of(call, &state, &subject)?;
        let Some(Evaluated { number, plan, .. }) = evaluated.as_ref().filter(|evaluated| evaluated.candidate == candidate) else {
            drop(state);
            let (number, plan) = evaluate(call, &candidate)?;
            *evaluated = Some(Evaluated { candidate, number, plan });
            continue;
        };
        let (version, mut decision) = decide(&state, &candidate, *number, plan)?;
        drop(state);
        decision.response = call.version_json(&subject, *number, &version)?.to_string();
        return Ok(decision);
    }
}

/// A field of the body that is a number. Clients send 0 or -1 for none.
fn integer_field(call: &Call<'_>, name: &str, least: i32) -> Result<Option<i32>, ApiError> {
    let value = call
        .request
        .body
        .get(name)
        .map(|value| number(value).ok_or_else(|| ApiError::field(name, "a whole number up to 2147483647")));
    Ok(value.transpose()?.filter(|number| *number >= least))
}

/// The number of the version, and what it is.
fn evaluate(call: &Call<'_>, candidate: &Candidate) -> Result<(i32, Plan), ApiError> {
    let (subject, is_import) = (&candidate.subject, candidate.settings.mode == IMPORT);
    let (id, wanted) = (
        integer_field(call, "id", i32::from(!is_import))?,
        integer_field(call, "version", 1)?,
    );
    tags::check_registration(call, candidate);
    if let Some(id) = id.filter(|_| is_import) {
        return import(call, candidate, id, wanted);
    }
    let strict = flaws::admit(call, candidate);
    let lenient = strict.is_err().then(|| candidate.parse(Strictness::Stored).ok()).flatten();
    let printed = strict
        .as_ref()
        .ok()
        .map(|(schema, _)| schema)
        .or(lenient.as_ref())
        .map(|schema| candidate.printed(schema));
    let found = candidate.find(call, printed.as_deref(), false);
    let is_meant = |(number, version): &(i32, &Version)| id.is_none_or(|id| id == version.id) && wanted.is_none_or(|it| it == *number);
    if let Some((number, version)) = found.filter(is_meant) {
        return Ok((number, Plan::Existing(version.clone())));
    }
    candidate.settings.check_writable(subject)?;
    if is_import || id.is_some() {
        let message = match id {
            Some(_) => format!("Subject {subject} is not in import mode, so the registry chooses the id."),
            None => format!("Subject {subject} is in import mode, so a new schema needs an id."),
        };
        return Err(ApiError::new(ApiError::NOT_PERMITTED, message));
    }
    let ((schema, mut warnings), number) = (strict?, next_number(candidate)?);
    if let Some(error) = &candidate.deleted_reference {
        return Err(error.clone());
    }
    if let Some(wanted) = wanted.filter(|wanted| *wanted != number) {
        return Err(ApiError::invalid_schema(format!(
            "the next version of {subject} is {number}, not {wanted}"
        )));
    }
    let mut contract = candidate.inherited_contract();
    if wanted.is_some() || contract.version().is_some() {
        contract = contract.with_version(Some(number));
    }
    tags::check_rules(call, candidate, &contract)?;
    warnings.extend(compatibility::enforce(call, candidate, &schema, &contract)?);
    let content = Arc::new(candidate.content(printed.unwrap_or_default(), contract));
    Ok((number, Plan::New { content, warnings }))
}

fn next_number(candidate: &Candidate) -> Result<i32, ApiError> {
    let highest = latest(&candidate.versions, true).map_or(0, |(number, _)| number);
    let exhausted = || {
        ApiError::new(
            ApiError::NOT_PERMITTED,
            format!("Subject {} has no version number left.", candidate.subject),
        )
    };
    highest.checked_add(1).ok_or_else(exhausted)
}

/// The text is stored as it comes, so that the GUID stays what it was in the other registry.
fn import(call: &Call<'_>, candidate: &Candidate, id: i32, wanted: Option<i32>) -> Result<(i32, Plan), ApiError> {
    let schema = candidate
        .dependencies
        .is_ok()
        .then(|| candidate.parse(Strictness::Stored))
        .transpose()?;
    let is_serialized = candidate.kind == SchemaType::Protobuf && !candidate.text.contains([';', '{']);
    let text = schema
        .filter(|_| is_serialized)
        .map_or_else(|| candidate.text.clone(), |schema| schema.text().to_owned());
    let mut content = Arc::new(candidate.content(text, candidate.contract.clone()));
    let known = call
        .registry
        .read()
        .contexts
        .get(candidate.context())
        .and_then(|context| context.by_id.get(&id).cloned());
    if let Some(known) = known.filter(|known| *known != content && is_respelling(call, candidate.context(), known, &content)) {
        content = known;
    }
    let with_id = || {
        candidate
            .versions
            .iter()
            .rfind(|(_, version)| version.id == id && !version.is_deleted)
    };
    let number = match wanted.or_else(|| with_id().map(|(number, _)| *number)) {
        Some(number) => number,
        None => next_number(candidate)?,
    };
    match candidate.versions.get(&number) {
        Some(version) if version.id != id => {
            let message = format!(
                "Version {number} of subject {} has the id {}, not {id}.",
                candidate.subject, version.id
            );
            Err(ApiError::new(ApiError::ID_MISMATCH, message))
        }
        Some(version) if version.content == content && !version.is_deleted => Ok((number, Plan::Existing(version.clone()))),
        _ => Ok((number, Plan::Import { content, id })),
    }
}

fn is_respelling(call: &Call<'_>, context: &str, one: &Content, other: &Content) -> bool {
    let printed = |content| call.registry.digests(context, content).map(|digests| digests.printed);
    (one.kind, &one.references, one.contract.digest()) == (other.kind, &other.references, other.contract.digest())
        && printed(one).is_some_and(|digest| Some(digest) == printed(other))
}

/// Chooses the id. The response is left to the caller.
fn decide(state: &State, candidate: &Candidate, number: i32, plan: &Plan) -> Result<(Version, Decision), ApiError> {
    let context = state.contexts.get(candidate.context());
    let (content, id, warnings) = match plan {
        Plan::Existing(version) => return Ok((version.clone(), Decision::default())),
        Plan::Import { content, id } => {
            if context
                .and_then(|context| context.by_id.get(id))
                .is_some_and(|known| known != content)
            {
                let message = format!("The id {id} belongs to another schema. To keep both, import into a context of its own.");
                return Err(ApiError::new(ApiError::NOT_PERMITTED, message));
            }
            let conflicts = candidate
                .dependencies
                .iter()
                .flat_map(|dependencies| dependencies.conflicts.values());
            (content, *id, conflicts.cloned().collect())
        }
        Plan::New { content, warnings } => {
            let known = context.and_then(|context| context.ids_of(content.guid).rfind(|id| context.by_id[id] == *content));
            let id = known.or_else(|| state.highest_possible_id(candidate.context()).max(state.id_floor).checked_add(1));
            let id = id.ok_or_else(|| ApiError::new(ApiError::NOT_PERMITTED, "The context has no schema id left."))?;
            (content, id, warnings.clone())
        }
    };
    let version = Version {
        id,
        content: Arc::clone(content),
        is_deleted: false,
        other_fields: None,
    };
    let mut changes = Vec::new();
    if context.is_none() && candidate.context() != DEFAULT_CONTEXT {
        changes.push(Change::Context(candidate.context().to_owned()));
    }
    if state.may_have_lost_ids(candidate.context()) {
        // Record the skipped ids, or every later registration would skip as many again.
        let highest_id = state.highest_possible_id(candidate.context());
        changes.push(Change::HighestId(candidate.context().to_owned(), highest_id));
    }
    changes.push(Change::Schema(candidate.subject.clone(), number, Some(version.clone())));
    let summary = format!("registered version {number} of subject {} with id {id}", candidate.subject);
    let decision = write(state, &changes, summary, &Value::Null)?;
    Ok((version, Decision { warnings, ..decision }))
}
