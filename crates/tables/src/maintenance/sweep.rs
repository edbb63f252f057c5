//! Deletes our files that no snapshot uses. This is the only code that deletes data files and manifests.
//!
//! Age alone proves nothing, because a writer can pause for any time before its commit. A file must also be fenced in the very version of
//! the table whose snapshots were searched for it.

use std::collections::BTreeSet;

use dohle_service::clock::now_ms;
use dohle_table::{Change, Intent, OwnFile, TableMetadata, allows_removal};

use super::load;
use crate::error::Result;
use crate::limits::LISTED_PER_PAGE;
use crate::snapshot;
use crate::table::Table;

pub(super) async fn run(table: &Table) -> Result<()> {
    let cutoff_ms = now_ms() - table.settings.orphan_retention_ms;
    if let Some(fence) = delete_fenced(table, cutoff_ms).await? {
        snapshot::commit(table, &fence, &BTreeSet::new(), false).await?;
        delete_fenced(table, cutoff_ms).await?;
    }
    Ok(())
}

/// Returns the fence that the remaining unused files need, if there are any.
async fn delete_fenced(table: &Table, cutoff_ms: i64) -> Result<Option<Change>> {
    let Some(version) = load(table).await?.filter(|version| allows_removal(&version.metadata)) else {
        return Ok(None);
    };
    let metadata = &version.metadata;
    let used = used_files(table, metadata).await?;
    let mut needs_fence = false;
    for folder in ["data", "metadata"] {
        let path = format!("{}/{folder}", metadata.location);
        let (store, folder) = table.files().locate(&path)?;
        let mut after: Option<String> = None;
        loop {
            let page = store.list(folder, after.as_deref(), LISTED_PER_PAGE).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            let mut unused = Vec::new();
            for file in page {
                match OwnFile::parse(metadata, &file.name).filter(|own| own.created_ms < cutoff_ms && !used.contains(own)) {
                    Some(own) if own.is_fenced(metadata) => unused.push(file.name),
                    Some(_) => needs_fence = true,
                    None => {}
                }
            }
            for result in store.delete(&unused).await {
                result?;
                table.status.lock().swept_files += 1;
            }
        }
        store.delete_unfinished_in(folder).await?;
    }
    Ok(needs_fence.then_some(Change::new(metadata, Intent::Fence(cutoff_ms))?))
}

/// Fails unless every manifest of every snapshot can be read.
async fn used_files(table: &Table, metadata: &TableMetadata) -> Result<BTreeSet<OwnFile>> {
    let mut used = BTreeSet::new();
    let mut visited = BTreeSet::new();
    for snapshot in metadata.snapshots.values() {
        used.extend(OwnFile::parse(metadata, &snapshot.manifest_list));
        for manifest in table.files().manifests(Some(snapshot)).await? {
            if visited.insert(manifest.path.clone()) {
                used.extend(OwnFile::parse(metadata, &manifest.path));
                for entry in table.files().live_entries(&manifest).await? {
                    used.extend(OwnFile::parse(metadata, &entry.file.path));
                }
            }
        }
    }
    Ok(used)
}
