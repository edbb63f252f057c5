//! The table writers of a workload, and the comparison of their tables with the logs.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use dohle_client::{Admin, TopicPartition};
use dohle_sim_core::violation::{Violation, demand};

use super::{Shared, id_in};
use crate::history::{Checked, History, Log, Logs};
use crate::plan::Client;
use crate::tables::{Table, Tables, version_hint};
use crate::time::secs;
use crate::topics::{self, ARCHIVE, EVENTS, METRICS, TABLE, TRACES};
use crate::{audit, trace};

/// The length of a choice such as `continue:1a2b3c4d`.
const CHOICE_LEN: usize = 17;

pub(crate) fn topics_of(shared: &Shared) -> Vec<&'static str> {
    let mut all = topics::of(shared);
    all.retain(|topic| [EVENTS, TABLE, ARCHIVE, METRICS, TRACES].contains(topic));
    all
}

pub(super) async fn write(shared: &Shared) -> Result<()> {
    let report_progress = async {
        let mut seen = version_hint(EVENTS);
        loop {
            tokio::time::sleep(secs(1)).await;
            let hint = version_hint(EVENTS);
            if hint != seen {
                shared.completed(Client::TableWriter);
            }
            seen = hint;
        }
    };
    let mut tables = Tables::new(&shared.cluster, &topics_of(shared));
    let applied = shared.table_resume.borrow().clone();
    if let Some(choice) = &applied {
        tables = tables.set(&format!("table.{EVENTS}.resume"), choice);
    }
    tokio::select! {
        result = tables.write() => result,
        never = report_progress => never,
        choice = choice_after_a_loss(shared, applied.as_deref()) => {
            shared.table_resume.replace(Some(choice));
            bail!("the operator restarts the writer of a stopped table")
        }
    }
}

/// Waits until the table of [`EVENTS`] has rightly stopped, and returns the setting with which it goes on, as the manual advises.
/// Every writer is restarted with it.
async fn choice_after_a_loss(shared: &Shared, applied: Option<&str>) -> String {
    loop {
        tokio::time::sleep(secs(10)).await;
        if let Some(choice) = shared.table_resume.borrow().clone().filter(|it| applied != Some(it)) {
            return choice;
        }
        if !shared.history.borrow().has_lost_records_of(EVENTS) {
            continue;
        }
        let described = Tables::new(&shared.cluster, &[EVENTS]).run("describe").await.stdout;
        let choice = described.find("continue:").map(|start| &described[start..start + CHOICE_LEN]);
        if let Some(choice) = choice.filter(|it| applied != Some(*it))
            && let Ok(table) = Table::read(EVENTS)
            && let Ok(true) = has_stopped_after_a_loss(shared, EVENTS, &table, &described)
        {
            return choice.to_owned();
        }
    }
}

/// Fails if the table has stopped although faults have destroyed no record that it has passed.
fn has_stopped_after_a_loss(shared: &Shared, topic: &str, table: &Table, described: &str) -> Result<bool> {
    for (index, position) in table.checkpoint.positions.iter().enumerate() {
        let partition = TopicPartition::new(topic, index as i32);
        if described.contains(&format!("{partition} was truncated")) {
            let has_lost = shared.history.borrow().has_lost_record_below(&partition, position.next);
            ensure!(has_lost, "{partition} has lost nothing below {position:?}: {described}");
            trace::count("tables: stopped after a loss of records");
            return Ok(true);
        }
    }
    Ok(false)
}

/// An error means that the table is still behind. It may stop only if faults have destroyed a record that it has passed.
pub(crate) async fn check(shared: &Shared, admin: &Admin, topic: &str, logs: &Logs) -> Result<()> {
    let tables = Tables::new(&shared.cluster, &[topic]);
    let described = tables.run("describe").await;
    let table = Table::read(topic)?;
    let has_stopped_before = topic == EVENTS && shared.table_resume.borrow().is_some();
    if has_stopped_after_a_loss(shared, topic, &table, &described.stdout)? || has_stopped_before {
        shared.check(|history| compare(history, topic, &table, &Logs::new()));
        return Ok(());
    }
    ensure!(described.status == 0 && described.stdout.contains("running"), "{described:?}");
    for (partition, log) in logs.iter().filter(|(partition, _)| *partition.topic == *topic) {
        let next = table.checkpoint.positions.get(partition.partition as usize).map(|it| it.next);
        ensure!(
            next.unwrap_or(0) >= log.end,
            "the table is at {next:?} of {partition}, which ends at {}",
            log.end
        );
    }
    let mut logs = logs.clone();
    if logs
        .iter()
        .any(|(partition, log)| *partition.topic == *topic && lacks_a_row(&table, partition, log))
    {
        // Compaction or retention may have removed a record after `logs` was read, and before the table's writer reached it.
        let later = audit::logs(admin, shared).await?;
        shared.check(|history| history.check_logs(&later));
        for (partition, log) in &mut logs {
            log.records.retain(|record| later[partition].records.binary_search(record).is_ok());
        }
    }
    shared.check(|history| compare(history, topic, &table, &logs));
    let verified = tables.run("verify").await;
    ensure!(verified.status == 0, "{verified:?}");
    Ok(())
}

fn lacks_a_row(table: &Table, partition: &TopicPartition, log: &Log) -> bool {
    let rows = table.rows.iter().filter(|row| row.partition == partition.partition);
    let offsets = BTreeSet::from_iter(rows.map(|row| row.offset));
    log.records.iter().any(|(offset, _)| !offsets.contains(offset))
}

/// Each row is a committed record, once. A record has no row only if it was compacted, or deleted and reported as missed.
pub(crate) fn compare(history: &mut History, topic: &str, table: &Table, logs: &Logs) -> Checked {
    let mut rows = BTreeSet::new();
    for row in &table.rows {
        let (partition, offset) = (TopicPartition::new(topic, row.partition), row.offset);
        let id = id_in(&row.value).ok_or_else(|| Violation(format!("corrupt row: {row:?} of {topic}")))?;
        demand!(rows.insert((row.partition, offset, id)), "doubled row: {offset} of {partition}");
        history.read(&partition, offset, id)?;
    }
    let checkpoint = &table.checkpoint;
    demand!(
        checkpoint.rows == rows.len() as i64,
        "wrong row count: {} in {checkpoint:?}",
        rows.len()
    );
    let mut missed = 0;
    for (partition, log) in logs.iter().filter(|(partition, _)| *partition.topic == *topic) {
        let has_row = |&(offset, id): &_| rows.contains(&(partition.partition, offset, id));
        if let Some((offset, id)) = log.records.iter().find(|record| !has_row(record)) {
            return Err(Violation(format!("record without a row: {id} at {offset} of {partition}")));
        }
        // A new table starts at the oldest record that is left.
        let since_first_row = history.records_in(partition).skip_while(|record| !has_row(record));
        // A truncation goes unnoticed if retention deletes all offsets that the table has read.
        missed += since_first_row
            .filter(|record| history.is_committed(record.1) && !has_row(record) && !history.reuses_an_offset(record.1))
            .count() as i64;
    }
    demand!(
        missed <= checkpoint.missed_offsets || topic == TABLE,
        "unreported gap: {missed} records of {topic} have no row, with {checkpoint:?}"
    );
    Ok(())
}
