//! A transaction coordinator shard for tests. Its records are committed at once, and its log can be loaded into a second shard.

use std::collections::BTreeMap;

use dohle_coordinator::txn::{
    MarkerResult, Partitions, Protocol, TopicPartition, TxnAction, TxnConfig, TxnDecision, TxnRequest, TxnResponse, TxnShard,
};
use dohle_coordinator::{Caller, Effect, Machine, MetadataChange, Origin, Producer, ReplyToken};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{Offset, ProducerEpoch, ProducerId};
use dohle_protocol::transaction_records::{TransactionLogValue, TransactionRecord};
use uuid::Uuid;

pub(crate) const ID: &str = "id";
pub(crate) const TIMEOUT_MS: i32 = 10_000;

pub(crate) struct World {
    pub(crate) shard: TxnShard,
    pub(crate) now_ms: i64,
    /// The marker requests that have no result yet.
    pub(crate) markers: Vec<TxnAction>,
    pub(crate) log: Vec<TransactionRecord>,
    pub(crate) evictions: Vec<usize>,
    /// Whether producer ids can be allocated. While false, allocation requests stay pending.
    pub(crate) has_producer_ids: bool,
    pub(crate) too_large: Vec<String>,
    wants_producer_id: bool,
    pub(crate) next_producer_id: i64,
    next_token: u64,
    responses: BTreeMap<ReplyToken, TxnResponse>,
}

pub(crate) fn producer(id: i64, epoch: i16) -> Producer {
    Producer {
        id: ProducerId(id),
        epoch: ProducerEpoch(epoch),
    }
}

pub(crate) fn partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition {
        topic: topic.to_owned(),
        partition,
    }
}

fn caller() -> Caller {
    Caller {
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        api_version: 0,
        connection: 0,
    }
}

impl World {
    pub(crate) fn new() -> World {
        World::with(TxnConfig::default(), &[])
    }

    pub(crate) fn with(config: TxnConfig, log: &[TransactionRecord]) -> World {
        let record_bytes_max = config.record_bytes_max;
        let mut world = World {
            shard: TxnShard::for_log(config, record_bytes_max),
            now_ms: 1_000_000,
            markers: Vec::new(),
            too_large: Vec::new(),
            log: Vec::new(),
            evictions: Vec::new(),
            has_producer_ids: true,
            wants_producer_id: false,
            next_producer_id: 100,
            next_token: 0,
            responses: BTreeMap::new(),
        };
        world.append(log);
        let decision = world.shard.on_loaded(world.now_ms);
        world.carry_out(decision);
        world
    }

    /// Loads a new shard from the same log, as after a failover.
    pub(crate) fn reloaded(&self) -> World {
        let mut world = World::with(TxnConfig::default(), &self.log);
        world.next_producer_id = self.next_producer_id;
        world
    }

    fn append(&mut self, records: &[TransactionRecord]) {
        for record in records {
            let (key, value) = record.encode();
            let read = TransactionRecord::decode(key, value).unwrap().unwrap();
            assert_eq!(&read, record);
            let origin = Origin {
                offset: Offset(self.log.len() as i64),
                transaction: None,
            };
            self.shard.replay(origin, &read);
            self.log.push(read);
        }
    }

    fn carry_out(&mut self, decision: TxnDecision) {
        self.append(&decision.records);
        for effect in decision.effects {
            match effect {
                Effect::Reply { token, response } => assert!(self.responses.insert(token, response).is_none(), "answered twice"),
                Effect::Do(TxnAction::AllocateProducerId) => self.wants_producer_id = true,
                Effect::Do(TxnAction::ReportEviction(count)) => self.evictions.push(count),
                Effect::Do(TxnAction::ReportRecordTooLarge { id, .. }) => self.too_large.push(id),
                Effect::Do(markers) => self.markers.push(markers),
            }
        }
        if self.wants_producer_id && self.has_producer_ids {
            self.wants_producer_id = false;
            let fresh = self.next_producer_id;
            self.next_producer_id += 1;
            self.send(TxnRequest::ProducerId(Some(fresh)));
        }
    }

    pub(crate) fn send(&mut self, request: TxnRequest) -> ReplyToken {
        self.next_token += 1;
        let token = ReplyToken(self.next_token);
        let decision = self.shard.decide(self.now_ms, &caller(), token, Uuid::nil(), request);
        self.carry_out(decision);
        token
    }

    pub(crate) fn take_response(&mut self, token: ReplyToken) -> Option<TxnResponse> {
        self.responses.remove(&token)
    }

    pub(crate) fn call(&mut self, request: TxnRequest) -> TxnResponse {
        let token = self.send(request);
        self.take_response(token).expect("answered at once")
    }

    pub(crate) fn pass(&mut self, ms: i64) {
        let until_ms = self.now_ms + ms;
        while let Some(at_ms) = self.shard.next_timer_ms().filter(|at_ms| *at_ms <= until_ms) {
            self.now_ms = self.now_ms.max(at_ms);
            let decision = self.shard.on_timers(self.now_ms);
            self.carry_out(decision);
        }
        self.now_ms = until_ms;
    }

    pub(crate) fn delete_topic(&mut self, topic: &str) {
        let change = MetadataChange {
            topics_deleted: vec![topic.to_owned()],
            cluster: None,
        };
        let decision = self.shard.on_metadata(self.now_ms, &change);
        self.carry_out(decision);
    }

    pub(crate) fn report_markers(&mut self, result: MarkerResult) {
        for sent in std::mem::take(&mut self.markers) {
            let TxnAction::WriteMarkers {
                id, producer, partitions, ..
            } = sent
            else {
                unreachable!("producer ids are not kept here")
            };
            let results = partitions.into_iter().map(|partition| (partition, result)).collect();
            self.send(TxnRequest::Markers { id, producer, results });
        }
    }

    pub(crate) fn init(&mut self, known: Option<Producer>) -> Result<Producer, ErrorCode> {
        match self.call(init(known)) {
            TxnResponse::InitProducerId(granted) => granted,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn add(&mut self, producer: Producer, protocol: Protocol) -> ErrorCode {
        match self.call(add(producer, protocol)) {
            TxnResponse::AddPartitions(error) => error,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn end(&mut self, producer: Producer, committed: bool, protocol: Protocol) -> Result<Producer, ErrorCode> {
        match self.call(end(producer, committed, protocol)) {
            TxnResponse::EndTxn(ended) => ended,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn value(&self) -> Option<&TransactionLogValue> {
        self.log.iter().rev().find(|record| record.transactional_id == ID)?.value.as_ref()
    }

    pub(crate) fn state(&mut self) -> String {
        match self.call(TxnRequest::Describe(ID.into())) {
            TxnResponse::Describe(described) if described.error_code == 0 => described.transaction_state,
            TxnResponse::Describe(_) => "none".to_owned(),
            other => panic!("{other:?}"),
        }
    }
}

pub(crate) fn init(known: Option<Producer>) -> TxnRequest {
    TxnRequest::InitProducerId {
        id: ID.into(),
        timeout_ms: TIMEOUT_MS,
        known,
        connection: 0,
    }
}

pub(crate) fn add(producer: Producer, protocol: Protocol) -> TxnRequest {
    TxnRequest::AddPartitions {
        id: ID.into(),
        producer,
        partitions: Partitions::from_iter([partition("t", 0)]),
        protocol,
        connection: 0,
    }
}

pub(crate) fn end(producer: Producer, committed: bool, protocol: Protocol) -> TxnRequest {
    TxnRequest::EndTxn {
        id: ID.into(),
        producer,
        committed,
        protocol,
        connection: 0,
    }
}
