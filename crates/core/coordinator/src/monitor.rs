//! Monitors the groups of one broker, and diagnoses why they rebalance or lag. It only observes: the coordinator never acts on it.
//!
//! [`History`] stores the events that the shards report. [`Lags`] compares snapshots of the groups with reports from their partitions'
//! leaders. Both outlive a shard, so a former coordinator still has its part of the last hour. `docs/internals/groups.md` lists the rules
//! and thresholds.

mod first_read;
mod group_lag;
mod history;
mod lags;
mod partition_lag;
mod problems;
mod rebalances;
mod resets;
mod rhythm;
mod series;

pub use group_lag::LagTotals;
pub use history::History;
pub use lags::{Lags, ProgressByPartition};
pub use resets::{Reset, Resets};
