//! Balancer (key 20006, not Kafka's): tools inspect and instruct the balancer. Brokers that support `dohle.metadata=4` serve it.

use crate::wire::TaggedFields;
use crate::{ApiKey, Message, Request};

/// The values of [`BalancerRequest::operation`].
pub mod operation {
    pub const DESCRIBE: i8 = 0;
    /// Returns the moves that [`REBALANCE`] would make.
    pub const PLAN_REBALANCE: i8 = 1;
    /// Returns the moves that [`DRAIN`] would make.
    pub const PLAN_DRAIN: i8 = 2;
    /// Returns as problems what keeps the node from stopping. It works at any metadata level.
    pub const CAN_STOP: i8 = 3;
    pub const REBALANCE: i8 = 4;
    pub const CANCEL_REBALANCE: i8 = 5;
    pub const DRAIN: i8 = 6;
    pub const CANCEL_DRAIN: i8 = 7;
    pub const ENABLE_MAINTENANCE: i8 = 8;
    pub const DISABLE_MAINTENANCE: i8 = 9;
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct BalancerRequest {
    pub operation: i8,
    pub node_id: i32,
    /// Overrides the configured rate during a drain or rebalance, unless it is 0.
    pub bytes_per_second: i64,
    /// Overrides the configured number of concurrent moves likewise.
    pub moves_max: i32,
    pub timeout_ms: i32,
    pub unknown_tagged_fields: TaggedFields,
}

impl BalancerRequest {
    pub fn new(operation: i8, node_id: i32) -> BalancerRequest {
        BalancerRequest {
            operation,
            node_id,
            ..BalancerRequest::default()
        }
    }

    pub fn is_read_only(&self) -> bool {
        (operation::DESCRIBE..=operation::CAN_STOP).contains(&self.operation)
    }
}

impl Request for BalancerRequest {
    const KEY: ApiKey = ApiKey::Balancer;
    type Response = BalancerResponse;
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct BalancerResponse {
    pub error_code: i16,
    pub error_message: Option<String>,
    /// The `cluster.balancer.mode` in force.
    pub mode: String,
    /// The rate in force, per receiving broker.
    pub bytes_per_second: i64,
    /// A rebalance that an operator has requested is not finished.
    pub is_rebalancing: bool,
    pub marked_brokers: Vec<MarkedBroker>,
    /// The running moves, or those of a plan in their order.
    pub moves: Vec<MoveDescription>,
    /// Planned moves that have not started.
    pub queued_moves: i32,
    pub queued_bytes: i64,
    /// What the balancer waits for.
    pub waiting: Vec<String>,
    /// What it cannot mend.
    pub problems: Vec<ProblemDescription>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MarkedBroker {
    pub id: i32,
    pub is_draining: bool,
    pub in_maintenance: bool,
    pub replicas: i32,
    pub leaders: i32,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MoveDescription {
    pub topic: String,
    pub partition: i32,
    /// `lost`, `drain`, `rack`, `disk`, `replicas` or `leader`.
    pub reason: String,
    pub from: i32,
    /// Equal to `from` for a move between log directories.
    pub to: i32,
    /// In a plan: the log directory, if the target has several.
    pub directory: Option<String>,
    /// In a plan: the partition's replicas after this move.
    pub replicas: Vec<i32>,
    /// -1 if unknown.
    #[field(default = -1)]
    pub bytes: i64,
    pub copied_bytes: i64,
    /// -1 if unknown.
    #[field(default = -1)]
    pub remaining_ms: i64,
    /// Why the move makes no progress.
    pub blocked_by: Option<String>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ProblemDescription {
    pub message: String,
    /// It may end without an operator's action.
    pub is_transient: bool,
    pub unknown_tagged_fields: TaggedFields,
}

impl ProblemDescription {
    pub fn new(message: String, is_transient: bool) -> ProblemDescription {
        ProblemDescription {
            message,
            is_transient,
            ..ProblemDescription::default()
        }
    }
}
