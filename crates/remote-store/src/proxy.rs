//! Tunnels TLS connections through the proxy in `HTTPS_PROXY`, except to the hosts in `NO_PROXY`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dohle_client_core::Stream;
use dohle_tls::ClientTls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::backend::Environment;
use crate::limits::{CONNECT_TIMEOUT, PROXY_RESPONSE_BYTES_MAX, RESPONSE_TIMEOUT};
use crate::settings::{is_endpoint, percent_decoded};

pub(crate) struct Proxy {
    address: String,
    /// A header line, or nothing.
    authorization: String,
}

/// The entries of `NO_PROXY`.
#[derive(Debug)]
pub(crate) struct Exceptions(Vec<String>);

fn variable(environment: Environment<'_>, name: &str) -> Option<String> {
    environment(&name.to_lowercase()).or_else(|| environment(name))
}

impl Proxy {
    /// The error is a message for the user. It does not repeat the URL, which may have a password.
    pub(crate) fn from_environment(environment: Environment<'_>) -> Result<Option<Proxy>, String> {
        let Some(url) = variable(environment, "HTTPS_PROXY") else {
            return Ok(None);
        };
        let invalid = || "HTTPS_PROXY must be http://HOST:PORT or http://USER:PASSWORD@HOST:PORT".to_owned();
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        let (user, server) = rest.rsplit_once('@').unwrap_or(("", rest));
        let server = Some(format!("http://{server}")).filter(|url| scheme.eq_ignore_ascii_case("http") && is_endpoint(url));
        let server: hyper::Uri = server.and_then(|url| url.parse().ok()).ok_or_else(invalid)?;
        let authorization = match &*percent_decoded(user).map_err(|_| invalid())? {
            "" => String::new(),
            user => format!("Proxy-Authorization: Basic {}\r\n", STANDARD.encode(user)),
        };
        Ok(Some(Proxy {
            address: format!("{}:{}", server.host().unwrap_or_default(), server.port_u16().unwrap_or(80)),
            authorization,
        }))
    }

    pub(crate) async fn connect(&self, address: &str, tls: &Arc<ClientTls>) -> Result<Stream, String> {
        let tunnel = tokio::time::timeout(RESPONSE_TIMEOUT, self.tunnel(address, tls)).await;
        let tunnel = tunnel.unwrap_or_else(|elapsed| Err(elapsed.into()));
        tunnel.map_err(|error| format!("cannot reach {address} through the proxy {}: {error}", self.address))
    }

    async fn tunnel(&self, address: &str, tls: &Arc<ClientTls>) -> io::Result<Stream> {
        let mut stream = Stream::dial(&self.address, CONNECT_TIMEOUT, None).await.map_err(io::Error::other)?;
        let request = format!("CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n{}\r\n", self.authorization);
        stream.write_all(request.as_bytes()).await?;
        // Byte by byte, because what follows the head belongs to TLS.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") && head.len() < PROXY_RESPONSE_BYTES_MAX {
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        let (_, status) = head.lines().next().and_then(|line| line.split_once(' ')).unwrap_or_default();
        if !status.starts_with('2') {
            return Err(io::Error::other(format!("it responds with {status:.100}")));
        }
        stream.start_tls(address, tls).await.map_err(io::Error::other)
    }
}

impl Exceptions {
    pub(crate) fn from_environment(environment: Environment<'_>) -> Exceptions {
        let list = variable(environment, "NO_PROXY").unwrap_or_default().to_lowercase();
        Exceptions(list.split([',', ' ']).filter(|it| !it.is_empty()).map(str::to_owned).collect())
    }

    /// An exception is `*`, a domain with or without a port, an IP address or a network.
    pub(crate) fn cover(&self, address: &str) -> bool {
        let address = address.to_lowercase();
        let host = address.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']);
        self.0.iter().any(|exception| {
            let domain = exception.trim_start_matches(['*', '.']);
            let is_within = |name: &str| name.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
            exception == "*" || is_within(host) || is_within(&address) || is_in_network(host, exception) == Some(true)
        })
    }
}

impl std::fmt::Debug for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Proxy").field(&self.address).finish()
    }
}

fn is_in_network(host: &str, network: &str) -> Option<bool> {
    let (base, bits) = network.split_once('/')?;
    let shared_bits = match (host.parse().ok()?, base.parse().ok()?) {
        (IpAddr::V4(host), IpAddr::V4(base)) => (host.to_bits() ^ base.to_bits()).leading_zeros(),
        (IpAddr::V6(host), IpAddr::V6(base)) => (host.to_bits() ^ base.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(shared_bits >= bits.parse::<u32>().ok()?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn exceptions(list: &str) -> Exceptions {
        Exceptions::from_environment(&|_| Some(list.to_owned()))
    }

    #[test]
    fn exceptions_match_whole_labels_ports_and_networks() {
        let exceptions = exceptions(".Store.test, other.test:9000,127.0.0.0/30,::1");
        for direct in [
            "store.test:443",
            "bucket.store.test:443",
            "other.test:9000",
            "127.0.0.3:1",
            "[::1]:1",
        ] {
            assert!(exceptions.cover(direct), "{direct}");
        }
        for tunnelled in ["restore.test:443", "other.test:443", "127.0.0.4:1"] {
            assert!(!exceptions.cover(tunnelled), "{tunnelled}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn a_password_is_never_shown(scheme in "(http://|socks5://)?", server in "[a-c0-9:/@\\[\\]%. ]{0,12}", list in "\\PC{0,20}") {
            exceptions(&list).cover(&server);
            let parsed = Proxy::from_environment(&|_| Some(format!("{scheme}me:hidden@{server}")));
            let shown = format!("{parsed:?}");
            prop_assert!(!shown.contains("hidden"));
        }
    }
}
