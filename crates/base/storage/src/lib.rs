//! One partition's log on disk, in Kafka's own file formats, and the directory that holds many of them.
//!
//! The API is synchronous: the caller holds a partition's lock while it appends, passes in the time, and chooses the thread. A log knows
//! record batches, but not topics, replicas or the high watermark; the caller passes in such bounds. An idle log keeps no file open and no
//! index in memory.
//!
//! Start with [`PartitionLog`]. It combines a `segment_list`, `producers`, leader epochs (`epoch_cache`) and `durability`.
//! `partition_log/recovery` opens a log, `append` writes, and `retention` and `truncate` remove records. `read_view` reads without the
//! log's lock, and `cleaner` compacts. `checker` finds corrupt batches for recovery, [`Scrub`] and `partition_log/repair`. [`GapFill`] gives up
//! lost ones. The [`manifest`] records which files make up the log.
//!
//! [`LogDir`] finds the logs of a directory and stores its checkpoints, and [`Committer`] syncs them. [`disk`] is the file system as a
//! trait, with a test implementation that loses unsynced data. `log_file` defers large appends to the sync, which writes them from
//! [`WriteBuffers`] with direct I/O. Small appends become durable through the directory's [`journal`]. [`WriteBack`] sends unsynced
//! appends to the disk early.

mod backlog;
mod batch_epochs;
pub mod batch_validator;
mod blocks;
mod checker;
pub mod checkpoint;
pub mod cleaner;
pub mod committer;
mod dir_disk;
mod dir_states;
pub mod disk;
mod durability;
pub mod epoch_cache;
mod epoch_file;
pub mod file_name;
mod gap_fill;
mod index_file;
pub mod initial_controllers;
pub mod initial_features;
pub mod initial_users;
mod io_budget;
pub mod journal;
pub mod limits;
mod log_config;
pub mod log_dir;
mod log_file;
pub mod manifest;
pub mod meta_properties;
pub mod mutant;
mod offset_index;
pub mod old_format;
mod partition_dir;
pub mod partition_log;
pub mod producer_snapshot;
pub mod producer_state;
mod producers;
mod read_ends;
pub mod read_view;
pub mod record_check;
mod remembered_metadata;
mod scan;
mod scrub;
mod segment;
mod segment_list;
mod sequence_waits;
mod sharded;
mod stored_batches;
pub mod sync_target;
mod time_index;
mod time_search;
mod transient_error;
mod txn_file;
pub mod txn_index;
mod watchdog;
mod write_back;
mod write_buffers;

pub use batch_validator::{NewBatch, PendingBatch};
pub use checker::Damage;
pub use cleaner::{
    CleanError, CleanerControl, CleanerLimits, CleanerStats, Cleaning, Dirtiness, SharedLog, TombstoneEnds, TombstoneHold, finish_swaps,
};
pub use committer::{Committer, SendHistory, SendPattern, SyncState, Syncable, batch_syncs};
pub use dir_disk::{DirDisk, RESERVE};
pub use dir_states::{DirState, StateChange};
pub use disk::{Disk, FaultyDisk, RealDisk};
pub use gap_fill::{DamagedSegment, GapFill};
pub use io_budget::{IoBudget, LogPosition, Pacer};
pub use journal::Journal;
pub use log_config::{CompressionSetting, LogConfig};
pub use log_dir::{FoundLog, LOCK, LockedDir, LogDir, LogDirError, LogPositions, METADATA_LOG_DIR, SECURITY_DIR};
pub use meta_properties::MetaProperties;
pub use partition_log::{
    AppendContext, AppendError, AppendInfo, AppendOrigin, CompactedPrefix, LogError, LogIdentity, OpenError, OpenState, PartitionLog,
};
pub use partition_log::{DamagedRange, LogKind, PatchError, RepairNeed, SegmentSummary, SetAside};
pub use read_view::{Found, ReadError, ReadRequest, ReadResult, ReadView};
pub use remembered_metadata::RememberedMetadata;
pub use scrub::{Scrub, ScrubStep};
pub use segment_list::RemovableFiles;
pub use sharded::{Sharded, ShardedLock};
pub use stored_batches::{StoredBatches, StoredBatchesError};
pub use sync_target::{SyncError, SyncTarget};
pub use time_search::TimestampOffset;
pub use transient_error::TransientError;
pub use watchdog::{Responsiveness, StartupWatch, WatchConfig, Watchdog, with_inline_writes, with_io_threads};
pub use write_back::WriteBack;
pub use write_buffers::WriteBuffers;
