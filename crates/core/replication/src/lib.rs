//! Kafka's replication protocol for one partition: leader and follower roles, the ISR, the high watermark, log divergence and parked
//! requests.
//!
//! It uses no I/O, clock or runtime. Events come in as calls (an assignment, an append, a completed sync, a fetch), and [`Effect`]s come
//! out, which the caller carries out after it has released its lock. Records are opaque.
//!
//! Start with [`Replica`], which drives a [`ReplicaLog`] by the decisions of a [`Partition`]. [`Leader`] has the rules of the high
//! watermark and the ISR, and `docs/internals/replication.md` the whole picture. Fetch sessions are in [`FetchSessionCache`] (leader) and
//! [`FollowerSession`], and [`pipeline`] has the rules for several fetches in flight. [`RejectedBatches`] keeps a producer's batches in
//! order, and [`TransactionGate`] verifies transactional writes. [`Integrity`] tracks a replica that has lost records.

mod ack_timer;
mod acks;
mod assignment;
mod backlog;
mod divergence;
mod effect;
mod fetch_session;
mod fetch_session_cache;
mod follower;
mod follower_fetch;
mod follower_session;
mod follower_state;
mod integrity;
mod isr;
mod leader;
pub mod limits;
pub mod mutant;
mod pace;
mod partition;
mod partition_view;
pub mod pipeline;
mod recheck;
mod rejected_batches;
mod replica;
mod replica_log;
mod session_request;
mod session_watch;
mod transaction_gate;
mod waiters;

pub use ack_timer::AckDelay;
pub use acks::Acks;
pub use assignment::{Assignment, Durability, EpochEnd, LogEnd, PartitionConfig};
pub use divergence::ReaderEnd;
pub use effect::Effect;
pub use fetch_session::{FetchPartition, PartitionKey, TopicRef};
pub use fetch_session_cache::{FetchPlan, FetchSessionCache, FinishedFetch};
pub use follower_fetch::{FetchMode, FetchPosition, FetchResult, FetchToken, FollowerFetch, FollowerFetchResult};
pub use follower_session::{FollowerSession, PartitionId, PendingFetch, SessionResult};
pub use integrity::{Condition, Consequences, Integrity, LogExtent, LostEnd, RecoveryStep, Reliance};
pub use isr::{InSyncReplica, IsrProposal, IsrState, Purpose};
pub use leader::{Leader, ReplicationProgress};
pub use partition::Partition;
pub use partition_view::{Isolation, PartitionOffsets, PartitionView};
pub use recheck::recheck_interval_ms;
pub use rejected_batches::{Refusal, RejectedBatches, Sender, SentBatch};
pub use replica::{Assigned, FetcherStep, ReadRequest, ReadResult, ReassignmentSync, Replica};
pub use replica_log::{AppendFailure, Appended, CheckpointReason, ReplicaLog, Truncation, WriteError};
pub use session_request::SessionRequest;
pub use session_watch::SessionWatch;
pub use transaction_gate::{BatchDecision, JoinRule, Marker, MarkerDecision, ProducerInLog, Ticket, TransactionGate, VerificationOutcome};
pub use waiters::{ParkedFetch, Reader, WaitKey};
