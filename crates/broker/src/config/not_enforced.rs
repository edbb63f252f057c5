//! Settings that would keep somebody from something, and do not: what follows from that is said by itself, where it is not overlooked.

use std::collections::BTreeMap;

use super::listeners::{is_listener, protocols};
use super::security::{listener_of, without_listener};

struct Restriction {
    /// Names of settings; those that end with a dot are the beginnings of names.
    keys: &'static [&'static str],
    /// Nothing follows if this is so.
    unless: Unless,
    consequence: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unless {
    Never,
    /// A listener has TLS.
    Encrypted,
    /// A listener has SASL.
    LoggedIn,
    /// There is an authorizer.
    Guarded,
}

/// What settings are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Given {
    /// The node starts with them.
    AtStart {
        is_encrypted: bool,
        has_logins: bool,
        is_guarded: bool,
    },
    /// The node runs.
    Later,
}

impl Given {
    /// By `listeners` and `listener.security.protocol.map`.
    pub(super) fn at_start(values: &BTreeMap<String, String>) -> Given {
        let protocols = protocols(values);
        Given::AtStart {
            is_encrypted: protocols.iter().any(|protocol| protocol.is_encrypted()),
            has_logins: protocols.iter().any(|protocol| protocol.has_login()),
            is_guarded: values.get("authorizer.class.name").is_some_and(|class| !class.trim().is_empty()),
        }
    }
}

const KEPT: &str = "a running node goes on protecting its listeners as its file says";

const RESTRICTIONS: &[Restriction] = &[
    Restriction {
        keys: &["allow.everyone.if.no.acl.found", "super.users"],
        unless: Unless::Guarded,
        consequence: "without authorizer.class.name every client that reaches a listener may read, write and delete everything",
    },
    Restriction {
        keys: &["principal.builder.class"],
        unless: Unless::Never,
        consequence: "the names of users are what ssl.principal.mapping.rules make of them",
    },
    Restriction {
        keys: &["ssl.engine.factory.class"],
        unless: Unless::Never,
        consequence: "connections are encrypted as the other ssl.* settings say",
    },
    Restriction {
        keys: &["delegation.token."],
        unless: Unless::Never,
        consequence: "there are no delegation tokens",
    },
    Restriction {
        keys: &["sasl.server.callback.handler.class"],
        unless: Unless::Never,
        consequence: "who may log in is decided by sasl.jaas.config and the credentials of SCRAM",
    },
    Restriction {
        keys: &["sasl.kerberos."],
        unless: Unless::Never,
        consequence: "there is no GSSAPI",
    },
    Restriction {
        keys: &["connections.max.reauth.ms", "sasl."],
        unless: Unless::LoggedIn,
        consequence: "no listener has SASL: nobody logs in",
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
        consequence: "only the quotas that are set with `dohle configs` hold clients back",
    },
    Restriction {
        keys: &["cordoned.log.dirs"],
        unless: Unless::Never,
        consequence: "new partitions may go to every directory of log.dirs",
    },
];

/// Values that restrict nobody.
const HARMLESS: &[(&str, &str)] = &[
    ("allow.everyone.if.no.acl.found", "true"),
    ("connections.max.reauth.ms", "0"),
    ("security.inter.broker.protocol", "PLAINTEXT"),
    ("ssl.client.auth", "none"),
];

fn restriction(key: &str) -> Option<&'static Restriction> {
    let key = without_listener(key);
    let is_named = |name: &&str| *name == key || (name.ends_with('.') && key.starts_with(*name));
    RESTRICTIONS.iter().find(|restriction| restriction.keys.iter().any(is_named))
}

/// Whether the key stands here with its whole name.
pub(super) fn is_named(key: &str) -> bool {
    RESTRICTIONS.iter().any(|restriction| restriction.keys.contains(&key))
}

/// The keys and the consequences, as rows of a table.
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

/// What follows from setting this key to this value, if somebody would rely on it.
pub(super) fn consequence(key: &str, value: &str, given: Given) -> Option<&'static str> {
    let value = value.trim();
    let is_harmless = value.is_empty() || HARMLESS.contains(&(without_listener(key), value));
    let restriction = restriction(key).filter(|_| !is_harmless)?;
    match (restriction.unless, given) {
        (Unless::Encrypted, Given::AtStart { is_encrypted: true, .. }) => None,
        (Unless::LoggedIn, Given::AtStart { has_logins: true, .. }) => None,
        // Logins in plain text protect nodes as it says.
        (Unless::Encrypted, Given::AtStart { has_logins: true, .. }) if value.eq_ignore_ascii_case("SASL_PLAINTEXT") => None,
        (Unless::Guarded, Given::AtStart { is_guarded: true, .. }) => None,
        (Unless::Encrypted | Unless::LoggedIn, Given::Later) => Some(KEPT),
        _ => Some(restriction.consequence),
    }
}

/// A line for the settings of listeners that there are not, if any: a name may be misspelt.
pub(super) fn for_nobody(values: &BTreeMap<String, String>) -> Option<String> {
    let is_for_nobody = |key: &&str| listener_of(key).is_some_and(|listener| !is_listener(values, listener));
    let keys: Vec<&str> = values.keys().map(String::as_str).filter(is_for_nobody).collect();
    (!keys.is_empty()).then(|| format!("NOT ENFORCED: {}: no listener has this name", keys.join(", ")))
}

/// One line for each consequence, with the keys that lead to it.
pub(crate) fn lines<'a>(values: impl IntoIterator<Item = (&'a str, &'a str)>, given: Given) -> Vec<String> {
    let mut keys_by_consequence = BTreeMap::<&str, Vec<&str>>::new();
    for (key, value) in values {
        if let Some(consequence) = consequence(key, value, given) {
            keys_by_consequence.entry(consequence).or_default().push(key);
        }
    }
    keys_by_consequence
        .into_iter()
        .map(|(consequence, keys)| format!("NOT ENFORCED: {}: {consequence}", keys.join(", ")))
        .collect()
}
