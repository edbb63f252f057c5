//! The schedule of log maintenance tasks. One timer serves all, and runs only while a task is pending.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use dohle_storage::Journal;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::directories::log_directory::LogDirectory;
use crate::local_replica::{LocalReplica, ReplacedLog};

#[derive(Debug)]
pub(crate) enum Task {
    /// Sync the log, for `flush.policy=interval`.
    Flush(Weak<LocalReplica>),
    /// Empty the tail cache if nothing was appended for a while.
    DropTail(Weak<LocalReplica>),
    CheckTransactions(Weak<LocalReplica>),
    /// Start to overwrite the deleted records in a journal.
    EraseJournal(Weak<Journal>),
    Checkpoint(Weak<LogDirectory>),
    /// Try to free space in a directory that rejects writes, or resume its replicas if it accepts writes again.
    Recover(Weak<LogDirectory>),
    /// Remove the log of a deleted partition, or one that has moved to another directory and may be read until then.
    RemoveLog(Arc<LogDirectory>, PathBuf, Option<Box<ReplacedLog>>),
    /// Remove a moved log, now that its replacement is durable.
    RemoveReplaced(Box<ReplacedLog>),
    /// Delete the segments that are past their retention, in all logs.
    Retention,
    /// Delete the expired segments of one log, after its log start offset in the metadata has risen.
    RetentionOf(Weak<LocalReplica>),
    /// Forget idle producers, in all logs.
    ProducerExpiration,
    /// Bring the producer state back within its budget.
    ProducerEviction,
}

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    queue: Mutex<Queue>,
    sooner: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    due: BinaryHeap<Reverse<(Instant, u64)>>,
    tasks: std::collections::HashMap<u64, Task>,
    next_id: u64,
}

impl Schedule {
    pub(crate) fn add(&self, due: Instant, task: Task) {
        let mut queue = self.queue.lock();
        let id = queue.next_id;
        queue.next_id += 1;
        let is_first = queue.due.peek().is_none_or(|Reverse((first, _))| due < *first);
        queue.due.push(Reverse((due, id)));
        queue.tasks.insert(id, task);
        drop(queue);
        if is_first {
            self.sooner.notify_one();
        }
    }

    /// Removes the matching tasks, due or not, so that the caller can run them now.
    pub(crate) fn take(&self, is_wanted: impl Fn(&Task) -> bool) -> Vec<Task> {
        let mut queue = self.queue.lock();
        queue.tasks.extract_if(|_, task| is_wanted(task)).map(|(_, task)| task).collect()
    }

    pub(crate) async fn next(&self) -> Task {
        loop {
            let due = self.queue.lock().due.peek().map(|Reverse((due, _))| *due);
            match due {
                None => self.sooner.notified().await,
                Some(due) if due > Instant::now() => {
                    tokio::select! {
                        () = tokio::time::sleep_until(due) => {}
                        () = self.sooner.notified() => {}
                    }
                }
                Some(_) => {
                    let mut queue = self.queue.lock();
                    if let Some(Reverse((_, id))) = queue.due.pop()
                        && let Some(task) = queue.tasks.remove(&id)
                    {
                        return task;
                    }
                }
            }
        }
    }
}
