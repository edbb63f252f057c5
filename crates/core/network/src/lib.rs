//! The request server: accepts connections, authenticates them, reads requests and writes responses in order.
//!
//! It also authorizes requests ([`Authorizer`]), enforces client quotas ([`Quotas`]) and observes clients ([`ClientObserver`]). It does
//! not know what a request does: a [`Service`] handles it. Start reading at `net/connection.rs`.

pub mod audit;
mod authorization;
mod client_history;
mod client_observer;
mod fetch_queue;
pub mod limits;
mod metrics;
mod net;
mod quotas;
mod request_context;
mod response;
mod sasl;

pub use authorization::{AuthorizationOutcome, Authorize, Authorizer, ClientAuthorizer, Completion, delegation_tokens};
pub use client_history::{Cause, ConnectionFailure, ErrorCounts, ResourceNames, TopicNames, Transfer, WindowUse};
pub use client_observer::{ClientObserver, TransferCounter};
pub use dohle_auth::Groups;
pub use metrics::{ClientKind, Latencies, ListenerMetrics, RequestMetrics, RequestSummary, ServerMetrics, Stages};
pub use net::acceptor;
pub use net::connection_services::ConnectionServices;
pub use net::large_responses::{LargeResponses, ResponsePermit};
pub use net::listener::{BoundListener, ListenError};
pub use net::rate_limited_log::RateLimitedLog;
pub use net::service::Service;
pub use quotas::{Meter, Quota, Quotas, Requester, throttle_time_ms};
pub use request_context::{
    ClientIdentity, ConnectedClients, ConnectionInfo, GroupMember, KnownProducer, Principal, RequestContext, is_client_id_of_node,
};
pub use response::{HandlerResponse, RefusedRequest, Reply, ReplyFuture, UnsupportedRequest};
pub use sasl::{AuthenticationError, SaslResponse};
