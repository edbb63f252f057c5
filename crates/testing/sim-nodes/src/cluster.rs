//! A cluster of real nodes, and what a script can do to them.

mod builder;
mod clients;
mod disks;

use std::cell::{RefCell, RefMut};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use dohle_storage::FaultyDisk;

use crate::node::Node;
use crate::os::{self, CLIENT_PORT, MachineId, NEVER, now};
use crate::plan::NodeFault;
use crate::time::wait_until;
use crate::trace;

pub use builder::ClusterBuilder;

/// A handle to a running cluster. The nodes of the first cluster have the ids from 1, and those of later ones from 7.
///
/// A node that the script takes down stays down until the script restarts it. One that exits by itself is restarted, as by systemd.
#[derive(Clone)]
pub struct Cluster {
    nodes: Rc<[RefCell<Node>]>,
    controllers: RangeInclusive<MachineId>,
    brokers: RangeInclusive<MachineId>,
    /// What the names of its objects begin with, if it has a store.
    pub(crate) store_prefix: Option<String>,
}

impl Cluster {
    /// Starts nodes that are each a broker and a controller, and waits until they serve.
    #[track_caller]
    pub fn start(nodes: usize) -> Cluster {
        Cluster::builder(nodes).start()
    }

    /// Prepares a cluster with other roles or settings.
    pub fn builder(nodes: usize) -> ClusterBuilder {
        ClusterBuilder::new(nodes)
    }

    /// The ids of all nodes, running or not.
    pub fn nodes(&self) -> RangeInclusive<MachineId> {
        *self.controllers.start()..=*self.brokers.end()
    }

    pub fn controllers(&self) -> RangeInclusive<MachineId> {
        self.controllers.clone()
    }

    pub fn brokers(&self) -> RangeInclusive<MachineId> {
        self.brokers.clone()
    }

    /// Shuts a node down in order, as SIGTERM does, and waits until it has exited.
    #[track_caller]
    pub fn stop(&self, id: MachineId) {
        self.inject_open_ended(id, NodeFault::Shutdown);
        wait_until(&format!("node {id} has exited"), || !self.is_running(id));
    }

    /// Kills a node, as SIGKILL does. Its unsynced writes stay.
    #[track_caller]
    pub fn crash(&self, id: MachineId) {
        self.inject_open_ended(id, NodeFault::Crash);
        // The script may now change its files.
        self.disk(id).clear_faults();
    }

    /// Cuts a node's power. Its peers are told nothing, and the seed decides which of its unsynced writes survive.
    #[track_caller]
    pub fn cut_power(&self, id: MachineId) {
        self.inject_open_ended(id, NodeFault::PowerCut);
    }

    /// Cuts a node's power, and gives it another disk.
    #[track_caller]
    pub fn replace_disk(&self, id: MachineId, disk: FaultyDisk) {
        let earlier_changes = self.node(id).disk_changes.len();
        self.inject_open_ended(id, NodeFault::ReplaceDisk);
        let mut node = self.node(id);
        node.disk = disk;
        // The script knows what that loses, so the checker excuses nothing.
        node.disk_changes.truncate(earlier_changes);
    }

    /// Freezes a node until [`Cluster::resume`], as SIGSTOP does.
    #[track_caller]
    pub fn pause(&self, id: MachineId) {
        self.inject_open_ended(id, NodeFault::Pause);
    }

    #[track_caller]
    pub fn resume(&self, id: MachineId) {
        trace::line(format_args!("resumes node {id}"));
        let pid = self.node(id).pid;
        os::with(|os| os.resume(pid));
    }

    /// Sets a machine's wall clock this far ahead of the true time, which may move it back.
    pub fn set_clock_ahead(&self, id: MachineId, ahead: Duration) {
        trace::line(format_args!("sets the clock of {id} {ahead:?} ahead"));
        os::with(|os| os.machines[id].clock_skew = ahead);
    }

    /// Begins a fault that ends by itself after `duration`, and returns at once.
    #[track_caller]
    pub fn inject(&self, id: MachineId, fault: NodeFault, duration: Duration) {
        trace::line(format_args!("{fault:?} of node {id} for {duration:?}"));
        self.node(id).inject(fault, now() + duration);
        os::destroy_killed();
    }

    #[track_caller]
    fn inject_open_ended(&self, id: MachineId, fault: NodeFault) {
        trace::line(format_args!("{fault:?} of node {id}"));
        self.node(id).inject(fault, NEVER);
        os::destroy_killed();
    }

    /// Starts a node that is down, and returns at once.
    #[track_caller]
    pub fn boot(&self, id: MachineId) {
        assert!(!self.is_running(id), "node {id} is running");
        self.node(id).boot();
    }

    /// Starts a node that is down, and waits until it is ready. A broker needs a majority of the controllers for that.
    #[track_caller]
    pub fn restart(&self, id: MachineId) {
        self.boot(id);
        self.wait_until_ready(id);
    }

    /// Starts all nodes that are down, and waits until every node is ready.
    #[track_caller]
    pub fn restart_all(&self) {
        self.nodes().filter(|id| !self.is_running(*id)).for_each(|id| self.boot(id));
        for id in self.nodes() {
            self.wait_until_ready(id);
        }
    }

    #[track_caller]
    pub fn wait_until_ready(&self, id: MachineId) {
        wait_until(&format!("node {id} has started"), || self.node(id).is_ready());
    }

    /// Whether a node's process exists.
    #[track_caller]
    pub fn is_running(&self, id: MachineId) -> bool {
        self.node(id).is_running()
    }

    /// Changes a setting of a node for its next start.
    #[track_caller]
    pub fn configure(&self, id: MachineId, key: &str, value: &str) {
        self.node(id).settings.insert(key.to_owned(), value.to_owned());
    }

    /// A node's disk, with its files under [`DATA_DIR`](crate::DATA_DIR). A power cut replaces the disk, and a start clears its faults.
    #[track_caller]
    pub fn disk(&self, id: MachineId) -> FaultyDisk {
        self.node(id).disk.clone()
    }

    /// What a node has logged at INFO or above, across all its starts.
    #[track_caller]
    pub fn log(&self, id: MachineId) -> String {
        trace::of_process(&self.node(id).process_name())
    }

    #[track_caller]
    pub(crate) fn node(&self, id: MachineId) -> RefMut<'_, Node> {
        assert!(
            self.nodes().contains(&id),
            "this cluster has the nodes {:?}, not {id}",
            self.nodes()
        );
        self.nodes[id - self.nodes().start()].borrow_mut()
    }

    /// A setting of the first node, unless it has the product's default.
    pub(crate) fn setting(&self, key: &str) -> Option<String> {
        self.nodes[0].borrow().settings.get(key).cloned()
    }

    pub(crate) fn is_tiered(&self) -> bool {
        self.store_prefix.is_some()
    }

    pub(crate) fn replication_factor(&self) -> usize {
        self.brokers().count().min(3)
    }
}
