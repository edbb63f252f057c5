//! The REST proxy: records and administration over HTTP, as Confluent's REST proxy serves them, without its known faults.
//!
//! It must not know the broker: it is a client of any cluster, in a process of its own or beside a broker in the same one. Nothing that
//! a request holds is trusted, and everything that clients can make grow is bounded ([`limits`]).
//!
//! Start at [`RestServer`] (listeners, connections, the end), then `routes` (every endpoint), any file under `v2` or `v3`, and
//! `instance` with `reader`: a consumer that lives between requests. `caller` and `authentication` say with whose rights a request acts.
//! `console` is the page for people, which the same server serves on a port of its own.

mod audit;
mod authentication;
mod base64_text;
mod body;
mod byte_budget;
mod caller;
mod canonical_json;
mod clients;
pub mod config;
mod console;
mod cors;
mod delivered;
mod endpoints;
mod error;
mod format;
mod groups;
mod instance;
mod instances;
mod json;
mod json_encoding;
pub mod limits;
mod media;
mod metrics;
mod offsets;
mod oidc;
mod openapi;
mod operations;
mod origin_guard;
mod proxy;
mod reader;
mod receipt;
mod refusals;
mod registry_gateway;
mod response;
mod routes;
mod schema_formats;
mod server;
mod service;
mod start;
mod user;
mod v2;
mod v3;

pub use config::{RestConfig, RestConfigError};
pub use server::{RestServer, ServeError};
pub use service::{HttpService, REGISTRY_MEDIA_TYPES, ServiceRequest};
pub use start::{main_start, main_start_registry};
