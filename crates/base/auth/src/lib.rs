//! Authentication and authorization: SASL mechanisms, JWTs, JAAS and ACLs. Pure: nonces and the time are arguments.
//!
//! A server starts with [`Exchange`], a client with [`ClientExchange`]. Both consume SASL messages, independently of the transport.

pub mod acl;
mod bearer;
pub mod claim_path;
mod client;
mod delegation;
mod exchange;
mod groups;
mod http_credentials;
pub mod jaas;
pub mod java_options;
pub mod limits;
mod mechanism;
pub mod oidc;
mod origin_policy;
mod plain;
pub mod scram;
mod token;

pub use bearer::token_of;
pub use client::{AuthenticationFailure, ClientExchange, ClientLogin};
pub use delegation::{Delegation, DelegationKey};
pub use exchange::{Exchange, Refused, Step, Users};
pub use groups::Groups;
pub use http_credentials::HttpCredentials;
pub use mechanism::Mechanism;
pub use origin_policy::{ForeignPage, OriginPolicy, is_known_host, origin_matches};
pub use plain::is_same_secret;
pub use token::{KeySet, Token, TokenError, TokenRules, audiences, unverified_claims};
