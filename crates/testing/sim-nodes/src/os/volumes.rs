//! The file systems of a machine: one for each log directory.

use std::path::{Path, PathBuf};

use dohle_client::TopicPartition;
use dohle_service::system::SimulatedVolume;
use dohle_storage::{Disk, FaultyDisk};

#[derive(Debug, Clone)]
pub(crate) struct Volume {
    pub(crate) root: String,
    /// Without a size it never fills, and reports nothing.
    pub(crate) total_bytes: Option<u64>,
    /// What other programs hold.
    pub(crate) occupied_bytes: u64,
    pub(crate) is_mounted: bool,
    /// The files that the node cannot see: those of the mount point while the volume is mounted, and otherwise the volume's.
    pub(crate) hidden: FaultyDisk,
}

impl Volume {
    pub(crate) fn new(root: String, total_bytes: Option<u64>) -> Volume {
        Volume {
            root,
            total_bytes,
            occupied_bytes: 0,
            is_mounted: true,
            hidden: FaultyDisk::new(),
        }
    }

    /// The partition's folder among the hidden files, if it has one.
    pub(crate) fn hidden_folder(&self, partition: &TopicPartition) -> Option<PathBuf> {
        let folder = Path::new(&self.root).join(partition.to_string());
        self.hidden.list(&folder).is_ok().then_some(folder)
    }

    /// A new disk is mounted, and hides nothing. Returns the files that were hidden.
    pub(crate) fn replace(&mut self) -> FaultyDisk {
        self.is_mounted = true;
        std::mem::replace(&mut self.hidden, FaultyDisk::new())
    }
}

#[derive(Default)]
pub(crate) struct Mounts {
    disk: FaultyDisk,
    volumes: Vec<Volume>,
}

impl Mounts {
    pub(crate) fn new(disk: &FaultyDisk, volumes: &[Volume]) -> Mounts {
        for volume in volumes {
            let capacity = volume.total_bytes.map(|total| total.saturating_sub(volume.occupied_bytes));
            disk.mount(Path::new(&volume.root), capacity);
        }
        Mounts {
            disk: disk.clone(),
            volumes: volumes.to_vec(),
        }
    }

    pub(super) fn size_at(&self, path: &Path) -> Option<SimulatedVolume> {
        Some(SimulatedVolume {
            total_bytes: self.volumes.iter().find(|volume| path.starts_with(&volume.root))?.total_bytes?,
            free_bytes: self.disk.free_bytes(path).ok()?,
        })
    }
}
