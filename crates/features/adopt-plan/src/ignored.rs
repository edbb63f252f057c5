//! Removes the settings that had no effect in this Kafka, so that they neither gain one in Dohle nor block the adoption.
//!
//! In the lists of this module, names are separated by spaces, and one that ends with a dot is a prefix.

use std::ops::Range;

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::config::topic::broker_keys;

use crate::cluster::describe;
use crate::configs::belongs_in_file;
use crate::release::{KAFKA_2_8, KAFKA_3_0, KAFKA_3_6, KAFKA_4_0, KAFKA_4_4};
use crate::{Finding, Plan, Properties, Report};

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const LISTENER_PREFIX: &str = "listener.name.";

/// The releases that do not know each of these keys.
const UNKNOWN: [(Range<i16>, &str); 5] = [
    (KAFKA_2_8..KAFKA_4_4, "errors.deadletterqueue. log.remote.copy.lag."),
    (
        KAFKA_2_8..i16::MAX,
        "agent. console. controller.quorum.form.with.majority dynamic.connection.limits.enable kafka.differences. \
         log.direct.write. log.flush.policy log.scrub. log.strict.validation metrics.kafka. metrics.listener \
         metrics.security.listener.name remote.log.backup. remote.log.roll.ms remote.log.storage.url rest. schema.registry. \
         log.background.io. log.journal. ssl.crl.location ssl.rekey.bytes transaction.connection.fencing.enable \
         transactional.id.max.per.partition",
    ),
    (
        KAFKA_3_0..i16::MAX,
        "advertised.host.name advertised.port host.name port quota.consumer.default quota.producer.default",
    ),
    (
        KAFKA_3_0..KAFKA_3_6,
        "log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms",
    ),
    (
        KAFKA_4_0..i16::MAX,
        "delegation.token.master.key log.message.timestamp.difference.max.ms message.timestamp.difference.max.ms zookeeper.",
    ),
];

const ONLY_WITH_ZOOKEEPER: &str = "leader.imbalance.per.broker.percentage log.message.format.version zookeeper.connect";
const ONLY_WITH_KRAFT: &str =
    "broker.heartbeat.interval.ms broker.session.timeout.ms controller.quorum. sasl.mechanism.controller.protocol";

/// What Kafka applies from a broker's dynamic configuration, besides the defaults of topics and the settings of listeners.
const DYNAMIC: &str = "background.threads config.providers config.providers. cordoned.log.dirs errors.deadletterqueue. \
    follower. group.consumer.assignment. \
    group.consumer.assignor. group.coordinator.cached. group.share.assignment. group.share.assignor. group.streams.assignment. \
    group.streams.assignor. leader.replication. listener.name. log.cleaner.backoff.ms log.cleaner.dedupe. log.cleaner.io. \
    log.cleaner.threads log.message.timestamp. max.connection. max.connections max.connections. metric.reporters num.io.threads \
    num.network.threads num.recovery. num.replica.fetchers producer.id.expiration.ms remote.fetch. remote.list. remote.log.index. \
    remote.log.manager. remote.log.reader.threads replica.alter.log.dirs.io. share.coordinator.cached. transaction.partition.";

fn is_listed(names: &str, name: &str) -> bool {
    names
        .split(' ')
        .any(|listed| listed == name || listed.ends_with('.') && name.starts_with(listed))
}

fn is_unknown(release: i16, name: &str) -> bool {
    UNKNOWN
        .iter()
        .any(|(releases, names)| releases.contains(&release) && is_listed(names, name))
}

fn items<'a>(file: &'a Properties, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let text = file.get(key).map_or("", String::as_str);
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn remove(subject: &str, configs: &mut Properties, report: &mut Report, is_ignored: impl Fn(&str, &str) -> bool) {
    for (name, _) in configs.extract_if(.., |name, value| is_ignored(name, value)) {
        report.push(Finding::changed(
            "ignored-settings",
            format!("{subject}: {name} had no effect in Kafka, and is left out."),
        ));
    }
}

pub(crate) fn applied_of_stored(resource: &ConfigResource, configs: &Properties, release: i16, report: &mut Report) -> Properties {
    let is_dynamic =
        |name: &str| belongs_in_file(name) || is_listed(DYNAMIC, name) || broker_keys().any(|key| key.name == name && !key.is_read_only());
    let mut configs = configs.clone();
    remove(&describe(resource), &mut configs, report, |name, _| {
        is_unknown(release, name) || matches!(resource, ConfigResource::Broker(_)) && !is_dynamic(name)
    });
    configs
}

/// The part of `server.properties` that this release of Kafka reads, in this mode and role.
pub(crate) fn applied_of_file(file: &Properties, plan: &Plan, report: &mut Report) -> Properties {
    let is_only = |role: &str| items(file, "process.roles").eq([role]);
    // With ZooKeeper, only this tells Kafka 3 from 2.8, and nothing tells its minor release.
    let is_kafka_3 = !plan.is_kraft() && items(file, "inter.broker.protocol.version").any(|version| version.starts_with("3."));
    let release = if is_kafka_3 { KAFKA_3_6 } else { plan.release };
    let has_elr = plan
        .kafka_features
        .get("eligible.leader.replicas.version")
        .is_some_and(|level| *level > 0);
    let of_other_mode = if plan.is_kraft() { ONLY_WITH_ZOOKEEPER } else { ONLY_WITH_KRAFT };
    let mut applied = file.clone();
    remove("server.properties", &mut applied, report, |name, _| match name {
        "delete.topic.enable" => is_only("broker"),
        "log.message.format.version" if is_kafka_3 => true,
        "min.insync.replicas" => is_only("controller") && !has_elr,
        _ => is_unknown(release, name) || is_listed(of_other_mode, name),
    });
    applied
}

/// Removes the security settings that no listener used. `file` must include the dynamic settings of listeners.
pub(crate) fn remove_unused_security(file: &mut Properties, report: &mut Report) {
    let (tls, sasl) = (listeners_with(file, "SSL"), listeners_with(file, "SASL"));
    let own_keys = sasl.iter().map(|listener| format!("{LISTENER_PREFIX}{listener}.{MECHANISMS}"));
    let mechanism_keys: Vec<String> = own_keys
        .map(|own| if file.contains_key(&own) { own } else { MECHANISMS.to_owned() })
        .collect();
    // GSSAPI is the default.
    let has_gssapi = mechanism_keys
        .iter()
        .any(|key| file.get(key).is_none_or(|value| value.contains("GSSAPI")))
        || file
            .iter()
            .any(|(name, value)| name.starts_with("sasl.mechanism.") && value.contains("GSSAPI"));
    let has_authorizer = items(file, "authorizer.class.name").next().is_some();
    let has_tls_port = items(file, "listeners").any(|own| tls.iter().any(|name| own.to_lowercase().starts_with(&format!("{name}:"))));
    remove("server.properties", file, report, |name, value| {
        let (listener, rest) = name.strip_prefix(LISTENER_PREFIX).and_then(|rest| rest.split_once('.')).unzip();
        let key = rest.unwrap_or(name);
        let is_unused = |listeners: &[String]| !listeners.iter().any(|used| listener.is_none_or(|named| named == used));
        match key {
            // Kafka looks for listeners and mechanisms in lower case only.
            _ if listener.is_some() && name.contains(char::is_uppercase) => true,
            // It counts only behind the name of a mechanism.
            "sasl.jaas.config" => true,
            MECHANISMS => value.contains("GSSAPI") && !mechanism_keys.iter().any(|used| used == name),
            "ssl.engine.factory.class" => is_unused(&tls),
            "ssl.client.auth" => is_unused(&tls) || listener.is_none() && !has_tls_port,
            "allow.everyone.if.no.acl.found" | "super.users" => !has_authorizer,
            _ if key.contains("sasl.kerberos.") && !has_gssapi => true,
            _ => key.contains("sasl.") && is_unused(&sasl),
        }
    });
}

/// The lower-case names of the listeners that the node opens or connects to, and whose security protocol contains `part`.
fn listeners_with(file: &Properties, part: &str) -> Vec<String> {
    let keys = [
        "listeners",
        "controller.listener.names",
        "inter.broker.listener.name",
        "security.inter.broker.protocol",
    ];
    let names = keys
        .into_iter()
        .flat_map(|key| items(file, key))
        .filter_map(|item| item.split(':').next());
    let has_part = |name: &&str| {
        let mut pairs = items(file, "listener.security.protocol.map").filter_map(|pair| pair.split_once(':'));
        let mapped = pairs.find(|(listener, _)| listener.trim().eq_ignore_ascii_case(name));
        mapped.map_or(*name, |(_, protocol)| protocol).to_uppercase().contains(part)
    };
    names.filter(has_part).map(str::to_lowercase).collect()
}
