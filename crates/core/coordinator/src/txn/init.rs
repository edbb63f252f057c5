//! Handles InitProducerId: a new producer takes over a transactional id, or an existing one bumps its epoch (KIP-98, KIP-360).

use std::borrow::Cow;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::ProducerEpoch;

use crate::differences::Difference;
use crate::machine::Producer;
use crate::txn::aborts::AbortCause;
use crate::txn::context::{Entry, TxnContext};
use crate::txn::identity::{Identity, ProducerMatch};
use crate::txn::mutant::{TxnMutant, mutant_is};
use crate::txn::transaction::Transaction;

impl<'a> TxnContext<'a> {
    /// Handles InitProducerId. An open transaction is aborted first; `None` means that the request waits and is handled again afterwards.
    pub(super) fn init_producer_id(
        &mut self,
        entry: &mut Entry<'a>,
        timeout_ms: i32,
        known: Option<Producer>,
    ) -> Result<Option<Producer>, ErrorCode> {
        if entry.id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        if !(1..=self.config.timeout_ms_max).contains(&timeout_ms) {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        let Some(transaction) = entry.transaction.as_deref() else {
            return self.create(entry, timeout_ms);
        };
        let producer_match = known.map(|producer| transaction.match_producer(producer));
        let identity = transaction.identity;
        let is_retry = known.is_some_and(|producer| identity.was_last_used_by(producer));
        let is_stale = producer_match.is_some_and(|producer_match| producer_match != ProducerMatch::Current);
        let protects_successor = is_stale && transaction.is_open() && self.config.differences.has(Difference::StaleInit);
        if producer_match == Some(ProducerMatch::OtherId) || protects_successor {
            return Err(ErrorCode::ProducerFenced);
        }
        if transaction.is_open() {
            self.abort(entry, AbortCause::Takeover);
            // The abort has bumped the epoch, so validate the request again.
            return self.init_producer_id(entry, timeout_ms, known);
        }
        if transaction.is_ending() {
            return Ok(None);
        }
        if is_stale && !is_retry {
            return Err(ErrorCode::ProducerFenced);
        }
        let next = if is_retry { identity } else { identity.bumped() };
        Ok(self.assign_epoch(entry, timeout_ms, identity, next, known.is_none()))
    }

    fn create(&mut self, entry: &mut Entry<'a>, timeout_ms: i32) -> Result<Option<Producer>, ErrorCode> {
        if self.persisted.len() >= self.config.ids_max && !self.evict_oldest() {
            return Err(ErrorCode::PolicyViolation);
        }
        let Some(id) = self.fresh_producer_id(&entry.id) else {
            return Ok(None);
        };
        let first = Producer {
            id,
            epoch: ProducerEpoch(0),
        };
        entry.transaction = Some(Cow::Owned(Transaction::new(Identity::new(first), timeout_ms, self.wall_ms())));
        entry.live.begin_epoch();
        Ok(Some(first))
    }

    /// Starts the epoch `next`. Returns `None` if the request must wait for a new producer id.
    fn assign_epoch(
        &mut self,
        entry: &mut Entry<'a>,
        timeout_ms: i32,
        last: Identity,
        mut next: Identity,
        takes_over: bool,
    ) -> Option<Producer> {
        let may_lack_epochs = entry.transaction.as_ref().is_some_and(|it| it.may_lack_epochs);
        if may_lack_epochs && takes_over {
            // A partition that knows a later epoch would fence the new producer. Flink takes epoch 0 for an id that was never used.
            next = last.rotated(self.fresh_producer_id(&entry.id)?).bumped();
        } else if next.is_exhausted() {
            next = last.rotated(self.fresh_producer_id(&entry.id)?);
        }
        if mutant_is(TxnMutant::EpochNotRaised) {
            next = last;
        }
        if takes_over {
            next = next.taken_over();
        }
        entry.transaction = Some(Cow::Owned(Transaction {
            may_lack_epochs: may_lack_epochs && next.current.id == last.current.id,
            ..Transaction::new(next, timeout_ms, self.wall_ms())
        }));
        entry.live.begin_epoch();
        Some(next.current)
    }
}
