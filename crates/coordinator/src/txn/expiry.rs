//! Removes finished transactional ids: those that have expired, and the oldest ones when the shard is full.

use dohle_protocol::transaction_records::TransactionRecord;

use crate::limits;
use crate::txn::request::TxnAction;
use crate::txn::timers::TxnTimer;
use crate::txn::turn::Turn;

impl Turn<'_> {
    pub(super) fn sweep(&mut self) {
        let oldest_ms = self.now_ms.saturating_sub(self.config.id_expiration_ms);
        let expired = self.finished().filter(|(updated_ms, _)| *updated_ms <= oldest_ms);
        let expired: Vec<String> = expired.map(|(_, id)| id.clone()).take(limits::EXPIRED_IDS_MAX).collect();
        let next_ms = if expired.len() == limits::EXPIRED_IDS_MAX {
            1
        } else {
            self.forget_connections();
            self.config.id_expiration_check_interval_ms.max(1)
        };
        self.remove(expired);
        self.soft.timers.schedule(TxnTimer::Sweep, self.now_ms.saturating_add(next_ms));
    }

    /// Frees a share of the shard at once, so that the search for the oldest ids is rare. `false`: no id is finished.
    pub(super) fn evict_oldest(&mut self) -> bool {
        let excess = self.hard.len().saturating_sub(self.config.ids_max);
        let count = (excess + self.config.ids_max.div_ceil(limits::EVICTED_IDS_ONE_IN)).min(limits::EXPIRED_IDS_MAX);
        let mut finished: Vec<(i64, &String)> = self.finished().collect();
        if finished.len() > count {
            finished.select_nth_unstable(count);
            finished.truncate(count);
        }
        let evicted: Vec<String> = finished.into_iter().map(|(_, id)| id.clone()).collect();
        let count = evicted.len();
        self.remove(evicted);
        self.ask(TxnAction::ReportEviction(count));
        count > 0
    }

    /// Ids without a transaction or a waiting request, and when they were last used.
    fn finished(&self) -> impl Iterator<Item = (i64, &String)> {
        let is_idle = |id: &String| !self.changed.contains_key(id) && self.soft.live.get(id).is_none_or(|live| live.parked.is_empty());
        self.transactions()
            .filter(move |(id, transaction)| !transaction.is_unfinished() && is_idle(id))
            .map(|(id, transaction)| (transaction.updated_ms, id))
    }

    fn remove(&mut self, ids: Vec<String>) {
        for transactional_id in ids {
            self.soft.live.remove(&transactional_id);
            self.soft.ended.remove(&transactional_id);
            self.decision.records.push(TransactionRecord {
                transactional_id,
                value: None,
            });
        }
    }

    /// An id that has been idle for longer than a request can be delayed costs no more than its record.
    fn forget_connections(&mut self) {
        let oldest_ms = self.now_ms.saturating_sub(limits::CONNECTIONS_REMEMBERED_MS);
        let hard = self.hard;
        let is_in_use = |id: &String| hard.get(id).is_some_and(|it| it.is_unfinished() || it.updated_ms > oldest_ms);
        self.soft.live.retain(|id, live| !live.parked.is_empty() || is_in_use(id));
    }
}
