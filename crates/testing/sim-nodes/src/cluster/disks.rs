//! The log directories of a cluster's nodes. `dir` is an index into [`Cluster::log_dirs`].

use std::path::Path;

use dohle_storage::Disk;

use super::Cluster;
use crate::os::{NEVER, now};
use crate::{MachineId, trace};

impl Cluster {
    /// The paths of a node's log directories. The first is [`DATA_DIR`](crate::DATA_DIR), which also holds the metadata log.
    #[track_caller]
    pub fn log_dirs(&self, id: MachineId) -> Vec<String> {
        self.node(id).log_dirs()
    }

    /// Unmounts a log directory's volume while the node is down. That leaves the mount point, which is empty the first time.
    #[track_caller]
    pub fn unmount(&self, id: MachineId, dir: usize) {
        self.node(id).set_mounted(dir, false);
    }

    /// Mounts a volume again while the node is down. That hides what the node has written to the mount point.
    #[track_caller]
    pub fn mount(&self, id: MachineId, dir: usize) {
        self.node(id).set_mounted(dir, true);
    }

    /// Sets `log.dirs` for the node's next start, such as `&[1, 0]`. It may leave directories out. Their indexes stay the same.
    #[track_caller]
    pub fn reorder_log_dirs(&self, id: MachineId, order: &[usize]) {
        self.node(id).order_log_dirs(order);
    }

    /// Sets the size of a log directory's file system.
    #[track_caller]
    pub fn resize_disk(&self, id: MachineId, dir: usize, bytes: u64) {
        trace::line(format_args!("resizes disk {dir} of node {id} to {bytes} bytes"));
        let mut node = self.node(id);
        node.volumes[dir].total_bytes = Some(bytes);
        node.update_mounts();
    }

    /// Sets how much other programs hold of a log directory's file system.
    #[track_caller]
    pub fn occupy_disk(&self, id: MachineId, dir: usize, bytes: u64) {
        trace::line(format_args!("occupies {bytes} bytes on disk {dir} of node {id}"));
        let mut node = self.node(id);
        assert!(
            node.volumes[dir].total_bytes.is_some(),
            "the disk has no size: use ClusterBuilder::disk_bytes"
        );
        node.volumes[dir].occupied_bytes = bytes;
        node.update_mounts();
    }

    /// The free space on a log directory's file system.
    #[track_caller]
    pub fn free_bytes(&self, id: MachineId, dir: usize) -> u64 {
        let free = self.disk(id).free_bytes(Path::new(&self.log_dirs(id)[dir]));
        free.expect("a simulated disk knows its free space")
    }

    /// Lets a log directory hang after `after` more calls, until [`Cluster::thaw_log_dir`] or the node's next start. The call that hangs takes
    /// effect, and times out at once. The first directory hangs only for a fixed time, with [`Cluster::inject`].
    #[track_caller]
    pub fn hang_log_dir(&self, id: MachineId, dir: usize, after: u32) {
        assert!(dir > 0, "use NodeFault::HangLogDir for the first log directory");
        trace::line(format_args!("hangs disk {dir} of node {id} after {after} calls"));
        let node = self.node(id);
        node.disk_steps.hang(&node.volumes[dir].root, after, NEVER);
    }

    /// Lets a log directory that hangs respond again.
    #[track_caller]
    pub fn thaw_log_dir(&self, id: MachineId, dir: usize) {
        trace::line(format_args!("thaws disk {dir} of node {id}"));
        let node = self.node(id);
        node.disk_steps.hang(&node.volumes[dir].root, 0, now());
    }

    /// Fails all reads and writes in a log directory, until the node's next start.
    #[track_caller]
    pub fn fail_log_dir(&self, id: MachineId, dir: usize) {
        trace::line(format_args!("fails disk {dir} of node {id}"));
        self.node(id).fail_log_dir(dir);
    }
}
