//! Notices a hang that the page cache hides. Without syncs, no call may wait for the device until the next write-back.
//!
//! The check reads a small file past the page cache. Unlike a probe, that forces no commit of the file system's journal, so it can run
//! all the time. Its result is only reported: nothing is abandoned while no call waits.

use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use crate::disk::Disk;
use crate::limits::READ_CHECK_TICKS;
use crate::meta_properties::MetaProperties;

#[derive(Default)]
pub(super) struct ReadCheck {
    reading: Option<JoinHandle<()>>,
    /// The ticks since the last read began.
    ticks: u64,
}

impl ReadCheck {
    /// Begins a read if one is due. Returns for how many ticks the last one has been waiting.
    pub(super) fn tick(&mut self, disk: &Arc<dyn Disk>, dir: &Path) -> u64 {
        self.ticks += 1;
        self.reading.take_if(|reading| reading.is_finished());
        if self.reading.is_some() {
            return self.ticks;
        }
        if self.ticks >= READ_CHECK_TICKS {
            let (disk, path) = (Arc::clone(disk), dir.join(MetaProperties::FILE_NAME));
            // An error is a response too.
            let read = move || drop(disk.file(path).read_uncached(0, 1));
            self.reading = thread::Builder::new().name("disk-probe".into()).spawn(read).ok();
            self.ticks = 0;
        }
        0
    }

    pub(super) fn is_running(&self) -> bool {
        self.reading.is_some()
    }
}
