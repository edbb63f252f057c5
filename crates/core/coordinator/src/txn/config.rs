//! The transaction coordinator's configuration.

use dohle_protocol::id::Offset;

use crate::differences::Differences;

/// The transaction coordinator's settings. Each field is named after its key in Kafka's configuration, where there is one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnConfig {
    /// `transaction.max.timeout.ms`: the longest timeout that a client may ask for.
    pub timeout_ms_max: i32,
    /// `transactional.id.expiration.ms`: a transactional id expires after being idle for this long.
    pub id_expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`: how often expired transactional ids are removed.
    pub id_expiration_check_interval_ms: i64,
    pub differences: Differences,
    /// The number of the newest connection when the shard was loaded. Connections up to it may have sent requests that the shard never saw.
    pub newest_connection: u64,
    /// The log may have lost records that followed those below this offset, as after a power failure of all its replicas.
    pub complete_from: Offset,
    /// `transactional.id.max.per.partition`: at this count the oldest finished ids are evicted.
    pub ids_max: usize,
    /// The maximum size of a record, which limits the number of partitions in a transaction.
    pub record_bytes_max: usize,
}

impl Default for TxnConfig {
    fn default() -> TxnConfig {
        TxnConfig {
            timeout_ms_max: 900_000,
            id_expiration_ms: 7 * 24 * 3_600_000,
            id_expiration_check_interval_ms: 3_600_000,
            differences: Differences::default(),
            newest_connection: 0,
            complete_from: Offset::ZERO,
            ids_max: 500_000,
            record_bytes_max: 1_048_588,
        }
    }
}
