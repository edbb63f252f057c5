//! Authentication settings: how callers authenticate, and how their identity is propagated to the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderValue;
use dohle_auth::jaas::LoginModule;
use dohle_auth::scram::ScramMechanism::{Sha256, Sha512};
use dohle_auth::{ClientLogin, Mechanism, claim_path};
use dohle_client::{Properties, SecurityProtocol};
use dohle_protocol::acl::GROUPS_CLAIM_KEY;
use dohle_tls::{ClientTls, TlsSettings};

use super::{Listener, RestConfigError, Settings, bad, list};
use crate::limits::SESSION_TRUSTED;

const METHOD: &str = "authentication.method";
const PROPAGATE: &str = "confluent.rest.auth.propagate.method";
const PLUG_IN: &str = "io.confluent.kafkarest.security.KafkaRestSecurityResourceExtension";

/// What may be served without a login, since it needs no rights in the cluster.
const PUBLIC_PATHS: [&str; 5] = ["/", "/healthz", "/readyz", "/metrics", "/openapi.json"];

/// The settings of a proxy whose callers act with their own rights.
#[derive(Debug)]
pub(crate) struct AuthenticationConfig {
    /// Tried in this order for a password; empty without `BASIC`.
    pub(crate) password_mechanisms: Vec<Mechanism>,
    /// The claim that names the user of a token; `None` without `OAUTHBEARER`.
    pub(crate) user_claim: Option<String>,
    /// The claim with the groups of that user, if the brokers read one.
    pub(crate) groups_claim: Option<String>,
    /// The issuer of the tokens that the brokers accept, if it is known.
    pub(crate) issuer: Option<String>,
    pub(crate) certificates: Option<Propagation>,
    /// Of connections to the cluster that log in by SASL.
    pub(crate) tls: Option<Arc<ClientTls>>,
    /// `WWW-Authenticate` of each 401.
    pub(crate) challenges: Vec<HeaderValue>,
    pub(crate) open_paths: Vec<String>,
    /// After this time the cluster is asked again about a login.
    pub(crate) trusted_for: Duration,
}

/// A caller's certificate cannot be passed on. The proxy shows the cluster what it holds for that caller instead.
#[derive(Debug)]
pub(crate) enum Propagation {
    /// By the name that the mapping rules make of the subject.
    Authenticator(BTreeMap<String, Arc<ClientLogin>>),
    /// A key store with certificates of the same subjects.
    Keys(Box<TlsSettings>),
}

impl Settings {
    /// `None`: nobody logs in. Otherwise the clients' settings lose all that could make them somebody.
    pub(super) fn authentication(&mut self, listeners: &[Listener]) -> Result<Option<AuthenticationConfig>, RestConfigError> {
        let methods = self.text(METHOD, "");
        let schemes = schemes(&methods)?;
        let by_certificate = self.propagates_certificates(listeners, !schemes.is_empty())?;
        if schemes.is_empty() && !by_certificate {
            return Ok(None);
        }
        let roles = self.text("authentication.roles", "");
        if list(&roles).any(|role| !matches!(role, "*" | "**")) {
            return Err(bad(
                "authentication.roles",
                &roles,
                "* or **: the cluster's ACLs take the place of roles",
            ));
        }
        let client = self.take_client_security();
        let protocol = client
            .get("security.protocol")
            .and_then(SecurityProtocol::named)
            .unwrap_or_default();
        if !schemes.is_empty() && !protocol.has_login() {
            return Err(RestConfigError::Security(format!(
                "{METHOD}={methods}: the cluster authenticates the proxy's clients, so client.security.protocol must be SASL_SSL or \
                 SASL_PLAINTEXT"
            )));
        }
        let mechanisms = password_mechanisms(&client)?;
        let tls = TlsSettings::read(&mut |key| client.get(key).map(str::to_owned)).map_err(of_client)?;
        let certificates = by_certificate.then(|| propagation(protocol, &client, &mechanisms, &tls));
        let tls = (protocol == SecurityProtocol::SaslSsl).then(|| ClientTls::new(tls).map(Arc::new));
        let groups_claim = client.get(GROUPS_CLAIM_KEY).filter(|name| !name.is_empty());
        if let Some(name) = groups_claim.filter(|name| claim_path::parse(name).is_none()) {
            return Err(bad(&format!("client.{GROUPS_CLAIM_KEY}"), name, claim_path::SYNTAX));
        }
        let user_claim = client.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub");
        Ok(Some(AuthenticationConfig {
            password_mechanisms: if schemes.contains(&"Basic") { mechanisms } else { Vec::new() },
            user_claim: schemes.contains(&"Bearer").then(|| user_claim.to_owned()),
            groups_claim: groups_claim.map(str::to_owned),
            issuer: client.get("sasl.oauthbearer.expected.issuer").map(str::to_owned),
            certificates: certificates.transpose()?,
            tls: tls.transpose().map_err(of_client)?,
            challenges: self.challenges(&schemes)?,
            open_paths: self.open_paths()?,
            trusted_for: self.millis("authentication.cache.ms", SESSION_TRUSTED)?,
        }))
    }

    /// Confluent's plug-in goes by certificates unless it is told otherwise.
    fn propagates_certificates(&mut self, listeners: &[Listener], has_methods: bool) -> Result<bool, RestConfigError> {
        const CLASSES: &str = "kafka.rest.resource.extension.class";
        let has_plug_in = self.0.get(CLASSES).is_some_and(|classes| classes.trim() == PLUG_IN);
        let encrypted: Vec<_> = listeners.iter().filter_map(|listener| listener.tls.as_ref()).collect();
        if has_plug_in {
            self.0.remove(CLASSES);
        } else if encrypted.is_empty() && !has_methods {
            // The key has no effect then, and a note says so.
            return Ok(false);
        }
        let method = self.text(PROPAGATE, if has_plug_in { "SSL" } else { "" });
        let needs = |what: &str| Err(RestConfigError::Security(format!("{PROPAGATE}={method} needs {what}")));
        match method.to_ascii_uppercase().as_str() {
            "SSL" if encrypted.iter().any(|tls| tls.asks_for_certificates()) => Ok(true),
            "SSL" => needs("an https:// listener with ssl.client.authentication=REQUIRED or REQUESTED"),
            "JETTY_AUTH" if !has_methods => needs(METHOD),
            "JETTY_AUTH" => Ok(false),
            "" if !has_plug_in => Ok(false),
            _ => Err(bad(PROPAGATE, &method, "SSL or JETTY_AUTH")),
        }
    }

    /// Returns those that connections are made with, without their prefixes.
    fn take_client_security(&mut self) -> Properties {
        let mut taken = Properties::default();
        for prefix in ["producer.", "consumer.", "client.", "admin."] {
            let is_security = |key: &&str| ["security.protocol", "sasl.", "ssl."].iter().any(|family| key.starts_with(family));
            let keys = self.0.keys().filter_map(|key| key.strip_prefix(prefix)).filter(is_security);
            for key in keys.map(str::to_owned).collect::<Vec<_>>() {
                taken.set(&key, self.text(&format!("{prefix}{key}"), ""));
            }
        }
        // An address may name the protocol as well.
        let named = format!("{}://", taken.get("security.protocol").unwrap_or_default().to_ascii_uppercase());
        for key in ["bootstrap.servers", "client.bootstrap.servers"] {
            if let Some(servers) = self.0.remove(key) {
                let servers: Vec<&str> = list(&servers).map(|server| server.trim_start_matches(&named)).collect();
                self.0.set(key, servers.join(","));
            }
        }
        taken
    }

    fn challenges(&mut self, schemes: &[&str]) -> Result<Vec<HeaderValue>, RestConfigError> {
        let realm = self.text("authentication.realm", "KafkaRest");
        let quoted = realm.replace('\\', "\\\\").replace('"', "\\\"");
        let challenges = schemes
            .iter()
            .map(|scheme| HeaderValue::from_bytes(format!("{scheme} realm=\"{quoted}\"").as_bytes()));
        challenges
            .collect::<Result<_, _>>()
            .map_err(|_| bad("authentication.realm", &realm, "one line of text"))
    }

    fn open_paths(&mut self) -> Result<Vec<String>, RestConfigError> {
        const KEY: &str = "authentication.skip.paths";
        let paths = self.text(KEY, "/healthz,/readyz");
        if !list(&paths).all(|path| PUBLIC_PATHS.contains(&path)) {
            return Err(bad(KEY, &paths, "some of /, /healthz, /readyz, /metrics and /openapi.json"));
        }
        Ok(list(&paths).map(str::to_owned).collect())
    }
}

/// As HTTP calls the methods.
fn schemes(methods: &str) -> Result<Vec<&'static str>, RestConfigError> {
    let scheme = |method: &str| match method.to_ascii_uppercase().as_str() {
        "BASIC" => Ok("Basic"),
        "OAUTHBEARER" | "BEARER" => Ok("Bearer"),
        _ => Err(bad(METHOD, methods, "NONE, BASIC, OAUTHBEARER, or BASIC,OAUTHBEARER")),
    };
    if methods.eq_ignore_ascii_case("none") {
        Ok(Vec::new())
    } else {
        list(methods).map(scheme).collect()
    }
}

/// By default PLAIN comes last: with it the password itself travels.
fn password_mechanisms(client: &Properties) -> Result<Vec<Mechanism>, RestConfigError> {
    let names = client.get("sasl.mechanism").unwrap_or_default();
    let named: Option<Vec<_>> = list(names).map(Mechanism::named).collect();
    let named = named.filter(|named| !named.contains(&Mechanism::Gssapi));
    let mut named = named.ok_or_else(|| bad("client.sasl.mechanism", names, "some of SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN"))?;
    named.retain(|mechanism| *mechanism != Mechanism::OAuthBearer);
    if named.is_empty() {
        named = vec![Mechanism::Scram(Sha256), Mechanism::Scram(Sha512), Mechanism::Plain];
    }
    Ok(named)
}

fn propagation(
    protocol: SecurityProtocol,
    client: &Properties,
    mechanisms: &[Mechanism],
    tls: &TlsSettings,
) -> Result<Propagation, RestConfigError> {
    if protocol == SecurityProtocol::Ssl
        && let Some(subject) = ClientTls::subjects(tls).map_err(of_client)?.first()
    {
        // A trust store that cannot be read ends the start, and not each request.
        ClientTls::of_subject(tls.clone(), subject).map_err(of_client)?;
        return Ok(Propagation::Keys(Box::new(tls.clone())));
    }
    let wrong = |reason: &dyn std::fmt::Display| of_client(format!("sasl.jaas.config: {reason}"));
    let mut authentication = BTreeMap::new();
    for module in LoginModule::parse_all(client.get("sasl.jaas.config").unwrap_or_default()).map_err(|error| wrong(&error))? {
        let is_plain = module.name() == "PlainLoginModule";
        let mechanism = mechanisms.iter().find(|mechanism| (**mechanism == Mechanism::Plain) == is_plain);
        let mechanism = mechanism.ok_or_else(|| wrong(&format!("client.sasl.mechanism has no mechanism for {}", module.name())))?;
        let credentials = ClientLogin::from_module(*mechanism, &module).map_err(|error| wrong(&error))?;
        authentication.insert(credentials.user.clone(), Arc::new(credentials));
    }
    if !protocol.has_login() || authentication.is_empty() {
        return Err(RestConfigError::Security(format!(
            "{PROPAGATE}=SSL needs, for each client, a key in client.ssl.keystore.location (client.security.protocol=SSL), or a login \
             module in client.sasl.jaas.config (SASL_SSL, SASL_PLAINTEXT)"
        )));
    }
    Ok(Propagation::Authenticator(authentication))
}

/// For a sentence that begins with a key.
fn of_client(error: impl std::fmt::Display) -> RestConfigError {
    RestConfigError::Security(format!("client.{error}"))
}
