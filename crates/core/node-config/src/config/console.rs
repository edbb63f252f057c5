//! Derives the settings of the console's REST proxy from `console.…` and the listeners, never from `rest.…`.
//!
//! If the node authenticates clients, the console has no identity of its own: users authenticate, and the cluster authorizes them.

use std::collections::BTreeMap;

use dohle_auth::TokenRules;
use dohle_client_core::SecurityProtocol;

use super::http_ports::{NO_GSSAPI, authentication_methods, client_settings, has_only_gssapi, key_store};
use super::security::setting;
use super::{ConfigError, Endpoint, Listener, NodeConfig, bad_value, list};

const LISTENER: &str = "console.listener";

impl NodeConfig {
    /// The settings of the console's proxy, in the form of a standalone proxy's; `None` if no console is configured.
    pub fn console(&self) -> Option<BTreeMap<String, String>> {
        let configured = self.values.optional(LISTENER)?;
        let url = if configured.contains("://") {
            configured.to_owned()
        } else {
            format!("http://{configured}")
        };
        let listener = cluster_listener(self).ok()?;
        let mut found = client_settings(&self.values, listener);
        found.retain(|key, _| listener.protocol.is_encrypted() || !key.starts_with("client.ssl."));
        found.insert("authentication.method".to_owned(), self.login_methods(listener));
        let is_own = |key: &str| key.starts_with("console.ssl.") || key.starts_with("console.schema.registry.");
        let is_oidc_off = self.values.optional("console.oidc.client.id").is_some() && !self.has_console_oidc();
        let is_of_oidc = |key: &str, value: &str| !is_oidc_off && key.starts_with("console.oidc.") && !value.is_empty();
        let own = self
            .values
            .as_map()
            .iter()
            .filter(|(key, value)| is_own(key) || is_of_oidc(key, value));
        found.extend(own.map(|(key, value)| (key["console.".len()..].to_owned(), value.clone())));
        if let Some(tokens) = token_rules(listener).filter(|_| self.has_console_oidc()) {
            found
                .entry("oidc.issuer".to_owned())
                .or_insert_with(|| self.id_token_issuer(tokens));
        }
        if url.to_ascii_lowercase().starts_with("https://") && !found.keys().any(|key| key.starts_with("ssl.keystore.")) {
            found.extend(key_store(self));
        }
        found.insert("listeners".to_owned(), url);
        found.insert("allowed.hosts".to_owned(), self.values.text("console.allowed.hosts").to_owned());
        found.insert("read.only".to_owned(), self.values.text("console.read.only").to_owned());
        Some(found)
    }

    /// Entra ID's v2.0 endpoint issues access tokens of version 1 by default, whose issuer is not that of its ID tokens. Only the older
    /// endpoint takes the parameter `resource`.
    fn id_token_issuer(&self, tokens: &TokenRules) -> String {
        let uses_old_endpoint = list(self.values.text("console.oidc.parameters")).any(|pair| pair.starts_with("resource="));
        match tokens
            .issuer
            .strip_prefix("https://sts.windows.net/")
            .filter(|_| !uses_old_endpoint)
        {
            Some(tenant) => format!("https://login.microsoftonline.com/{}/v2.0", tenant.trim_end_matches('/')),
            None => tokens.issuer.clone(),
        }
    }

    /// Whether single sign-on is configured, unless the console cannot connect to any of the listeners for tokens.
    pub(super) fn has_console_oidc(&self) -> bool {
        let mut for_tokens = self.listeners.clients.iter().filter(|it| token_rules(it).is_some()).peekable();
        let is_closed = for_tokens.peek().is_some() && for_tokens.all(|it| self.needs_certificate(it));
        self.values.optional("console.oidc.client.id").is_some() && !is_closed
    }
}

fn token_rules(listener: &Listener) -> Option<&TokenRules> {
    Some(&listener.security.sasl.as_ref()?.tokens.as_ref()?.rules)
}

/// Rejects a console that cannot be served, or only with the node's own permissions.
pub(super) fn check(config: &NodeConfig) -> Result<(), ConfigError> {
    let Some(configured) = config.values.optional(LISTENER) else {
        return Ok(());
    };
    let (scheme, address) = configured.split_once("://").unwrap_or(("http", configured));
    let is_http = ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    if !is_http || address.contains(',') || Endpoint::parse(address.trim_end_matches('/')).is_none() {
        return Err(bad_value(LISTENER, configured, "HOST:PORT or https://HOST:PORT"));
    }
    cluster_listener(config)
        .map(drop)
        .map_err(|reason| ConfigError::Rule(format!("{LISTENER}: {reason}")))
}

pub(super) fn cluster_listener(config: &NodeConfig) -> Result<&Listener, &'static str> {
    let listeners = &config.listeners.clients;
    let authenticated = listeners.iter().filter(|listener| !authentication_methods(listener).is_empty());
    let lacks_tokens = |listener: &Listener| config.has_console_oidc() && token_rules(listener).is_none();
    let issuer = config.values.optional("console.oidc.issuer");
    let is_from = |tokens: &TokenRules, issuer: &str| tokens.issuer == issuer || config.id_token_issuer(tokens) == issuer;
    let has_other_issuer = |listener: &Listener| issuer.is_some_and(|issuer| token_rules(listener).is_none_or(|it| !is_from(it, issuer)));
    let best = authenticated.min_by_key(|it| {
        (
            config.needs_certificate(it),
            lacks_tokens(it),
            has_other_issuer(it),
            config.authentication_rank(it),
        )
    });
    if let Some(listener) = best {
        return Ok(listener);
    }
    if listeners.iter().any(has_only_gssapi) {
        return Err(NO_GSSAPI);
    }
    let knows_users = |listener: &Listener| {
        let asks = setting(&config.values, &listener.name, "ssl.client.auth").is_some_and(|asks| asks.eq_ignore_ascii_case("required"));
        listener.protocol.has_login() || listener.protocol == SecurityProtocol::Ssl && asks
    };
    let open = listeners.iter().min_by_key(|listener| listener.protocol.is_encrypted());
    let open = open.ok_or("a controller-only node has no console; set it on a broker")?;
    if config.values.optional("authorizer.class.name").is_some() || listeners.iter().any(knows_users) {
        return Err("this node has ACLs or requires client certificates, so console users must authenticate; add a listener with SASL_SSL");
    }
    Ok(open)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Overrides;

    const ACLS: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

    fn console(set: &[(&str, &str)]) -> Result<Option<BTreeMap<String, String>>, String> {
        let overrides = Overrides {
            set: set.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            ..Overrides::default()
        };
        let (config, _) = NodeConfig::load(None, &overrides).map_err(|error| error.to_string())?;
        Ok(config.console())
    }

    #[test]
    fn there_is_none_unless_it_is_set_and_a_wrong_address_is_named() {
        assert_eq!(console(&[]), Ok(None));
        assert_eq!(console(&[(LISTENER, "h:1")]).unwrap().unwrap()["listeners"], "http://h:1");
        // A client without TLS would warn of it at each read.
        let found = console(&[(LISTENER, "h:1"), ("ssl.truststore.location", "/unused")])
            .unwrap()
            .unwrap();
        assert!(!found.contains_key("client.ssl.truststore.location"));
        for wrong in ["8080", "ftp://h:1", "h:1,h:2", "h:http"] {
            assert!(console(&[(LISTENER, wrong)]).unwrap_err().contains("HOST:PORT"), "{wrong}");
        }
    }

    #[test]
    fn it_never_has_the_permissions_of_the_node_or_of_the_proxy() {
        assert!(console(&[(LISTENER, "h:1"), ACLS]).unwrap_err().contains("must authenticate"));
        let users = "org.apache.kafka.common.security.plain.PlainLoginModule required username=n password=hidden user_n=hidden;";
        let set = [
            (LISTENER, "h:1"),
            ("listeners", "PLAINTEXT://h:2,SASL_PLAINTEXT://h:3"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.jaas.config", users),
            ("rest.authentication.method", "NONE"),
            ("rest.client.sasl.jaas.config", users),
        ];
        let found = console(&set).unwrap().unwrap();
        assert_eq!([&found["authentication.method"], &found["bootstrap.servers"]], ["BASIC", "h:3"]);
        assert!(!format!("{found:?}").contains("hidden"));
    }
}
