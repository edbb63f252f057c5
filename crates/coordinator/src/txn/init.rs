//! InitProducerId: a producer takes over a transactional id, or goes on with its next epoch (KIP-98, KIP-360).

use std::borrow::Cow;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::ProducerEpoch;

use crate::differences::Difference;
use crate::machine::Producer;
use crate::txn::identity::{Identity, Standing};
use crate::txn::mutant::{TxnMutant, mutant_is};
use crate::txn::transaction::Transaction;
use crate::txn::turn::{Entry, Turn};

impl<'a> Turn<'a> {
    /// Whatever is open is aborted first; the request waits until that is over, and is then asked again.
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
        let (standing, identity) = (known.map(|producer| transaction.standing(producer)), transaction.identity);
        let is_retry = known.is_some_and(|producer| identity.was_last_given_to(producer));
        let is_stale = standing.is_some_and(|standing| standing != Standing::Current);
        if standing == Some(Standing::OtherId) || is_stale && transaction.is_open() && self.config.differences.has(Difference::StaleInit) {
            return Err(ErrorCode::ProducerFenced);
        }
        if transaction.is_open() {
            self.abort(entry);
            // Only the epoch that the abort has left counts.
            return self.init_producer_id(entry, timeout_ms, known);
        }
        if transaction.is_ending() {
            return Ok(None);
        }
        if is_stale && !is_retry {
            return Err(ErrorCode::ProducerFenced);
        }
        let next = if is_retry { identity } else { identity.raised() };
        Ok(self.give(entry, timeout_ms, identity, next, known.is_none()))
    }

    fn create(&mut self, entry: &mut Entry<'a>, timeout_ms: i32) -> Result<Option<Producer>, ErrorCode> {
        if self.hard.len() >= self.config.ids_max && !self.evict_oldest() {
            return Err(ErrorCode::PolicyViolation);
        }
        let Some(id) = self.fresh_producer_id(&entry.id) else {
            return Ok(None);
        };
        let first = Producer {
            id,
            epoch: ProducerEpoch(0),
        };
        entry.transaction = Some(Cow::Owned(Transaction::new(Identity::new(first), timeout_ms, self.now_ms)));
        entry.live.begin_epoch();
        Ok(Some(first))
    }

    /// `None`: epochs have run out, and the request waits for a new id.
    fn give(&mut self, entry: &mut Entry<'a>, timeout_ms: i32, last: Identity, mut next: Identity, takes_over: bool) -> Option<Producer> {
        if next.is_exhausted() {
            next = last.rotated(self.fresh_producer_id(&entry.id)?);
        }
        if mutant_is(TxnMutant::EpochNotRaised) {
            next = last;
        }
        if takes_over {
            next = next.taken_over();
        }
        entry.transaction = Some(Cow::Owned(Transaction::new(next, timeout_ms, self.now_ms)));
        entry.live.begin_epoch();
        Some(next.current)
    }
}
