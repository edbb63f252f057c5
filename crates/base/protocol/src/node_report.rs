//! A broker's report beyond Kafka's protocol: its process, and the usage of its topics.
//!
//! Question and report travel as a tagged field (KIP-482) of DescribeLogDirs, and need the same right. Other servers pass over the question,
//! and other clients get no report. Nodes that are controllers alone are asked by DescribeQuorum: a broker attaches their reports to its list of nodes.

use uuid::Uuid;

use crate::lost_records::{Gaps, GapsRequest, IntactBatches, IntactBatchesRequest};
use crate::wire::{DecodeError, Decoder, EncodeError, Encoder, TaggedFields};
use crate::{Message, private_tags};

/// The first version of DescribeLogDirs that has tagged fields.
pub const ASKED_FROM: i16 = 2;

/// The values of [`NodeQuestion::flush_step`].
pub mod flush_step {
    /// Only reports what is pending.
    pub const POLL: i8 = 1;
    /// Starts to upload all records that tiered partitions have now.
    pub const UPLOAD: i8 = 2;
    /// Starts a backup.
    pub const BACK_UP: i8 = 3;
}

/// What the report is to hold beside the process.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct NodeQuestion {
    /// A tiered topic for which to report [`NodeReport::local_starts`]. Only nodes may ask.
    #[field(tag = 0)]
    pub local_starts_of: Option<String>,
    /// A step of `dohle cluster flush`, from [`flush_step`]; 0 for none. It needs Alter permission on the cluster.
    #[field(tag = 1)]
    pub flush_step: i8,
    /// The use of each replica.
    pub with_use: bool,
    /// The broker watches its producers for so many milliseconds before it answers; 0: it does not.
    pub watch_ms: i32,
    /// The topic whose schema validation is to be reported.
    #[field(tag = 9)]
    pub validation_of: Option<String>,
    /// Asks for [`NodeReport::readiness`] alone, with a test of the connections to these brokers. Only nodes may ask.
    #[field(tag = 20)]
    pub readiness_with: Vec<i32>,
    /// Asks for [`NodeReport::backlog_ms`] alone. Only nodes may ask.
    #[field(tag = 21)]
    pub with_backlog: bool,
    /// Asks for [`NodeReport::gaps`] alone. Only the first entry counts.
    #[field(tag = 30)]
    pub gaps_of: Vec<GapsRequest>,
    /// Asks for [`NodeReport::intact_batches`] alone. Only the first entry counts, and only nodes may ask.
    #[field(tag = 31)]
    pub intact_batches_of: Vec<IntactBatchesRequest>,
    pub unknown_tagged_fields: TaggedFields,
}

/// Whether a broker has a `remote.log.storage.url`. Controllers report 0.
pub mod store_state {
    pub const CONFIGURED: i8 = 1;
    pub const MISSING: i8 = 2;
}

/// One node, by itself.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct NodeReport {
    /// The version of Dohle, such as `0.3.0`.
    pub release: String,
    /// Since the process began.
    pub uptime_ms: i64,
    /// Memory of the process; -1 if the system does not tell.
    #[field(default = -1)]
    pub resident_bytes: i64,
    pub topics: Vec<TopicUse>,
    /// For how long `senders` were watched.
    pub watched_ms: i64,
    pub senders: Vec<Sender>,
    /// There were more senders than a broker tells apart.
    pub has_more_senders: bool,
    /// Of a controller alone; a broker tells them in Kafka's own fields.
    pub directories: Vec<DirectoryRoom>,
    /// Replicas with damaged or missing records that have not been repaired.
    #[field(tag = 0)]
    pub damaged_replicas: i32,
    /// The commit that the node was built from. `None` from a build without one.
    #[field(tag = 1)]
    pub commit: Option<String>,
    /// Why the broker's backups fail at present.
    #[field(tag = 4)]
    pub backup_error: Option<String>,
    /// From [`store_state`].
    #[field(tag = 8)]
    pub store_state: i8,
    #[field(tag = 5)]
    pub local_starts: Vec<LocalStart>,
    /// Whether the broker has carried out [`NodeQuestion::flush_step`]. It needs a store.
    #[field(tag = 6)]
    pub is_flush_accepted: bool,
    /// What a flush is waiting for; `None` if its steps so far are complete.
    #[field(tag = 7)]
    pub flush_pending: Option<String>,
    /// The topics with tiered storage of which this broker leads partitions.
    #[field(tag = 2)]
    pub tiered_topics: Vec<TieredTopic>,
    /// Why the broker cannot use the store of tiered storage at present.
    #[field(tag = 3)]
    pub tier_error: Option<String>,
    /// For the topic that the question names, if the caller may describe it.
    #[field(tag = 9)]
    pub validation: Vec<TopicValidation>,
    /// The replicas that lack records, of the topics that the caller may describe.
    #[field(tag = 10)]
    pub losses: Vec<ReplicaLoss>,
    /// One entry if [`NodeQuestion::readiness_with`] names a broker.
    #[field(tag = 20)]
    pub readiness: Vec<Readiness>,
    /// About how long a stop would wait until followers have the records that the broker has acknowledged with `acks=1`.
    #[field(tag = 21)]
    pub backlog_ms: i64,
    /// One entry if [`NodeQuestion::gaps_of`] has one.
    #[field(tag = 30)]
    pub gaps: Vec<Gaps>,
    /// One entry if [`NodeQuestion::intact_batches_of`] has one.
    #[field(tag = 31)]
    pub intact_batches: Vec<IntactBatches>,
    /// The partitions that have recently lost their newest records, of the topics that the caller may describe.
    #[field(tag = 32)]
    pub lost_tails: Vec<LostTail>,
    /// The partitions that may have lost records recently, of the topics that the caller may describe.
    #[field(tag = 33)]
    pub possible_losses: Vec<PossibleLoss>,
    /// Why the node would not start with its present keys, certificates and revocation lists.
    #[field(tag = 40)]
    pub unusable_files: Vec<String>,
    /// The revocation lists that have expired or are incomplete, in sentences.
    #[field(tag = 41)]
    pub crl_problems: Vec<String>,
    /// The certificates that the node presents.
    #[field(tag = 70)]
    pub certificates: Vec<CertificateValidity>,
    /// The highest level of `dohle.metadata` that the node supports, or 0 from a release before 0.8.0.
    #[field(tag = 42)]
    pub metadata_level_max: i16,
    /// Of the topics that the caller may describe.
    #[field(tag = 43)]
    pub stray_logs: Vec<StrayLog>,
    pub unknown_tagged_fields: TaggedFields,
}

/// The validity of a certificate, on the clock of the node that presents it.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct CertificateValidity {
    /// The listener that presents it; empty for an HTTP server, and for connections to other nodes.
    pub listener: String,
    /// Where it is used, as a phrase such as "on the listener EXTERNAL".
    pub usage: String,
    pub subject: String,
    /// Whether it is that of an intermediate authority.
    pub is_issuer: bool,
    /// The time since it became valid; negative if it is not valid yet.
    pub age_ms: i64,
    /// Negative if it has expired.
    pub left_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// A replica whose log is missing, or has missing or damaged records.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ReplicaLoss {
    pub topic: String,
    pub partition: i32,
    /// The whole log was not found at the start. The offsets then mean nothing.
    pub is_missing: bool,
    /// The repair has failed, because the leader lacks records too.
    pub is_shared: bool,
    pub log_start: i64,
    /// The offset after the last lost record.
    pub damage_end: i64,
    /// Whether any record below `damage_end` can still be read.
    pub has_earlier_records: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// A log that the broker has kept of a partition that was moved away from it, and has no leader.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct StrayLog {
    pub topic: String,
    pub partition: i32,
    pub unknown_tagged_fields: TaggedFields,
}

/// Offsets that a leader has skipped, because no replica had their records any more.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct LostTail {
    pub topic: String,
    pub partition: i32,
    pub start_offset: i64,
    pub end_offset: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// A partition that went on although no replica was known to have all acknowledged records.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PossibleLoss {
    pub topic: String,
    pub partition: i32,
    /// How long ago that was.
    pub age_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// What would keep a broker from acknowledging writes, as it has just found out.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct Readiness {
    pub broker_epoch: i64,
    /// The broker cannot reach the active controller, so it is about to be fenced.
    pub lacks_controller: bool,
    /// The brokers of the question to which it cannot connect.
    pub unreachable: Vec<i32>,
    pub unwritable: Vec<UnwritableReplica>,
    pub unknown_tagged_fields: TaggedFields,
}

/// A replica whose log is not open, or whose disk has failed or is full.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct UnwritableReplica {
    pub topic_id: Uuid,
    pub partition: i32,
    pub unknown_tagged_fields: TaggedFields,
}

/// The volume that a directory is on.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectoryRoom {
    pub path: String,
    /// -1 if the disk does not tell, as in the next.
    pub total_bytes: i64,
    pub usable_bytes: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// The size of a partition over both tiers.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TieredSize {
    pub partition: i32,
    pub bytes: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// Where a replica of a tiered partition would begin without the store.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct LocalStart {
    pub partition: i32,
    pub offset: i64,
    /// The replica's first offset that is within the local retention. Earlier ones only wait for the deletion of their segment.
    pub retained_from: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// The sums over the partitions of a topic that the broker leads.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TieredTopic {
    pub name: String,
    pub remote_bytes: i64,
    /// In closed segments that are not uploaded yet.
    pub upload_lag_bytes: i64,
    /// The longest time for which a partition has had an upload due without completing one.
    pub upload_lag_ms: i64,
    /// The error of a partition whose last upload, deletion or read has failed.
    pub error: Option<String>,
    #[field(tag = 0)]
    pub sizes: Vec<TieredSize>,
    pub unknown_tagged_fields: TaggedFields,
}

/// Schema validation of one topic on one broker.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TopicValidation {
    /// Settings that check nothing, and schemas that cannot be applied.
    pub warnings: Vec<String>,
    /// Since the broker started, or the topic's validation settings changed.
    pub rejected_records: i64,
    /// The latest ones, oldest first. They may quote data, so the caller must be allowed to read the topic.
    pub rejections: Vec<Rejection>,
    pub unknown_tagged_fields: TaggedFields,
}

/// Why a batch failed schema validation.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct Rejection {
    pub time_ms: i64,
    pub partition: i32,
    /// The producer's client id and address.
    pub client: String,
    /// For the batch's first bad record.
    pub reason: String,
    pub unknown_tagged_fields: TaggedFields,
}

/// The replicas of one topic on the broker.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TopicUse {
    pub name: String,
    pub replicas: Vec<ReplicaUse>,
    pub unknown_tagged_fields: TaggedFields,
}

/// What clients have done with one replica. Followers do not count.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ReplicaUse {
    pub partition: i32,
    /// All below is about so many milliseconds: since the process has opened the log, or the partition has lost a replica.
    pub counted_ms: i64,
    pub written_bytes: i64,
    /// Since the last batch of a producer; -1: there was none.
    #[field(default = -1)]
    pub unwritten_ms: i64,
    /// Since a consumer last asked, with or without a group; 0 while one waits; -1: none has.
    #[field(default = -1)]
    pub unread_ms: i64,
    /// The most offsets that a consumer was behind the high watermark when it asked.
    pub behind_max: i64,
    /// The offset for which it asked.
    pub behind_offset: i64,
    /// Since then; -1: none was behind.
    #[field(default = -1)]
    pub behind_ago_ms: i64,
    /// Since a consumer last got the first records of the log; -1: none has.
    #[field(default = -1)]
    pub unreplayed_ms: i64,
    /// Sent to consumers since the log was opened.
    #[field(tag = 0)]
    pub read_bytes: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// What one client has sent to one topic.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct Sender {
    pub client_id: String,
    /// Its IP address.
    pub host: String,
    pub topic: String,
    pub batches: i64,
    pub records: i64,
    pub bytes: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// Puts a question among the tagged fields of a request, or a report among those of a response. Fails if a text or list is too long.
pub fn attach(part: &impl Message, fields: &mut TaggedFields) -> Result<(), EncodeError> {
    let mut encoder = Encoder::new();
    part.encode(&mut encoder, 0)?;
    fields.push(private_tags::NODE_REPORT, encoder.into_bytes());
    Ok(())
}

/// The question or report among these fields, if there is one. Fails if it is malformed.
pub fn attached<T: Message>(fields: &TaggedFields) -> Result<Option<T>, DecodeError> {
    let content = fields.iter().find(|(tag, _)| *tag == private_tags::NODE_REPORT);
    let decoded = content.map(|(_, content)| T::decode(&mut Decoder::new(content.clone()), 0));
    decoded.transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_found_again_and_a_cut_one_is_an_error() {
        let report = NodeReport {
            release: "1.2.3".to_owned(),
            commit: Some("abc1234".to_owned()),
            topics: vec![TopicUse {
                replicas: vec![ReplicaUse::default()],
                ..TopicUse::default()
            }],
            ..NodeReport::default()
        };
        let mut fields = TaggedFields::default();
        assert_eq!(attached::<NodeReport>(&fields).unwrap(), None);
        attach(&report, &mut fields).unwrap();
        assert_eq!(attached(&fields).unwrap(), Some(report));
        let (_, whole) = fields.iter().next().unwrap();
        for length in 0..whole.len() {
            let mut cut = TaggedFields::default();
            cut.push(private_tags::NODE_REPORT, whole.slice(..length));
            assert!(attached::<NodeReport>(&cut).is_err(), "{length}");
        }
    }
}
