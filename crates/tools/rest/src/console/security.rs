//! Console endpoints that list SCRAM users and quotas. ACLs have their route in version 3.

use dohle_protocol::security_state::SecurityRequest;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::response::{RestResult, json};

/// The caller as the cluster sees it; null if the cluster does not tell.
pub(super) async fn identity(caller: Caller) -> RestResult {
    let state = caller
        .clients()
        .admin()
        .await?
        .security_state(None, &SecurityRequest::default())
        .await?;
    let shown = state.map(|it| json!({"principal": it.principal, "groups": it.groups, "is_super_user": it.is_super_user}));
    Ok(json(&shown))
}

/// One row for each credential.
pub(super) async fn users(caller: Caller) -> RestResult {
    let mut rows = Vec::new();
    for (user, credentials) in caller.clients().admin().await?.scram_users(&[]).await? {
        for (mechanism, iterations) in credentials? {
            rows.push(json!({"user": user, "mechanism": mechanism.name(), "iterations": iterations}));
        }
    }
    Ok(json(&rows))
}

/// One row for each value.
pub(super) async fn quotas(caller: Caller) -> RestResult {
    let mut rows = Vec::new();
    for (entity, values) in caller.clients().admin().await?.all_quotas().await? {
        let entity: Value = entity.parts().map(|(kind, name)| json!([kind.name(), name])).collect();
        rows.extend(
            values
                .iter()
                .map(|(key, value)| json!({"entity": entity, "key": key, "value": value})),
        );
    }
    Ok(json(&rows))
}
