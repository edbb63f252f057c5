//! The plan that aborts an open transaction.

use dohle_client::Admin;
use dohle_service::clock::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};

use super::plan::{Plan, Preview, applied};
use crate::error::RestError;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Abort {
    transactional_id: String,
}

pub(super) async fn abort(admin: Admin, wanted: Abort) -> Result<Plan, RestError> {
    let id = wanted.transactional_id;
    let described = admin.describe_transactions(std::slice::from_ref(&id)).await?.remove(&id);
    let open = described.ok_or_else(|| RestError::not_found("There is no such transactional id."))??;
    if open.state != "Ongoing" {
        return Err(RestError::unprocessable(format!(
            "No transaction is open: the state is {}.",
            open.state
        )));
    }
    let started_ms = open.started_at_ms.unwrap_or_else(now_ms);
    let mut preview = Preview::default();
    preview.warn(
        format!("transaction {} {} {started_ms}", open.producer_id, open.producer_epoch),
        json!(["The transaction that began at ", {"time_ms": started_ms}, " is aborted. Its producer is fenced, and must be restarted."]),
    );
    let rows: Vec<Value> = open.partitions.iter().map(|tp| json!([tp.to_string()])).collect();
    preview.table("Partitions of the transaction", &["Partition"], &rows);
    Ok(preview.then(async move {
        // Kafka has no request that aborts one particular transaction, and the response does not say whether one was open.
        admin.fence_producer(&id).await?;
        applied("The producer is fenced. Its transaction was open a moment earlier, and can no longer commit.")
    }))
}
