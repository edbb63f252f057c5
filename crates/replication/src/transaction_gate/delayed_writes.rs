//! Recognizes delayed writes of transaction protocol v1 by their connection.
//!
//! With v1 the next transaction has the same epoch, so offsets or a batch that the producer has given up look like a part of it. On one connection the
//! order holds: a delayed request comes on an older one than what was accepted since. If nothing was, because the transaction was aborted or another
//! broker led, the producer has to send it twice, which nobody does for a delayed request.

use std::collections::BTreeMap;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{ProducerEpoch, ProducerId};

use crate::limits;

/// Of the leader of one partition.
#[derive(Debug)]
pub(super) struct DelayedWrites {
    /// Of producers that are not remembered: what comes by connections up to this one may be late.
    doubtful_to: u64,
    producers: BTreeMap<(ProducerId, ProducerEpoch), LastWrite>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct LastWrite {
    /// The connection of the write that was accepted last.
    connection: u64,
    /// What comes by connections up to this one may be late.
    doubtful_to: u64,
    /// A doubtful connection by which the producer has asked once.
    knocked: u64,
}

impl DelayedWrites {
    pub(super) fn new(newest_connection: u64) -> DelayedWrites {
        DelayedWrites {
            doubtful_to: newest_connection,
            producers: BTreeMap::new(),
        }
    }

    /// COORDINATOR_LOAD_IN_PROGRESS: the producer is to ask once more. TRANSACTION_ABORTABLE: it has given this up.
    pub(super) fn check(&mut self, producer: (ProducerId, ProducerEpoch), connection: u64) -> Result<(), ErrorCode> {
        let mut last = self.last(producer);
        if connection < last.connection {
            return Err(ErrorCode::TransactionAbortable);
        }
        if connection > last.doubtful_to || connection == last.knocked {
            return Ok(());
        }
        last.knocked = connection;
        self.remember(producer, last);
        Err(ErrorCode::CoordinatorLoadInProgress)
    }

    pub(super) fn has_doubts_about(&self, producer: (ProducerId, ProducerEpoch)) -> bool {
        self.doubtful_to > 0 || self.producers.contains_key(&producer)
    }

    pub(super) fn on_taken(&mut self, producer: (ProducerId, ProducerEpoch), connection: u64) {
        let last = LastWrite {
            connection,
            ..LastWrite::default()
        };
        if self.producers.get(&producer) == Some(&last) {
            return;
        }
        self.remember(producer, last);
    }

    /// Its transaction was aborted: writes of it may be on their way, on connections up to the newest one.
    pub(super) fn on_abort(&mut self, producer: (ProducerId, ProducerEpoch), newest_connection: u64) {
        let last = LastWrite {
            doubtful_to: newest_connection,
            knocked: 0,
            ..self.last(producer)
        };
        self.remember(producer, last);
    }

    fn last(&self, producer: (ProducerId, ProducerEpoch)) -> LastWrite {
        self.producers.get(&producer).copied().unwrap_or(LastWrite {
            doubtful_to: self.doubtful_to,
            ..LastWrite::default()
        })
    }

    fn remember(&mut self, producer: (ProducerId, ProducerEpoch), last: LastWrite) {
        let (id, epoch) = producer;
        // Nobody speaks for the earlier epochs of the id any more.
        while let Some((earlier, _)) = self.producers.range((id, ProducerEpoch(i16::MIN))..(id, epoch)).next() {
            let earlier = *earlier;
            self.producers.remove(&earlier);
        }
        if self.producers.len() >= limits::MARKED_PRODUCERS_MAX && !self.producers.contains_key(&producer) {
            // Nothing is remembered, so everybody has to ask twice.
            let newest = self.producers.values().map(|last| last.connection.max(last.doubtful_to)).max();
            self.doubtful_to = self.doubtful_to.max(newest.unwrap_or_default());
            self.producers.clear();
        }
        self.producers.insert(producer, last);
    }
}
