//! `dohle tables verify`: reads the offsets in the data files and the committed records of the topic, and compares them.

use std::collections::BTreeMap;

use dohle_client::ConsumerRecord;
use dohle_service::clock::now_ms;
use dohle_table::{Checkpoint, TableMetadata, read_offsets};

use crate::command::Report;
use crate::error::{Error, Result};
use crate::files::unreadable;
use crate::table::Table;
use crate::topic::Topic;

pub(crate) const COLUMNS: &[&str] = &["table", "rows", "records", "missing", "duplicates", "unexpected"];

/// Pairs of partition and offset, in about two bits each.
#[derive(Default)]
struct OffsetSet(BTreeMap<(i32, i64), [u64; 8]>);

/// The rows or records with one kind of fault.
#[derive(Default)]
struct Faults {
    count: i64,
    first: Option<(i32, i64)>,
}

#[derive(Default)]
struct Rows {
    count: i64,
    offsets: OffsetSet,
    duplicates: Faults,
    /// The rows at or after the checkpoint, which would be written again.
    unexpected: Faults,
}

impl OffsetSet {
    /// Returns whether the pair is new.
    fn insert(&mut self, partition: i32, offset: i64) -> bool {
        let word = &mut self.0.entry((partition, offset >> 9)).or_default()[(offset >> 6) as usize % 8];
        let before = *word;
        *word |= 1 << (offset & 63);
        *word != before
    }
}

impl Faults {
    fn add(&mut self, partition: i32, offset: i64) {
        self.count += 1;
        self.first.get_or_insert((partition, offset));
    }
}

/// Fails unless each committed record that the topic has before the checkpoint is exactly one row.
pub(crate) async fn run(table: &Table, report: &mut Report) -> Result<()> {
    let version = table.catalog().load(table.name()).await?;
    let metadata = version
        .ok_or_else(|| Error::Stopped("the table does not exist".to_owned()))?
        .metadata;
    let stored = table
        .checkpoint(&metadata)?
        .ok_or_else(|| Error::Stopped("nothing has been committed to the table".to_owned()))?;
    let topic = Topic::look_up(table).await?;
    let checkpoint = topic.resume(Some(stored)).await?.checkpoint;
    let mut rows = read_rows(table, &metadata, &checkpoint, report).await?;
    let starts = topic.starts().await?;
    let ranges: Vec<_> = starts
        .into_iter()
        .zip(&checkpoint.positions)
        .map(|(start, position)| start..position.next)
        .collect();
    let dropped_before_ms = table
        .settings
        .partition_retention_ms
        .map_or(i64::MIN, |retention_ms| now_ms() - retention_ms);
    let mut records = 0_i64;
    let mut missing = Faults::default();
    let mut compare = |record: &ConsumerRecord| {
        if record.timestamp_ms >= dropped_before_ms {
            records += 1;
            if rows.offsets.insert(record.partition, record.offset) {
                missing.add(record.partition, record.offset);
            }
        }
    };
    Box::pin(topic.scan(&ranges, &mut compare)).await?;
    report.cells["rows"] = rows.count.into();
    report.cells["records"] = records.into();
    report.notes.extend(caveats(table, &checkpoint));
    let mut found = Vec::new();
    for (column, faults, what) in [
        ("missing", missing, "has no row"),
        ("duplicates", rows.duplicates, "has several rows"),
        ("unexpected", rows.unexpected, "has a row, but has not been read"),
    ] {
        report.cells[column] = faults.count.into();
        found.extend(
            faults
                .first
                .map(|(partition, offset)| format!("offset {offset} of {}-{partition} {what}", topic.source.topic)),
        );
    }
    if found.is_empty() {
        Ok(())
    } else {
        Err(Error::Stopped(found.join("; ")))
    }
}

async fn read_rows(table: &Table, metadata: &TableMetadata, checkpoint: &Checkpoint, report: &mut Report) -> Result<Rows> {
    let mut rows = Rows::default();
    let mut has_deletes = false;
    // An earlier topic may have had more partitions.
    let is_reused = checkpoint.positions.iter().any(|position| position.reused_below > 0);
    for manifest in table.files().manifests(metadata.current()).await? {
        for entry in table.files().live_entries(&manifest).await? {
            if manifest.has_deletes {
                has_deletes = true;
                break;
            }
            let path = &entry.file.path;
            let offsets = read_offsets(table.files().read(path).await?, &metadata.schema).map_err(|error| unreadable(path, &error))?;
            for (partition, offset) in offsets {
                rows.count += 1;
                let is_new = rows.offsets.insert(partition, offset);
                match checkpoint.positions.get(partition as usize) {
                    None if is_reused => {}
                    Some(position) if offset < position.reused_below || (is_new && offset < position.next) => {}
                    _ if is_new => rows.unexpected.add(partition, offset),
                    _ => rows.duplicates.add(partition, offset),
                }
            }
        }
    }
    if has_deletes {
        report
            .notes
            .push("the table has delete files, and the rows that they hide are counted too".to_owned());
    }
    Ok(rows)
}

/// What a user must know to judge the counts.
fn caveats(table: &Table, checkpoint: &Checkpoint) -> Vec<String> {
    let mut notes = Vec::new();
    if checkpoint.error_rows > 0 {
        notes.push(format!(
            "{} records could not be decoded; see the column kafka_error",
            checkpoint.error_rows
        ));
    }
    if checkpoint.missed_offsets > 0 {
        notes.push(format!("{} offsets were deleted before they were read", checkpoint.missed_offsets));
    }
    if checkpoint.positions.iter().any(|position| position.reused_below > 0) {
        notes.push("offsets that an earlier topic or log has used too are not checked for duplicates".to_owned());
    }
    if table.settings.partition_retention_ms.is_some() {
        notes
            .push("records older than partition.retention.ms are skipped; a newer one in a dropped partition counts as missing".to_owned());
    }
    notes
}
