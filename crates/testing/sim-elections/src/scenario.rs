//! The settings of a search, and how often each fault may happen. Stops, crashes, starts and fetches are unlimited.

use dohle_metadata::controller::METADATA_LEVEL;
use dohle_replication::Durability;

use crate::step::Step;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Policy {
    Commit,
    Os,
}

impl Policy {
    pub(crate) fn durability(self) -> Durability {
        match self {
            Policy::Commit => Durability::Synced,
            Policy::Os => Durability::Written,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// A machine loses its unsynced writes. The controller notices later.
    PowerFailure,
    /// A broker loses its link to the controller, and goes on with old metadata.
    CutOff,
    /// More than `replica.lag.time.max.ms` passes, so that a leader drops the followers that are behind.
    Lag,
    /// A fetch arrives after any number of other steps.
    LateFetch,
    /// A broker dies after it has opened its log, before its first heartbeat.
    FailedStart,
    NewDisk,
    /// A broker starts on an empty mount point, and gets its volume back later.
    Unmount,
    /// The directory with the log fails until the next start, and the balancer may have the log rebuilt. Each broker then has two.
    FailedDirectory,
    /// A broker starts, but cannot open the directory that holds its old log.
    UnopenedDirectory,
    /// A log directory is replaced by a copy from an earlier run.
    OlderCopy,
    /// A log directory is replaced by a copy from its last run, which nothing can detect.
    Snapshot,
    /// A log loses synced records at its end, and the next start notices.
    Truncation,
    /// One record becomes unreadable.
    InnerDamage,
    /// One broker changes between `commit` and `os`.
    PolicyChange,
    /// The topic's `min.insync.replicas` changes between 1 and 2.
    MinimumChange,
    /// The same, in the file of one broker or of the controller.
    FileChange,
    Reassignment,
    PreferredElection,
    ControllerFailover,
}

#[derive(Debug, Clone)]
pub struct Scenario {
    pub brokers: usize,
    pub replicas: usize,
    pub min_insync_replicas: usize,
    pub policy: Policy,
    /// The records to write after the first, which every history begins with.
    pub writes: u8,
    /// Each entry allows its fault once.
    pub faults: Vec<Fault>,
    /// Whether brokers stop only in controlled shutdowns, which promise to keep records of `acks=1` too.
    pub is_planned: bool,
    /// The level of `dohle.metadata` at the start. A lower one than the latest is raised at some step.
    pub level: i16,
    /// The steps with which every history begins.
    pub beginning: Vec<Step>,
    /// The search ends at the first depth at which it has seen this many states.
    pub states_max: usize,
}

impl Scenario {
    /// Three replicas on three brokers, two writes and no faults.
    pub fn new(policy: Policy, min_insync_replicas: usize) -> Scenario {
        Scenario {
            brokers: 3,
            replicas: 3,
            min_insync_replicas,
            policy,
            writes: 2,
            faults: Vec::new(),
            is_planned: false,
            level: METADATA_LEVEL,
            beginning: Vec::new(),
            states_max: usize::MAX,
        }
    }

    pub fn with(mut self, faults: &[Fault]) -> Scenario {
        self.faults.extend(faults);
        self
    }

    pub fn writes(self, writes: u8) -> Scenario {
        Scenario { writes, ..self }
    }

    pub fn on(self, replicas: usize, brokers: usize) -> Scenario {
        Scenario { brokers, replicas, ..self }
    }

    pub fn planned(self) -> Scenario {
        Scenario { is_planned: true, ..self }
    }

    pub fn at_level(self, level: i16) -> Scenario {
        Scenario { level, ..self }
    }

    pub fn after(mut self, steps: &[Step]) -> Scenario {
        self.beginning.extend(steps);
        self
    }

    pub fn up_to(self, states_max: usize) -> Scenario {
        Scenario { states_max, ..self }
    }
}
