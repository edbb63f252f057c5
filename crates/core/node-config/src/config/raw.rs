//! Reads the file and the command line into raw key-value pairs, expands variables, and rejects unknown keys.

use std::collections::BTreeMap;
use std::path::Path;

use dohle_client_core::config_providers::{self, Unresolved};
use dohle_text::properties::{self, Property};

use super::known_keys::{self, KeySupport, UnknownKey};
use super::registry::broker_key;
use super::{ConfigError, Endpoint, Overrides, directories, listeners, not_enforced, old_files};
use crate::limits::PROPERTIES_LINE_BYTES_MAX;

const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
pub(super) const STANDALONE_ID: &str = "zookeeper.standalone.broker.id";

#[derive(Debug, Default)]
pub(super) struct RawConfig {
    pub(super) values: BTreeMap<String, String>,
    pub(super) warnings: Vec<String>,
    /// See [`super::NodeConfig::not_enforced`].
    pub(super) not_enforced: Vec<String>,
    /// Where each key was set: the line, or 0 for the command line, and in words.
    origins: BTreeMap<String, (usize, String)>,
}

impl RawConfig {
    /// The command line wins.
    pub(super) fn read(file: Option<&Path>, overrides: &Overrides) -> Result<RawConfig, ConfigError> {
        let mut raw = RawConfig::default();
        if let Some(path) = file {
            raw.read_file(path)?;
        }
        for (key, (variable, value)) in &overrides.environment.settings {
            raw.set(key.clone(), value.clone(), (0, format!("environment variable {variable}")));
        }
        let mut file_names_itself = raw.bootstraps_from_own_listener();
        for (key, value) in overrides.as_pairs() {
            file_names_itself &= key != BOOTSTRAP_SERVERS && key != "process.roles";
            if key == "listeners" && overrides.listen.is_some() {
                let is_advertised = |key: &str| key == "advertised.listeners" || old_files::ADVERTISED_KEYS.contains(&key);
                raw.values.retain(|key, _| !is_advertised(key));
            }
            raw.set(key, value, (0, "command line".to_string()));
        }
        raw.override_id_under_both_names();
        if file_names_itself && listeners::controller_binds(&raw.values).is_empty() {
            // The command line has removed the listener that the entry refers to.
            raw.values.remove(BOOTSTRAP_SERVERS);
        }
        let as_written = raw.values.clone();
        let unresolved = config_providers::resolve(&mut raw.values)?;
        raw.warnings.extend(old_files::translate_host_and_port(&mut raw.values)?);
        let pairs: Vec<(&str, &str)> = raw.values.iter().map(|(key, value)| (&**key, &**value)).collect();
        raw.not_enforced = not_enforced::lines(&pairs, &raw.values);
        raw.warnings.extend(old_files::drop_vendor_keys(&mut raw.values));
        raw.check_keys()?;
        raw.check_unresolved(&unresolved)?;
        directories::must_not_move(&as_written, &raw.values)?;
        Ok(raw)
    }

    /// `broker.id` is the older name of `node.id`, so either one on the command line replaces the other in the file.
    fn override_id_under_both_names(&mut self) {
        let is_in_file = |key: &str| self.origins.get(key).map(|(line, _)| *line > 0);
        let (provided, replaced) = match (is_in_file("node.id"), is_in_file("broker.id")) {
            (Some(false), Some(true)) => ("node.id", "broker.id"),
            (Some(true), Some(false)) if self.values["broker.id"].trim() != "-1" => ("broker.id", "node.id"),
            _ => return,
        };
        let (id, origin) = (self.values[provided].clone(), self.origins[provided].clone());
        // It is the file's own broker with another id. A copy, which waits for that broker, sets `broker.id`.
        if is_in_file(STANDALONE_ID) == Some(true) && self.values[STANDALONE_ID].trim() == self.values[replaced].trim() {
            self.values.insert(STANDALONE_ID.to_owned(), id.clone());
        }
        self.set(replaced.to_owned(), id, origin);
    }

    /// Whether the only bootstrap server is this node's own controller listener, as in Kafka's sample `server.properties`.
    fn bootstraps_from_own_listener(&self) -> bool {
        let Some(server) = self.values.get(BOOTSTRAP_SERVERS).and_then(|text| Endpoint::parse(text.trim())) else {
            return false;
        };
        listeners::controller_binds(&self.values)
            .iter()
            .any(|bind| bind.is_reached_at(&server))
    }

    /// Without a provider, text that looks like a variable is kept literally. In a directory name it is an error, unless an earlier version
    /// has created that directory.
    fn check_unresolved(&mut self, unresolved: &[Unresolved]) -> Result<(), ConfigError> {
        let mut wrong = Vec::new();
        for it in unresolved {
            let Some(key) = broker_key(&it.key) else { continue };
            let line = format!("{}: {}: {}: {}", self.origins[&it.key].1, it.key, it.variable, it.reason);
            let is_wrong = match directories::log_dirs_value(key.name, &self.values) {
                Some(dirs) => !dirs.exists_as_written(&it.variable),
                None => it.has_provider || key.parse(&self.values[&it.key]).is_err(),
            };
            if is_wrong {
                wrong.push(line);
            } else {
                self.warnings.push(format!("{line}; the text is used literally"));
            }
        }
        if wrong.is_empty() {
            Ok(())
        } else {
            Err(ConfigError::Rule(wrong.join("\n")))
        }
    }

    /// If a key is set twice, the last value wins.
    fn read_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let bytes = std::fs::read(path).map_err(|source| ConfigError::File {
            path: path.to_path_buf(),
            source,
        })?;
        let found = properties::parse(&bytes).map_err(|source| ConfigError::Syntax {
            path: path.to_path_buf(),
            source,
        })?;
        for Property { key, value, line, .. } in found {
            let origin = format!("{} line {line}", path.display());
            let bytes = key.len() + value.len();
            if key.is_empty() {
                return Err(ConfigError::Rule(format!("{origin} has a value but no key")));
            }
            if bytes > PROPERTIES_LINE_BYTES_MAX {
                let text = format!("{origin} has {bytes} bytes; at most {PROPERTIES_LINE_BYTES_MAX} are allowed");
                return Err(ConfigError::Rule(text));
            }
            if let Some((_, earlier)) = self.origins.get(&key) {
                let text = format!("{origin}: {key} is already set ({earlier}); the last value is used");
                self.warnings.push(text);
            }
            self.set(key, value, (line, origin));
        }
        Ok(())
    }

    fn set(&mut self, key: String, value: String, origin: (usize, String)) {
        self.origins.insert(key.clone(), origin);
        self.values.insert(key, value);
    }

    fn check_keys(&self) -> Result<(), ConfigError> {
        let unknown = self.values.keys().filter_map(|key| {
            let KeySupport::Unknown(hint) = known_keys::look_up(key) else {
                return None;
            };
            Some(UnknownKey {
                origin: self.origins[key].1.clone(),
                key: key.clone(),
                hint,
            })
        });
        let mut unknown: Vec<UnknownKey> = unknown.collect();
        unknown.sort_by_key(|unknown| self.origins[&unknown.key].0);
        if unknown.is_empty() {
            return Ok(());
        }
        Err(ConfigError::UnknownKeys {
            unknown,
            not_enforced: self.not_enforced.clone(),
        })
    }
}
