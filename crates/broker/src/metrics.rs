//! The metrics that belong to no other crate: of the node as a whole, of the process, and of clients.

pub(crate) mod balancer;
pub(crate) mod clients;
pub(crate) mod kafka;
pub(crate) mod node;
pub(crate) mod process;
pub(crate) mod senders;
