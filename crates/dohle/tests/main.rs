//! The binary under real clients.
//!
//! One program for all these tests: each further one would be compiled and linked with all libraries again.

#![cfg_attr(not(feature = "librdkafka-tests"), allow(dead_code, reason = "those tests share the harness"))]

mod agent;
#[cfg(feature = "librdkafka-tests")]
mod clients;
mod cluster;
mod data_directory;
mod differential;
mod groups;
mod harness;
mod rest;
mod server;
mod tools;
