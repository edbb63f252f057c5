//! Runs the group and transaction state machines of `dohle_coordinator` on the partitions that this broker leads.
//!
//! The leader of a partition of `__consumer_offsets` coordinates the groups that [`dohle_protocol::placement`] maps to it; likewise for
//! transactions and `__transaction_state`. Each such partition is a shard (`shard_runtime.rs`). Under the shard's lock a request is
//! decided, its records are appended as one batch, and they are applied. The response waits until that batch is committed. So a shard
//! needs no task, only a timer while something can expire. It is loaded from its log, and is loaded again after a failed write.
//!
//! Handlers call [`GroupCoordinator`] and [`TransactionCoordinator`].

pub mod caller;
mod cluster_view;
mod coordinator_topic;
mod disconnected_producers;
mod end_offsets;
mod event_log;
mod fencing;
mod gauges;
mod group_coordinator;
mod group_monitor;
pub mod hanging_transactions;
mod heartbeats;
mod interventions;
mod journal;
mod limit_warnings;
mod limits;
mod loader;
mod marker_channel;
mod marker_sender;
mod member_connections;
mod metrics;
mod offset_resets;
mod parked_effects;
mod parked_marker;
mod partition_progress;
mod pending_actions;
mod pending_reply;
mod protocol_gate;
mod remote_verification;
mod shard_runtime;
mod shard_services;
mod shard_table;
mod shard_timer;
mod share;
mod takeovers;
mod transaction_coordinator;
pub mod transaction_markers;
mod transaction_outcomes;
mod transaction_verifier;

pub use disconnected_producers::DisconnectedProducers;
pub use end_offsets::EndOffsets;
pub use group_coordinator::{GroupCoordinator, GroupResult};
pub use marker_sender::MarkerSender;
pub use metrics::groups::GroupLag;
pub use offset_resets::offset_change;
pub use protocol_gate::{GroupProtocol, ProtocolGate};
pub use share::{
    ShareCoordinator, ShareKey, ShareState, ShareStateClient, StateBatch, StateError, StateMessage, StateOperation, StateResult,
};
pub use takeovers::Takeovers;
pub use transaction_coordinator::TransactionCoordinator;
pub use transaction_markers::EndedTransaction;
pub use transaction_verifier::{TransactionVerifier, VerificationRequest};
