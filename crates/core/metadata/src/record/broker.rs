//! Records of brokers.

use dohle_protocol::Message;
use dohle_protocol::wire::TaggedFields;
use uuid::Uuid;

/// Registers a broker process, replacing any earlier registration of the same id.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct RegisterBrokerRecord {
    pub broker_id: i32,
    /// A random id that the broker process generates when it starts.
    pub incarnation_id: Uuid,
    /// The broker epoch, which increases with each registration of the id.
    pub broker_epoch: i64,
    pub endpoints: Vec<BrokerEndpoint>,
    pub rack: Option<String>,
    pub fenced: bool,
    pub in_controlled_shutdown: bool,
    /// Whether the broker runs the schema registry.
    #[field(versions = "0+", tag = 0)]
    pub runs_schema_registry: bool,
    /// Only in snapshots, for a fenced broker: the latest epoch in which it was unfenced.
    #[field(versions = "0+", tag = 1)]
    pub unfenced_epoch: i64,
    /// The log directories of this and earlier registrations, oldest first.
    #[field(versions = "0+", tag = 2)]
    pub directories: Vec<DirectoryUse>,
    /// Only in snapshots, for a fenced broker: see [`BrokerChangeRecord::is_redundant`].
    #[field(versions = "0+", tag = 3)]
    pub is_redundant: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// A log directory that a broker has had in consecutive registrations.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectoryUse {
    /// The `directory.id` in its `meta.properties`.
    pub id: Uuid,
    pub first_broker_epoch: i64,
    pub last_broker_epoch: i64,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct BrokerEndpoint {
    pub name: String,
    /// The host. If empty, clients keep using the address at which they reached the broker.
    pub host: String,
    pub port: u16,
    /// 0: plaintext; 1: TLS; 2: SASL; 3: SASL over TLS.
    pub security_protocol: i16,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct UnregisterBrokerRecord {
    pub broker_id: i32,
    pub broker_epoch: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// Changes a registered broker. Fields at their default leave it unchanged.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct BrokerChangeRecord {
    pub broker_id: i32,
    pub broker_epoch: i64,
    /// 1 fences the broker, and -1 unfences it.
    #[field(versions = "0+", tag = 0)]
    pub fenced: i8,
    /// 1 marks the broker as being in controlled shutdown.
    #[field(versions = "0+", tag = 1)]
    pub in_controlled_shutdown: i8,
    // Releases before 0.8.0 wrote tag 2, so it must not be used again.
    /// The other replicas have synced all that this fenced broker can have fetched. That holds until it is unfenced.
    #[field(versions = "0+", tag = 3)]
    pub is_redundant: bool,
    pub unknown_tagged_fields: TaggedFields,
}
