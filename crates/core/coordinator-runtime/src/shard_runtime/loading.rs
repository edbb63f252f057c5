//! Loads a shard when this broker becomes its leader, and reloads it after a failure.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use dohle_coordinator::{Machine, MetadataChange};
use dohle_protocol::id::Offset;
use dohle_service::system;

use super::{Active, PanicGuard, Shard, State};
use crate::limits;
use crate::loader::{LoadError, Loader};
use crate::shard_services::{ClientBytes, ShardId};

impl<M: Machine> Shard<M> {
    /// Reloads once the log is writable, which may take until disk space is freed.
    pub(super) fn schedule_reload(self: &Arc<Shard<M>>) {
        let shard = Arc::clone(self);
        self.services.tasks.spawn(async move {
            loop {
                let backoff = tokio::time::sleep(limits::SHARD_RELOAD_BACKOFF);
                let is_stopping = shard.services.stop.run_until_cancelled(backoff).await.is_none();
                if is_stopping || shard.replica.leading_epoch() != Ok(shard.leader_epoch) {
                    return;
                }
                if shard.replica.writable_epoch().is_ok() {
                    break;
                }
            }
            {
                let mut state = shard.state.lock();
                if !matches!(*state, State::Ended) {
                    return;
                }
                *state = State::Loading {
                    change: MetadataChange::default(),
                };
            }
            shard.begin_loading();
        });
    }

    /// The state must be `Loading`, with no other load running.
    pub(super) fn begin_loading(self: &Arc<Shard<M>>) {
        let is_empty = self
            .replica
            .view(self.leader_epoch)
            .is_ok_and(|view| view.log_start_offset >= view.log_end_offset);
        if is_empty {
            return self.finish_loading(self.load());
        }
        let shard = Arc::clone(self);
        self.services.tasks.spawn(async move {
            let Ok(_permit) = shard.services.loads.acquire().await else {
                return;
            };
            let loading = Arc::clone(&shard);
            let loaded = system::spawn_blocking(move || {
                let begun = Instant::now();
                let loaded = loading.load();
                loading.services.environment.loaded(begun.elapsed());
                loading.finish_loading(loaded);
            });
            if let Err(error) = loaded.await {
                let (topic, partition) = (&shard.replica.topic, shard.replica.partition.0);
                tracing::error!(topic = %topic, shard = partition, %error, "coordinator load task failed");
                *shard.state.lock() = State::Ended;
                shard.schedule_reload();
            }
        });
    }

    fn batch_bytes_max(&self) -> usize {
        let config = self.replica.log_config();
        config.max_message_bytes.min(config.segment_bytes) as usize
    }

    /// Applies the topic's present `max.message.bytes`. A shard that is loading does so when it has finished.
    pub(crate) fn update_size_limit(&self) {
        if let State::Active(active) = &mut *self.lock() {
            self.apply_size_limit(active);
        }
    }

    fn apply_size_limit(&self, active: &mut Active<M>) {
        active.batch_bytes_max = self.batch_bytes_max();
        let record_bytes_max = active.batch_bytes_max.saturating_sub(limits::SHARD_BATCH_OVERHEAD_BYTES);
        active.machine.set_record_bytes_max(record_bytes_max);
    }

    fn load(&self) -> Result<(M, Offset), LoadError> {
        let loader = Loader {
            replica: &self.replica,
            leader_epoch: self.leader_epoch,
            chunk_bytes: self.services.environment.load_chunk_bytes(),
            environment: &*self.services.environment,
            stop: &self.services.stop,
            machine: M::for_log(
                self.services.environment.config(&self.replica),
                self.batch_bytes_max().saturating_sub(limits::SHARD_BATCH_OVERHEAD_BYTES),
            ),
        };
        loader.load()
    }

    fn finish_loading(self: &Arc<Shard<M>>, loaded: Result<(M, Offset), LoadError>) {
        let _guard = PanicGuard(self);
        let mut state = self.state.lock();
        // The shard may have been unloaded meanwhile.
        let State::Loading { change } = &mut *state else { return };
        let change = std::mem::take(change);
        let (machine, appended) = match loaded {
            Ok(loaded) => loaded,
            Err(error) => {
                *state = State::Ended;
                let (topic, partition) = (&self.replica.topic, self.replica.partition.0);
                tracing::error!(topic = %topic, shard = partition, "failed to load the coordinator: {error}");
                return self.schedule_reload();
            }
        };
        let mut active = Box::new(Active {
            machine,
            waiting: HashMap::new(),
            appended,
            wall_ms: 0,
            timer_due_ms: None,
            batch_bytes_max: 0,
            client_bytes: ClientBytes::none(&self.services),
            id: ShardId {
                partition: self.replica.partition.0,
                leader_epoch: self.leader_epoch,
                load: self.services.next_load.fetch_add(1, Ordering::Relaxed),
            },
        });
        self.apply_size_limit(&mut active);
        let now_ms = active.read_clocks();
        *state = State::Active(active);
        self.step(&mut state, |machine| machine.on_loaded(now_ms));
        if !change.is_empty() {
            self.step(&mut state, |machine| machine.on_metadata(now_ms, &change));
        }
        if let State::Active(active) = &mut *state {
            self.arm(active);
        }
    }
}
