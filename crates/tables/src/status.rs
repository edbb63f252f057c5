//! What a process knows of one table, for its metrics and for `describe`.

use dohle_table::Checkpoint;
use serde_json::{Value as Json, json};

use crate::error::Error;

#[derive(Clone, Default)]
pub(crate) struct Status {
    /// Whether this process writes the table.
    pub(crate) is_owner: bool,
    /// Why the table makes no progress.
    pub(crate) error: Option<Error>,
    pub(crate) maintenance_error: Option<String>,
    /// As of the last load or commit.
    pub(crate) checkpoint: Option<Checkpoint>,
    pub(crate) data_files: Option<i64>,
    pub(crate) lag: Option<i64>,
    pub(crate) commits: i64,
    pub(crate) conflicts: i64,
    pub(crate) merged_files: i64,
    pub(crate) swept_files: i64,
}

impl Status {
    /// The errors, as the metadata of the group's offset for partition 0. That is how `describe` learns them from any machine.
    pub(crate) fn to_report(&self) -> String {
        let is_stopped = matches!(self.error, Some(Error::Stopped(_)));
        json!({"stopped": is_stopped, "error": self.error.as_ref().map(Error::to_string), "maintenance": self.maintenance_error})
            .to_string()
    }

    pub(crate) fn from_report(text: &str) -> Status {
        let report: Json = serde_json::from_str(text).unwrap_or_default();
        let kind = if report["stopped"].as_bool() == Some(true) {
            Error::Stopped
        } else {
            Error::Unavailable
        };
        Status {
            error: report["error"].as_str().map(str::to_owned).map(kind),
            maintenance_error: report["maintenance"].as_str().map(crate::error::printable),
            ..Status::default()
        }
    }
}
