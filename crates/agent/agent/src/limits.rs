//! Every bound of the agent that is not a key of its configuration.

use std::time::Duration;

use dohle_service::backoff::Backoff;

/// Longest configuration file that is read. Those with a hundred components have a few hundred kilobytes.
pub(crate) const CONFIG_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The back-off between retries.
pub(crate) const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), BACKOFF_MAX);

/// The longest back-off, and so the longest time until a recovered destination is retried.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// How often it is said that something still does not work.
pub(crate) const OUTAGE_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A source that is told to stop has this long to bring in what it has read.
pub(crate) const SOURCE_STOP_MAX: Duration = Duration::from_secs(10);

/// A sink that is told to stop has this long to finish its batch.
pub(crate) const SINK_STOP_MAX: Duration = Duration::from_secs(10);

/// At the end, what is in a channel in memory is delivered, as far as that succeeds in this time; the rest is kept in a file. Less than most supervisors
/// wait before they kill.
pub(crate) const DRAIN_MAX: Duration = Duration::from_secs(10);

/// Events in a batch of a sink that does not say.
pub(crate) const BATCH_EVENTS: usize = 100;

/// How often it is looked whether the configuration has changed.
pub(crate) const CONFIG_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How often the line on a terminal is written anew.
pub(crate) const PROGRESS_SHOWN_EVERY: Duration = Duration::from_secs(1);

/// Longest line or message, and the default of the keys that allow fewer bytes. Longer ones are cut; nothing that people log comes near.
pub(crate) const LINE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// What is read of a connection at a time: more while there is more.
pub(crate) const READ_BYTES_MIN: usize = 4 * 1024;
pub(crate) const READ_BYTES_MAX: usize = 256 * 1024;

/// What is read of a file at a time, unless a line is longer.
pub(crate) const FILE_READ_BYTES: usize = 256 * 1024;

/// Open connections of one listener; one more waits to be accepted.
pub(crate) const CONNECTIONS_MAX: usize = 4096;

/// When a source stops: how long its connections may take to end. Less than a source has.
pub(crate) const CONNECTIONS_STOP_MAX: Duration = Duration::from_secs(8);

/// How long a sender may take to agree on the encryption.
pub(crate) const HANDSHAKE_MAX: Duration = Duration::from_secs(30);

/// A sender that reads no answers is not waited for longer at the end.
pub(crate) const REPLIES_TIMEOUT: Duration = Duration::from_secs(5);

/// Of one datagram.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 64 * 1024;

/// Datagrams that make one batch.
pub(crate) const DATAGRAMS_PER_BATCH: usize = 1000;

/// Room for datagrams that the system is asked for. It may give less.
pub(crate) const DATAGRAMS_BYTES_BUFFERED: usize = 8 * 1024 * 1024;

/// Largest body of a request with events; beyond it the answer is 413.
pub(crate) const POST_BYTES_MAX: usize = 128 * 1024 * 1024;

/// How long a connection may take to say what it wants.
pub(crate) const HEADERS_TIMEOUT: Duration = Duration::from_secs(60);

/// Pauses between two looks at files: short while something happens.
pub(crate) const SCAN_BACKOFF_MIN: Duration = Duration::from_millis(10);
pub(crate) const SCAN_BACKOFF_MAX_MS: u64 = 1000;

/// How often it is written down how far a file has been read, while there is more to read.
pub(crate) const POSITION_SAVED_EVERY: Duration = Duration::from_secs(1);

/// A file in a folder for whole ones may still be copied until nobody has written to it for so long.
pub(crate) const FILE_WHOLE_AFTER: Duration = Duration::from_secs(2);

/// How often a folder with many files is listed, while there are still files of the last list.
pub(crate) const FOLDER_LISTED_EVERY: Duration = Duration::from_secs(10);

/// A command that is asked to end has this long.
pub(crate) const COMMAND_STOP_MAX: Duration = Duration::from_secs(5);

/// Defaults of the `exec` interceptor and sink: how long the child may take for a batch, and the events in one.
pub(crate) const EXEC_TIMEOUT_MS: u64 = 30_000;
pub(crate) const EXEC_BATCH_EVENTS: usize = 1000;

/// How long an `exec` interceptor retries a batch before it hands it back to the source.
pub(crate) const EXEC_RETRIED_FOR: Duration = Duration::from_secs(3);

/// A child that has closed a pipe has this long to exit with a status of its own.
pub(crate) const EXEC_EXIT_WAIT: Duration = Duration::from_millis(500);

/// A response may be this many times as long as its request, or `LINE_BYTES_MAX` if that is more.
pub(crate) const EXEC_RESPONSE_GROWTH_MAX: usize = 8;

/// The cache of senders' host names.
pub(crate) const HOST_NAME_CACHED_FOR: Duration = Duration::from_secs(300);
pub(crate) const HOST_NAMES_CACHED_MAX: usize = 65_536;

/// Of one call between agents: bytes, the buffers they come in, and events.
pub(crate) const CALL_BYTES_MAX: usize = 256 * 1024 * 1024;
pub(crate) const CALL_BUFFERS_MAX: usize = 1_000_000;
pub(crate) const CALL_EVENTS_MAX: usize = 1_000_000;

/// How often a member of a group is heard of while its channel is full.
pub(crate) const GROUP_POLLED_EVERY: Duration = Duration::from_secs(1);

/// The JSON that a Kafka source decodes before it puts it into the channels. It can be many times the size of the records.
pub(crate) const DECODED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// How long a member may take to leave its group.
pub(crate) const GROUP_LEFT_WITHIN: Duration = Duration::from_secs(5);

/// Largest answer of a server that events are sent to.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A bulk request ends with the document that reaches this size. Servers take 100 MB by default.
pub(crate) const BULK_BYTES: usize = 10 * 1024 * 1024;

/// Above this size, a bulk request may fail for its size without saying so: with 429, or on a connection that a proxy closes.
pub(crate) const BULK_LARGE_BYTES: usize = 1024 * 1024;

/// Documents that a cluster has no room for are sent again so often before the whole batch is, with a pause that doubles.
pub(crate) const BULK_ROUNDS_MAX: u32 = 4;
pub(crate) const BULK_BACKOFF: Duration = Duration::from_millis(100);

/// How often it is looked whether a file in HDFS is to be closed.
pub(crate) const FILES_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Files in HDFS that a failed attempt may have begun, and that are still to be removed.
pub(crate) const EMPTY_FILES_REMEMBERED_MAX: usize = 100;

/// Longest path of a file, as in HDFS, and longest name of an object, as in S3.
pub(crate) const FILE_NAME_BYTES_MAX: usize = 8000;
pub(crate) const OBJECT_KEY_BYTES_MAX: usize = 1024;

/// Memory for the events of a large batch unless `bufferSize` says, and the most that it may say. One request to S3 takes 5 GB.
pub(crate) const BATCHING_BYTES: usize = 16 * 1024 * 1024;
pub(crate) const BATCHING_BYTES_MAX: usize = 2 * 1024 * 1024 * 1024;

/// Events by which a large batch grows at a time.
pub(crate) const BATCHING_TAKE_EVENTS: usize = 1000;

/// How long the HDFS sink reuses a delegation token. By default it is valid for a day.
pub(crate) const DELEGATION_TOKEN_REUSED_FOR: Duration = Duration::from_secs(3600);

/// How long `agent check --connect` waits for one destination, and how long it retries the connection to a Kafka cluster.
pub(crate) const PROBE_MAX: Duration = Duration::from_secs(60);
pub(crate) const PROBE_CONNECT_MAX: Duration = Duration::from_secs(10);

/// How long one attempt to claim a default topic or group may take, and how much of that for the connection. A start waits for it.
pub(crate) const CLAIM_MAX: Duration = Duration::from_secs(20);
pub(crate) const CLAIM_CONNECT_MAX: Duration = Duration::from_secs(1);

/// The largest record in a topic of dead letters: the longest line, with its headers.
pub(crate) const LETTER_BYTES_MAX: usize = LINE_BYTES_MAX + 1024 * 1024;

/// Delivered events of failed batches that a sink remembers. They pile up if another sink of the group finishes those batches.
pub(crate) const ARRIVED_EVENTS_MAX: usize = 200_000;

/// The size of a file of deferred events beyond which none is added, and the age at which they become dead letters.
pub(crate) const DEFERRED_BYTES_MAX: u64 = 256 * 1024 * 1024;
pub(crate) const DEFERRED_AGE_MAX_MS: i64 = 24 * 60 * 60 * 1000;

/// Failed attempts for a batch before single events are tried, and how many of those are chosen at random in each round.
pub(crate) const ATTEMPTS_BEFORE_ISOLATION: u32 = 4;
pub(crate) const RANDOM_SAMPLES: usize = 2;

/// How far, and for how long, a failing sink looks into its channel for an event that the destination accepts.
pub(crate) const LOOK_AHEAD_EVENTS: usize = 10_000;
pub(crate) const LOOK_AHEAD_BYTES: usize = 4 * 1024 * 1024;
pub(crate) const LOOK_AHEAD_WAIT: Duration = Duration::from_millis(100);

/// How long the Kafka sink waits for the automatic creation of a topic, and how many missing topics it remembers.
pub(crate) const TOPIC_CREATION_WAIT: Duration = Duration::from_secs(3);
pub(crate) const MISSING_TOPICS_MAX: usize = 10_000;
