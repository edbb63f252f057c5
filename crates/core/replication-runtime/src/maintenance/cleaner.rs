//! Schedules the log cleaner: picks the next log to compact. The compaction itself is in `dohle_storage::cleaner`; the design is in
//! docs/internals/compaction.md.
//!
//! A log is checked only when it has rolled a segment or one of its deadlines is due. Otherwise nothing runs.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dohle_service::{clock, system};
use dohle_storage::disk::thread_read_bytes;
use dohle_storage::{CleanError, CleanerControl, CleanerLimits, Cleaning, Dirtiness, LogConfig, Pacer};
use parking_lot::Mutex;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::limits;
use crate::local_replica::LocalReplica;
use crate::replica_node::ReplicaNode;

pub async fn run(broker: Arc<ReplicaNode>, stop: CancellationToken) {
    if !broker.settings.load().cleaner.enabled {
        return;
    }
    let throttle = Arc::new(CleanerThrottle {
        broker: Arc::clone(&broker),
        stop,
        free_from: Mutex::new(Instant::now()),
    });
    let mut cleaner = Cleaner {
        broker,
        throttle,
        checks: HashMap::new(),
        rounds: JoinSet::new(),
    };
    for topic in cleaner.broker.replicas.topics() {
        let compacted = topic.replicas().filter(|replica| replica.log_config().compact);
        compacted.for_each(|replica| cleaner.schedule_check(Arc::downgrade(replica), Instant::now()));
    }
    cleaner.work().await;
}

/// Why a topic was not compacted on request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompactError {
    #[error("{0} must have cleanup.policy=compact, and no tiered storage")]
    NotCompactable(String),
    #[error("{0}-{1} was not compacted in time: an open transaction, min.compaction.lag.ms or missing replicas hold it back")]
    TimedOut(String, i32),
    #[error("{0}")]
    Failed(String),
}

/// Rolls the local replicas of a topic, and cleans them to their ends whatever their dirty ratio. For test clusters.
pub async fn compact_now(broker: &Arc<ReplicaNode>, topic: &str, timeout: Duration) -> Result<(), CompactError> {
    let deadline = Instant::now() + timeout;
    let Some(replicas) = broker.replicas.topic(topic) else {
        return Ok(());
    };
    let replicas: Vec<Arc<LocalReplica>> = replicas.replicas().cloned().collect();
    for replica in replicas {
        if !replica.log_config().compact || replica.is_tiered() {
            return Err(CompactError::NotCompactable(topic.to_owned()));
        }
        let (active, end) = replica
            .inspect(|log| (log.active_base_offset(), log.log_end_offset()))
            .map_err(|hung| CompactError::Failed(hung.to_string()))?;
        let is_clean = || replica.inspect(|log| log.log_start_offset() >= end || log.cleaned_to() >= Some(end));
        while is_clean() != Ok(true) {
            if Instant::now() >= deadline {
                return Err(CompactError::TimedOut(topic.to_owned(), replica.partition.0));
            }
            let throttle = CleanerThrottle {
                broker: Arc::clone(broker),
                stop: CancellationToken::new(),
                free_from: Mutex::new(Instant::now()),
            };
            let replica = Arc::clone(&replica);
            let round = system::spawn_blocking(move || {
                replica
                    .roll_segment(active)
                    .map(|()| drop(clean(&throttle.broker, &throttle, replica)))
            });
            let rolled = round.await.map_err(|error| CompactError::Failed(error.to_string()))?;
            rolled.map_err(|error| CompactError::Failed(error.to_string()))?;
            tokio::time::sleep(limits::COMPACT_NOW_RETRY_INTERVAL).await;
        }
    }
    Ok(())
}

struct Cleaner {
    broker: Arc<ReplicaNode>,
    throttle: Arc<CleanerThrottle>,
    /// The logs to check, and when. Keyed by address, the only identity that a replica keeps for its whole life.
    checks: HashMap<usize, (Weak<LocalReplica>, Instant)>,
    rounds: JoinSet<(Arc<LocalReplica>, Next)>,
}

/// The next action for a log after a check or a cleaning round.
enum Next {
    Clean(Urgency),
    Recheck(Duration),
    /// Do nothing until the log rolls a segment.
    Idle,
}

/// The cleaning priority of a log: overdue logs come first, then those with a higher dirty ratio.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
struct Urgency {
    is_overdue: bool,
    ratio: f64,
}

impl Cleaner {
    async fn work(mut self) {
        loop {
            let settings = self.broker.settings.load().cleaner;
            for replica in self.broker.services.cleaner.take() {
                self.schedule_check(replica, Instant::now() + settings.backoff);
            }
            let is_free = self.rounds.len() < settings.threads;
            if is_free {
                self.begin_rounds(settings.threads - self.rounds.len()).await;
            }
            let next_check = self
                .checks
                .values()
                .map(|(_, at)| *at)
                .min()
                .filter(|_| self.rounds.len() < settings.threads);
            let stop = self.throttle.stop.clone();
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.broker.services.cleaner.added() => {}
                Some(ended) = self.rounds.join_next() => self.on_ended(ended),
                () = tokio::time::sleep_until(next_check.unwrap_or_else(Instant::now)), if next_check.is_some() => {}
            }
        }
        // Each round watches `stop` too, so this wait is short.
        while self.rounds.join_next().await.is_some() {}
    }

    fn schedule_check(&mut self, replica: Weak<LocalReplica>, at: Instant) {
        let known = self.checks.entry(replica.as_ptr().addr()).or_insert((replica, at));
        known.1 = known.1.min(at);
    }

    /// Checks the logs that are due, and starts with the dirtiest.
    async fn begin_rounds(&mut self, rounds_max: usize) {
        let now = Instant::now();
        let due: Vec<Weak<LocalReplica>> = self
            .checks
            .extract_if(|_, (_, at)| *at <= now)
            .map(|(_, (replica, _))| replica)
            .collect();
        let mut replicas: Vec<Arc<LocalReplica>> = due.iter().filter_map(Weak::upgrade).collect();
        // Sort by name: memory addresses must not decide between equally dirty logs, or a simulation would not replay.
        replicas.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        if replicas.is_empty() {
            return;
        }
        let backoff = self.broker.settings.load().cleaner.backoff;
        let checked = system::spawn_blocking(move || {
            let now_ms = clock::now_ms();
            let check = |replica: Arc<LocalReplica>| {
                let next = check(&replica, now_ms, backoff);
                (replica, next)
            };
            replicas.into_iter().map(check).collect::<Vec<_>>()
        });
        let checked = match checked.await {
            Ok(checked) => checked,
            Err(error) => {
                tracing::error!(%error, "log cleaner: scan for dirty logs failed");
                due.into_iter().for_each(|replica| self.schedule_check(replica, now + backoff));
                return;
            }
        };
        let mut due = Vec::new();
        for (replica, next) in checked {
            match next {
                Next::Clean(urgency) => due.push((urgency, replica)),
                Next::Recheck(after) => self.schedule_check(Arc::downgrade(&replica), now + after),
                Next::Idle => {}
            }
        }
        due.sort_by(|(one, _), (other, _)| other.partial_cmp(one).expect("a ratio is a number"));
        for (at, (_, replica)) in due.into_iter().enumerate() {
            if at < rounds_max {
                let (broker, throttle) = (Arc::clone(&self.broker), Arc::clone(&self.throttle));
                system::spawn_blocking_in(&mut self.rounds, move || clean(&broker, &throttle, replica));
            } else {
                self.schedule_check(Arc::downgrade(&replica), now);
            }
        }
    }

    fn on_ended(&mut self, ended: Result<(Arc<LocalReplica>, Next), JoinError>) {
        match ended {
            Ok((replica, Next::Recheck(after))) => self.schedule_check(Arc::downgrade(&replica), Instant::now() + after),
            Ok(_) => {}
            Err(error) => tracing::error!(%error, "log cleaner: cleaning round failed"),
        }
    }
}

fn check(replica: &Arc<LocalReplica>, now_ms: i64, backoff: Duration) -> Next {
    match replica.dirtiness(now_ms) {
        Some((dirtiness, config)) => next_for(&dirtiness, &config, replica.roll_if_overdue(now_ms, backoff), backoff),
        // Not every obstacle ends with a notice, and a deadline must not be forgotten.
        None if replica.has_compaction_deadline() => Next::Recheck(backoff.max(limits::CLEANER_OBSTACLE_RECHECK)),
        None => Next::Idle,
    }
}

fn next_for(dirtiness: &Dirtiness, config: &LogConfig, roll_check: Option<Duration>, backoff: Duration) -> Next {
    let urgency = Urgency {
        is_overdue: dirtiness.is_overdue(),
        ratio: dirtiness.ratio(),
    };
    if urgency.is_overdue || urgency.ratio > config.min_cleanable_dirty_ratio {
        return Next::Clean(urgency);
    }
    let in_ms = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let is_limited = config.max_compaction_lag_ms < i64::MAX && dirtiness.dirty_bytes > 0;
    let checks = [
        dirtiness.cleanable_in_ms.map(in_ms),
        dirtiness.overdue_ms.filter(|_| is_limited).map(|overdue_ms| in_ms(1 - overdue_ms)),
        dirtiness.is_blocked.then_some(backoff),
        roll_check,
    ];
    match checks.into_iter().flatten().min() {
        // Cap the delay, because the wall clock can be changed.
        Some(after) => Next::Recheck(after.min(limits::CLEANER_RECHECK_MAX)),
        None => Next::Idle,
    }
}

fn clean(broker: &ReplicaNode, throttle: &CleanerThrottle, replica: Arc<LocalReplica>) -> (Arc<LocalReplica>, Next) {
    let guard = PanicGuard(&replica);
    let settings = broker.settings.load().cleaner;
    let next = match replica.begin_cleaning(clock::now_ms()) {
        Some(cleaning) => clean_with(broker, throttle, &replica, cleaning),
        None => Next::Recheck(settings.backoff),
    };
    drop(guard);
    (replica, next)
}

/// Marks the log uncleanable if a round panics: it would panic again, and the metrics must show it.
struct PanicGuard<'a>(&'a LocalReplica);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.mark_uncleanable();
        }
    }
}

fn clean_with(broker: &ReplicaNode, throttle: &CleanerThrottle, replica: &LocalReplica, cleaning: Cleaning) -> Next {
    let settings = broker.settings.load().cleaner;
    let limits = CleanerLimits {
        key_bytes_max: settings.key_bytes_max / settings.threads,
        load_factor: settings.load_factor,
    };
    let began = Instant::now();
    let (topic, partition) = (&replica.topic, replica.partition.0);
    let control = RoundControl {
        throttle,
        replica,
        disk_read_bytes: Cell::new(thread_read_bytes()),
    };
    match cleaning.run(replica, limits, &control) {
        Ok(stats) => {
            let elapsed = began.elapsed();
            broker.services.metrics.cleaner.cleaned(&stats, elapsed);
            tracing::info!(%topic, partition, ?stats, ?elapsed, "log cleaner: cleaned a log");
            replica.on_cleaned(&stats);
            // A failure is already logged, and has taken the directory offline.
            let _ = broker.replicas.write_checkpoints(&replica.directory());
            // Check again at once: the log may have had too many keys for one round.
            Next::Recheck(Duration::ZERO)
        }
        // The disk has hung. The log is checked again once its directory has been reopened.
        Err(_) if replica.directory().is_abandoned() => Next::Idle,
        Err(CleanError::Stopped) => Next::Recheck(settings.backoff),
        Err(error) if error.is_permanent() => {
            tracing::error!(%topic, partition, "log cleaner: the partition is uncleanable until it is repaired or the broker restarts: {error}");
            replica.on_uncleanable(&error);
            Next::Idle
        }
        Err(error) => {
            tracing::warn!(%topic, partition, "log cleaner: cleaning failed, will retry: {error}");
            Next::Recheck(settings.backoff)
        }
    }
}

/// Keeps all rounds together below `log.cleaner.io.max.bytes.per.second`.
struct CleanerThrottle {
    broker: Arc<ReplicaNode>,
    stop: CancellationToken,
    /// The time from which the cleaner's I/O so far no longer exceeds the rate.
    free_from: Mutex<Instant>,
}

/// Keeps one round within the cleaner's throttle and its directory's I/O budget.
struct RoundControl<'a> {
    throttle: &'a CleanerThrottle,
    replica: &'a LocalReplica,
    /// The bytes that this thread had read from disk at the last charge.
    disk_read_bytes: Cell<u64>,
}

impl CleanerControl for RoundControl<'_> {
    fn spent(&self, read: u64, written: u64) -> bool {
        let pacer = Pacer::default();
        let counter = thread_read_bytes();
        let from_disk = counter.saturating_sub(self.disk_read_bytes.replace(counter));
        pacer.charge(&self.replica.io_budget(), from_disk + written);
        self.throttle.wait(read + written, self.replica.take_delay(&pacer))
    }
}

impl CleanerThrottle {
    /// Waits until `bytes` are within the rate, and at least for `delay`. Returns false at shutdown.
    #[expect(
        clippy::disallowed_methods,
        reason = "on a thread for blocking work; the throttle waits for the clock and for nothing else"
    )]
    fn wait(&self, bytes: u64, delay: Duration) -> bool {
        let bytes_per_second = self.broker.settings.load().cleaner.bytes_per_second_max;
        let free_from = {
            let mut free_from = self.free_from.lock();
            *free_from = (*free_from).max(Instant::now()) + Duration::from_secs_f64(bytes as f64 / bytes_per_second);
            (*free_from).max(Instant::now() + delay)
        };
        loop {
            let wait = free_from.saturating_duration_since(Instant::now());
            if wait.is_zero() || self.stop.is_cancelled() {
                return !self.stop.is_cancelled();
            }
            std::thread::sleep(wait.min(limits::CLEANER_SLEEP_MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_protocol::id::Offset;

    fn dirtiness(dirty_bytes: u64) -> Dirtiness {
        Dirtiness {
            first_dirty: Offset(0),
            end: Offset(10),
            clean_bytes: 100,
            dirty_bytes,
            overdue_ms: None,
            cleanable_in_ms: None,
            is_blocked: false,
        }
    }

    fn next(dirtiness: Dirtiness) -> String {
        let config = LogConfig {
            max_compaction_lag_ms: 1000,
            ..LogConfig::default()
        };
        match next_for(&dirtiness, &config, None, Duration::from_secs(15)) {
            Next::Clean(Urgency { is_overdue, ratio }) => format!("clean {is_overdue} {ratio}"),
            Next::Recheck(after) => format!("look after {} ms", after.as_millis()),
            Next::Idle => "rest".to_string(),
        }
    }

    #[test]
    fn a_log_is_cleaned_if_dirty_or_overdue_and_otherwise_rechecked() {
        assert_eq!(next(dirtiness(0)), "rest");
        assert_eq!(next(dirtiness(100)), "rest", "not more than the ratio");
        assert_eq!(next(dirtiness(300)), "clean false 0.75");
        let with = |change: fn(&mut Dirtiness)| {
            let mut dirtiness = dirtiness(50);
            change(&mut dirtiness);
            next(dirtiness)
        };
        assert_eq!(with(|dirtiness| dirtiness.overdue_ms = Some(1)), "clean true 0.3333333333333333");
        assert_eq!(with(|dirtiness| dirtiness.overdue_ms = Some(-5)), "look after 6 ms");
        assert_eq!(with(|dirtiness| dirtiness.cleanable_in_ms = Some(7)), "look after 7 ms");
        assert_eq!(with(|dirtiness| dirtiness.is_blocked = true), "look after 15000 ms");
        let unlimited = LogConfig::default();
        let overdue_never = Dirtiness {
            overdue_ms: Some(i64::MIN),
            ..dirtiness(50)
        };
        assert!(matches!(next_for(&overdue_never, &unlimited, None, Duration::ZERO), Next::Idle));
    }

    #[test]
    fn overdue_logs_come_before_dirtier_ones() {
        let urgency = |is_overdue, ratio| Urgency { is_overdue, ratio };
        assert!(urgency(true, 0.1) > urgency(false, 0.9));
        assert!(urgency(false, 0.9) > urgency(false, 0.6));
    }
}
