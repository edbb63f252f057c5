//! Scripted tests of whole nodes. docs/internals/simulation.md says how to write one.

#![cfg(target_os = "linux")]

mod accepted_gaps;
mod advice;
mod balancer;
mod can_stop;
mod clients;
mod clocks;
mod defaults;
mod durability;
mod elections;
mod handover;
mod hanging_disks;
mod log_start;
mod lost_files;
mod lost_metadata;
mod mirror;
mod missing_logs;
mod missing_volumes;
mod one_way;
mod pipelining;
mod power_failures;
mod recovery;
mod replication;
mod restore;
mod search;
mod simulator;
mod slow_broker;
mod status;
mod superseded_logs;
mod tables;
mod tiered;
mod tombstones;
mod transactions;
mod truncation;
mod voters;

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// How often any node has completed its start.
fn starts(trace: &str) -> usize {
    trace.lines().filter(|line| line.ends_with(" is ready")).count()
}
