//! Asks the disks for their room. One that does not answer holds one thread, however many ask, and costs a scrape only its own gauges.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;

use crate::limits;
use crate::metrics::node::Room;
use crate::replica::log_directory::LogDirectory;

/// For each directory, the turn to ask its disk.
#[derive(Default)]
pub(super) struct Rooms(Mutex<HashMap<PathBuf, Arc<tokio::sync::Mutex<()>>>>);

impl Rooms {
    /// Of those that are online and answer in time.
    pub(super) async fn of(&self, directories: &[Arc<LogDirectory>]) -> Vec<Room> {
        let online = directories.iter().filter(|directory| !directory.is_offline());
        let asked = online.map(|directory| {
            let own = Arc::clone(directory);
            self.ask(directory.path(), limits::ROOM_WAIT_MAX, move || room(&own))
        });
        join_all(asked.collect::<Vec<_>>()).await.into_iter().flatten().collect()
    }

    async fn ask<T: Send + 'static>(&self, path: &Path, wait: Duration, read: impl FnOnce() -> Option<T> + Send + 'static) -> Option<T> {
        let turn = Arc::clone(self.0.lock().entry(path.to_owned()).or_default());
        let asked = async {
            let turn = turn.lock_owned().await;
            let reading = tokio::task::spawn_blocking(move || {
                let _turn = turn;
                read()
            });
            reading.await.ok()?
        };
        tokio::time::timeout(wait, asked).await.ok()?
    }
}

fn room(directory: &LogDirectory) -> Option<Room> {
    let volume = directory.volume()?;
    Some(Room {
        path: std::path::absolute(directory.path()).ok()?.display().to_string(),
        free_bytes: volume.usable_bytes,
        total_bytes: volume.total_bytes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_disk_that_hangs_is_left_out_and_not_asked_again_until_it_answers() {
        let (rooms, hung, well) = (Rooms::default(), Path::new("hung"), Path::new("well"));
        let (short, long) = (Duration::from_millis(10), Duration::from_secs(600));
        let (release, released) = std::sync::mpsc::channel();
        assert_eq!(rooms.ask(hung, short, move || released.recv().ok()).await, None);
        assert_eq!(rooms.ask(hung, short, || Some(2)).await, None);
        assert_eq!(rooms.ask(well, long, || Some(3)).await, Some(3));
        release.send(1).unwrap();
        assert_eq!(rooms.ask(hung, long, || Some(4)).await, Some(4));
    }
}
