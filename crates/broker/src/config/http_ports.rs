//! What the node's ports for HTTP take over from its listeners: the REST proxy, and the port for metrics.
//!
//! The proxy learns whom the node trusts, and may show its certificate to callers. It never gets a login or a key to show to the cluster.

use dohle_auth::Mechanism;
use dohle_client::SecurityProtocol;

use super::security::setting;
use super::settings::Values;
use super::{ConfigError, Listener, NodeConfig, StaticValues};

const METRICS_SECURITY: &str = "metrics.security.listener.name";
const METHOD: &str = "rest.authentication.method";
const PROPAGATE: &str = "rest.confluent.rest.auth.propagate.method";
const PROTOCOL: &str = "rest.client.security.protocol";

const KEY_STORE: [&str; 5] = [
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
];

/// Each key of a trust store, and the key that stands in for it on a node without one.
const TRUST_STORE: [(&str, &str); 3] = [
    ("ssl.truststore.location", "ssl.keystore.location"),
    ("ssl.truststore.certificates", "ssl.keystore.certificate.chain"),
    ("ssl.truststore.password", "ssl.keystore.password"),
];

impl NodeConfig {
    /// The listener whose certificates and users the port for metrics has.
    pub(crate) fn metrics_security(&self) -> Option<&Listener> {
        let name = self.values.optional(METRICS_SECURITY)?;
        let mut all = self.listeners.clients.iter().chain(&self.listeners.controllers);
        all.find(|listener| listener.name.eq_ignore_ascii_case(name))
    }
}

/// Adds the proxy's settings that follow from the listeners. Returns what a person should be warned of.
pub(super) fn resolve(config: &mut NodeConfig) -> Result<Vec<String>, ConfigError> {
    let mut warnings = Vec::new();
    if let Some(name) = config.values.optional(METRICS_SECURITY) {
        let listener = config.metrics_security();
        let listener = listener.ok_or_else(|| super::bad_value(METRICS_SECURITY, name, "the name of one of this node's listeners"))?;
        if listener.protocol == SecurityProtocol::Plaintext {
            warnings.push(format!("{METRICS_SECURITY}={name}: that listener has neither TLS nor logins"));
        }
    }
    if config.values.optional("rest.listeners").is_none() {
        return Ok(warnings);
    }
    let mut values = config.values.as_map().clone();
    for (key, value) in certificate(config).into_iter().chain(way_to_cluster(config)).flatten() {
        if config.values.optional(&key).is_none() {
            values.insert(key, value);
        }
    }
    config.values = StaticValues::check(values)?;
    if config.values.optional("authorizer.class.name").is_some() && !has_logins(&config.values) {
        warnings.push(format!(
            "rest.listeners: whoever reaches the REST proxy has the rights of the proxy's own user; with {METHOD}=BASIC callers log in"
        ));
    }
    Ok(warnings)
}

fn has_logins(values: &StaticValues) -> bool {
    let by_header = values.optional(METHOD).is_some_and(|method| !method.eq_ignore_ascii_case("NONE"));
    by_header || has_https(values) && values.optional(PROPAGATE).is_some()
}

fn has_https(values: &StaticValues) -> bool {
    values.text("rest.listeners").to_ascii_lowercase().contains("https://")
}

fn has_any(values: &StaticValues, prefix: &str) -> bool {
    values.as_map().keys().any(|key| key.starts_with(prefix))
}

/// That of the first listener with TLS, unless the proxy has its own.
fn certificate(config: &NodeConfig) -> Option<Values> {
    let values = &config.values;
    let listener = config.listeners.clients.iter().find(|listener| listener.protocol.is_encrypted())?;
    let copied = KEY_STORE
        .iter()
        .filter_map(|key| Some((format!("rest.{key}"), setting(values, &listener.name, key)?)));
    (has_https(values) && !has_any(values, "rest.ssl.keystore.")).then(|| copied.collect())
}

/// For a proxy whose callers log in. They do so unasked where the proxy has no other way into the cluster.
fn way_to_cluster(config: &NodeConfig) -> Option<Values> {
    let (values, listeners) = (&config.values, &config.listeners.clients);
    let is_asked = has_logins(values);
    let has_other_way =
        listeners.iter().any(|listener| listener.protocol == SecurityProtocol::Plaintext) || values.optional(PROTOCOL).is_some();
    if !is_asked && (has_other_way || values.optional(METHOD).is_some()) || has_any(values, "rest.client.bootstrap.servers") {
        return None;
    }
    let wanted = values.optional(PROTOCOL).and_then(SecurityProtocol::named);
    let fitting = listeners
        .iter()
        .filter(|listener| wanted.map_or(listener.protocol.has_login(), |wanted| wanted == listener.protocol));
    // Passwords that have come encrypted go on so.
    let listener = fitting.min_by_key(|listener| (!listener.protocol.is_encrypted(), listener.name == config.listeners.inter_broker))?;
    let mut found = trust(values, &listener.name);
    let mut set = |key: &str, value: String| found.insert(key.to_owned(), value);
    set(PROTOCOL, listener.protocol.to_string());
    // A port that the system chooses is not known yet.
    if listener.reachable().port != 0 {
        set("rest.bootstrap.servers", listener.reachable().to_string());
    }
    if let Some(rules) = &listener.security.logins {
        let mut for_passwords: Vec<_> = rules
            .mechanisms
            .keys()
            .filter(|mechanism| **mechanism != Mechanism::OAuthBearer)
            .collect();
        // With PLAIN the password itself travels.
        for_passwords.sort_by_key(|mechanism| **mechanism == Mechanism::Plain);
        let names: Vec<&str> = for_passwords.iter().map(|mechanism| mechanism.name()).collect();
        set("rest.client.sasl.mechanism", names.join(","));
        let mut methods = Vec::from_iter(names.first().map(|_| "BASIC"));
        if let Some(tokens) = &rules.tokens {
            set("rest.client.sasl.oauthbearer.sub.claim.name", tokens.rules.user_claim.clone());
            methods.push("OAUTHBEARER");
        }
        if !is_asked {
            set(METHOD, methods.join(","));
        }
    }
    Some(found)
}

/// Whom this node believes at the same listener of others.
fn trust(values: &StaticValues, listener: &str) -> Values {
    const NAMES: &str = "ssl.endpoint.identification.algorithm";
    if has_any(values, "rest.client.ssl.truststore.") {
        return Values::new();
    }
    let given = |key: &str| setting(values, listener, key).filter(|value| !value.is_empty());
    let has_store = given("ssl.truststore.location").or(given("ssl.truststore.certificates")).is_some();
    let store = TRUST_STORE
        .iter()
        .map(|(key, stand_in)| (*key, given(if has_store { key } else { stand_in })));
    let all = store.chain([(NAMES, setting(values, listener, NAMES))]);
    all.filter_map(|(key, value)| Some((format!("rest.client.{key}"), value?)))
        .collect()
}
