//! The proxy's configuration, with the keys of Confluent's REST proxy. In a node's configuration each key has the prefix `rest.`.

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use dohle_audit::{AuditLog, Interface};
use dohle_auth::OriginPolicy;
use dohle_client::Properties;
use dohle_text::setting::{self, list};

use crate::console::Hosts;
use crate::cors::CorsConfig;
use crate::format::{JsonForm, JsonForms};
use crate::limits;

mod authentication;
mod clients;
mod listeners;
mod oidc;
mod original;
mod registry_client;

pub(crate) use authentication::{AuthenticationConfig, Propagation};
pub use clients::ClientSettings;
pub(crate) use clients::OFFSET_RESETS;
pub use listeners::Listener;
pub(crate) use oidc::OidcConfig;
pub(crate) use registry_client::RegistryAccess;

#[derive(Debug, Clone)]
pub struct RestConfig {
    pub listeners: Vec<Listener>,
    /// What `base_uri` begins with; it never comes from a request.
    pub advertised: String,
    /// Part of the names that the proxy gives to instances.
    pub id: Option<String>,
    pub clients: ClientSettings,
    /// `None`: nobody logs in, and callers have the rights of the user in `clients`.
    pub(crate) authentication: Option<Arc<AuthenticationConfig>>,
    /// All listeners of the cluster at which credentials are tried, if there are several.
    pub(crate) routes: Vec<crate::authentication::Route>,
    pub(crate) user_mechanisms: Option<crate::authentication::UserMechanisms>,
    /// If it is set, the listeners serve the console instead of the endpoints.
    pub(crate) console: Option<Hosts>,
    /// Only a console can be.
    pub(crate) is_read_only: bool,
    /// Single sign-on, for a console.
    pub(crate) oidc: Option<Arc<OidcConfig>>,
    pub(crate) registry: RegistryAccess,
    /// Disabled until the process that runs the server sets its own.
    pub audit: Arc<AuditLog>,
    /// What audit records call this server.
    pub(crate) interface: Interface,
    pub instance_timeout: Duration,
    pub request_timeout: Duration,
    pub instances_max: usize,
    /// Of instances that do not say.
    pub fetch_bytes_min: i64,
    /// Keys and values in one answer.
    pub read_bytes_max: usize,
    pub(crate) json_forms: JsonForms,
    pub cors: CorsConfig,
    pub serves_v2: bool,
    pub serves_v3: bool,
    pub headers_timeout: Duration,
    pub body_timeout: Duration,
    /// What an operator should know of these settings.
    pub notes: Vec<String>,
}

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum RestConfigError {
    #[error("{key}={value}: it must be {allowed}")]
    BadValue { key: String, value: String, allowed: &'static str },
    /// All of them, between commas.
    #[error("unknown configuration key {0}")]
    Unknown(String),
    #[error(
        "these access control settings are not supported, so the proxy would admit clients that they exclude: {0}. Enforce them in a \
         gateway in front of the proxy, and remove them"
    )]
    Guards(String),
    /// Of certificates or logins; it begins with the key.
    #[error("{0}")]
    Security(String),
    #[error("{prefix}*: {reason}")]
    Client { prefix: &'static str, reason: String },
}

const MS: &str = "a number of milliseconds";

impl RestConfig {
    pub fn from_properties(properties: &Properties) -> Result<RestConfig, RestConfigError> {
        RestConfig::read(Settings(properties.clone()), None)
    }

    /// Of a server for the console. It has the keys of a proxy, and `allowed.hosts`: further names that browsers may know it by.
    pub fn of_console(properties: &Properties) -> Result<RestConfig, RestConfigError> {
        let mut left = Settings(properties.clone());
        left.0.set_default("client.client.id", "dohle-console");
        let names = list(&left.text("allowed.hosts", "")).map(str::to_owned).collect::<Vec<_>>();
        if let Some(wrong) = names.iter().find(|name| name.contains([':', '/', '*'])) {
            return Err(bad("allowed.hosts", wrong, "host names without scheme, port or wildcard"));
        }
        RestConfig::read(left, Some(names))
    }

    fn read(mut left: Settings, console_names: Option<Vec<String>>) -> Result<RestConfig, RestConfigError> {
        let listeners = left.listeners()?;
        let json_forms = JsonForms {
            key: left.json_form("client.json.key.form", JsonForm::Canonical)?,
            value: left.json_form("client.json.value.form", JsonForm::Verbatim)?,
        };
        let client = left.client_properties();
        let authentication = left.authentication(&listeners)?.map(Arc::new);
        let oidc = console_names.as_ref().map(|_| left.oidc(authentication.as_deref(), &client));
        let mut config = RestConfig {
            oidc: oidc.transpose()?.flatten().map(Arc::new),
            registry: left.registry(client, authentication.is_some())?,
            authentication,
            routes: Vec::new(),
            user_mechanisms: None,
            audit: Arc::default(),
            interface: if console_names.is_some() {
                Interface::Console
            } else {
                Interface::Rest
            },
            is_read_only: console_names.is_some() && left.flag("read.only", false)?,
            console: console_names.map(|names| Hosts(names.into_iter().chain(listeners.iter().map(Listener::name)).collect())),
            advertised: left.advertised(&listeners[0])?,
            id: Some(left.text("id", "")).filter(|id| !id.is_empty()),
            instance_timeout: left.millis("consumer.instance.timeout.ms", Duration::from_mins(5))?,
            request_timeout: left.millis("consumer.request.timeout.ms", Duration::from_secs(1))?,
            instances_max: left.number("consumer.instances.max", limits::INSTANCES_MAX, "a number")?,
            fetch_bytes_min: left.number("fetch.min.bytes", -1, "between -1 and 10000000")?,
            read_bytes_max: left.number("consumer.request.max.bytes", limits::READ_BYTES_MAX, "a number of bytes")?,
            cors: left.cors()?,
            serves_v2: left.flag("api.v2.enable", true)?,
            serves_v3: left.flag("api.v3.enable", true)?,
            headers_timeout: left.millis("headers.timeout.ms", limits::HEADERS_TIMEOUT)?,
            body_timeout: left.millis("body.timeout.ms", limits::BODY_TIMEOUT)?,
            notes: left.notes()?,
            clients: left.clients()?,
            json_forms,
            listeners,
        };
        if !limits::FETCH_BYTES_MIN.contains(&config.fetch_bytes_min) {
            return Err(bad(
                "fetch.min.bytes",
                &config.fetch_bytes_min.to_string(),
                "between -1 and 10000000",
            ));
        }
        config.clients.checks_permissions = config.console.is_some();
        if config.console.is_some() {
            // A message from a page that is still open must not bring a deleted topic back.
            config.clients.producer.set("allow.auto.create.topics", "false");
        }
        config.notes.extend(config.open_console_note().or_else(|| config.plain_text_note()));
        config.notes.append(&mut config.clients.notes);
        let unknown: Vec<&str> = left.0.keys().collect();
        if unknown.is_empty() {
            Ok(config)
        } else {
            Err(RestConfigError::Unknown(unknown.join(", ")))
        }
    }

    /// Adds a listener of the cluster at which callers' credentials are tried. `properties` are those of a proxy for that listener alone.
    /// Once there is one, passwords and tokens go only to those that were added.
    pub fn add_route(&mut self, properties: &Properties) -> Result<(), RestConfigError> {
        let alone = RestConfig::from_properties(properties)?;
        let bootstrap_servers = alone.clients.connection.bootstrap_servers;
        self.routes.extend(
            alone
                .authentication
                .map(|config| crate::authentication::Route { config, bootstrap_servers }),
        );
        Ok(())
    }

    /// `lookup` names the SASL mechanisms for which a user has a password. They are tried first.
    pub fn set_user_mechanisms(&mut self, lookup: impl Fn(&str) -> Vec<&'static str> + Send + Sync + 'static) {
        self.user_mechanisms = Some(crate::authentication::UserMechanisms(Arc::new(lookup)));
    }

    /// The TLS configurations of its `https://` listeners.
    pub fn server_tls(&self) -> impl Iterator<Item = Arc<dohle_tls::ServerTls>> {
        self.listeners.iter().filter_map(|listener| listener.tls.clone())
    }

    /// The pages that CORS allows, and those at the proxy's own addresses.
    pub(crate) fn origin_policy(&self) -> OriginPolicy {
        let advertised: Vec<&str> = self.advertised.splitn(4, '/').take(3).collect();
        OriginPolicy {
            origins: self.cors.origins.iter().cloned().chain([advertised.join("/")]).collect(),
            hosts: self.listeners.iter().map(Listener::name).collect(),
        }
    }

    /// TLS alone keeps nobody out.
    fn open_console_note(&self) -> Option<String> {
        let is_open = |listener: &&Listener| !listener.needs_certificate && !is_local(&listener.host);
        let port = self.listeners.iter().find(is_open)?.port;
        let may = if self.is_read_only { "read" } else { "read and change" };
        (self.console.is_some() && self.authentication.is_none())
            .then(|| format!("the console on port {port} has no authentication: anyone who can reach it may {may} everything"))
    }

    /// What a listener without TLS undoes, if other machines reach it.
    fn plain_text_note(&self) -> Option<String> {
        let port = self
            .listeners
            .iter()
            .find(|listener| listener.tls.is_none() && !is_local(&listener.host))?
            .port;
        let mut encrypted = self.listeners.iter().filter_map(|listener| listener.tls.as_ref());
        let consequence = match self.authentication {
            Some(_) => "passwords and tokens are sent unencrypted",
            None if encrypted.any(|tls| tls.asks_for_certificates()) => "its clients need no certificate",
            None => return None,
        };
        let whose = if self.console.is_some() { "the console" } else { "the REST proxy" };
        Some(format!("{whose}'s port {port} is http:// and not https://: {consequence}"))
    }
}

/// Those that have not been read yet.
struct Settings(Properties);

impl Settings {
    fn text(&mut self, key: &str, default: &str) -> String {
        let value = self.0.remove(key);
        value.map_or_else(|| default.to_owned(), |value| value.trim().to_owned())
    }

    fn number<T: FromStr>(&mut self, key: &str, default: T, allowed: &'static str) -> Result<T, RestConfigError> {
        match self.text(key, "").as_str() {
            "" => Ok(default),
            text => text.parse().map_err(|_| bad(key, text, allowed)),
        }
    }

    fn millis(&mut self, key: &str, default: Duration) -> Result<Duration, RestConfigError> {
        let default_ms = u64::try_from(default.as_millis()).unwrap_or(u64::MAX);
        self.number(key, default_ms, MS).map(Duration::from_millis)
    }

    fn flag(&mut self, key: &str, default: bool) -> Result<bool, RestConfigError> {
        match self.text(key, "").to_ascii_lowercase().as_str() {
            "" => Ok(default),
            text => setting::boolean(text).ok_or_else(|| bad(key, text, "true or false")),
        }
    }

    fn json_form(&mut self, key: &str, default: JsonForm) -> Result<JsonForm, RestConfigError> {
        match self.text(key, "").to_ascii_lowercase().as_str() {
            "" => Ok(default),
            "canonical" => Ok(JsonForm::Canonical),
            "verbatim" => Ok(JsonForm::Verbatim),
            other => Err(bad(key, other, "canonical or verbatim")),
        }
    }

    fn advertised(&mut self, first: &Listener) -> Result<String, RestConfigError> {
        let host = self.text("host.name", &first.host);
        let text = self.text("advertised.listeners", "");
        match list(&text).next() {
            Some(url) if is_url(url) => Ok(url.trim_end_matches('/').to_owned()),
            Some(_) => Err(bad("advertised.listeners", &text, "a URL such as https://events.example.org")),
            None => Ok(first.url_at(&host)),
        }
    }

    fn cors(&mut self) -> Result<CorsConfig, RestConfigError> {
        let origins = self.text("access.control.allow.origin", "");
        let origins = list(&origins).map(|origin| origin.trim_end_matches('/').to_owned());
        Ok(CorsConfig {
            origins: origins.collect(),
            methods: self.names("access.control.allow.methods", "HTTP method names")?,
            headers: self.names("access.control.allow.headers", "HTTP header names")?,
            exposed: self.names("access.control.expose.headers", "HTTP header names")?,
        })
    }

    /// A star stands for all, as nothing does.
    fn names<T: FromStr>(&mut self, key: &str, allowed: &'static str) -> Result<Vec<T>, RestConfigError> {
        let text = self.text(key, "");
        let names = list(&text).filter(|name| *name != "*").map(str::parse);
        names.collect::<Result<_, _>>().map_err(|_| bad(key, &text, allowed))
    }

    fn notes(&mut self) -> Result<Vec<String>, RestConfigError> {
        let found = original::take(&mut self.0);
        if !found.guards.is_empty() {
            return Err(RestConfigError::Guards(found.guards.join(", ")));
        }
        let mut notes = Vec::new();
        if !found.idle.is_empty() {
            notes.push(format!("these settings have no effect here: {}", found.idle.join(", ")));
        }
        if !found.limits.is_empty() {
            notes.push(format!("these rate limits are not enforced: {}", found.limits.join(", ")));
        }
        Ok(notes)
    }
}

fn is_local(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn is_url(text: &str) -> bool {
    text.parse::<axum::http::Uri>()
        .is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")))
}

fn bad(key: &str, value: &str, allowed: &'static str) -> RestConfigError {
    RestConfigError::BadValue {
        key: key.to_owned(),
        value: value.to_owned(),
        allowed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_client::ConsumerConfig;

    fn config(pairs: &[(&str, &str)]) -> Result<RestConfig, RestConfigError> {
        let mut properties = Properties::default();
        pairs.iter().for_each(|(key, value)| properties.set(*key, *value));
        RestConfig::from_properties(&properties)
    }

    #[test]
    fn what_is_advertised_is_configured_or_the_first_listener() {
        assert_eq!(config(&[]).unwrap().advertised, "http://localhost:8082");
        let proxied = config(&[
            ("listeners", "http://0.0.0.0:8082,http://[::1]:8083"),
            ("advertised.listeners", "https://events.example.org/"),
        ])
        .unwrap();
        assert_eq!(proxied.advertised, "https://events.example.org");
        assert_eq!((proxied.listeners[1].host.as_str(), proxied.listeners[1].port), ("::1", 8083));
        assert!(
            !config(&[("listeners", "http://0.0.0.0:8082")])
                .unwrap()
                .advertised
                .contains("0.0.0.0")
        );
    }

    #[test]
    fn wrong_settings_are_named() {
        for (key, value) in [
            ("listeners", "localhost:8082"),
            ("listeners", ""),
            ("consumer.request.timeout.ms", "soon"),
            ("nonsense", "1"),
            ("api.v3.enable", "perhaps"),
            ("access.control.allow.headers", "two words"),
            ("authentication.method", "BASIC"),
            ("client.security.protocol", "SASL_SSL"),
            ("producer.acks", "2"),
            ("client.json.key.form", "pretty"),
        ] {
            let error = config(&[(key, value)]).unwrap_err().to_string();
            let name = key.trim_start_matches("client.").trim_start_matches("producer.");
            assert!(error.contains(name), "{error}");
        }
        let all = config(&[("nonsense", "1"), ("more.nonsense", "2")]).unwrap_err().to_string();
        assert!(all.contains("more.nonsense, nonsense"), "{all}");
    }

    const BASIC: [(&str, &str); 2] = [("authentication.method", "BASIC"), ("client.security.protocol", "SASL_PLAINTEXT")];

    #[test]
    fn protection_that_cannot_be_provided_ends_the_start() {
        for (key, value, message) in [
            ("authentication.method", "DIGEST", "NONE, BASIC"),
            ("authentication.method", "NONE,BASIC", "NONE, BASIC"),
            ("authentication.roles", "admins", "ACLs"),
            ("authentication.skip.paths", "/topics", "/healthz"),
            ("authentication.realm", "a\nb", "one line"),
            ("client.security.protocol", "SSL", "must be SASL_SSL"),
            ("client.sasl.mechanism", "GSSAPI", "PLAIN"),
            ("confluent.rest.auth.propagate.method", "SSL", "ssl.client.authentication"),
            ("listeners", "https://localhost:1", "ssl.keystore.location is not set"),
        ] {
            let error = config(&[BASIC[0], BASIC[1], (key, value)]).unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
        let named = [
            ("listeners", "OUT://:1"),
            ("listener.protocol.map", "out:https"),
            ("listener.name.out.ssl.client.auth", "true"),
        ];
        assert!(config(&named).unwrap_err().to_string().contains("needs ssl.truststore.location"));
    }

    #[test]
    fn a_realm_may_have_text_outside_ascii() {
        let config = config(&[BASIC[0], BASIC[1], ("authentication.realm", "Zürich")]).unwrap();
        assert_eq!(
            config.authentication.unwrap().challenges[0].as_bytes(),
            "Basic realm=\"Zürich\"".as_bytes()
        );
    }

    #[test]
    fn a_proxy_with_authentication_has_no_user_of_its_own() {
        let own = ("admin.sasl.jaas.config", "PlainLoginModule required username=root password=hidden;");
        let config = config(&[
            BASIC[0],
            BASIC[1],
            own,
            ("bootstrap.servers", "SASL_PLAINTEXT://a:1"),
            ("listeners", "http://:1"),
        ])
        .unwrap();
        assert!(config.clients.connection.security.login.is_none() && !format!("{config:?}").contains("hidden"));
        assert!(
            config.notes[0].contains("passwords and tokens are sent unencrypted"),
            "{:?}",
            config.notes
        );
    }

    #[test]
    fn a_console_that_everybody_may_use_is_warned_of_with_and_without_tls() {
        let now = std::time::SystemTime::now();
        let authority = dohle_tls::Authority::new(now).unwrap();
        let own = authority.sign(&["localhost".to_owned()].into(), now).unwrap();
        let (key, chain) = own.split_at(own.find("-----BEGIN CERTIFICATE").unwrap());
        for (url, client_auth, is_open) in [
            ("http://:1", "", true),
            ("https://:1", "none", true),
            ("https://:1", "requested", true),
            ("https://:1", "required", false),
            ("https://localhost:1", "none", false),
        ] {
            let mut properties = Properties::default();
            properties.set("listeners", url);
            if url.starts_with("https") {
                properties.set("ssl.client.auth", client_auth);
                properties.set("ssl.keystore.type", "PEM");
                properties.set("ssl.keystore.key", key);
                properties.set("ssl.keystore.certificate.chain", chain);
                properties.set("ssl.truststore.certificates", authority.certificate());
            }
            let notes = RestConfig::of_console(&properties).unwrap().notes;
            let warns = notes.iter().any(|note| note.contains("may read and change everything"));
            assert_eq!(warns, is_open, "{url} {client_auth}: {notes:?}");
        }
    }

    #[test]
    fn clients_get_what_is_for_all_and_what_is_for_them() {
        let clients = config(&[
            ("bootstrap.servers", "PLAINTEXT://a:1"),
            ("client.retry.backoff.ms", "5"),
            ("producer.retry.backoff.ms", "6"),
            ("consumer.max.poll.records", "7"),
            ("consumer.request.timeout.ms", "8"),
            ("consumer.threads", "50"),
        ])
        .unwrap()
        .clients;
        for (client, backoff) in [(&clients.admin, "5"), (&clients.consumer, "5"), (&clients.producer, "6")] {
            assert_eq!(client.get("bootstrap.servers"), Some("PLAINTEXT://a:1"));
            assert_eq!(client.get("retry.backoff.ms"), Some(backoff));
        }
        assert_eq!(clients.consumer.get("max.poll.records"), Some("7"));
        assert_eq!((clients.consumer.keys().count(), clients.admin.keys().count()), (6, 4));
        assert_eq!(clients.wait_max, limits::CLUSTER_WAIT_MAX);
    }

    #[test]
    fn settings_of_consumers_are_checked_as_they_are_used() {
        for prefix in ["client", "consumer"] {
            let clients = config(&[(&*format!("{prefix}.enable.auto.commit"), "true")]).unwrap().clients;
            assert_eq!(clients.consumer.get("enable.auto.commit"), Some("false"));
            ConsumerConfig::from_properties(&clients.consumer).expect("partitions are read without a group");
        }
        let error = config(&[("consumer.session.timeout.ms", "1")]).unwrap_err().to_string();
        assert!(error.contains("heartbeat.interval.ms"), "{error}");
    }

    #[test]
    fn consumer_settings_override_client_settings() {
        let config = config(&[
            ("client.enable.auto.commit", "FALSE"),
            ("client.auto.offset.reset", "none"),
            ("consumer.auto.offset.reset", "earliest"),
            ("admin.bootstrap.servers", "a:1"),
            ("consumer.metadata.max.age.ms", "7"),
            ("consumer.client.id", "reader"),
        ])
        .unwrap();
        let ClientSettings {
            instance_defaults,
            connection,
            consumer_connection,
            ..
        } = config.clients;
        assert_eq!(
            (instance_defaults.auto_commit, instance_defaults.offset_reset),
            ("false", "earliest")
        );
        assert_eq!(consumer_connection.metadata_max_age, Duration::from_millis(7));
        assert_eq!(consumer_connection.bootstrap_servers, ["a:1"]);
        assert_eq!([connection.client_id, consumer_connection.client_id], ["dohle-rest", "reader"]);
        assert_eq!(config.notes, [""; 0]);
    }

    #[test]
    fn a_consumer_setting_that_cannot_be_applied_is_reported_and_the_proxy_starts() {
        let config = config(&[("consumer.group.id", "g")]).unwrap();
        assert!(config.notes[0].contains("group.id=g is ignored"), "{:?}", config.notes);
        let defaults = config.clients.instance_defaults;
        assert_eq!((defaults.auto_commit, defaults.offset_reset), ("true", "latest"));
    }

    #[test]
    fn an_invalid_default_for_instances_prevents_the_start() {
        for (key, value) in [
            ("auto.offset.reset", "first"),
            ("auto.offset.reset", "by_duration:PT1H"),
            ("enable.auto.commit", "no"),
        ] {
            let error = config(&[(&format!("consumer.{key}"), value)]).unwrap_err().to_string();
            assert!(error.contains(&format!("{key}={value}: it must be")), "{error}");
        }
    }

    #[test]
    fn a_file_of_the_original_is_understood() {
        let config = config(&[
            ("port", "8083"),
            ("host.name", "events.example.org"),
            ("schema.registry.url", "http://localhost:8081"),
            ("kafka.rest.extension.classes", "io.confluent.kafkarest.KafkaRestResourceExtension"),
            ("rate.limit.enable", "true"),
            ("access.control.allow.origin", "https://pages.example/"),
            ("access.control.allow.methods", "GET,POST,PUT,DELETE,OPTIONS"),
            ("access.control.allow.headers", "origin,content-type,accept,authorization"),
            ("api.v2.enable", "FALSE"),
        ])
        .unwrap();
        assert_eq!(
            (config.advertised.as_str(), config.listeners[0].port),
            ("http://events.example.org:8083", 8083)
        );
        assert_eq!((config.serves_v2, config.serves_v3), (false, true));
        assert_eq!(config.cors.origins, ["https://pages.example"]);
        assert_eq!((config.cors.methods.len(), config.cors.headers.len()), (5, 4));
        assert_eq!(
            config.notes,
            [
                "these settings have no effect here: kafka.rest.extension.classes",
                "these rate limits are not enforced: rate.limit.enable=true"
            ]
        );
    }
}
