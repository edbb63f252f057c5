//! The partition replicas on a broker: appends, fetches, replication from leaders, and log maintenance.
//!
//! A [`LocalReplica`] holds one partition's log (`dohle_storage`) and replication state (`dohle_replication`) under one lock. The
//! [`ReplicaTable`] holds all of them. The public modules with a `run` function are background tasks over a [`ReplicaNode`].
//!
//! This crate depends neither on the request server nor on the controller client, so it is tested without a listener.

mod directories;
mod fetch;
mod interventions;
pub mod limits;
mod local_replica;
mod maintenance;
mod metrics;
pub mod not_leader;
mod produce;
mod remote_log;
mod replica_node;
mod replica_queue;
mod replication;
mod services;
mod table;
mod topic_settings;

pub use directories::log_directory::LogDirectory;
pub use directories::mover;
pub use fetch::follower::FollowingBroker;
pub use fetch::pacing::FetchPacing;
pub use fetch::partition_view::{Isolation, PartitionView};
pub use fetch::pass::{FetchLimits, FetchOrigin, FetchPass};
pub use fetch::readers::Consumer;
pub use fetch::wait::{LogWatcher, ParkedPartitions};
pub use fetch::watch::FetchWatch;
pub use interventions::{Intervention, InterventionKind, Interventions};
pub use local_replica::{
    DiskHung, LocalReplica, LocalTier, MarkerError, MirrorLog, PendingVerification, ProduceContext, ProduceError, Rewind, RewindPlan,
    TransactionEnd, TransactionalCommitter,
};
pub use maintenance::cleaner;
pub use maintenance::housekeeping;
pub use maintenance::scrubber;
pub use metrics::fetchers::FetcherGauges;
pub use metrics::load_meter;
pub use metrics::replication::{IsrHealth, ReplicationGauges};
pub use metrics::strays::StrayGauges;
pub use metrics::timings;
pub use metrics::traffic::TrafficTotals;
pub use produce::ack_ticket::{AckTicket, Acknowledged};
pub use produce::produced_batch::{Produced, ProducedBatch};
pub use produce::producer_budget::{ClientKey, ProducerBudget, ProducerClient};
pub use produce::rejected_batches::RejectedBatches;
pub use produce::wait::ProduceWait;
pub use remote_log::{RemoteLog, RemoteRead, RemoteSearch, TierSeed, TierServices};
pub use replica_node::ReplicaNode;
pub use replication::fetcher;
pub use replication::gaps;
pub use replication::isr_sender;
pub use replication::log_starts;
pub use replication::prober;
pub use replication::repairer;
pub use services::ReplicaServices;
pub use table::{ReplicaTable, TopicAssignment, TopicReplicas};
pub use topic_settings::{FlushPolicy, ReplicationSettings, TopicSettings};

#[cfg(test)]
mod tests;
