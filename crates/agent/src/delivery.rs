//! Delivers events from a channel to a sink or sink group, and retries until the destination has them.

use std::any::Any;
use std::borrow::Cow;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Instant;

use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use tokio_util::sync::CancellationToken;

use crate::channel::Taker;
use crate::counters::{ChannelCounters, SinkCounters};
use crate::dead_letters::{DeadLetters, Letter, Line};
use crate::event::Taken;
use crate::failure::Failure;
use crate::limits;
use crate::order::Order;
use crate::outage::Outage;
use crate::positions::Place;
use crate::room::Room;
use crate::sink::{Delivered, Sink};

mod deferred;
mod isolation;

use deferred::Retries;
pub(crate) use isolation::bisect;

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

/// Where an event goes that its destination has not accepted.
#[derive(Clone, Copy)]
enum Aside {
    DeadLetter,
    Deferred,
}

/// The progress of one batch through its attempts. Sinks are identified by their index in the group.
struct Progress<'a> {
    /// The events that are neither delivered nor set aside.
    left: Cow<'a, [Taken]>,
    /// The sinks whose failure in the latest attempt an event may have caused.
    suspicious: Vec<usize>,
    /// The sink that has delivered a sample, although it fails for the batch.
    working: Option<usize>,
}

impl Delivery {
    /// Delivers one batch after the other until `stop`. One that is not delivered then is given back.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let batch_size = self.sinks.iter().map(|sink| sink.sink.batch_size()).min().unwrap_or(1).max(1);
        let mut backoff = limits::BACKOFF;
        let mut retries: Vec<Retries> = self.sinks.iter().map(|sink| Retries::new(&sink.name)).collect();
        loop {
            self.retry_deferred(&mut retries, &stop).await;
            let due = retries.iter().filter_map(Retries::due).min();
            let taken = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                taken = self.taker.take(batch_size) => taken,
                Some(()) = OptionFuture::from(due.map(tokio::time::sleep_until)) => continue,
            };
            let mut batch = match taken {
                Ok(batch) => batch,
                Err(failure) => {
                    tracing::warn!("cannot take events from a channel; retrying: {failure}");
                    backoff.wait(&stop).await;
                    continue;
                }
            };
            backoff.reset();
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
            let mut ahead = Vec::new();
            let finisher = self.deliver(&batch, &mut ahead, batch_size, &mut retries, &stop).await;
            batch.append(&mut ahead);
            let Some(finisher) = finisher else {
                self.taker.give_back(batch);
                break;
            };
            self.sinks[finisher].advance(&batch);
            self.channel.take_successes.add(batch.len());
            if let Err(failure) = self.taker.commit(&batch).await {
                tracing::warn!("delivered events may be delivered again: {failure}");
            }
        }
        self.taker.close().await;
        for sink in &mut self.sinks {
            sink.counters.failing.set(0);
            sink.counters.channel.lock().take();
            sink.sink.close().await;
        }
    }

    async fn retry_deferred(&mut self, retries: &mut [Retries], stop: &CancellationToken) {
        for (sink, retries) in self.sinks.iter_mut().zip(retries).filter(|(_, retries)| retries.due().is_some()) {
            stop.run_until_cancelled(retries.run_if_due(sink)).await;
        }
    }

    /// Tries until the batch is delivered or set aside, and returns the sink that has finished it; `None` if `stop` came first. Later events
    /// of the channel may join the batch, and are put into `ahead`.
    async fn deliver(
        &mut self,
        batch: &[Taken],
        ahead: &mut Vec<Taken>,
        batch_size: usize,
        retries: &mut [Retries],
        stop: &CancellationToken,
    ) -> Option<usize> {
        let mut backoff = limits::BACKOFF;
        let mut progress = Progress {
            left: Cow::Borrowed(batch),
            suspicious: Vec::new(),
            working: None,
        };
        let mut attempts: u32 = 0;
        loop {
            let finisher = tokio::select! {
                finisher = self.attempt(&mut progress, batch_size, retries) => finisher,
                () = stopped_for_long(stop) => return None,
            };
            if finisher.is_some() || stop.is_cancelled() {
                return finisher;
            }
            attempts = attempts.saturating_add(1);
            let suspicious = std::mem::take(&mut progress.suspicious);
            if let Some(&place) = suspicious.get(attempts as usize % suspicious.len().max(1))
                && attempts >= limits::ATTEMPTS_BEFORE_ISOLATION
                && progress.working.is_none()
            {
                *ahead = self.try_samples(place, &mut progress, stop).await;
                if progress.working.is_some() {
                    continue;
                }
            }
            // The batch may be waiting for room among the deferred events.
            self.retry_deferred(retries, stop).await;
            backoff.wait(stop).await;
        }
    }

    /// Finds out whether a sink delivers any event. Returns the later events that have joined the batch; none if it does not.
    async fn try_samples(&mut self, place: usize, progress: &mut Progress<'_>, stop: &CancellationToken) -> Vec<Taken> {
        let sink = &mut self.sinks[place];
        let ahead = isolation::look_ahead(&mut *self.taker).await;
        let sampled = isolation::deliver_sample(&mut *sink.sink, &progress.left, &ahead);
        let Some(delivered) = stop.run_until_cancelled(sampled).await.flatten() else {
            // Another sink of the channel may be able to deliver them.
            self.taker.give_back(ahead);
            return Vec::new();
        };
        sink.counters.attempts.add(1);
        sink.counters.successes.add(1);
        self.channel.take_attempts.add(ahead.len());
        self.order.succeeded(place);
        progress.working = Some(place);
        progress.left.to_mut().extend_from_slice(&ahead);
        progress.left.to_mut().remove(delivered);
        ahead
    }

    /// Asks the sinks one after the other until one works. Returns that sink if it has finished the batch.
    async fn attempt(&mut self, progress: &mut Progress<'_>, batch_size: usize, retries: &mut [Retries]) -> Option<usize> {
        let places = self.order.next(Instant::now());
        let last = places.last().copied();
        for place in places {
            let sink = &mut self.sinks[place];
            let batch = &*progress.left;
            sink.counters.attempts.add(batch.len());
            let outcome = match progress.working == Some(place) {
                true => bisect(&mut *sink.sink, batch).await,
                false => deliver_to(&mut *sink.sink, batch).await,
            };
            let failure = match outcome {
                // Failing over is better than deferring everything.
                Ok(Delivered { mut deferred, .. })
                    if deferred.len() == batch.len() && Some(place) != last && progress.working.is_none() =>
                {
                    Failure::new(deferred.pop().unwrap_or_default().1)
                }
                Ok(delivered) => {
                    sink.count(batch.len(), batch_size, &delivered);
                    if !delivered.deferred.is_empty() {
                        retries[place].schedule();
                    }
                    let mut refused = sink.lay_aside(batch, delivered.refused, Aside::DeadLetter).await;
                    refused.extend(sink.lay_aside(batch, delivered.deferred, Aside::Deferred).await);
                    sink.counters.failing.set(u64::from(!refused.is_empty()));
                    if refused.is_empty() {
                        sink.outage.ends();
                    }
                    self.order.succeeded(place);
                    progress.left = Cow::Owned(refused);
                    return progress.left.is_empty().then_some(place);
                }
                Err(failure) => failure,
            };
            if !failure.suspects().is_empty() {
                sink.counters.successes.add(batch.len() - failure.suspects().len());
                progress.left = Cow::Owned(isolation::select(batch, failure.suspects()));
                progress.suspicious.extend(sink.dead_letters.are_kept().then_some(place));
            }
            sink.counters.failures.add(1);
            sink.counters.failing.set(1);
            sink.outage.goes_on(&failure);
            self.order.failed(place, Instant::now());
        }
        None
    }
}

/// Hands a batch of any size to a sink. A panic is a failure like any other: the events are still there.
pub(crate) async fn deliver_to(sink: &mut dyn Sink, batch: &[Taken]) -> Result<Delivered, Failure> {
    // The batch may have been gathered for another sink of the group.
    let size = sink.gathering().map_or(sink.batch_size(), |_| batch.len()).max(1);
    let mut all = Delivered::all();
    for (number, part) in batch.chunks(size).enumerate() {
        let first = number * size;
        let delivered = AssertUnwindSafe(sink.deliver(part)).catch_unwind().await;
        match delivered.unwrap_or_else(|panic| Err(Failure::new(words_of(&*panic)).suspecting(0..part.len()))) {
            Ok(delivered) => all.merge(delivered, |index| first + index),
            Err(failure) if failure.suspects().is_empty() => return Err(failure),
            Err(failure) => {
                let suspects = Vec::from_iter(failure.suspects().iter().map(|index| first + index));
                return Err(failure.suspecting(all.undelivered().chain(suspects).chain(first + part.len()..batch.len())));
            }
        }
    }
    Ok(all)
}

impl CountedSink {
    fn count(&self, events: usize, batch_size: usize, delivered: &Delivered) {
        let counters = &self.counters;
        counters.successes.add(events - delivered.refused.len() - delivered.deferred.len());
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

    /// Stores the events at these places durably. Returns them if that cannot be, or is not wanted.
    async fn lay_aside(&mut self, batch: &[Taken], places: Vec<(usize, String)>, aside: Aside) -> Vec<Taken> {
        let Some((_, first)) = places.first() else {
            return Vec::new();
        };
        let events = || places.iter().map(|(place, _)| batch[*place].clone()).collect();
        let summary = format!("{} events were rejected, the first of them because: {first}", places.len());
        let Some(store) = self.dead_letters.store() else {
            self.outage.goes_on(&Failure::new(summary));
            return events();
        };
        let letter = |(place, reason): &(usize, String)| Letter {
            component: self.name.clone(),
            event: batch[*place].event.clone(),
            id: Some(batch[*place].id.to_string()),
            reason: reason.clone(),
        };
        let lines: Vec<Line> = places.iter().map(|place| store.line(letter(place))).collect();
        let stored = match aside {
            Aside::DeadLetter => store.keep(&lines).await,
            Aside::Deferred => deferred::defer(&store.deferred, &lines).await,
        };
        match (stored, aside) {
            (Err(failure), _) => {
                self.outage.goes_on(&Failure::new(format!("{failure}; {summary}")));
                return events();
            }
            (Ok(()), Aside::DeadLetter) => self.report_dead_letters(&lines),
            (Ok(()), Aside::Deferred) => {
                self.counters.deferred.add(lines.len());
                let (name, count, path) = (&self.name, lines.len(), store.deferred.path().display());
                tracing::warn!(
                    "sink {name}: {count} events are deferred to {path} and will be retried, the first of them because: {first}"
                );
            }
        }
        Vec::new()
    }

    fn report_dead_letters(&self, lines: &[Line]) {
        let Some(Line { reason, .. }) = lines.first() else { return };
        let (name, count) = (&self.name, lines.len());
        self.counters.refused.add(count);
        tracing::warn!("sink {name}: {count} events went to the dead letters, the first of them because: {reason}");
    }
}

/// What a panic has said.
pub(crate) fn words_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("internal error: {}", text.unwrap_or("no panic message"))
}

async fn stopped_for_long(stop: &CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(limits::SINK_STOP_MAX).await;
}

#[cfg(test)]
mod isolation_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channels::memory_for_tests;
    use crate::event::Event;
    use crate::room::Used;
    use crate::settings::Settings;
    use futures_util::future::BoxFuture;

    /// Refuses every event but the first of a batch.
    struct Choosy;

    impl Sink for Choosy {
        fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
            let refused = (1..batch.len()).map(|place| (place, "not this one".to_owned())).collect();
            Box::pin(async move { Ok(Delivered::except(refused)) })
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
                dead_letters: DeadLetters::read(&mut Settings::of_pairs(
                    "a1.sinks.k1",
                    &[("deadLetters.file", path.to_str().unwrap())],
                )),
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
