//! What a broker has observed of its clients: a part of [`crate::observations::Observations`].

use std::fmt;

use crate::Message;
use crate::wire::TaggedFields;

/// The values of [`ClientProblem::kind`], which are also the names of the findings.
pub mod problem {
    pub const WRITES_REJECTED: &str = "client_writes_rejected";
    pub const WRITE_WAS_REJECTED: &str = "client_write_was_rejected";
    pub const RECORDS_EXPIRED: &str = "client_records_expired";
    pub const REQUESTS_FAIL: &str = "client_requests_fail";
    pub const ERRORS_PERSIST: &str = "client_errors_persist";
    pub const DENIED: &str = "client_denied";
    pub const UNKNOWN_TOPIC: &str = "client_unknown_topic";
    pub const THROTTLED: &str = "client_throttled";
    pub const PRODUCER_CHURN: &str = "client_producer_churn";
    pub const CONNECTION_CHURN: &str = "client_connection_churn";
    pub const CANNOT_CONNECT: &str = "client_cannot_connect";
    pub const LOOPBACK_ADVERTISED: &str = "loopback_advertised";
}

/// The [`ClientTraffic::timestamp_age_ms`] of a consumer, and of a producer that sets no timestamps.
pub const NO_TIMESTAMP: i64 = i64::MIN;

/// A client, or several on one host whose ids differ only in numbers.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ObservedClient {
    /// Empty if the client has none, or failed before it sent one. For several clients, their [pattern](crate::client_pattern).
    pub client_id: String,
    /// The IP address.
    pub host: String,
    /// The principal. `None` if the client is not authenticated, or the caller may not describe the cluster.
    pub user: Option<String>,
    /// Empty if the client has not reported it.
    pub software: String,
    pub version: String,
    pub unknown_tagged_fields: TaggedFields,
}

/// What follows the word "client" in a sentence. Names are not escaped.
impl fmt::Display for ObservedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.client_id.is_empty() {
            write!(f, "{} ", self.client_id)?;
        }
        write!(f, "at {}", self.host)?;
        match (self.user.as_deref(), self.software.as_str()) {
            (None, "") => Ok(()),
            (Some(user), "") => write!(f, " ({user})"),
            (None, software) => write!(f, " ({software} {})", self.version),
            (Some(user), software) => write!(f, " ({user}, {software} {})", self.version),
        }
    }
}

/// Something that has gone wrong with a client, once or several times in a row.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ClientProblem {
    /// From [`problem`]. Empty if it is no finding at present.
    pub kind: String,
    /// A name for programs, such as `MESSAGE_TOO_LARGE`, `producer_byte_rate` or `tls_handshake`.
    pub cause: String,
    pub client: ObservedClient,
    pub topic: Option<String>,
    pub group: Option<String>,
    /// Set if the client has failed to connect to this listener.
    pub listener: Option<String>,
    /// The broker whose address is wrong, or -1.
    #[field(default = -1)]
    pub broker: i32,
    /// What the client has done or met, as the predicate of a sentence about it. Names in it are not escaped.
    pub message: String,
    pub count: i64,
    pub first_ms: i64,
    pub last_ms: i64,
    /// The API whose response had the error `cause`; empty for other problems.
    #[field(tag = 0)]
    pub api: String,
    #[field(tag = 1)]
    pub transactional_id: Option<String>,
    /// The `group.instance.id` of a static member.
    #[field(tag = 2)]
    pub instance_id: Option<String>,
    pub unknown_tagged_fields: TaggedFields,
}

/// What a client writes to a topic on this broker, or reads from it.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ClientTraffic {
    pub client: ObservedClient,
    pub topic: String,
    pub is_read: bool,
    /// Over the last minute, as are the records.
    pub bytes_per_second: i64,
    pub records_per_second: i64,
    /// Over the busiest five seconds of the last hour.
    pub peak_bytes_per_second: i64,
    pub idle_ms: i64,
    /// How old the timestamps of the latest batch were when it arrived: negative if they are in the future, or [`NO_TIMESTAMP`].
    #[field(tag = 0, default = NO_TIMESTAMP)]
    pub timestamp_age_ms: i64,
    /// The [isolation level](crate::group_observations::isolation) of a consumer's latest fetch.
    #[field(tag = 1)]
    pub isolation: i8,
    /// How a producer has sent its requests in the last seconds. It has at most one entry, and none for an idle producer.
    #[field(tag = 5)]
    pub windows: Vec<ProducerWindow>,
    pub unknown_tagged_fields: TaggedFields,
}

/// Kafka's producers stop sending at this many requests in flight on a connection, by default and with idempotence.
pub const REQUESTS_IN_FLIGHT_MAX: u32 = 5;

/// A producer's use of its requests in flight, on one connection.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ProducerWindow {
    /// The requests that it seems to allow in flight: [`REQUESTS_IN_FLIGHT_MAX`], or one.
    pub size: i32,
    /// The share of the time in which it had exactly that many.
    pub full_percent: i32,
    pub requests_per_second: i64,
    pub mean_batch_bytes: i64,
    pub largest_batch_bytes: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// What clients have written to a topic on this broker in one minute.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TopicLoad {
    pub topic: String,
    /// The end of the minute.
    pub time_ms: i64,
    pub bytes: i64,
    /// The busiest ones, in descending order.
    pub partitions: Vec<PartitionLoad>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionLoad {
    pub partition: i32,
    pub bytes: i64,
    /// The part of the minute since the first write.
    pub span_ms: i64,
    /// The part of the minute that had writes, in steps of five seconds.
    pub active_ms: i64,
    /// The client that has written the most.
    pub writer: ObservedClient,
    /// A lower bound of that client's share.
    pub writer_percent: i32,
    pub unknown_tagged_fields: TaggedFields,
}
