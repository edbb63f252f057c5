//! A log directory with a small journal, whose committer and checkpoints run step by step in the test's thread.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use dohle_protocol::id::{BrokerId, Offset, PartitionIndex};
use dohle_storage::disk::Scheduler;
use dohle_storage::{Committer, Disk, FaultyDisk, LogConfig, LogDir, LogDirError, OpenError, OpenState, PartitionLog};
use dohle_storage::{SyncState, SyncTarget, Syncable, WriteBuffers};
use parking_lot::Mutex;

use crate::fixture::compaction::{entries, put};
use crate::fixture::{NOW_MS, arc, identity};

pub(crate) const DATA: &str = "/data";
pub(crate) const JOURNAL: &str = "/data/dohle.journal";
/// The size of the test journal: two headers and 14 frames.
const JOURNAL_BYTES: u64 = 64 << 10;

type Step = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(crate) struct Steps(Mutex<Vec<Step>>);

impl Steps {
    /// Runs one of the deferred steps. Returns false if there is none.
    pub(crate) fn run(&self, choice: usize) -> bool {
        let mut steps = self.0.lock();
        let step = choice.checked_rem(steps.len()).map(|at| steps.remove(at));
        drop(steps);
        step.map(|step| step()).is_some()
    }

    /// Runs the step that was deferred last, so that a sync goes on while the background work that it has queued waits.
    pub(crate) fn run_newest(&self) -> bool {
        self.run(self.len().saturating_sub(1))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
    }
}

impl Scheduler for Steps {
    fn defer(&self, step: Step) {
        self.0.lock().push(step);
    }

    fn run_deferred(&self) {
        while self.run(0) {}
    }
}

impl fmt::Debug for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Steps")
    }
}

pub(crate) struct Partition {
    pub(crate) log: Mutex<PartitionLog>,
    pub(crate) state: SyncState,
}

impl Partition {
    pub(crate) fn values(&self) -> Vec<String> {
        entries(&self.log).into_iter().filter_map(|(_, _, value)| value).collect()
    }

    pub(crate) fn is_durable(&self) -> bool {
        let log = self.log.lock();
        log.durable_end() == log.log_end_offset()
    }
}

impl Syncable for Partition {
    fn sync_state(&self) -> &SyncState {
        &self.state
    }

    fn take_sync_target(&self) -> Option<SyncTarget> {
        self.log.lock().take_sync_target()
    }

    fn fits_journal(&self) -> bool {
        self.log.lock().fits_journal()
    }

    fn take_journal_target(&self, logs_in_write: usize) -> Option<SyncTarget> {
        self.log.lock().take_journal_target(logs_in_write)
    }

    fn take_background_target(&self) -> Option<SyncTarget> {
        self.log.lock().take_background_target()
    }

    fn on_synced(&self, target: &SyncTarget) {
        self.log.lock().on_synced(target);
    }

    fn on_sync_failed(&self, _: &io::Error) {}
}

pub(crate) struct Directory {
    pub(crate) disk: FaultyDisk,
    pub(crate) dir: LogDir,
    pub(crate) committer: Committer,
    pub(crate) steps: Arc<Steps>,
}

impl Directory {
    /// Opens the log directory, which replays the journal if the disk has one.
    pub(crate) fn start(disk: &FaultyDisk) -> Result<Directory, LogDirError> {
        Directory::start_with_journal(disk, JOURNAL_BYTES)
    }

    pub(crate) fn start_with_journal(disk: &FaultyDisk, journal_bytes: u64) -> Result<Directory, LogDirError> {
        let steps = Arc::new(Steps::default());
        disk.attach(steps.clone());
        let dir = LogDir::open(arc(disk), Path::new(DATA), "cluster", BrokerId(1))?;
        dir.journal().enable(journal_bytes);
        let failed = Arc::clone(dir.disk());
        let committer = Committer::new(dir.disk().clone(), DATA.into(), move |error| failed.fail(error));
        Ok(Directory {
            disk: disk.clone(),
            dir,
            committer,
            steps,
        })
    }

    /// An empty journal, and partitions with the synced values "a" and "b".
    pub(crate) fn with_partitions(count: usize) -> (Directory, Vec<Arc<Partition>>) {
        let directory = Directory::start(&FaultyDisk::new()).unwrap();
        let partitions: Vec<_> = (0..count).map(|index| directory.open(index)).collect();
        for partition in &partitions {
            put(&partition.log, "key", "a");
            put(&partition.log, "key", "b");
            partition.log.lock().sync().unwrap();
        }
        assert!(directory.dir.journal().is_open());
        (directory, partitions)
    }

    pub(crate) fn open(&self, index: usize) -> Arc<Partition> {
        self.open_with(index, LogConfig::default(), Offset::ZERO).unwrap()
    }

    pub(crate) fn open_with(&self, index: usize, config: LogConfig, recovery_point: Offset) -> Result<Arc<Partition>, OpenError> {
        let path = self.dir.partition_dir("topic", PartitionIndex(index as i32));
        let state = OpenState {
            recovery_point,
            ..OpenState::default()
        };
        let mut log = PartitionLog::open(self.dir.disk().clone(), path, identity(), Arc::new(config), state, NOW_MS)?;
        log.attach_journal(self.dir.journal());
        log.set_journaled(true);
        log.defer_writes(Arc::new(WriteBuffers::new(2 << 20)));
        Ok(Arc::new(Partition {
            log: Mutex::new(log),
            state: SyncState::default(),
        }))
    }

    pub(crate) fn set_flush_time(&self, milliseconds: u64) {
        (0..5).for_each(|_| self.dir.journal().record_write_time(0, Duration::from_millis(milliseconds)));
    }

    /// Syncs the name of a new log's folder, as a broker does.
    pub(crate) fn sync_folder(&self, partition: &Partition) -> io::Result<()> {
        self.disk.sync_dir(Path::new(DATA))?;
        partition.log.lock().on_parent_synced();
        Ok(())
    }

    /// Appends `value` to each partition, and runs the syncs and the resulting background jobs.
    pub(crate) fn commit(&self, partitions: &[Arc<Partition>], value: &str) {
        for partition in partitions {
            put(&partition.log, "key", value);
            self.committer.enqueue(partition.clone());
        }
        self.committer.drain();
    }
}
