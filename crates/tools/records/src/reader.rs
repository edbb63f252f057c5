//! Reads a range of a topic to its end, sends the lines of the selected records, and reports what it could not read.

use std::collections::{BTreeMap, BTreeSet};

use dohle_client::ConsumerRecord;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc::Sender;
use tokio::task::JoinSet;

use crate::bounds::{Bound, Bounds, Located};
use crate::latest::LatestValues;
use crate::limits::{CHUNK_BYTES, PARTITION_CHECK_INTERVAL};
use crate::missing::{Cause, Missing, sentences};
use crate::newest::Newest;
use crate::printer::{Halt, Printer, Undecoded};
use crate::scan::{Origin, Pace, Scan, Stretches};

/// Each step back in a search for the newest records is so much longer than the one before.
const STEP_GROWTH: i64 = 4;

/// Which records of the located stretches are wanted, before the printer's filter.
#[derive(Debug, Clone, Copy, Default)]
pub struct Selection {
    pub bounds: Bounds,
    /// Only each key's last value before the end of the range, without deleted keys.
    pub is_latest: bool,
    /// Only so many of the newest that pass the filter.
    pub last: Option<usize>,
    /// Following the topic includes partitions that are added to it.
    pub has_all_partitions: bool,
}

/// Whole lines. One comes a few times a second even if it is empty.
#[derive(Debug, Default)]
pub struct Chunk {
    pub text: Vec<u8>,
    pub lines: u64,
    /// The offsets that the present pass has read, and all that it will. `None` while following.
    pub progress: Option<(u64, u64)>,
    /// While following: what an [`Outcome`] would report too late.
    pub warnings: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Outcome {
    pub missing: Vec<Missing>,
    pub undecoded: Undecoded,
    /// Records that have no latest value, since they have no key.
    pub keyless: u64,
    /// Why the filter may have matched nothing.
    pub hints: Vec<String>,
}

/// What is done with each record.
enum Pass<'a> {
    Print,
    FindLatest(&'a mut LatestValues),
    FindNewest(&'a mut Newest),
}

/// Nobody receives the lines any more.
struct Closed;

struct Reader {
    origin: Origin,
    selection: Selection,
    printer: Printer,
    out: Sender<Chunk>,
    chunk: Chunk,
    outcome: Outcome,
    /// Partitions that a pass has given up. No later pass waits for them again.
    failed: BTreeMap<i32, Cause>,
    /// The partitions and offsets of the latest values that are not read yet.
    latest: Option<BTreeSet<(i32, i64)>>,
    /// Of undecoded records, while following.
    has_warned: bool,
}

/// Ends when the range is read or `out` is closed. Following, it ends as soon as a partition cannot be read.
///
/// It is boxed so that the work on each record is compiled here, and not with the caller's settings.
pub fn read(origin: Origin, located: Located, selection: Selection, printer: Printer, out: Sender<Chunk>) -> BoxFuture<'static, Outcome> {
    let mut reader = Reader {
        origin,
        selection,
        printer,
        out,
        chunk: Chunk::default(),
        outcome: Outcome::default(),
        failed: BTreeMap::new(),
        latest: None,
        has_warned: false,
    };
    reader.outcome.missing = located.missing;
    async move {
        _ = reader.run(located.stretches).await;
        reader.outcome.hints = reader.printer.filter.hints().unwrap_or_default();
        reader.outcome
    }
    .boxed()
}

impl Reader {
    async fn run(&mut self, mut stretches: Stretches) -> Result<(), Closed> {
        if self.selection.is_latest {
            self.find_latest(&mut stretches).await?;
        }
        if let Some(count) = self.selection.last {
            self.print_newest(stretches.clone(), count).await?;
            stretches.values_mut().for_each(|stretch| stretch.start = stretch.end);
        }
        if self.selection.bounds.follows {
            stretches.values_mut().for_each(|stretch| stretch.end = i64::MAX);
            return self.scan(stretches, Pace::Following, Pass::Print).await;
        }
        self.scan(stretches, Pace::Ahead, Pass::Print).await
    }

    /// Reads all keys, and narrows the stretches to the latest values. Those are read again, so that none is held in memory.
    async fn find_latest(&mut self, stretches: &mut Stretches) -> Result<(), Closed> {
        let mut values = LatestValues::default();
        self.scan(stretches.clone(), Pace::Ahead, Pass::FindLatest(&mut values)).await?;
        let places = values.places();
        for (&index, stretch) in stretches {
            let mut offsets = places.range((index, 0)..=(index, i64::MAX)).map(|(_, offset)| *offset);
            *stretch = offsets.next().map_or(0..0, |first| first..offsets.next_back().unwrap_or(first) + 1);
        }
        self.latest = Some(places);
        Ok(())
    }

    /// Reads backwards in growing steps. Once it has enough, the time index shows where newer records may still be.
    async fn print_newest(&mut self, stretches: Stretches, count: usize) -> Result<(), Closed> {
        let mut newest = Newest::new(count);
        let mut span = i64::try_from(count / stretches.len().max(1)).unwrap_or(i64::MAX).saturating_add(2);
        let missing = Vec::new();
        let mut unread = Located { stretches, missing };
        while count > 0 && !unread.stretches.is_empty() {
            let mut step = unread.stretches.clone();
            for (step, unread) in step.values_mut().zip(unread.stretches.values_mut()) {
                step.start = step.start.max(step.end.saturating_sub(span));
                unread.end = step.start;
            }
            self.scan(step, Pace::OnDemand, Pass::FindNewest(&mut newest)).await?;
            unread.stretches.retain(|_, stretch| !stretch.is_empty());
            for (index, cause) in &self.failed {
                let before = unread.stretches.remove(index);
                unread
                    .missing
                    .extend(before.map(|offsets| Missing::new(*index, offsets, cause.clone())));
            }
            if let Some(time_ms) = newest.threshold_ms() {
                unread.skip_to(&self.origin, time_ms.saturating_add(1)).await;
                unread.stretches.retain(|_, stretch| !stretch.is_empty());
            }
            span = span.saturating_mul(STEP_GROWTH);
        }
        self.outcome.missing.append(&mut unread.missing);
        for line in newest.into_lines() {
            self.chunk.text.extend(line);
            self.chunk.lines += 1;
            if self.chunk.text.len() >= CHUNK_BYTES {
                self.flush().await?;
            }
        }
        self.flush().await
    }

    async fn scan(&mut self, mut stretches: Stretches, pace: Pace, mut pass: Pass<'_>) -> Result<(), Closed> {
        stretches.retain(|index, _| !self.failed.contains_key(index));
        let mut scan = match Scan::begin(&self.origin, stretches.clone(), pace).await {
            Ok(scan) => scan,
            Err(error) => {
                let missing = stretches.into_iter().filter(|(_, offsets)| !offsets.is_empty());
                self.note(missing.map(|(index, offsets)| Missing::new(index, offsets, Cause::Failed(error.to_string()))));
                return Ok(());
            }
        };
        let is_following = pace == Pace::Following;
        let total = (!is_following).then(|| stretches.values().map(|stretch| stretch.end.abs_diff(stretch.start)).sum());
        let mut known_partitions = self.origin.topic.partitions.len();
        let _refreshing = is_following.then(|| keep_refreshing(self.origin.clone()));
        let missing_before = self.outcome.missing.len();
        while !scan.left().is_empty() && (!is_following || self.can_follow()) {
            let records = scan
                .next_or_lose((!is_following).then_some(self.origin.config.client.api_timeout))
                .await;
            self.chunk.progress = total.map(|total| (scan.passed(), total));
            let mut rest = &records[..];
            while let Some(record) = rest.first() {
                match self.visit(record, &mut pass) {
                    Ok(()) => rest = &rest[1..],
                    Err(Halt::Lookup(part, id)) => self.printer.decoder.look_up(&record.topic, part, id).await,
                    Err(Halt::Registry(reason)) => {
                        scan.put_back(std::mem::take(&mut rest));
                        scan.lose_all(&Cause::Failed(format!(
                            "records cannot be decoded without the schema registry: {reason}"
                        )));
                    }
                }
                if self.chunk.text.len() >= CHUNK_BYTES {
                    self.flush().await?;
                }
            }
            self.note(scan.take_missing());
            self.flush().await?;
            if is_following && self.selection.has_all_partitions {
                let metadata = self.origin.cluster.metadata();
                let count = metadata.topic(&self.origin.topic.name).map_or(0, |topic| topic.partitions.len());
                if count > known_partitions {
                    scan.add((known_partitions..count).map(|index| (index as i32, 0..i64::MAX)).collect());
                    known_partitions = count;
                }
            }
        }
        if let Some(latest) = self.latest.as_ref().filter(|_| self.outcome.missing.len() == missing_before) {
            let gone = stretches
                .iter()
                .flat_map(|(&index, read)| latest.range((index, read.start)..(index, read.end)));
            let gone = gone.map(|&(index, offset)| Missing::new(index, offset..offset + 1, Cause::Compacted));
            self.outcome.missing.extend(gone);
        }
        Ok(())
    }

    /// Passes on the warnings. Reading goes on after records that were deleted.
    fn can_follow(&mut self) -> bool {
        if !self.has_warned {
            self.chunk.warnings.extend(self.outcome.undecoded.sentences());
            self.has_warned = !self.chunk.warnings.is_empty();
        }
        if self.outcome.missing.iter().any(|missing| missing.cause != Cause::Deleted) {
            return false;
        }
        self.chunk.warnings.extend(sentences(&std::mem::take(&mut self.outcome.missing)));
        true
    }

    fn note(&mut self, missing: impl IntoIterator<Item = Missing>) {
        for one in missing {
            self.failed
                .extend((one.cause != Cause::Deleted).then(|| (one.partition, one.cause.clone())));
            self.outcome.missing.push(one);
        }
    }

    /// After a [`Halt`] it can be called again with the same record.
    fn visit(&mut self, record: &ConsumerRecord, pass: &mut Pass<'_>) -> Result<(), Halt> {
        let is_before = |bound| match bound {
            Bound::Offset(offset) => record.offset < offset,
            Bound::Time(time_ms) => record.timestamp_ms < time_ms,
        };
        let (Bounds { from, until, .. }, place) = (self.selection.bounds, (record.partition, record.offset));
        if !until.is_none_or(is_before) || self.latest.as_ref().is_some_and(|latest| !latest.contains(&place)) {
            return Ok(());
        }
        let undecoded = &mut self.outcome.undecoded;
        match pass {
            // Also if it is too early: it replaces the value before it.
            Pass::FindLatest(values) => match &record.key {
                Some(key) if self.printer.matching_key(record, undecoded)?.is_some() => values.add(key, record),
                Some(_) => {}
                None => self.outcome.keyless += 1,
            },
            _ if from.is_some_and(is_before) => {}
            Pass::Print => self.chunk.lines += u64::from(self.printer.print(record, undecoded, &mut self.chunk.text)?),
            Pass::FindNewest(newest) => {
                let mut line = Vec::new();
                if newest.admits(record) && self.printer.print(record, undecoded, &mut line)? {
                    newest.add(record, line);
                }
            }
        }
        if let Some(latest) = &mut self.latest {
            latest.remove(&place);
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Closed> {
        let next = Chunk {
            text: Vec::with_capacity(self.chunk.text.len() * 9 / 8),
            progress: self.chunk.progress,
            ..Chunk::default()
        };
        self.out.send(std::mem::replace(&mut self.chunk, next)).await.map_err(|_| Closed)
    }
}

/// Refreshes the topic's metadata until what is returned is dropped.
fn keep_refreshing(origin: Origin) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            tokio::time::sleep(PARTITION_CHECK_INTERVAL).await;
            // The connections report an outage.
            _ = origin.refresh().await;
        }
    });
    task
}
