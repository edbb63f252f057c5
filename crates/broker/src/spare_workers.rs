//! Spare workers of the async runtime, which replace those that a stalled disk has trapped in a write.
//!
//! Tokio cannot add workers. So the runtime starts with more than it needs, and a task blocks each spare until it is wanted.

use std::io;
use std::num::NonZero;
use std::sync::{Arc, OnceLock};

use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Builder, Handle, Runtime};

/// Unset if the node runs on its caller's runtime, as in tests.
static SPARES: OnceLock<Arc<Spares>> = OnceLock::new();

struct Spares {
    runtime: Handle,
    regular_workers: usize,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    stalled_disks: usize,
    /// Tasks that block a worker, or are about to.
    held: usize,
    is_closed: bool,
}

/// The runtime of a node's process.
pub(crate) struct NodeRuntime {
    // Dropped first: the runtime waits for its workers.
    _release: Release,
    runtime: Runtime,
}

struct Release(Arc<Spares>);

impl Drop for Release {
    fn drop(&mut self) {
        self.0.update(|state| state.is_closed = true);
    }
}

impl NodeRuntime {
    pub(crate) fn start(log_dirs: usize) -> io::Result<NodeRuntime> {
        let regular_workers = match std::env::var("TOKIO_WORKER_THREADS") {
            Ok(text) => text
                .parse()
                .map_err(|_| io::Error::other(format!("TOKIO_WORKER_THREADS must be a positive number, not {text:?}")))?,
            Err(_) => std::thread::available_parallelism().unwrap_or(NonZero::<usize>::MIN),
        };
        let (runtime, spares) = Spares::start(regular_workers.get(), log_dirs)?;
        SPARES.get_or_init(|| Arc::clone(&spares));
        Ok(NodeRuntime {
            _release: Release(spares),
            runtime,
        })
    }

    /// Does not wait for threads that are still in a call to a disk.
    pub(crate) fn shutdown_background(self) {
        self.runtime.shutdown_background();
    }
}

impl std::ops::Deref for NodeRuntime {
    type Target = Runtime;

    fn deref(&self) -> &Runtime {
        &self.runtime
    }
}

/// A disk has stalled, or responds again.
pub(crate) fn on_disk_change(is_stalled: bool) {
    if let Some(spares) = SPARES.get() {
        spares.update(|state| state.stalled_disks = state.stalled_disks.saturating_add_signed(if is_stalled { 1 } else { -1 }));
    }
}

pub(crate) fn is_any_disk_stalled() -> bool {
    SPARES.get().is_some_and(|spares| spares.state.lock().stalled_disks > 0)
}

/// The number of workers without the spares.
pub(crate) fn regular_workers(runtime: &Handle) -> usize {
    SPARES
        .get()
        .map_or_else(|| runtime.metrics().num_workers(), |spares| spares.regular_workers)
}

/// The first disk that stalls may trap all regular workers. Each further one may trap the rest, so it gets one more.
fn spares_needed(regular_workers: usize, stalled_disks: usize) -> usize {
    stalled_disks.checked_sub(1).map_or(0, |further| regular_workers + further)
}

impl Spares {
    fn start(regular_workers: usize, disks: usize) -> io::Result<(Runtime, Arc<Spares>)> {
        let workers = regular_workers + spares_needed(regular_workers, disks);
        let runtime = Builder::new_multi_thread()
            .worker_threads(workers)
            .enable_all()
            .thread_name("dohle")
            .build()?;
        let spares = Arc::new(Spares {
            runtime: runtime.handle().clone(),
            regular_workers,
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        spares.update(|_| {});
        Ok((runtime, spares))
    }

    fn unneeded(&self, state: &State) -> usize {
        let needed = self.regular_workers + spares_needed(self.regular_workers, state.stalled_disks);
        if state.is_closed {
            0
        } else {
            self.runtime.metrics().num_workers().saturating_sub(needed)
        }
    }

    fn update(self: &Arc<Self>, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        while state.held < self.unneeded(&state) {
            state.held += 1;
            let this = Arc::clone(self);
            self.runtime.spawn(async move { this.hold_worker() });
        }
        self.changed.notify_all();
    }

    fn hold_worker(&self) {
        // The second task pushes the first into this worker's queue. That wakes another worker, which takes over the queue, the sockets and the timers.
        for _ in 0..2 {
            self.runtime.spawn(async {});
        }
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.held <= self.unneeded(state));
        state.held -= 1;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[test]
    fn timers_fire_with_the_spares_held_and_with_the_regular_worker_trapped() {
        let (runtime, spares) = Spares::start(1, 1).unwrap();
        let _release = Release(Arc::clone(&spares));
        let fires = || {
            let (sender, fired) = mpsc::channel();
            runtime.spawn(async move {
                tokio::time::sleep(Duration::from_millis(1)).await;
                sender.send(())
            });
            fired.recv_timeout(Duration::from_secs(60)).is_ok()
        };
        for _ in 0..100 {
            assert!(fires());
            let ((thaw, thawed), (trap, trapped)) = (mpsc::channel::<()>(), mpsc::channel());
            runtime.spawn(async move { (trap.send(()), thawed.recv()) });
            trapped.recv().unwrap();
            spares.update(|state| state.stalled_disks = 1);
            assert!(fires());
            drop(thaw);
            spares.update(|state| state.stalled_disks = 0);
        }
    }
}
