//! One handler per API: `pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: XRequest) -> XResponse`.
//!
//! Handlers are first polled in the order in which requests arrive, so everything before the first `await` happens in that order. A handler
//! cannot fail: errors are codes in the response.

pub(crate) mod add_offsets_to_txn;
pub(crate) mod add_partitions_to_txn;
pub(crate) mod api_versions;
pub mod audit;
pub mod authorized_operations;
pub(crate) mod consumer_group_heartbeat;
pub(crate) mod delete_share_group_state;
pub mod duplicates;
pub(crate) mod end_txn;
pub(crate) mod fetch;
pub(crate) mod find_coordinator;
pub(crate) mod get_telemetry_subscriptions;
pub(crate) mod heartbeat;
pub(crate) mod init_producer_id;
pub(crate) mod initialize_share_group_state;
pub(crate) mod join_group;
mod leader_hints;
pub(crate) mod leave_group;
pub(crate) mod list_offsets;
pub(crate) mod look_for_clients;
pub(crate) mod look_up_transactions;
mod loopback_clients;
pub mod metadata;
pub(crate) mod offset_commit;
pub(crate) mod offset_fetch;
pub(crate) mod offset_for_leader_epoch;
pub(crate) mod produce;
pub(crate) mod push_telemetry;
pub(crate) mod read_share_group_state;
pub(crate) mod read_share_group_state_summary;
pub mod sasl_authenticate;
pub(crate) mod sasl_handshake;
pub(crate) mod schema_log;
pub(crate) mod share_acknowledge;
pub(crate) mod share_fetch;
pub(crate) mod share_group_heartbeat;
mod share_leader_hints;
pub(crate) mod streams_group_heartbeat;
pub(crate) mod streams_group_topology_description_update;
mod suspended;
pub(crate) mod sync_group;
mod transaction_errors;
pub(crate) mod txn_offset_commit;
pub(crate) mod write_share_group_state;
pub(crate) mod write_txn_markers;
