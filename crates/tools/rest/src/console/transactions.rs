//! Console endpoint that lists transactions.

use dohle_client::admin::transactions::TransactionFilter;
use dohle_client::cluster::Topics;
use dohle_service::clock::now_ms;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::limits::CONSOLE_TRANSACTIONS_MAX;
use crate::response::{RestResult, json};

/// The open ones come first, and only they have partitions and an age.
pub(super) async fn list(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    // Transactions are asked of the brokers that are known.
    admin.cluster().refresh_patiently(Topics::None).await?;
    let by_coordinator = admin.list_transactions(&TransactionFilter::default()).await?;
    let listed = by_coordinator
        .iter()
        .flat_map(|(node, all)| all.iter().map(move |listing| (node, listing)));
    let mut listed: Vec<_> = listed.collect();
    let is_open = |state: &str| state == "Ongoing" || state.starts_with("Prepare");
    listed.sort_by_key(|(_, listing)| (!is_open(&listing.state), &listing.transactional_id));
    let total = listed.len();
    listed.truncate(CONSOLE_TRANSACTIONS_MAX);
    let open = listed.iter().filter(|(_, listing)| is_open(&listing.state));
    let open: Vec<String> = open.map(|(_, listing)| listing.transactional_id.clone()).collect();
    let described = admin.describe_transactions(&open).await?;
    let rows = listed.iter().map(|(node, listing)| {
        let details = described.get(&listing.transactional_id).and_then(|result| result.as_ref().ok());
        let partitions = details.into_iter().flat_map(|details| &details.partitions);
        json!({
            "id": listing.transactional_id, "coordinator": node, "producer": listing.producer_id.to_string(),
            "state": details.map_or(&listing.state, |details| &details.state), "timeout_ms": details.map(|details| details.timeout_ms),
            "open_ms": details.and_then(|details| Some(now_ms().saturating_sub(details.started_at_ms?).max(0))),
            "partitions": partitions.map(|tp| json!([&*tp.topic, tp.partition])).collect::<Value>(),
        })
    });
    Ok(json(&json!({"total": total, "transactions": rows.collect::<Value>()})))
}
