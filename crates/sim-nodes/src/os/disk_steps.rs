//! Runs the steps of a node's committer as tasks, each after a seeded delay.

use std::fmt;
use std::sync::{Arc, Weak};

use dohle_storage::disk::Scheduler;
use parking_lot::Mutex;

use super::{Os, with};

/// Empty once it has run.
type Step = Mutex<Option<Box<dyn FnOnce() + Send>>>;

/// The tasks own the steps, so these end with their process.
#[derive(Default)]
pub(crate) struct DiskSteps(Mutex<Vec<Weak<Step>>>);

fn run(step: &Step) {
    let Some(step) = step.lock().take() else { return };
    step();
}

impl Scheduler for DiskSteps {
    fn defer(&self, step: Box<dyn FnOnce() + Send>) {
        let step = Arc::new(Mutex::new(Some(step)));
        self.0.lock().retain(|step| step.strong_count() > 0);
        self.0.lock().push(Arc::downgrade(&step));
        tokio::spawn(async move {
            tokio::time::sleep(with(Os::disk_delay)).await;
            run(&step);
        });
    }

    fn run_deferred(&self) {
        std::iter::from_fn(|| self.0.lock().pop())
            .filter_map(|step| step.upgrade())
            .for_each(|step| run(&step));
    }
}

impl fmt::Debug for DiskSteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DiskSteps")
    }
}
