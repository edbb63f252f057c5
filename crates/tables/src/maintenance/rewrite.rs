//! Drops old partitions, and merges our small files and the manifests.

use std::collections::{BTreeMap, BTreeSet};

use dohle_service::bulk;
use dohle_service::clock::now_ms;
use dohle_table::{Change, DataFile, Intent, ManifestFile, Merger, OwnFile, TableMetadata, manifests_to_merge, merge_groups};

use crate::error::{Error, Result};
use crate::files::unreadable;
use crate::limits::{COMMIT_FILES_MAX, MERGED_TARGETS_MAX};
use crate::session::upload;
use crate::snapshot;
use crate::table::Table;

pub(super) enum Outcome {
    NothingToDo,
    /// The change is committed, or has given way to another engine's.
    Done,
    MoreToDo,
}

/// The files of a snapshot that need maintenance, without their statistics.
#[derive(Default)]
struct Survey {
    expired: Vec<DataFile>,
    small: Vec<DataFile>,
    /// The index of each file's manifest, by the file's path.
    listed_in: BTreeMap<String, usize>,
}

/// Makes at most one commit.
pub(super) async fn run(table: &Table, metadata: &TableMetadata) -> Result<Outcome> {
    let manifests = table.files().manifests(metadata.current()).await?;
    let Survey { expired, small, listed_in } = survey(table, metadata, &manifests).await?;
    let mut change = Change::new(metadata, Intent::Rewrite)?;
    let mut outcome = Outcome::Done;
    let mut failure = None;
    let by_path = |file: DataFile| (file.path.clone(), file);
    if expired.is_empty() {
        let target_bytes = table.target_file_bytes() as i64;
        for group in merge_groups(small, target_bytes) {
            let bytes: i64 = change.added.iter().map(|file| file.size).sum();
            if change.removed.len() >= COMMIT_FILES_MAX || bytes >= MERGED_TARGETS_MAX * target_bytes {
                outcome = Outcome::MoreToDo;
                break;
            }
            match merge(table, metadata, &group).await {
                Ok(file) => {
                    change.added.push(file);
                    change.removed.extend(group.into_iter().map(by_path));
                }
                // A damaged file must not keep other partitions from being merged.
                Err(error @ Error::Stopped(_)) => failure = Some(error),
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
        }
    } else {
        change.intent = Intent::Delete;
        change.removed.extend(expired.into_iter().take(COMMIT_FILES_MAX).map(by_path));
        outcome = Outcome::MoreToDo;
    }
    if change.removed.is_empty() && manifests_to_merge(metadata, &manifests).is_empty() {
        return failure.map_or(Ok(Outcome::NothingToDo), Err);
    }
    let mut unaffected = BTreeSet::new();
    unaffected.extend(manifests.iter().map(|manifest| manifest.path.clone()));
    for path in change.removed.keys() {
        unaffected.remove(&manifests[listed_in[path]].path);
    }
    if snapshot::commit(table, &change, &unaffected, false).await?.is_none() {
        table.info("maintenance is put off, because its files have changed meanwhile");
        outcome = Outcome::Done;
    } else if matches!(change.intent, Intent::Delete) {
        let rows: i64 = change.removed.values().map(|file| file.record_count).sum();
        table.info(&format!("dropped {rows} rows that are older than partition.retention.ms"));
        if change.removed.keys().any(|path| OwnFile::parse(metadata, path).is_none()) {
            table.warn("another engine has written some of the dropped files. They stay in the store until it removes orphan files");
        }
    } else {
        table.status.lock().merged_files += change.removed.len() as i64;
    }
    failure.map_or(Ok(outcome), Err)
}

async fn survey(table: &Table, metadata: &TableMetadata, manifests: &[ManifestFile]) -> Result<Survey> {
    let cutoff_ms = table
        .settings
        .partition_retention_ms
        .map_or(i64::MIN, |retention_ms| now_ms() - retention_ms);
    let mut survey = Survey::default();
    let mut partitions_with_deletes = BTreeSet::new();
    let mut has_deletes_anywhere = false;
    for (index, manifest) in manifests.iter().enumerate() {
        if manifest.spec_id != metadata.spec.id {
            has_deletes_anywhere |= manifest.has_deletes;
            continue;
        }
        for entry in table.files().live_entries(manifest).await? {
            let mut file = entry.file;
            file.metrics.clear();
            let end_ms = metadata
                .spec
                .field
                .as_ref()
                .zip(file.partition)
                .map(|(field, value)| field.transform.end_ms(value));
            let list = if manifest.has_deletes {
                partitions_with_deletes.insert(file.partition);
                continue;
            } else if end_ms.is_some_and(|end_ms| end_ms <= cutoff_ms) {
                &mut survey.expired
            } else if file.size < table.target_file_bytes() as i64 / 2 && OwnFile::parse(metadata, &file.path).is_some() {
                &mut survey.small
            } else {
                continue;
            };
            survey.listed_in.insert(file.path.clone(), index);
            list.push(file);
        }
    }
    // A delete file does not apply to a merged file, so its rows would come back.
    survey
        .small
        .retain(|file| !has_deletes_anywhere && !partitions_with_deletes.contains(&file.partition));
    Ok(survey)
}

async fn merge(table: &Table, metadata: &TableMetadata, group: &[DataFile]) -> Result<DataFile> {
    let _merging = table.process.budget.merging.lock().await;
    let mut merger = Merger::new(&metadata.schema, group[0].partition)?.with_buffer(table.process.budget.file_bytes_max() / 2);
    // Names sort by time, and rows in that order have narrower bounds.
    let mut paths = BTreeSet::new();
    paths.extend(group.iter().map(|file| file.path.clone()));
    for path in paths {
        let bytes = table.files().read(&path).await?;
        bulk::run_long(|| merger.add(bytes)).map_err(|error| unreadable(&path, &error))?;
    }
    let merged = bulk::run_long(|| merger.finish())?;
    let rows: i64 = group.iter().map(|file| file.record_count).sum();
    if merged.file.record_count != rows {
        return Err(Error::Stopped(format!(
            "{} and the files beside it do not have the rows that the manifests list",
            group[0].path
        )));
    }
    upload(table, metadata, merged, false).await
}
