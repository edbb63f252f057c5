//! Parses Apache Flume's configuration: the components of an agent, with their keys and line numbers.
//!
//! Pure: files and the environment come as arguments. What types and keys mean, the agent knows ([`AgentText`] is where to start).

mod agent_text;
pub mod effect;
pub mod limits;
mod outside;
mod problem;
mod short_form;
mod translate;
mod variables;

pub use agent_text::{AgentText, Component, Entry, Kind, names};
pub use outside::Outside;
pub use problem::{Problem, Severity};
pub use translate::translate;
