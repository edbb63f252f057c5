//! The limits and timeouts of this crate.

use std::time::Duration;

use dohle_service::backoff::Backoff;

/// A disk with less free space than both of these gets new partitions only if no other disk has more.
pub(crate) const NEARLY_FULL_FREE_PERCENT: u64 = 5;
pub(crate) const NEARLY_FULL_FREE_BYTES: u64 = 10 << 30;

/// How long group commit waits for a partition's lock to copy its appends to the shared journal. Then it syncs the log's files instead.
pub(crate) const JOURNAL_LOCK_WAIT_MAX: Duration = Duration::from_millis(20);

/// The longest delay of the first scrub after startup, and the shortest interval between two scrubs.
pub(crate) const FIRST_SCRUB_DELAY_MAX: Duration = Duration::from_secs(3600);
pub(crate) const SCRUB_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The least that a scrub step counts against its rate limit: many small logs cost seeks, not bytes.
pub(crate) const SCRUB_STEP_COST_BYTES_MIN: u64 = 64 << 10;

pub(crate) const REPAIR_FETCH_BYTES_MAX: i32 = 1 << 20;

/// How much of a damaged log is verified before its gaps are listed, so that one acceptance covers damage that no reader has reached yet.
pub(crate) const GAP_SCRUB_BYTES_MAX: u64 = 1 << 30;

/// How long `dohle status` shows that a partition has lost its newest records.
pub(crate) const LOST_TAIL_REPORTED_FOR_MS: i64 = 24 * 60 * 60 * 1000;

/// How often and for how long the filling of a gap checks whether an aborted cleaning round has ended.
pub(crate) const GAP_FILL_POLL: Duration = Duration::from_millis(50);
pub(crate) const GAP_FILL_WAIT_MAX: Duration = Duration::from_secs(20);

/// How long a repair waits for records that the leader's replication throttle withholds.
pub(crate) const REPAIR_THROTTLE_WAIT_MAX: Duration = Duration::from_secs(120);

/// The initial and the longest back-off after a failed repair.
pub(crate) const REPAIR_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));

/// A log is synced ahead of its first roll only from this size on. A log with smaller segments is synced often anyway.
pub(crate) const FIRST_SYNC_BYTES_MIN: u64 = 4 << 20;

/// The memory of the tail caches of all partitions together, on a small machine.
pub(crate) const TAIL_CACHE_BYTES: usize = 64 << 20;

/// The memory of one partition's tail cache.
pub(crate) const TAIL_CACHE_BYTES_PER_PARTITION: usize = 4 << 20;

/// An eighth of the tail cache memory is reserved for partitions that cache at most this many bytes.
pub(crate) const TAIL_CACHE_SMALL_BYTES: usize = 16 << 10;

/// A partition's tail cache is emptied after this long without an append.
pub(crate) const TAIL_CACHE_IDLE_MAX: Duration = Duration::from_secs(10);

/// Record bytes in one Fetch response, whatever the client and the configuration allow, except for a single larger batch.
pub const FETCH_BYTES_MAX: usize = 1 << 30;

/// Record bytes that a response may hold in memory even when the readers' memory budget is exhausted.
pub const RESPONSE_MEMORY_BYTES_MIN: usize = 64 << 10;

pub(crate) const OPEN_THREADS_MAX: usize = 4;

/// The offline logs that one retry round opens. Metadata changes wait meanwhile.
pub(crate) const OFFLINE_RETRY_LOGS_MAX: usize = 8;
/// With many offline logs, each round of retries opens their number divided by this, because a round rewrites all checkpoints.
pub(crate) const OFFLINE_RETRY_SHARE: usize = 16;
/// The back-off between attempts to open a log in a directory that accepts writes.
pub(crate) const OFFLINE_RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// The fewest logs that justify another thread to open them.
pub(crate) const LOGS_PER_OPEN_THREAD_MIN: usize = 64;

/// With `flush.policy=interval`, records are synced after this long at the latest, whatever is configured.
pub const FLUSH_INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The bytes assumed to become readable after a transaction marker. No `min_bytes` is larger, so every waiting fetch wakes and rechecks.
pub(crate) const READABLE_BYTES_AFTER_MARKER: u64 = i32::MAX as u64;

/// Deleted records are erased from a journal this long after the first deletion. Later ones share that erasure, which bounds its cost.
pub(crate) const JOURNAL_ERASE_DELAY: Duration = Duration::from_secs(10);

/// The shortest time between two checks of a log that has a deadline for compaction, but cannot be compacted now.
pub(crate) const CLEANER_OBSTACLE_RECHECK: Duration = Duration::from_secs(5);

/// The log cleaner rechecks a log after this long at the latest, even if its deadline is later.
pub(crate) const CLEANER_RECHECK_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// How long tombstones and transaction markers are kept beyond `delete.retention.ms` while a replica is out of sync.
pub(crate) const TOMBSTONE_HOLD_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// How often a leader looks at its followers while it measures their backlog.
pub(crate) const BACKLOG_POLL: Duration = Duration::from_millis(50);

/// How long a broker reports that a partition may have lost records.
pub(crate) const POSSIBLE_LOSS_REPORTED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// How often the throttled log cleaner checks for shutdown.
pub(crate) const CLEANER_SLEEP_MAX: Duration = Duration::from_millis(100);

/// How often a compaction on request checks whether the rolled segment is synced and replicated.
pub(crate) const COMPACT_NOW_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The recovery points are checkpointed within this time after a segment roll.
pub(crate) const CHECKPOINT_AFTER_ROLL: Duration = Duration::from_secs(1);

/// A follower checkpoints a new log start offset within this time, because a client may be waiting for it. Consecutive deletions share one
/// checkpoint.
pub(crate) const CHECKPOINT_AFTER_DELETION: Duration = Duration::from_millis(50);

/// Partitions with an open transaction that one scrape of the metrics may hold; further ones are counted, not shown.
pub(crate) const OPEN_TRANSACTIONS_PER_SCRAPE_MAX: usize = 10_000;

/// Timeout for reading a disk's free space. Prometheus gives up after 10 s.
pub(crate) const DISK_SPACE_TIMEOUT: Duration = Duration::from_secs(3);

/// The measurement of what fills a log directory: how long a request waits for it, how many files and levels of folders it visits, and how
/// many entries it reports.
pub(crate) const CONTENTS_TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const CONTENTS_FILES_MAX: usize = 100_000;
pub(crate) const CONTENTS_DEPTH_MAX: usize = 8;
pub(crate) const CONTENTS_LISTED_MAX: usize = 20;

/// `created-logs` is rewritten when it has this many lines more than twice the number of logs.
pub(crate) const CREATED_LOGS_STALE_LINES_MAX: usize = 4096;

/// The burst of a replication throttle: unused allowance accumulates for this long.
pub(crate) const REPLICATION_THROTTLE_BURST: Duration = Duration::from_secs(1);

/// The shortest time between a fetcher resuming two throttled replicas that the partition balancer is moving to this broker.
pub(crate) const MOVE_RESUME_INTERVAL: Duration = Duration::from_millis(10);

/// A throttled replica is checked again after this long at the latest.
pub(crate) const REPLICATION_THROTTLE_RECHECK: Duration = Duration::from_millis(500);

/// The longest time for which in-sync followers' traffic delays throttled followers. It is Kafka's default quota window.
pub(crate) const REPLICATION_THROTTLE_WINDOW: Duration = Duration::from_secs(11);

/// Caps `num.replica.fetchers`. Each fetcher takes one of the leader's fetch sessions.
pub(crate) const REPLICA_FETCHERS_MAX: usize = 32;

/// Caps `replica.fetch.response.max.bytes`, well below the largest response that a connection accepts.
pub(crate) const REPLICA_FETCH_BYTES_MAX: i32 = 128 << 20;

/// How long a leader without new records holds a follower's fetch.
pub(crate) const REPLICA_FETCH_WAIT_MAX: Duration = Duration::from_millis(500);

/// How often a fetcher rechecks all of its partitions, not only the changed ones: not everything that invalidates a fetch position raises
/// an event.
pub(crate) const REPLICA_RESCAN_INTERVAL: Duration = Duration::from_secs(5);

/// A follower's back-off after a fetch error.
pub(crate) const REPLICA_FETCH_BACKOFF: Duration = Duration::from_millis(50);

/// Leadership moves come in batches. After one, a fetcher expects more for this long, and keeps its fetches short.
pub(crate) const REPLICA_MOVES_EXPECTED_FOR: Duration = Duration::from_secs(2);

/// The `max_wait_ms` of the fetcher for caught-up replicas, while lagging replicas are likely to catch up and move over to it.
pub(crate) const REPLICA_HANDOVER_WAIT_MAX: Duration = Duration::from_millis(20);

/// How long a fetcher tries to reach its leader before it checks which partitions still have that leader.
pub(crate) const REPLICA_RECONNECT_MAX: Duration = Duration::from_secs(2);

/// Concurrent moves between log directories, whatever is configured.
pub(crate) const MOVE_THREADS_MAX: usize = 16;

/// Bytes that a move copies in one step. It can be cancelled between steps.
pub(crate) const MOVE_STEP_BYTES: u64 = 8 << 20;

/// The most unsynced bytes in a future log while it is copied.
pub(crate) const MOVE_UNSYNCED_BYTES_MAX: u64 = 64 << 20;

/// The initial limit on unsynced bytes when a future log replaces the current one, because producers wait for that sync.
pub(crate) const MOVE_LAST_UNSYNCED_BYTES: u64 = 4 << 20;

/// The most bytes that a move between log directories copies in its last step, which holds the partition's lock.
pub(crate) const MOVE_LAST_BYTES_MAX: u64 = 256 << 10;

/// Disk space that moves leave free; on a small disk, a sixteenth of its size.
pub(crate) const MOVE_FREE_BYTES_MIN: u64 = 256 << 20;

/// Back-off of a move that cannot make progress.
pub(crate) const MOVE_BACKOFF: Duration = Duration::from_secs(1);

/// The most preferred log directories that are remembered for partitions that are not on this broker yet.
pub(crate) const PREFERRED_DIRECTORIES_MAX: usize = 100_000;

/// A follower's back-off after a failed append.
pub(crate) const REPLICA_FAILURE_BACKOFF: Duration = Duration::from_secs(1);

/// After running out of disk space a broker stays inactive for this long, then tries again.
pub(crate) const DISK_FULL_BACKOFF: Duration = Duration::from_secs(5);

/// When a new partition must be fetched, the fetcher waits this long for the response in flight, and for other new partitions.
pub(crate) const REPLICA_BATCHING_DELAY: Duration = Duration::from_millis(5);

/// The largest fetch session whose request in flight is abandoned for a new partition. Rebuilding a larger one costs more than the wait.
pub(crate) const REPLICA_SESSION_REBUILD_PARTITIONS_MAX: usize = 10_000;

/// A follower waits this long for a sync before it fetches without the partitions that are being synced.
pub(crate) const REPLICA_SYNC_WAIT_MAX: Duration = Duration::from_secs(1);

/// Timeouts after which a fetcher treats its leader as unreachable.
pub(crate) const REPLICA_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const REPLICA_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// How often leaders check their followers for lag. With many partitions, ticks are skipped while nothing changes.
pub(crate) const REPLICA_TICK: Duration = Duration::from_millis(500);

/// Replication throttles spare a broker for this long after its demotion, in which it rejoins its ISRs.
pub(crate) const DEMOTED_UNTHROTTLED_MS: i64 = 60_000;

/// The most partitions in one AlterPartition request. The controller handles no heartbeat while it decides one.
pub(crate) const ISR_PROPOSALS_PER_REQUEST_MAX: usize = 5_000;

/// An AlterPartition request is retried after this timeout.
pub(crate) const ISR_PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a share fetch waits for a download from tiered storage before it serves its other partitions.
pub(crate) const TIERED_READ_WAIT_MAX: Duration = Duration::from_millis(500);

/// The pause between two requests that commit log start offsets to the metadata log. It bounds a broker's writes to that log.
pub(crate) const LOG_START_BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// The shortest time between a broker's warnings that the retention of a protected topic waits.
pub(crate) const RETENTION_WAIT_WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// Log start offsets in one request to the controller, and so in one entry of the metadata log.
pub(crate) const LOG_STARTS_PER_REQUEST_MAX: usize = 10_000;

/// How long a broker waits for the commit of log start offsets. After that, retention no longer waits for the controller.
pub(crate) const LOG_START_PROPOSAL_TIMEOUT: Duration = Duration::from_secs(15);

/// How often a client listener of another broker is tried again while it accepts no connections.
pub(crate) const PROBE_LISTENERS_INTERVAL: Duration = Duration::from_secs(30);

/// The timeout of a connectivity check of another broker. A load report waits only briefly, then repeats the previous outcome.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const PROBE_WAIT: Duration = Duration::from_millis(500);

/// A connection for checking another broker is replaced after this time, or it would outlive a change of firewall or credentials.
pub(crate) const PROBE_CONNECTION_AGE_MAX: Duration = Duration::from_secs(60);

/// The memory of one producer in one partition, as it is counted against `producer.state.max.bytes`.
pub const PRODUCER_ENTRY_BYTES: usize = 256;

/// Clients that create many producers are throttled once this percentage of `producer.state.max.bytes`, or of a log's limit, is used.
pub(crate) const PRODUCERS_THROTTLED_FROM_PERCENT: usize = 50;

/// The share of the producer budget that one client may use in a burst. The allowance refills once per period.
pub(crate) const PRODUCER_BURST_PERCENT: usize = 10;
pub(crate) const PRODUCER_BURST_PERIOD_MS: i64 = 60_000;

/// Evicting producers reduces their state to this percentage of `producer.state.max.bytes`, or of a log's limit on producers.
pub(crate) const PRODUCERS_RETAINED_PERCENT: usize = 80;

/// Producers are evicted from a log at this share of its limit, before the log drops its oldest ones itself.
pub(crate) const LOG_PRODUCERS_EVICTED_FROM_PERCENT: usize = 90;

/// Producers that are connected and not idle are evicted only above this percentage of `producer.state.max.bytes`.
pub(crate) const ACTIVE_PRODUCERS_RETAINED_PERCENT: usize = 150;

/// A producer counts as idle after this long without a write. It has no batch left to retry: clients give up after two to five minutes.
pub(crate) const PRODUCER_IDLE_MS: i64 = 15 * 60_000;

/// The back-off after a producer eviction that could not free enough.
pub(crate) const PRODUCER_EVICTION_BACKOFF: Duration = Duration::from_secs(1);

/// The most clients whose new producers are counted separately, and the length limit of their names. Further ones count by principal.
pub(crate) const PRODUCER_CLIENTS_MAX: usize = 1000;
pub(crate) const PRODUCER_CLIENT_NAME_BYTES_MAX: usize = 200;

/// Each client's count of new producers is halved in this interval. A client whose count reaches zero is forgotten.
pub(crate) const PRODUCER_CLIENT_HALF_LIFE_MS: i64 = 10 * 60_000;

/// Minimum time between two warnings of one kind about the budget for producers.
pub(crate) const PRODUCER_WARNING_INTERVAL_MS: i64 = 60_000;

/// How often the scheduling delay is sampled. A multiple of 100 ms would fall in step with the periods of a CPU quota, and see no delay.
pub(crate) const TIMING_INTERVAL: Duration = Duration::from_millis(437);

/// A wait for a follower, or a delay of the broker's tasks, belongs to a slow spell from this length on.
pub(crate) const SPELL_DELAY_MS_MIN: i64 = 100;

/// A slow spell ends when the samples have been fast for this long.
pub(crate) const SPELL_GAP_MS: i64 = 5_000;

/// A slow spell ends when there has been no sample for this long.
pub(crate) const SPELL_IDLE_MS_MAX: i64 = 30_000;

/// A spell with less slow time is a hiccup, and is not reported.
pub(crate) const SPELL_REPORTED_MS_MIN: i64 = 1_000;

/// The slow spells that a broker remembers, over all its followers.
pub(crate) const SPELLS_MAX: usize = 512;

/// The period whose disk stalls a broker reports to the balancer.
pub(crate) const STALLS_WINDOW_MS: i64 = 300_000;

/// Waits for a disk are one stall if they are at most this far apart. That also bounds the number of stalls in the window.
pub(crate) const STALL_GAP_MS: i64 = 100;

/// The period whose disk syncs `dohle status` shows.
pub(crate) const OBSERVED_SYNCS_WINDOW: Duration = Duration::from_secs(60);

/// The period whose latencies a broker reports to the balancer. It exceeds the longest interval between two checks of follower lag.
pub(crate) const TIMING_WINDOW_MS: i64 = 6_000;

/// The most consumer positions that a partition tracks, and likewise the most skipped offset ranges.
pub(crate) const READERS_PER_PARTITION_MAX: usize = 8;

/// If a tracked consumer has been idle for this long, no active consumer can have been displaced from the partition's table.
pub(crate) const READER_IDLE_MS_MAX: i64 = 15_000;

/// A batch's timestamp stands for the time of its arrival if the two differ by at most this much.
pub(crate) const TIMESTAMP_TOLERANCE_MS: i64 = 5_000;
/// The spans in which a partition tracks the arrival of other batches, and the time that a new span covers.
pub(crate) const ARRIVAL_SPANS_MAX: usize = 64;
pub(crate) const ARRIVAL_SPAN_MS: i64 = 1_000;
/// Records have only just arrived if retention deletes them within this time: two checks at the default interval.
pub(crate) const EARLY_DELETION_MS: i64 = 10 * 60_000;

/// The interventions of each kind that a node retains, and the topics and the length of the names in each.
pub(crate) const INTERVENTIONS_PER_KIND_MAX: usize = 512;
pub(crate) const INTERVENTION_TOPICS_MAX: usize = 8;
pub(crate) const INTERVENTION_NAME_BYTES_MAX: usize = 249;
/// An intervention that is repeated within this time is counted with the earlier one.
pub(crate) const INTERVENTION_GAP_MS: i64 = 10 * 60_000;
