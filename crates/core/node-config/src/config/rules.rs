//! Validates combinations of keys as Kafka does, and warns about doubtful values.

use dohle_auth::claim_path;
use dohle_client_core::SecurityProtocol;
use dohle_keeper_client::Ensemble;
use dohle_metadata::config::connections::PER_IP_OVERRIDES;
use dohle_metadata::config::policy::is_policy_key;
use dohle_protocol::acl::GROUPS_CLAIM_KEY;

use super::security::without_listener;
use super::settings::{CONNECTION_RATE, Values};
use super::{ConfigError, StaticValues, bad_value, list};

/// Kafka's `connection.failed.authentication.delay.ms`.
const AUTHENTICATION_DELAY_MS: i64 = 100;

/// Kafka's authorizers. All have the same rules, which are in the metadata here.
const AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

/// `node.id`, or `broker.id`, which is its older name; -1 there means unset.
pub(super) fn node_id(values: &StaticValues) -> Result<i32, ConfigError> {
    let older = values.explicit("broker.id").filter(|id| *id != "-1");
    match (values.explicit("node.id"), older) {
        (Some(node), Some(broker)) if node != broker => Err(ConfigError::Rule(format!(
            "node.id={node} and broker.id={broker} must be equal; broker.id is the older name"
        ))),
        (None, Some(broker)) => Ok(broker.parse().expect("a checked number")),
        _ => Ok(values.text("node.id").parse().expect("a checked number")),
    }
}

/// Settings that contradict each other.
pub(super) fn check(values: &StaticValues) -> Result<(), ConfigError> {
    // A rule in the file of only some nodes would hold only on those.
    if let Some(name) = values.as_map().keys().find(|name| is_policy_key(name)) {
        return Err(ConfigError::Rule(format!(
            "{name} cannot be set for one node; set it for the cluster: dohle configs --alter --entity-type brokers --entity-default \
             --add-config {name}=VALUE"
        )));
    }
    if let Some(name) = values.optional(GROUPS_CLAIM_KEY).filter(|name| claim_path::parse(name).is_none()) {
        return Err(bad_value(GROUPS_CLAIM_KEY, name, claim_path::SYNTAX));
    }
    let is_rate = |name: &str| without_listener(name) == CONNECTION_RATE;
    if let Some((name, value)) = values
        .as_map()
        .iter()
        .find(|(name, value)| is_rate(name) && value.trim().parse::<i32>().is_err())
    {
        return Err(ConfigError::Rule(format!("{name}={value}: it must be a whole number")));
    }
    let protocol = "security.inter.broker.protocol";
    if let Some(name) = values.optional(protocol).filter(|name| SecurityProtocol::named(name).is_none()) {
        return Err(bad_value(protocol, name, "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"));
    }
    let number = |key| values.number(key);
    let (session, heartbeat) = ("broker.session.timeout.ms", "broker.heartbeat.interval.ms");
    let (per_ip, overrides) = ("max.connections.per.ip", "max.connections.per.ip.overrides");
    let authorizer = values.text("authorizer.class.name");
    let wrong = match () {
        // A broker may miss one heartbeat.
        () if 2 * number(heartbeat) > number(session) => {
            format!(
                "{heartbeat}={} must be at most half of {session}={}",
                number(heartbeat),
                number(session)
            )
        }
        () if number(per_ip) == 0 && values.optional(overrides).is_none() => {
            format!("{per_ip}=0 lets nobody connect; it can be 0 only if {overrides} is set")
        }
        () if !authorizer.is_empty() && !AUTHORIZERS.contains(&authorizer) => format!(
            "authorizer.class.name={authorizer}: this authorizer is not supported, and without one all requests would be allowed; use {}",
            AUTHORIZERS[0]
        ),
        () => return Ok(()),
    };
    Err(ConfigError::Rule(wrong))
}

/// Drops the per-address limits that Kafka accepts although they are negative or have no address. Returns the warning.
pub(super) fn drop_ineffective_address_limits(values: &mut Values) -> Option<String> {
    let text = values.get_mut(PER_IP_OVERRIDES)?;
    let is_ineffective = |pair: &&str| {
        let (address, limit) = pair.rsplit_once(':').unwrap_or_default();
        limit.trim().parse::<i32>().is_ok_and(|limit| limit < 0 || address.is_empty())
    };
    let (dropped, retained): (Vec<&str>, Vec<&str>) = list(text).partition(is_ineffective);
    let warning = (!dropped.is_empty()).then(|| {
        let dropped = dropped.join(", ");
        format!("{PER_IP_OVERRIDES}: {dropped}: no limit for an address, so max.connections.per.ip applies instead")
    });
    *text = retained.join(",");
    warning
}

/// Warnings about values that are valid but probably unintended.
pub(super) fn warnings(values: &StaticValues) -> Vec<String> {
    let mut warnings = Vec::new();
    if values.explicit("log.retention.bytes") == Some("0") {
        warnings.push("log.retention.bytes=0: all records of all topics are deleted as soon as they may be; no limit is -1".to_string());
    }
    if let (Some(""), Some(dir)) = (values.explicit("log.dirs"), values.explicit("log.dir")) {
        warnings.push(format!("log.dirs is empty: log.dir={dir} is used"));
    }
    let (listener, protocol) = ("inter.broker.listener.name", "security.inter.broker.protocol");
    if let (Some(name), Some(_)) = (values.optional(listener), values.optional(protocol)) {
        warnings.push(format!(
            "{protocol} is not used, since {listener}={name} is set; Kafka allows only one of them"
        ));
    }
    if let Some(Err(error)) = values.optional("zookeeper.connect").map(str::parse::<Ensemble>) {
        warnings.push(format!("zookeeper.connect: {error}; this node does not register in ZooKeeper"));
    }
    let idle_ms = values.number("connections.max.idle.ms");
    if (0..=AUTHENTICATION_DELAY_MS).contains(&idle_ms) {
        warnings.push(format!(
            "connections.max.idle.ms={idle_ms} closes idle connections so quickly that few clients can work; -1 disables the timeout"
        ));
    }
    warnings
}
