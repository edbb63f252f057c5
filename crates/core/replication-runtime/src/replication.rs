//! Keeps replicas in sync: replica fetchers, ISR changes, throttles, repair, and reports to the controller.

pub(crate) mod backlog;
pub(crate) mod fenced_peers;
pub mod fetcher;
pub(crate) mod fetcher_queues;
pub mod gaps;
pub(crate) mod isr_log;
pub(crate) mod isr_proposals;
pub mod isr_sender;
pub mod log_starts;
pub(crate) mod move_throttle;
pub(crate) mod possible_losses;
pub mod prober;
pub mod repairer;
pub(crate) mod replica_reports;
pub(crate) mod throttle;
