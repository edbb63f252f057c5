//! Every bound of the crate, in one place. Bounds that an operator may move are in [`KeeperConfig`](crate::KeeperConfig).

/// The bytes of a frame, unless `jute.maxbuffer` says otherwise.
pub const JUTE_MAXBUFFER_DEFAULT: usize = 0xf_ffff;

/// A vector reserves room for at most so many elements before it has read them.
pub const ELEMENTS_RESERVED_MAX: usize = 64;

/// `jute.maxbuffer` may be so large at most: a node has to fit into an entry of the log and into a piece of a snapshot.
pub const JUTE_MAXBUFFER_MAX: usize = 8 << 20;

/// The changes of one transaction: it has to fit into an entry of the log. A request of `jute.maxbuffer` can be more, because each part of a multi gets
/// all identities of its client where it says `auth`.
pub const TRANSACTION_BYTES_MAX: usize = 12 << 20;

/// Data and names in one answer. Clients of ZooKeeper take 1 MB unless they are told otherwise; the names of a million children fit.
pub const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Data of at most so many bytes share a buffer with those of other nodes. A write after a snapshot copies a few dozen of them.
pub const SHORT_DATA_BYTES_MAX: usize = 1024;

/// A piece of a snapshot ends after so many bytes, or after the node that crosses them.
pub const SNAPSHOT_PIECE_BYTES: usize = 1 << 20;

/// A member reports its active sessions at least this many times within the shortest session timeout, so that a [`Lease`](crate::Lease) is
/// renewed well before it ends.
pub const REPORTS_PER_TIMEOUT_MIN: i32 = 8;

/// Sessions of all clients together. Their creation is refused beyond that.
pub const SESSIONS_MAX: usize = 1_000_000;

/// The identities that one connection may prove to have; that is a thousand names with their hashes. Each of its writes is judged by all of them.
pub const IDENTITY_BYTES_MAX: usize = 64 << 10;

/// A DIGEST-MD5 response (RFC 2831, section 2.1.2).
pub const SASL_TOKEN_BYTES_MAX: usize = 4096;

/// The watches of one session may take so many bytes of memory; that is a million watches with paths of a hundred letters.
pub const WATCH_BYTES_MAX: usize = 256 << 20;

/// What a watch costs in memory beside its path.
pub const WATCH_OVERHEAD_BYTES: usize = 128;

/// Sessions or nodes that one call of the timers ends. It is called again at once for the others.
pub const ENDED_AT_ONCE_MAX: usize = 1_000;

/// Timers that are called later than that have found a process that was paused, in which clients could not be heard.
pub const LATE_TIMER_MS: i64 = 1_000;
