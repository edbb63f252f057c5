//! What tests of real processes share: a node on loopback, and a blocking connection that speaks the protocol.

mod connection;
mod node;
mod ports;
mod requests;
mod wait;

pub(crate) use connection::Connection;
pub(crate) use node::{BINARY, Node};
pub(crate) use ports::{free_port, free_ports};
pub(crate) use requests::{EARLIEST, LATEST, fetch_request};
pub(crate) use wait::{becomes_true, becomes_true_async, eventually, wait_until};
