//! The listener with TLS or SASL that a test cluster adds for its clients. Nodes and the supervisor keep using plain text.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Context;
use dohle_tls::Authority;

use super::cluster::HOST;
use crate::layout::NodePorts;

const USERNAME: &str = "test";
const PASSWORD: &str = "test-secret";
const SCRAM_MECHANISMS: [&str; 2] = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

const CA_FILE: &str = "ca.pem";
const NODE_FILE: &str = "node.pem";
const CLIENT_FILE: &str = "client.pem";

pub(super) struct Security {
    /// Also the listener's name.
    protocol: String,
    /// The listener's port on each node.
    ports: Vec<u16>,
    directory: PathBuf,
}

impl Security {
    /// Writes the certificates to the cluster's directory.
    pub(super) fn create(protocol: &str, ports: Vec<u16>, directory: &Path) -> anyhow::Result<Security> {
        let security = Security {
            protocol: protocol.to_owned(),
            ports,
            directory: directory.to_owned(),
        };
        if security.has_tls() {
            let now = SystemTime::now();
            let authority = Authority::new(now)?;
            let hosts = BTreeSet::from([HOST, "localhost"].map(str::to_owned));
            for (name, text) in [
                (CA_FILE, authority.certificate().to_owned()),
                (NODE_FILE, authority.sign(&hosts, now)?),
                (CLIENT_FILE, authority.sign(&hosts, now)?),
            ] {
                fs::write(directory.join(name), text).with_context(|| format!("cannot write {}", security.path(name)))?;
            }
        }
        Ok(security)
    }

    fn has_tls(&self) -> bool {
        self.protocol.ends_with("SSL")
    }

    fn has_sasl(&self) -> bool {
        self.protocol.starts_with("SASL")
    }

    fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    pub(super) fn bootstrap_servers(&self) -> String {
        Vec::from_iter(self.ports.iter().map(|port| format!("{HOST}:{port}"))).join(",")
    }

    /// The settings that add the listener to the node with this index and these other ports.
    pub(super) fn node_settings(&self, index: usize, NodePorts { clients, controller }: NodePorts) -> Vec<String> {
        let protocol = &self.protocol;
        let advertised = format!("PLAINTEXT://{HOST}:{clients},{protocol}://{HOST}:{}", self.ports[index]);
        let mut settings = vec![
            format!("listeners={advertised},CONTROLLER://{HOST}:{controller}"),
            format!("advertised.listeners={advertised}"),
            format!("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,{protocol}:{protocol}"),
        ];
        if self.has_tls() {
            for (store, file) in [("keystore", NODE_FILE), ("truststore", CA_FILE)] {
                settings.extend([format!("ssl.{store}.type=PEM"), format!("ssl.{store}.location={}", self.path(file))]);
            }
        }
        if self.has_sasl() {
            settings.push(format!("sasl.enabled.mechanisms=PLAIN,{}", SCRAM_MECHANISMS.join(",")));
            settings.push(format!(
                "listener.name.{}.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                 user_{USERNAME}=\"{PASSWORD}\";",
                protocol.to_lowercase()
            ));
        } else {
            // A test may require client certificates, and still expects an open registry.
            settings.push("schema.registry.authentication.method=NONE".to_owned());
        }
        settings
    }

    /// The arguments of `dohle configs` that create the user, for each SCRAM mechanism.
    pub(super) fn user_commands(&self) -> Vec<[String; 4]> {
        let command = |mechanism: &str| {
            let credential = format!("--add-config={mechanism}=[password={PASSWORD}]");
            [
                "--alter".to_owned(),
                "--entity-type=users".to_owned(),
                format!("--entity-name={USERNAME}"),
                credential,
            ]
        };
        SCRAM_MECHANISMS.into_iter().filter(|_| self.has_sasl()).map(command).collect()
    }

    /// What a client needs, by the names of librdkafka's settings.
    pub(super) fn client_settings(&self) -> Vec<(&'static str, String)> {
        let mut settings = vec![("security.protocol", self.protocol.clone())];
        if self.has_tls() {
            settings.push(("ssl.ca.location", self.path(CA_FILE)));
            settings.extend(["ssl.certificate.location", "ssl.key.location"].map(|key| (key, self.path(CLIENT_FILE))));
        }
        if self.has_sasl() {
            let jaas = [
                ("sasl.mechanism", "PLAIN"),
                ("sasl.username", USERNAME),
                ("sasl.password", PASSWORD),
            ];
            settings.extend(jaas.map(|(key, value)| (key, value.to_owned())));
        }
        settings
    }
}
