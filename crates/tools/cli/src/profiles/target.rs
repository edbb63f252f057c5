//! What a profile or the environment supplies: a cluster, the services beside it, and the credentials of each.

use std::path::PathBuf;

use dohle_client::Properties;

use super::variables::{self, Variables};
use super::{ENVIRONMENT, Store};
use crate::output::quoted;
use crate::schema_registry::URL_KEY;

pub(crate) const KEEPER_KEY: &str = "zookeeper.connect";
const REGISTRY_PREFIXES: [&str; 4] = ["schema.registry.", "basic.auth.", "bearer.auth.", "http."];

pub(crate) struct Target {
    /// Where it comes from, for the user.
    pub(crate) source: String,
    /// Whether the command line names it.
    is_named: bool,
    pub(crate) servers: String,
    pub(super) config: Option<PathBuf>,
    /// The settings that belong to none of the other services.
    pub(crate) kafka: Properties,
    pub(crate) registry: Properties,
    pub(super) catalog: Properties,
    pub(crate) keeper: Option<String>,
}

impl Target {
    pub(crate) fn of_profile(name: &str) -> anyhow::Result<Target> {
        let store = Store::locate()?;
        let (servers, file) = (store.servers(name)?, store.file(name)?);
        let settings = Properties::from_file(&file)?;
        Ok(Target::new(format!("profile {}", quoted(name)), servers, Some(file), settings))
    }

    /// The environment takes precedence over the current profile.
    pub(super) fn implicit() -> anyhow::Result<Option<Target>> {
        let variables = Variables::read(|name| std::env::var_os(name))?;
        let target = match (variables.servers(), variables.profile()) {
            (Some(servers), _) => Some(Target::of_variables(servers, &variables)?),
            (None, name) => {
                if let Some(warning) = variables.without_server() {
                    eprintln!("{warning}");
                }
                let name = match name {
                    Some(name) => Some(name.to_owned()),
                    None => Store::locate().ok().map(|store| store.current()).transpose()?.flatten(),
                };
                name.map(|name| Target::of_profile(&name)).transpose()?
            }
        };
        Ok(target.map(|target| Target { is_named: false, ..target }))
    }

    fn of_variables(servers: &str, variables: &Variables) -> anyhow::Result<Target> {
        let file = variables.command_config().map(PathBuf::from);
        let (config, settings) = match (variables.credentials()?, file) {
            (Some(settings), _) => (Some(PathBuf::from(ENVIRONMENT)), settings),
            (None, Some(file)) => (Some(file.clone()), Properties::from_file(&file)?),
            (None, None) => (None, Properties::default()),
        };
        Ok(Target::new(variables::SERVER.to_owned(), servers.to_owned(), config, settings))
    }

    pub(crate) fn new(source: String, servers: String, config: Option<PathBuf>, mut settings: Properties) -> Target {
        Target {
            source,
            is_named: true,
            servers,
            config,
            registry: take_section(&mut settings, &REGISTRY_PREFIXES),
            catalog: take_section(&mut settings, &["catalog."]),
            keeper: settings.remove(KEEPER_KEY),
            kafka: settings,
        }
    }

    /// Says which server is used, unless the command line does.
    pub(crate) fn announce(&self, server: &str) {
        if !self.is_named {
            eprintln!("Using {}: {server}", self.source);
        }
    }

    /// Whether the registry's credentials may be sent to `url`: they are not those of another registry.
    pub(crate) fn may_reach_registry(&self, url: &str) -> bool {
        let plain = |url: &str| url.trim().trim_end_matches('/').to_owned();
        self.registry.get(URL_KEY).is_none_or(|own| plain(own) == plain(url))
    }
}

fn take_section(settings: &mut Properties, prefixes: &[&str]) -> Properties {
    let is_meant = |key: &&str| prefixes.iter().any(|prefix| key.starts_with(prefix));
    let mut section = Properties::default();
    for key in Vec::from_iter(settings.keys().filter(is_meant).map(str::to_owned)) {
        let value = settings.remove(&key).unwrap_or_default();
        section.set(key, value);
    }
    section
}
