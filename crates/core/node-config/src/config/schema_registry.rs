//! The keys of the schema registry, and the settings of its HTTP server that follow from them and from the listeners.

use std::collections::BTreeMap;

use dohle_metadata::config::key::ConfigKind::{Enum, Int, List, String as Text};
use dohle_metadata::config::key::{ConfigKey, ConfigKind};

use super::http_ports::{NO_GSSAPI, authentication_methods, client_settings, has_only_gssapi, key_store};
use super::{ConfigError, Listener, NodeConfig};

const PREFIX: &str = "schema.registry.";
const LISTENERS: &str = "schema.registry.listeners";
pub(super) const METHOD: &str = "schema.registry.authentication.method";
const CLIENT_AUTHENTICATION: &str = "schema.registry.ssl.client.authentication";
const LEVEL: &str = "schema.registry.compatibility.level";
const REPLICATION_FACTOR: &str = "schema.registry.topic.replication.factor";

const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

/// In the order of their names.
pub(super) const SCHEMA_REGISTRY_KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        "console.schema.registry.url",
        List,
        None,
        "URLs of the schema registry with which the console decodes records; by default this node's. Further settings of that client are \
         console.schema.registry.*.",
    ),
    ConfigKey::new(
        "rest.schema.registry.url",
        List,
        None,
        "URLs of the schema registry for the REST proxy's formats avro, protobuf and jsonschema; by default this node's. Further settings \
         of that client are rest.schema.registry.*.",
    ),
    ConfigKey::new(
        "schema.registry.access.control.allow.origin",
        List,
        None,
        "Origins of web pages that may call the schema registry, or * for all.",
    ),
    ConfigKey::new(
        "schema.registry.authentication.cache.ms",
        ConfigKind::long_from(0),
        None,
        "Like rest.authentication.cache.ms, for the schema registry.",
    ),
    ConfigKey::new(
        METHOD,
        List,
        None,
        "How clients of the schema registry authenticate: NONE, BASIC, OAUTHBEARER, or the last two. By default as the node's SASL \
         listeners allow, and NONE if there is no such listener.",
    ),
    ConfigKey::new(
        "schema.registry.body.timeout.ms",
        ConfigKind::long_from(1),
        None,
        "Like rest.body.timeout.ms, for the schema registry.",
    ),
    ConfigKey::new(
        LEVEL,
        Enum(&LEVELS),
        Some("BACKWARD"),
        "Compatibility level of subjects for which none is set through the registry's API. It should be the same on all nodes.",
    ),
    ConfigKey::new(
        "schema.registry.headers.timeout.ms",
        ConfigKind::long_from(1),
        None,
        "Like rest.headers.timeout.ms, for the schema registry.",
    ),
    ConfigKey::new(
        LISTENERS,
        List,
        None,
        "http://HOST:PORT or https://HOST:PORT of the schema registry (docs/operating/schema-registry.md); there is none if it is not \
         set. Its TLS settings are schema.registry.ssl.*.",
    ),
    ConfigKey::new(
        CLIENT_AUTHENTICATION,
        Text,
        None,
        "Whether clients of the schema registry present a certificate: NONE, REQUESTED or REQUIRED. Without another authentication \
         method, the certificate's subject is their principal.",
    ),
    ConfigKey::new(
        REPLICATION_FACTOR,
        Int {
            min: 1,
            max: i16::MAX as i32,
        },
        Some("3"),
        "Replicas of _schemas; no more than there are brokers. It gets more as brokers join.",
    ),
];

impl NodeConfig {
    pub fn runs_schema_registry(&self) -> bool {
        self.values.optional(LISTENERS).is_some()
    }

    /// The settings of the registry's HTTP server, in the form of a standalone proxy's; `None` if no registry is configured.
    pub fn schema_registry(&self) -> Option<BTreeMap<String, String>> {
        let urls = self.values.optional(LISTENERS)?;
        let mut found = BTreeMap::new();
        if let Some(listener) = sasl_listener(self) {
            found = client_settings(&self.values, listener);
            found.retain(|key, _| listener.protocol.is_encrypted() || !key.starts_with("client.ssl."));
            found.insert("authentication.method".to_owned(), self.login_methods(listener));
            found.insert("authentication.realm".to_owned(), "SchemaRegistry".to_owned());
        }
        let own = self.values.as_map().iter();
        let own = own.filter(|(key, value)| ![LEVEL, REPLICATION_FACTOR].contains(&key.as_str()) && !value.trim().is_empty());
        found.extend(own.filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.to_owned(), value.clone()))));
        if urls.to_ascii_lowercase().contains("https://") && !found.keys().any(|key| key.starts_with("ssl.keystore.")) {
            found.extend(key_store(self));
        }
        Some(found)
    }
}

pub(super) fn check(config: &NodeConfig) -> Result<(), ConfigError> {
    if !config.runs_schema_registry() {
        return Ok(());
    }
    let rule = if !config.roles.broker {
        format!("{LISTENERS}: a controller-only node has no schema registry; set it on a broker")
    } else if !is_open(config) && sasl_listener(config).is_none() && config.listeners.clients.iter().any(has_only_gssapi) {
        format!("{LISTENERS}: {NO_GSSAPI}. {METHOD}=NONE opens the registry to anyone")
    } else if config.values.optional(METHOD).is_some() && !is_open(config) && sasl_listener(config).is_none() {
        format!("{METHOD}: the cluster authenticates the registry's clients, so this node needs a listener with SASL")
    } else if bypasses_certificates(config) {
        format!(
            "{LISTENERS}: this node requires client certificates, but clients of the registry could act as User:ANONYMOUS. Use only \
             https:// and set {CLIENT_AUTHENTICATION}=REQUIRED, or open the registry with {METHOD}=NONE"
        )
    } else {
        return Ok(());
    };
    Err(ConfigError::Rule(rule))
}

fn bypasses_certificates(config: &NodeConfig) -> bool {
    let values = &config.values;
    let has_plain_port = values.text(LISTENERS).to_ascii_lowercase().contains("http://");
    let mode = values
        .optional(CLIENT_AUTHENTICATION)
        .or(values.optional("schema.registry.ssl.client.auth"));
    let requires_them = mode.is_some_and(|mode| ["required", "true"].iter().any(|it| mode.trim().eq_ignore_ascii_case(it)));
    let is_anonymous = sasl_listener(config).is_none() && (has_plain_port || !requires_them);
    is_anonymous && !is_open(config) && config.listeners.clients.iter().any(|it| config.authenticates(it))
}

fn is_open(config: &NodeConfig) -> bool {
    config.values.text(METHOD).eq_ignore_ascii_case("none")
}

/// The listener at which the credentials of the registry's clients are tried. One with TLS is preferred for passwords.
pub(super) fn sasl_listener(config: &NodeConfig) -> Option<&Listener> {
    let with_sasl = config
        .listeners
        .clients
        .iter()
        .filter(|listener| !authentication_methods(listener).is_empty());
    let best = with_sasl.min_by_key(|listener| (config.needs_certificate(listener), config.authentication_rank(listener)));
    best.filter(|_| !is_open(config))
}
