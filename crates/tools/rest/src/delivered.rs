//! Tracks which records of a consumer instance its client may not have received, so that no commit passes them.
//!
//! The positions are the consumer's. They run ahead of the client by the records that are held in the proxy, and by those that were sent
//! but not yet acknowledged by another request. [`Delivered::limit`] takes both back. Only a response that was written to its
//! connection can be acknowledged, and only the last one can be unwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client::consumer::{Gap, OffsetAndMetadata, Offsets, RebalanceListener, StartAt};
use dohle_client::{ConsumerRecord, TopicPartition};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::PREVIOUS_RESPONSE_WAIT;
use crate::receipt::{Receipt, WriteState};

/// Shared by a reader and the listener that its consumer calls.
#[derive(Default)]
pub(crate) struct Delivered {
    state: Mutex<State>,
    /// Counts assignments.
    assignments: watch::Sender<u64>,
    last_response: watch::Sender<WriteState>,
}

#[derive(Default)]
struct State {
    /// The number of responses so far.
    count: u64,
    /// The first offsets in each unacknowledged response, by its number.
    sent: BTreeMap<u64, Offsets>,
    /// The first offsets of the records that the reader holds.
    held: Offsets,
    /// Assigned partitions that have seen neither a read nor a seek. Java's consumer has no position for these yet, so ours is provisional.
    unread: BTreeSet<TopicPartition>,
    /// The other assigned partitions. Only their positions are committed.
    started: BTreeSet<TopicPartition>,
    /// The positions after the last response, until the next read. They outlive a rebalance, of which the client knows nothing.
    last_read: Offsets,
    /// Whether the client has acknowledged the last response.
    is_last_acknowledged: bool,
    /// Partitions whose held records the reader has yet to drop.
    revoked: BTreeSet<TopicPartition>,
    /// The time of the first assignment.
    assigned_at: Option<Instant>,
}

impl Delivered {
    /// Notes records that the reader has polled.
    pub(crate) fn hold(&self, records: &[ConsumerRecord]) {
        note_first_offsets(&mut self.state.lock().held, records);
    }

    /// Notes that `sent` is the next response, that the reader now holds only `rest`, and where the consumer is.
    pub(crate) fn send(&self, sent: &[ConsumerRecord], rest: &[ConsumerRecord], mut positions: Offsets) -> Receipt {
        let state = &mut *self.state.lock();
        state.count += 1;
        note_first_offsets(state.sent.entry(state.count).or_default(), sent);
        state.held.clear();
        note_first_offsets(&mut state.held, rest);
        positions.retain(|tp, _| state.started.contains(tp));
        lower(&mut positions, &state.held);
        state.last_read = positions;
        state.is_last_acknowledged = false;
        Receipt::new(self.last_response.clone())
    }

    pub(crate) fn last_response(&self) -> WriteState {
        *self.last_response.borrow()
    }

    /// Waits a little for the outcome of the last response. A client can have all of it just before the proxy knows that.
    pub(crate) async fn await_last_response(&self) {
        let mut state = self.last_response.subscribe();
        let ended = state.wait_for(|state| *state != WriteState::Writing);
        let _ = tokio::time::timeout(PREVIOUS_RESPONSE_WAIT, ended).await;
    }

    /// If the last response has failed, counts its records as held, and returns true.
    pub(crate) fn take_back_failed(&self) -> bool {
        if self.last_response() != WriteState::Failed {
            return false;
        }
        let state = &mut *self.state.lock();
        let mut firsts = state.sent.remove(&state.count).unwrap_or_default();
        lower(&mut firsts, &state.held);
        state.held.extend(firsts);
        state.last_read.clear();
        self.last_response.send_replace(WriteState::Written);
        true
    }

    /// Notes that the reader holds nothing, and returns the first offsets of what it held.
    pub(crate) fn release_held(&self) -> Offsets {
        std::mem::take(&mut self.state.lock().held)
    }

    pub(crate) fn count(&self) -> u64 {
        self.state.lock().count
    }

    /// The client has sent another request after the first `seen` responses, so it has received those that were written.
    pub(crate) fn acknowledge(&self, seen: u64) {
        let mut state = self.state.lock();
        let seen = match self.last_response() {
            WriteState::Written => seen,
            WriteState::Writing | WriteState::Failed => seen.min(state.count - 1),
        };
        state.sent.retain(|number, _| *number > seen);
        state.is_last_acknowledged |= seen == state.count;
    }

    /// Lowers the consumer's positions to what may be committed.
    pub(crate) fn limit(&self, positions: &mut Offsets) {
        let state = self.state.lock();
        positions.retain(|tp, _| state.started.contains(tp));
        for firsts in state.sent.values().chain([&state.held]) {
            lower(positions, firsts);
        }
    }

    /// The positions that the client has reached in partitions which were revoked after its last read.
    pub(crate) fn revoked_since_read(&self) -> Offsets {
        let state = self.state.lock();
        let mut positions = state.last_read.clone();
        positions.retain(|tp, _| state.is_last_acknowledged && !state.started.contains(tp));
        positions
    }

    /// Notes a read, and returns the partitions for which it is the first.
    pub(crate) fn start_reading(&self) -> BTreeSet<TopicPartition> {
        let mut state = self.state.lock();
        state.last_read.clear();
        let unread = std::mem::take(&mut state.unread);
        state.started.extend(unread.iter().cloned());
        unread
    }

    pub(crate) fn seek(&self, tp: &TopicPartition) {
        let mut state = self.state.lock();
        state.drop_records(tp);
        state.last_read.remove(tp);
        if state.unread.remove(tp) {
            state.started.insert(tp.clone());
        }
    }

    pub(crate) fn assign<'a>(&self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        let mut state = self.state.lock();
        state.unread.extend(partitions.into_iter().cloned());
        state.assigned_at.get_or_insert_with(Instant::now);
        self.assignments.send_modify(|count| *count += 1);
    }

    pub(crate) fn revoke<'a>(&self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        let mut state = self.state.lock();
        for tp in partitions {
            state.drop_records(tp);
            state.unread.remove(tp);
            state.started.remove(tp);
        }
    }

    pub(crate) fn take_revoked(&self) -> BTreeSet<TopicPartition> {
        std::mem::take(&mut self.state.lock().revoked)
    }

    pub(crate) fn assigned_at(&self) -> Option<Instant> {
        self.state.lock().assigned_at
    }

    /// Ends with the next assignment.
    pub(crate) fn assignment_changes(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut assignments = self.assignments.subscribe();
        async move {
            if assignments.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(crate) fn forget(&self) {
        let mut state = self.state.lock();
        *state = State {
            count: state.count,
            ..State::default()
        };
    }
}

impl State {
    fn drop_records(&mut self, tp: &TopicPartition) {
        self.sent.values_mut().for_each(|sent| drop(sent.remove(tp)));
        self.held.remove(tp);
        self.revoked.insert(tp.clone());
    }
}

pub(crate) fn partition_of(record: &ConsumerRecord) -> TopicPartition {
    TopicPartition::new(record.topic.clone(), record.partition)
}

fn lower(positions: &mut Offsets, firsts: &Offsets) {
    for (tp, first) in firsts {
        if let Some(position) = positions.get_mut(tp).filter(|position| first.offset < position.offset) {
            *position = first.clone();
        }
    }
}

/// Keeps the lowest offset of each partition. After a truncation that need not be the one polled first.
fn note_first_offsets(firsts: &mut Offsets, records: &[ConsumerRecord]) {
    let runs = records.chunk_by(|a, b| a.partition == b.partition && a.offset < b.offset && a.topic == b.topic);
    for record in runs.map(|run| &run[0]) {
        let at = OffsetAndMetadata {
            leader_epoch: record.leader_epoch,
            ..OffsetAndMetadata::new(record.offset)
        };
        let first = firsts.entry(partition_of(record)).or_insert_with(|| at.clone());
        if at.offset < first.offset {
            *first = at;
        }
    }
}

/// Tells [`Delivered`] about rebalances, and limits the consumer's automatic commits.
pub(crate) struct Watcher(pub(crate) Arc<Delivered>);

impl RebalanceListener for Watcher {
    fn auto_committing(&mut self, offsets: &mut Offsets) {
        self.0.limit(offsets);
    }

    fn revoked(&mut self, partitions: &[TopicPartition], _: &mut Offsets) {
        self.0.revoke(partitions);
    }

    fn assigned(&mut self, partitions: &[TopicPartition], _: &mut BTreeMap<TopicPartition, StartAt>) {
        self.0.assign(partitions);
    }

    fn lost(&mut self, partitions: &[TopicPartition]) {
        self.0.state.lock().last_read.clear();
        self.0.revoke(partitions);
    }

    fn skipped(&mut self, gap: &Gap) {
        if let Gap::TopicRecreated { topic, unread } = gap {
            let mut state = self.0.state.lock();
            state.last_read.retain(|tp, _| tp.topic != *topic);
            unread.iter().for_each(|unread| state.drop_records(&unread.partition));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_protocol::batch::TimestampType;

    fn records<const N: usize>(offsets: [i64; N]) -> [ConsumerRecord; N] {
        offsets.map(|offset| ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset,
            leader_epoch: 3,
            timestamp_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: None,
            headers: Vec::new(),
        })
    }

    fn tp() -> TopicPartition {
        TopicPartition::new("t", 0)
    }

    fn started() -> Delivered {
        let delivered = Delivered::default();
        delivered.assign(&[tp()]);
        assert_eq!(delivered.start_reading().len(), 1);
        delivered
    }

    /// What is committed if the consumer is at `position`.
    fn commit(delivered: &Delivered, position: i64) -> Option<i64> {
        let mut offsets = Offsets::from([(tp(), OffsetAndMetadata::new(position))]);
        delivered.limit(&mut offsets);
        offsets.get(&tp()).map(|next| next.offset)
    }

    #[test]
    fn a_quiet_partition_is_committed_from_its_first_read_or_seek_until_it_is_revoked() {
        let delivered = started();
        assert_eq!(commit(&delivered, 7), Some(7));
        delivered.revoke(&[tp()]);
        delivered.start_reading();
        assert_eq!(commit(&delivered, 7), None);
        delivered.assign(&[tp()]);
        assert_eq!(commit(&delivered, 7), None);
        delivered.seek(&tp());
        assert_eq!(commit(&delivered, 7), Some(7));
        assert!(delivered.start_reading().is_empty(), "the first read must not undo the seek");
    }

    #[test]
    fn no_commit_passes_a_record_that_is_held_or_unacknowledged() {
        let delivered = started();
        delivered.hold(&records([7, 8, 9]));
        assert_eq!(commit(&delivered, 11), Some(7));
        delivered.send(&records([7]), &records([8, 9]), Offsets::new()).confirm();
        assert_eq!(commit(&delivered, 11), Some(7), "the response may be lost");
        let seen = delivered.count();
        delivered.send(&records([8]), &records([9]), Offsets::new()).confirm();
        delivered.acknowledge(seen);
        assert_eq!(commit(&delivered, 11), Some(8), "it was sent after the request arrived");
        delivered.acknowledge(delivered.count());
        assert_eq!(commit(&delivered, 11), Some(9));
        delivered.send(&records([9]), &[], Offsets::new()).confirm();
        delivered.acknowledge(delivered.count());
        assert_eq!(commit(&delivered, 11), Some(11), "past a transaction marker");
    }

    #[test]
    fn a_response_that_was_not_written_is_not_acknowledged() {
        let delivered = started();
        let receipt = delivered.send(&records([7, 8]), &records([9]), Offsets::new());
        delivered.acknowledge(delivered.count());
        assert_eq!((commit(&delivered, 11), delivered.take_back_failed()), (Some(7), false));
        drop(receipt);
        delivered.acknowledge(delivered.count());
        assert_eq!((commit(&delivered, 11), delivered.take_back_failed()), (Some(7), true));
        assert_eq!(delivered.release_held()[&tp()].offset, 7);
        assert!(!delivered.take_back_failed());
    }

    #[test]
    fn records_that_replace_a_truncated_log_are_not_passed() {
        let delivered = started();
        delivered.hold(&records([7, 8, 4, 5]));
        assert_eq!(commit(&delivered, 6), Some(4));
        delivered.send(&records([7, 8]), &records([4, 5]), Offsets::new()).confirm();
        delivered.acknowledge(delivered.count());
        assert_eq!(commit(&delivered, 6), Some(4));
    }

    #[test]
    fn the_positions_of_an_acknowledged_read_outlive_a_rebalance_until_the_next_read() {
        let delivered = started();
        let at = |offset| Offsets::from([(tp(), OffsetAndMetadata::new(offset))]);
        delivered.send(&records([7]), &records([8]), at(9)).confirm();
        delivered.revoke(&[tp()]);
        assert!(delivered.revoked_since_read().is_empty(), "the response may be lost");
        delivered.acknowledge(delivered.count());
        assert_eq!(delivered.revoked_since_read()[&tp()].offset, 8);
        delivered.start_reading();
        assert!(delivered.revoked_since_read().is_empty());
    }

    #[test]
    fn response_numbers_continue_after_unsubscribing() {
        let delivered = started();
        delivered.send(&records([9]), &[], Offsets::new()).confirm();
        let seen = delivered.count();
        delivered.forget();
        delivered.assign(&[tp()]);
        delivered.start_reading();
        delivered.send(&records([10]), &[], Offsets::new()).confirm();
        delivered.acknowledge(seen);
        assert_eq!(commit(&delivered, 11), Some(10));
    }
}
