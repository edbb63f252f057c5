//! The ports of one node, as its settings describe them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use dohle_client::SecurityProtocol;
use dohle_service::host_port;

/// A broker, and what DescribeConfigs tells of it.
pub(super) struct Node {
    pub(super) id: i32,
    /// Where this tool reaches it.
    pub(super) host: String,
    pub(super) settings: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Serves {
    Kafka,
    Rest,
    Metrics,
    Console,
    SchemaRegistry,
}

#[derive(Debug, Clone)]
pub(super) struct Port {
    pub(super) node: i32,
    pub(super) name: String,
    pub(super) serves: Serves,
    /// `HOST:PORT` that it is bound to.
    pub(super) address: String,
    /// `HOST:PORT` for this tool; `None` on the loopback of another machine.
    pub(super) dialled: Option<String>,
    pub(super) protocol: String,
    pub(super) is_encrypted: bool,
    /// The ways to log in; `None`: nobody has to.
    pub(super) authentication: Option<String>,
    pub(super) needs_certificate: bool,
}

impl Port {
    /// Whether only its own machine reaches it.
    pub(super) fn is_local(&self) -> bool {
        is_loopback(split(&self.address).0)
    }

    pub(super) fn allows_unauthenticated(&self) -> bool {
        self.authentication.is_none() && !self.needs_certificate
    }

    pub(super) fn open_to(&self) -> String {
        let whom = match (&self.authentication, self.needs_certificate) {
            (None, false) => "everybody".to_owned(),
            (None, true) => "holders of a certificate".to_owned(),
            (Some(ways), false) => format!("users who log in ({ways})"),
            (Some(ways), true) => format!("holders of a certificate who log in ({ways})"),
        };
        if self.is_local() { format!("{whom} on its machine") } else { whom }
    }
}

impl Node {
    /// Empty if it is not set.
    pub(super) fn text(&self, key: &str) -> &str {
        self.settings.get(key).map_or("", |value| value.trim())
    }

    pub(super) fn has_authorizer(&self) -> bool {
        !self.text("authorizer.class.name").is_empty()
    }

    pub(super) fn is_super_user(&self, principal: &str) -> bool {
        dohle_diagnosis::access::is_super_user(&self.settings, principal)
    }

    pub(super) fn ports(&self) -> Vec<Port> {
        let mut ports: Vec<Port> = self
            .pairs("listeners", "://")
            .map(|(name, address)| self.listener(name, address))
            .collect();
        for (scheme, address) in self.pairs("rest.listeners", "://") {
            let mut port = self.http(Serves::Rest, address.trim_end_matches('/'), scheme.eq_ignore_ascii_case("https"));
            let methods = self.text("rest.authentication.method").to_ascii_uppercase();
            port.authentication = Some(methods).filter(|methods| !matches!(methods.as_str(), "" | "NONE"));
            let by_certificate = self.text("rest.confluent.rest.auth.propagate.method").eq_ignore_ascii_case("SSL");
            if by_certificate && self.text("rest.listeners").to_ascii_lowercase().contains("https://") {
                port.authentication = Some(
                    port.authentication
                        .map_or("certificate".to_owned(), |methods| format!("{methods},certificate")),
                );
            }
            port.needs_certificate = port.is_encrypted && self.text("rest.ssl.client.authentication").eq_ignore_ascii_case("required");
            ports.push(port);
        }
        ports.extend(self.console_port(&ports));
        for (scheme, address) in self.pairs("schema.registry.listeners", "://") {
            let mut port = self.http(
                Serves::SchemaRegistry,
                address.trim_end_matches('/'),
                scheme.eq_ignore_ascii_case("https"),
            );
            let is_open = self.text("schema.registry.authentication.method").eq_ignore_ascii_case("none");
            port.authentication = self.client_authentication(&ports).filter(|_| !is_open);
            let client_auth = self.text("schema.registry.ssl.client.authentication");
            port.needs_certificate = port.is_encrypted && client_auth.eq_ignore_ascii_case("required");
            ports.push(port);
        }
        ports
    }

    /// People log in there if any of the listeners for clients, which are among the `others`, has logins.
    fn console_port(&self, others: &[Port]) -> Option<Port> {
        let provided = Some(self.text("console.listener")).filter(|provided| !provided.is_empty())?;
        let (scheme, address) = provided.split_once("://").unwrap_or(("http", provided));
        let mut port = self.http(Serves::Console, address.trim_end_matches('/'), scheme.eq_ignore_ascii_case("https"));
        port.authentication = self.client_authentication(others);
        port.needs_certificate = port.is_encrypted && self.text("console.ssl.client.authentication").eq_ignore_ascii_case("required");
        Some(port)
    }

    fn client_authentication(&self, ports: &[Port]) -> Option<String> {
        let of_controllers = self.text("controller.listener.names");
        let is_for_clients = |port: &&Port| {
            port.serves == Serves::Kafka && !of_controllers.split(',').any(|name| name.trim().eq_ignore_ascii_case(&port.name))
        };
        ports.iter().filter(is_for_clients).find_map(|port| port.authentication.clone())
    }

    /// It is protected like one of the `others`.
    pub(super) fn metrics_port(&self, others: &[Port]) -> Option<Port> {
        let address = Some(self.text("metrics.listener")).filter(|address| !address.is_empty())?;
        let like = others
            .iter()
            .find(|port| port.name.eq_ignore_ascii_case(self.text("metrics.security.listener.name")));
        Some(Port {
            authentication: like.and_then(|like| like.authentication.clone()),
            needs_certificate: like.is_some_and(|like| like.needs_certificate),
            ..self.http(Serves::Metrics, address, like.is_some_and(|like| like.is_encrypted))
        })
    }

    fn listener(&self, name: &str, address: &str) -> Port {
        let of_listener = |key, separator| Some(self.pairs(key, separator).find(|(other, _)| other.eq_ignore_ascii_case(name))?.1);
        let protocol = SecurityProtocol::named(of_listener("listener.security.protocol.map", ":").unwrap_or(name)).unwrap_or_default();
        Port {
            node: self.id,
            name: name.to_ascii_uppercase(),
            serves: Serves::Kafka,
            address: address.to_owned(),
            dialled: self.dialled(of_listener("advertised.listeners", "://").unwrap_or(address)),
            protocol: protocol.to_string(),
            is_encrypted: protocol.is_encrypted(),
            authentication: protocol.has_login().then(|| self.text("sasl.enabled.mechanisms").to_owned()),
            needs_certificate: protocol == SecurityProtocol::Ssl && self.text("ssl.client.auth").eq_ignore_ascii_case("required"),
        }
    }

    fn http(&self, serves: Serves, address: &str, is_encrypted: bool) -> Port {
        let name = match serves {
            Serves::Rest => "rest",
            Serves::Console => "console",
            Serves::SchemaRegistry => "schema-registry",
            Serves::Kafka | Serves::Metrics => "metrics",
        };
        Port {
            node: self.id,
            name: name.to_owned(),
            serves,
            address: address.to_owned(),
            dialled: self.dialled(address),
            protocol: if is_encrypted { "HTTPS" } else { "HTTP" }.to_owned(),
            is_encrypted,
            authentication: None,
            needs_certificate: false,
        }
    }

    fn dialled(&self, address: &str) -> Option<String> {
        match split(address) {
            ("" | "0.0.0.0" | "::", port) => Some(host_port::join(&self.host, port)),
            (host, _) => (!is_loopback(host) || is_loopback(&self.host)).then(|| address.to_owned()),
        }
    }

    fn pairs<'a>(&'a self, key: &str, separator: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let pairs = self.text(key).split(',').filter_map(move |pair| pair.split_once(separator));
        pairs.map(|(name, value)| (name.trim(), value.trim()))
    }
}

fn split(address: &str) -> (&str, &str) {
    let (host, port) = host_port::split_optional(address);
    (host.trim_matches(['[', ']']), port.unwrap_or_default())
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// `settings` have spaces between them.
    pub(in crate::commands::security) fn node(settings: &str) -> Node {
        let settings = settings.split(' ').filter_map(|pair| pair.split_once('='));
        Node {
            id: 1,
            host: "one.example".to_owned(),
            settings: settings.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        }
    }

    #[test]
    fn ports_are_dialled_where_clients_find_them() {
        let ports = node("listeners=a://:1,B://[::]:2,C://[::1]:3 advertised.listeners=A://out.example:9").ports();
        let dialled: Vec<_> = ports.iter().map(|port| port.dialled.as_deref()).collect();
        assert_eq!(dialled, [Some("out.example:9"), Some("one.example:2"), None]);
        assert_eq!(ports[2].open_to(), "everybody on its machine");
    }
}
