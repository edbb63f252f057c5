//! Runs scheduled log maintenance: interval flushes, checkpoints, retention, and removal of deleted logs.

use std::sync::Arc;

use dohle_service::{clock, system};
use dohle_storage::Disk;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::directories::log_directory::LogDirectory;
use crate::local_replica::LocalReplica;
use crate::maintenance::schedule::Task;
use crate::replica_node::ReplicaNode;

/// Runs until `stop`, sleeping until the next task is due.
pub async fn run(broker: Arc<ReplicaNode>, stop: CancellationToken) {
    plan_retention(&broker);
    plan_producer_expiration(&broker);
    let mut disk_abandoned = broker.services.disk_abandoned.subscribe();
    loop {
        // Run the tasks in a separate task, and replace it when a disk hangs: it may be queued on a worker that the disk has blocked.
        let mut running = JoinSet::new();
        running.spawn(run_due_tasks(Arc::clone(&broker), stop.clone()));
        tokio::select! {
            _ = running.join_next() => return,
            _ = disk_abandoned.changed() => {}
        }
    }
}

async fn run_due_tasks(broker: Arc<ReplicaNode>, stop: CancellationToken) {
    while let Some(task) = stop.run_until_cancelled(broker.services.schedule.next()).await {
        match task {
            Task::Flush(replica) => {
                if let Some(replica) = replica.upgrade() {
                    replica.flush();
                }
            }
            Task::CheckTransactions(replica) => {
                if let Some(replica) = replica.upgrade() {
                    replica.check_transactions(Instant::now(), clock::now_ms());
                }
            }
            Task::DropTail(replica) => {
                if let Some(upgraded) = replica.upgrade()
                    && let Some(due) = upgraded.drop_idle_tail(Instant::now())
                {
                    broker.services.schedule.add(due, Task::DropTail(replica));
                }
            }
            Task::EraseJournal(journal) => {
                if let Some(journal) = journal.upgrade() {
                    journal.erase_deleted();
                }
            }
            blocking => {
                let broker = Arc::clone(&broker);
                // The other maintenance tasks wait meanwhile. That is acceptable: blocking tasks are rare, and short for their interval.
                let done = system::spawn_blocking(move || run_blocking(&broker, blocking)).await;
                if let Err(error) = done {
                    tracing::error!(%error, "log maintenance task failed");
                }
            }
        }
    }
}

fn run_blocking(broker: &Arc<ReplicaNode>, task: Task) {
    match task {
        Task::Checkpoint(directory) => {
            if let Some(directory) = directory.upgrade() {
                // Clear the flags before the logs' offsets are read, so that any later change schedules another checkpoint.
                directory.begin_checkpoint();
                // A failure is already reported and logged.
                let _ = broker.replicas.write_checkpoints(&directory);
                broker.replicas.remember(&directory, &broker.quorum.version());
            }
        }
        Task::Recover(directory) => {
            if let Some(directory) = directory.upgrade() {
                recover(broker, &directory);
            }
        }
        Task::RemoveLog(directory, dir, read_until_now) => {
            drop(read_until_now);
            if let Err(error) = directory.disk().remove_dir(&dir) {
                tracing::warn!(dir = %dir.display(), %error, "cannot remove the log of a partition that was deleted or moved");
            }
            directory.deleting.lock().remove(&dir);
        }
        Task::RemoveReplaced(replaced) => broker.replicas.remove_replaced(replaced),
        Task::Retention => {
            let now_ms = clock::now_ms();
            for topic in broker.replicas.topics() {
                topic.replicas().for_each(|replica| replica.apply_retention(now_ms));
            }
            broker.services.write_buffers.release_if_idle();
            plan_retention(broker);
        }
        Task::RetentionOf(replica) => {
            if let Some(replica) = replica.upgrade() {
                replica.apply_retention(clock::now_ms());
            }
        }
        Task::ProducerExpiration => {
            let now_ms = clock::now_ms();
            for topic in broker.replicas.topics() {
                topic.replicas().for_each(|replica| replica.expire_producers(now_ms));
            }
            plan_producer_expiration(broker);
        }
        Task::ProducerEviction => broker.services.evict_producers(),
        Task::Flush(_) | Task::DropTail(_) | Task::CheckTransactions(_) | Task::EraseJournal(_) => unreachable!("not a blocking task"),
    }
}

/// While a directory rejects writes, pending deletions and retention run at once to free disk space. Afterwards its replicas resume.
fn recover(broker: &Arc<ReplicaNode>, directory: &Arc<LogDirectory>) {
    directory.begin_recovery_check();
    if directory.disk().refuses_records() {
        let is_removal = |task: &Task| matches!(task, Task::RemoveLog(of, ..) if Arc::ptr_eq(of, directory));
        broker
            .services
            .schedule
            .take(is_removal)
            .into_iter()
            .for_each(|task| run_blocking(broker, task));
        broker
            .replicas
            .replicas_in(directory, |replica| replica.apply_retention(clock::now_ms()));
        broker.replicas.correct_checkpoints();
        // If the directory has recovered, its state change schedules this task again at once.
        if !directory.accepts_writes() {
            directory.schedule_recovery_check(&broker.services);
        }
        return;
    }
    directory.committer().resume();
    directory.plan_checkpoint(&broker.services);
    broker.replicas.replicas_in(directory, LocalReplica::resume);
}

fn plan_producer_expiration(broker: &ReplicaNode) {
    let interval = broker.settings.load().producer_id_expiration_check_interval;
    broker.services.schedule.add(Instant::now() + interval, Task::ProducerExpiration);
}

fn plan_retention(broker: &ReplicaNode) {
    let interval = broker.settings.load().retention_check_interval;
    broker.services.schedule.add(Instant::now() + interval, Task::Retention);
}
