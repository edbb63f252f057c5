//! Saved profiles: one client properties file each, readable only by the user, and a file with the name of the current one.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use dohle_client::Properties;
use dohle_text::properties::{Style, format_line};

use super::SERVERS;
use crate::limits::PROFILE_NAME_BYTES_MAX;
use crate::output::quoted;
use crate::private_files;
use crate::schema_registry::URL_KEY;

const EXTENSION: &str = ".properties";
const CURRENT: &str = "current";

pub(crate) struct Store(PathBuf);

impl Store {
    pub(crate) fn locate() -> anyhow::Result<Store> {
        let directory = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let base = directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")));
        Ok(Store(
            base.context("Profiles need HOME or XDG_CONFIG_HOME to be set")?
                .join("dohle/profiles"),
        ))
    }

    /// The file of a profile, which need not exist.
    pub(crate) fn file(&self, name: &str) -> anyhow::Result<PathBuf> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        ensure!(
            is_plain && name.len() <= PROFILE_NAME_BYTES_MAX && name.starts_with(|first: char| first.is_ascii_alphanumeric()),
            "Invalid profile name {}: use at most {PROFILE_NAME_BYTES_MAX} letters, digits and -_., starting with a letter or digit",
            quoted(name)
        );
        Ok(self.0.join(format!("{name}{EXTENSION}")))
    }

    fn existing(&self, name: &str) -> anyhow::Result<PathBuf> {
        let file = self.file(name)?;
        ensure!(
            file.exists(),
            "There is no profile {name}. `dohle profile list` shows the profiles, and `dohle profile clear` deselects one."
        );
        Ok(file)
    }

    pub(crate) fn servers(&self, name: &str) -> anyhow::Result<String> {
        let file = self.existing(name)?;
        let properties = Properties::from_file(&file)?;
        let servers = properties.get(SERVERS).map(str::trim).filter(|servers| !servers.is_empty());
        Ok(servers
            .with_context(|| format!("{} does not set {SERVERS}", file.display()))?
            .to_owned())
    }

    pub(crate) fn names(&self) -> anyhow::Result<Vec<String>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.with_context(|| format!("cannot read {}", self.0.display()))?,
        };
        let name_of = |entry: fs::DirEntry| Some(entry.file_name().to_str()?.strip_suffix(EXTENSION)?.to_owned());
        let mut names: Vec<String> = entries.flatten().filter_map(name_of).collect();
        names.sort_unstable();
        Ok(names)
    }

    pub(crate) fn current(&self) -> anyhow::Result<Option<String>> {
        let file = self.0.join(CURRENT);
        // The home directory may be another user's, as after `su`.
        if !file.exists() {
            return Ok(None);
        }
        let bytes = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        let text = dohle_text::decode(&bytes).with_context(|| file.display().to_string())?;
        Ok(Some(text.trim().to_owned()).filter(|name| !name.is_empty()))
    }

    pub(crate) fn select(&self, name: Option<&str>) -> anyhow::Result<()> {
        name.map(|name| self.servers(name)).transpose()?;
        private_files::create_dir(&self.0)?;
        let file = self.0.join(CURRENT);
        fs::write(&file, format!("{}\n", name.unwrap_or_default())).with_context(|| format!("cannot write {}", file.display()))
    }

    /// Copies the settings of `config` as they are written, so that config providers keep their secrets out of the profile.
    pub(crate) fn create(
        &self,
        name: &str,
        servers: Option<&str>,
        registry: Option<&str>,
        config: Option<&Path>,
    ) -> anyhow::Result<PathBuf> {
        let file = self.file(name)?;
        ensure!(
            !file.exists(),
            "The profile {name} exists. Edit {}, or delete the profile first.",
            file.display()
        );
        let mut settings = Vec::new();
        if let Some(config) = config {
            let bytes = fs::read(config).with_context(|| format!("cannot read {}", config.display()))?;
            let parsed = dohle_text::properties::parse(&bytes).with_context(|| config.display().to_string())?;
            settings.extend(parsed.into_iter().map(|property| (property.key, property.value)));
        }
        for (flag_key, value) in [(URL_KEY, registry), (SERVERS, servers)] {
            let Some(value) = value else { continue };
            settings.retain(|(key, _)| key != flag_key);
            settings.insert(0, (flag_key.to_owned(), value.to_owned()));
        }
        let has_servers = settings.iter().any(|(key, value)| key == SERVERS && !value.trim().is_empty());
        ensure!(
            has_servers,
            "A profile needs --bootstrap-server, or a --command-config file with {SERVERS}."
        );
        let mut text = String::new();
        for (key, mut value) in settings {
            // The profile is used from any directory.
            if key.ends_with("store.location") && !value.trim().is_empty() && !value.contains("${") {
                value = std::path::absolute(value.trim())?.to_string_lossy().into_owned();
            }
            text += &format_line(&key, &value, Style::Ascii);
        }
        private_files::create_dir(&self.0)?;
        private_files::create(&file, text.as_bytes())?;
        Ok(file)
    }

    pub(crate) fn delete(&self, name: &str) -> anyhow::Result<()> {
        let file = self.existing(name)?;
        if self.current()?.as_deref() == Some(name) {
            self.select(None)?;
        }
        fs::remove_file(&file).with_context(|| format!("cannot delete {}", file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_the_directory() {
        let store = Store(PathBuf::from("profiles"));
        assert!(store.file("prod-1.eu").is_ok());
        for name in ["", "..", "../a", "a/b", "-a", &"a".repeat(65)] {
            assert!(store.file(name).is_err(), "{name}");
        }
    }
}
