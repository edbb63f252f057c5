//! Runs clusters of real nodes, clients and tools on one thread, in virtual time. docs/internals/simulation.md has an example.
//!
//! A test passes its script to [`simulate`]. The script is plain blocking code: time passes only while it waits, so consecutive faults
//! strike at the same instant. A function that returns no `Result` fails the test if it cannot do its job.
//!
//! - [`Cluster`] starts nodes, stops them, cuts their power, and runs tools. [`Partition`] writes, reads and moves records.
//! - [`network`] and [`store`] have the other faults.
//! - [`sleep`], [`wait_until`] and [`wait_for`] let time pass. [`block_on`] runs any call of `dohle-client`.
//! - [`Tables`] runs `dohle tables`, and [`Table`] reads what it has written.
//! - [`Workload`] runs clients in the background, and checks their history.
//!
//! A seeded run is one more script, `scenario`, which follows the `plan` that its seed draws. `os` stands in for the operating system.

mod advice;
mod audit;
mod availability;
mod balancing;
mod checks;
mod child;
mod clients;
mod cluster;
mod corruption;
mod damage;
mod deletions;
mod durability;
mod history;
mod losses;
mod mirror;
mod mutants;
pub mod network;
mod node;
mod operator;
mod os;
mod partition;
mod plan;
mod rare_events;
mod reduce;
mod replica_files;
mod restore;
mod scenario;
pub mod search;
mod settings;
mod simulation;
mod status;
pub mod store;
mod tables;
mod time;
mod tool;
mod topic_builder;
mod topics;
mod trace;
mod voters;
mod workload;

pub use cluster::{Cluster, ClusterBuilder};
pub use damage::{Files, Harm};
pub use node::DATA_DIR;
pub use os::{CLIENTS, Firewall, MachineId, Ports, STORE, now};
pub use partition::Partition;
pub use plan::{Action, Client, NodeFault, Operation};
pub use simulation::{Simulation, seed, simulate};
pub use tables::{Row, Table, TableWriter, Tables};
pub use time::{block_on, millis, secs, sleep, wait_for, wait_until};
pub use tool::{ToolOutput, dohle};
pub use topic_builder::TopicBuilder;
pub use trace::{Outcome, trace};
pub use workload::{Workload, WorkloadOptions};
