//! Settings of the producer.

use std::time::Duration;

use dohle_protocol::compression::Compression;

use super::{ClientConfig, ConfigError, Reader, invalid};
use crate::properties::Properties;

/// How many replicas must acknowledge a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    None,
    Leader,
    All,
}

impl Acks {
    pub fn on_the_wire(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

#[derive(Debug, Clone)]
pub struct ProducerConfig {
    pub client: ClientConfig,
    pub acks: Acks,
    pub idempotent: bool,
    pub compression: Compression,
    /// The maximum size of a batch in bytes, before compression.
    pub batch_bytes: usize,
    pub linger: Duration,
    pub buffer_bytes: usize,
    pub request_bytes_max: usize,
    pub in_flight_max: usize,
    pub retries_max: u32,
    pub delivery_timeout: Duration,
    /// How long `send` may wait for metadata and buffer space, and a transactional call for its coordinator.
    pub block_max: Duration,
    /// Whether a topic that does not exist may be created, if the cluster allows that.
    pub create_topics: bool,
    /// Enables transactions.
    pub transactional_id: Option<String>,
    /// A transaction that is open for longer is aborted by the cluster.
    pub transaction_timeout: Duration,
}

impl ProducerConfig {
    pub fn from_properties(properties: &Properties) -> Result<ProducerConfig, ConfigError> {
        let mut reader = Reader::new(properties);
        let client = ClientConfig::read(&mut reader, 30_000)?;
        let is_acks_set = properties.get("acks").is_some();
        let acks = read_acks(&reader.text("acks", "all"))?;
        let explicit_idempotence = reader.optional_bool("enable.idempotence")?;
        let in_flight_max = reader.number("max.in.flight.requests.per.connection", 5, 1..=i32::MAX as usize)?;
        let retries_max = reader.number("retries", i32::MAX as u32, 0..=i32::MAX as u32)?;
        let linger = reader.millis("linger.ms", 5)?;
        let transactional_id = reader.left.remove("transactional.id");
        let idempotent = resolve_idempotence(explicit_idempotence, is_acks_set, acks, retries_max, in_flight_max)?;
        if transactional_id.is_some() && !idempotent {
            let message = "Cannot set a transactional.id without also enabling idempotence.";
            return Err(ConfigError::Conflict(message.to_owned()));
        }
        if transactional_id.as_deref() == Some("") {
            return Err(invalid("transactional.id", "", "String must be non-empty"));
        }
        let config = ProducerConfig {
            acks,
            idempotent,
            compression: read_compression(&mut reader)?,
            batch_bytes: reader.number("batch.size", 16_384, 0..=i32::MAX as usize)?,
            linger,
            buffer_bytes: reader.number("buffer.memory", 32 * 1024 * 1024, 0..=i64::MAX as usize)?,
            request_bytes_max: reader.number("max.request.size", 1024 * 1024, 0..=i32::MAX as usize)?,
            in_flight_max,
            retries_max,
            delivery_timeout: read_delivery_timeout(&mut reader, linger + client.request_timeout)?,
            block_max: reader.millis("max.block.ms", 60_000)?,
            create_topics: reader.optional_bool("allow.auto.create.topics")?.unwrap_or(true),
            transactional_id,
            transaction_timeout: Duration::from_millis(reader.number("transaction.timeout.ms", 60_000, 1..=i32::MAX as u64)?),
            client,
        };
        // Named in many examples for Java; they choose what is always so here.
        reader.left.remove("key.serializer");
        reader.left.remove("value.serializer");
        reader.warn_of_unused();
        Ok(config)
    }
}

fn read_acks(value: &str) -> Result<Acks, ConfigError> {
    match value {
        "0" => Ok(Acks::None),
        "1" => Ok(Acks::Leader),
        "-1" | "all" => Ok(Acks::All),
        _ => Err(invalid("acks", value, "String must be one of: all, -1, 0, 1")),
    }
}

/// As in Kafka: wanted unless said otherwise, given up silently for settings that exclude it, refused if both were asked for.
fn resolve_idempotence(
    requested: Option<bool>,
    is_acks_set: bool,
    acks: Acks,
    retries_max: u32,
    in_flight_max: usize,
) -> Result<bool, ConfigError> {
    let explicit = requested == Some(true);
    let conflict = |what: &str| Err(ConfigError::Conflict(format!("{what} in order to use the idempotent producer.")));
    if requested == Some(false) {
        return Ok(false);
    }
    if acks != Acks::All && is_acks_set {
        return if explicit { conflict("Must set acks to all") } else { Ok(false) };
    }
    if retries_max == 0 {
        return if explicit {
            conflict("Must set retries to non-zero")
        } else {
            Ok(false)
        };
    }
    if in_flight_max > 5 {
        return if explicit {
            conflict("Must set max.in.flight.requests.per.connection to at most 5")
        } else {
            Ok(false)
        };
    }
    Ok(true)
}

fn read_compression(reader: &mut Reader) -> Result<Compression, ConfigError> {
    let value = reader.text("compression.type", "none");
    Compression::from_name(&value).ok_or_else(|| invalid("compression.type", &value, "it must be one of none, gzip, snappy, lz4, zstd"))
}

/// The default makes room for long lingering and request timeouts; a given value must do so itself.
fn read_delivery_timeout(reader: &mut Reader, least: Duration) -> Result<Duration, ConfigError> {
    let explicit = reader.left.get("delivery.timeout.ms").is_some();
    let timeout = reader.millis("delivery.timeout.ms", 120_000)?;
    match (timeout < least, explicit) {
        (true, true) => Err(ConfigError::Conflict(
            "delivery.timeout.ms should be equal to or larger than linger.ms + request.timeout.ms".to_owned(),
        )),
        (true, false) => Ok(least),
        (false, _) => Ok(timeout),
    }
}
