//! Takes a replica's lock, whose holder may be stuck in a write to a disk that hangs.

use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;
use dohle_service::{bulk, clock};
use dohle_storage::limits::{DISK_CALL_WAIT_STEP, WATCHDOG_TICK};
use dohle_storage::{FaultyDisk, LogIdentity, OpenState, PartitionLog, Watchdog};

use super::{LocalReplica, Locked};
use crate::topic_settings::FlushPolicy;

impl LocalReplica {
    /// If the state is out of reach for good, this locks a placeholder instead: an offline replica without a role or records.
    pub(super) fn lock(&self) -> Locked<'_> {
        self.lock_unless(Watchdog::is_abandoned)
            .unwrap_or_else(|| Locked(self.placeholder.get_or_init(|| self.new_placeholder()).state.lock()))
    }

    /// Fails instead of waiting for a disk that hangs: every retry of a client would take another thread.
    pub(super) fn lock_for_request(&self) -> Result<Locked<'_>, ErrorCode> {
        self.lock_unless(Watchdog::is_hung).ok_or(ErrorCode::KafkaStorageError)
    }

    /// Whether the lock is held during a call to a stalled disk. Reports leave such a replica out instead of waiting.
    pub fn is_stuck(&self) -> bool {
        self.state.is_locked()
            && self.directory().disk().watchdog().is_stalled()
            && (self.is_abandoned() || self.state.try_lock_for(DISK_CALL_WAIT_STEP).is_none())
    }

    /// Whether the placeholder is in use. It must never be taken for a log that is empty.
    pub fn is_abandoned(&self) -> bool {
        self.placeholder.get().is_some()
    }

    #[inline]
    fn lock_unless(&self, gives_up: fn(&Watchdog) -> bool) -> Option<Locked<'_>> {
        if self.is_abandoned() {
            return None;
        }
        let locked = self.state.try_lock_for(DISK_CALL_WAIT_STEP).map(Locked);
        locked.or_else(|| self.wait_for_lock(gives_up))
    }

    #[cold]
    fn wait_for_lock(&self, gives_up: fn(&Watchdog) -> bool) -> Option<Locked<'_>> {
        bulk::run(bulk::ITEMS_MIN, || {
            loop {
                let locked = self.state.try_lock_for(WATCHDOG_TICK).map(Locked);
                if locked.is_some() || gives_up(self.directory().disk().watchdog()) {
                    return locked;
                }
            }
        })
    }

    fn new_placeholder(&self) -> Arc<LocalReplica> {
        let directory = self.directory();
        let identity = LogIdentity {
            topic: Arc::clone(&self.topic),
            partition: self.partition,
            topic_id: self.topic_id,
        };
        let (memory, dir) = (
            Arc::new(FaultyDisk::new()),
            directory.files().partition_dir(&self.topic, self.partition),
        );
        let log = PartitionLog::open(memory, dir, identity, Arc::default(), OpenState::default(), clock::now_ms());
        let log = log.expect("an empty log opens in memory");
        let placeholder = LocalReplica::new(
            log,
            Arc::clone(&directory),
            Arc::clone(&self.services),
            FlushPolicy::Os.into(),
            Offset::ZERO,
        );
        // The partition was counted twice.
        directory.partition_removed();
        placeholder.lock().replica.stop_writes();
        placeholder
    }
}
