//! `dohle agent replay`: delivers dead letters again, with the ids that they had.
//!
//! A letter leaves its file, or its offset is committed, only after the destination has it or it is stored as a dead letter again. A replay that is
//! killed repeats its last batch.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Instant;

use super::file::Claim;
use super::topic::LetterTopic;
use super::{DeadLetters, Line, Store, encode, restore};
use crate::delivery::{bisect, deliver_to, select};
use crate::failure::Failure;
use crate::limits::BACKOFF;
use crate::plan::Plan;
use crate::sink::Sink;

mod source;

use source::SourceSink;

/// Its kind, such as `sink`, and its name.
type Component = (&'static str, String);

/// Attempts for a batch before the replay gives up on its destination.
const ATTEMPTS: u32 = 4;

/// Letters in a batch for a sink that writes each batch as one object.
const BATCH_LETTERS_MAX: usize = 10_000;

/// Letters of one sink whose new reason is printed.
const REASONS_SHOWN: usize = 10;

/// A sink, or a channel in the role of one.
pub(crate) struct Target {
    pub(crate) sink: Box<dyn Sink>,
    pub(crate) dead_letters: Arc<DeadLetters>,
}

struct Replay<'a> {
    sink: &'a mut dyn Sink,
    store: &'a Store,
    outcome: Outcome,
}

#[derive(Debug, Default)]
struct Outcome {
    delivered: usize,
    refused: usize,
    unreadable: usize,
    /// Letters of other sinks, channels or agents that use the same file or topic.
    foreign: usize,
    reasons: Vec<String>,
}

/// Replays the letters of all sources and sinks and of the named channels, or only of `component`. Fails if any of them is left.
pub(crate) async fn replay(mut plan: Plan, channels: &[String], component: Option<&str>, out: &mut dyn Write) -> Result<(), String> {
    let mut targets = BTreeMap::new();
    let mut outlets = BTreeMap::<String, Vec<Component>>::new();
    for mut delivery in plan.deliveries {
        let preferred = delivery.order.candidates(Instant::now()).into_iter();
        let sinks = preferred.map(|index| ("sink", delivery.sinks[index].name.clone()));
        outlets.entry(delivery.channel).or_default().extend(sinks);
        for sink in delivery.sinks {
            let target = Target {
                sink: sink.sink,
                dead_letters: Arc::new(sink.dead_letters),
            };
            targets.insert(("sink", sink.name), target);
        }
    }
    for channel in plan.channels.iter().filter(|channel| channels.contains(&channel.name)) {
        let opened = (channel.open)(Arc::default()).await;
        let opened = opened.map_err(|failure| format!("channel {} cannot be opened: {failure}", channel.name))?;
        if let Some(target) = opened.replay_target() {
            targets.insert(("channel", channel.name.clone()), target);
            outlets.insert(channel.name.clone(), vec![("channel", channel.name.clone())]);
        }
    }
    let sources = plan.sources.iter_mut();
    let sources = Vec::from_iter(sources.filter_map(|source| Some(((source.make)(&mut source.settings)?.into_decoder()?, &*source))));
    let names = sources.iter().map(|(_, source)| &*source.name);
    let names = Vec::from_iter(names.chain(targets.keys().map(|(_, name)| &**name)));
    if let Some(component) = component.filter(|component| !names.contains(component)) {
        return Err(format!(
            "there is no sink, log channel or decoding source {component}, only {}",
            names.join(", ")
        ));
    }
    let is_wanted = |name: &str| component.is_none_or(|component| component == name);
    let mut unfinished = Vec::new();
    for ((decoder, dead_letters), source) in sources.into_iter().filter(|(_, source)| is_wanted(&source.name)) {
        let mut sink = SourceSink {
            decoder,
            interceptors: &source.interceptors,
            selector: &source.selector,
            channels: &source.channels,
            outlets: &outlets,
            targets: &mut targets,
        };
        let title = format!("source {}", source.name);
        let is_done = replay_into(&mut sink, &dead_letters, &title, out).await;
        unfinished.extend((!is_done).then_some(title));
    }
    for ((kind, name), mut target) in targets {
        let title = format!("{kind} {name}");
        let is_done = !is_wanted(&name) || replay_into(&mut *target.sink, &target.dead_letters, &title, out).await;
        target.sink.close().await;
        unfinished.extend((!is_done).then_some(title));
    }
    if unfinished.is_empty() {
        return Ok(());
    }
    Err(format!("dead letters are left for {}", unfinished.join(", ")))
}

/// Returns whether all the letters are delivered.
async fn replay_into(sink: &mut dyn Sink, dead_letters: &DeadLetters, title: &str, out: &mut dyn Write) -> bool {
    let Some(store) = dead_letters.store() else {
        let _ = writeln!(out, "{title}: keeps no dead letters (deadLetters=retry)");
        return true;
    };
    let mut replay = Replay {
        sink,
        store,
        outcome: Outcome::default(),
    };
    // The file comes first: it takes what the topic refuses, which must not be replayed twice.
    let ended = replay.drain_file().await;
    let mut is_done = replay.report(&format!("{title}, {}", store.file.path().display()), ended, out);
    if let Some(topic) = &store.topic {
        let ended = replay.drain_topic(topic).await;
        is_done &= replay.report(&format!("{title}, topic {}", topic.name), ended, out);
    }
    is_done
}

impl Replay<'_> {
    fn batch_size(&self) -> usize {
        let batch_max = self.sink.batching().map(|batching| batching.events_max.min(BATCH_LETTERS_MAX));
        batch_max.unwrap_or(self.sink.batch_size()).max(1)
    }

    async fn drain_file(&mut self) -> Result<(), Failure> {
        let Some(claim) = self.store.file.claim().await? else {
            return Ok(());
        };
        let drained = self.drain_claim(&claim).await;
        let released = claim.release().await;
        drained.and(released)
    }

    async fn drain_claim(&mut self, claim: &Claim) -> Result<(), Failure> {
        loop {
            let batch = claim.read(self.batch_size()).await?;
            if batch.lines.is_empty() {
                return Ok(());
            }
            let (mut own, mut retained) = (Vec::new(), Vec::new());
            for text in &batch.lines {
                match Line::parse(text) {
                    Ok(line) if self.store.owns(&line) => {
                        own.push(line);
                        continue;
                    }
                    Ok(_) => self.outcome.foreign += 1,
                    Err(reason) => {
                        self.outcome.unreadable += 1;
                        self.outcome.note("a line", &reason);
                    }
                }
                retained.extend_from_slice(text);
                retained.push(b'\n');
            }
            retained.extend(encode(&self.deliver(own).await?));
            claim.advance(&batch, retained).await?;
        }
    }

    async fn drain_topic(&mut self, topic: &LetterTopic) -> Result<(), Failure> {
        let mut reader = topic.reader(self.batch_size()).await?;
        while let Some((lines, offsets)) = reader.read().await? {
            let (own, foreign): (Vec<Line>, Vec<Line>) = lines.into_iter().partition(|line| topic.is_default || self.store.owns(line));
            self.outcome.foreign += foreign.len();
            let refused = self.deliver(own).await?;
            self.store.keep(&refused).await?;
            reader.commit(offsets).await?;
        }
        Ok(())
    }

    /// Returns those that are refused again, with their new reasons.
    async fn deliver(&mut self, lines: Vec<Line>) -> Result<Vec<Line>, Failure> {
        let batch: Vec<_> = lines.iter().map(restore).collect();
        let (mut backoff, mut attempts) = (BACKOFF, 1);
        let mut left = Vec::from_iter(0..batch.len());
        let delivered = loop {
            let failure = match deliver_to(self.sink, &select(&batch, &left)).await {
                Ok(delivered) => break delivered,
                Err(failure) => failure,
            };
            left = select(&left, &failure.undelivered(left.len()));
            match attempts {
                ATTEMPTS if failure.is_suspicious() => break bisect(self.sink, &select(&batch, &left)).await?,
                ATTEMPTS => return Err(failure),
                _ => tokio::time::sleep(backoff.next_delay()).await,
            }
            attempts += 1;
        };
        let rejected = delivered.refused.into_iter().chain(delivered.postponed);
        let mut reasons: BTreeMap<usize, String> = rejected.map(|(index, reason)| (left[index], reason)).collect();
        self.outcome.delivered += lines.len() - reasons.len();
        self.outcome.refused += reasons.len();
        let mut refused = Vec::new();
        for (position, line) in lines.into_iter().enumerate() {
            if let Some(reason) = reasons.remove(&position) {
                self.outcome.note(line.id.as_deref().unwrap_or("an event"), &reason);
                refused.push(Line { reason, ..line });
            }
        }
        Ok(refused)
    }

    /// Prints the outcome and resets it. Returns whether no letter of this target is left.
    fn report(&mut self, title: &str, ended: Result<(), Failure>, out: &mut dyn Write) -> bool {
        let outcome = std::mem::take(&mut self.outcome);
        let mut text = format!("{title}: {} delivered, {} rejected again", outcome.delivered, outcome.refused);
        for (count, what) in [(outcome.unreadable, "unreadable"), (outcome.foreign, "left for other components")] {
            text.extend((count > 0).then(|| format!(", {count} {what}")));
        }
        let left = outcome.refused + outcome.unreadable;
        let mut details = outcome.reasons;
        details.extend((left > REASONS_SHOWN).then(|| format!("and {} more", left - REASONS_SHOWN)));
        let is_done = ended.is_ok() && left == 0;
        details.extend(ended.err().map(|failure| format!("stopped, and the rest is kept: {failure}")));
        for detail in details {
            // Reasons quote events, which must not control the terminal.
            text.extend(["\n  ", &detail.replace(char::is_control, " ")]);
        }
        let _ = writeln!(out, "{text}");
        is_done
    }
}

impl Outcome {
    fn note(&mut self, subject: &str, reason: &str) {
        if self.reasons.len() < REASONS_SHOWN {
            self.reasons.push(format!("{subject}: {reason}"));
        }
    }
}
