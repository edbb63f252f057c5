//! The limits of reading and writing records.

use std::time::Duration;

/// The text of a filter on the fields of values.
pub const FIELD_FILTER_BYTES_MAX: usize = 4096;

/// The schema ids, known or not, that one decoder remembers.
pub const DECODER_IDS_MAX: usize = 10_000;

/// One fetch response, and what a scan that fetches ahead holds before it stops doing so.
pub const FETCH_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The records of one poll.
pub const POLL_RECORDS_MAX: usize = 2000;

/// Their bytes, and those of the lines that are passed on at once. A single record may be larger.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// How long a read waits for an open transaction that holds back committed records.
pub const TRANSACTION_WAIT_MAX: Duration = Duration::from_secs(10);

/// A topic that the cluster does not know for so long has been deleted.
pub const DELETED_AFTER: Duration = Duration::from_secs(3);

/// So often a reader that follows a topic looks for added partitions.
pub const PARTITION_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// One row of a CSV file; far above what any topic accepts.
pub const CSV_ROW_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The tombstones that wait for one search of their topic.
pub const TOMBSTONE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// So many of the last offsets, in so many partitions, show whether a topic's values have a schema.
pub const SAMPLE_OFFSETS: i64 = 4;
pub const SAMPLE_PARTITIONS: usize = 3;
pub const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The fields that an error lists if the key's field is not among them.
pub const FIELD_NAMES_SHOWN_MAX: usize = 10;

/// The keys whose order an import into a compacted topic checks.
pub const KEY_ORDER_BYTES_MAX: usize = 128 * 1024 * 1024;
