//! This node's part in the cluster: who it is to the others, how it asks them, and what the metadata have it do.

pub(crate) mod active_controller;
pub(crate) mod attendance;
pub(crate) mod auto_create;
pub(crate) mod auto_join;
pub(crate) mod broker_epoch;
pub(crate) mod carried_out;
pub(crate) mod controller_api;
pub(crate) mod controller_client;
mod delegation_tokens;
mod dialling;
pub(crate) mod elsewhere;
pub(crate) mod endpoints;
pub(crate) mod identity;
pub(crate) mod initial_users;
mod leaderless;
pub(crate) mod majority;
mod mutations;
pub(crate) mod older_nodes;
pub(crate) mod operator_log;
pub(crate) mod peers;
pub(crate) mod producer_ids;
pub(crate) mod succession;
pub(crate) mod suspicion;
pub(crate) mod voters;
