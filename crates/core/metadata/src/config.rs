//! Configuration keys of topics, brokers, groups and client metrics, and their effective values.
//!
//! A broker's own keys are defined, as [`key::ConfigKey`]s, in the crate that uses them.

pub mod balancer;
pub mod broker;
pub mod client_metrics;
pub mod connections;
pub mod coordinator_flush;
pub mod described;
pub mod group;
pub mod group_config;
pub mod key;
pub mod listener;
pub mod mirroring;
pub mod policy;
pub mod replica_limit;
pub mod replication;
pub mod resource;
pub mod schema_validation;
pub mod source;
pub mod tiering;
pub mod topic;
pub mod topic_config;
