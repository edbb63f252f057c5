//! Lets the partitions of one request share a sync, by waking the committer's threads only after the last one is queued.
//!
//! Only wake-ups are delayed. So a caller that blocks holds up no sync that another thread requests.

use std::cell::RefCell;
use std::sync::Arc;

use super::{Lane, Shared};

type WakeUps = Vec<WakeUp>;

struct WakeUp {
    shared: Arc<Shared>,
    lane: Lane,
    is_urgent: bool,
}

thread_local! {
    /// The lanes to wake when this thread's batch ends. `None` outside a batch.
    static PENDING: RefCell<Option<WakeUps>> = const { RefCell::new(None) };
}

/// Runs `append`. An idle committer begins the syncs that it requests only afterwards, and all at once.
#[inline]
pub fn batch_syncs<T>(append: impl FnOnce() -> T) -> T {
    let _batch = Batch::begin();
    append()
}

/// Returns false if there is no batch, so that the caller has to wake the lane itself.
pub(super) fn defer(shared: &Arc<Shared>, lane: Lane, is_urgent: bool) -> bool {
    PENDING.with_borrow_mut(|pending| {
        let Some(pending) = pending else { return false };
        match pending.iter_mut().find(|it| Arc::ptr_eq(&it.shared, shared) && it.lane == lane) {
            Some(wake_up) => wake_up.is_urgent |= is_urgent,
            None => {
                let shared = Arc::clone(shared);
                pending.push(WakeUp { shared, lane, is_urgent });
            }
        }
        true
    })
}

struct Batch {
    outer: Option<WakeUps>,
}

impl Batch {
    fn begin() -> Batch {
        Batch {
            outer: PENDING.replace(Some(Vec::new())),
        }
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        for wake_up in PENDING.replace(self.outer.take()).into_iter().flatten() {
            wake_up.shared.wake(wake_up.lane, wake_up.is_urgent);
        }
    }
}
