//! Searches the histories of one partition breadth first, for one that loses a record or after which the partition does not recover.
//!
//! The controller, the replicas and their damage states are the product's own code. Disks, the network and the brokers' tasks are
//! modelled. The oracle, [`clients`], knows only what producers and consumers were told.
//!
//! Must not know: files, sockets, threads and real time. Nobody imports it.
//!
//! Start with [`Scenario`] and [`search`]. `docs/internals/simulation.md` says what is searched.

mod broker;
mod clients;
mod controller;
mod directories;
mod disk;
mod fingerprint;
mod recovery;
mod scenario;
mod search;
mod step;
mod world;

pub use scenario::{Fault, Policy, Scenario};
pub use search::{Finding, Outcome, replay, sample, search};
pub use step::Step;
