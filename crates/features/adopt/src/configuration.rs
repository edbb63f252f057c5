//! Derives Dohle's configuration from Kafka's, and checks it with the node's own parser.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use dohle_adopt_plan::{Finding, Plan, Properties, settings};
use dohle_client_core::LoginModules;
use dohle_node_config::config::{ConfigError, Endpoint, NodeConfig, Overrides, Voters, is_vendor_key, not_enforced, parse_voters};
use dohle_protocol::id::BrokerId;
use dohle_text::properties;
use dohle_text::setting::list;

use crate::arguments::Arguments;
use crate::kafka_node::{KafkaNode, value};
use crate::{files, limits};

const VOTERS: &str = "controller.quorum.voters";
const FLUSH_POLICY: &str = "log.flush.policy";
const METRIC_NAMES: &str = "metrics.kafka.names";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const DEFAULT_PROTOCOL_MAP: &str = "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

/// Prefixes of the settings that vendors' brokers enforce without a plug-in class.
const VENDOR_PREFIXES: [&str; 2] = ["confluent.", "ldap."];

pub(crate) struct Configuration {
    values: Properties,
    pub(crate) voters: Voters,
    pub(crate) findings: Vec<Finding>,
}

impl Configuration {
    pub(crate) fn derive(node: &KafkaNode, node_id: BrokerId, plan: &Plan, arguments: &Arguments) -> Result<Configuration> {
        Configuration::new(node, node_id, plan, arguments.controllers.as_ref(), &arguments.set)
    }

    fn new(
        node: &KafkaNode,
        node_id: BrokerId,
        plan: &Plan,
        controllers: Option<&Voters>,
        set: &[(String, String)],
    ) -> Result<Configuration> {
        let mut properties = node.properties.clone();
        // Kafka may have generated the id.
        properties.insert("node.id".to_owned(), node_id.to_string());
        let evaluation = settings::evaluate(&properties, plan);
        let mut config = Configuration {
            values: node.written.clone(),
            voters: Voters::new(),
            findings: evaluation.findings,
        };
        config.values.retain(|key, _| !evaluation.remove.contains(key));
        config.values.extend(evaluation.set);
        if node.is_kraft() {
            config.keep_quorum(node, plan)?;
        } else {
            config.replace_zookeeper(node_id, plan, controllers)?;
        }
        config.set(METRIC_NAMES, "jmx");
        config.values.extend(set.iter().cloned());
        config.findings.push(monitoring(&config.values));
        config.check(node, node_id, set);
        Ok(config)
    }

    /// The settings in Dohle's `file` that do not follow from Kafka's, and so end with the return. Only keys are named: values may be secret.
    pub(crate) fn changes(node: &KafkaNode, node_id: BrokerId, plan: &Plan, file: &Path) -> Result<Vec<Finding>> {
        let name = file.display();
        if !files::exists(file)? {
            let text = format!("{name} does not exist, so settings that only Dohle has cannot be named. Give its file with --write-config");
            return Ok(vec![Finding::lost("node-settings", text)]);
        }
        let mut dohles = read(file)?;
        if value(&dohles, FLUSH_POLICY) == implied_flush_policy(&node.properties) && !node.written.contains_key(FLUSH_POLICY) {
            dohles.remove(FLUSH_POLICY);
        }
        let controllers = value(&dohles, VOTERS).and_then(parse_voters);
        // The first fails if a controller has been added since.
        let kafkas = Configuration::new(node, node_id, plan, controllers.as_ref(), &[])
            .or_else(|_| Configuration::new(node, node_id, plan, None, &[]))?
            .values;
        let keys: BTreeSet<&String> = dohles.keys().chain(kafkas.keys()).collect();
        let changed = keys
            .into_iter()
            .filter(|key| !key.starts_with("metrics.kafka.") && *key != "metrics.listener")
            .filter(|key| [&kafkas, &node.written].iter().all(|it| it.get(*key) != dohles.get(*key)));
        let finding = |key| {
            Finding::lost(
                "node-settings",
                format!("{key} differs between {name} and Kafka's file, which applies again"),
            )
        };
        Ok(changed.map(finding).collect())
    }

    fn set(&mut self, key: &str, value: impl Into<String>) {
        self.values.insert(key.to_owned(), value.into());
    }

    fn keep_quorum(&mut self, node: &KafkaNode, plan: &Plan) -> Result<()> {
        let listener = value(&node.properties, "controller.listener.names").and_then(|names| list(names).next());
        for voter in &plan.voters {
            let named = voter.endpoints.iter().find(|endpoint| Some(endpoint.name.as_str()) == listener);
            let endpoint = named
                .or(voter.endpoints.first())
                .with_context(|| format!("voter {} has no address", voter.id))?;
            let (open, close) = if endpoint.host.contains(':') { ("[", "]") } else { ("", "") };
            self.voters.insert(
                u64::try_from(voter.id)?,
                format!("{open}{}{close}:{}", endpoint.host, endpoint.port),
            );
        }
        if self.voters.is_empty() {
            let text = value(&node.properties, VOTERS).unwrap_or_default();
            let voters = parse_voters(text).filter(|voters| !voters.is_empty());
            self.voters = voters.with_context(|| format!("{VOTERS}={text}: expected ID@HOST:PORT,..."))?;
        } else if value(&node.properties, "controller.quorum.bootstrap.servers").is_none() {
            self.set(VOTERS, voters_text(&self.voters));
        }
        if self.values.remove("metadata.log.dir").is_some() {
            let dirs: Vec<_> = node.log_dirs.iter().map(|dir| dir.to_string_lossy()).collect();
            self.set("log.dirs", dirs.join(","));
            if node.metadata_dir != node.log_dirs[0] {
                let text = format!(
                    "metadata.log.dir: Dohle keeps its metadata log in the first of log.dirs, {}",
                    dirs[0]
                );
                self.findings.push(Finding::changed("settings", text));
            }
        }
        Ok(())
    }

    fn replace_zookeeper(&mut self, node_id: BrokerId, plan: &Plan, controllers: Option<&Voters>) -> Result<()> {
        let brokers: Vec<u64> = plan
            .image()
            .brokers()
            .iter()
            .filter_map(|broker| broker.id.0.try_into().ok())
            .collect();
        let me = u64::try_from(node_id.0)?;
        self.values.retain(|key, _| !key.starts_with("zookeeper.") && key != "broker.id");
        self.set("node.id", me.to_string());
        let is_controller = controllers.is_none_or(|controllers| controllers.contains_key(&me));
        self.set("process.roles", if is_controller { "broker,controller" } else { "broker" });
        let Some(controllers) = controllers else {
            self.voters.insert(me, String::new());
            if brokers.iter().any(|id| *id != me) {
                let text = format!(
                    "Dohle needs no ZooKeeper, but some of the brokers {brokers:?} must become controllers too. Name three, each with a \
                     free port, and the same on all nodes: --controllers ID@HOST:PORT,..."
                );
                self.findings.push(Finding::refused("controllers", text));
            }
            return Ok(());
        };
        if let Some(id) = controllers.keys().find(|id| **id != me && !brokers.contains(id)) {
            bail!("--controllers names node {id}, but the brokers with replicas are {brokers:?}. Other controllers can be added later");
        }
        self.voters.clone_from(controllers);
        self.set(VOTERS, voters_text(controllers));
        self.add_controller_listener(controllers.get(&me));
        Ok(())
    }

    /// The controllers are protected as the traffic between brokers was.
    fn add_controller_listener(&mut self, address: Option<&String>) {
        let old = self.values.clone();
        let get = |key| value(&old, key);
        let map = get(PROTOCOL_MAP).unwrap_or(DEFAULT_PROTOCOL_MAP);
        let protocol_of = |listener: &str| {
            let mut pairs = list(map).filter_map(|pair| pair.split_once(':'));
            pairs
                .find(|(name, _)| name.trim().eq_ignore_ascii_case(listener))
                .map(|(_, protocol)| protocol.trim())
        };
        let model = get("inter.broker.listener.name")
            .or(get("security.inter.broker.protocol"))
            .unwrap_or("PLAINTEXT");
        let protocol = protocol_of(model).unwrap_or(model);
        // The first name is common for Kafka's control plane listener.
        let name = if protocol_of("CONTROLLER").is_none() {
            "CONTROLLER"
        } else {
            "DOHLE_QUORUM"
        };
        self.set("controller.listener.names", name);
        self.set(PROTOCOL_MAP, format!("{map},{name}:{protocol}"));
        if let Some(module) = own_kerberos_module(model).filter(|_| protocol.contains("SASL")) {
            self.set(&format!("listener.name.{}.gssapi.sasl.jaas.config", name.to_lowercase()), module);
        }
        let prefix = format!("listener.name.{}.", model.to_lowercase());
        for (key, text) in &old {
            if let Some(rest) = key.strip_prefix(&prefix) {
                self.set(&format!("listener.name.{}.{rest}", name.to_lowercase()), text);
            }
        }
        if let Some(mechanism) = get("sasl.mechanism.inter.broker.protocol") {
            self.set("sasl.mechanism.controller.protocol", mechanism);
        }
        if let Some(address) = address {
            self.set(
                "listeners",
                format!("{},{name}://{address}", get("listeners").unwrap_or("PLAINTEXT://:9092")),
            );
        }
        let text = format!(
            "The controllers {} replace ZooKeeper. Their listener {name} uses {protocol}",
            voters_text(&self.voters)
        );
        self.findings.push(Finding::changed("controllers", text));
    }

    fn load(&self) -> Result<(NodeConfig, Vec<String>), ConfigError> {
        let overrides = Overrides {
            set: self.values.clone().into_iter().collect(),
            ..Overrides::default()
        };
        let loaded = NodeConfig::load(None, &overrides)?;
        not_enforced::check(loaded.0.values.as_map())?;
        Ok(loaded)
    }

    fn check(&mut self, node: &KafkaNode, node_id: BrokerId, set: &[(String, String)]) {
        // A start only warns of a vendor's keys, but here a feature that the cluster has used would be lost.
        let mut unknown_keys = Vec::from_iter(self.values.keys().filter(|key| is_vendor_key(key)).cloned());
        // Kafka only passes unknown keys to its plug-ins, which are reported by themselves. Dohle takes them for mistakes.
        if let Err(ConfigError::UnknownKeys { unknown, .. }) = self.load() {
            unknown_keys.extend(unknown.into_iter().map(|unknown| unknown.key));
        }
        for unknown in unknown_keys.iter().filter(|unknown| set.iter().all(|(key, _)| key != *unknown)) {
            self.values.remove(unknown);
            self.findings.push(unknown_setting(unknown));
        }
        match self.load() {
            Ok((config, _)) if config.node_id != node_id.0 || !config.log_dirs.starts_with(&node.log_dirs) => {
                let text = "Dohle's configuration must keep the node's id and its log directories";
                self.findings.push(Finding::refused("settings", text));
            }
            Ok((config, warnings)) => {
                self.findings
                    .extend(warnings.into_iter().map(|text| Finding::changed("settings", text)));
                self.findings.extend(unenforced_settings(config.values.as_map()));
                if self.voters.len() > 1 && !node.is_kraft() {
                    self.findings.extend(disk_replacement(&config));
                }
                if let Some(address) = self.voters.get(&u64::from(node_id.0.unsigned_abs())).filter(|_| !node.is_kraft()) {
                    self.findings.extend(controller_without_principal(&config, address));
                }
            }
            Err(error) => {
                let text = format!("Dohle would not start (--set KEY=VALUE changes its configuration): {error}");
                self.findings.push(Finding::refused("settings", text));
            }
        }
    }

    /// Whether the file exists already. Fails if it has other settings, which may be the operator's work.
    pub(crate) fn is_written(&self, path: &Path) -> Result<bool> {
        if !files::exists(path)? {
            return Ok(false);
        }
        let mut written = read(path)?;
        // Release 0.3.0 did not write this key, and an adoption that it began can be finished.
        written.entry(METRIC_NAMES.to_owned()).or_insert_with(|| "jmx".to_owned());
        ensure!(
            written == self.values,
            "{} exists and has other settings. Remove it, or name another file with --write-config",
            path.display()
        );
        Ok(true)
    }

    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        if self.is_written(path)? {
            return Ok(());
        }
        let mut text = String::from("# Written by `dohle adopt` from Kafka's configuration.\n");
        for (key, value) in &self.values {
            text += &properties::format_line(key, value, properties::Style::Ascii);
        }
        files::replace(path, text.as_bytes())
    }
}

fn monitoring(values: &Properties) -> Finding {
    let text = match value(values, "metrics.listener") {
        Some(address) => format!("There is no JMX. Let Prometheus scrape {address}; {METRIC_NAMES} selects the series with Kafka's names"),
        None => "There is no JMX, and no metrics port is set, so alerts will not fire. --set metrics.listener=HOST:PORT serves the series \
                 of the JMX exporter"
            .to_owned(),
    };
    Finding::changed("monitoring", text)
}

fn unknown_setting(key: &str) -> Finding {
    let text = format!("{key} is unknown to Dohle, and is left out of its configuration");
    if VENDOR_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) {
        Finding::lost("unknown-settings", text)
    } else {
        Finding::changed("unknown-settings", text)
    }
}

/// The policy that Kafka's flush intervals amount to. Release 0.3.0 wrote it into Dohle's file.
fn implied_flush_policy(kafka: &Properties) -> Option<&'static str> {
    let limit = |key| value(kafka, key)?.parse::<i64>().ok().filter(|limit| *limit < i64::MAX);
    match (limit("log.flush.interval.messages"), limit("log.flush.interval.ms")) {
        (None, None) => None,
        (Some(..=1), _) | (_, Some(..=0)) => Some("commit"),
        _ => Some("interval"),
    }
}

fn unenforced_settings(file: &Properties) -> impl Iterator<Item = Finding> {
    let pairs = file.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let (lost, idle): (Vec<_>, Vec<_>) = pairs.partition(|(key, _)| not_enforced::is_never_enforced(key));
    let lost = not_enforced::lines(&lost, file)
        .into_iter()
        .map(|text| Finding::lost("not-enforced", text));
    let idle = not_enforced::lines(&idle, file).into_iter();
    lost.chain(idle.map(|text| Finding::carried("not-enforced", format!("as in Kafka, {text}"))))
}

/// A controller with a new disk has neither users nor ACLs until it has admitted the leader. Kafka read both from ZooKeeper.
fn disk_replacement(config: &NodeConfig) -> Option<Finding> {
    let condition = match config.outgoing.controller_credentials() {
        Some(credentials) if credentials.mechanism.name().starts_with("SCRAM") => {
            format!("all controllers use the same SCRAM user, here {}", credentials.user)
        }
        _ if config.values.optional("authorizer.class.name").is_none() => return None,
        Some(credentials) => format!(
            "the others are in super.users, or authenticate as the same user, here {}",
            credentials.user
        ),
        None => "the others are in super.users".to_owned(),
    };
    Some(Finding::changed(
        "disk-replacement",
        format!("A controller with a new disk rejoins only if {condition}"),
    ))
}

fn read(path: &Path) -> Result<Properties> {
    let parsed = properties::parse(&files::read(path, limits::PROPERTIES_BYTES_MAX)?).with_context(|| path.display().to_string())?;
    Ok(parsed.into_iter().map(|property| (property.key, property.value)).collect())
}

fn voters_text(voters: &Voters) -> String {
    voters
        .iter()
        .map(|(id, address)| format!("{id}@{address}"))
        .collect::<Vec<_>>()
        .join(",")
}

/// The `Krb5LoginModule` in the JAAS section that applies only to this listener, as a value of `sasl.jaas.config`.
fn own_kerberos_module(listener: &str) -> Option<String> {
    let modules = LoginModules::find(None, &[&format!("{}.KafkaServer", listener.to_lowercase())]).ok()?;
    let module = modules.kerberos("sasl.jaas.config").ok()?;
    let options = Vec::from_iter(module.options.iter().map(|(name, value)| format!("{name}={value:?}")));
    Some(format!("{} required {};", module.class, options.join(" ")))
}

/// Other nodes derive a controller's principal from its host. With a wrong one, no quorum would form once Kafka is down.
fn controller_without_principal(config: &NodeConfig, address: &str) -> Option<Finding> {
    let (listeners, mechanism) = (&config.listeners, config.values.optional("sasl.mechanism.controller.protocol"));
    let listener = listeners
        .controllers
        .first()
        .filter(|_| mechanism.is_none_or(|name| name == "GSSAPI"))?;
    let (host, expected) = (Endpoint::parse(address)?.host, listener.kerberos_host()?);
    let worked = listeners
        .clients
        .iter()
        .any(|it| it.name == listeners.inter_broker && it.reachable().host == host);
    let text = format!("--controllers names this node {host}, but its Kerberos principal is for {expected}. Use that name.");
    (!worked && !host.eq_ignore_ascii_case(&expected)).then(|| Finding::refused("controllers", text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_controller_listener_is_protected_like_the_one_between_brokers() {
        let values = [
            ("listeners", "INTERNAL://:9091,CONTROLLER://:9090"),
            ("inter.broker.listener.name", "INTERNAL"),
            (PROTOCOL_MAP, "INTERNAL:SASL_SSL,CONTROLLER:SSL"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.internal.ssl.keystore.location", "/keys"),
        ];
        let mut config = Configuration {
            values: values.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            voters: Voters::new(),
            findings: Vec::new(),
        };
        config.add_controller_listener(Some(&"one:9093".to_owned()));
        assert_eq!(
            config.values["listeners"],
            "INTERNAL://:9091,CONTROLLER://:9090,DOHLE_QUORUM://one:9093"
        );
        assert!(config.values[PROTOCOL_MAP].ends_with(",DOHLE_QUORUM:SASL_SSL"));
        assert_eq!(config.values["listener.name.dohle_quorum.ssl.keystore.location"], "/keys");
        assert_eq!(config.values["sasl.mechanism.controller.protocol"], "PLAIN");
    }
}
