//! Coordinators on this broker: the machines of `dohle_coordinator`, each over the log of one partition that is led here.
//!
//! Whoever leads a partition of `__consumer_offsets` coordinates the groups that [`dohle_protocol::placement`] puts there; the same is true of transactions and
//! `__transaction_state`. [`shard_table`] knows the partitions that are led here. A machine, its log and the requests that wait for it are one
//! [`shard_runtime`], the same for every kind of machine: under the shard's lock a request is decided, what was decided is appended as one batch,
//! and applied; what follows from it is parked at the partition until that batch is acknowledged. So a shard has no task of its own, only a timer
//! while there is something to wait for. A shard begins with what [`loader`] reads from the log, and one whose log could not be written is given
//! up and loaded again.
//!
//! Start with [`group_coordinator`] and [`transaction_coordinator`], what the handlers ask.

pub(crate) mod client;
mod coordinator_topic;
pub(crate) mod gauges;
pub(crate) mod group_coordinator;
pub(crate) mod hanging_transactions;
mod journal;
mod loader;
pub(crate) mod lost_clients;
mod marker_courier;
pub(crate) mod marker_sender;
mod orders;
mod parked_effects;
mod parked_marker;
mod pending_reply;
mod remote_questions;
mod shard_runtime;
mod shard_services;
pub(crate) mod shard_table;
mod shard_timer;
pub(crate) mod takeovers;
pub(crate) mod transaction_coordinator;
pub(crate) mod transaction_markers;
mod transaction_outcomes;
pub(crate) mod transaction_questions;
