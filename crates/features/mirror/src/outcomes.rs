//! Finds out which batches of a read a `read_committed` consumer gets. It goes by the list of aborted transactions, not by their markers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dohle_protocol::batch::RecordBatch;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{Offset, ProducerId};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Also that of markers, and of batches outside transactions.
    Committed,
    Aborted,
    /// The read does not show it.
    Open,
}

#[derive(Debug, Clone)]
pub struct ReadBatch {
    pub batch: RecordBatch,
    pub outcome: Outcome,
}

/// The outcomes of the transactions in one read.
#[derive(Debug, Default)]
pub struct Outcomes {
    /// The listed transactions that have not begun yet, by descending first offset.
    ahead: Vec<(Offset, ProducerId, Outcome)>,
    begun: BTreeMap<ProducerId, Outcome>,
    stable_end: Offset,
}

impl Outcomes {
    /// `listed` has the first offset of each transaction that is not committed. It says nothing about the batches from `stable_end` on.
    pub fn new(listed: impl IntoIterator<Item = (Offset, ProducerId, Outcome)>, stable_end: Offset) -> Outcomes {
        let mut ahead = Vec::from_iter(listed);
        ahead.sort_unstable_by_key(|(first_offset, ..)| Reverse(*first_offset));
        Outcomes {
            ahead,
            begun: BTreeMap::new(),
            stable_end,
        }
    }

    /// Takes each batch of the read, in order.
    pub fn resolve(&mut self, batch: RecordBatch) -> ReadBatch {
        let header = &batch.header;
        while let Some((_, producer, outcome)) = self.ahead.pop_if(|(first_offset, ..)| *first_offset <= header.last_offset()) {
            self.begun.insert(producer, outcome);
        }
        if matches!(EndTxnMarker::from_batch(&batch), Ok(Some(marker)) if !marker.committed) {
            self.begun.remove(&header.producer_id);
        }
        let outcome = match self.begun.get(&header.producer_id) {
            _ if header.is_control() || !header.is_transactional() => Outcome::Committed,
            _ if header.base_offset >= self.stable_end => Outcome::Open,
            listed => listed.copied().unwrap_or(Outcome::Committed),
        };
        ReadBatch { batch, outcome }
    }
}
