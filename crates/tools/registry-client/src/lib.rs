//! A client of any schema registry with Confluent's API, and the serialization of keys and values with its schemas.
//!
//! [`RegistrySettings`] become a [`RegistryClient`]. A producer finds its schema with [`RegistryClient::resolve`], and encodes with the
//! result. A consumer uses a [`Decoder`]. The crate must not know the broker or the registry's server.

mod cache;
mod client;
mod credentials;
mod decoder;
mod error;
pub mod limits;
mod resolve;
mod rules;
mod server;
mod settings;
mod source;
mod subject;
#[cfg(test)]
mod tests;

pub use client::{RegistryClient, path_segment};
pub use decoder::{DecodeError, Decoded, Decoder};
pub use error::RegistryError;
pub use resolve::{Registered, Selector};
pub use settings::{RegistrySettings, SettingsError};
pub use source::{Reference, SchemaSource};
pub use subject::{Part, SubjectName};
