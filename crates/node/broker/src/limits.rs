//! The limits and timeouts of this crate.

use std::time::Duration;

/// The most record bytes that one response holds in memory: a 1 MiB batch and its framing. The rest is read as it is sent.
pub(crate) const RESPONSE_MEMORY_BYTES: usize = (1 << 20) + (64 << 10);

/// The most record bytes in one ShareFetch response, all of which are in memory. A single larger batch is still sent.
pub(crate) const SHARE_FETCH_BYTES_MAX: usize = 4 << 20;

/// Offsets in one OffsetFetch response; further groups get an error.
pub(crate) const OFFSETS_PER_RESPONSE_MAX: usize = 1_000_000;

/// An audit line names this many partitions of a topic, and counts the rest.
pub(crate) const AUDITED_PARTITIONS_MAX: usize = 50;

/// Caps the Produce timeout that determines how long a new leader waits for a batch sent to the old leader. The margin below is added.
pub(crate) const OUT_OF_ORDER_TIMEOUT_MS_MAX: i64 = 60_000;
pub(crate) const OUT_OF_ORDER_WAIT_MARGIN_MS: i64 = 1_000;

/// The limit on (client, topic) pairs counted for the command `dohle waste`, and the length to which their client ids are truncated.
pub(crate) const SENDERS_MAX: usize = 10_000;
pub(crate) const SENDER_ID_BYTES_MAX: usize = 256;

/// A list of topics in an error message is cut after this many bytes.
pub(crate) const TOPIC_LIST_BYTES_MAX: usize = 4_096;

/// The most changes in the cluster history, and the most topics that they name together. That takes up to 3 MiB.
pub(crate) const HISTORY_CHANGES_MAX: usize = 2_000;
pub(crate) const HISTORY_TOPICS_MAX: usize = 100_000;

/// The settings that one change in that history names, and the length to which a value is cut.
pub(crate) const HISTORY_SETTINGS_MAX: usize = 8;
pub(crate) const HISTORY_VALUE_BYTES_MAX: usize = 80;

/// With a remote store, `__consumer_offsets` is not compacted for this many backup intervals, so that backups see every commit.
pub(crate) const OFFSETS_COMPACTION_LAG_BACKUPS: i64 = 3;

/// The longest compaction lag that backups impose on offset commits: a new coordinator has to read all uncompacted commits.
pub(crate) const OFFSETS_COMPACTION_LAG_MS_MAX: i64 = 10 * 60 * 1000;

/// The estimated size of one group in a response, in partitions of a Metadata response.
pub const ITEMS_PER_GROUP: usize = 20;

/// The longest time until a new producer of a throttled client gets its first response. Half of its request timeout applies if that is less.
pub(crate) const PRODUCER_THROTTLE_MAX: Duration = Duration::from_secs(5);
