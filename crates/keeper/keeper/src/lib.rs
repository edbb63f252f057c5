//! The coordination service of ZooKeeper: its protocol, and its tree of nodes as a deterministic machine. What it keeps, who does what and what the
//! shell around it has to do: `docs/internals/keeper.md`. The crate `keeper-server` offers the service.
//!
//! Pure: no file, socket, clock or runtime; times and random numbers reach it as arguments.
//!
//! Start with [`Transaction`], the record of the log. A [`Leader`] decides on transactions, every member applies them to its [`State`], and what they
//! lead to is answered by the [`Member`] that a client is connected to. [`messages`] are what clients send and get.

mod acl;
mod applied;
mod auth_config;
mod code;
mod config;
mod id;
mod identities;
pub mod import;
mod imported;
pub mod jute;
mod leader;
mod lease;
pub mod limits;
mod member;
pub mod messages;
pub mod mutant;
mod overview;
mod path;
mod quota;
mod read;
mod sasl;
mod snapshot;
mod state;
mod transaction;
mod tree;
mod watches;

pub use acl::{digest, open_acl};
pub use applied::{Applied, Event, Outcome, write_response};
pub use auth_config::{AuthConfig, SaslUsers};
pub use code::{Code, op};
pub use config::KeeperConfig;
pub use id::{SessionId, Zxid};
pub use imported::{ImportedNode, ImportedSession};
pub use leader::{Caller, Decision, Leader, Now};
pub use lease::Lease;
pub use member::{Member, ReadReply, SaslReply};
pub use sasl::{SaslError, SaslNonce};
pub use snapshot::{Snapshot, SnapshotError};
pub use state::{Contradiction, Session, State};
pub use transaction::{Change, Transaction};

#[cfg(test)]
mod tests;
