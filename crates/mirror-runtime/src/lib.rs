//! Runs mirrors in a broker.
//!
//! Each broker has one [`link::Link`] for each mirror. It fetches the partitions that the broker leads (`leader.rs`, `fetcher.rs`), and copies
//! the offsets of the groups that it coordinates (`offsets.rs`). The active broker with the lowest id also copies topics, configurations and
//! ACLs (`topics.rs`). `operations.rs` serves `dohle mirror`. All requests to the source pass `source.rs`, which admits only those that read.

mod create;
mod credentials;
mod failback;
mod fetcher;
mod leader;
mod limits;
mod link;
mod metrics;
mod offsets;
mod operations;
mod partition;
mod service;
mod source;
mod status;
mod switch;
mod topics;
mod verify;

pub use service::Mirrors;
