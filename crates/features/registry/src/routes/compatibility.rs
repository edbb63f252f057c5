//! Compares a schema with the versions of its subject, as the subject's level demands: for a registration, or as a test.

use dohle_schema::{Comparison, Schema};
use serde_json::json;

use super::candidate::Candidate;
use super::{Call, Outcome, find_version, flaws, reserved, respond};
use crate::access::Action;
use crate::contract::Contract;
use crate::error::ApiError;
use crate::limits::MESSAGES_MAX;
use crate::settings::Level;
use crate::state::{Version, latest};

/// With a version in the path, only that one is compared.
pub(crate) fn test(call: &Call<'_>) -> Outcome {
    let (number, subject, is_verbose) = (call.version_number()?, call.subject(Action::Read)?, call.flag("verbose")?);
    let candidate = {
        let state = call.registry.read();
        if number.is_some() {
            find_version(state.subject(&subject, false)?, number, false)?;
        }
        Candidate::of(call, &state, &subject)?
    };
    let versions = match (call.segment("version"), latest(&candidate.versions, false)) {
        (Some(_), Some(_)) => vec![find_version(&candidate.versions, number, false)?],
        _ => predecessors(&candidate, &candidate.inherited_contract()),
    };
    let parsed = candidate
        .deleted_reference
        .clone()
        .map_or_else(|| flaws::admit(call, &candidate), Err);
    let (comparison, warnings) = match parsed {
        Ok((schema, warnings)) => {
            let mut comparison = completed(compare(call, &candidate, &schema, &versions))?;
            let violations = reserved::violations(&candidate, &schema, &candidate.inherited_contract());
            comparison.incompatibilities.extend(violations);
            (comparison, warnings)
        }
        Err(error) if is_verbose && error.code != ApiError::TOO_LARGE => (refusal(error.message), Vec::new()),
        Err(error) => return Err(error),
    };
    let mut response = json!({"is_compatible": comparison.incompatibilities.is_empty()});
    if is_verbose {
        let warnings = warnings.iter().map(|warning| format!("Warning: {warning}"));
        response["messages"] = comparison.incompatibilities.iter().cloned().chain(warnings).collect();
    }
    respond(&response)
}

/// Refuses an incompatible schema, unless the request has `force=true`. Returns warnings.
pub(super) fn enforce(call: &Call<'_>, candidate: &Candidate, schema: &Schema, contract: &Contract) -> Result<Vec<String>, ApiError> {
    let is_forced = call.flag("force")?;
    let mut comparison = compare(call, candidate, schema, &predecessors(candidate, contract));
    comparison
        .incompatibilities
        .extend(reserved::violations(candidate, schema, contract));
    if is_forced && (comparison.is_incomplete || !comparison.incompatibilities.is_empty()) {
        // The effect is that of setting the level to NONE for a moment, so it needs the same permission.
        call.authorize(Action::Configure, &candidate.subject)?;
        let forced = |reason: &String| format!("accepted with force=true. {reason}");
        return Ok(comparison.incompatibilities.iter().map(forced).collect());
    }
    let comparison = completed(comparison)?;
    if comparison.incompatibilities.is_empty() {
        return Ok(Vec::new());
    }
    let message = format!(
        "Schema being registered is incompatible with an earlier schema for subject \"{}\", whose compatibility level is {}. {}",
        candidate.subject,
        candidate.settings.level().as_str(),
        comparison.incompatibilities.join("; ")
    );
    Err(ApiError::new(ApiError::INCOMPATIBLE, message))
}

/// The versions that a new one must be compatible with, the newest first.
fn predecessors<'a>(candidate: &'a Candidate, contract: &Contract) -> Vec<(i32, &'a Version)> {
    let group = candidate.settings.text("compatibilityGroup");
    let is_in_group = |version: &Version| group.is_none_or(|name| version.content.contract.property(name) == contract.property(name));
    let versions = candidate
        .versions
        .iter()
        .rev()
        .filter(|(_, version)| !version.is_deleted && is_in_group(version));
    let count = if candidate.settings.level().is_transitive() {
        usize::MAX
    } else {
        1
    };
    versions.take(count).map(|(number, version)| (*number, version)).collect()
}

/// Stops at the first version that is incompatible.
fn compare(call: &Call<'_>, candidate: &Candidate, new: &Schema, versions: &[(i32, &Version)]) -> Comparison {
    const WAY_OUT: &str = "set the subject's compatibility level to NONE for this change, or use another subject";
    let (level, policy) = (candidate.settings.level(), candidate.settings.policy());
    let mut all = Comparison::default();
    for (number, version) in versions.iter().filter(|_| level != Level::None) {
        if version.content.kind != new.kind() {
            let (old, new) = (version.content.kind.as_str(), new.kind().as_str());
            return refusal(format!(
                "Version {number} is of type {old}, the new schema of type {new}: {WAY_OUT}"
            ));
        }
        let old = match call.registry.parse(candidate.context(), &version.content) {
            Ok(old) => old,
            Err(error) => return refusal(format!("Version {number} cannot be compared ({error}): {WAY_OUT}")),
        };
        let mut add = |direction: String, found: Comparison| {
            all.is_incomplete |= found.is_incomplete;
            let direction = if found.is_incomplete {
                format!("With version {number}")
            } else {
                direction
            };
            let messages = found.incompatibilities.into_iter();
            all.incompatibilities
                .extend(messages.map(|message| format!("{direction}: {message}")));
        };
        if level.is_backward() {
            add(
                format!("The new schema cannot read data of version {number}"),
                new.can_read(&old, policy),
            );
        }
        if level.is_forward() {
            add(
                format!("Version {number} cannot read data of the new schema"),
                old.can_read(new, policy),
            );
        }
        if !all.incompatibilities.is_empty() {
            break;
        }
    }
    if all.incompatibilities.len() > MESSAGES_MAX {
        let more = all.incompatibilities.split_off(MESSAGES_MAX).len();
        all.incompatibilities.push(format!("and {more} more"));
    }
    all
}

/// A comparison that ended at a limit has no verdict.
fn completed(comparison: Comparison) -> Result<Comparison, ApiError> {
    if comparison.is_incomplete {
        let message = format!(
            "The schema is too expensive to compare. {}",
            comparison.incompatibilities.join("; ")
        );
        return Err(ApiError::new(ApiError::TOO_LARGE, message));
    }
    Ok(comparison)
}

fn refusal(message: String) -> Comparison {
    Comparison {
        incompatibilities: vec![message],
        ..Comparison::default()
    }
}
