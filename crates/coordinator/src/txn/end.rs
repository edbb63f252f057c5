//! Handles EndTxn: commits or aborts a transaction, idempotently.

use dohle_protocol::ErrorCode;
use dohle_protocol::transaction_records::TransactionStatus;

use crate::differences::Difference;
use crate::machine::Producer;
use crate::txn::identity::Standing;
use crate::txn::request::{ABORTED_EARLY, Protocol};
use crate::txn::turn::{Entry, Turn};

impl<'a> Turn<'a> {
    /// The producer as it is from now on; `None`: the request has to wait.
    pub(super) fn end_txn(
        &mut self,
        entry: &mut Entry<'a>,
        producer: Producer,
        committed: bool,
        protocol: Protocol,
    ) -> Result<Option<Producer>, ErrorCode> {
        if entry.id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        let Some(transaction) = entry.transaction.as_deref() else {
            return Err(ErrorCode::InvalidProducerIdMapping);
        };
        if protocol == Protocol::V1 && entry.live.aborted_early == Some(producer) {
            return if committed {
                Err(ABORTED_EARLY)
            } else {
                self.present(entry, protocol)
            };
        }
        let outcome = transaction.last_committed();
        let is_retry = protocol == Protocol::V2 && outcome.is_some() && transaction.standing(producer) == Standing::Previous;
        // A successor that uses v1 stays one epoch ahead, however many transactions it ends.
        let is_replaced = !transaction.identity.was_last_given_to(producer) && self.config.differences.has(Difference::StaleEndTxn);
        if !is_retry || is_replaced {
            transaction.check_current(producer)?;
        }
        if transaction.is_open() {
            if protocol == Protocol::V2 {
                self.raise(entry);
            }
            self.prepare(entry, committed, protocol);
            return self.present(entry, protocol);
        }
        match protocol {
            // With v1 the request does not say which transaction it means, so it is about the last one.
            _ if (is_retry || protocol == Protocol::V1) && outcome == Some(committed) => self.present(entry, protocol),
            Protocol::V2 if !is_retry && !committed => self.abort_empty(entry),
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    /// A transaction without partitions has its epoch, too: records of it may be on their way, and must not become part of the next.
    fn abort_empty(&mut self, entry: &mut Entry<'a>) -> Result<Option<Producer>, ErrorCode> {
        if entry.is_ending() {
            return Ok(None);
        }
        self.raise(entry);
        if let Some(transaction) = &mut entry.transaction {
            let transaction = transaction.to_mut();
            transaction.status = TransactionStatus::CompleteAbort;
            transaction.started_ms = self.now_ms;
            transaction.updated_ms = self.now_ms;
            transaction.protocol = Protocol::V2;
        }
        self.present(entry, Protocol::V2)
    }

    fn raise(&mut self, entry: &mut Entry<'a>) {
        if let Some(transaction) = &mut entry.transaction {
            let transaction = transaction.to_mut();
            transaction.identity = transaction.identity.raised();
        }
        entry.live.aborted_early = None;
    }

    /// The producer with the id and epoch that it has now. If epochs have run out, it waits for the end of the transaction and a new id.
    fn present(&mut self, entry: &mut Entry<'a>, protocol: Protocol) -> Result<Option<Producer>, ErrorCode> {
        let Some(transaction) = &mut entry.transaction else {
            return Ok(None);
        };
        if protocol == Protocol::V2 && transaction.identity.is_exhausted() {
            if transaction.is_ending() {
                return Ok(None);
            }
            let Some(fresh) = self.fresh_producer_id(&entry.id) else {
                return Ok(None);
            };
            let transaction = transaction.to_mut();
            transaction.identity = transaction.identity.rotated(fresh);
        }
        Ok(Some(transaction.identity.current))
    }

    /// The coordinator ends the transaction itself: because of its timeout, or because another producer takes over.
    /// Whatever the client's protocol, the markers have an epoch of their own, as in v2.
    pub(super) fn abort(&mut self, entry: &mut Entry<'a>) {
        self.raise(entry);
        self.prepare(entry, false, Protocol::V2);
    }
}
