//! Decides which replicas and leaders move. Pure: reports and the time are arguments.
//!
//! [`plan`] turns a [`cluster::Cluster`] into moves, for the controller and the tools. [`Driver`] is the active controller's state
//! between two plans: it decides what is lost, and which moves start or end now. [`can_stop`] checks a broker before a restart.

pub mod can_stop;
pub mod cluster;
mod driver;
mod limits;
mod moves;
mod outlier;
mod planner;

pub use dohle_metadata::image::balancer::Reason;
pub use driver::{DrainError, Driver, Orders, Preview, Progress, Situation, probed_by};
pub use limits::STOP_HANDOVER_MS_MAX;
pub use moves::{Move, Obstacle, Plan};
pub use planner::plan;
