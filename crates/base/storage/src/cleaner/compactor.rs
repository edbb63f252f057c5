//! One cleaning round over batches that the caller reads and writes, as tiered storage does.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::batch::{RecordBatch, batches};
use dohle_protocol::id::{LeaderEpoch, Offset};

use super::batch_filter::{BatchFilter, Retained};
use super::cleaned_txns::CleanedTxns;
use super::keys::OffsetMap;
use super::round::undecodable;
use super::{CleanError, CleanerLimits, TombstoneEnds, TombstoneHold};
use crate::log_config::LogConfig;
use crate::txn_index::AbortedTxn;

/// Compacts in two passes: it reads the keys of the dirty batches, and then filters all batches from the log start offset on.
/// It does not retain each producer's last batch, because the caller stores the producer state.
#[derive(Debug)]
pub struct Compactor {
    config: Arc<LogConfig>,
    keys: OffsetMap,
    first_dirty: Offset,
    /// The transaction state of the pass that reads the keys, and of the pass that filters.
    key_txns: CleanedTxns,
    filter_txns: CleanedTxns,
}

#[derive(Debug, Default)]
pub struct Compacted {
    pub batches: Vec<u8>,
    /// The aborted transactions whose markers are in `batches` and are still needed.
    pub aborted: Vec<AbortedTxn>,
    pub is_changed: bool,
    pub records_removed: u64,
}

impl Compactor {
    pub fn new(config: Arc<LogConfig>, limits: CleanerLimits, dirty: Range<Offset>) -> Compactor {
        Compactor {
            config,
            keys: OffsetMap::new(limits, dirty.start, (dirty.end - dirty.start).max(0) as u64),
            first_dirty: dirty.start,
            key_txns: CleanedTxns::new(Vec::new()),
            filter_txns: CleanedTxns::new(Vec::new()),
        }
    }

    /// The keys of all dirty records below this offset have been added to the offset map.
    pub fn keys_end(&self) -> Offset {
        self.keys.end()
    }

    /// Adds keys to the offset map. `bytes` has all batches up to `end`, and `aborted` the transactions that overlap them.
    /// Returns false once the map is full.
    pub fn read_keys(&mut self, bytes: Bytes, aborted: Vec<AbortedTxn>, end: Offset) -> Result<bool, CleanError> {
        self.key_txns.continue_with(aborted);
        for batch in parsed(bytes, self.keys.end()) {
            let batch = batch?;
            let failed = |source| undecodable(&batch, source);
            if batch.header.is_control() {
                self.key_txns.on_control(&batch).map_err(failed)?;
            } else if !self.key_txns.on_data(&batch.header) && !self.keys.put_batch(&batch, self.first_dirty).map_err(failed)? {
                if self.keys.end() > self.first_dirty {
                    return Ok(false);
                }
                let offset = batch.header.base_offset;
                let keys_max = self.keys.keys_max();
                return Err(CleanError::TooManyKeys { offset, keys_max });
            }
            self.keys.advance(batch.header.next_offset());
        }
        self.keys.advance(end);
        Ok(true)
    }

    /// Filters the batches that end above `from`. With `keeps_last`, the last one stays at least as an empty batch.
    pub fn filter(
        &mut self,
        bytes: Bytes,
        aborted: Vec<AbortedTxn>,
        from: Offset,
        keeps_last: bool,
        now_ms: i64,
    ) -> Result<Compacted, CleanError> {
        self.filter_txns.continue_with(aborted);
        let mut filter = BatchFilter {
            keys: &self.keys,
            txns: &mut self.filter_txns,
            last_batches: &BTreeMap::new(),
            // Replicas never copy objects.
            leader_epoch: LeaderEpoch(i32::MAX),
            config: &self.config,
            now_ms,
            hold: TombstoneHold::NONE,
            tombstones: TombstoneEnds::default(),
        };
        let mut compacted = Compacted::default();
        let mut rest = parsed(bytes, from).peekable();
        while let Some(batch) = rest.next() {
            let batch = batch?;
            let is_last = keeps_last && rest.peek().is_none();
            let filtered = filter.filter(&batch, is_last).map_err(|source| undecodable(&batch, source))?;
            compacted.records_removed += filtered.records_removed;
            compacted.is_changed |= filtered.retained != Retained::Whole;
            compacted.aborted.extend(filtered.aborted);
            match filtered.retained {
                Retained::Nothing => {}
                Retained::Whole => compacted.batches.extend_from_slice(&batch.bytes),
                Retained::Changed(bytes) => compacted.batches.extend_from_slice(&bytes),
            }
        }
        compacted.batches.shrink_to_fit();
        Ok(compacted)
    }
}

/// The batches that end above `from`.
fn parsed(bytes: Bytes, from: Offset) -> impl Iterator<Item = Result<RecordBatch, CleanError>> {
    let wanted = batches(bytes).filter(move |batch| !batch.as_ref().is_ok_and(|batch| batch.header.last_offset() < from));
    wanted.map(move |batch| {
        batch.map_err(|reason| CleanError::Records {
            offset: from,
            source: reason.into(),
        })
    })
}
