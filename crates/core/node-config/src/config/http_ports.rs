//! Derives the security settings of the REST proxy and the metrics port from the node's listeners.
//!
//! The proxy inherits the node's trust store, and may present the node's certificate to callers. It never gets credentials or a key for
//! authenticating to the cluster.

use dohle_auth::Mechanism;
use dohle_client_core::SecurityProtocol;

use super::security::setting;
use super::settings::Values;
use super::{ConfigError, Listener, NodeConfig, StaticValues};

pub(super) const METRICS_SECURITY: &str = "metrics.security.listener.name";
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

pub(super) const NO_GSSAPI: &str = "HTTP clients cannot authenticate with GSSAPI, so the listener also needs PLAIN, SCRAM or OAUTHBEARER";

impl NodeConfig {
    /// The embedded HTTP servers pass their callers' passwords to the listener with the lowest rank.
    pub(super) fn authentication_rank(&self, listener: &Listener) -> [bool; 3] {
        let is_external = self.external_listener.as_ref() == Some(&listener.name);
        [
            !listener.protocol.is_encrypted(),
            is_external,
            listener.name == self.listeners.inter_broker,
        ]
    }

    /// Whether the clients of this listener have to prove who they are.
    pub(super) fn authenticates(&self, listener: &Listener) -> bool {
        listener.protocol.has_login() || self.needs_certificate(listener)
    }

    /// The listener whose TLS and authentication settings the metrics port uses.
    pub fn metrics_security(&self) -> Option<&Listener> {
        let name = self.values.optional(METRICS_SECURITY)?;
        let mut all = self.listeners.clients.iter().chain(&self.listeners.controllers);
        all.find(|listener| listener.name.eq_ignore_ascii_case(name))
    }
}

/// Adds the settings of the proxy and the metrics port that follow from the listeners. Returns warnings.
pub(super) fn resolve(config: &mut NodeConfig) -> Result<Vec<String>, ConfigError> {
    let mut warnings = Vec::new();
    if let Some(listener) = default_metrics_security(config) {
        let mut values = config.values.as_map().clone();
        values.insert(METRICS_SECURITY.to_owned(), listener.name.clone());
        config.values = StaticValues::check(values)?;
    }
    if let Some(name) = config.values.optional(METRICS_SECURITY) {
        let listener = config.metrics_security();
        let listener = listener.ok_or_else(|| super::bad_value(METRICS_SECURITY, name, "the name of one of this node's listeners"))?;
        if has_only_gssapi(listener) {
            return Err(ConfigError::Rule(format!(
                "{METRICS_SECURITY}={name}: {NO_GSSAPI}. An empty value opens the metrics to anyone"
            )));
        }
        if listener.protocol == SecurityProtocol::Plaintext {
            warnings.push(format!(
                "{METRICS_SECURITY}={name}: that listener has neither TLS nor SASL authentication"
            ));
        }
    }
    if let Some(refusal) = ports_without_crl(&config.values).next() {
        return Err(ConfigError::Rule(refusal));
    }
    if config.values.optional("console.oidc.client.id").is_some() && !config.has_console_oidc() {
        warnings.push(
            "console.oidc.client.id: single sign-on is off, because each listener for tokens requires a client certificate".to_owned(),
        );
    }
    if config.values.optional("rest.listeners").is_none() {
        return Ok(warnings);
    }
    let mut values = config.values.as_map().clone();
    let (settings, listener) = cluster_settings(config)?.unzip();
    config.rest_listener = listener.flatten();
    for (key, value) in certificate(config).into_iter().chain(settings).flatten() {
        if config.values.optional(&key).is_none() {
            values.insert(key, value);
        }
    }
    config.values = StaticValues::check(values)?;
    let has_authorizer = config.values.optional("authorizer.class.name").is_some();
    let is_protected = has_authorizer || config.listeners.clients.iter().any(|listener| config.authenticates(listener));
    if is_protected && !has_authentication(&config.values) && config.values.optional(METHOD).is_none() {
        return Err(ConfigError::Rule(format!(
            "rest.listeners: this node has authentication or ACLs, but all callers of the REST proxy would act as the proxy's own user. \
             Set {METHOD}=BASIC, which needs a listener with SASL, or open the proxy with {METHOD}=NONE"
        )));
    }
    Ok(warnings)
}

/// The listener that protects the metrics, unless the operator has named one or has opened them.
fn default_metrics_security(config: &NodeConfig) -> Option<&Listener> {
    if config.metrics_listener.is_none() || config.values.explicit(METRICS_SECURITY).is_some() {
        return None;
    }
    let listeners = match config.roles.broker {
        true => &config.listeners.clients,
        false => &config.listeners.controllers,
    };
    let protected = listeners.iter().filter(|listener| config.authenticates(listener));
    protected.min_by_key(|it| (has_only_gssapi(it), config.needs_certificate(it), config.authentication_rank(it)))
}

/// The HTTP ports have their own trust stores, so they cannot inherit the node's revocation lists.
fn ports_without_crl(values: &StaticValues) -> impl Iterator<Item = String> {
    let node_has_crl = values.optional("ssl.crl.location").is_some();
    let lacks_crl = move |port: &&str| {
        let has = |key: &str| has_any(values, &format!("{port}.{key}"));
        node_has_crl && has("ssl.truststore.") && !has("ssl.crl.location")
    };
    let ports = ["rest", "schema.registry"].into_iter().filter(lacks_crl);
    ports.map(|port| {
        format!("ssl.crl.location does not apply to {port}.listeners; set {port}.ssl.crl.location, or leave it empty to accept revoked certificates")
    })
}

fn has_authentication(values: &StaticValues) -> bool {
    let by_header = values.optional(METHOD).is_some_and(|method| !method.eq_ignore_ascii_case("NONE"));
    by_header || has_https(values) && values.optional(PROPAGATE).is_some()
}

fn has_https(values: &StaticValues) -> bool {
    values.text("rest.listeners").to_ascii_lowercase().contains("https://")
}

fn has_any(values: &StaticValues, prefix: &str) -> bool {
    values.as_map().keys().any(|key| key.starts_with(prefix))
}

/// The node's key store, unless the proxy has its own.
fn certificate(config: &NodeConfig) -> Option<Values> {
    let values = &config.values;
    (has_https(values) && !has_any(values, "rest.ssl.keystore.")).then(|| of_proxy(key_store(config)))
}

pub(super) fn key_store(config: &NodeConfig) -> Values {
    let listener = config.listeners.clients.iter().find(|listener| listener.protocol.is_encrypted());
    let copied = |key: &&str| Some(((*key).to_owned(), setting(&config.values, &listener?.name, key)?));
    KEY_STORE.iter().filter_map(copied).collect()
}

fn of_proxy(values: Values) -> Values {
    values.into_iter().map(|(key, value)| (format!("rest.{key}"), value)).collect()
}

/// Cluster settings for a proxy that authenticates its callers. It does so by default if the node has a listener with SASL.
/// Also returns the name of its main listener, unless the operator's settings tie the proxy to that one alone.
fn cluster_settings(config: &NodeConfig) -> Result<Option<(Values, Option<String>)>, ConfigError> {
    let (values, listeners) = (&config.values, &config.listeners.clients);
    let is_asked = has_authentication(values);
    let wanted = values.optional(PROTOCOL).and_then(SecurityProtocol::named);
    let bypasses_sasl = wanted.is_some_and(|wanted| !wanted.has_login());
    if !is_asked && (bypasses_sasl || values.optional(METHOD).is_some()) || has_any(values, "rest.client.bootstrap.servers") {
        return Ok(None);
    }
    let fitting = listeners
        .iter()
        .filter(|listener| wanted.map_or(listener.protocol.has_login(), |wanted| wanted == listener.protocol));
    let is_closed = |listener: &Listener| config.needs_certificate(listener) && !has_any(values, "rest.client.ssl.keystore.");
    let best = fitting.min_by_key(|listener| (has_only_gssapi(listener), is_closed(listener), config.authentication_rank(listener)));
    let Some(listener) = best else { return Ok(None) };
    if has_only_gssapi(listener) {
        return Err(ConfigError::Rule(format!(
            "rest.listeners: {NO_GSSAPI}. With {METHOD}=NONE, all callers share the login in rest.client.*"
        )));
    }
    let mut found = of_proxy(client_settings(values, listener));
    if has_any(values, "rest.client.ssl.truststore.") {
        found.retain(|key, _| !key.starts_with("rest.client.ssl."));
    }
    let is_tied = wanted.is_some()
        || ["rest.bootstrap.servers", "rest.client.sasl.", "rest.client.ssl."]
            .iter()
            .any(|it| has_any(values, it));
    if !is_asked && listener.security.sasl.is_some() {
        let methods = if is_tied {
            authentication_methods(listener)
        } else {
            config.login_methods(listener)
        };
        found.insert(METHOD.to_owned(), methods);
    }
    Ok(Some((found, (!is_tied).then(|| listener.name.clone()))))
}

/// The settings of a proxy that reaches the cluster at this listener, without `rest.` before them.
pub(super) fn client_settings(values: &StaticValues, listener: &Listener) -> Values {
    let mut found = trust(values, &listener.name);
    let mut set = |key: &str, value: String| found.insert(key.to_owned(), value);
    set("client.security.protocol", listener.protocol.to_string());
    // A port that the system chooses is not known yet.
    if listener.reachable().port != 0 {
        set("bootstrap.servers", listener.reachable().to_string());
    }
    if let Some(rules) = &listener.security.sasl {
        let names = Vec::from_iter(password_mechanisms(listener).into_iter().map(Mechanism::name));
        set("client.sasl.mechanism", names.join(","));
        if let Some(tokens) = &rules.tokens {
            set("client.sasl.oauthbearer.sub.claim.name", tokens.rules.user_claim.clone());
            if let Some(claim) = &tokens.rules.groups_claim {
                set("client.sasl.oauthbearer.groups.claim.name", claim.clone());
            }
        }
    }
    found
}

/// PLAIN comes last, because with it the password itself travels.
pub(super) fn password_mechanisms(listener: &Listener) -> Vec<Mechanism> {
    let enabled = listener.security.sasl.iter().flat_map(|rules| rules.mechanisms.keys());
    let mut found = Vec::from_iter(enabled.filter(is_for_passwords).copied());
    found.sort_by_key(|mechanism| *mechanism == Mechanism::Plain);
    found
}

/// The authentication methods of a proxy that uses this listener; empty if there are none.
pub(super) fn authentication_methods(listener: &Listener) -> String {
    let Some(rules) = &listener.security.sasl else {
        return String::new();
    };
    let passwords = rules.mechanisms.keys().find(is_for_passwords).map(|_| "BASIC");
    let tokens = rules.tokens.as_ref().map(|_| "OAUTHBEARER");
    Vec::from_iter(passwords.into_iter().chain(tokens)).join(",")
}

pub(super) fn has_only_gssapi(listener: &Listener) -> bool {
    listener.security.sasl.is_some() && authentication_methods(listener).is_empty()
}

fn is_for_passwords(mechanism: &&Mechanism) -> bool {
    mechanism.uses_password()
}

/// The trust store settings with which this node verifies that listener on other nodes.
fn trust(values: &StaticValues, listener: &str) -> Values {
    const NAMES: &str = "ssl.endpoint.identification.algorithm";
    let configured = |key: &str| setting(values, listener, key).filter(|value| !value.is_empty());
    let has_store = configured("ssl.truststore.location")
        .or(configured("ssl.truststore.certificates"))
        .is_some();
    let store = TRUST_STORE
        .iter()
        .map(|(key, stand_in)| (*key, configured(if has_store { key } else { stand_in })));
    let all = store.chain([(NAMES, setting(values, listener, NAMES))]);
    all.filter_map(|(key, value)| Some((format!("client.{key}"), value?))).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::SystemTime;

    use dohle_tls::Authority;

    use super::*;
    use crate::config::Overrides;

    /// Protocol and address by which the proxy reaches a node with these listeners, of which brokers use the first.
    fn way(listeners: &str, more: &[(&str, &str)]) -> (String, String) {
        let (now, store) = (SystemTime::now(), tempfile::NamedTempFile::new().unwrap());
        let signed = Authority::new(now).unwrap().sign(&BTreeSet::from(["h".to_owned()]), now);
        std::fs::write(&store, signed.unwrap()).unwrap();
        let users = "org.apache.kafka.common.security.plain.PlainLoginModule required username=n password=p user_n=p;";
        let set = [
            ("listeners", listeners),
            ("listener.security.protocol.map", "CLEAR:SASL_PLAINTEXT,TLS:SASL_SSL,OTHER:SASL_SSL"),
            ("ssl.keystore.location", store.path().to_str().unwrap()),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("sasl.jaas.config", users),
            ("inter.broker.listener.name", listeners.split(':').next().unwrap()),
            ("rest.listeners", "https://h:8082"),
        ];
        let overrides = Overrides {
            set: set
                .iter()
                .chain(more)
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
            ..Overrides::default()
        };
        let (config, _) = NodeConfig::load(None, &overrides).unwrap();
        [PROTOCOL, "rest.bootstrap.servers"]
            .map(|key| config.values.text(key).to_owned())
            .into()
    }

    /// The value of `key` on a node with both HTTP ports, whose brokers use a plaintext listener.
    fn with_plaintext(key: &str, more: &[(&str, &str)]) -> Result<String, String> {
        let set = [
            ("listeners", "PLAINTEXT://h:1,SASL_PLAINTEXT://h:2"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            (
                "sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required user_n=p;",
            ),
            ("rest.listeners", "http://h:8082"),
            ("metrics.listener", "h:9404"),
        ];
        let overrides = Overrides {
            set: Vec::from_iter(set.iter().chain(more).map(|(key, value)| (key.to_string(), value.to_string()))),
            ..Overrides::default()
        };
        let (config, _) = NodeConfig::load(None, &overrides).map_err(|error| error.to_string())?;
        Ok(config.values.text(key).to_owned())
    }

    #[test]
    fn the_proxy_of_a_protected_node_is_open_only_on_request() {
        const NO_SASL: (&str, &str) = ("listeners", "PLAINTEXT://h:1");
        const ACLS: (&str, &str) = ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer");
        for (more, method) in [
            (&[][..], "BASIC"),
            (&[(PROTOCOL, "SASL_PLAINTEXT")], "BASIC"),
            (&[(METHOD, "NONE"), ACLS], "NONE"),
            (&[NO_SASL], ""),
        ] {
            assert_eq!(with_plaintext(METHOD, more).as_deref(), Ok(method), "{more:?}");
        }
        for more in [
            &[NO_SASL, ACLS][..],
            &[(PROTOCOL, "PLAINTEXT")],
            &[("rest.client.bootstrap.servers", "h:1")],
        ] {
            assert!(with_plaintext(METHOD, more).unwrap_err().contains("method=NONE"), "{more:?}");
        }
    }

    #[test]
    fn the_metrics_inherit_the_login_unless_they_are_opened() {
        for (more, listener) in [
            (&[][..], "SASL_PLAINTEXT"),
            (&[(METRICS_SECURITY, "")], ""),
            (&[("listeners", "PLAINTEXT://h:1")], ""),
        ] {
            assert_eq!(with_plaintext(METRICS_SECURITY, more).as_deref(), Ok(listener), "{more:?}");
        }
    }

    #[test]
    fn a_groups_claim_that_no_token_can_have_is_refused() {
        const KEY: &str = dohle_protocol::acl::GROUPS_CLAIM_KEY;
        assert_eq!(with_plaintext(KEY, &[(KEY, "$.groups")]).as_deref(), Ok("$.groups"));
        assert!(with_plaintext(KEY, &[(KEY, "$..groups")]).unwrap_err().contains("one claim"));
    }

    #[test]
    fn an_http_port_that_verifies_certificates_without_the_nodes_crl_is_named() {
        let warnings = |keys: &[&str]| {
            let values = keys.iter().map(|key| (key.to_string(), "file".to_owned())).collect();
            ports_without_crl(&StaticValues::check(values).unwrap()).count()
        };
        assert_eq!(warnings(&["ssl.crl.location", "rest.ssl.truststore.location"]), 1);
        assert_eq!(
            warnings(&["ssl.crl.location", "rest.ssl.truststore.location", "rest.ssl.crl.location"]),
            0
        );
        assert_eq!(warnings(&["ssl.crl.location"]), 0);
        assert_eq!(warnings(&["rest.ssl.truststore.location"]), 0);
    }

    #[test]
    fn the_proxy_forwards_credentials_encrypted_and_keeps_off_the_listener_of_brokers_if_it_can() {
        for (listeners, address) in [
            ("CLEAR://h:1,TLS://h:2", "h:2"),
            ("TLS://h:1,CLEAR://h:2", "h:1"),
            ("TLS://h:1,CLEAR://h:2,OTHER://h:3", "h:3"),
        ] {
            assert_eq!(way(listeners, &[]), ("SASL_SSL".to_owned(), address.to_owned()), "{listeners}");
        }
        let asked = way("TLS://h:1,CLEAR://h:2", &[(PROTOCOL, "SASL_PLAINTEXT"), (METHOD, "BASIC")]);
        assert_eq!(asked, ("SASL_PLAINTEXT".to_owned(), "h:2".to_owned()));
    }
}
