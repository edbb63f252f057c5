//! Loads and validates a node's configuration from `server.properties` and the command line.

pub mod advertised;
pub mod altered;
mod audit_keys;
pub(crate) mod connection_limits;
mod console;
pub mod cordon;
mod directories;
pub(crate) mod docs;
pub mod dynamic_stores;
mod environment;
mod fetcher_keys;
mod general_keys;
mod group_keys;
mod group_rules;
mod group_settings;
mod http_logins;
mod http_ports;
mod identity_keys;
mod journal_keys;
mod kafka_keys;
mod known_keys;
mod listeners;
mod memory_budgets;
mod metrics_keys;
pub mod not_enforced;
mod old_files;
mod quorum_keys;
mod raw;
mod registry;
mod rules;
mod sasl;
mod schema_registry;
mod secure;
mod security;
mod security_files;
mod security_keys;
pub(crate) mod settings;
mod socket_buffers;
mod tiered_storage;
mod token_keys;
mod tokens;

pub use docs::render_docs;
pub use environment::KafkaEnvironment;
pub use group_settings::{GroupProtocolSettings, ShareSettings};
pub use http_logins::HttpServer;
pub use known_keys::may_be_secret;
pub use known_keys::{Hint, UnknownKey};
pub use listeners::{Endpoint, Listener, Listeners, ListenersError};
pub use metrics_keys::KafkaNames;
pub use old_files::is_vendor_key;
pub(crate) use quorum_keys::QuorumKeys;
pub use quorum_keys::Roles;
pub use quorum_keys::{Voters, parse_voters};
pub use registry::{alterable_keys, broker_key, shown_keys};
pub use sasl::SaslConfig;
pub use secure::{Secured, must_stay_protected};
pub use security::OutgoingSecurity;
pub use security_files::{CertificateUse, FileProblems, SecurityFiles};
pub use settings::{CoordinatorTopicSettings, GroupSettings, Settings};

use crate::limits::LEADER_BALANCE_INTERVAL_MAX;
use dohle_auth::DelegationKey;
use dohle_client_core::config_providers::ConfigProviderError;
use dohle_keeper_client::Ensemble;
use dohle_metadata::config::balancer::BalancerConfig;
use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::key::ConfigError as ValueError;
use dohle_metadata::config::key::ConfigKey;
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::BrokerId;
use dohle_storage::LogDirError;
use dohle_text::properties::PropertiesError;
use dohle_text::setting::list;
use known_keys::KeySupport;
use raw::RawConfig;
use settings::StaticValues;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// A node's configuration as far as it is fixed for the life of the process; what may change meanwhile is in [`settings`].
#[derive(Debug, Clone)]
pub struct NodeConfig {
    pub node_id: i32,
    /// From `CLUSTER_ID`: the id that new directories are formatted with.
    pub cluster_id: Option<String>,
    pub roles: Roles,
    pub rack: Option<String>,
    pub listeners: Listeners,
    /// The name of the second listener of `--secure`. The node itself may be unable to reach its address, or to verify its certificate.
    pub external_listener: Option<String>,
    /// The main listener of the REST proxy, if the node has chosen it.
    rest_listener: Option<String>,
    pub security_files: Arc<SecurityFiles>,
    /// At least one. The first holds the metadata log: it is `metadata.log.dir` if that applies, and else the first of `log.dirs`.
    pub log_dirs: Vec<PathBuf>,
    /// The HTTP port for `/metrics` and `/health`.
    pub metrics_listener: Option<Endpoint>,
    /// Where the node registers for old tools.
    pub zookeeper: Option<Ensemble>,
    pub quorum: QuorumKeys,
    pub values: StaticValues,
    /// Key stores and trust stores that were set at run time. They override those of `values`.
    pub stores: Arc<dynamic_stores::DynamicStores>,
    /// TLS and SASL for connections to other nodes.
    pub outgoing: OutgoingSecurity,
    /// Serves joining nodes, if this one was started with `--secure`.
    pub join_handshake: Option<Arc<secure::JoinHandshake>>,
    /// `None`: delegation tokens are disabled.
    pub delegation_key: Option<Arc<DelegationKey>>,
    /// Warnings about configured restrictions that are not enforced, one for each consequence.
    pub not_enforced: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overrides {
    /// `key=value`, in the order given.
    pub set: Vec<(String, String)>,
    /// For `log.dirs`.
    pub data_dir: Option<PathBuf>,
    /// `HOST:PORT` for `listeners`.
    pub listen: Option<String>,
    /// Empty without `--kafka-env`. The other overrides take precedence.
    pub environment: KafkaEnvironment,
    /// Further names and addresses for the certificate that `--secure` generates.
    pub certificate_names: Vec<String>,
    /// See [`NodeConfig::external_listener`].
    pub external_listener: Option<String>,
}

#[derive(Debug, Error)]
pub enum ConfigError {
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {source}", path.display())]
    Syntax { path: PathBuf, source: PropertiesError },
    /// All unknown keys, and the restrictions in the same file that are not enforced.
    #[error("{}", lines(unknown, not_enforced))]
    UnknownKeys {
        unknown: Vec<UnknownKey>,
        not_enforced: Vec<String>,
    },
    #[error(transparent)]
    Provider(#[from] ConfigProviderError),
    #[error("{key}={value}: it must be {allowed}")]
    BadValue {
        key: &'static str,
        value: String,
        allowed: &'static str,
    },
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error(transparent)]
    Listeners(#[from] ListenersError),
    #[error(transparent)]
    LogDir(#[from] LogDirError),
    #[error("{0}")]
    Rule(String),
}

impl NodeConfig {
    /// Reads the file, if any, and applies the overrides. Also returns warnings.
    pub fn load(file: Option<&Path>, overrides: &Overrides) -> Result<(NodeConfig, Vec<String>), ConfigError> {
        let raw = RawConfig::read(file, overrides)?;
        let mut warnings = raw.warnings;
        let mut values = BTreeMap::new();
        let mut ignored = Vec::new();
        for (key, value) in raw.values.clone() {
            let is_enforced = not_enforced::consequence(&key, &value, &raw.values).is_none();
            match known_keys::look_up(&key) {
                KeySupport::KafkaOnly if is_enforced && !not_enforced::is_built_in(&key, &value) => ignored.push(key.clone()),
                KeySupport::Supported if registry::ignored(&key).is_some() => ignored.push(key.clone()),
                _ => {}
            }
            match known_keys::kafka_key(&key).map(|known| known.parse(&value)) {
                Some(Err(error)) => warnings.push(format!("{error} It is ignored.")),
                _ => drop(values.insert(key, value)),
            }
        }
        if !ignored.is_empty() {
            warnings.push(format!("known to Kafka, ignored by Dohle: {}", ignored.join(", ")));
        }
        warnings.extend(rules::drop_ineffective_address_limits(&mut values));
        warnings.extend(group_rules::reconcile(&mut values)?);
        memory_budgets::scale_defaults(&mut values);
        directories::keep_stored_id(&mut values);
        if let Some(address) = listeners::default_bind() {
            values
                .entry("listeners".to_owned())
                .or_insert_with(|| format!("PLAINTEXT://{address}"));
        }
        let mut config = NodeConfig::resolve(StaticValues::check(values)?)?;
        warnings.extend(config.stores.load(&config)?);
        let (outgoing, of_certificates) = security::resolve(&config.stores.over(&config.values), &mut config.listeners)?;
        config.outgoing = outgoing;
        config.external_listener.clone_from(&overrides.external_listener);
        warnings.extend(of_certificates);
        config.security_files.add_listeners(&config);
        warnings.extend(http_ports::resolve(&mut config)?);
        console::check(&config)?;
        schema_registry::check(&config)?;
        config.not_enforced = raw.not_enforced;
        config.cluster_id.clone_from(&overrides.environment.cluster_id);
        warnings.extend(rules::warnings(&config.values));
        warnings.extend(socket_buffers::warnings(&config.values));
        warnings.extend(directories::warning(&config));
        warnings.extend(tiered_storage::warning(&config.values));
        Ok((config, warnings))
    }

    /// The `rest.` settings without that prefix; `None` if no REST proxy is configured.
    pub fn rest(&self) -> Option<BTreeMap<&str, &str>> {
        self.values.optional("rest.listeners")?;
        // An empty algorithm is a value: it disables host name verification.
        let is_set = |(key, value): &(&String, &String)| !value.trim().is_empty() || key.ends_with(".identification.algorithm");
        let keys = self.values.as_map().iter().filter(is_set);
        Some(
            keys.filter_map(|(key, value)| Some((key.strip_prefix("rest.")?, value.trim())))
                .collect(),
        )
    }

    /// The configuration file of an agent, and the name of the agent if that is given; nothing if none is to run beside the broker.
    pub fn agent(&self) -> Option<(&str, Option<&str>)> {
        Some((self.values.optional("agent.config")?, self.values.optional("agent.name")))
    }

    /// The configuration file of the Iceberg tables that this process writes, if any.
    pub fn tables(&self) -> Option<&str> {
        self.values.optional("tables.config")
    }

    /// Whether this is the configuration of a Kafka broker in ZooKeeper mode: it names a ZooKeeper, but no roles and no controllers.
    pub fn is_zookeeper_mode(&self) -> bool {
        let names_controllers = !self.quorum.voters.is_empty() || !self.quorum.bootstrap.is_empty();
        self.is_written_for_zookeeper() && !names_controllers && self.values.explicit("controller.listener.names").is_none()
    }

    /// Like [`Self::is_zookeeper_mode`], but still true once the settings of a quorum have been added.
    pub fn is_written_for_zookeeper(&self) -> bool {
        self.values.optional("zookeeper.connect").is_some() && self.values.explicit("process.roles").is_none()
    }

    /// Whether brokers of ZooKeeper mode admit each other without authentication or ACLs. Kafka reads the ACLs from ZooKeeper then, and
    /// needs no super users. Here a new controller must admit the leader before it has the ACLs.
    pub fn has_anonymous_peers(&self) -> bool {
        let protocols = [self.listeners.inter_broker_protocol, self.listeners.controller_protocol];
        self.is_written_for_zookeeper()
            && protocols == [dohle_client_core::SecurityProtocol::Plaintext; 2]
            && self.values.text("allow.everyone.if.no.acl.found").eq_ignore_ascii_case("true")
    }

    pub fn quorum_id(&self) -> u64 {
        u64::try_from(self.node_id).unwrap_or_default()
    }

    /// A broker without a heartbeat for this long is fenced.
    pub fn broker_session_timeout(&self) -> Duration {
        self.values.milliseconds("broker.session.timeout.ms")
    }

    pub fn broker_heartbeat_interval(&self) -> Duration {
        self.values.milliseconds("broker.heartbeat.interval.ms")
    }

    /// How long a voter waits for another one. In Kafka a round trip has to fit into both timeouts, and a leader may be silent for the
    /// fetch timeout; here it may be silent for three request timeouts.
    pub fn quorum_request_timeout(&self) -> Duration {
        let fetch = self.values.milliseconds("controller.quorum.fetch.timeout.ms");
        self.values
            .milliseconds("controller.quorum.request.timeout.ms")
            .clamp(fetch / 3, fetch)
    }

    /// The keys by which this node, as the controller, validates dynamic changes.
    pub fn controller_keys(&self) -> Vec<ConfigKey> {
        let nothing = &settings::Values::new();
        let view = BrokerView {
            broker: nothing,
            cluster: nothing,
            file: self.values.as_map(),
        };
        advertised::allow(self, registry::apply_differences(view, alterable_keys()))
    }

    /// The balancer's settings, with this node's file as the weakest layer.
    pub fn balancer(&self, image: &ClusterImage) -> BalancerConfig {
        BalancerConfig::of(
            image.balancer(),
            BrokerView::of(image, BrokerId(self.node_id), self.values.as_map()),
        )
    }

    /// How long a dead node stays registered in ZooKeeper.
    pub fn zookeeper_session_timeout(&self) -> Duration {
        let timeout = self.values.milliseconds("zookeeper.session.timeout.ms");
        // ZooKeeper raises such a timeout to its minimum, which is this by default.
        if timeout.is_zero() { Duration::from_secs(4) } else { timeout }
    }

    /// Maximum size of the metrics in one PushTelemetry request.
    pub fn telemetry_bytes_max(&self) -> usize {
        usize::try_from(self.values.number("telemetry.max.bytes")).unwrap_or_default()
    }

    /// How often the controller checks for preferred leader elections.
    pub fn leader_balance_interval(&self) -> Duration {
        let seconds = self.values.number("leader.imbalance.check.interval.seconds");
        Duration::from_secs(u64::try_from(seconds).unwrap_or_default()).min(LEADER_BALANCE_INTERVAL_MAX)
    }

    fn resolve(values: StaticValues) -> Result<NodeConfig, ConfigError> {
        let node_id = rules::node_id(&values)?;
        let roles = Roles::resolve(&values)?;
        rules::check(&values)?;
        let listeners = Listeners::of(values.as_map())?;
        let quorum = QuorumKeys::resolve(&values, node_id, roles, &listeners)?;
        let metrics_listener = values
            .optional("metrics.listener")
            .map(|text| Endpoint::parse(text).ok_or_else(|| bad_value("metrics.listener", text, "HOST:PORT")));
        let mut log_dirs = directories::resolve(&values)?;
        cordon::check(&values, &log_dirs)?;
        if roles.controller {
            directories::put_metadata_first(&values, &mut log_dirs)?;
        }
        Ok(NodeConfig {
            node_id,
            cluster_id: None,
            external_listener: None,
            rest_listener: None,
            security_files: Arc::default(),
            roles,
            rack: values.optional("broker.rack").map(str::to_string),
            listeners,
            stores: Arc::new(dynamic_stores::DynamicStores::empty(&log_dirs[0])),
            log_dirs,
            metrics_listener: metrics_listener.transpose()?,
            zookeeper: values.optional("zookeeper.connect").and_then(|servers| servers.parse().ok()),
            delegation_key: values.optional("delegation.token.secret.key").map(DelegationKey::new).map(Arc::new),
            quorum,
            values,
            outgoing: OutgoingSecurity::default(),
            join_handshake: None,
            not_enforced: Vec::new(),
        })
    }
}

impl Overrides {
    /// All as keys and values; `--set` comes last and wins.
    pub fn as_pairs(&self) -> impl Iterator<Item = (String, String)> {
        let data_dir = self
            .data_dir
            .as_ref()
            .map(|dir| ("log.dirs".to_string(), dir.to_string_lossy().into_owned()));
        let listen = self
            .listen
            .as_ref()
            .map(|address| ("listeners".to_string(), format!("PLAINTEXT://{address}")));
        data_dir.into_iter().chain(listen).chain(self.set.iter().cloned())
    }
}

fn lines(unknown: &[UnknownKey], not_enforced: &[String]) -> String {
    let unknown = unknown.iter().map(UnknownKey::to_string);
    unknown.chain(not_enforced.iter().cloned()).collect::<Vec<_>>().join("\n")
}

fn bad_value(key: &'static str, value: &str, allowed: &'static str) -> ConfigError {
    ConfigError::BadValue {
        key,
        value: value.to_string(),
        allowed,
    }
}

#[cfg(test)]
mod tests;
