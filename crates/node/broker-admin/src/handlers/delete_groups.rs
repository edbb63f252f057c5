//! DeleteGroups: deletes empty groups and their committed offsets.

use std::collections::BTreeSet;
use std::sync::Arc;

use dohle_broker::handlers::audit;
use dohle_broker::state::BrokerState;
use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::caller;
use dohle_network::RequestContext;
use dohle_protocol::messages::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let caller = caller::anonymous(ctx);
    let mut seen = BTreeSet::new();
    let named = request.groups_names.into_iter().filter(|id| seen.insert(id.clone()));
    // Start all deletions before waiting for any, so that they can share one sync of the log.
    let begun: Vec<_> = named
        .map(|id| {
            let request = GroupRequest::DeleteGroup(id.clone());
            let deletions = broker.groups.offset_deletions(&id);
            let pending = broker.groups.begin(&caller, &id, request);
            (id, deletions, pending)
        })
        .collect();
    let mut response = DeleteGroupsResponse::default();
    for (group_id, deletions, pending) in begun {
        let result = match pending {
            Ok(pending) => pending.response().await,
            Err(error) => Err(error),
        };
        let error = match result {
            Ok(GroupResponse::DeleteGroup(error)) => error,
            Ok(other) => unreachable!("the response to DeleteGroup is not {other:?}"),
            Err(error) => error,
        };
        if error.is_none() {
            broker.groups.on_offsets_changed(ctx, &group_id, deletions);
        }
        audit::done(ctx, error.code(), format_args!("group {group_id} deleted"));
        response.results.push(DeletableGroupResult {
            group_id,
            error_code: error.code(),
            error_message: (!error.is_none()).then(|| error.message().to_owned()),
            ..DeletableGroupResult::default()
        });
    }
    response
}
