//! Judges one node's `server.properties`: what forbids adoption, what is lost, which defaults change, and what Dohle's file must say instead.
//!
//! Roles, the quorum and the controller listener are not decided here.

use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::config::topic::topic_key;
use dohle_protocol::id::BrokerId;

use crate::configs::{self, belongs_in_file, is_true};
use crate::release::KAFKA_4_0;
use crate::zookeeper::password;
use crate::{Finding, Plan, Properties, Report, ignored};

/// Kafka's defaults of `zookeeper.session.timeout.ms` and of `broker.session.timeout.ms`.
const ZOOKEEPER_SESSION_MS: i32 = 18_000;
const BROKER_SESSION_MS: i32 = 9_000;

const AUTHORIZER: &str = "authorizer.class.name";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const ZOOKEEPER_AUTHORIZERS: [&str; 2] = ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

/// Plug-ins that decide who a client is. Without them, ACLs would apply to other principals.
const IDENTITY_PLUG_INS: [&str; 3] = [
    "principal.builder.class",
    "sasl.server.callback.handler.class",
    "sasl.oauthbearer.jwt.validator.class",
];

const OTHER_PLUG_INS: [&str; 18] = [
    "alter.config.policy.class.name",
    "client.quota.callback.class",
    "create.topic.policy.class.name",
    "group.consumer.assignors",
    "group.share.assignors",
    "group.share.dlq.manager.class.name",
    "group.share.persister.class.name",
    "group.streams.assignors",
    "group.streams.topology.description.plugin.class",
    "kafka.metrics.reporters",
    "metric.reporters",
    "replica.selector.class",
    "sasl.client.callback.handler.class",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.oauthbearer.jwt.retriever.class",
    "security.providers",
    "ssl.engine.factory.class",
];

/// Holds passwords if Kafka's dynamic configuration did, and so has no `Debug`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Evaluation {
    pub findings: Vec<Finding>,
    /// Values that Dohle's file must have in addition, or instead.
    pub set: Properties,
    /// Keys that it must not have.
    pub remove: Vec<String>,
}

/// `properties` must have `node.id` or `broker.id`, also where Kafka has generated the id.
pub fn evaluate(properties: &Properties, plan: &Plan) -> Evaluation {
    let mut report = Report::default();
    let id = ["node.id", "broker.id"]
        .iter()
        .find_map(|key| properties.get(*key)?.trim().parse().ok());
    let dynamic = |resource: ConfigResource| {
        let stored = plan.kafka_configs.get(&resource)?;
        Some(ignored::applied_of_stored(&resource, stored, plan.release, &mut Report::default()))
    };
    let of_all = dynamic(ConfigResource::Broker(None)).unwrap_or_default();
    let of_node = id
        .and_then(|id| dynamic(ConfigResource::Broker(Some(BrokerId(id)))))
        .unwrap_or_default();

    let applied = ignored::applied_of_file(properties, plan, &mut report);
    let mut file = configs::of_broker("server.properties", &applied, &mut report);
    let mut in_force = of_all.clone();
    in_force.extend(of_node.clone());
    move_into_file(&in_force, &mut file, &mut report);
    keep_addresses(&mut file, &mut report);
    ignored::remove_unused_security(&mut file, &mut report);
    keep_defaults(&mut file, plan, &mut report);
    replace_keys(&mut file, &mut report);

    let mut effective = file.clone();
    effective.extend(in_force.into_iter().filter(|(name, _)| !belongs_in_file(name)));
    check_plug_ins(&mut file, &effective, &mut report);
    check_unsupported(&effective, &mut report);
    changed_defaults(&effective, &mut report);
    report.extend((plan.release < KAFKA_4_0).then(|| old_clients(&applied)));
    let translated = |configs: &Properties| configs::of_broker("", configs, &mut Report::default());
    report.push(retention(BrokerView {
        broker: &translated(&of_node),
        cluster: &translated(&of_all),
        file: &file,
    }));

    let remove = properties.keys().filter(|name| !file.contains_key(*name)).cloned().collect();
    file.retain(|name, value| properties.get(name) != Some(value));
    Evaluation {
        findings: report.findings,
        set: file,
        remove,
    }
}

/// Kafka's dynamic settings of listeners override its file, so they go into Dohle's.
fn move_into_file(dynamic: &Properties, file: &mut Properties, report: &mut Report) {
    let secrets = ["password.encoder.secret", "password.encoder.old.secret"].map(|key| file.get(key).cloned());
    for (name, value) in dynamic.iter().filter(|(name, _)| belongs_in_file(name)) {
        let plain = match password::is_encrypted(value) {
            true => secrets.iter().flatten().find_map(|secret| password::decrypt(value, secret)),
            false => Some(value.clone()),
        };
        match plain {
            Some(value) => {
                file.insert(name.clone(), value);
                let text = format!("The dynamic setting {name} moves into this node's configuration file.");
                report.push(Finding::changed("broker-configs", text));
            }
            None => report.push(Finding::lost(
                "encrypted-passwords",
                format!("{name} cannot be decrypted with password.encoder.secret and AES/CBC. Set it in the configuration file."),
            )),
        }
    }
}

/// Dohle's defaults are another directory, and the loopback interface only.
fn keep_addresses(file: &mut Properties, report: &mut Report) {
    if !file.contains_key("log.dirs") && !file.contains_key("log.dir") {
        file.insert("log.dirs".to_owned(), "/tmp/kafka-logs".to_owned());
    }
    let [host, port, advertised_host, advertised_port] =
        ["host.name", "port", "advertised.host.name", "advertised.port"].map(|key| file.remove(key).map(|value| value.trim().to_owned()));
    let is_used = |key: &str, old: [&Option<String>; 2]| !file.contains_key(key) && old.iter().any(|value| value.is_some());
    if is_used("listeners", [&host, &port]) || is_used("advertised.listeners", [&advertised_host, &advertised_port]) {
        let text = "host.name, port and their advertised forms become listeners, as in Kafka 2.8. Kafka 3 ignores them: remove them if \
                    this is one.";
        report.push(Finding::changed("listeners", text));
    }
    let (host, port) = (host.unwrap_or_default(), port.unwrap_or_else(|| "9092".to_owned()));
    let listener = |host: &str, port: &str| match host.contains(':') {
        true => format!("PLAINTEXT://[{}]:{port}", host.trim_matches(['[', ']'])),
        false => format!("PLAINTEXT://{host}:{port}"),
    };
    if advertised_host.is_some() || advertised_port.is_some() {
        let advertised = listener(advertised_host.as_ref().unwrap_or(&host), advertised_port.as_ref().unwrap_or(&port));
        file.entry("advertised.listeners".to_owned()).or_insert(advertised);
    }
    file.entry("listeners".to_owned()).or_insert_with(|| listener(&host, &port));
}

fn replace_keys(file: &mut Properties, report: &mut Report) {
    if let Some(key) = file.remove("delegation.token.master.key") {
        file.entry("delegation.token.secret.key".to_owned()).or_insert(key);
    }
    for name in ["quota.producer.default", "quota.consumer.default"] {
        if let Some(value) = file.remove(name).filter(|value| value.trim().parse() != Ok(i64::MAX)) {
            let text = format!("{name}={value} is not enforced. Set a default quota for client ids with `dohle configs`.");
            report.push(Finding::lost("quotas", text));
        }
    }
    match file.get(AUTHORIZER).map(|class| class.trim()) {
        None | Some("" | STANDARD_AUTHORIZER) => {}
        Some(class) if ZOOKEEPER_AUTHORIZERS.contains(&class) => drop(file.insert(AUTHORIZER.to_owned(), STANDARD_AUTHORIZER.to_owned())),
        Some(class) => {
            let text = format!("{AUTHORIZER} is the Java class {class}. Dohle authorizes only with Kafka's own ACLs.");
            report.push(Finding::refused("plug-ins", text));
        }
    }
}

fn check_plug_ins(file: &mut Properties, effective: &Properties, report: &mut Report) {
    let is_foreign = |class: &&str| class.contains('.') && !class.starts_with("org.apache.kafka.") && !class.starts_with("kafka.");
    for (name, value) in effective {
        let is_key = |key: &&str| name == key || name.starts_with("listener.name.") && name.ends_with(&format!(".{key}"));
        let Some(class) = value.split(',').map(str::trim).find(is_foreign) else {
            continue;
        };
        if IDENTITY_PLUG_INS.iter().any(is_key) {
            let text = format!("{name} is the Java class {class}, which decides who a client is. Dohle cannot run it.");
            report.push(Finding::refused("plug-ins", text));
        } else if OTHER_PLUG_INS.iter().any(is_key) {
            report.push(Finding::lost(
                "plug-ins",
                format!("{name}: Dohle cannot run the Java class {class}."),
            ));
            file.remove(name);
        }
    }
}

fn check_unsupported(effective: &Properties, report: &mut Report) {
    let is_on = |name: &str| effective.get(name).is_some_and(|value| is_true(value));
    if is_on("zookeeper.metadata.migration.enable") {
        let text = "zookeeper.metadata.migration.enable is set. Finalize the migration to KRaft, or revert it, with Kafka first.";
        report.push(Finding::refused("zookeeper-migration", text));
    }
    if is_on("remote.log.storage.system.enable") {
        let text = "remote.log.storage.system.enable is ignored: no topic can use tiered storage.";
        report.push(Finding::changed("tiered-storage", text));
    }
    if is_on("transaction.two.phase.commit.enable") {
        report.push(Finding::lost(
            "two-phase-commit",
            "Dohle does not support two-phase commit (KIP-939).",
        ));
    }
}

fn changed_defaults(effective: &Properties, report: &mut Report) {
    let mut default = |name: &str, text: &str| {
        if !effective.contains_key(name) {
            report.push(Finding::changed("defaults", format!("{name}: {text}")));
        }
    };
    default(
        "log.flush.policy",
        "a write with acks=all is synced before it is acknowledged; Kafka leaves that to the operating system (os).",
    );
    default("log.index.interval.bytes", "65536 instead of 4096, for new index entries.");
}

/// Writes out the defaults of an older Kafka where Dohle's are stricter.
fn keep_defaults(file: &mut Properties, plan: &Plan, report: &mut Report) {
    let session_ms = file.get("zookeeper.session.timeout.ms").and_then(|text| text.trim().parse().ok());
    let session_ms = session_ms.unwrap_or(ZOOKEEPER_SESSION_MS);
    let mut keep = |name: &str, value: i64| {
        if !file.contains_key(name) {
            file.insert(name.to_owned(), value.to_string());
            let text = format!("{name}={value} is added to the configuration, to keep this Kafka's behavior");
            report.push(Finding::carried("defaults", text));
        }
    };
    if plan.release < KAFKA_4_0 {
        keep("log.message.timestamp.after.max.ms", i64::MAX);
    }
    if !plan.is_kraft() && session_ms > BROKER_SESSION_MS {
        keep("broker.session.timeout.ms", session_ms.into());
    }
}

/// Kafka's files do not show which clients it had. Only a message format that is held back for old ones suggests that there are some.
fn old_clients(file: &Properties) -> Finding {
    let text = "Clients that use the protocol of Kafka 0.10 or earlier stop working: Produce 0 to 2, Fetch 0 to 3, and version 0 of \
                OffsetCommit and OffsetFetch. Kafka's metric RequestsPerSec shows the versions in use.";
    let format = file.get("log.message.format.version").map_or("", |format| format.trim());
    if format.starts_with("0.") && !format.starts_with("0.11") {
        Finding::lost("old-clients", format!("log.message.format.version is {format}. {text}"))
    } else {
        Finding::changed("old-clients", text)
    }
}

/// What Dohle will apply to topics without settings of their own.
fn retention(broker: BrokerView<'_>) -> Finding {
    let values = ["cleanup.policy", "retention.ms", "retention.bytes"]
        .into_iter()
        .filter_map(topic_key);
    let values: Vec<String> = values
        .map(|key| format!("{}={}", key.key.name, broker.topic_default(key)))
        .collect();
    Finding::carried("retention", format!("the default retention: {}", values.join(", ")))
}
