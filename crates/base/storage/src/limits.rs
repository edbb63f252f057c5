//! Every bound of this crate, in one place.

use std::time::Duration;

/// Bytes that one read returns at most, unless a single batch is larger and the reader asked for at least one.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// The initial and the largest read size of a segment scan (recovery, index rebuild, search by time).
pub const SCAN_CHUNK_BYTES_MIN: usize = 64 << 10;
pub const SCAN_CHUNK_BYTES_MAX: usize = 1 << 20;

/// A larger checkpoint, snapshot or `meta.properties` file is treated as corrupt instead of being read.
pub const SMALL_FILE_BYTES_MAX: u64 = 64 << 20;

/// The logs together may use an eighth of the process's file descriptors, within these bounds.
const OPEN_FILES_MIN: usize = 8192;
pub const OPEN_FILES_MAX: usize = 65_536;

/// The logs' share of the process's open file limit. Connections get the rest, which is at least half.
pub fn open_files_for_logs(limit: usize) -> usize {
    (limit / 8).clamp(OPEN_FILES_MIN, OPEN_FILES_MAX).min(limit / 2)
}

/// The disk space that each log directory reserves for votes, checkpoints, metadata and topic deletions. Records never use it.
pub const RESERVE_BYTES: u64 = 4 << 20;

/// How much of the reserve is released for one retry of a failed write.
pub const RESERVE_PIECE_BYTES: u64 = 256 << 10;

/// A full directory accepts records again when this much space is free in addition to its reserve.
pub const FREE_BYTES_MIN: u64 = 4 << 20;

/// How often a directory that rejects records checks whether it can accept them again.
pub const RECOVERY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often the calls to a disk are checked while there are any. A stall is noticed within three ticks.
pub const WATCHDOG_TICK: Duration = Duration::from_millis(500);

/// While a disk is in use, the watchdog reads from its device once in this many ticks.
pub(crate) const READ_CHECK_TICKS: u64 = 2;

/// A disk call that has not returned after this many timeouts counts as a hang, even if other calls return.
pub(crate) const DISK_CALL_TIMEOUTS_MAX: u64 = 30;

/// How long an async worker waits for the disk, or for a lock that is held during I/O, before it hands its other tasks over.
pub const DISK_CALL_WAIT_STEP: Duration = Duration::from_millis(10);

/// An I/O thread exits after this time without work.
pub(crate) const IO_THREAD_IDLE_MAX: Duration = Duration::from_secs(10);

/// How long, and at what interval, the cleaner retries a directory sync within a segment swap while no file can be opened.
pub const SWAP_SYNC_TIMEOUT: Duration = Duration::from_secs(5);
pub const SWAP_SYNC_BACKOFF: Duration = Duration::from_millis(20);

/// Threads that call `fdatasync` for one log directory.
pub const SYNC_THREADS_MAX: usize = 16;

/// From this many dirty logs on, one `syncfs` replaces one `fdatasync` per file.
pub const SYNCFS_FROM_LOGS: usize = 50;

/// From this many logs on, one `syncfs` is used if flushes are slow, or if no producer waits for it.
pub const EARLY_SYNCFS_FROM_LOGS: usize = 4;

/// How long the files that the journal has left unsynced wait for others to share their sync.
pub const BACKGROUND_SYNC_DELAY: Duration = Duration::from_secs(1);

/// A log's sync of up to this size goes through the journal on any device. It is enough for five pipelined batches of 16 KiB.
pub const JOURNAL_LOG_BYTES_MIN: usize = 128 << 10;

/// No log adds more than this to a write to the journal. Once a write has this much, further logs wait for the next.
pub const JOURNAL_WRITE_BYTES: usize = 4 << 20;

/// The most bytes of entries in one write to the journal.
pub const JOURNAL_STAGED_BYTES_MAX: u64 = 2 * JOURNAL_WRITE_BYTES as u64;

pub const JOURNAL_BYTES_MIN: u64 = 64 << 10;

/// A write that reaches unused blocks of the journal also fills this many bytes after it with zeros.
pub const JOURNAL_FILL_BYTES: u64 = 1 << 20;

/// Deleted records are erased from the journal in writes of this size.
pub const JOURNAL_ERASE_BYTES: u64 = 256 << 10;

/// If a journal cannot be created, that is tried again after this many syncs that it would have saved.
pub const JOURNAL_RETRY_SYNCS: u64 = 100;

/// An erasure pauses after each write for as long as that took, but no longer than this.
pub const JOURNAL_ERASE_PAUSE_MAX: Duration = Duration::from_millis(10);

/// A journal is created only if this multiple of its size is free.
pub const JOURNAL_FREE_SPACE_FACTOR: u64 = 4;

/// An append is deferred for a direct write if it, or the previous sync, has this many bytes. Smaller ones use the page cache.
pub const DIRECT_WRITE_BYTES_MIN: usize = 256 << 10;

/// A direct write ends with the batch that reaches this size.
pub const DIRECT_WRITE_BYTES_MAX: u64 = 8 << 20;

/// Buffers in one vectored write: `IOV_MAX` of Linux and macOS.
pub const WRITE_VECTORS_MAX: usize = 1024;

/// The write buffers are allocated and reused in regions of this size. A larger append goes through the page cache.
pub const WRITE_REGION_BYTES: usize = 8 << 20;

/// Disk space that is allocated beyond the end of a segment for direct writes.
pub const ALLOCATED_AHEAD_BYTES_MAX: u64 = 32 << 20;

/// Unsynced appends are written back early in multiples of this size. Cloud volumes count a write of up to this size as one operation.
pub const WRITE_BACK_UNIT_BYTES: u64 = 256 << 10;

/// A directory's write-back begins when this much is queued, and merges adjacent ranges up to this size.
pub const WRITE_BACK_BYTES: u64 = 1 << 20;

/// The most ranges that wait for a directory's write-back. Further ones are left to the kernel.
pub const WRITE_BACK_RANGES_MAX: usize = 4096;

/// Bytes of decompressed records that a search by time accepts from one batch.
pub const DECOMPRESSED_BYTES_MAX: usize = 128 << 20;

/// A batch that a client sends compressed may decompress to this much, or to the topic's `max.message.bytes` if that is more.
pub const PRODUCED_BYTES_DECOMPRESSED_MAX: usize = 64 << 20;

/// Under `LogAppendTime`, a batch gets the log's latest time if its own is at most this much earlier. More means that the clock was set back.
pub const OVERTAKEN_MS_MAX: i64 = 1_000;

pub const RECORD_ERRORS_MAX: usize = 100;

pub const CLEANER_WRITE_BYTES: usize = 1 << 20;

/// The cleaner syncs its output after this many bytes, so that it reaches the disk at the cleaner's pace.
pub const CLEANER_SYNC_BYTES: u64 = 8 << 20;

pub const PRODUCERS_MAX: usize = 50_000;

/// A record's timestamp is used as the time of its write if it is within this distance of the log's other times.
pub(crate) const PRODUCER_CLOCK_SKEW_MS_MAX: i64 = 60_000;

/// A producer whose last write is dated by its record timestamp survives a restart for at least `producer.id.expiration.ms` divided by
/// this: 15 minutes by default.
pub(crate) const PRODUCER_EXPIRATION_PER_GRACE: i64 = 96;

/// Recovery's saved scan states hold all producers, so their distance grows by `resume_interval_bytes` per this many producers.
pub const PRODUCERS_PER_RESUME_INTERVAL: usize = 128;

/// The most unknown producers per log whose earlier batches are awaited after a leader change.
pub const SEQUENCE_WAITS_MAX: usize = 10_000;

/// The most read positions that one segment caches for sequential readers.
pub const READ_ENDS_MAX: usize = 8;

/// The most truncations that one segment tracks separately for concurrent reads.
pub const SEGMENT_CUTS_MAX: usize = 8;

/// The read size while scanning from an index entry to the requested batch.
pub const SEEK_CHUNK_BYTES: usize = 16 << 10;

/// The size of the pooled buffers for large reads: one read of a fetch, plus the header of the next batch.
pub const READ_BUFFER_BYTES: usize = READ_BYTES_MAX + (64 << 10);

/// The free buffers that the pool retains on a small machine.
pub const FREE_READ_BUFFERS_MAX: usize = 4;

pub const CHECK_CHUNK_BYTES: usize = 256 << 10;

/// The most candidate headers that are tried in the search for the next intact batch after corruption.
pub const RESYNC_CANDIDATES_MAX: usize = 1000;

/// The interval at which the bandwidth for a disk's background I/O is adjusted to the latency of its syncs.
pub const IO_BUDGET_WINDOW: Duration = Duration::from_millis(100);

/// A slow sync ends the I/O budget's measurement window early, provided that the window has lasted this long.
pub const IO_BUDGET_WINDOW_MIN: Duration = Duration::from_millis(20);

/// The least that throttled I/O reads at once. Linux reads ahead by the size of a read if that exceeds the device's `read_ahead_kb`.
pub const IO_BUDGET_STEP_BYTES_MIN: usize = 256 << 10;

/// The duration of one step of background I/O at the allowed rate. Unused budget accumulates for this long at most.
pub const IO_BUDGET_STEP: Duration = Duration::from_millis(5);

/// The longest delay after one step, however many users share the budget.
pub const IO_BUDGET_DELAY_MAX: Duration = Duration::from_millis(500);

/// The limit on background I/O is lifted after this long without a sync, or when it has grown to the rate below.
pub const IO_BUDGET_IDLE_MAX: Duration = Duration::from_secs(1);
pub const IO_BUDGET_BYTES_PER_SECOND_MAX: f64 = 8e9;

/// The baseline of sync latency is at least this. Smaller differences are scheduling noise.
pub const SYNC_BASELINE_MIN: Duration = Duration::from_micros(500);

/// A throttled reader may always read this multiple of its partition's append rate.
pub const READER_CATCH_UP_FACTOR: i64 = 2;

/// A reader that lags by less than this is not throttled, because delays there would keep a replica out of the ISR.
pub const PACED_LAG_MIN: Duration = Duration::from_secs(2);

/// A throttled task may always use this multiple of its directory's append rate. The cleaner reads a byte twice and writes it once.
pub const TASK_CATCH_UP_FACTOR: f64 = 4.0;

pub const PACED_LOGS_MAX: usize = 100_000;

/// Bytes after which a step of the scrub ends.
pub const SCRUB_STEP_BYTES: u64 = 2 << 20;

/// A log is repaired in place only if it has at most `PATCHES_MAX` corrupt ranges, each of at most `PATCH_BYTES_MAX`.
pub const PATCHES_MAX: usize = 1000;
pub const PATCH_BYTES_MAX: u64 = 32 << 20;

/// How many damaged ranges a segment remembers. A range may be listed twice: as it was first found, and as a repair has examined it.
pub const DAMAGED_RANGES_MAX: usize = 2 * PATCHES_MAX;

/// A batch is read without verifying its checksum if it is at most this old, and at most this far from the end of the log.
pub const RECENT_MS_MAX: i64 = 10_000;
pub const RECENT_BYTES_MAX: u64 = 2 << 20;

/// A checkpointed log start offset further than this beyond the log end is treated as corrupt: no crash loses so many records.
pub const LOST_OFFSETS_MAX: i64 = i32::MAX as i64;

/// The most offsets that one gap batch, and so one segment, spans.
pub const GAP_BATCH_OFFSETS_MAX: i64 = i32::MAX as i64;

/// A former end further than this beyond the log end is treated as corrupt. A missing log skips all offsets that it has ever had.
pub const GAP_OFFSETS_MAX: i64 = 256 * GAP_BATCH_OFFSETS_MAX;

/// A truncated segment with unsynced records is rolled instead of synced above this size, so that a leader change does not wait.
pub const TRUNCATION_SYNC_BYTES_MAX: u64 = 1 << 20;

/// How many sync durations a log directory retains, to detect a slow disk.
pub(crate) const RECENT_SYNCS_MAX: usize = 64;

/// A sync that writes wait for counts as a stall of its disk from this length on.
pub(crate) const STALLED_SYNC_MIN: Duration = Duration::from_millis(250);

/// The copy size when truncated records are saved for the operator.
pub const SET_ASIDE_STEP_BYTES: u64 = 1 << 20;

/// The number of shards of a sharded counter or lock. Additional threads share them.
pub(crate) const SHARDS: usize = 32;

/// The most transaction markers and aborted batches that are skipped to find the age of a consumer's next record.
pub(crate) const BACKLOG_SKIPPED_BATCHES_MAX: usize = 1_000;

/// A log's write rate is an average over at least this time.
pub(crate) const BACKLOG_RATE_SPAN_MS_MIN: i64 = 1_000;

/// The number of state changes that a log directory's history retains.
pub(crate) const DIR_STATE_CHANGES_MAX: usize = 32;
