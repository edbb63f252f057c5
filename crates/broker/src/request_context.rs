//! What a handler may know about a request besides its body, and about the connection that it came by.

mod append_order;
mod connected_client;
mod direct_commits;
mod known_rights;

use std::borrow::Cow;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use dohle_protocol::ApiKey;
use dohle_protocol::id::BrokerId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::config::Listener;
use crate::login::Login;
use crate::quotas::{Meter, Mute};

pub(crate) use append_order::AppendOrder;
pub(crate) use connected_client::{ConnectedClient, ConnectedClients, KnownProducer};
use direct_commits::DirectCommits;
pub(crate) use known_rights::KnownRights;

/// What a handler may know about the connection that a request came by.
#[derive(Debug)]
pub(crate) struct ConnectionInfo {
    /// Connections that were accepted later have higher ones.
    pub(crate) number: u64,
    pub(crate) listener: Arc<Listener>,
    /// The address that the client dialled.
    pub(crate) local_addr: SocketAddr,
    pub(crate) peer_addr: SocketAddr,
    pub(crate) principal: Principal,
    /// Where the listener has logins.
    pub(crate) login: Option<Arc<Login>>,
    pub(crate) rights: KnownRights,
    pub(crate) appends: AppendOrder,
    /// The broker, with its epoch, that sends its heartbeats by this connection.
    pub(crate) heard_of: Mutex<Option<(BrokerId, i64)>>,
    pub(crate) client: Arc<ConnectedClient>,
    pub(crate) mute: Arc<Mute>,
    pub(crate) direct_commits: DirectCommits,
}

impl ConnectionInfo {
    /// A client that has proved nothing yet.
    pub(crate) fn new(number: u64, listener: Arc<Listener>, local_addr: SocketAddr, peer_addr: SocketAddr) -> ConnectionInfo {
        ConnectionInfo {
            number,
            login: listener.security.logins.clone().map(|rules| Arc::new(Login::new(rules))),
            listener,
            local_addr,
            peer_addr,
            principal: Principal::ANONYMOUS,
            rights: KnownRights::default(),
            appends: AppendOrder::default(),
            heard_of: Mutex::default(),
            client: Arc::default(),
            mute: Arc::default(),
            direct_commits: DirectCommits::default(),
        }
    }

    /// As in Kafka, only an authenticated client manages delegation tokens, and not one that has authenticated with a token.
    pub(crate) fn may_manage_tokens(&self) -> bool {
        match &self.login {
            Some(login) => !login.is_delegated(),
            None => self.principal != Principal::ANONYMOUS,
        }
    }

    /// The same connection, for the requests that count.
    pub(crate) fn of(&self, principal: Principal) -> ConnectionInfo {
        ConnectionInfo {
            principal,
            login: self.login.clone(),
            client: Arc::clone(&self.client),
            ..ConnectionInfo::new(self.number, Arc::clone(&self.listener), self.local_addr, self.peer_addr)
        }
    }
}

/// What a handler may know about a request besides its body.
#[derive(Debug)]
pub(crate) struct RequestContext {
    pub(crate) connection: Arc<ConnectionInfo>,
    pub(crate) client_id: Option<String>,
    pub(crate) api: ApiKey,
    pub(crate) api_version: i16,
    /// When the request was there.
    pub(crate) begun: Instant,
    /// Size of the whole request.
    pub(crate) request_bytes: usize,
    /// Everything that the listener serves.
    pub(crate) served: &'static [ApiKey],
    /// Where a quota applies to the request.
    pub(crate) meter: Option<Arc<Meter>>,
}

impl RequestContext {
    pub(crate) fn client(&self) -> ClientIdentity {
        ClientIdentity {
            principal: self.connection.principal.clone(),
            client_id: self.client_id.clone().unwrap_or_default(),
            address: self.connection.peer_addr.to_string(),
            retries_throttled: matches!(
                (self.api, self.api_version),
                (ApiKey::CreateTopics, 6..) | (ApiKey::CreatePartitions, 3..) | (ApiKey::DeleteTopics, 5..) | (ApiKey::Metadata, _)
            ),
        }
    }
}

/// Whether nodes call themselves so: `node-1`, and `broker-1-fetcher` where they follow.
pub(crate) fn is_client_id_of_node(client_id: &str) -> bool {
    let of_fetcher = || client_id.strip_prefix("broker-")?.strip_suffix("-fetcher");
    let id = client_id.strip_prefix("node-").or_else(of_fetcher);
    id.is_some_and(|id| id.parse::<u32>().is_ok())
}

/// The user that a client has proved to be, as Kafka writes it: `User:name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Principal(Cow<'static, str>);

impl Principal {
    /// A client that has proved nothing.
    pub(crate) const ANONYMOUS: Principal = Principal(Cow::Borrowed("User:ANONYMOUS"));

    pub(crate) fn user(name: &str) -> Principal {
        Principal(format!("User:{name}").into())
    }

    /// Without `User:`, as quotas name it.
    pub(crate) fn name(&self) -> &str {
        self.0.strip_prefix("User:").unwrap_or(&self.0)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for Principal {
    fn from(text: String) -> Principal {
        Principal(text.into())
    }
}

/// The client that a request comes from, also where another node has passed the request on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClientIdentity {
    pub(crate) principal: Principal,
    pub(crate) client_id: String,
    /// Address and port.
    pub(crate) address: String,
    /// Mutations over its quota may be refused; older clients can only be muted afterwards (KIP-599).
    pub(crate) retries_throttled: bool,
}

impl ClientIdentity {
    /// Unspecified if the node that passed the request on has said none.
    pub(crate) fn ip(&self) -> IpAddr {
        let address = self.address.parse::<SocketAddr>();
        address.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |address| address.ip())
    }
}

/// The client as the log names it.
impl fmt::Display for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.principal != Principal::ANONYMOUS {
            write!(f, "{}, ", self.principal.as_str().escape_debug())?;
        }
        write!(f, "client {} at {}", self.client_id.escape_debug(), self.address.escape_debug())
    }
}
