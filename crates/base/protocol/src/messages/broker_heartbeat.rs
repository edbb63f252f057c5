//! BrokerHeartbeat (key 63): a broker renews its session, and may ask to be fenced or to shut down (KIP-631).

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::id::BrokerId;
use crate::wire::{DecodeError, Decoder, EncodeError, Encoder, TaggedFields};
use crate::{ApiKey, Message, Request, private_tags};

/// Versions 1 and 2 tell of log directories (KIP-858, KIP-1066).
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-2", flexible = "0+")]
pub struct BrokerHeartbeatRequest {
    pub broker_id: i32,
    /// From the registration.
    #[field(default = -1)]
    pub broker_epoch: i64,
    /// The last offset of the metadata log that the broker acts on.
    pub current_metadata_offset: i64,
    /// Lead nothing (yet).
    pub want_fence: bool,
    /// Stop, as soon as others lead what they can.
    pub want_shut_down: bool,
    #[field(versions = "1+", tag = 0)]
    pub offline_log_dirs: Vec<Uuid>,
    #[field(versions = "2+", tag = 1, ignorable)]
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
    pub unknown_tagged_fields: TaggedFields,
}

/// What a broker says of its replicas, until the metadata show that it was heard.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct ReplicaReports {
    pub replicas: Vec<ReplicaReport>,
    /// The broker could not collect its reports in time, so the empty list says nothing. Since 0.7.0.
    #[field(tag = 0)]
    pub are_late: bool,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ReplicaReport {
    pub topic_id: Uuid,
    pub partition_index: i32,
    /// The latest that the replica knows of.
    #[field(default = -1)]
    pub leader_epoch: i32,
    /// [`INTACT`], [`DAMAGED_WITHIN`] or [`CUT_SHORT`].
    pub condition: i8,
    /// Of the last record; -1: there is none.
    #[field(default = -1)]
    pub last_epoch: i32,
    /// Negative if there is no log that could be read; see [`UNREADABLE`].
    #[field(default = -1)]
    pub log_end: i64,
    /// The offset after the last record that is known to be damaged or missing, or -1.
    #[field(tag = 0, default = -1)]
    pub damage_end: i64,
    /// The log had existed, and none of it was found at the start. An empty one stands in for it.
    #[field(tag = 1)]
    pub is_missing: bool,
    /// The log has the durable mark, and has lost nothing: a crash has not taken any committed record from it.
    #[field(tag = 2)]
    pub is_durable: bool,
    /// The repair has failed, because the leader of `leader_epoch` lacks records too.
    #[field(tag = 3)]
    pub is_damage_shared: bool,
    // Releases before 0.8.0 send tag 4, so it must not be used again.
    /// In unclean recovery: the id of the log directory that holds the log. Since 0.7.0.
    #[field(tag = 5)]
    pub directory_id: Uuid,
    /// The log cannot be opened, or its directory is offline. That is no evidence of a loss, whatever `condition` says. Since 0.7.0.
    #[field(tag = 6)]
    pub is_inaccessible: bool,
    /// The broker epoch in which the log's directory was last known to be up to date, or -1. Since 0.8.0.
    #[field(tag = 7, default = -1)]
    pub directory_epoch: i64,
    /// In unclean recovery, from a replica that was not in sync: the epochs before `last_epoch`, latest first. Since 0.8.0.
    #[field(tag = 8)]
    pub earlier_epochs: Vec<EarlierEpoch>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct EarlierEpoch {
    pub epoch: i32,
    pub end_offset: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// [`ReplicaReport::condition`]: the log has no known damage.
pub const INTACT: i8 = 0;
/// [`ReplicaReport::condition`]: records within the log are missing or damaged.
pub const DAMAGED_WITHIN: i8 = 1;
/// [`ReplicaReport::condition`]: the log has lost records at its end.
pub const CUT_SHORT: i8 = 2;
/// The [`ReplicaReport::log_end`] of a log that cannot be opened, and may turn out to be the longest.
pub const UNREADABLE: i64 = -2;

impl BrokerHeartbeatRequest {
    /// Attaches the reports, if there are any.
    pub fn with_replica_reports(self, replicas: Vec<ReplicaReport>) -> Result<BrokerHeartbeatRequest, EncodeError> {
        if replicas.is_empty() {
            return Ok(self);
        }
        self.with_reports(&ReplicaReports {
            replicas,
            ..ReplicaReports::default()
        })
    }

    /// Marks the heartbeat as sent before its replica reports were collected.
    pub fn with_late_replica_reports(self) -> Result<BrokerHeartbeatRequest, EncodeError> {
        self.with_reports(&ReplicaReports {
            are_late: true,
            ..ReplicaReports::default()
        })
    }

    fn with_reports(mut self, reports: &ReplicaReports) -> Result<BrokerHeartbeatRequest, EncodeError> {
        let mut encoder = Encoder::new();
        reports.encode(&mut encoder, 0)?;
        self.unknown_tagged_fields
            .push(private_tags::REPLICA_REPORTS, encoder.finish().to_bytes());
        Ok(self)
    }

    /// The replica reports, or `None` if they are late.
    pub fn replica_reports(&self) -> Result<Option<Vec<ReplicaReport>>, DecodeError> {
        let mut fields = self.unknown_tagged_fields.iter();
        let Some((_, content)) = fields.find(|(tag, _)| *tag == private_tags::REPLICA_REPORTS) else {
            return Ok(Some(Vec::new()));
        };
        let reports = ReplicaReports::decode(&mut Decoder::new(content.clone()), 0)?;
        Ok((!reports.are_late).then_some(reports.replicas))
    }
}

/// The settings of the sender's file that the receiver needs.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct StaticConfigs {
    pub configs: Vec<StaticConfig>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct StaticConfig {
    pub name: String,
    pub value: String,
    pub unknown_tagged_fields: TaggedFields,
}

impl StaticConfigs {
    /// Adds those of `keys` that `file` sets to the tagged fields of a message. Their values must be short, such as numbers.
    pub fn attach(fields: &mut TaggedFields, keys: &[&str], file: &BTreeMap<String, String>) {
        StaticConfigs::attach_as(private_tags::STATIC_CONFIGS, fields, keys, file);
    }

    pub fn attach_as(tag: u32, fields: &mut TaggedFields, keys: &[&str], file: &BTreeMap<String, String>) {
        let set = keys.iter().filter_map(|key| file.get_key_value(*key));
        let configs = set.map(|(name, value)| StaticConfig {
            name: name.clone(),
            value: value.trim().to_owned(),
            ..StaticConfig::default()
        });
        let message = StaticConfigs {
            configs: configs.collect(),
            ..StaticConfigs::default()
        };
        let mut encoder = Encoder::new();
        if message.encode(&mut encoder, 0).is_ok() {
            fields.push(tag, encoder.finish().to_bytes());
        }
    }

    /// `None` if the sender has attached none that can be decoded.
    pub fn read(fields: &TaggedFields) -> Option<BTreeMap<String, String>> {
        StaticConfigs::read_as(private_tags::STATIC_CONFIGS, fields)
    }

    pub fn read_as(wanted: u32, fields: &TaggedFields) -> Option<BTreeMap<String, String>> {
        let (_, content) = fields.iter().find(|(tag, _)| *tag == wanted)?;
        let message = StaticConfigs::decode(&mut Decoder::new(content.clone()), 0).ok()?;
        Some(message.configs.into_iter().map(|config| (config.name, config.value)).collect())
    }
}

/// The replicas that have synced their logs, so that their reassignments can complete.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct SyncedReplicas {
    pub replicas: Vec<SyncedReplica>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct SyncedReplica {
    pub topic_id: Uuid,
    pub partition_index: i32,
    /// The replica has synced all that it had when it learned of this epoch.
    pub partition_epoch: i32,
    pub unknown_tagged_fields: TaggedFields,
}

impl BrokerHeartbeatRequest {
    /// An empty list is sent too: it tells the controller that this broker confirms its syncs.
    pub fn with_synced_replicas(mut self, replicas: Vec<SyncedReplica>) -> Result<BrokerHeartbeatRequest, EncodeError> {
        let synced = SyncedReplicas {
            replicas,
            ..SyncedReplicas::default()
        };
        let mut encoder = Encoder::new();
        synced.encode(&mut encoder, 0)?;
        self.unknown_tagged_fields
            .push(private_tags::SYNCED_REPLICAS, encoder.finish().to_bytes());
        Ok(self)
    }

    /// `None` if the broker's release confirms no syncs.
    pub fn synced_replicas(&self) -> Result<Option<Vec<SyncedReplica>>, DecodeError> {
        let field = self
            .unknown_tagged_fields
            .iter()
            .find(|(tag, _)| *tag == private_tags::SYNCED_REPLICAS);
        let synced = field.map(|(_, content)| SyncedReplicas::decode(&mut Decoder::new(content.clone()), 0));
        Ok(synced.transpose()?.map(|synced| synced.replicas))
    }

    /// Confirms that the sender has synced the logs that it shares with these brokers, after it saw them fenced.
    pub fn with_synced_for(mut self, brokers: &[BrokerId]) -> BrokerHeartbeatRequest {
        if !brokers.is_empty() {
            let content = Vec::from_iter(brokers.iter().flat_map(|id| id.0.to_be_bytes()));
            self.unknown_tagged_fields.push(private_tags::SYNCED_FOR_BROKERS, content.into());
        }
        self
    }

    pub fn synced_for(&self) -> Vec<BrokerId> {
        let fields = self.unknown_tagged_fields.iter();
        let contents = fields.filter(|(tag, _)| *tag == private_tags::SYNCED_FOR_BROKERS);
        let ids = contents.flat_map(|(_, content)| content.as_chunks().0);
        ids.map(|id| BrokerId(i32::from_be_bytes(*id))).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct SupersededLogReports {
    pub logs: Vec<SupersededLogReport>,
    pub unknown_tagged_fields: TaggedFields,
}

/// A log that the broker has given up, but could not delete. The broker repeats it until the metadata agree. Since 0.8.0.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct SupersededLogReport {
    pub topic_id: Uuid,
    pub partition_index: i32,
    pub directory_id: Uuid,
    /// False withdraws an earlier report, because the directory is to hold the replica's log again.
    pub is_superseded: bool,
    pub unknown_tagged_fields: TaggedFields,
}

impl BrokerHeartbeatRequest {
    /// Attaches the reports, if there are any.
    pub fn with_superseded_logs(mut self, logs: Vec<SupersededLogReport>) -> Result<BrokerHeartbeatRequest, EncodeError> {
        if !logs.is_empty() {
            let reports = SupersededLogReports {
                logs,
                ..SupersededLogReports::default()
            };
            let mut encoder = Encoder::new();
            reports.encode(&mut encoder, 0)?;
            self.unknown_tagged_fields
                .push(private_tags::SUPERSEDED_LOGS, encoder.finish().to_bytes());
        }
        Ok(self)
    }

    pub fn superseded_logs(&self) -> Result<Vec<SupersededLogReport>, DecodeError> {
        let mut fields = self.unknown_tagged_fields.iter();
        let Some((_, content)) = fields.find(|(tag, _)| *tag == private_tags::SUPERSEDED_LOGS) else {
            return Ok(Vec::new());
        };
        Ok(SupersededLogReports::decode(&mut Decoder::new(content.clone()), 0)?.logs)
    }
}

impl Request for BrokerHeartbeatRequest {
    const KEY: ApiKey = ApiKey::BrokerHeartbeat;
    type Response = BrokerHeartbeatResponse;
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-2", flexible = "0+")]
pub struct BrokerHeartbeatResponse {
    pub throttle_time_ms: i32,
    pub error_code: i16,
    /// The broker has read the metadata up to its own registration.
    pub is_caught_up: bool,
    #[field(default = true)]
    pub is_fenced: bool,
    /// Nothing keeps the broker from stopping.
    pub should_shut_down: bool,
    pub unknown_tagged_fields: TaggedFields,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_takes_reports_along() {
        let heartbeat = BrokerHeartbeatRequest::default();
        assert_eq!(heartbeat.clone().with_replica_reports(Vec::new()), Ok(heartbeat.clone()));
        let report = ReplicaReport {
            condition: 2,
            log_end: 7,
            ..ReplicaReport::default()
        };
        let heartbeat = heartbeat.with_replica_reports(vec![report.clone()]).unwrap();
        let mut encoder = Encoder::new();
        heartbeat.encode(&mut encoder, 0).unwrap();
        let read = BrokerHeartbeatRequest::decode(&mut Decoder::new(encoder.finish().to_bytes()), 0).unwrap();
        assert_eq!(read.replica_reports(), Ok(Some(vec![report])));
        let late = BrokerHeartbeatRequest::default().with_late_replica_reports().unwrap();
        assert_eq!(late.replica_reports(), Ok(None));

        let mut forged = BrokerHeartbeatRequest::default();
        forged
            .unknown_tagged_fields
            .push(private_tags::REPLICA_REPORTS, vec![0xff; 5].into());
        assert!(forged.replica_reports().is_err());
        forged
            .unknown_tagged_fields
            .push(private_tags::SYNCED_REPLICAS, vec![0xff; 5].into());
        assert!(forged.synced_replicas().is_err());
        forged
            .unknown_tagged_fields
            .push(private_tags::SUPERSEDED_LOGS, vec![0xff; 5].into());
        assert!(forged.superseded_logs().is_err());
    }
}
