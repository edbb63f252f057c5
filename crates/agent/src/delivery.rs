//! Brings events from a channel to a sink, or to one of a group, until the destination has them.

use std::any::Any;
use std::borrow::Cow;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Instant;

use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use crate::channel::Taker;
use crate::counters::{ChannelCounters, SinkCounters};
use crate::dead_letters::{DeadLetters, Letter};
use crate::event::Taken;
use crate::failure::Failure;
use crate::limits;
use crate::order::Order;
use crate::outage::Outage;
use crate::pause::Pause;
use crate::positions::Place;
use crate::room::Room;
use crate::sink::{Delivered, Sink};

pub(crate) struct Delivery {
    pub(crate) taker: Box<dyn Taker>,
    pub(crate) room: Arc<Room>,
    pub(crate) channel: Arc<ChannelCounters>,
    pub(crate) sinks: Vec<CountedSink>,
    pub(crate) order: Order,
}

pub(crate) struct CountedSink {
    pub(crate) name: String,
    pub(crate) sink: Box<dyn Sink>,
    pub(crate) counters: Arc<SinkCounters>,
    pub(crate) outage: Outage,
    pub(crate) dead_letters: DeadLetters,
}

impl Delivery {
    /// Delivers one batch after the other until `stop`. One that is not delivered then is given back.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let batch_size = self.sinks.iter().map(|sink| sink.sink.batch_size()).min().unwrap_or(1).max(1);
        let mut pause = Pause::new();
        loop {
            let taken = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                taken = self.taker.take(batch_size) => taken,
            };
            let mut batch = match taken {
                Ok(batch) => batch,
                Err(failure) => {
                    tracing::warn!("a channel gives no events, and will be asked again: {failure}");
                    pause.wait(&stop).await;
                    continue;
                }
            };
            pause.reset();
            if let Some(gathering) = self
                .order
                .candidates(Instant::now())
                .into_iter()
                .find_map(|place| self.sinks[place].sink.gathering())
            {
                gathering
                    .fill(&mut batch, &mut *self.taker, stop.run_until_cancelled(self.room.wanted()))
                    .await;
            }
            self.channel.take_attempts.add(batch.len());
            if !self.deliver(&batch, batch_size, &stop).await {
                self.taker.give_back(batch);
                break;
            }
            self.channel.take_successes.add(batch.len());
            if let Err(failure) = self.taker.commit(&batch).await {
                tracing::warn!("events that are delivered may be delivered again: {failure}");
            }
        }
        self.taker.close().await;
        for sink in &mut self.sinks {
            sink.counters.failing.set(0);
            sink.counters.channel.lock().take();
            sink.sink.close().await;
        }
    }

    /// Tries until the destination, or the dead letters, have the batch. False if `stop` came first.
    async fn deliver(&mut self, batch: &[Taken], batch_size: usize, stop: &CancellationToken) -> bool {
        let mut pause = Pause::new();
        // What is left of the batch when the destination has refused a part of it, which nobody else takes.
        let mut left: Cow<'_, [Taken]> = Cow::Borrowed(batch);
        while !left.is_empty() {
            let attempted = tokio::select! {
                attempted = self.attempt(&left, batch_size) => attempted,
                () = stopped_for_long(stop) => return false,
            };
            match attempted {
                Some(refused) if refused.is_empty() => return true,
                Some(refused) => left = Cow::Owned(refused),
                None => {}
            }
            if stop.is_cancelled() {
                return false;
            }
            pause.wait(stop).await;
        }
        true
    }

    /// Asks the sinks one after the other until one delivers. Returns what has to be tried again though that one works; `None` if none does.
    async fn attempt(&mut self, batch: &[Taken], batch_size: usize) -> Option<Vec<Taken>> {
        for place in self.order.next(Instant::now()) {
            let sink = &mut self.sinks[place];
            sink.counters.attempts.add(batch.len());
            match sink.deliver(batch).await {
                Ok(delivered) => {
                    sink.count(batch.len(), batch_size, &delivered);
                    let refused = sink.lay_aside(batch, delivered).await;
                    sink.counters.failing.set(u64::from(!refused.is_empty()));
                    if refused.is_empty() {
                        sink.advance(batch);
                        sink.outage.ends();
                    }
                    self.order.succeeded(place);
                    return Some(refused);
                }
                Err(failure) => {
                    sink.counters.failures.add(1);
                    sink.counters.failing.set(1);
                    sink.outage.goes_on(&failure);
                    self.order.failed(place, Instant::now());
                }
            }
        }
        None
    }
}

impl CountedSink {
    /// A panic is a failure like any other: the events are still there.
    async fn deliver(&mut self, batch: &[Taken]) -> Result<Delivered, Failure> {
        // The batch may have been gathered for another sink of the group.
        let size = self.sink.gathering().map_or(self.sink.batch_size(), |_| batch.len()).max(1);
        let mut refused = Vec::new();
        for (number, part) in batch.chunks(size).enumerate() {
            let delivered = AssertUnwindSafe(self.sink.deliver(part)).catch_unwind().await;
            let delivered = delivered.unwrap_or_else(|panic| Err(Failure::new(words_of(&*panic))))?;
            refused.extend(delivered.refused.into_iter().map(|(place, reason)| (number * size + place, reason)));
        }
        Ok(Delivered { refused })
    }

    fn count(&self, events: usize, batch_size: usize, delivered: &Delivered) {
        let counters = &self.counters;
        counters.successes.add(events - delivered.refused.len());
        if events >= batch_size {
            counters.full_batches.add(1);
        } else {
            counters.small_batches.add(1);
        }
    }

    fn advance(&self, batch: &[Taken]) {
        let runs = batch.chunk_by(|one, next| one.id.partition == next.id.partition);
        for Taken { id, .. } in runs.filter_map(<[_]>::last) {
            self.counters
                .positions
                .advance(Place::Partition(id.partition.to_string()), id.offset as u64 + 1);
        }
    }

    /// Puts what was refused among the dead letters. Returns it if that cannot be, or is not wanted.
    async fn lay_aside(&mut self, batch: &[Taken], delivered: Delivered) -> Vec<Taken> {
        let Some((_, reason)) = delivered.refused.first() else {
            return Vec::new();
        };
        let (count, first) = (delivered.refused.len(), reason.clone());
        let refused: Vec<Taken> = delivered.refused.iter().map(|(place, _)| batch[*place].clone()).collect();
        if !self.dead_letters.are_kept() {
            self.outage.goes_on(&Failure::new(format!(
                "{count} events are refused, the first of them because: {first}"
            )));
            return refused;
        }
        let letter = |((_, reason), taken): ((usize, String), &Taken)| Letter {
            component: self.name.clone(),
            event: taken.event.clone(),
            id: Some(taken.id.to_string()),
            reason,
        };
        let letters = delivered.refused.into_iter().zip(&refused).map(letter).collect();
        if let Err(failure) = self.dead_letters.keep(letters).await {
            self.outage.goes_on(&failure);
            return refused;
        }
        self.counters.refused.add(count);
        tracing::warn!(
            "sink {}: {count} events went to the dead letters, the first of them because: {first}",
            self.name
        );
        Vec::new()
    }
}

/// What a panic has said.
pub(crate) fn words_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("a bug: {}", text.unwrap_or("it has said nothing"))
}

async fn stopped_for_long(stop: &CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(limits::SINK_STOP_MAX).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channels::memory_for_tests;
    use crate::event::Event;
    use crate::room::Used;
    use futures_util::future::BoxFuture;

    /// Refuses every event but the first of a batch.
    struct Choosy;

    impl Sink for Choosy {
        fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
            let refused = (1..batch.len()).map(|place| (place, "not this one".to_owned())).collect();
            Box::pin(async move { Ok(Delivered { refused }) })
        }
    }

    #[tokio::test]
    async fn what_is_refused_is_among_the_dead_letters_before_it_leaves_the_channel() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("letters");
        let channel = memory_for_tests(10);
        let events = vec![Event::new("good"), Event::new("bad")];
        let room = channel.reserve(Used::of(&events)).await.unwrap();
        channel.put(room, events).await.unwrap();
        let counters = Arc::new(SinkCounters::default());
        let delivery = Delivery {
            taker: channel.taker(),
            room: Arc::clone(channel.room()),
            channel: Arc::default(),
            sinks: vec![CountedSink {
                name: "k1".to_owned(),
                sink: Box::new(Choosy),
                counters: Arc::clone(&counters),
                outage: Outage::of("sink k1"),
                dead_letters: DeadLetters::File(Arc::new(path.clone())),
            }],
            order: Order::alone(),
        };
        let stop = CancellationToken::new();
        let running = tokio::spawn(delivery.run(stop.clone()));
        channel.drained().await;
        let letters = std::fs::read_to_string(path).unwrap();
        assert!(
            letters.lines().count() == 1 && letters.contains("bad") && letters.contains("not this one"),
            "{letters}"
        );
        assert_eq!((counters.successes.get(), counters.refused.get()), (1, 1));
        stop.cancel();
        running.await.unwrap();
    }
}
