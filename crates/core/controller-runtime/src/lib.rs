//! Sends metadata changes to the active controller, whether it is on this node or on another.
//!
//! [`ControllerClient`] finds the controller, forwards a request, retries, and waits until this node has applied the result.
//! [`ControllerApi`] lists those requests. The crate also has the tasks that a node runs while it is the active controller
//! ([`active_controller`]), and what it needs to form or join the metadata quorum ([`voters`], [`auto_join`], [`identity`]).

pub mod active_controller;
mod applied_offset;
mod audit_log;
pub mod authors;
pub mod auto_create;
pub mod auto_join;
pub mod balancer;
pub mod can_stop;
mod client;
mod controller_api;
pub mod controller_file;
mod delegation_tokens;
mod describe_quorum;
pub mod failover;
pub mod identity;
pub mod initial_users;
mod isolation;
mod leaderless;
pub mod limits;
mod liveness_log;
mod liveness_probe;
pub mod majority;
pub mod metadata_level;
mod moved_cluster;
mod mutations;
mod new_brokers;
mod peers;
mod producer_ids;
mod scram_credentials;
pub mod streams_topics;
mod update_features;
mod voter_change;
pub mod voters;

pub use audit_log::is_in_node_log;
pub use client::{ControllerClient, request_timeout, wait_for_change};
pub use controller_api::{ControllerApi, ControllerError, ForwardedRequest, handle_forwarded, handle_forwarded_as};
pub use describe_quorum::{describe_quorum, voter_address};
pub use identity::ClusterIdMismatch;
pub use initial_users::InitialUsersError;
pub use isolation::{Isolation, Suspension};
pub use majority::{majority_timeout, reaches_majority};
pub use peers::NodeConnections;
pub use producer_ids::ProducerIds;
pub use voters::{QuorumMembership, VotersError};
