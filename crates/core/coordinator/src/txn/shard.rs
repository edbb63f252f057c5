//! The transactional ids of one partition of `__transaction_state`.

use std::collections::BTreeMap;

use bytes::Bytes;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::ProducerId;
use dohle_protocol::transaction_records::{TransactionRecord, TransactionStatus};
use dohle_protocol::wire::DecodeError;
use uuid::Uuid;

use crate::decision::{Decision, Effect, ReplyToken};
use crate::machine::{Caller, LogRecord, Machine, MetadataChange, Origin, Producer};
use crate::txn::aborts::AbortedTransaction;
use crate::txn::config::TxnConfig;
use crate::txn::context::{MemoryState, TxnContext, refusal};
use crate::txn::request::{TxnAction, TxnRequest, TxnResponse};
use crate::txn::timers::{self, TxnTimer};
use crate::txn::transaction::Transaction;

#[derive(Debug)]
pub struct TxnShard {
    config: TxnConfig,
    persisted: BTreeMap<String, Transaction>,
    memory: MemoryState,
}

pub type TxnDecision = Decision<TxnShard>;
pub type TxnEffect = Effect<TxnShard>;

impl LogRecord for TransactionRecord {
    fn encode(&self) -> (Bytes, Option<Bytes>) {
        self.encode()
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<TransactionRecord>, DecodeError> {
        TransactionRecord::decode(key, value)
    }
}

impl Machine for TxnShard {
    type Config = TxnConfig;
    type Request = TxnRequest;
    type Response = TxnResponse;
    type Record = TransactionRecord;
    type Action = TxnAction;

    fn for_log(config: TxnConfig, record_bytes_max: usize) -> TxnShard {
        TxnShard {
            config: TxnConfig {
                record_bytes_max,
                ..config
            },
            persisted: BTreeMap::new(),
            memory: MemoryState::default(),
        }
    }

    fn set_record_bytes_max(&mut self, bytes: usize) {
        self.config.record_bytes_max = bytes;
    }

    fn set_wall_clock_offset(&mut self, offset_ms: i64) {
        self.memory.wall_clock_offset_ms = offset_ms;
    }

    fn decide(&mut self, now_ms: i64, _caller: &Caller, token: ReplyToken, _fresh_id: Uuid, request: TxnRequest) -> TxnDecision {
        self.with_context(now_ms, |ctx| ctx.decide(token, request))
    }

    fn needs_fresh_id(_request: &TxnRequest) -> bool {
        false
    }

    fn may_precede_commit(action: &TxnAction) -> bool {
        matches!(
            action,
            TxnAction::AllocateProducerId | TxnAction::ReportEviction(_) | TxnAction::ReportRecordTooLarge { .. }
        )
    }

    fn replay(&mut self, origin: Origin, record: &TransactionRecord) {
        let id = &record.transactional_id;
        let unfinished_id = |transaction: &Transaction| transaction.is_unfinished().then_some(transaction.identity.current.id);
        let mut transaction = record.value.as_ref().and_then(Transaction::from_value);
        if let Some(transaction) = &mut transaction {
            transaction.may_lack_epochs |= origin.offset < self.config.complete_from;
        }
        let now = transaction.as_ref().and_then(unfinished_id);
        let replaced = match transaction {
            Some(transaction) => self.persisted.insert(id.clone(), transaction),
            None => self.persisted.remove(id),
        };
        let before = replaced.as_ref().and_then(unfinished_id);
        if before != now {
            if let Some(before) = before {
                self.memory.unfinished.remove(&before);
            }
            self.memory.unfinished.extend(now.map(|producer_id| (producer_id, id.clone())));
        }
    }

    /// Does nothing, because `__transaction_state` has no transactional records.
    fn replay_marker(&mut self, _producer: Producer, _committed: bool) {}

    /// Sends the markers of prepared transactions again. Open transactions keep the rest of their timeout.
    fn on_loaded(&mut self, now_ms: i64) -> TxnDecision {
        self.with_context(now_ms, |ctx| {
            for (id, transaction) in ctx.persisted {
                ctx.arm_timeout(id, transaction);
                if transaction.is_ending() {
                    let mut entry = ctx.open(id);
                    ctx.send_all_markers(&mut entry);
                    ctx.close(entry);
                }
            }
            ctx.memory.timers.schedule(
                TxnTimer::Sweep,
                now_ms.saturating_add(ctx.config.id_expiration_check_interval_ms.max(1)),
            );
        })
    }

    fn next_timer_ms(&self) -> Option<i64> {
        self.memory.timers.next_ms()
    }

    /// Without transactional ids, the expiry sweep has nothing to do.
    fn is_idle(&self) -> bool {
        self.persisted.is_empty() && self.memory.live.is_empty()
    }

    fn on_timers(&mut self, now_ms: i64) -> TxnDecision {
        self.with_context(now_ms, |ctx| {
            while let Some(timer) = ctx.memory.timers.pop_due(now_ms) {
                ctx.on_timer(timer);
            }
        })
    }

    fn on_metadata(&mut self, now_ms: i64, change: &MetadataChange) -> TxnDecision {
        self.with_context(now_ms, |ctx| ctx.on_topics_deleted(&change.topics_deleted))
    }

    fn abandon(&mut self) -> Vec<TxnEffect> {
        let live = std::mem::take(&mut self.memory).live.into_values();
        let parked = live.flat_map(|live| live.parked);
        parked
            .map(|parked| Effect::Reply {
                token: parked.token,
                response: refusal(&parked.request, ErrorCode::NotCoordinator),
            })
            .collect()
    }
}

impl TxnShard {
    /// The persisted state, for checking that a replay of the same records reproduces it.
    pub fn durable_state(&self) -> impl PartialEq + std::fmt::Debug {
        &self.persisted
    }

    pub fn take_aborts(&mut self) -> Vec<AbortedTransaction> {
        std::mem::take(&mut self.memory.aborts)
    }

    /// The status of each transactional id, with the start time of its transaction in Unix milliseconds if that is unfinished.
    pub fn transactions(&self) -> impl Iterator<Item = (TransactionStatus, Option<i64>)> {
        let transactions = self.memory.transactions(&self.persisted);
        transactions.map(|(_, transaction)| (transaction.status, transaction.is_unfinished().then_some(transaction.started_ms)))
    }

    /// Whether [`TxnRequest::ClientGone`] for this connection would abort a transaction.
    pub fn aborts_on_disconnect(&self, id: &str, connection: u64) -> bool {
        let known = self.persisted.get(id).zip(self.memory.live.get(id));
        known.is_some_and(|(transaction, live)| timers::aborts_on_disconnect(connection, transaction, live))
    }

    pub fn parked(&self) -> impl Iterator<Item = ReplyToken> {
        self.memory.live.values().flat_map(|live| &live.parked).map(|parked| parked.token)
    }

    fn with_context(&mut self, now_ms: i64, work: impl FnOnce(&mut TxnContext<'_>)) -> TxnDecision {
        let mut ctx = TxnContext {
            config: &self.config,
            persisted: &self.persisted,
            memory: &mut self.memory,
            now_ms,
            decision: TxnDecision::default(),
            changed: BTreeMap::new(),
            writes_ended: false,
        };
        work(&mut ctx);
        ctx.finish()
    }
}

impl TxnContext<'_> {
    fn decide(&mut self, token: ReplyToken, request: TxnRequest) {
        let response = match request {
            TxnRequest::InitProducerId { ref id, .. } | TxnRequest::AddPartitions { ref id, .. } | TxnRequest::EndTxn { ref id, .. } => {
                let id = id.clone();
                return self.serve(token, &id, request);
            }
            TxnRequest::Verify { id, producer, partitions } => {
                let verified = partitions.iter().map(|partition| self.verify(&id, producer, &partition));
                TxnResponse::Verify(verified.collect())
            }
            TxnRequest::Describe(id) => TxnResponse::Describe(self.describe(id)),
            TxnRequest::List {
                states,
                producer_ids,
                open_for_ms,
            } => TxnResponse::List(self.list(&states, &producer_ids, open_for_ms)),
            TxnRequest::LookUp { open, searches } => TxnResponse::LookUp(self.look_up(&open, searches)),
            TxnRequest::ClientGone {
                id,
                connection,
                may_recover,
            } => {
                self.on_client_gone(&id, connection, may_recover);
                TxnResponse::Acknowledged
            }
            TxnRequest::Markers { id, producer, results } => {
                self.on_markers(&id, producer, results);
                TxnResponse::Acknowledged
            }
            TxnRequest::ProducerId(fresh) => {
                self.on_producer_id(fresh.map(ProducerId));
                TxnResponse::Acknowledged
            }
        };
        self.reply(token, response);
    }
}
