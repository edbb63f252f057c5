//! The sink interface.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::batching::Batching;
use crate::counters::SinkCounters;
use crate::event::Taken;
use crate::failure::Failure;
use crate::limits;
use crate::settings::Settings;

/// Delivers events: one file each in `sinks/`.
///
/// The runner takes a batch from the channel, hands it over, and commits it when it is delivered. After a failure the same batch comes again, for ever,
/// with a growing pause: a destination that is away, or has forgotten who we are, is an outage, and no reason to drop anything.
/// If an event may be the cause, the sink says so with [`Failure::suspecting`]. With `deferEvents=true` the runner then finds out.
/// If the destination says that the events are the cause, but not which, the sink returns [`Failure::rejecting`] and the runner always does.
pub(crate) trait Sink: Send {
    /// Returns when the destination has all events of the batch but those that it refuses. May be cancelled.
    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>>;

    /// Tries the address, authentication and permissions without writing an event. Returns what that has shown, and what it has not.
    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(async { Ok("has nothing to connect to".to_owned()) })
    }

    /// How many events to hand over at once, at most.
    fn batch_size(&self) -> usize {
        limits::BATCH_EVENTS
    }

    /// How to wait for more events than that, if small batches are dear.
    fn batching(&self) -> Option<Batching> {
        None
    }

    /// The header whose time the sink puts into names or records. It uses the time of delivery for an event without one, which the
    /// runner marks and counts.
    fn time_header(&self) -> Option<&str> {
        None
    }

    /// Whether the destination ends up the same in whatever order the events arrive.
    fn ignores_order(&self) -> bool {
        false
    }

    /// Tells the sink that its postponed events will be deferred, and so block nothing.
    fn expect_deferral(&mut self) {}

    /// For what only the sink can count.
    fn count_in(&mut self, _counters: Arc<SinkCounters>) {}

    /// Called before the first batch, but not for a probe. `state` is the agent's folder, `~/.flume`.
    fn start(&mut self, _state: &Path) {}

    /// No batch comes any more.
    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// A name for a probe's file or row that nothing else has. Hadoop's readers skip files that begin with a dot.
pub(crate) fn probe_name() -> String {
    format!(".dohle-check-{}", uuid::Uuid::new_v4().simple())
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Delivered {
    /// What the destination will never take: places in the batch, each with the reason. They go to the dead letters.
    pub(crate) refused: Vec<(usize, String)>,
    /// What it rejects for now, although it may accept other events. They are retried before the next batch, unless the sink defers them.
    pub(crate) postponed: Vec<(usize, String)>,
}

impl Delivered {
    pub(crate) fn all() -> Delivered {
        Delivered::default()
    }

    /// Everything has arrived but what the destination will never take.
    pub(crate) fn except(refused: Vec<(usize, String)>) -> Delivered {
        Delivered {
            refused,
            postponed: Vec::new(),
        }
    }

    /// The indexes of the events that the destination does not have.
    pub(crate) fn undelivered(&self) -> impl Iterator<Item = usize> {
        self.refused.iter().chain(&self.postponed).map(|(index, _)| *index)
    }

    /// Adds the result for a part of the batch. `in_batch` translates its indexes.
    pub(crate) fn merge(&mut self, part: Delivered, in_batch: impl Fn(usize) -> usize) {
        self.refused
            .extend(part.refused.into_iter().map(|(index, reason)| (in_batch(index), reason)));
        self.postponed
            .extend(part.postponed.into_iter().map(|(index, reason)| (in_batch(index), reason)));
    }

    /// Adds the events whose topic or directory is forbidden or missing. They are postponed if headers have selected it, or if
    /// another of the batch's `events` was delivered. Otherwise this may be an outage.
    pub(crate) fn with_denied(mut self, denied: Vec<(usize, String)>, events: usize, is_routed: bool) -> Result<Delivered, Failure> {
        match denied.first() {
            Some((_, reason)) if !is_routed && self.undelivered().count() + denied.len() == events => {
                Err(Failure::new(reason).suspecting(0..events))
            }
            _ => {
                self.postponed.extend(denied);
                Ok(self)
            }
        }
    }
}

/// Reads the settings of a sink; `None` if it cannot be had with them. Opens nothing: that is for [`Sink::deliver`].
pub(crate) type MakeSink = fn(&mut Settings) -> Option<Box<dyn Sink>>;
