//! A running agent: its components as tasks. One operation, [`Agent::follow`], starts it, changes it while it runs, and ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::channel::Channel;
use crate::counters::ChannelCounters;
use crate::delivery::{CountedSink, Delivery, warn_of_orphans, words_of};
use crate::event::Event;
use crate::failure::Failure;
use crate::in_memory::{self, Marker};
use crate::limits;
use crate::loss::{Journal, Loss};
use crate::metrics::Metrics;
use crate::outage::Outage;
use crate::plan::{ChannelPlan, DeliveryPlan, Plan, PossibleLoop, SinkPlan, SourcePlan};
use crate::saved_events::SavedEvents;
use crate::source::{Collector, Target};
use crate::space::Used;

#[derive(Default)]
pub(crate) struct Agent {
    /// The agent's name in the names of its files.
    name: String,
    metrics: Arc<Metrics>,
    channels: BTreeMap<String, OpenedChannel>,
    sources: Tasks,
    deliveries: Tasks,
    /// Events of channels in memory whose successors could not be opened yet.
    leftover: BTreeMap<String, Vec<Event>>,
    saved: SavedEvents,
    /// By channel, for as long as it has, or may have, events that are only in memory.
    markers: BTreeMap<String, Marker>,
    /// Tasks that look for loops in the current plan. They end when they are dropped.
    loop_checks: JoinSet<()>,
}

struct OpenedChannel {
    fingerprint: String,
    target: Target,
}

/// Sources or deliveries by name.
#[derive(Default)]
struct Tasks(BTreeMap<String, Running>);

struct Running {
    fingerprint: String,
    channels: Vec<String>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Agent {
    pub(crate) fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// Runs what the plan says, and nothing else. What has not changed goes on undisturbed; an empty plan ends everything.
    ///
    /// Events are never dropped: those in a durable channel stay there, others are delivered first, or change over to the channel that takes the
    /// place of theirs. Returns what could not be started. To be called again for that, with the same plan.
    pub(crate) async fn follow(&mut self, mut plan: Plan) -> Vec<Failure> {
        self.loop_checks = plan.possible_loops.drain(..).map(PossibleLoop::log_if_confirmed).collect();
        if !plan.agent.is_empty() && plan.local_name != self.name {
            self.metrics.journal.write_to(Journal::path_of(&plan.local_name));
            self.name.clone_from(&plan.local_name);
        }
        if !plan.agent.is_empty() {
            let sinks = plan.deliveries.iter().flat_map(|delivery| &delivery.sinks);
            warn_of_orphans(&plan.local_name, &Vec::from_iter(sinks.map(|sink| &*sink.name)));
        }
        let is_unchanged = |channel: &&ChannelPlan| {
            let opened = self.channels.get(&channel.name);
            opened.is_some_and(|opened| opened.fingerprint == channel.fingerprint)
        };
        let unchanged: BTreeSet<String> = plan
            .channels
            .iter()
            .filter(is_unchanged)
            .map(|channel| channel.name.clone())
            .collect();
        let planned = plan.sources.iter().map(|source| (&*source.name, &*source.fingerprint)).collect();
        self.sources.stop_others(&planned, &unchanged, limits::SOURCE_STOP_MAX).await;
        // Those that only change hand their events on.
        let stay = plan.channels.iter().map(|channel| channel.name.clone()).collect();
        self.drain(&stay).await;
        let planned = plan
            .deliveries
            .iter()
            .map(|delivery| (&*delivery.name, &*delivery.fingerprint))
            .collect();
        // A delivery ends by itself a little after its batch has been given up.
        self.deliveries.stop_others(&planned, &unchanged, 2 * limits::SINK_STOP_MAX).await;
        self.close_channels(&unchanged).await;
        let mut failures = Vec::new();
        let mut leftover = std::mem::take(&mut self.leftover);
        for channel in plan.channels.into_iter().filter(|channel| !unchanged.contains(&channel.name)) {
            let events = leftover.remove(&channel.name).unwrap_or_default();
            if let Err(failure) = self.open(channel, events).await {
                failures.push(failure);
            }
        }
        for (name, events) in leftover {
            self.keep(&name, &events).await;
        }
        self.markers.retain(|name, _| {
            let is_volatile = self.channels.get(name).is_some_and(|opened| opened.target.channel.is_volatile());
            is_volatile || self.leftover.contains_key(name)
        });
        plan.deliveries.into_iter().for_each(|delivery| self.start_delivery(delivery));
        plan.sources.into_iter().for_each(|source| self.start_source(source));
        self.metrics.flush_losses();
        failures
    }

    /// Waits until channels that go, and whose events would go with them, are empty.
    async fn drain(&self, stay: &BTreeSet<String>) {
        let has_sink = |name: &&String| self.deliveries.0.values().any(|running| running.channels.contains(name));
        let going = self.channels.keys().filter(|name| !stay.contains(*name)).filter(has_sink);
        let drained = going.map(|name| self.channels[name].target.channel.drained());
        let _ = tokio::time::timeout(limits::DRAIN_MAX, join_all(drained)).await;
    }

    async fn close_channels(&mut self, unchanged: &BTreeSet<String>) {
        let names: Vec<String> = self.channels.keys().filter(|name| !unchanged.contains(*name)).cloned().collect();
        for name in names {
            self.metrics.forget(&name);
            let Some(opened) = self.channels.remove(&name) else { continue };
            let events = opened.target.channel.leftover();
            opened.target.channel.close().await;
            if !events.is_empty() {
                self.leftover.insert(name, events);
            }
        }
    }

    /// A channel in memory is gone, and what was in it could not be delivered in time.
    async fn keep(&self, channel: &str, events: &[Event]) {
        let count = events.len();
        match self.saved.keep(&format!("{}.{channel}", self.name), events).await {
            Ok(path) => tracing::warn!(
                "{count} events of channel {channel} are undelivered. They are kept in {} until that channel is configured again",
                path.display()
            ),
            Err(failure) => {
                let reason = format!(
                    "they could neither be delivered nor saved in {}: {failure}",
                    self.saved.folder.display()
                );
                self.metrics.channel(channel).losses.record(Loss::of(events, "memory", reason));
            }
        }
    }

    /// Opens a channel, and puts into it what was in the one before.
    async fn open(&mut self, plan: ChannelPlan, mut events: Vec<Event>) -> Result<(), Failure> {
        let counters = self.metrics.channel(&plan.name);
        let opened = self.open_with(&plan, Arc::clone(&counters), &mut events).await;
        let channel = match opened {
            Ok(channel) => channel,
            Err(failure) => {
                if !events.is_empty() {
                    self.leftover.insert(plan.name.clone(), events);
                }
                return Err(Failure::new(format!("channel {} cannot be opened: {failure}", plan.name)));
            }
        };
        self.watch_for_crashes(&*channel, &counters);
        self.metrics.watch(&plan.name, Arc::clone(&channel));
        let target = Target { channel, counters };
        let fingerprint = plan.fingerprint;
        self.channels.insert(plan.name, OpenedChannel { fingerprint, target });
        Ok(())
    }

    /// Reports an earlier crash, and leaves a marker for the next.
    fn watch_for_crashes(&mut self, channel: &dyn Channel, counters: &ChannelCounters) {
        let (name, folder) = (channel.name(), &self.saved.folder);
        let file = format!("{}.{name}", self.name);
        in_memory::record_crashes(folder, &file, &counters.losses);
        if channel.is_volatile() {
            match Marker::create(folder, &file) {
                Ok(marker) => drop(self.markers.insert(name.to_owned(), marker)),
                Err(error) => tracing::warn!(
                    "cannot write to {}, so events of channel {name} can neither be saved at shutdown nor reported after a crash: {error}",
                    folder.display()
                ),
            }
        }
    }

    async fn open_with(
        &self,
        plan: &ChannelPlan,
        counters: Arc<ChannelCounters>,
        events: &mut Vec<Event>,
    ) -> Result<Arc<dyn Channel>, Failure> {
        let channel = (plan.open)(counters).await?;
        let file = format!("{}.{}", self.name, plan.name);
        let unchanged = self.saved.read(&file)?;
        let all = [events.as_slice(), &unchanged.events].concat();
        if !all.is_empty() {
            let space = channel.space().reserve_anyway(Used::of(&all));
            channel.put(space, all).await?;
            events.clear();
            self.saved.forget(&file, &unchanged);
        }
        Ok(channel)
    }

    /// Does nothing if it runs already, or has no channel.
    fn start_delivery(&mut self, plan: DeliveryPlan) {
        let Some(OpenedChannel { target, .. }) = self.channels.get(&plan.channel) else {
            return;
        };
        if self.deliveries.0.contains_key(&plan.name) {
            return;
        }
        let counted = |sink: SinkPlan| {
            let counters = self.metrics.sink(&sink.name, &plan.channel);
            CountedSink::new(sink, counters, &*target.channel)
        };
        let delivery = Delivery {
            taker: target.channel.taker(),
            space: Arc::clone(target.channel.space()),
            channel: Arc::clone(&target.counters),
            sinks: plan.sinks.into_iter().map(counted).collect(),
            order: plan.order,
        };
        let start = |stop| delivery.run(stop).boxed();
        self.deliveries.start(plan.name, plan.fingerprint, vec![plan.channel], start);
    }

    /// Does nothing if it runs already, or lacks a channel.
    fn start_source(&mut self, plan: SourcePlan) {
        let opened = plan.channels.iter().map(|name| Some(self.channels.get(name)?.target.clone()));
        let Some(targets) = opened.collect::<Option<Vec<Target>>>() else {
            return;
        };
        if self.sources.0.contains_key(&plan.name) {
            return;
        }
        let counters = self.metrics.source(&plan.name);
        let (interceptors, selector) = (Arc::clone(&plan.interceptors), Arc::clone(&plan.selector));
        let collector = Collector::new(&plan.name, interceptors, selector, targets, counters);
        let (name, fingerprint, channels) = (plan.name.clone(), plan.fingerprint.clone(), plan.channels.clone());
        self.sources
            .start(name, fingerprint, channels, |stop| keep_running(plan, collector, stop).boxed());
    }
}

impl Tasks {
    fn start(
        &mut self,
        name: String,
        fingerprint: String,
        channels: Vec<String>,
        run: impl FnOnce(CancellationToken) -> BoxFuture<'static, ()>,
    ) {
        let stop = CancellationToken::new();
        let running = Running {
            fingerprint,
            channels,
            task: tokio::spawn(run(stop.clone())),
            stop,
        };
        self.0.insert(name, running);
    }

    /// Ends all but those that are planned as they are, and whose channels stay.
    async fn stop_others(&mut self, planned: &BTreeMap<&str, &str>, unchanged: &BTreeSet<String>, timeout: Duration) {
        let stays = |(name, running): (&String, &Running)| {
            let is_planned = planned.get(&**name) == Some(&&*running.fingerprint);
            is_planned && running.channels.iter().all(|channel| unchanged.contains(channel))
        };
        let (stay, go): (BTreeMap<_, _>, BTreeMap<_, _>) = std::mem::take(&mut self.0)
            .into_iter()
            .partition(|(name, running)| stays((name, running)));
        self.0 = stay;
        go.values().for_each(|running| running.stop.cancel());
        let deadline = tokio::time::Instant::now() + timeout;
        for (name, mut running) in go {
            if tokio::time::timeout_at(deadline, &mut running.task).await.is_err() {
                tracing::warn!("{name} did not stop before the shutdown timeout, and is aborted");
                running.task.abort();
                let _ = running.task.await;
            }
        }
    }
}

/// Runs a source; after a failure another one of the same settings.
async fn keep_running(plan: SourcePlan, collector: Collector, stop: CancellationToken) {
    let mut backoff = limits::BACKOFF;
    let mut outage = Outage::of(format!("source {}", plan.name));
    // It was made before, to see whether it can be.
    while let Some(source) = (plan.make)(&mut plan.settings.clone()) {
        let accepted = collector.counters().accepted.get();
        let ran = AssertUnwindSafe(source.run(collector.clone(), stop.clone())).catch_unwind().await;
        let failure = match ran {
            Ok(Ok(())) => return collector.counters().positions.replace([]),
            Ok(Err(failure)) => failure,
            Err(panic) => Failure::new(words_of(&*panic)),
        };
        if stop.is_cancelled() {
            return;
        }
        if collector.counters().accepted.get() > accepted {
            backoff.reset();
            outage.ends();
        }
        outage.goes_on(&failure);
        backoff.wait(&stop).await;
    }
}

#[cfg(test)]
mod tests;
