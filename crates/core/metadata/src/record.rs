//! Metadata records, as they are stored in the metadata log and its snapshots.
//!
//! A record is its type and version, as unsigned varints, followed by its body. An unknown type or version comes from a newer release, and
//! stops the replay, because skipping the record would make this node's image differ from the others'.

mod acl;
mod balancer;
mod broker;
mod cluster;
mod config;
mod delegation_token;
mod log_start;
mod mirror;
mod quota;
mod scram;
mod tier;
mod topic;

use bytes::Bytes;
use dohle_protocol::Message;
use dohle_protocol::wire::{DecodeError, Decoder, EncodeError, Encoder};

pub use acl::AclRecord;
pub use balancer::{
    BalancerEventRecord, BalancerJobRecord, BalancerMoveRecord, BalancerNoteRecord, BrokerMarksRecord, DirectoryDrainRecord,
};
pub use broker::{BrokerChangeRecord, BrokerEndpoint, DirectoryUse, RegisterBrokerRecord, UnregisterBrokerRecord};
pub use cluster::{ClusterRecord, FeatureLevelRecord, NoOpRecord, ProducerIdsRecord};
pub use config::ConfigRecord;
pub use delegation_token::{DelegationTokenRecord, RemoveDelegationTokenRecord};
pub use log_start::{LogStartRecord, TombstoneOffsetRecord};
pub use mirror::{LeaderEpochRecord, MirrorPartitionRecord, MirrorRecord, MirrorTopicRecord, RemoveMirrorRecord};
pub use quota::{ClientQuotaRecord, QuotaEntityPart};
pub use scram::{RemoveScramCredentialRecord, ScramCredentialRecord};
pub use tier::{TierOwnerRecord, TierPointerRecord, TierRemovalRecord};
pub use topic::{
    LastInSyncReplica, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord,
    SupersededReplicaLog, TopicRecord,
};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("metadata record type {0} is of a newer format; a newer version of this program wrote it")]
    NewerType(u32),
    #[error("version {version} of {record} is of a newer format; this program reads up to version {version_max}")]
    NewerVersion {
        record: &'static str,
        version: u32,
        version_max: i16,
    },
    #[error("{record}: {error}")]
    Malformed { record: &'static str, error: DecodeError },
    #[error("{record}: {bytes} trailing bytes")]
    Trailing { record: &'static str, bytes: usize },
}

macro_rules! metadata_records {
    ($($(#[$doc:meta])* $variant:ident($body:ident) = $type_id:literal;)*) => {
        /// A record of the metadata log. The type ids are stored on disk, and never change or get reused.
        #[derive(Debug, Clone, PartialEq)]
        pub enum MetadataRecord {
            $($(#[$doc])* $variant($body),)*
        }

        impl MetadataRecord {
            pub fn encode(&self) -> Result<Bytes, EncodeError> {
                match self {
                    $(MetadataRecord::$variant(body) => encode_body($type_id, body),)*
                }
            }

            pub fn schema(&self) -> &'static dohle_protocol::message::Schema {
                match self {
                    $(MetadataRecord::$variant(_) => $body::SCHEMA,)*
                }
            }

            pub fn decode(bytes: &Bytes) -> Result<MetadataRecord, RecordError> {
                let malformed = |error| RecordError::Malformed { record: "metadata record", error };
                let mut decoder = Decoder::new(bytes.clone());
                let type_id = decoder.unsigned_varint().map_err(malformed)?;
                let version = decoder.unsigned_varint().map_err(malformed)?;
                match type_id {
                    $($type_id => decode_body(decoder, version).map(MetadataRecord::$variant),)*
                    unknown => Err(RecordError::NewerType(unknown)),
                }
            }
        }

        $(impl From<$body> for MetadataRecord {
            fn from(body: $body) -> MetadataRecord {
                MetadataRecord::$variant(body)
            }
        })*
    };
}

metadata_records! {
    Cluster(ClusterRecord) = 1;
    FeatureLevel(FeatureLevelRecord) = 2;
    Topic(TopicRecord) = 3;
    Partition(PartitionRecord) = 4;
    PartitionChange(PartitionChangeRecord) = 5;
    /// Removes a topic with its partitions and configuration.
    RemoveTopic(RemoveTopicRecord) = 6;
    Config(ConfigRecord) = 7;
    RegisterBroker(RegisterBrokerRecord) = 8;
    BrokerChange(BrokerChangeRecord) = 9;
    ProducerIds(ProducerIdsRecord) = 10;
    NoOp(NoOpRecord) = 11;
    UnregisterBroker(UnregisterBrokerRecord) = 12;
    /// A user's SCRAM credential. This and the following record types need at least level 2 of `dohle.metadata`.
    ScramCredential(ScramCredentialRecord) = 13;
    RemoveScramCredential(RemoveScramCredentialRecord) = 14;
    Acl(AclRecord) = 15;
    ClientQuota(ClientQuotaRecord) = 16;
    /// This and the following record types need at least level 3 of `dohle.metadata`.
    DelegationToken(DelegationTokenRecord) = 17;
    RemoveDelegationToken(RemoveDelegationTokenRecord) = 18;
    TierPointer(TierPointerRecord) = 19;
    TierRemoval(TierRemovalRecord) = 20;
    TierOwner(TierOwnerRecord) = 21;
    /// This and the following record types need at least level 4 of `dohle.metadata`.
    BrokerMarks(BrokerMarksRecord) = 22;
    BalancerMove(BalancerMoveRecord) = 23;
    BalancerJob(BalancerJobRecord) = 24;
    Mirror(MirrorRecord) = 27;
    RemoveMirror(RemoveMirrorRecord) = 28;
    MirrorTopic(MirrorTopicRecord) = 29;
    MirrorPartition(MirrorPartitionRecord) = 30;
    LeaderEpoch(LeaderEpochRecord) = 31;
    /// This and the following record types need at least level 5 of `dohle.metadata`.
    LogStart(LogStartRecord) = 32;
    BalancerNote(BalancerNoteRecord) = 34;
    DirectoryDrain(DirectoryDrainRecord) = 35;
    BalancerEvent(BalancerEventRecord) = 36;
    /// This and the following record types need at least level 7 of `dohle.metadata`.
    TombstoneOffset(TombstoneOffsetRecord) = 37;
}

fn encode_body<B: Message>(type_id: u32, body: &B) -> Result<Bytes, EncodeError> {
    let version = B::SCHEMA.versions.last;
    let mut encoder = Encoder::new();
    encoder.unsigned_varint(type_id);
    encoder.unsigned_varint(version as u32);
    body.encode(&mut encoder, version)?;
    Ok(encoder.finish().to_bytes())
}

fn decode_body<B: Message>(mut decoder: Decoder, version: u32) -> Result<B, RecordError> {
    let record = B::SCHEMA.name;
    let version_max = B::SCHEMA.versions.last;
    let known = i16::try_from(version).ok().filter(|version| *version <= version_max);
    let version = known.ok_or(RecordError::NewerVersion {
        record,
        version,
        version_max,
    })?;
    let body = B::decode(&mut decoder, version).map_err(|error| RecordError::Malformed { record, error })?;
    match decoder.remaining() {
        0 => Ok(body),
        bytes => Err(RecordError::Trailing { record, bytes }),
    }
}

#[cfg(test)]
mod tests;
