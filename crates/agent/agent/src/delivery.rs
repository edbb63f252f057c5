//! Delivers events from a channel to a sink or sink group, and retries until the destination has them.
//!
//! A batch is committed when each of its events is delivered or a dead letter, and the next one waits for that. Only a sink with a [`Deferral`] may
//! commit an event that it has merely moved to a file.

use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::OptionFuture;
use tokio_util::sync::CancellationToken;

use crate::channel::{Channel, Taker};
use crate::counters::{ChannelCounters, SinkCounters};
use crate::dead_letters::{DeadLetters, Letter, Line, home};
use crate::event::Taken;
use crate::failure::Failure;
use crate::order::Order;
use crate::outage::Outage;
use crate::plan::SinkPlan;
use crate::positions::PositionKey;
use crate::sink::{Delivered, Sink};
use crate::space::ChannelSpace;
use crate::{limits, marks};

mod bisection;
mod deferral;
mod deferred;
mod drain;
mod isolation;

pub(crate) use bisection::{bisect, deliver_to, select};
pub(crate) use deferral::Deferral;
use deferred::Retries;
pub(crate) use deferred::warn_of_orphans;

pub(crate) struct Delivery {
    pub(crate) taker: Box<dyn Taker>,
    pub(crate) space: Arc<ChannelSpace>,
    pub(crate) channel: Arc<ChannelCounters>,
    pub(crate) sinks: Vec<CountedSink>,
    pub(crate) order: Order,
}

pub(crate) struct CountedSink {
    name: String,
    sink: Box<dyn Sink>,
    counters: Arc<SinkCounters>,
    outage: Outage,
    dead_letters: DeadLetters,
    deferral: Deferral,
}

/// Where an event goes that its destination has not accepted.
#[derive(Clone, Copy)]
enum Diversion {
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
        let batch_size = self.batch_size();
        let state = home().join(".flume");
        self.sinks.iter_mut().for_each(|sink| sink.sink.start(&state));
        let mut backoff = limits::BACKOFF;
        let mut retries: Vec<Retries> = self.sinks.iter().map(|sink| Retries::new(&sink.name)).collect();
        if self.keeps_order()
            && let Err(failure) = self.drain_deferred(&mut retries, &stop).await
        {
            tracing::warn!("cannot deliver deferred events before those of the channel: {failure}");
        }
        retries.iter_mut().for_each(Retries::start);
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
            if let Some(batching) = self
                .order
                .candidates(Instant::now())
                .into_iter()
                .find_map(|index| self.sinks[index].sink.batching())
            {
                batching
                    .fill(&mut batch, &mut *self.taker, stop.run_until_cancelled(self.space.wanted()))
                    .await;
            }
            self.channel.take_attempts.add(batch.len());
            let mut ahead = Vec::new();
            let finisher = self.deliver(&batch, &mut ahead, &mut retries, &stop).await;
            batch.append(&mut ahead);
            let Some(finisher) = finisher else {
                self.taker.give_back(batch);
                break;
            };
            self.sinks[finisher].advance(&batch);
            self.sinks[finisher].count_timeless(&batch);
            self.channel.take_successes.add(batch.len());
            if let Err(failure) = self.taker.commit(&batch).await {
                tracing::warn!("delivered events may be delivered again: {failure}");
            }
        }
        self.taker.close().await;
        for sink in &mut self.sinks {
            sink.close().await;
        }
    }

    /// The events as the sinks get them. The channel must get its own back unchanged, because it has counted their size.
    fn marked<'a>(&self, batch: &'a [Taken]) -> Cow<'a, [Taken]> {
        let headers = self.sinks.iter().filter_map(|sink| sink.sink.time_header());
        headers.fold(Cow::Borrowed(batch), marks::mark_timeless)
    }

    fn batch_size(&self) -> usize {
        self.sinks.iter().map(|sink| sink.sink.batch_size()).min().unwrap_or(1).max(1)
    }

    /// Restarts the time for which the sinks count as blocked, or stops it if no batch is in progress.
    fn note_progress(&self, has_batch: bool) {
        let now = has_batch.then(tokio::time::Instant::now);
        self.sinks.iter().for_each(|sink| *sink.counters.progressed.lock() = now);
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
        retries: &mut [Retries],
        stop: &CancellationToken,
    ) -> Option<usize> {
        let mut backoff = limits::BACKOFF;
        let mut progress = Progress {
            left: self.marked(batch),
            suspicious: Vec::new(),
            working: None,
        };
        let mut attempts: u32 = 0;
        self.note_progress(true);
        loop {
            let before = progress.left.len();
            let finisher = tokio::select! {
                finisher = self.attempt(&mut progress, retries) => finisher,
                () = stopped_for_long(stop) => None,
            };
            if finisher.is_some() || stop.is_cancelled() {
                self.note_progress(false);
                return finisher;
            }
            if progress.left.len() < before {
                self.note_progress(true);
                backoff.reset();
                attempts = 0;
            }
            attempts = attempts.saturating_add(1);
            let suspicious = std::mem::take(&mut progress.suspicious);
            if let Some(&index) = suspicious.get(attempts as usize % suspicious.len().max(1))
                && attempts >= limits::ATTEMPTS_BEFORE_ISOLATION
                && progress.working.is_none()
            {
                *ahead = self.try_samples(index, &mut progress, stop).await;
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
    async fn try_samples(&mut self, index: usize, progress: &mut Progress<'_>, stop: &CancellationToken) -> Vec<Taken> {
        let ahead = isolation::look_ahead(&mut *self.taker).await;
        let marked = self.marked(&ahead).into_owned();
        let sink = &mut self.sinks[index];
        let sampled = isolation::deliver_sample(&mut *sink.sink, &progress.left, &marked);
        let Some(delivered) = stop.run_until_cancelled(sampled).await.flatten() else {
            // Another sink of the channel may be able to deliver them.
            self.taker.give_back(ahead);
            return Vec::new();
        };
        sink.counters.attempts.add(1);
        sink.counters.successes.add(1);
        self.channel.take_attempts.add(ahead.len());
        self.order.succeeded(index);
        progress.working = Some(index);
        progress.left.to_mut().extend(marked);
        progress.left.to_mut().remove(delivered);
        ahead
    }

    /// Asks the sinks one after the other until one works. Returns that sink if it has finished the batch.
    async fn attempt(&mut self, progress: &mut Progress<'_>, retries: &mut [Retries]) -> Option<usize> {
        let batch_size = self.batch_size();
        let indexes = self.order.next(Instant::now());
        let last = indexes.last().copied();
        for position in indexes {
            let sink = &mut self.sinks[position];
            let batch = &*progress.left;
            sink.counters.attempts.add(batch.len());
            let outcome = match progress.working == Some(position) {
                true => bisect(&mut *sink.sink, batch).await,
                false => deliver_to(&mut *sink.sink, batch).await,
            };
            // Failing over is better than deferring everything.
            let may_fail_over = Some(position) != last && progress.working.is_none();
            let (failure, left) = match outcome {
                Ok(Delivered { refused, mut postponed }) => {
                    let accepted = batch.len() - refused.len() - postponed.len();
                    sink.counters.successes.add(accepted);
                    let mut left = sink.lay_aside(batch, refused, Diversion::DeadLetter).await;
                    let holds = sink.deferral == Deferral::Off || (may_fail_over && postponed.len() == batch.len());
                    if postponed.is_empty() || !holds {
                        if !postponed.is_empty() {
                            retries[position].schedule();
                        }
                        left.extend(sink.lay_aside(batch, postponed, Diversion::Deferred).await);
                        left.sort_unstable();
                        sink.count_batch(batch.len() >= batch_size, left.is_empty());
                        self.order.succeeded(position);
                        progress.left = Cow::Owned(select(batch, &left));
                        return left.is_empty().then_some(position);
                    }
                    postponed.sort_unstable();
                    left.extend(postponed.iter().map(|(index, _)| *index));
                    left.sort_unstable();
                    (Failure::new(&postponed[0].1).suspecting(left.clone()), left)
                }
                Err(failure) => {
                    let left = failure.undelivered(batch.len());
                    sink.counters.successes.add(batch.len() - left.len());
                    if failure.is_suspicious() && sink.deferral == Deferral::All {
                        progress.suspicious.push(position);
                    }
                    (failure, left)
                }
            };
            if left.len() < batch.len() {
                progress.left = Cow::Owned(select(batch, &left));
            }
            sink.report_failure(&failure, &progress.left[0]);
            self.order.failed(position, Instant::now());
        }
        None
    }
}

impl CountedSink {
    pub(crate) fn new(mut plan: SinkPlan, counters: Arc<SinkCounters>, channel: &dyn Channel) -> CountedSink {
        let default = Deferral::default_for(&*plan.sink, &plan.dead_letters, channel);
        let deferral = plan.deferral.unwrap_or(default);
        if deferral != Deferral::Off {
            plan.sink.expect_deferral();
        }
        plan.sink.count_in(Arc::clone(&counters));
        CountedSink {
            outage: Outage::of(format!("sink {}", plan.name)),
            name: plan.name,
            sink: plan.sink,
            counters,
            dead_letters: plan.dead_letters,
            deferral,
        }
    }

    async fn close(&mut self) {
        let (name, count) = (&self.name, self.counters.deferred_lag.get());
        if count > 0 {
            let path = self.dead_letters.files().deferred.path().display();
            tracing::warn!("sink {name} stops with {count} deferred events, which exist only on this disk; keep {path}*");
        }
        self.counters.failing.set(0);
        self.counters.deferred_lag.set(0);
        self.counters.channel.lock().take();
        self.sink.close().await;
    }

    /// Counts a batch that the destination has processed. It is unfinished if rejected events could not be set aside.
    fn count_batch(&mut self, is_full: bool, is_finished: bool) {
        match is_full {
            true => self.counters.full_batches.add(1),
            false => self.counters.small_batches.add(1),
        }
        self.counters.failing.set(u64::from(!is_finished));
        if is_finished {
            self.outage.ends();
        }
    }

    fn report_failure(&mut self, failure: &Failure, oldest: &Taken) {
        self.counters.failures.add(1);
        self.counters.failing.set(1);
        if !failure.is_suspicious() || self.deferral == Deferral::All {
            return self.outage.goes_on(failure);
        }
        self.outage.goes_on(&Failure::new(format!(
            "{failure}; it is blocked at event {}. If only some events fail, deferEvents=true lets the others pass",
            oldest.id
        )));
    }

    fn count_timeless(&self, batch: &[Taken]) {
        if let Some(header) = self.sink.time_header() {
            marks::count_timeless(batch, header, &self.name, &self.counters);
        }
    }

    fn advance(&self, batch: &[Taken]) {
        let runs = batch.chunk_by(|one, next| one.id.partition == next.id.partition);
        for Taken { id, .. } in runs.filter_map(<[_]>::last) {
            self.counters
                .positions
                .advance(PositionKey::Partition(id.partition.to_string()), id.offset as u64 + 1);
        }
    }

    /// Stores the events at these places durably. Returns the places if that cannot be, or is not wanted.
    async fn lay_aside(&mut self, batch: &[Taken], mut indexes: Vec<(usize, String)>, aside: Diversion) -> Vec<usize> {
        indexes.sort_unstable();
        let Some((oldest, first)) = indexes.first() else {
            return Vec::new();
        };
        let events = || indexes.iter().map(|(index, _)| *index).collect();
        let summary = format!("{} events were rejected, the first of them because: {first}", indexes.len());
        if matches!(aside, Diversion::DeadLetter) && !self.dead_letters.is_enabled() {
            let id = &batch[*oldest].id;
            let remedy = "Without deadLetters=retry it would be a dead letter";
            self.outage
                .goes_on(&Failure::new(format!("{summary}; it is blocked at event {id}. {remedy}")));
            return events();
        }
        let store = self.dead_letters.files();
        let letter = |(index, reason): &(usize, String)| Letter {
            component: self.name.clone(),
            event: batch[*index].event.clone(),
            id: Some(batch[*index].id.to_string()),
            reason: reason.clone(),
        };
        let lines: Vec<Line> = indexes.iter().map(|index| store.line(letter(index))).collect();
        let stored = match aside {
            Diversion::DeadLetter => store.keep(&lines).await,
            Diversion::Deferred => deferred::defer(&store.deferred, &lines).await,
        };
        match (stored, aside) {
            (Err(failure), _) => {
                self.outage.goes_on(&Failure::new(format!("{failure}; {summary}")));
                return events();
            }
            (Ok(()), Diversion::DeadLetter) => self.report_dead_letters(&lines),
            (Ok(()), Diversion::Deferred) => {
                self.counters.deferred.add(lines.len());
                self.counters.deferred_lag.add(lines.len());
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
mod tests;
