//! The ids of the topics that a component reads, on disk. A deleted topic takes its committed offsets with it, so nothing else would tell an
//! agent that a topic was recreated while it was not running.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_client::consumer::TopicIdentity;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::dead_letters::home;
use crate::in_memory::{self, Marker};
use crate::installation::create_private_dir;
use crate::loss::Losses;
use crate::settings::Settings;

pub(super) type Identities = BTreeMap<Arc<str>, TopicIdentity>;

#[derive(Debug, Clone)]
pub(crate) struct TopicFile {
    path: PathBuf,
}

#[derive(Serialize, Deserialize)]
struct Content {
    /// Cluster id and group. What was known of others does not apply.
    reader: String,
    topics: BTreeMap<String, Entry>,
    /// False in the files of 0.4.0 and earlier.
    #[serde(default)]
    tagged_ids: bool,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    id: String,
    first_new_partition: i32,
}

impl TopicFile {
    /// `kind` is `source` or `channel`.
    pub(crate) fn of(kind: &str, settings: &Settings) -> TopicFile {
        let name = format!("{}.{kind}.{}.json", settings.local_name(), settings.name());
        TopicFile {
            path: home().join(".flume/topics").join(name.replace('/', "_")),
        }
    }

    /// Whether its last writer was a release whose event ids have no tags.
    pub(crate) fn predates_tags(&self) -> bool {
        let content = fs::read(&self.path)
            .ok()
            .and_then(|bytes| serde_json::from_slice::<Content>(&bytes).ok());
        content.is_some_and(|content| !content.tagged_ids)
    }

    /// The path of another file of the same component.
    pub(crate) fn sibling(&self, extension: &str) -> PathBuf {
        self.path.with_extension(extension)
    }

    /// `None` if this reader has never joined its group here.
    pub(super) fn read(&self, reader: &str) -> Option<Identities> {
        let read = fs::read(&self.path).and_then(|bytes| Ok(serde_json::from_slice::<Content>(&bytes)?));
        let content = read.inspect_err(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                self.warn("read", error);
            }
        });
        let content = content.ok().filter(|content| content.reader == reader)?;
        let identity = |(name, Entry { id, first_new_partition }): (String, Entry)| {
            let id = Uuid::parse_str(&id).ok()?;
            Some((name.into(), TopicIdentity { id, first_new_partition }))
        };
        Some(content.topics.into_iter().filter_map(identity).collect())
    }

    pub(super) fn write(&self, reader: &str, identities: &Identities) {
        let entry = |(name, identity): (&Arc<str>, &TopicIdentity)| {
            let (id, first_new_partition) = (identity.id.to_string(), identity.first_new_partition);
            (name.to_string(), Entry { id, first_new_partition })
        };
        let content = Content {
            reader: reader.to_owned(),
            topics: identities.iter().map(entry).collect(),
            tagged_ids: true,
        };
        // The sinks of a channel share its file.
        let temporary = self.path.with_extension(Uuid::new_v4().simple().to_string());
        if let Err(error) = self.replace(&temporary, &content) {
            let _ = fs::remove_file(temporary);
            self.warn("write", &error);
        }
    }

    /// For as long as events of a deleted topic are only in memory.
    pub(super) fn marker(&self) -> Option<Marker> {
        let (folder, name) = self.folder_and_name()?;
        Marker::create(folder, name)
            .inspect_err(|error| self.warn("write beside", error))
            .ok()
    }

    pub(super) fn record_crashes(&self, losses: &Losses) {
        if let Some((folder, name)) = self.folder_and_name() {
            in_memory::record_crashes(folder, name, losses);
        }
    }

    fn folder_and_name(&self) -> Option<(&Path, &str)> {
        Some((self.path.parent()?, self.path.file_stem()?.to_str()?))
    }

    fn replace(&self, temporary: &Path, content: &Content) -> io::Result<()> {
        create_private_dir(self.path.parent().unwrap_or(Path::new(".")))?;
        let mut file = File::create(temporary)?;
        file.write_all(&serde_json::to_vec(content)?)?;
        file.sync_data()?;
        fs::rename(temporary, &self.path)
    }

    fn warn(&self, action: &str, error: &io::Error) {
        let path = self.path.display();
        tracing::warn!("cannot {action} {path}, so a topic that is recreated while the agent is stopped goes unnoticed: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_apply_to_the_same_cluster_and_group_only() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("topics/a1.source.r1.json");
        let file = TopicFile { path };
        let identity = TopicIdentity {
            id: Uuid::from_u128(7),
            first_new_partition: 3,
        };
        let identities = Identities::from([("t".into(), identity)]);
        file.write("cluster/group", &identities);
        assert_eq!(file.read("cluster/group"), Some(identities));
        assert!(file.read("cluster/other").is_none());
        assert!(!file.predates_tags());
        fs::write(&file.path, r#"{"reader":"cluster/group","topics":{}}"#).unwrap();
        assert!(file.predates_tags());
        fs::write(&file.path, "{").unwrap();
        assert!(file.read("cluster/group").is_none());
    }
}
