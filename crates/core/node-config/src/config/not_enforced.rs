//! Finds settings that restrict access or load in Kafka but are not enforced, with the consequence of each.
//!
//! Those that were meant to keep clients out prevent the start. Key stores and logins only get a warning, because a rolling change of
//! protocol sets them before their listener needs them.

use dohle_client_core::SecurityProtocol;

use super::ConfigError;
use super::listeners::{is_listener, opened, protocol_of, used};
use super::security::{CLIENT_AUTH, FOR_LISTENER, after_listener, listener_of, without_listener};
use super::settings::Values;

struct Restriction {
    /// Names of settings; those that end with a dot are the beginnings of names.
    keys: &'static [&'static str],
    /// The condition under which the setting is enforced.
    unless: Unless,
    consequence: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unless {
    Never,
    /// The listener that the setting is for has TLS; any, if it is for all.
    Encrypted,
    /// The same with SASL.
    Sasl,
    /// There is an authorizer.
    Authorize,
}

const CRL: &str = "ssl.crl.location";

/// Prefixes of the settings that can be set per SASL mechanism.
const PER_MECHANISM: [&str; 5] = [
    "connections.max.reauth.ms",
    "sasl.client.",
    "sasl.jaas.config",
    "sasl.login.",
    "sasl.oauthbearer.",
];

const RESTRICTIONS: &[Restriction] = &[
    Restriction {
        keys: &["allow.everyone.if.no.acl.found", "super.users"],
        unless: Unless::Authorize,
        consequence: "without authorizer.class.name every client that reaches a listener may read, write and delete everything",
    },
    Restriction {
        keys: &["principal.builder.class"],
        unless: Unless::Never,
        consequence: "only ssl.principal.mapping.rules maps principal names",
    },
    Restriction {
        keys: &["ssl.engine.factory.class"],
        unless: Unless::Never,
        consequence: "connections are encrypted as the other ssl.* settings say",
    },
    Restriction {
        keys: &["delegation.token.master.key"],
        unless: Unless::Never,
        consequence: "only delegation.token.secret.key enables delegation tokens",
    },
    Restriction {
        keys: &["sasl.server.callback.handler.class"],
        unless: Unless::Never,
        consequence: "authentication uses only sasl.jaas.config and the SCRAM credentials",
    },
    Restriction {
        keys: &["connections.max.reauth.ms", "sasl."],
        unless: Unless::Sasl,
        consequence: "no listener has SASL: there is no SASL authentication",
    },
    Restriction {
        keys: &["security.inter.broker.protocol", "ssl."],
        unless: Unless::Encrypted,
        consequence: "no listener has the protocol SSL: connections are not encrypted",
    },
    Restriction {
        keys: &["create.topic.policy.class.name"],
        unless: Unless::Never,
        consequence: "every client may create any topic",
    },
    Restriction {
        keys: &["alter.config.policy.class.name"],
        unless: Unless::Never,
        consequence: "every client may alter any configuration",
    },
    Restriction {
        keys: &["client.quota.callback.class", "quota.consumer.default", "quota.producer.default"],
        unless: Unless::Never,
        consequence: "only the quotas that are set with `dohle configs` throttle clients",
    },
];

/// Values that restrict nobody.
const HARMLESS: &[(&str, &str)] = &[
    ("allow.everyone.if.no.acl.found", "true"),
    ("connections.max.reauth.ms", "0"),
    ("security.inter.broker.protocol", "PLAINTEXT"),
    ("ssl.client.auth", "none"),
];

/// Classes of Kafka's own, below `org.apache.kafka.common.security.`, that do what Dohle does.
const BUILT_IN: &[(&str, &[&str])] = &[
    ("principal.builder.class", &["authenticator.DefaultKafkaPrincipalBuilder"]),
    (
        "sasl.login.callback.handler.class",
        &[
            "oauthbearer.OAuthBearerLoginCallbackHandler",
            "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
        ],
    ),
    (
        "sasl.oauthbearer.jwt.validator.class",
        &["oauthbearer.BrokerJwtValidator", "oauthbearer.DefaultJwtValidator"],
    ),
    (
        "sasl.server.callback.handler.class",
        &[
            "oauthbearer.OAuthBearerValidatorCallbackHandler",
            "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
            "plain.internals.PlainServerCallbackHandler",
            "scram.internals.ScramServerCallbackHandler",
        ],
    ),
    ("ssl.engine.factory.class", &["ssl.DefaultSslEngineFactory"]),
];

/// Whether the setting names a class whose work is done here.
pub(super) fn is_built_in(key: &str, value: &str) -> bool {
    let class = value.trim().strip_prefix("org.apache.kafka.common.security.").unwrap_or_default();
    BUILT_IN
        .iter()
        .any(|(known, classes)| *known == without_listener(key) && classes.contains(&class))
}

fn restriction(key: &str) -> Option<&'static Restriction> {
    let key = without_listener(key);
    let is_named = |name: &&str| *name == key || (name.ends_with('.') && key.starts_with(*name));
    RESTRICTIONS.iter().find(|restriction| restriction.keys.iter().any(is_named))
}

/// Whether the key is a restriction that no other setting puts in force.
pub fn is_never_enforced(key: &str) -> bool {
    restriction(key).is_some_and(|restriction| restriction.unless == Unless::Never)
}

/// Fails if a setting would keep clients out in Kafka, or was meant to, but cannot work here.
pub fn check(file: &Values) -> Result<(), ConfigError> {
    let is_plugin = |key: &str| is_never_enforced(key) && (key.ends_with(".class") || key.ends_with(".class.name"));
    let is_for_certificates = |key: &str| [CLIENT_AUTH, CRL].contains(&without_listener(key));
    let is_required = |key: &str| without_listener(key) == CLIENT_AUTH && file[key].trim().eq_ignore_ascii_case("required");
    // A controller may share its file with the brokers.
    let has_clients = file.get("process.roles").is_none_or(|roles| roles.trim() != "controller");
    let has_tls = opened(file).iter().any(|(_, protocol)| protocol.is_encrypted());
    let is_fatal = |key: &str| match listener_of(key) {
        Some(name) if !is_listener(file, name) => is_for_certificates(key) && !file[key].trim().eq_ignore_ascii_case("none"),
        // A shared file may name a listener of other nodes.
        Some(name) if !opened(file).iter().any(|(own, _)| own.eq_ignore_ascii_case(name)) => {
            protocol_of(file, name).is_some() && is_plugin(key)
        }
        Some(_) => is_plugin(key) || is_required(key) || without_listener(key) == CRL,
        None if key == CRL => has_clients,
        // The clients of a SASL_SSL listener still log in, and Bitnami's images set this by default.
        None if is_required(key) => has_clients && !has_tls,
        None => is_plugin(key) || restriction(key).is_some_and(|restriction| restriction.unless == Unless::Authorize),
    };
    let fatal = Vec::from_iter(file.iter().filter(|(key, _)| is_fatal(key)).map(|(key, value)| (&**key, &**value)));
    let remedy = match fatal
        .iter()
        .any(|(key, value)| is_plugin(key) && consequence(key, value, file).is_some())
    {
        true => "Dohle loads no Java classes. Correct or remove these settings",
        false => "Correct or remove these settings",
    };
    match lines(&fatal, file).join("\n") {
        lines if lines.is_empty() => Ok(()),
        lines => Err(ConfigError::Rule(format!("{lines}\n{remedy}"))),
    }
}

pub fn is_named(key: &str) -> bool {
    RESTRICTIONS.iter().any(|restriction| restriction.keys.contains(&key))
}

pub(super) fn table() -> String {
    let row = |restriction: &Restriction| {
        let keys: Vec<String> = restriction
            .keys
            .iter()
            .map(|key| format!("`{key}{}`", if key.ends_with('.') { "*" } else { "" }))
            .collect();
        format!("| {} | {} |\n", keys.join(", "), restriction.consequence)
    };
    RESTRICTIONS.iter().map(row).collect()
}

/// The consequence if this key and value are not enforced on a node with the settings `file`; `None` if there is none.
pub(super) fn consequence(key: &str, value: &str, file: &Values) -> Option<String> {
    let (bare, value) = (without_listener(key), value.trim());
    let is_harmless = value.is_empty()
        || is_built_in(key, value)
        || HARMLESS
            .iter()
            .any(|(key, harmless)| *key == bare && harmless.eq_ignore_ascii_case(value));
    let restriction = restriction(key).filter(|_| !is_harmless);
    let listener = listener_of(key);
    let protocol = listener.and_then(|name| protocol_of(file, name));
    // A shared file may name a listener of other nodes. That is a mistake only if the setting is a restriction.
    if listener.is_some_and(|name| protocol.is_none() && (restriction.is_some() || !is_listener(file, name))) {
        return Some("this node has no listener of this name".to_owned());
    }
    let restriction = restriction?;
    if bare == CRL && !asks_for_certificates(listener, file) {
        return Some("no listener that it is for requests client certificates; set ssl.client.auth".to_owned());
    }
    let any = |listeners: Vec<(&str, SecurityProtocol)>, has: fn(SecurityProtocol) -> bool| listeners.iter().any(|(_, it)| has(*it));
    let is_enforced = match (restriction.unless, listener.zip(protocol)) {
        (Unless::Never, _) => false,
        (Unless::Authorize, _) => file.get("authorizer.class.name").is_some_and(|class| !class.trim().is_empty()),
        (unless, Some((name, protocol))) => return at_listener(key, unless, name, protocol, file),
        (Unless::Sasl, None) => any(used(file), SecurityProtocol::has_login),
        (Unless::Encrypted, None) if key == CLIENT_AUTH && any(opened(file), SecurityProtocol::is_encrypted) => {
            return client_auth_with_sasl(value, file);
        }
        (Unless::Encrypted, None) if key == CLIENT_AUTH => false,
        // SASL_PLAINTEXT is enforced if a listener has SASL.
        (Unless::Encrypted, None) if value.eq_ignore_ascii_case("SASL_PLAINTEXT") => any(used(file), SecurityProtocol::has_login),
        (Unless::Encrypted, None) => any(used(file), SecurityProtocol::is_encrypted),
    };
    (!is_enforced).then(|| restriction.consequence.to_owned())
}

/// For a setting of TLS or SASL behind the name of a listener.
fn at_listener(key: &str, unless: Unless, name: &str, protocol: SecurityProtocol, file: &Values) -> Option<String> {
    let bare = without_listener(key);
    // Tokens, and the keys that sign them, may be fetched by HTTPS.
    let is_for_tokens = || bare.starts_with("ssl.truststore.") && file.keys().any(|key| key.ends_with(".endpoint.url"));
    let follows = match unless {
        Unless::Sasl if !protocol.has_login() => "it has no SASL authentication",
        Unless::Encrypted if !(protocol.is_encrypted() || protocol.has_login() && is_for_tokens()) => {
            "its connections are not encrypted, and clients present no certificate"
        }
        _ if bare != after_listener(key) && !PER_MECHANISM.iter().any(|begin| bare.starts_with(begin)) => {
            return Some(format!("it is not a per-mechanism setting; write {FOR_LISTENER}{name}.{bare}"));
        }
        _ => return None,
    };
    Some(format!(
        "the listener {} has the protocol {protocol}: {follows}",
        name.to_uppercase()
    ))
}

/// Whether this listener, or any if it is `None`, requests client certificates.
fn asks_for_certificates(listener: Option<&str>, file: &Values) -> bool {
    opened(file).into_iter().any(|(name, protocol)| {
        let key = format!("{FOR_LISTENER}{name}.{CLIENT_AUTH}");
        let own = file
            .iter()
            .find_map(|(other, value)| other.eq_ignore_ascii_case(&key).then_some(value));
        let value = own.or(file.get(CLIENT_AUTH).filter(|_| !protocol.has_login()));
        let asks = value.is_some_and(|value| !matches!(value.trim().to_ascii_lowercase().as_str(), "" | "none"));
        asks && protocol.is_encrypted() && listener.is_none_or(|listener| listener.eq_ignore_ascii_case(name))
    })
}

/// Checks the global `ssl.client.auth`, which does not apply to `SASL_SSL` listeners.
fn client_auth_with_sasl(value: &str, file: &Values) -> Option<String> {
    let mut settings = Vec::new();
    for (name, protocol) in opened(file) {
        let own = format!("{FOR_LISTENER}{}.{CLIENT_AUTH}", name.to_lowercase());
        if protocol.is_encrypted() && protocol.has_login() && !file.keys().any(|key| key.eq_ignore_ascii_case(&own)) {
            settings.push(format!("{own}={value}"));
        }
    }
    let settings = Some(settings.join(" and ")).filter(|settings| !settings.is_empty())?;
    Some(format!(
        "a SASL_SSL listener requests client certificates only if its own setting says so; set {settings}, or to none if SASL \
         authentication is enough"
    ))
}

/// One line for each consequence, with the keys that lead to it.
pub fn lines(values: &[(&str, &str)], file: &Values) -> Vec<String> {
    let mut found: Vec<(String, String)> = Vec::new();
    for (key, value) in values {
        let Some(consequence) = consequence(key, value, file) else {
            continue;
        };
        match found.iter_mut().find(|(_, known)| *known == consequence) {
            Some((keys, _)) => *keys = format!("{keys}, {key}"),
            None => found.push(((*key).to_owned(), consequence)),
        }
    }
    let lines = found
        .iter()
        .map(|(keys, consequence)| format!("NOT ENFORCED: {keys}: {consequence}"));
    lines.collect()
}
