//! Sockets: who may connect, how requests arrive, and how answers leave. What they mean is up to a [`service`].

pub(crate) mod acceptor;
mod admission;
mod arrivals;
pub(crate) mod complaints;
mod connection;
mod connection_counts;
pub(crate) mod connection_services;
mod gathering;
pub(crate) mod listener;
mod newcomers;
mod outgoing;
mod request_memory;
mod request_reader;
pub(crate) mod service;
