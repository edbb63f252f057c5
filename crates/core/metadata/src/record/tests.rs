//! Tests the encoding and decoding of metadata records.

use dohle_protocol::id::BrokerId;
use dohle_protocol::wire::TaggedFields;
use uuid::Uuid;

use super::*;
use crate::image::ClusterImage;
use crate::image::topics::PartitionImage;

const AN_ID: Uuid = Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);

fn one_of_each() -> Vec<MetadataRecord> {
    [of_topics(), of_brokers(), of_the_cluster(), of_users(), of_tokens()].concat()
}

fn of_topics() -> Vec<MetadataRecord> {
    vec![
        TopicRecord {
            name: "a.b".to_owned(),
            topic_id: AN_ID,
            raises_min_isr: false,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        PartitionRecord {
            topic_id: AN_ID,
            partition_index: 3,
            replicas: vec![1, 2, 3],
            isr: vec![2, 3],
            leader: 2,
            leader_epoch: 5,
            partition_epoch: 7,
            adding_replicas: vec![1],
            removing_replicas: vec![2],
            eligible_leader_replicas: vec![1],
            last_known_elr: vec![4],
            leader_recovery_state: 1,
            clean_epochs: 2,
            successor: -1,
            last_in_sync: Vec::new(),
            superseded_logs: Vec::new(),
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        PartitionChangeRecord {
            topic_id: AN_ID,
            partition_index: 3,
            isr: Some(vec![3]),
            leader: 3,
            adding_replicas: Some(vec![1]),
            removing_replicas: Some(vec![]),
            eligible_leader_replicas: Some(vec![2]),
            last_known_elr: Some(vec![1]),
            leader_recovery_state: 0,
            ..Default::default()
        }
        .into(),
        RemoveTopicRecord {
            topic_id: AN_ID,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        ConfigRecord {
            resource_type: 2,
            resource_name: "a.b".to_owned(),
            name: "retention.ms".to_owned(),
            value: None,
            ..Default::default()
        }
        .into(),
    ]
}

fn of_brokers() -> Vec<MetadataRecord> {
    vec![
        RegisterBrokerRecord {
            broker_id: 1,
            incarnation_id: AN_ID,
            broker_epoch: 1_700_000_000_000,
            endpoints: vec![BrokerEndpoint {
                name: "PLAINTEXT".to_owned(),
                host: "::1".to_owned(),
                port: 65535,
                ..Default::default()
            }],
            rack: Some("r".to_owned()),
            fenced: true,
            in_controlled_shutdown: false,
            runs_schema_registry: false,
            unfenced_epoch: 0,
            directories: Vec::new(),
            is_redundant: false,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        BrokerChangeRecord {
            broker_id: 1,
            broker_epoch: 2,
            fenced: -1,
            in_controlled_shutdown: 1,
            is_redundant: false,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        UnregisterBrokerRecord {
            broker_id: 1,
            broker_epoch: 2,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        ProducerIdsRecord {
            broker_id: 1,
            broker_epoch: 2,
            next_producer_id: 3000,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
    ]
}

fn of_the_cluster() -> Vec<MetadataRecord> {
    vec![
        ClusterRecord {
            cluster_id: "MkU3OEVBNTcwNTJENDM2Qk".to_owned(),
            ..ClusterRecord::default()
        }
        .into(),
        FeatureLevelRecord {
            name: "dohle.metadata".to_owned(),
            level: 1,
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
        NoOpRecord {
            unknown_tagged_fields: TaggedFields::default(),
        }
        .into(),
    ]
}

fn of_users() -> Vec<MetadataRecord> {
    vec![
        ScramCredentialRecord {
            user: "alice".to_owned(),
            mechanism: 2,
            salt: Bytes::from_static(&[1, 2]),
            stored_key: Bytes::from_static(&[3]),
            server_key: Bytes::from_static(&[4, 5]),
            iterations: 4096,
            ..Default::default()
        }
        .into(),
        ClientQuotaRecord {
            entity: vec![QuotaEntityPart {
                entity_type: "user".to_owned(),
                ..Default::default()
            }],
            key: "request_percentage".to_owned(),
            value: 0.5,
            ..Default::default()
        }
        .into(),
        AclRecord {
            holds: true,
            resource_type: 2,
            resource_name: "orders".to_owned(),
            pattern_type: 4,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: 3,
            permission: 3,
            ..Default::default()
        }
        .into(),
        RemoveScramCredentialRecord {
            user: "alice".to_owned(),
            mechanism: 1,
            ..Default::default()
        }
        .into(),
    ]
}

fn of_tokens() -> Vec<MetadataRecord> {
    let token = DelegationTokenRecord {
        token_id: "id".to_owned(),
        owner: "User:alice".to_owned(),
        requester: "User:scheduler".to_owned(),
        renewers: vec!["User:bob".to_owned()],
        issue_timestamp_ms: 1,
        expiry_timestamp_ms: 2,
        max_timestamp_ms: 3,
        ..Default::default()
    };
    let removal = RemoveDelegationTokenRecord {
        token_id: "id".to_owned(),
        ..Default::default()
    };
    vec![token.into(), removal.into()]
}

#[test]
fn records_survive_encoding() {
    for record in one_of_each() {
        assert_eq!(MetadataRecord::decode(&record.encode().unwrap()).unwrap(), record);
    }
}

#[test]
fn the_bytes_of_a_record_do_not_change() {
    let change = PartitionChangeRecord {
        topic_id: Uuid::from_u128(1),
        partition_index: 2,
        leader: -1,
        ..Default::default()
    };
    let bytes = MetadataRecord::from(change).encode().unwrap();
    let id = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
    assert_eq!(bytes, [&[5, 1][..], &id, &[0, 0, 0, 2, 1, 1, 4, 255, 255, 255, 255]].concat());
}

#[test]
fn a_record_of_a_newer_program_is_refused_by_name() {
    let unknown = MetadataRecord::decode(&Bytes::from_static(&[200, 1, 0]));
    assert_eq!(unknown, Err(RecordError::NewerType(200)));
    let newer = MetadataRecord::decode(&Bytes::from_static(&[3, 1, 2, b'a'])).unwrap_err();
    assert_eq!(
        newer,
        RecordError::NewerVersion {
            record: "TopicRecord",
            version: 1,
            version_max: 0
        }
    );
    assert!(newer.to_string().contains("newer format"), "{newer}");
    let huge = MetadataRecord::decode(&Bytes::from_static(&[3, 0x80, 0x80, 0x04]));
    assert!(matches!(huge, Err(RecordError::NewerVersion { version: 65536, .. })), "{huge:?}");
}

#[test]
fn damaged_records_are_errors() {
    for record in one_of_each() {
        let good = record.encode().unwrap();
        for length in 0..good.len() {
            assert!(MetadataRecord::decode(&good.slice(..length)).is_err(), "{record:?} cut to {length}");
        }
        let longer = Bytes::from([good.as_ref(), &[0]].concat());
        assert!(
            matches!(MetadataRecord::decode(&longer), Err(RecordError::Trailing { bytes: 1, .. })),
            "{record:?}"
        );
    }
}

/// The metadata log of an earlier release, one record per line in hexadecimal. It creates two topics, deletes one, alters configurations,
/// allocates producer ids, and ends with a clean shutdown.
const LOG_OF_VERSION_0: &str = include_str!("../../testdata/log-of-version-0.hex");

fn from_hex(line: &str) -> Bytes {
    let digits: Vec<u8> = line.bytes().map(|digit| (digit as char).to_digit(16).unwrap() as u8).collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

#[test]
fn a_log_of_an_earlier_release_is_read() {
    let records: Vec<MetadataRecord> = LOG_OF_VERSION_0
        .lines()
        .map(|line| MetadataRecord::decode(&from_hex(line)).unwrap())
        .collect();
    assert_eq!(records.len(), 15);
    let image = ClusterImage::from_records(&records);
    assert_eq!(image.cluster_id(), Some("qkQ4HoKZQcmCg0R-yR_fXw"));
    let names: Vec<&str> = image.topics().iter().map(|topic| &*topic.name).collect();
    assert_eq!(names, ["orders"]);
    let one = vec![BrokerId(1)];
    let partition = PartitionImage {
        replicas: one.clone(),
        isr: one,
        leader: BrokerId(1),
        ..PartitionImage::default()
    };
    let orders = image.topic("orders").unwrap();
    assert!(orders.partitions.values().eq([&partition, &partition]));
    assert_eq!(image.topic_config("orders").len(), 2);
    assert_eq!(image.configs().broker(None)["log.retention.ms"], "5000");
    let broker = image.broker(BrokerId(1)).unwrap();
    assert!(broker.fenced && broker.endpoint("PLAINTEXT").is_some_and(|endpoint| endpoint.port == 39092));
    assert_eq!(image.next_producer_id().0, 1000);
    assert_eq!(ClusterImage::from_records(&image.to_records()), image);
}

#[test]
fn a_partition_change_of_version_0_leaves_later_fields_unchanged() {
    let id = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
    let bytes = [&[5, 0][..], &id, &[0, 0, 0, 2, 2, 0, 5, 2, 0, 0, 0, 3, 1, 4, 0, 0, 0, 3]].concat();
    let change = PartitionChangeRecord {
        topic_id: Uuid::from_u128(1),
        partition_index: 2,
        isr: Some(vec![3]),
        leader: 3,
        ..Default::default()
    };
    assert_eq!(MetadataRecord::decode(&Bytes::from(bytes)), Ok(change.into()));
}

#[test]
fn the_log_bounds_of_0_7_0_are_read_and_ignored() {
    let image_with = |has_bounds: bool| {
        let tagged = |fields: &[(u32, &[u8])]| {
            let mut tagged = TaggedFields::default();
            for (tag, content) in fields.iter().filter(|_| has_bounds) {
                tagged.push(*tag, Bytes::copy_from_slice(content));
            }
            tagged
        };
        let (last_epoch, end_offset) = (3_i32.to_be_bytes(), 10_i64.to_be_bytes());
        // An array of one bound: the topic, the partition, the position, and no tagged fields.
        let bounds = [&[2][..], AN_ID.as_bytes(), &[0; 4], &last_epoch, &end_offset, &[0]].concat();
        let last_in_sync = |broker_id| LastInSyncReplica {
            was_outranked: false,
            hidden_in: Vec::new(),
            broker_id,
            broker_epoch: 2,
            unknown_tagged_fields: tagged(&[(0, &last_epoch), (1, &end_offset), (2, &[1])]),
        };
        let records: [MetadataRecord; _] = [
            RegisterBrokerRecord {
                broker_id: 1,
                broker_epoch: 2,
                fenced: false,
                ..Default::default()
            }
            .into(),
            TopicRecord {
                name: "t".to_owned(),
                topic_id: AN_ID,
                ..Default::default()
            }
            .into(),
            PartitionRecord {
                topic_id: AN_ID,
                replicas: vec![1, 2, 3],
                isr: vec![3],
                leader: 3,
                last_known_elr: vec![1],
                last_in_sync: vec![last_in_sync(1)],
                ..Default::default()
            }
            .into(),
            PartitionChangeRecord {
                topic_id: AN_ID,
                last_known_elr: Some(vec![1, 2]),
                last_in_sync: vec![last_in_sync(2)],
                ..Default::default()
            }
            .into(),
            BrokerChangeRecord {
                broker_id: 1,
                broker_epoch: 2,
                fenced: 1,
                in_controlled_shutdown: 0,
                is_redundant: false,
                unknown_tagged_fields: tagged(&[(2, &bounds)]),
            }
            .into(),
        ];
        let stored = records.map(|record| record.encode().unwrap());
        let image = ClusterImage::from_records(&stored.each_ref().map(|bytes| MetadataRecord::decode(bytes).unwrap()));
        (image, stored.concat().len())
    };
    let ((image, bytes), (plain, plain_bytes)) = (image_with(true), image_with(false));
    assert!(bytes > plain_bytes && image.brokers().is_fenced(BrokerId(1)));
    assert_eq!(image.topic("t").unwrap().partitions.values().next().unwrap().last_in_sync.len(), 2);
    assert_eq!(image, plain);
}
