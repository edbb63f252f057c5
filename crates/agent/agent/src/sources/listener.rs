//! Sockets, TLS and the connection count of the sources that listen on a port.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use dohle_client::Stream;
use dohle_service::host_port;
use dohle_service::listener::{self, ConnectionLimit};
use dohle_tls::ServerTls;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio_util::sync::CancellationToken;

use crate::limits::{CONNECTIONS_MAX, CONNECTIONS_STOP_MAX, DATAGRAMS_BYTES_BUFFERED, HANDSHAKE_MAX};
use crate::settings::Settings;
use crate::source::Collector;

/// Where a source listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    /// The host is under a key of its own; all addresses of this machine if it is not given.
    pub(super) fn read(settings: &mut Settings, host: &str) -> Address {
        // Flume's sources differ in the name of this key.
        let other = if host == "bind" { "host" } else { "bind" };
        if settings.value(host).is_empty() && !matches!(settings.value(other), "" | "0.0.0.0") {
            settings.refuse(other, format!("the source would listen on all addresses; its key is {host}"));
        }
        Address {
            host: settings.text_or(host, "0.0.0.0"),
            port: settings.port("port"),
        }
    }

    pub(super) async fn listen(&self) -> io::Result<TcpListener> {
        listener::bind_dual_stack((self.host.as_str(), self.port))
            .await
            .map_err(|error| self.explain(&error))
    }

    /// Binds a UDP socket with a large receive buffer, which holds datagrams while a channel is full.
    pub(super) async fn listen_for_datagrams(&self) -> io::Result<UdpSocket> {
        let bind = async {
            let address = tokio::net::lookup_host((self.host.as_str(), self.port)).await?.next();
            let address = address.ok_or_else(|| io::Error::other("the name has no address"))?;
            match host_port::other_wildcard(address).filter(SocketAddr::is_ipv6).map(bind_udp) {
                Some(Ok(dual_stack)) => Ok(dual_stack),
                _ => bind_udp(address),
            }
        };
        bind.await.map_err(|error| self.explain(&error))
    }

    fn explain(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("cannot listen on {}:{}: {error}", self.host, self.port))
    }
}

fn bind_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    // Linux caps a size that is too large. macOS may refuse it.
    let mut bytes = DATAGRAMS_BYTES_BUFFERED;
    while bytes > socket.recv_buffer_size()? && socket.set_recv_buffer_size(bytes).is_err() {
        bytes /= 2;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

/// An accepted connection, before the TLS handshake.
pub(super) struct Arrival {
    stream: TcpStream,
    tls: Option<Arc<ServerTls>>,
}

impl Arrival {
    /// Performs the TLS handshake, if TLS is configured. `None` if it fails.
    pub(super) async fn open(self) -> Option<Stream> {
        let Some(tls) = self.tls else {
            return Some(Stream::Plain(self.stream));
        };
        let peer = self.stream.peer_addr().ok().map(listener::canonical).map(tracing::field::display);
        let opened = tokio::time::timeout(HANDSHAKE_MAX, Stream::accept(self.stream, &tls)).await;
        match opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(stream) => Some(stream),
            Err(error) => {
                tracing::warn!(peer, %error, "TLS handshake failed");
                None
            }
        }
    }
}

/// Accepts connections until `stop`, then waits for the open ones to finish.
pub(super) async fn serve<F, C>(
    socket: TcpListener,
    tls: Option<Arc<ServerTls>>,
    collector: &Collector,
    stop: &CancellationToken,
    connection: F,
) where
    F: Fn(Arrival, SocketAddr) -> C,
    C: Future<Output = ()> + Send + 'static,
{
    let handler = move |stream: TcpStream, peer| {
        // Responses are short, and the sender waits for them.
        let _ = stream.set_nodelay(true);
        let tls = tls.clone();
        let (served, counted) = (connection(Arrival { stream, tls }, peer), Counted::new(collector.clone()));
        async move {
            served.await;
            drop(counted);
        }
    };
    let open = listener::serve(socket, &ConnectionLimit::new(CONNECTIONS_MAX), stop, handler).await;
    open.drain(CONNECTIONS_STOP_MAX).await;
}

/// Counts a connection as open until it is dropped.
struct Counted(Collector);

impl Counted {
    fn new(collector: Collector) -> Counted {
        collector.counters().open_connections.add(1);
        Counted(collector)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.counters().open_connections.subtract(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_under_the_key_of_another_source_is_refused() {
        for (key, value, is_refused) in [
            ("bind", "127.0.0.1", true),
            ("bind", "0.0.0.0", false),
            ("host", "127.0.0.1", false),
        ] {
            let mut settings = Settings::of_pairs("a1.sources.r1", &[("port", "1"), (key, value)]);
            Address::read(&mut settings, "host");
            assert_eq!(settings.has_errors(), is_refused, "{key}={value}");
        }
    }
}
