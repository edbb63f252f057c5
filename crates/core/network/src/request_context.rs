//! The context of a request and of its connection, as handlers see it.

mod append_order;
mod authorization_cache;
mod connected_client;
mod connected_producer;
mod direct_commits;
mod group_members;
mod produce_requests;
mod timeouts;
mod unacknowledged_writes;

use std::borrow::Cow;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use dohle_auth::Groups;
use dohle_node_config::Pacer;
use dohle_node_config::config::Listener;
use dohle_protocol::ApiKey;
use dohle_protocol::client_observations::ObservedClient;
use dohle_protocol::id::BrokerId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::fetch_queue::FetchQueue;
use crate::quotas::{Meter, Mute};
use crate::sasl::SaslSession;

pub(crate) use append_order::AppendOrder;
pub(crate) use authorization_cache::AuthorizationCache;
pub(crate) use connected_client::ConnectedClient;
pub use connected_client::{ConnectedClients, KnownProducer};
use connected_producer::ConnectedProducer;
use direct_commits::DirectCommits;
pub use group_members::GroupMember;
use group_members::GroupMembers;
use produce_requests::ProduceRequests;
use timeouts::Timeouts;
use unacknowledged_writes::UnacknowledgedWrites;

#[derive(Debug)]
pub struct ConnectionInfo {
    /// The connection's sequence number, which increases in the order of acceptance.
    pub number: u64,
    pub listener: Arc<Listener>,
    /// The address that the client connected to.
    pub local_addr: SocketAddr,
    pub peer_addr: SocketAddr,
    pub principal: Principal,
    /// The SASL session, or `None` if the listener does not use SASL.
    pub sasl: Option<Arc<SaslSession>>,
    pub authorization_cache: AuthorizationCache,
    pub appends: AppendOrder,
    pub produce_requests: ProduceRequests,
    pub producer: ConnectedProducer,
    pub unacknowledged_writes: UnacknowledgedWrites,
    pub timeouts: Timeouts,
    /// The id and epoch of the broker that sends its heartbeats on this connection.
    pub heartbeat_sender: Mutex<Option<(BrokerId, i64)>>,
    pub has_carried_raft: AtomicBool,
    pub has_carried_group_heartbeat: AtomicBool,
    /// Whether the latest Fetch on this connection came from a follower.
    pub is_follower: AtomicBool,
    pub fetch_queue: FetchQueue,
    pub client: Arc<ConnectedClient>,
    pub mute: Arc<Mute>,
    /// While true, no further request is read. A request in flight sets it, and clears it when it finishes.
    pub is_read_suspended: AtomicBool,
    /// Rate-limits the connection's reads of records that are not cached.
    pub pacer: Arc<Pacer>,
    pub direct_commits: DirectCommits,
    pub group_members: GroupMembers,
    /// Members of consumer groups whose latest heartbeat on this connection was a join.
    pub joining_members: GroupMembers,
    /// Notified while another request waits for the response to a parked group heartbeat.
    pub request_queued: Notify,
}

impl ConnectionInfo {
    pub fn new(number: u64, listener: Arc<Listener>, local_addr: SocketAddr, peer_addr: SocketAddr) -> ConnectionInfo {
        ConnectionInfo {
            number,
            sasl: listener.security.sasl.clone().map(|rules| Arc::new(SaslSession::new(rules))),
            listener,
            local_addr,
            peer_addr,
            principal: Principal::ANONYMOUS,
            authorization_cache: AuthorizationCache::default(),
            appends: AppendOrder::default(),
            produce_requests: ProduceRequests::default(),
            producer: ConnectedProducer::default(),
            unacknowledged_writes: UnacknowledgedWrites::default(),
            timeouts: Timeouts::default(),
            heartbeat_sender: Mutex::default(),
            has_carried_raft: AtomicBool::new(false),
            has_carried_group_heartbeat: AtomicBool::new(false),
            is_follower: AtomicBool::new(false),
            fetch_queue: FetchQueue::default(),
            client: Arc::default(),
            mute: Arc::default(),
            is_read_suspended: AtomicBool::new(false),
            pacer: Arc::default(),
            direct_commits: DirectCommits::default(),
            group_members: GroupMembers::default(),
            joining_members: GroupMembers::default(),
            request_queued: Notify::new(),
        }
    }

    /// As in Kafka, only an authenticated client manages delegation tokens, and not one that has authenticated with a token.
    pub fn may_manage_tokens(&self) -> bool {
        match &self.sasl {
            Some(sasl) => !sasl.is_delegated(),
            None => self.principal != Principal::ANONYMOUS,
        }
    }

    /// The user's groups. Unlike the principal, they can change when the client re-authenticates.
    pub fn groups(&self) -> Groups {
        self.sasl.as_ref().map(|sasl| sasl.groups()).unwrap_or_default()
    }

    pub fn with_principal(&self, principal: Principal) -> ConnectionInfo {
        ConnectionInfo {
            principal,
            sasl: self.sasl.clone(),
            client: Arc::clone(&self.client),
            ..ConnectionInfo::new(self.number, Arc::clone(&self.listener), self.local_addr, self.peer_addr)
        }
    }
}

#[derive(Debug)]
pub struct RequestContext {
    pub connection: Arc<ConnectionInfo>,
    pub client_id: Option<String>,
    pub api: ApiKey,
    pub api_version: i16,
    pub begun: Instant,
    pub request_bytes: usize,
    pub served: &'static [ApiKey],
    /// The quota meter, or `None` if no quota applies to the request.
    pub meter: Option<Arc<Meter>>,
    /// Set by a handler that reports a success with an error code, on purpose. That code is not counted as an error.
    pub has_succeeded: AtomicBool,
}

impl RequestContext {
    pub fn client(&self) -> ClientIdentity {
        ClientIdentity {
            principal: self.connection.principal.clone(),
            groups: self.connection.groups(),
            client_id: self.client_id.clone().unwrap_or_default(),
            address: self.connection.peer_addr.to_string(),
            retries_throttled: matches!(
                (self.api, self.api_version),
                (ApiKey::CreateTopics, 6..) | (ApiKey::CreatePartitions, 3..) | (ApiKey::DeleteTopics, 5..) | (ApiKey::Metadata, _)
            ),
        }
    }
}

/// Whether this is the client id of a node: `node-1`, or `broker-1-fetcher` for replica fetchers.
pub fn is_client_id_of_node(client_id: &str) -> bool {
    let of_fetcher = || client_id.strip_prefix("broker-")?.strip_suffix("-fetcher");
    let id = client_id.strip_prefix("node-").or_else(of_fetcher);
    id.is_some_and(|id| id.parse::<u32>().is_ok())
}

/// The authenticated user, in Kafka's form `User:name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal(Cow<'static, str>);

impl Principal {
    pub const ANONYMOUS: Principal = Principal(Cow::Borrowed("User:ANONYMOUS"));

    pub fn user(name: &str) -> Principal {
        Principal(format!("User:{name}").into())
    }

    /// The user name without the `User:` prefix, as in quota entities.
    pub fn name(&self) -> &str {
        self.0.strip_prefix("User:").unwrap_or(&self.0)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for Principal {
    fn from(text: String) -> Principal {
        Principal(text.into())
    }
}

/// The client that a request comes from, also where another node has forwarded the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientIdentity {
    pub principal: Principal,
    pub groups: Groups,
    pub client_id: String,
    pub address: String,
    /// Whether the client retries mutations that are rejected by its quota. Older clients can only be muted afterwards (KIP-599).
    pub retries_throttled: bool,
}

impl ClientIdentity {
    /// The client as the author of an event, with its names cut to a fixed length.
    pub fn observed(&self) -> ObservedClient {
        let cut = |name: &str| name[..name.floor_char_boundary(crate::limits::OBSERVED_NAME_BYTES_MAX)].to_owned();
        ObservedClient {
            client_id: cut(&self.client_id),
            host: self.ip().to_canonical().to_string(),
            user: (self.principal != Principal::ANONYMOUS).then(|| cut(self.principal.as_str())),
            ..ObservedClient::default()
        }
    }

    /// The client's IP address, or the unspecified address if the forwarding node did not send one.
    pub fn ip(&self) -> IpAddr {
        let address = self.address.parse::<SocketAddr>();
        address.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |address| address.ip())
    }
}

impl fmt::Display for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.principal != Principal::ANONYMOUS {
            write!(f, "{}, ", self.principal.as_str().escape_debug())?;
        }
        write!(f, "client {} at {}", self.client_id.escape_debug(), self.address.escape_debug())
    }
}
