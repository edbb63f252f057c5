//! Produces lines in transactions: one for the whole input, or one per time interval.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use dohle_client::Producer;
use dohle_records::tombstones::is_unplaced_tombstone;
use tokio::time::Instant;

use super::record_reader::RecordReader;
use super::{ProducerArgs, warn_of_tombstone};
use crate::line_source::lines_of;
use crate::missing_topic::naming_missing;
use crate::stop_signal::{Asked, stop_signal};

/// Lines that were read, and those of them that no commit covers.
#[derive(Default)]
struct Tally {
    read: u64,
    uncommitted: u64,
}

/// A signal ends the tool without a commit: the input is not whole.
pub(super) async fn produce(producer: Producer, reader: &RecordReader, args: &ProducerArgs) -> anyhow::Result<ExitCode> {
    let mut tally = Tally::default();
    let outcome = tokio::select! {
        sent = send_lines(&producer, reader, args, &mut tally) => sent.map(|()| ExitCode::SUCCESS),
        code = stop_signal(Asked::Once) => code,
    };
    tokio::select! {
        // Aborts what is open.
        () = producer.close() => {}
        _ = stop_signal(Asked::Again) => {}
    }
    if tally.uncommitted > 0 {
        // Standard error may be closed.
        let _ = writeln!(
            crate::output::stderr(),
            "{} of {} lines were not committed",
            tally.uncommitted,
            tally.read
        );
    }
    outcome
}

async fn send_lines(producer: &Producer, reader: &RecordReader, args: &ProducerArgs, tally: &mut Tally) -> anyhow::Result<()> {
    let commit_every = args.transaction_duration_ms.map(Duration::from_millis);
    producer.init_transactions().await?;
    let mut blocks = lines_of(std::io::stdin(), std::io::stdin().is_terminal() && std::io::stdout().is_terminal());
    let mut commit_at = None;
    loop {
        let block = tokio::select! {
            biased;
            () = until(commit_at) => {
                commit(producer, tally).await?;
                commit_at = None;
                continue;
            }
            block = blocks.recv() => block,
        };
        let Some(block) = block else { break };
        for line in block? {
            if tally.uncommitted == 0 {
                producer.begin_transaction()?;
                commit_at = commit_every.map(|every| Instant::now() + every);
            }
            tally.read += 1;
            tally.uncommitted += 1;
            send_line(producer, reader, args, line, tally.read).await?;
        }
    }
    commit(producer, tally).await
}

async fn send_line(producer: &Producer, reader: &RecordReader, args: &ProducerArgs, line: Bytes, number: u64) -> anyhow::Result<()> {
    let record = reader.record(line, number)?;
    let is_tombstone = is_unplaced_tombstone(&record);
    let lost = || format!("Line {number} is lost");
    let sent = match number {
        1 => naming_missing(producer.cluster(), Some(&args.topic), producer.send(record)).await,
        _ => producer.send(record).await,
    };
    let delivery = sent.with_context(lost)?;
    if is_tombstone {
        warn_of_tombstone(producer, &args.topic);
    }
    if args.sync {
        delivery.wait().await.with_context(lost)?;
    }
    Ok(())
}

async fn commit(producer: &Producer, tally: &mut Tally) -> anyhow::Result<()> {
    if tally.uncommitted > 0 {
        producer.commit_transaction().await?;
        tally.uncommitted = 0;
    }
    Ok(())
}

async fn until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}
