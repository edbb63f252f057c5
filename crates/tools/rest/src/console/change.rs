//! The console's one way to make a change.
//!
//! Each kind of change has one function, which reads the cluster and returns a [`Plan`]: a preview with its costs, and the write.
//! 1. [`preview`] returns the preview, and drops the write.
//! 2. [`apply`] plans again, and starts the write only if no cost exceeds the one that the user has accepted.
//! 3. [`cancel`] stops an attempt until its write starts. A write runs to its end, also if the page disconnects.

use axum::response::Response;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::audit::Reported;
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{CONSOLE_ATTEMPT_ID_BYTES_MAX, CONSOLE_PLAN_TIMEOUT};
use crate::response::{RestResult, json};

mod acls;
mod affected;
mod attempts;
mod configs;
mod jobs;
mod offsets;
mod plan;
mod records;
mod schemas;
mod share_skip;
mod topics;
mod transactions;
mod users;

pub(super) use acls::findings as acl_findings;
pub(crate) use attempts::Attempts;
use attempts::{Key, Outcome};
pub(super) use offsets::list_resets;
use plan::{Costs, Effect, Failure, Plan, Write};

#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Change {
    CreateTopic(topics::Create),
    DeleteTopic(topics::Delete),
    AddPartitions(topics::AddPartitions),
    TopicConfig(configs::OfTopic),
    BrokerConfig(configs::OfBroker),
    Produce(records::Produce),
    CopyRecord(records::CopyRecord),
    DeleteRecords(records::Delete),
    ResetOffsets(offsets::Reset),
    SkipRecord(offsets::Skip),
    RestoreOffsets(offsets::Restore),
    DeleteGroup(offsets::DeleteGroup),
    StartJob(jobs::Instruction),
    EndJob(jobs::Instruction),
    AbortTransaction(transactions::Abort),
    RegisterSchema(schemas::Register),
    SetCompatibility(schemas::SetLevel),
    AddAcl(acls::Fields),
    RemoveAcl(acls::Fields),
    SetPassword(users::SetPassword),
    DeletePassword(users::DeletePassword),
    SetQuota(users::SetQuota),
}

impl Change {
    fn parse(value: Value) -> Result<Change, RestError> {
        serde_json::from_value(value).map_err(|error| RestError::unprocessable(error.to_string()))
    }

    async fn plan(self, caller: Caller) -> Result<Plan, RestError> {
        let admin = caller.clients().admin().await?;
        let planning: BoxFuture<'static, Result<Plan, RestError>> = match self {
            Change::CreateTopic(wanted) => Box::pin(topics::create(admin, wanted)),
            Change::DeleteTopic(wanted) => Box::pin(topics::delete(admin, wanted)),
            Change::AddPartitions(wanted) => Box::pin(topics::add_partitions(admin, wanted)),
            Change::TopicConfig(wanted) => Box::pin(configs::of_topic(admin, wanted)),
            Change::BrokerConfig(wanted) => Box::pin(configs::of_broker(admin, wanted)),
            Change::Produce(wanted) => Box::pin(records::produce(caller, admin, wanted)),
            Change::CopyRecord(wanted) => Box::pin(records::copy(caller, admin, wanted)),
            Change::DeleteRecords(wanted) => Box::pin(records::delete(admin, wanted)),
            Change::ResetOffsets(wanted) => Box::pin(offsets::reset(admin, wanted)),
            Change::SkipRecord(wanted) => Box::pin(offsets::skip(admin, wanted)),
            Change::RestoreOffsets(wanted) => Box::pin(offsets::restore(admin, wanted)),
            Change::DeleteGroup(wanted) => Box::pin(offsets::delete_group(admin, wanted)),
            Change::StartJob(wanted) => Box::pin(jobs::start(admin, wanted)),
            Change::EndJob(wanted) => return jobs::end(admin, &wanted),
            Change::AbortTransaction(wanted) => Box::pin(transactions::abort(admin, wanted)),
            Change::RegisterSchema(wanted) => Box::pin(schemas::register(caller, wanted)),
            Change::SetCompatibility(wanted) => Box::pin(schemas::set_level(caller, wanted)),
            Change::AddAcl(wanted) => Box::pin(acls::add(admin, wanted)),
            Change::RemoveAcl(wanted) => Box::pin(acls::remove(admin, wanted)),
            Change::SetPassword(wanted) => Box::pin(users::set_password(caller, admin, wanted)),
            Change::DeletePassword(wanted) => Box::pin(users::delete_password(caller, admin, wanted)),
            Change::SetQuota(wanted) => Box::pin(users::set_quota(admin, wanted)),
        };
        let planned = tokio::time::timeout(CONSOLE_PLAN_TIMEOUT, planning).await;
        planned.map_err(|_| RestError::unavailable("The cluster is not responding."))?
    }
}

pub(super) async fn preview(caller: Caller, body: RequestBody) -> RestResult {
    let change = Change::parse(body.parse()?)?;
    Ok(json(&Box::pin(change.plan(caller)).await?.preview))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Confirmation {
    /// The page chooses it. A request that repeats it makes no second write.
    id: String,
    change: Value,
    /// The costs of the preview that the user has seen.
    #[serde(default)]
    accepted: Costs,
}

pub(super) async fn apply(caller: Caller, body: RequestBody) -> RestResult {
    let Confirmation { id, change, accepted } = body.parse()?;
    let key = key_of(&caller, id)?;
    let change = Change::parse(change)?;
    let is_administrative = !matches!(change, Change::Produce(_) | Change::CopyRecord(_));
    let outcome = Box::pin(attempt(caller, key, change, accepted)).await;
    let response = respond(&outcome);
    Ok(match outcome {
        Outcome::Applied(_) if is_administrative => response,
        Outcome::Failed(failure) if is_administrative => {
            Reported::error(&failure.error, failure.effect == Effect::Partial).attach(response)
        }
        _ => Reported::Validation.attach(response),
    })
}

async fn attempt(caller: Caller, key: Key, change: Change, accepted: Costs) -> Outcome {
    let proxy = caller.proxy.clone();
    let cancelled = match proxy.attempts.begin(&key) {
        Ok(cancelled) => cancelled,
        Err(outcome) => return outcome,
    };
    let planned = cancelled.run_until_cancelled(Box::pin(change.plan(caller))).await;
    let write = match planned.map_or(Err(Outcome::Cancelled), |planned| confirm(planned, &accepted)) {
        Ok(write) => write,
        Err(outcome) => {
            proxy.attempts.finish(&key, &outcome);
            return outcome;
        }
    };
    if !proxy.attempts.start_writing(&key) {
        return Outcome::Cancelled;
    }
    let writing = tokio::spawn(async move {
        let outcome = write.await.map_or_else(Outcome::Failed, Outcome::Applied);
        proxy.attempts.finish(&key, &outcome);
        outcome
    });
    writing.await.unwrap_or(Outcome::Unseen)
}

/// The plan's write, or the reason not to start it.
fn confirm(planned: Result<Plan, RestError>, accepted: &Costs) -> Result<Write, Outcome> {
    let Plan { preview, write } = planned.map_err(|error| Outcome::Failed(Failure::unsent(error)))?;
    if let Some(reason) = preview.waits_for {
        return Err(Outcome::Waiting(reason));
    }
    if preview.costs_more_than(accepted) {
        return Err(Outcome::Outdated(json!(preview)));
    }
    Ok(write)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Named {
    id: String,
}

/// Cancels an attempt if it can, and responds with its outcome. So a page that has lost its connection learns what has happened.
pub(super) async fn cancel(caller: Caller, body: RequestBody) -> RestResult {
    let Named { id } = body.parse()?;
    Ok(respond(&caller.proxy.attempts.cancel(&key_of(&caller, id)?)))
}

fn key_of(caller: &Caller, id: String) -> Result<Key, RestError> {
    if id.is_empty() || id.len() > CONSOLE_ATTEMPT_ID_BYTES_MAX {
        return Err(RestError::unprocessable(format!(
            "id must have 1 to {CONSOLE_ATTEMPT_ID_BYTES_MAX} bytes"
        )));
    }
    Ok((caller.user.id.clone(), id))
}

fn respond(outcome: &Outcome) -> Response {
    json(&match outcome {
        Outcome::Applied(applied) => json!({"outcome": "applied", "message": applied.message, "details": applied.details}),
        Outcome::Failed(Failure { error, effect }) => json!({"outcome": effect, "error": error.body()}),
        Outcome::Outdated(preview) => json!({"outcome": "outdated", "preview": preview}),
        Outcome::Waiting(reason) => json!({"outcome": "waiting", "message": reason}),
        Outcome::Cancelled => json!({"outcome": "cancelled"}),
        Outcome::Running => json!({"outcome": "running"}),
        Outcome::Unseen => json!({"outcome": "unseen"}),
    })
}
