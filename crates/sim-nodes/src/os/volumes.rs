//! The file systems of a machine: one for each log directory.

use std::path::Path;

use dohle_service::system::SimulatedVolume;
use dohle_storage::{Disk, FaultyDisk};

#[derive(Debug, Clone)]
pub(crate) struct Volume {
    pub(crate) root: String,
    /// Without a size it never fills, and reports nothing.
    pub(crate) total_bytes: Option<u64>,
    /// What other programs hold.
    pub(crate) occupied_bytes: u64,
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
