//! Sends the records of `produce`, and keeps account of which lines were written.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use clap::ValueEnum;
use dohle_client::producer::partitioner::partition_for_key;
use dohle_client::producer::{DeliveryRun, ProduceError};
use dohle_client::{Producer, ProducerRecord};
use dohle_records::scan::Origin;
use dohle_records::tombstones::{Spread, Tombstones, is_unplaced_tombstone};
use tokio::time::Instant;

use crate::limits::{DELIVERIES_PENDING_MAX, FAILED_LINES_SHOWN_MAX};

const ABORT_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Partitioner {
    /// As Java's clients do
    Murmur2,
    /// As librdkafka does, under the clients for Python, Go, .NET and others
    Crc32,
}

pub(super) struct Writer {
    producer: Producer,
    topic: Arc<str>,
    partitioner: Partitioner,
    partitions: usize,
    transaction: Option<Transaction>,
    /// Records that are not yet with the producer, from the last block of input.
    unsent: Vec<ProducerRecord>,
    /// In the order of the input.
    pending: VecDeque<DeliveryRun>,
    /// The line of each pending record, and then of each unsent one.
    lines: VecDeque<u64>,
    sent: u64,
    last_line: u64,
    written: u64,
    /// The first few.
    failures: Vec<(u64, ProduceError)>,
    tombstones: Tombstones,
    spread: Spread,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Transaction {
    Open,
    /// Its commit was asked for, and not confirmed.
    Committing,
    Committed,
}

impl Writer {
    pub(super) async fn begin(producer: Producer, origin: Origin, partitioner: Partitioner, is_atomic: bool) -> anyhow::Result<Writer> {
        if is_atomic {
            producer.init_transactions().await.context("Unable to begin a transaction")?;
            producer.begin_transaction()?;
        }
        Ok(Writer {
            producer,
            topic: origin.topic.name.clone(),
            partitioner,
            partitions: origin.topic.partitions.len(),
            tombstones: Tombstones::new(origin),
            transaction: is_atomic.then_some(Transaction::Open),
            unsent: Vec::new(),
            pending: VecDeque::new(),
            lines: VecDeque::new(),
            sent: 0,
            last_line: 0,
            written: 0,
            failures: Vec::new(),
            spread: Spread::default(),
        })
    }

    pub(super) fn is_uncommitted(&self) -> bool {
        matches!(self.transaction, Some(Transaction::Open | Transaction::Committing))
    }

    pub(super) fn sent(&self) -> u64 {
        self.sent
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    /// [`Writer::keep_up`] or [`Writer::end`] sends it.
    pub(super) fn add(&mut self, line: u64, mut record: ProducerRecord, other_keys: Vec<Bytes>) {
        let is_tombstone = is_unplaced_tombstone(&record);
        if let (None, Some(key)) = (record.partition, &record.key) {
            record.partition = Some(match self.partitioner {
                Partitioner::Murmur2 => partition_for_key(key, self.partitions),
                Partitioner::Crc32 => (crc32fast::hash(key) as usize % self.partitions) as i32,
            });
        }
        if is_tombstone {
            self.tombstones.add(record.clone(), other_keys);
        }
        self.unsent.push(record);
        self.lines.push_back(line);
    }

    /// Cancel-safe. After an error, the records from the failed one on are dropped.
    async fn send(&mut self) -> anyhow::Result<()> {
        while !self.unsent.is_empty() {
            let first = self.lines.len() - self.unsent.len();
            let mut runs = self.producer.send_ready(&self.unsent);
            if runs.is_empty() {
                match self.producer.send(self.unsent[0].clone()).await {
                    Ok(delivery) => runs.push(delivery.into()),
                    Err(error) => {
                        let error = anyhow::Error::from(error).context(format!("Line {}", self.lines[first]));
                        self.lines.truncate(first);
                        self.tombstones.forget(self.unsent.drain(..));
                        return Err(error);
                    }
                }
            }
            let count: usize = runs.iter().map(DeliveryRun::record_count).sum();
            self.unsent.drain(..count);
            self.pending.extend(runs);
            (self.sent, self.last_line) = (self.sent + count as u64, self.lines[first + count - 1]);
        }
        Ok(())
    }

    /// Call it between blocks of lines. Bounds what is pending, and notices new partitions.
    pub(super) async fn keep_up(&mut self) -> anyhow::Result<()> {
        self.send().await?;
        while self.lines.len() > DELIVERIES_PENDING_MAX || self.pending.front().is_some_and(|first| first.failures().is_some()) {
            self.settle_first().await;
        }
        if let Some(topic) = self.producer.cluster().metadata().topic(&self.topic) {
            self.partitions = self.partitions.max(topic.partitions.len());
        }
        if self.tombstones.due().is_some_and(|due| due <= Instant::now()) {
            self.spread_tombstones().await?;
        }
        Ok(())
    }

    /// For a pause in the input. Returns once a line has failed, or [`Writer::keep_up`] has work. Cancel-safe.
    pub(super) async fn idle(&mut self) {
        while !self.pending.is_empty() {
            self.settle_first().await;
            if self.has_failed() {
                return;
            }
        }
        match self.tombstones.due() {
            Some(due) => tokio::time::sleep_until(due).await,
            None => std::future::pending().await,
        }
    }

    async fn settle_first(&mut self) {
        let Some(run) = self.pending.front() else { return };
        let failures = run.wait().await;
        self.written += (run.record_count() - failures.len()) as u64;
        let failures = failures.into_iter().take(FAILED_LINES_SHOWN_MAX - self.failures.len());
        self.failures
            .extend(failures.map(|(position, error)| (self.lines[position], error)));
        self.lines.drain(..run.record_count());
        self.pending.pop_front();
    }

    async fn spread_tombstones(&mut self) -> anyhow::Result<()> {
        let spread = self.tombstones.spread(&self.producer).await;
        let spread = spread.context("The deleted keys may remain in other partitions until the command succeeds")?;
        self.spread.copies += spread.copies;
        self.spread.unknown_keys += spread.unknown_keys;
        Ok(())
    }

    /// Waits for all that was sent. A transaction is committed only if the input `is_whole`.
    pub(super) async fn end(&mut self, is_whole: bool) -> anyhow::Result<()> {
        let ended = self.complete(is_whole).await;
        if self.transaction == Some(Transaction::Open) {
            // Otherwise it times out.
            let _ = tokio::time::timeout(ABORT_WAIT, self.producer.abort_transaction()).await;
        }
        ended
    }

    async fn complete(&mut self, is_whole: bool) -> anyhow::Result<()> {
        if self.transaction.is_some() && !is_whole {
            return Ok(());
        }
        let sent = self.send().await;
        self.producer.flush().await;
        while !self.pending.is_empty() {
            self.settle_first().await;
        }
        if self.transaction.is_some() && self.has_failed() {
            return Ok(());
        }
        self.spread_tombstones().await?;
        sent?;
        if self.transaction.is_some() {
            self.transaction = Some(Transaction::Committing);
            self.producer.commit_transaction().await.context("The commit failed")?;
            self.transaction = Some(Transaction::Committed);
        }
        Ok(())
    }

    /// The lines that failed, and how many were written.
    pub(super) fn report(&self, is_whole: bool) -> Vec<String> {
        // In a transaction, one failure causes the others.
        let shown = if self.transaction.is_some() { 1 } else { FAILED_LINES_SHOWN_MAX };
        let mut lines = Vec::from_iter(
            self.failures
                .iter()
                .take(shown)
                .map(|(line, error)| format!("Line {line}: {error}")),
        );
        let (topic, records) = (&self.topic, counted(self.written, "record"));
        lines.push(match self.transaction {
            Some(Transaction::Open) => format!("Wrote no record to {topic}: the transaction was not committed."),
            Some(Transaction::Committing) => format!("Either all {records} are in {topic}, or none. `dohle consume` shows which."),
            _ if self.written < self.sent => format!(
                "Wrote {records} to {topic}: those up to line {}, except {} that failed. Lines behind a failed one may be among them.",
                self.last_line,
                self.sent - self.written
            ),
            _ if is_whole || self.sent == 0 => format!("Wrote {records} to {topic}."),
            _ => format!("Wrote {records} to {topic}, up to line {}.", self.last_line),
        });
        if matches!(self.transaction, None | Some(Transaction::Committed)) {
            let Spread { copies, unknown_keys } = self.spread;
            let (tombstones, keys) = (
                counted(copies as u64, "more tombstone"),
                counted(unknown_keys as u64, "deleted key"),
            );
            lines.extend((copies > 0).then(|| format!("Wrote {tombstones}, for keys that also lay in other partitions.")));
            lines.extend((unknown_keys > 0).then(|| format!("The topic had no value for {keys}.")));
        }
        lines
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
