//! Closes the logs at a shutdown.

use std::sync::Arc;

use dohle_storage::LogPositions;

use super::{LogOnDisk, ReplicaTable, moves};

impl ReplicaTable {
    /// Whether a stray log has not been recovered since a crash. If it is ever opened, it needs recovery then.
    fn is_unchecked_stray(&self, positions: &LogPositions) -> bool {
        let strays = self.found.lock();
        let copies = self.copies.lock();
        let futures = self.moves.found.lock();
        let is_meant = |(found, _): &&LogOnDisk| found.identity.topic == positions.topic && found.identity.partition == positions.partition;
        let stray = strays.get(&(Arc::clone(&positions.topic), positions.partition));
        let mut all = stray.into_iter().chain(copies.iter().chain(futures.iter()).filter(is_meant));
        all.any(|(found, _)| !found.open_state.clean_shutdown)
    }

    /// Closes every log, and marks each directory as cleanly shut down. Blocks.
    pub fn close(&self, broker_epoch: i64) {
        self.end_moves();
        let topics = self.topics();
        for directory in &self.directories() {
            // Read the offsets to checkpoint before the replicas are closed, which discards their high watermarks.
            let futures = moves::futures_in(&topics, directory);
            let mut positions = self.positions_with(directory, &futures);
            // A log that was never opened is clean only if it was clean at startup.
            let unopened = self.unopened.lock();
            let mut unchecked = unopened.iter().filter(|(found, _)| !found.open_state.clean_shutdown);
            let mut is_clean = !directory.is_offline() && !unchecked.any(|(_, other)| Arc::ptr_eq(other, directory));
            drop(unopened);
            let replicas = topics
                .iter()
                .flat_map(|topic| topic.replicas())
                .filter(|replica| replica.is_in(directory));
            let replicas = replicas.map(|replica| replica.close());
            let futures = futures.iter().map(|future| future.close());
            for (closed, positions) in replicas.chain(futures).zip(&mut positions) {
                match closed {
                    Ok(end) => positions.recovery_point = end,
                    Err(error) => {
                        tracing::error!("{error}");
                        is_clean = false;
                    }
                }
            }
            if !directory.is_abandoned() {
                // A background sync that is still waiting would keep the directory locked. It has nothing to do for a closed log.
                directory.committer().drain();
            }
            if !is_clean {
                tracing::error!(dir = %directory.path().display(), "failed to close some logs; the next start runs log recovery");
                // Still flush the journal into the segments. If that fails, the error is logged and the journal stays for recovery.
                let _ = directory.files().journal().close();
                continue;
            }
            positions.retain(|positions| !self.is_unchecked_stray(positions));
            // Write the checkpoints last: their recovery points are the log end offsets, which are durable only now.
            let marked = directory
                .files()
                .mark_clean_shutdown(broker_epoch)
                .and_then(|()| directory.write_checkpoints(|| positions).map(drop));
            if let Err(error) = marked {
                tracing::error!(dir = %directory.path().display(), %error, "failed to record a clean shutdown of the log directory");
            }
        }
    }
}
