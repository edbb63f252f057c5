//! Chooses the listeners at which the embedded HTTP servers try their callers' credentials.
//!
//! Each server has a main listener. Another one is added only if it accepts logins that those before it do not, so a wrong password is
//! tried as seldom as possible.

use std::collections::{BTreeMap, BTreeSet};

use dohle_auth::{Mechanism, TokenRules};

use super::http_ports::{client_settings, password_mechanisms};
use super::security::{CLIENT_AUTH, of_listener};
use super::{Listener, NodeConfig, SaslConfig, console, schema_registry};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpServer {
    Rest,
    Console,
    SchemaRegistry,
}

/// A listener at which credentials are tried.
struct Route<'a> {
    listener: &'a Listener,
    /// The mechanisms with which passwords are tried there, in that order.
    for_passwords: Vec<Mechanism>,
}

impl Route<'_> {
    fn rules(&self) -> Option<&SaslConfig> {
        self.listener.security.sasl.as_deref()
    }

    fn tokens(&self) -> Option<&TokenRules> {
        Some(&self.rules()?.tokens.as_ref()?.rules)
    }

    fn methods(&self) -> impl Iterator<Item = &'static str> + use<> {
        let basic = (!self.for_passwords.is_empty()).then_some("BASIC");
        basic.into_iter().chain(self.tokens().map(|_| "OAUTHBEARER"))
    }

    fn plain_users(&self) -> impl Iterator<Item = (&String, &String)> {
        let rules = self.rules().filter(|_| self.for_passwords.contains(&Mechanism::Plain));
        rules.into_iter().flat_map(|rules| &rules.passwords)
    }

    fn adds_passwords(&self, known: &[Route<'_>]) -> bool {
        let is_new = |mechanism: &Mechanism| known.iter().all(|it| !it.for_passwords.contains(mechanism));
        let known_users = BTreeSet::from_iter(known.iter().flat_map(Route::plain_users));
        self.for_passwords.iter().any(is_new) || self.plain_users().any(|user| !known_users.contains(&user))
    }
}

impl NodeConfig {
    /// Whether the `PlainLoginModule` of any listener has this user.
    pub fn has_plain_password(&self, user: &str) -> bool {
        let listeners = self.listeners.clients.iter().chain(&self.listeners.controllers);
        listeners
            .filter_map(|listener| listener.security.sasl.as_ref())
            .any(|rules| rules.passwords.contains_key(user))
    }

    /// The HTTP servers have no certificate, so they cannot connect to such a listener.
    pub(super) fn needs_certificate(&self, listener: &Listener) -> bool {
        let asks = of_listener(&self.values, &listener.name, listener.protocol, CLIENT_AUTH);
        listener.protocol.is_encrypted() && asks.is_some_and(|asks| asks.eq_ignore_ascii_case("required"))
    }

    /// `main` and the further listeners, in the order in which they are tried.
    fn routes<'a>(&'a self, main: &'a Listener) -> Vec<Route<'a>> {
        let route = |listener: &'a Listener| Route {
            listener,
            for_passwords: password_mechanisms(listener),
        };
        let is_usable = |listener: &&Listener| listener.reachable().port != 0 && !self.needs_certificate(listener);
        let is_for_nodes = |listener: &Listener| listener.name == self.listeners.inter_broker;
        let mut others = Vec::from_iter(self.listeners.clients.iter().filter(is_usable));
        others.sort_by_key(|listener| self.authentication_rank(listener));
        let clients_have_passwords = others.iter().any(|it| !is_for_nodes(it) && !password_mechanisms(it).is_empty());
        let mut chosen = vec![route(main)];
        for mut next in others.into_iter().map(route) {
            // A password that was refused over TLS must not travel in clear text next.
            let has_tls = chosen
                .iter()
                .any(|it| it.listener.protocol.is_encrypted() && !it.for_passwords.is_empty());
            if has_tls && !next.listener.protocol.is_encrypted() {
                next.for_passwords.retain(|mechanism| *mechanism != Mechanism::Plain);
            }
            // The nodes' passwords must not work over HTTP without need.
            if is_for_nodes(next.listener) && clients_have_passwords || !next.adds_passwords(&chosen) {
                next.for_passwords.clear();
            }
            let adds_tokens = next.tokens().is_some() && chosen.iter().all(|it| it.tokens() != next.tokens());
            if adds_tokens || !next.for_passwords.is_empty() {
                chosen.push(next);
            }
        }
        chosen
    }

    /// The value of `authentication.method` for a server with this main listener.
    pub(super) fn login_methods(&self, main: &Listener) -> String {
        let methods = BTreeSet::from_iter(self.routes(main).iter().flat_map(Route::methods));
        Vec::from_iter(methods).join(",")
    }

    /// The settings of a standalone proxy for each of the server's listeners. Empty if it has only its main one.
    pub fn login_routes(&self, server: HttpServer) -> Vec<BTreeMap<String, String>> {
        let routes = self.main_listener(server).map(|main| self.routes(main)).unwrap_or_default();
        let settings = |route: &Route<'_>| {
            let mut found = client_settings(&self.values, route.listener);
            found.retain(|key, _| route.listener.protocol.is_encrypted() || !key.starts_with("client.ssl."));
            found.insert("authentication.method".to_owned(), Vec::from_iter(route.methods()).join(","));
            let mechanisms = Vec::from_iter(route.for_passwords.iter().map(|mechanism| mechanism.name()));
            found.insert("client.sasl.mechanism".to_owned(), mechanisms.join(","));
            if let Some(tokens) = route.tokens() {
                found.insert("client.sasl.oauthbearer.expected.issuer".to_owned(), tokens.issuer.clone());
            }
            found
        };
        if routes.len() > 1 {
            routes.iter().map(settings).collect()
        } else {
            Vec::new()
        }
    }

    /// The mechanisms that the console and the registry accept, by their names in the security report. `OIDC` is single sign-on.
    pub fn http_logins(&self) -> Vec<(&'static str, Vec<String>)> {
        let registry_methods = self.values.text(schema_registry::METHOD).to_ascii_uppercase();
        let logins = |(name, server): (&'static str, HttpServer)| {
            let mut mechanisms = BTreeSet::new();
            for route in self.routes(self.main_listener(server)?) {
                mechanisms.extend(route.tokens().map(|_| Mechanism::OAuthBearer));
                mechanisms.extend(route.for_passwords);
            }
            if server == HttpServer::SchemaRegistry && !registry_methods.trim().is_empty() {
                mechanisms.retain(|it| registry_methods.contains(if it.uses_password() { "BASIC" } else { "BEARER" }));
            }
            let sign_on = (server == HttpServer::Console && self.has_console_oidc()).then_some("OIDC");
            let names = mechanisms.into_iter().map(Mechanism::name).chain(sign_on);
            Some((name, names.map(str::to_owned).collect()))
        };
        let servers = [("console", HttpServer::Console), ("schema-registry", HttpServer::SchemaRegistry)];
        servers.into_iter().filter_map(logins).collect()
    }

    /// `None` if the server does not authenticate its callers at a listener that the node has chosen.
    fn main_listener(&self, server: HttpServer) -> Option<&Listener> {
        let listener = match server {
            HttpServer::Rest => self
                .listeners
                .clients
                .iter()
                .find(|it| Some(&it.name) == self.rest_listener.as_ref()),
            HttpServer::Console => console::cluster_listener(self).ok(),
            HttpServer::SchemaRegistry => schema_registry::sasl_listener(self),
        };
        listener.filter(|listener| listener.security.sasl.is_some())
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use dohle_tls::Authority;

    use super::*;
    use crate::config::Overrides;

    /// A node with a console. Each listener is `NAME PROTOCOL MECHANISMS`, and has a PLAIN user of its own. Nodes use the first.
    fn node(listeners: &[&str], more: &[(&str, &str)]) -> (NodeConfig, Vec<String>) {
        let (now, store) = (SystemTime::now(), tempfile::NamedTempFile::new().unwrap());
        let signed = Authority::new(now).unwrap().sign(&BTreeSet::from(["h".to_owned()]), now);
        std::fs::write(&store, signed.unwrap()).unwrap();
        let (mut set, mut urls, mut protocols) = (Vec::new(), Vec::new(), Vec::new());
        for (port, listener) in (1..).zip(listeners) {
            let [name, protocol, mechanisms] = Vec::from_iter(listener.split(' '))[..] else {
                panic!("{listener}")
            };
            urls.push(format!("{name}://h:{port}"));
            protocols.push(format!("{name}:{protocol}"));
            let prefix = format!("listener.name.{}", name.to_lowercase());
            let users =
                format!("org.apache.kafka.common.security.plain.PlainLoginModule required username={name} password=p user_{name}=p;");
            set.push((format!("{prefix}.sasl.enabled.mechanisms"), mechanisms.to_owned()));
            set.push((format!("{prefix}.plain.sasl.jaas.config"), users));
        }
        let (urls, protocols, store_path) = (urls.join(","), protocols.join(","), store.path().to_str().unwrap());
        let shared = [
            ("listeners", urls.as_str()),
            ("listener.security.protocol.map", protocols.as_str()),
            ("ssl.keystore.location", store_path),
            ("ssl.truststore.location", store_path),
            ("inter.broker.listener.name", "NODES"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("sasl.oauthbearer.jwks.endpoint.url", "https://localhost:1/keys"),
            ("sasl.oauthbearer.expected.issuer", "https://localhost:1"),
            ("sasl.oauthbearer.expected.audience", "dohle"),
            ("console.listener", "h:80"),
        ];
        set.extend(shared.iter().chain(more).map(|(key, value)| (key.to_string(), value.to_string())));
        let overrides = Overrides {
            set: set.into_iter().collect(),
            ..Overrides::default()
        };
        NodeConfig::load(None, &overrides).unwrap()
    }

    #[test]
    fn passwords_go_neither_to_the_nodes_listener_without_need_nor_from_tls_to_clear_text() {
        const NODES: &str = "NODES SASL_SSL PLAIN";
        for (listeners, expected) in [
            (&[NODES, "APPS SASL_SSL SCRAM-SHA-256"][..], ""),
            (&[NODES, "APPS SASL_SSL OAUTHBEARER"], "h:2 OAUTHBEARER; h:1 BASIC PLAIN"),
            (
                &["NODES SASL_SSL PLAIN,OAUTHBEARER", "APPS SASL_SSL SCRAM-SHA-256"],
                "h:2 BASIC SCRAM-SHA-256; h:1 OAUTHBEARER",
            ),
            (&[NODES, "APPS SASL_SSL PLAIN", "OLD SASL_PLAINTEXT PLAIN"], ""),
            (
                &[NODES, "APPS SASL_SSL PLAIN", "OLD SASL_PLAINTEXT PLAIN,SCRAM-SHA-256"],
                "h:2 BASIC PLAIN; h:3 BASIC SCRAM-SHA-256",
            ),
            (
                &[NODES, "APPS SASL_SSL PLAIN", "MORE SASL_SSL PLAIN"],
                "h:2 BASIC PLAIN; h:3 BASIC PLAIN",
            ),
        ] {
            let routes = node(listeners, &[]).0.login_routes(HttpServer::Console);
            let keys = ["bootstrap.servers", "authentication.method", "client.sasl.mechanism"];
            let found = routes
                .iter()
                .map(|route| keys.map(|key| route[key].as_str()).join(" ").trim().to_owned());
            assert_eq!(Vec::from_iter(found).join("; "), expected, "{listeners:?}");
        }
    }

    #[test]
    fn the_console_signs_in_at_the_endpoint_that_issues_entras_access_tokens_of_version_1() {
        const V1: &str = "https://sts.windows.net/tenant/";
        for (parameters, expected) in [("", "https://login.microsoftonline.com/tenant/v2.0"), ("resource=api://dohle", V1)] {
            let more = [
                ("sasl.oauthbearer.expected.issuer", V1),
                ("console.oidc.client.id", "console"),
                ("console.oidc.parameters", parameters),
            ];
            let (config, _) = node(&["NODES SASL_SSL PLAIN,OAUTHBEARER"], &more);
            assert_eq!(config.console().unwrap()["oidc.issuer"], expected);
        }
    }

    #[test]
    fn passwords_work_if_tokens_need_a_client_certificate() {
        let more = [
            ("listener.name.apps.ssl.client.auth", "required"),
            ("console.oidc.client.id", "console"),
        ];
        let (config, warnings) = node(&["NODES SASL_SSL PLAIN", "APPS SASL_SSL OAUTHBEARER"], &more);
        let console = config.console().unwrap();
        assert_eq!([&console["bootstrap.servers"], &console["authentication.method"]], ["h:1", "BASIC"]);
        assert!(!console.contains_key("oidc.client.id"));
        assert!(warnings.iter().any(|it| it.contains("single sign-on is off")), "{warnings:?}");
    }
}
