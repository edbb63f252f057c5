//! Events that their destination rejects for now, such as those for a read-only index. They wait in a file, so that the events behind them go on.
//!
//! The file is retried in rounds, one batch at a time between the batches of the channel. An event that is still rejected after a day becomes a dead
//! letter. While the file is full, further such events stay in the channel and hold it up.

use std::time::Duration;

use dohle_service::backoff::Backoff;
use dohle_service::clock::now_ms;
use tokio::time::Instant;

use super::{CountedSink, deliver_to};
use crate::dead_letters::{Claim, LetterFile, Line, Store, encode, restore};
use crate::failure::Failure;
use crate::outage::Outage;
use crate::sink::Delivered;

const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;
const AGE_MAX_MS: i64 = 24 * 60 * 60 * 1000;

/// The pause after a batch of which nothing was accepted. Between rounds it doubles.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// After a failure, the channel gets this many times as long as the attempt took. A sink that times out must not stall its group.
const CHANNEL_SHARE: u32 = 10;

/// The retries of one sink.
pub(super) struct Retries {
    /// `None` while the file is known to be empty.
    due: Option<Instant>,
    round_backoff: Backoff,
    claim: Option<Claim>,
    outage: Outage,
    /// Events in the next batch. It drops to one when an event may have failed a batch, and doubles after any other result.
    batch_size: usize,
    /// The sink's count of delivered events when the current round and the one before it began.
    delivered_before: [u64; 2],
}

/// Returns when the events are durable.
pub(super) async fn defer(file: &LetterFile, lines: &[Line]) -> Result<(), Failure> {
    if file.size().await? >= FILE_BYTES_MAX {
        return Err(Failure::new(format!("{} is full", file.path().display())));
    }
    file.append(encode(lines)).await
}

impl Retries {
    /// Due at once, since an earlier run may have left events.
    pub(super) fn new(sink: &str) -> Retries {
        Retries {
            due: Some(Instant::now()),
            round_backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            claim: None,
            batch_size: usize::MAX,
            delivered_before: [u64::MAX; 2],
            outage: Outage::of(format!("sink {sink}, for its deferred events,")),
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Events have been added to the file.
    pub(super) fn schedule(&mut self) {
        self.due.get_or_insert_with(|| Instant::now() + PAUSE_MIN);
    }

    /// Retries one batch, if that is due. May be cancelled.
    pub(super) async fn run_if_due(&mut self, sink: &mut CountedSink) {
        let began = Instant::now();
        if self.due.is_none_or(|due| due > began) {
            return;
        }
        let pause = match self.step(sink).await {
            Ok(pause) => {
                self.outage.ends();
                pause
            }
            Err(failure) => {
                self.outage.goes_on(&failure);
                Some(self.round_backoff.next_delay().max(began.elapsed() * CHANNEL_SHARE))
            }
        };
        self.due = pause.map(|pause| Instant::now() + pause);
    }

    /// Returns the pause before the next step; `None` if no event is left.
    ///
    /// A failure of the files gives up the claim, and the next one resumes at the same position. A failure of the sink keeps it: a new claim would add
    /// the events that were put back, and a round that is interrupted often enough would grow forever.
    async fn step(&mut self, sink: &mut CountedSink) -> Result<Option<Duration>, Failure> {
        let Some(store) = sink.dead_letters.store() else { return Ok(None) };
        if self.claim.is_none() {
            self.claim = store.deferred.claim().await?;
            self.delivered_before = [sink.counters.successes.get(), self.delivered_before[0]];
        }
        let Some(claim) = self.claim.take() else {
            self.round_backoff.reset();
            return Ok(None);
        };
        let batch = claim.read(sink.sink.batch_size().clamp(1, self.batch_size)).await?;
        if batch.lines.is_empty() {
            claim.release().await?;
            return Ok(Some(self.round_backoff.next_delay()));
        }
        let lines: Vec<Line> = batch.lines.iter().filter_map(|text| Line::parse(text).ok()).collect();
        let events: Vec<_> = lines.iter().map(restore).collect();
        let began = Instant::now();
        let outcome = deliver_to(&mut *sink.sink, &events).await;
        // A failure is the event's own only if it was sent alone, and the sink has recently delivered others.
        let may_expire = outcome.is_ok() || events.len() == 1 && sink.counters.successes.get() > self.delivered_before[1];
        let delivered = self.defer_suspects(outcome).inspect_err(|_| self.claim = Some(claim.clone()))?;
        let pause = PAUSE_MIN.max(began.elapsed() * CHANNEL_SHARE);
        if lines.len() < batch.lines.len() {
            move_damaged(store, &batch.lines).await?;
        }
        let accepted = lines.len() - delivered.refused.len() - delivered.deferred.len();
        let with_reason = |(place, reason): (usize, String)| Line {
            reason,
            ..lines[place].clone()
        };
        let is_young = |line: &Line| !may_expire || now_ms().saturating_sub(line.time_ms) < AGE_MAX_MS;
        let (waiting, mut dead): (Vec<Line>, Vec<Line>) = delivered.deferred.into_iter().map(with_reason).partition(is_young);
        dead.extend(delivered.refused.into_iter().map(with_reason));
        store.keep(&dead).await?;
        claim.advance(&batch, encode(&waiting)).await?;
        self.claim = Some(claim);
        sink.counters.successes.add(accepted);
        sink.report_dead_letters(&dead);
        if accepted > 0 {
            tracing::info!("sink {}: {accepted} deferred events were delivered", sink.name);
        }
        Ok(Some(if waiting.len() < lines.len() { Duration::ZERO } else { pause }))
    }

    /// Keeps a failure that an event may have caused from holding up the rest of the file.
    fn defer_suspects(&mut self, outcome: Result<Delivered, Failure>) -> Result<Delivered, Failure> {
        self.batch_size = self.batch_size.saturating_mul(2);
        match outcome {
            Err(failure) if !failure.suspects().is_empty() => {
                self.batch_size = 1;
                Ok(Delivered {
                    deferred: failure.suspects().iter().map(|index| (*index, failure.to_string())).collect(),
                    refused: Vec::new(),
                })
            }
            outcome => outcome,
        }
    }
}

/// Moves damaged lines to the dead-letter file, where an operator finds them.
async fn move_damaged(store: &Store, texts: &[Vec<u8>]) -> Result<(), Failure> {
    for text in texts {
        if let Err(reason) = Line::parse(text) {
            store.file.append([text.as_slice(), b"\n"].concat()).await?;
            let (from, to) = (store.deferred.path().display(), store.file.path().display());
            tracing::warn!("a corrupt line of {from} was moved to {to}: {reason}");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::future::BoxFuture;

    use super::*;
    use crate::dead_letters::DeadLetters;
    use crate::event::Taken;
    use crate::settings::Settings;
    use crate::sink::Sink;

    /// Fails every other time, and otherwise defers all events.
    struct Overloaded(bool);

    impl Sink for Overloaded {
        fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
            self.0 = !self.0;
            let delivered = Delivered {
                deferred: (0..batch.len()).map(|place| (place, String::new())).collect(),
                ..Delivered::all()
            };
            Box::pin(async move { if self.0 { Err(Failure::new("429")) } else { Ok(delivered) } })
        }

        fn batch_size(&self) -> usize {
            2
        }
    }

    #[tokio::test]
    async fn failures_of_the_sink_do_not_make_the_files_grow() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("letters");
        let mut settings = Settings::of_pairs("a1.sinks.k1", &[("deadLetters.file", path.to_str().unwrap())]);
        let mut sink = CountedSink {
            name: "k1".to_owned(),
            sink: Box::new(Overloaded(false)),
            counters: Arc::default(),
            outage: Outage::of("sink k1"),
            dead_letters: DeadLetters::read(&mut settings),
        };
        let file = sink.dead_letters.store().unwrap().deferred.clone();
        let line = Line {
            time_ms: now_ms(),
            ..Line::default()
        };
        file.append([b"damaged\n".to_vec(), encode([&line; 3])].concat()).await.unwrap();
        let size = file.size().await.unwrap();
        let mut retries = Retries::new("k1");
        for _ in 0..10 {
            retries.due = Some(Instant::now());
            retries.run_if_due(&mut sink).await;
            assert!(file.size().await.unwrap() <= 2 * size);
        }
        assert_eq!(std::fs::read_to_string(file.path()).unwrap().lines().count(), 3);
        assert_eq!(std::fs::read_to_string(path).unwrap(), "damaged\n");
    }
}
