//! The kinds of findings, each with its caption, its possible causes and its remedies.

pub(crate) mod clients;
pub(crate) mod groups;
mod list;
pub(crate) mod settings;

pub(crate) use list::Findings;
pub use list::{Finding, Named};

use crate::advice::Remedy;
use crate::causes::{self, Cause};

/// The end of a hint that is to be followed by the command that explains the first subject of the finding.
const EXPLAIN: &str = "{explain}";

/// Words that a hint must not contain, because what they advise has to be checked against the cluster. That takes a [`Remedy`].
const REMEDY_WORDS: [&str; 5] = ["dohle ", "restart", "delete ", "stop the ", "raise the topic"];

/// How serious a finding is, the most severe first. A finding about a cluster that works is never `Fault`: scripts wait for the exit status 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something does not work.
    Fault,
    /// The cluster works, but a node makes it slow or hard to reach.
    Degraded,
    /// The cluster works, but has or may have lost records. Nothing is left to repair, so even `--strict` exits with 0.
    Loss,
    /// The cluster works, but a client or a group has a problem, or causes one.
    Client,
    /// The cluster would not survive a failure that it is configured to survive.
    Risk,
    Notice,
}

impl Severity {
    /// Whether the first line reports such a finding, although it changes the exit status only with `--strict`.
    pub fn is_advisory(self) -> bool {
        matches!(self, Severity::Degraded | Severity::Client)
    }

    /// Whether the first line reports such a finding.
    pub(crate) fn is_alarm(self) -> bool {
        !matches!(self, Severity::Risk | Severity::Notice)
    }
}

/// A kind of finding.
#[derive(Debug, PartialEq, Eq)]
pub struct Kind {
    /// The kind's name in JSON. It never changes.
    pub name: &'static str,
    pub severity: Severity,
    pub caption: &'static str,
    /// What to check or correct outside the cluster, which is harmless in any case. It may be empty, and may end in `; {explain}`.
    hint: &'static str,
    /// What can be done to the cluster. [`crate::advice`] checks each remedy before it is printed.
    pub(crate) remedies: &'static [Remedy],
    pub(crate) causes: &'static [Cause],
    /// The names of the kinds that are likely consequences of this one. They are listed below it.
    pub consequences: &'static [&'static str],
    /// Whether writes of some clients fail, even if every partition is writable.
    pub fails_writes: bool,
}

const fn contains(text: &str, part: &str) -> bool {
    let (text, part) = (text.as_bytes(), part.as_bytes());
    let mut start = 0;
    while start + part.len() <= text.len() {
        let mut matched = 0;
        while matched < part.len() && text[start + matched] == part[matched] {
            matched += 1;
        }
        if matched == part.len() {
            return true;
        }
        start += 1;
    }
    false
}

impl Kind {
    /// Kinds are statics, so a hint that names a command, a restart or a deletion does not compile.
    pub const fn new(severity: Severity, name: &'static str, caption: &'static str, hint: &'static str) -> Kind {
        let mut index = 0;
        while index < REMEDY_WORDS.len() {
            assert!(
                !contains(hint, REMEDY_WORDS[index]),
                "this hint needs a check: make it a Remedy, in advice.rs"
            );
            index += 1;
        }
        Kind {
            name,
            severity,
            caption,
            hint,
            remedies: &[],
            causes: &[],
            consequences: &[],
            fails_writes: false,
        }
    }

    pub(crate) const fn with_remedies(self, remedies: &'static [Remedy]) -> Kind {
        Kind { remedies, ..self }
    }

    pub(crate) const fn with_causes(self, causes: &'static [Cause]) -> Kind {
        Kind { causes, ..self }
    }

    pub const fn causing(self, consequences: &'static [&'static str]) -> Kind {
        Kind { consequences, ..self }
    }

    pub const fn failing_writes(self) -> Kind {
        Kind {
            fails_writes: true,
            ..self
        }
    }
}

/// The consequences of a broker or a disk that does not work.
const OUTAGE: &[&str] = &[
    "voter_away",
    "partition_offline",
    "writes_blocked",
    "writes_rejected",
    "under_min_in_sync",
    "under_replicated",
    "not_preferred",
];

const fn fault(name: &'static str, caption: &'static str, hint: &'static str) -> Kind {
    Kind::new(Severity::Fault, name, caption, hint)
}

const fn risk(name: &'static str, caption: &'static str, hint: &'static str) -> Kind {
    Kind::new(Severity::Risk, name, caption, hint)
}

const fn notice(name: &'static str, caption: &'static str, hint: &'static str) -> Kind {
    Kind::new(Severity::Notice, name, caption, hint)
}

pub static NO_CONTROLLER: Kind = fault("no_controller", "No active controller", "").with_remedies(&[Remedy::StartVoters]);
pub static NO_MAJORITY: Kind = fault(
    "no_majority",
    "The controller quorum has lost its majority; voters that are down",
    "",
)
.with_remedies(&[Remedy::StartVoters])
.causing(&["no_controller", "writes_blocked"]);
pub static VOTER_AWAY: Kind = fault("voter_away", "Voters that are unreachable", "").with_remedies(&[Remedy::StartNode]);
pub static VOTER_BEHIND: Kind = fault("voter_behind", "Voters that lag behind", "")
    .with_remedies(&[Remedy::Inspect("dohle metadata-quorum {server} describe --replication")]);
pub static NODE_AWAY: Kind = fault("node_away", "Nodes that are not in service", "")
    .with_remedies(&[Remedy::StartNode])
    .causing(OUTAGE);
pub static NODE_FENCED: Kind = fault("node_fenced", "Nodes that are running but fenced", "check the node's log")
    .with_causes(&causes::OF_FENCING)
    .causing(OUTAGE);
pub static NODE_SILENT: Kind = fault(
    "node_silent",
    "Nodes that do not respond",
    "check that the node is running and that its address is reachable from this machine",
)
.with_causes(&causes::OF_SILENCE)
.causing(OUTAGE);
pub static NODE_UNSEEN: Kind = Kind::new(
    Severity::Degraded,
    "node_unseen",
    "Nodes that did not respond in time, although the cluster has not missed them",
    "repeat the check with a longer --timeout, and from another machine",
)
.with_causes(&causes::OF_SILENCE);
pub static DIRECTORY_OFFLINE: Kind = fault(
    "directory_offline",
    "Log directories that are offline",
    "see \"Replace a dead disk\" in docs/operating/disks.md, unless the error is \"Permission denied\", which a wrong owner of the files \
     causes. A directory whose disk only hangs comes back when the disk responds",
)
.with_remedies(&[Remedy::Restart(
    "if the node's log says that it cannot replay the journal on a full disk, free space and restart the node",
)])
.causing(OUTAGE);
pub static RECORDS_DAMAGED: Kind = fault(
    "records_damaged",
    "Nodes with damaged records",
    "the node's log names the files and offsets. If no other replica repairs them, see \"Damaged records\" in docs/operating/disks.md",
)
.with_remedies(&[Remedy::AcceptLoss("or give them up")]);
pub static FILES_UNUSABLE: Kind = risk(
    "files_unusable",
    "Nodes that would not start again, because a certificate, key or revocation list is unusable",
    "repair the file while the node runs and still uses its previous content; see docs/operating/tls.md",
);
pub static UPGRADE_UNFINISHED: Kind = notice(
    "upgrade_unfinished",
    "The upgrade is not finished",
    "see \"Finish the upgrade\" in docs/operating/upgrade.md",
);
pub static DISK_SILENT: Kind = fault(
    "disk_silent",
    "Log directories whose disk does not respond",
    "check the disk and the kernel log on that machine",
)
.causing(OUTAGE);
pub static DISK_HANGS: Kind = fault(
    "disk_hangs",
    "Log directories whose disk hangs",
    "check the disk and the kernel log on that machine. Other replicas take over after log.dir.io.timeout.ms",
)
.causing(OUTAGE);
pub static DISK_FULL: Kind = fault("disk_full", "Log directories whose disk is full", "{explain}")
    .with_remedies(&[Remedy::FreeSpace])
    .causing(OUTAGE);
pub static DISK_LOW: Kind =
    notice("disk_low", "Log directories with less than 10% free disk space", "{explain}").with_remedies(&[Remedy::FreeSpace]);
pub static LOG_MISSING: Kind = fault("log_missing", "Partitions that wait for missing logs", "")
    .with_remedies(&[
        Remedy::Restart("mount the nodes' volumes and restart them"),
        Remedy::AcceptLoss("if the logs are gone for good"),
    ])
    .causing(&["partition_offline"]);
pub static PARTITION_OFFLINE: Kind =
    fault("partition_offline", "Partitions without a leader", "fix the listed nodes").with_remedies(&[Remedy::Unregister]);
pub static WRITES_BLOCKED: Kind = fault(
    "writes_blocked",
    "Partitions that have a leader, but cannot be written",
    "fix the listed nodes",
);
pub static WRITES_REJECTED: Kind = Kind::new(
    Severity::Degraded,
    "writes_rejected",
    "Partitions whose leader rejects writes",
    "check the log directories and the log of that node; {explain}",
);
pub static UNDER_MIN_IN_SYNC: Kind = fault(
    "under_min_in_sync",
    "Partitions that reject writes because the ISR is below min.insync.replicas",
    "fix the listed nodes",
)
.with_remedies(&[Remedy::Inspect("dohle topics {server} --describe --under-min-isr-partitions")]);
pub static UNDER_REPLICATED: Kind = fault(
    "under_replicated",
    "Under-replicated partitions",
    "fix the listed nodes, and wait for lagging replicas to catch up",
)
.with_causes(&causes::OF_LAGGING_REPLICA)
.with_remedies(&[Remedy::Inspect("dohle topics {server} --describe --under-replicated-partitions")]);
pub static RACK_SHARED: Kind = risk(
    "rack_shared",
    "Partitions whose replicas share a rack, and would not survive its failure",
    "",
)
.with_remedies(&[Remedy::Balance]);
pub static TOO_FEW_RACKS: Kind = notice(
    "too_few_racks",
    "Partitions with too few racks to stay writable when one fails",
    "add brokers in another rack; see docs/operating/racks.md",
);
pub static VOTERS_SHARE_RACK: Kind = notice(
    "voters_share_rack",
    "Racks whose failure would stop the controller quorum",
    "run controllers in three racks; see \"Add or remove a controller\" in docs/operating/nodes.md",
);
pub static TWO_VOTERS: Kind = risk(
    "two_voters",
    "Two voters tolerate no failure, although the topics are replicated for one",
    "add a third voter; see \"Add or remove a controller\" in docs/operating/nodes.md",
);
pub static NO_SPARE_VOTER: Kind = notice(
    "no_spare_voter",
    "The controller quorum tolerates no failure",
    "run three voters; see \"Add or remove a controller\" in docs/operating/nodes.md",
);
pub static SINGLE_REPLICA: Kind =
    notice("single_replica", "Topics that one lost disk would destroy", "").with_remedies(&[Remedy::AddReplicas]);
pub static NO_SPARE_REPLICA: Kind =
    notice("no_spare_replica", "Topics whose writes tolerate no failure of a broker", "").with_remedies(&[Remedy::AddReplicas]);
pub static NODE_IMPAIRED: Kind = fault(
    "node_impaired",
    "Brokers that send heartbeats, but do not work",
    "check the broker's advertised.listeners, its credentials for other brokers, and its log",
)
.causing(OUTAGE);
pub static NODE_HEALED: Kind =
    notice("node_healed", "Brokers whose replicas the balancer has rebuilt elsewhere", "").with_remedies(&[Remedy::SettleHealedBroker]);
pub static NODE_IN_MAINTENANCE: Kind =
    notice("node_in_maintenance", "Brokers in maintenance", "finish the work on the node").with_remedies(&[Remedy::EndMaintenance]);
pub static MOVE_STALLED: Kind = notice(
    "move_stalled",
    "Moves that make no progress",
    "check the logs of both brokers; see docs/operating/balancer.md",
);
pub static NOT_PREFERRED: Kind = notice(
    "not_preferred",
    "Partitions not led by their preferred leader",
    "by default, leadership returns within minutes once that replica is in sync",
)
.with_remedies(&[Remedy::ElectPreferred]);
pub static MOVING: Kind = notice("moving", "Partitions that are being reassigned", "")
    .with_remedies(&[Remedy::Inspect("dohle reassign-partitions {server} --list")]);
pub static TRANSACTION_HANGS: Kind = fault(
    "transaction_hangs",
    "Transactions open beyond their timeout",
    "see \"Abort a hanging transaction\" in docs/operating/troubleshooting.md",
)
.with_remedies(&[
    Remedy::AbortTransaction,
    Remedy::Inspect("dohle transactions {server} list --duration-filter 60000"),
])
.causing(&["group_blocked"]);
pub static TRANSACTION_LONG: Kind = notice("transaction_long", "Transactions open for more than a minute", "")
    .with_remedies(&[Remedy::Inspect("dohle transactions {server} list --duration-filter 60000")])
    .causing(&["group_blocked"]);
pub static REMOTE_STORE_UNUSABLE: Kind = fault(
    "remote_store_unusable",
    "Nodes that cannot use tiered storage",
    "fix the store or the node's remote.log.storage.* settings. Until then records stay on the disks; see docs/operating/tiered-storage.md",
);
pub static MIRROR_ERRORS: Kind = fault("mirror_errors", "Errors of mirrors", "see docs/operating/mirroring.md")
    .with_remedies(&[Remedy::Inspect("dohle mirror describe {server}")]);
pub static MIRROR_RISKS: Kind = notice(
    "mirror_risks",
    "What a switch to this cluster would lose, skip or repeat",
    "see \"Risks\" in docs/operating/mirroring.md",
)
.with_remedies(&[Remedy::Inspect("dohle mirror describe {server}")]);
pub static MIRROR_LAGS: Kind = notice("mirror_lags", "Mirrored topics that are more than a minute behind", "")
    .with_remedies(&[Remedy::Inspect("dohle mirror describe {server}")]);
pub static BACKUPS_FAIL: Kind = fault(
    "backups_fail",
    "Nodes whose backups fail",
    "fix the store or its permissions. Until then a restore lacks new topics, ACLs and group offsets; see docs/operating/restore.md",
);
pub static REMOTE_ERRORS: Kind = fault(
    "remote_errors",
    "Topics with errors in tiered storage",
    "the node's log names the objects; see docs/operating/tiered-storage.md",
);
pub static UPLOADS_LAG: Kind = notice(
    "uploads_lag",
    "Topics whose uploads have stalled",
    "check the store and remote.log.manager.copy.max.bytes.per.second. The disks fill meanwhile",
);
pub static RECORDS_LOST: Kind = Kind::new(
    Severity::Loss,
    "records_lost",
    "Partitions that have lost their newest records in the last day",
    "no replica had them, so consumers skip those offsets. Check the disk; see \"Damaged records\" in docs/operating/disks.md",
);
pub static RECORDS_MAY_BE_LOST: Kind = Kind::new(
    Severity::Loss,
    "records_may_be_lost",
    "Partitions that may have lost their newest records in the last day",
    "no replica was known to have them all. A power failure loses what is not synced, unless flush.policy is commit; a crash of processes \
     alone loses nothing. Send the records again if their source still has them",
);
pub static GROUP_BEYOND_END: Kind = notice(
    "group_beyond_end",
    "Groups whose offsets are beyond the end of a partition",
    "the partition may have lost records, and the group would skip as many new ones",
)
.with_remedies(&[Remedy::ResetToEnd]);
pub static GROUP_STOPPED: Kind =
    notice("group_stopped", "Groups that lag and have no members", "").with_remedies(&[Remedy::StartConsumers]);
