//! Cluster metadata: the image, the controller that changes it, and the deltas between images.
//!
//! This crate must not know consensus, sockets, files, clocks or random sources: time and a seed reach it as arguments.
//!
//! Start with [`record`] (the records of the metadata log), then [`image`] (the state that results from them), [`controller`] (turns a
//! request into records and a response) and [`delta`] (the changes that a broker acts on). Configuration keys are in [`config`], and the
//! broker's side of registration and heartbeats is in [`membership`].

pub mod config;
pub mod controller;
pub mod delta;
pub mod dispensable;
pub mod image;
pub mod limits;
pub mod membership;
pub mod mutant;
pub mod record;
pub mod superseded_logs;
pub mod topic_name;
