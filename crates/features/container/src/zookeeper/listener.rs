//! The controller listener that a broker gets in ZooKeeper mode. It has the interface and the security of the inter-broker listener.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpListener};

use dohle_client_core::LoginModules;
use dohle_node_config::config::{Endpoint, Listener, NodeConfig};
use dohle_service::listener::bind_dual_stack;
use dohle_text::setting::list;
use tokio::time::timeout;

use crate::host::host_name;
use crate::limits;

const NAME: &str = "QUORUM";
const MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";

/// The distance from the inter-broker port, which keeps brokers on one host network apart.
const PORT_OFFSET: u16 = 1000;

pub(super) fn inter_broker(config: &NodeConfig) -> &Listener {
    let mut listeners = config.listeners.clients.iter();
    listeners
        .find(|listener| listener.name == config.listeners.inter_broker)
        .expect("a broker has its inter-broker listener")
}

pub(super) fn port(config: &NodeConfig) -> u16 {
    let base = inter_broker(config).bind.port;
    let first = base.checked_add(PORT_OFFSET).unwrap_or_else(|| base - PORT_OFFSET);
    let is_free = |port: &u16| config.listeners.clients.iter().all(|listener| listener.bind.port != *port);
    (first..=u16::MAX).find(is_free).unwrap_or(first)
}

/// Whether another process listens on this port of the inter-broker listener's interface.
pub(super) fn is_in_use(config: &NodeConfig, port: u16) -> bool {
    let host = inter_broker(config).bind.host.clone();
    let mut addresses = Endpoint { host, port }.socket_addresses().into_iter().flatten();
    addresses.any(|address| TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse))
}

/// The address of a process that connects to this controller port within [`limits::PEER_CALL_WAIT`]. Only a quorum that has had this
/// broker knows the port.
pub(super) async fn first_caller(config: &NodeConfig, port: u16) -> Option<IpAddr> {
    let host = inter_broker(config).bind.host.clone();
    let addresses = Endpoint { host, port }.socket_addresses().ok()?;
    let listener = bind_dual_stack(&*addresses).await.ok()?;
    let (_, peer) = timeout(limits::PEER_CALL_WAIT, listener.accept()).await.ok()?.ok()?;
    Some(peer.ip().to_canonical())
}

/// Whether only this machine can reach the listener.
pub(super) fn is_loopback(config: &NodeConfig) -> bool {
    let addresses = inter_broker(config).bind.socket_addresses();
    addresses.is_ok_and(|addresses| addresses.iter().all(|address| address.ip().is_loopback()))
}

/// Where other brokers reach the listener. `None` if it cannot be as secure as the inter-broker listener: SCRAM credentials are in the
/// metadata, which a new controller lacks, and a JAAS section applies to one listener name.
pub(super) fn address(config: &NodeConfig) -> Option<Endpoint> {
    let template = inter_broker(config);
    if template.protocol.has_login() {
        let section = format!("{}.KafkaServer", template.name.to_lowercase());
        let has_section = LoginModules::find(None, &[&section]).is_ok_and(|modules| !modules.is_missing());
        if has_section
            || config
                .values
                .optional(MECHANISM)
                .is_some_and(|mechanism| mechanism.starts_with("SCRAM"))
        {
            return None;
        }
    }
    // The advertised host may be the container's host machine, which forwards only the published ports.
    let advertised = template.reachable();
    let host = if advertised.is_local() { advertised.host } else { host_name() };
    Some(Endpoint { host, port: port(config) })
}

pub(super) fn settings(config: &NodeConfig, address: &Endpoint) -> Vec<(String, String)> {
    let (template, values) = (inter_broker(config), &config.values);
    let bind = Endpoint {
        host: template.bind.host.clone(),
        port: address.port,
    };
    let appended = |key: &str, old: &str, item: &str| (key.to_owned(), list(old).chain([item]).collect::<Vec<_>>().join(","));
    let (advertised, protocols) = ("advertised.listeners", "listener.security.protocol.map");
    let mut settings = vec![
        appended("listeners", values.text("listeners"), &format!("{NAME}://{bind}")),
        appended(
            advertised,
            values.optional(advertised).unwrap_or_default(),
            &format!("{NAME}://{address}"),
        ),
        appended(protocols, values.text(protocols), &format!("{NAME}:{}", template.protocol)),
        ("controller.listener.names".to_owned(), NAME.to_owned()),
    ];
    if let Some(mechanism) = values.optional(MECHANISM).filter(|_| template.protocol.has_login()) {
        settings.push(("sasl.mechanism.controller.protocol".to_owned(), mechanism.to_owned()));
    }
    let prefix = |name: &str| format!("listener.name.{}.", name.to_lowercase());
    for (key, value) in values.as_map() {
        if let Some(rest) = key.to_lowercase().strip_prefix(&prefix(&template.name)) {
            settings.push((prefix(NAME) + rest, value.clone()));
        }
    }
    settings
}
