//! The binary under real clients.
//!
//! One program for all these tests: each further one would be compiled and linked with all libraries again.

mod agent;
mod clients;
mod cluster;
mod data_directory;
mod differential;
mod groups;
mod harness;
mod rest;
mod server;
mod tools;
