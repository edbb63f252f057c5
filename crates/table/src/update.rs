//! An atomic change of a table's metadata: as a request to a REST catalog, or as the next metadata file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use crate::metadata::items;
use crate::{FormatError, TableMetadata};

/// The earlier metadata files that a table without a catalog keeps.
pub const PREVIOUS_VERSIONS_MAX: usize = 100;

/// A change that is valid only for the version of the table that it was made from.
#[derive(Debug, Clone, Default)]
pub struct Update {
    /// The new current schema, and the last column id with it.
    pub(crate) schema: Option<(Json, i32)>,
    /// The new head of `main`.
    pub(crate) snapshot: Option<Json>,
    pub(crate) properties: BTreeMap<&'static str, String>,
    pub(crate) expired: BTreeSet<i64>,
}

impl Update {
    /// The `CommitTableRequest` of the REST API.
    pub fn to_request(&self, base: &TableMetadata) -> Json {
        let mut requirements = vec![
            json!({"type": "assert-table-uuid", "uuid": base.uuid}),
            json!({"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": base.current_snapshot_id}),
        ];
        let mut updates = Vec::new();
        if let Some((schema, last_column_id)) = &self.schema {
            requirements.push(json!({"type": "assert-last-assigned-field-id", "last-assigned-field-id": base.last_column_id}));
            requirements.push(json!({"type": "assert-current-schema-id", "current-schema-id": base.schema_id}));
            updates.push(json!({"action": "add-schema", "schema": schema, "last-column-id": last_column_id}));
            updates.push(json!({"action": "set-current-schema", "schema-id": -1}));
        }
        if let Some(snapshot) = &self.snapshot {
            updates.push(json!({"action": "add-snapshot", "snapshot": snapshot}));
            let mut branch = moved_branch(base, snapshot);
            branch["action"] = "set-snapshot-ref".into();
            branch["ref-name"] = "main".into();
            updates.push(branch);
        }
        if !self.properties.is_empty() {
            updates.push(json!({"action": "set-properties", "updates": self.properties}));
        }
        // Catalogs on older releases of Iceberg accept one snapshot in each update.
        updates.extend(
            self.expired
                .iter()
                .map(|id| json!({"action": "remove-snapshots", "snapshot-ids": [id]})),
        );
        json!({"requirements": requirements, "updates": updates})
    }

    /// The version that follows `base`, which is stored at `base_path`.
    pub fn apply(&self, base: &TableMetadata, base_path: &str, now_ms: i64) -> Result<TableMetadata, FormatError> {
        let mut document = base.document.clone();
        // Readers refuse logs whose times go back.
        let mut now_ms = now_ms.max(base.last_updated_ms);
        if let Some((schema, last_column_id)) = &self.schema {
            list(&mut document, "schemas").push(schema.clone());
            document["current-schema-id"] = schema["schema-id"].clone();
            document["last-column-id"] = (*last_column_id).into();
        }
        if let Some(snapshot) = &self.snapshot {
            now_ms = snapshot["timestamp-ms"].as_i64().unwrap_or(now_ms);
            list(&mut document, "snapshots").push(snapshot.clone());
            list(&mut document, "snapshot-log").push(json!({"snapshot-id": snapshot["snapshot-id"], "timestamp-ms": now_ms}));
            document["current-snapshot-id"] = snapshot["snapshot-id"].clone();
            document["last-sequence-number"] = snapshot["sequence-number"].clone();
            document["refs"]["main"] = moved_branch(base, snapshot);
        }
        for (key, value) in &self.properties {
            document["properties"][*key] = value.as_str().into();
        }
        let is_expired = |item: &Json| item["snapshot-id"].as_i64().is_some_and(|id| self.expired.contains(&id));
        for key in ["snapshots", "statistics", "partition-statistics"] {
            list(&mut document, key).retain(|item| !is_expired(item));
        }
        // A hole in this log would make time travel pick a wrong snapshot.
        if let Some(last) = items(&document["snapshot-log"]).iter().rposition(is_expired) {
            list(&mut document, "snapshot-log").drain(..=last);
        }
        let log = list(&mut document, "metadata-log");
        log.push(json!({"metadata-file": base_path, "timestamp-ms": base.last_updated_ms}));
        log.drain(..log.len().saturating_sub(PREVIOUS_VERSIONS_MAX));
        document["last-updated-ms"] = now_ms.into();
        TableMetadata::from_json(document)
    }
}

/// The branch `main` at `snapshot`, with the retention settings that it has.
fn moved_branch(base: &TableMetadata, snapshot: &Json) -> Json {
    let mut branch = base.document["refs"]["main"].clone();
    branch["type"] = "branch".into();
    branch["snapshot-id"] = snapshot["snapshot-id"].clone();
    branch
}

fn list<'a>(document: &'a mut Json, key: &str) -> &'a mut Vec<Json> {
    if !document[key].is_array() {
        document[key] = Json::Array(Vec::new());
    }
    document[key].as_array_mut().expect("it was just made a list")
}
