//! The roles and settings of a cluster's nodes.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::{CLIENT_PORT, Cluster};
use crate::node::{DATA_DIR, Node, Settings};
use crate::os::{CONTROLLER_PORT, LAST, MachineId, STORE, Volume, host_name};
use crate::store;
use crate::time::{retry, spawn_supervisor};

const SETTINGS: &[(&str, &str)] = &[
    ("controller.listener.names", "CONTROLLER"),
    ("auto.create.topics.enable", "false"),
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "2"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("group.share.delivery.count.limit", "10"),
    ("group.initial.rebalance.delay.ms", "500"),
    ("log.journal.bytes", "524288"),
];

const SHORT_INTERVALS: &[(&str, &str)] = &[
    ("share.coordinator.state.topic.prune.interval.ms", "20000"),
    ("replica.lag.time.max.ms", "10000"),
    ("log.roll.ms", "10000"),
    ("log.cleaner.backoff.ms", "2000"),
    ("log.cleaner.min.cleanable.ratio", "0.1"),
    ("log.retention.check.interval.ms", "5000"),
    ("log.segment.delete.delay.ms", "10000"),
    ("log.flush.offset.checkpoint.interval.ms", "15000"),
];

const SHORT_TIERED_INTERVALS: &[(&str, &str)] = &[
    ("remote.log.roll.ms", "10000"),
    ("remote.log.backup.interval.ms", "8000"),
    ("remote.log.manager.task.interval.ms", "5000"),
];

thread_local! {
    static NEXT_ID: Cell<MachineId> = const { Cell::new(1) };
}

/// A cluster that has not started yet.
///
/// Its nodes have small internal topics, a small journal, and create no topics automatically. With several brokers,
/// `min.insync.replicas` is 2.
#[derive(Debug, Clone)]
#[must_use]
pub struct ClusterBuilder {
    nodes: usize,
    controllers: usize,
    brokers: usize,
    log_dirs: usize,
    disk_bytes: Option<u64>,
    racks: Vec<String>,
    is_tiered: bool,
    has_short_intervals: bool,
    has_default_min_isr: bool,
    /// Each is for one node, or for all.
    settings: Vec<(Option<MachineId>, String, String)>,
}

impl ClusterBuilder {
    pub(super) fn new(nodes: usize) -> ClusterBuilder {
        ClusterBuilder {
            nodes,
            controllers: nodes,
            brokers: nodes,
            log_dirs: 1,
            disk_bytes: None,
            racks: Vec::new(),
            is_tiered: false,
            has_short_intervals: false,
            has_default_min_isr: false,
            settings: Vec::new(),
        }
    }

    /// Makes only the first `count` nodes controllers.
    pub fn controllers(mut self, count: usize) -> ClusterBuilder {
        self.controllers = count;
        self
    }

    /// Makes only the last `count` nodes brokers.
    pub fn brokers(mut self, count: usize) -> ClusterBuilder {
        self.brokers = count;
        self
    }

    /// Gives each broker this many log directories, each on a file system of its own.
    pub fn log_dirs(mut self, count: usize) -> ClusterBuilder {
        self.log_dirs = count;
        self
    }

    /// Gives each file system a size, which it reports and which its files fill. A node needs 8 MiB of it to accept records.
    pub fn disk_bytes(mut self, bytes: u64) -> ClusterBuilder {
        self.disk_bytes = Some(bytes);
        self
    }

    /// Puts the brokers into these racks, in turn.
    pub fn racks(mut self, racks: &[&str]) -> ClusterBuilder {
        self.racks = racks.iter().map(|rack| (*rack).to_owned()).collect();
        self
    }

    /// Connects the nodes to the object [`store`].
    pub fn tiered(mut self) -> ClusterBuilder {
        self.is_tiered = true;
        self
    }

    /// Makes the nodes roll, clean, checkpoint and upload several times a minute, as in seeded runs.
    pub fn short_intervals(mut self) -> ClusterBuilder {
        self.has_short_intervals = true;
        self
    }

    /// Leaves `min.insync.replicas` unset, if there are three or more brokers.
    pub fn default_min_isr(mut self) -> ClusterBuilder {
        self.has_default_min_isr = true;
        self
    }

    /// Adds a setting to all nodes.
    pub fn set(mut self, key: &str, value: &str) -> ClusterBuilder {
        self.settings.push((None, key.to_owned(), value.to_owned()));
        self
    }

    /// Adds a setting to one node.
    pub fn set_on(mut self, id: MachineId, key: &str, value: &str) -> ClusterBuilder {
        self.settings.push((Some(id), key.to_owned(), value.to_owned()));
        self
    }

    /// Starts the nodes, and waits until they serve.
    #[track_caller]
    pub fn start(self) -> Cluster {
        let first = NEXT_ID.get();
        let end = first + self.nodes;
        let available = if first < STORE { STORE - first } else { LAST + 1 - first };
        assert!(
            self.nodes <= available,
            "there are machines for {available} nodes, not {}",
            self.nodes
        );
        let counts = 1..=self.nodes;
        assert!(
            counts.contains(&self.controllers) && counts.contains(&self.brokers) && self.controllers + self.brokers >= self.nodes,
            "controllers and brokers must each be 1 to {}, and every node must have a role",
            self.nodes
        );
        NEXT_ID.set(end.max(STORE + 1));
        let mut cluster = Cluster {
            nodes: Rc::new([]),
            controllers: first..=first + self.controllers - 1,
            brokers: end - self.brokers..=end - 1,
            store_prefix: self.is_tiered.then(|| {
                if first < STORE {
                    String::new()
                } else {
                    format!("cluster-{first}/")
                }
            }),
        };
        cluster.nodes = (first..end)
            .map(|id| RefCell::new(Node::new(id, self.defaults(&cluster, id), self.volumes(&cluster, id))))
            .collect();
        for (id, rack) in cluster.brokers().zip(self.racks.iter().cycle()) {
            cluster.configure(id, "broker.rack", rack);
        }
        for (only, key, value) in &self.settings {
            for id in only.map_or(cluster.nodes(), |id| id..=id) {
                cluster.configure(id, key, value);
            }
        }
        let nodes = Rc::clone(&cluster.nodes);
        spawn_supervisor(move || nodes.iter().for_each(|node| node.borrow_mut().supervise()));
        cluster.restart_all();
        let admin = cluster.admin();
        retry("the cluster to form", async || cluster.ensure_brokers_are_up(&admin).await);
        cluster
    }

    fn volumes(&self, cluster: &Cluster, id: MachineId) -> Vec<Volume> {
        let count = if cluster.brokers.contains(&id) { self.log_dirs } else { 1 };
        // No path contains another, because faults match parts of paths.
        let roots = std::iter::once(DATA_DIR.to_owned()).chain((1..count).map(|dir| format!("/dohle-simulated-{dir}-disk")));
        roots.map(|root| Volume::new(root, self.disk_bytes)).collect()
    }

    fn defaults(&self, cluster: &Cluster, id: MachineId) -> Settings {
        let roles = [
            cluster.brokers.contains(&id).then_some(("broker", "PLAINTEXT", CLIENT_PORT)),
            cluster
                .controllers
                .contains(&id)
                .then_some(("controller", "CONTROLLER", CONTROLLER_PORT)),
        ];
        let roles = roles
            .into_iter()
            .flatten()
            .map(|(role, name, port)| (role, format!("{name}://{}:{port}", host_name(id))));
        let (roles, listeners): (Vec<_>, Vec<_>) = roles.unzip();
        let voters = Vec::from_iter(cluster.controllers().map(|id| format!("{id}@{}:{CONTROLLER_PORT}", host_name(id))));
        let log_dirs = Vec::from_iter(self.volumes(cluster, id).into_iter().map(|volume| volume.root));
        let mut settings = Settings::new();
        let mut add = |more: &[(&str, &str)]| settings.extend(more.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())));
        add(SETTINGS);
        add(&[
            ("node.id", &id.to_string()),
            ("log.dirs", &log_dirs.join(",")),
            ("process.roles", &roles.join(",")),
            ("listeners", &listeners.join(",")),
            ("controller.quorum.voters", &voters.join(",")),
        ]);
        if !self.has_default_min_isr || self.brokers < 3 {
            add(&[("min.insync.replicas", &self.brokers.min(2).to_string())]);
        }
        if let Some(prefix) = &cluster.store_prefix {
            add(&[
                ("remote.log.storage.url", format!("s3://bucket/{prefix}").trim_end_matches('/')),
                ("remote.log.storage.endpoint", &store::endpoint()),
                ("remote.log.storage.access.key.id", "simulated"),
                ("remote.log.storage.secret.access.key", "simulated"),
            ]);
        }
        if self.has_short_intervals {
            add(SHORT_INTERVALS);
            add(if self.is_tiered { SHORT_TIERED_INTERVALS } else { &[] });
        }
        settings
    }
}
