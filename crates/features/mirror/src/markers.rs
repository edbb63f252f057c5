//! Ends the open transactions of a copy whose markers may have expired at the source. Otherwise the producer's next marker could commit
//! records that were aborted.
//!
//! Compaction keeps a marker while its transaction has a batch, and for `delete.retention.ms` after that. So a transaction is uncertain only
//! if the source has none of its copied batches. Those were then aborted or superseded, and aborting them is right in both cases.
//! Or they were tombstones that have expired, which the comparison after such a gap finds, like any other that the copy has missed.

use bytes::Bytes;
use dohle_protocol::batch::{self, BatchHeader};
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{Offset, ProducerEpoch, ProducerId};

use crate::copy::Failure;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenTransaction {
    pub producer_id: ProducerId,
    pub epoch: ProducerEpoch,
    pub coordinator_epoch: i32,
    pub first_offset: Offset,
}

/// The open transactions whose markers may be missing from a response.
#[derive(Debug)]
pub struct UncertainTransactions {
    transactions: Vec<OpenTransaction>,
    /// The end of the copy.
    end: Offset,
    /// Below this offset, the source may lack records for another reason than compaction.
    lost_below: Offset,
}

impl UncertainTransactions {
    /// `pieces` continue the log, as in [`Append`](crate::copy::Append). A producer that appears in them before any free offset is not uncertain.
    pub fn new(mut transactions: Vec<OpenTransaction>, pieces: &[(Offset, Bytes)], source_start: Offset) -> UncertainTransactions {
        let end = pieces.first().map_or(Offset::ZERO, |(end, _)| *end);
        let (mut next, mut has_hole, mut emptied) = (end, false, Vec::new());
        for batch in pieces.iter().flat_map(|(_, bytes)| batch::batches(bytes.clone())).flatten() {
            let header = batch.header;
            has_hole = header.base_offset > next;
            if has_hole {
                break;
            }
            let own = transactions.extract_if(.., |it| it.producer_id == header.producer_id);
            emptied.extend(own.filter(|_| is_emptied_marker(&header)));
            next = header.next_offset();
        }
        transactions.retain(|_| has_hole);
        transactions.append(&mut emptied);
        UncertainTransactions {
            transactions,
            end,
            lost_below: source_start,
        }
    }

    /// The offset from which to show the source's batches to [`UncertainTransactions::on_source_batch`]. `None` if nothing is uncertain.
    pub fn first_offset(&self) -> Option<Offset> {
        let first = self.transactions.iter().map(|it| it.first_offset).min()?;
        Some(first.max(self.lost_below))
    }

    /// Takes a batch that the source still had after its response.
    pub fn on_source_batch(&mut self, header: &BatchHeader) {
        if header.base_offset >= self.end {
            return;
        }
        if header.is_gap() {
            self.lost_below = self.lost_below.max(header.next_offset());
        }
        let has_batch = |it: &OpenTransaction| it.producer_id == header.producer_id && it.first_offset <= header.base_offset;
        self.transactions.retain(|it| !has_batch(it));
    }

    /// Inserts a marker for each transaction that is still uncertain: in place of its emptied one, or else at the first free offsets.
    /// Returns how many.
    pub fn abort(mut self, pieces: &mut [(Offset, Bytes)]) -> Result<usize, Failure> {
        let (count, mut next) = (self.transactions.len(), self.end);
        if self.transactions.iter().any(|it| it.first_offset < self.lost_below) {
            return Err(Failure::MarkerExpired(next));
        }
        for (_, bytes) in pieces {
            if self.transactions.is_empty() {
                break;
            }
            let mut changed = Vec::with_capacity(bytes.len());
            for batch in batch::batches(bytes.clone()).flatten() {
                let header = &batch.header;
                if header.base_offset > next {
                    let first = header.base_offset - self.transactions.len() as i64;
                    if first < next {
                        return Err(Failure::MarkerExpired(next));
                    }
                    for (index, transaction) in (0..).zip(self.transactions.drain(..)) {
                        changed.extend(marker(transaction, first + index, header));
                    }
                }
                let emptied = self.transactions.extract_if(.., |it| it.producer_id == header.producer_id).next();
                match emptied {
                    Some(transaction) => changed.extend(marker(transaction, header.base_offset, header)),
                    None => changed.extend_from_slice(&batch.bytes),
                }
                next = header.next_offset();
            }
            *bytes = changed.into();
        }
        Ok(count)
    }
}

/// The last batch of a segment stays when its marker expires.
fn is_emptied_marker(header: &BatchHeader) -> bool {
    header.is_control() && header.record_count == 0
}

/// It has the leader epoch of the batch `next`, because at the source the epoch before may end below `offset`.
fn marker(transaction: OpenTransaction, offset: Offset, next: &BatchHeader) -> Vec<u8> {
    let marker = EndTxnMarker {
        committed: false,
        coordinator_epoch: transaction.coordinator_epoch.max(0),
    };
    let (producer_id, leader_epoch) = (transaction.producer_id, next.partition_leader_epoch);
    let mut bytes = marker
        .to_batch(next.max_timestamp, producer_id, transaction.epoch, leader_epoch)
        .to_vec();
    batch::patch_base_offset(&mut bytes, offset);
    bytes
}
