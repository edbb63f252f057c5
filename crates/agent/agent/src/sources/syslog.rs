//! `syslogtcp`, `multiport_syslogtcp` and `syslogudp`: messages of devices and programs.

mod framing;
mod message;
mod time;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use dohle_client::Stream;
use dohle_service::clock::now_ms;
use futures_util::future::{BoxFuture, join_all};
use tokio_util::sync::CancellationToken;

use super::datagrams;
use super::listener::{self, Address, Arrival};
use super::pieces::{Inbox, Piece};
use super::retry::put_or_record_loss;
use crate::charset::{Charset, OnInvalid};
use crate::encryption::Encryption;
use crate::event::Event;
use crate::failure::Failure;
use crate::host_names::HostNames;
use crate::limits::LINE_BYTES_MAX;
use crate::settings::Settings;
use crate::source::{Collector, Source};
use crate::zone::Zone;
use framing::ByMessage;
use message::{Names, RetainedFields, STATUS};
use time::Clock;

const NAMES: Names = Names {
    priority: "priority",
    version: "version",
};
const MULTIPORT_NAMES: Names = Names {
    priority: "Priority",
    version: "Version",
};

/// How messages become events.
struct Form {
    names: Names,
    retained: RetainedFields,
    /// Of devices that do not say theirs.
    zone: Zone,
    message_bytes_max: usize,
    address_header: Option<String>,
    name_header: Option<(String, HostNames)>,
    port_header: Option<String>,
    charset: Charset,
    charsets_by_port: BTreeMap<u16, Charset>,
}

impl Form {
    fn read(settings: &mut Settings, names: Names) -> Form {
        if settings.group("format.").keys().next().is_some() {
            settings.refuse(
                "format.regex",
                "syslog messages are parsed without patterns; use the regex_extractor interceptor to extract parts of them",
            );
        }
        let retained = settings.text_or("keepFields", "none");
        let retained = RetainedFields::named(&retained).unwrap_or_else(|reason| {
            settings.refuse("keepFields", reason);
            RetainedFields::default()
        });
        Form {
            names,
            retained,
            zone: Zone::read_or_local(settings, "timeZone"),
            message_bytes_max: settings.number("eventSize", LINE_BYTES_MAX, 10..=LINE_BYTES_MAX),
            address_header: settings.optional("clientIPHeader"),
            name_header: settings.optional("clientHostnameHeader").map(|name| (name, HostNames::default())),
            port_header: settings.optional("portHeader"),
            charset: Charset::of_source(settings, "charset.default"),
            charsets_by_port: BTreeMap::new(),
        }
    }

    fn event(&self, message: &Piece, peer: SocketAddr, port: u16) -> Event {
        let clock = Clock {
            now_ms: now_ms(),
            zone: &self.zone,
        };
        let address = peer.ip().to_canonical().to_string();
        let charset = self.charsets_by_port.get(&port).unwrap_or(&self.charset);
        let (text, is_valid) = charset.read_text(message::trimmed(&message.bytes));
        let mut event = message::read(&text, self.names, &self.retained, &clock, &address);
        if !is_valid {
            OnInvalid::Keep.mark(&mut event.headers);
        }
        if let Some(name) = &self.address_header {
            event.headers.insert(name.clone(), address);
        }
        if let Some((name, hosts)) = &self.name_header {
            event.headers.insert(name.clone(), hosts.of(peer.ip().to_canonical()));
        }
        if let Some(name) = &self.port_header {
            event.headers.insert(name.clone(), port.to_string());
        }
        if !message.is_whole {
            event.headers.insert(STATUS.to_owned(), "Incomplete".to_owned());
        }
        event
    }
}

pub(super) fn make_tcp(settings: &mut Settings) -> Option<Box<dyn Source>> {
    Some(Box::new(SyslogTcp {
        addresses: vec![Address::read(settings, "host")],
        encryption: Encryption::of_source(settings),
        form: Arc::new(Form::read(settings, NAMES)),
    }))
}

pub(super) fn make_multiport(settings: &mut Settings) -> Option<Box<dyn Source>> {
    let host = settings.text_or("host", "0.0.0.0");
    let mut ports = Vec::new();
    for port in settings.names("ports") {
        match port.parse() {
            Ok(port) => ports.push(port),
            Err(_) => settings.refuse("ports", format!("{port} is not a valid port")),
        }
    }
    if ports.is_empty() {
        settings.refuse("ports", "it must name at least one port");
    }
    let mut form = Form::read(settings, MULTIPORT_NAMES);
    for port in &ports {
        let key = format!("charset.port.{port}");
        if settings.optional(&key).is_some() {
            form.charsets_by_port.insert(*port, Charset::read(settings, &key));
        }
    }
    // Connections need no threads of their own, and batches are what has come.
    for key in ["batchSize", "readBufferSize", "readBufferBytes", "numProcessors"] {
        settings.optional(key);
    }
    let address = |port| Address { host: host.clone(), port };
    Some(Box::new(SyslogTcp {
        addresses: ports.into_iter().map(address).collect(),
        encryption: Encryption::of_source(settings),
        form: Arc::new(form),
    }))
}

pub(super) fn make_udp(settings: &mut Settings) -> Option<Box<dyn Source>> {
    Some(Box::new(SyslogUdp {
        address: Address::read(settings, "host"),
        form: Form::read(settings, NAMES),
    }))
}

struct SyslogTcp {
    addresses: Vec<Address>,
    encryption: Encryption,
    form: Arc<Form>,
}

impl Source for SyslogTcp {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let mut listeners = Vec::new();
            for address in &self.addresses {
                listeners.push(address.listen().await?);
            }
            let tls = self.encryption.server()?;
            let (form, collector, stop) = (&self.form, &collector, &stop);
            let serving = listeners.into_iter().map(|listener| {
                let port = listener.local_addr().map_or(0, |address| address.port());
                let converse = move |incoming: Arrival, peer| {
                    let (form, collector, stop) = (form.clone(), collector.clone(), stop.clone());
                    async move {
                        if let Some(stream) = incoming.open().await {
                            converse(stream, peer, port, form, collector, stop).await;
                        }
                    }
                };
                listener::serve(listener, tls.clone(), collector, stop, converse)
            });
            join_all(serving).await;
            Ok(())
        })
    }
}

async fn converse(mut stream: Stream, peer: SocketAddr, port: u16, form: Arc<Form>, collector: Collector, stop: CancellationToken) {
    let mut messages = Inbox::new(ByMessage {
        message_bytes_max: form.message_bytes_max,
    });
    while let Some(read) = stop.run_until_cancelled(messages.fill(&mut stream)).await {
        // A connection that breaks has ended, too: what had come of it counts.
        let is_end = !read.is_ok_and(|count| count > 0);
        let pieces: Vec<Piece> = messages.take(is_end).collect();
        let events = || pieces.iter().map(|piece| form.event(piece, peer, port)).collect();
        if put_or_record_loss(&collector, &stop, "a connection", events).await.is_err() || is_end {
            return;
        }
    }
}

struct SyslogUdp {
    address: Address,
    form: Form,
}

impl Source for SyslogUdp {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let read = |datagram: &Bytes, peer, events: &mut Vec<Event>| self.read(datagram, peer, events);
            datagrams::receive(&self.address, &collector, &stop, read).await
        })
    }
}

impl SyslogUdp {
    fn read(&self, datagram: &Bytes, peer: SocketAddr, events: &mut Vec<Event>) {
        if !message::trimmed(datagram).is_empty() {
            let message = Piece {
                bytes: datagram.clone(),
                is_whole: true,
            };
            events.push(self.form.event(&message, peer, self.address.port));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::collecting;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream, UdpSocket};

    #[tokio::test]
    async fn messages_come_over_tcp_in_both_framings() {
        let (collector, mut collected) = collecting(100);
        let pairs = [
            ("eventSize", "50"),
            ("portHeader", "port"),
            ("clientIPHeader", "ip"),
            ("inputCharset", "GBK"),
        ];
        let form = Arc::new(Form::read(&mut Settings::of_pairs("a1.sources.r1", &pairs), NAMES));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, peer) = listener.accept().await.unwrap();
        let served = tokio::spawn(converse(
            Stream::Plain(stream),
            peer,
            514,
            form,
            collector,
            CancellationToken::new(),
        ));
        client.write_all(b"<13>\xc8\xd5\xd6\xbe\n\n10 <14>a\nb c\n<15>last").await.unwrap();
        client.shutdown().await.unwrap();
        for (severity, body) in [("5", "日志"), ("6", "a\nb c"), ("7", "last")] {
            let event = collected.next().await;
            let headers = ["Severity", "port", "ip", "host"].map(|name| event.headers[name].as_str());
            assert_eq!(headers, [severity, "514", "127.0.0.1", "127.0.0.1"]);
            assert_eq!(event.body, body);
        }
        served.await.unwrap();
    }

    #[tokio::test]
    async fn each_datagram_is_a_message() {
        let (collector, mut collected) = collecting(100);
        let source = SyslogUdp {
            address: Address {
                host: String::new(),
                port: 514,
            },
            form: Form::read(&mut Settings::of_pairs("a1.sources.r1", &[]), NAMES),
        };
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        for text in ["\n", "<13>one\n", "no priority"] {
            sender.send_to(text.as_bytes(), socket.local_addr().unwrap()).await.unwrap();
        }
        let stop = CancellationToken::new();
        let read = |datagram: &Bytes, peer, events: &mut Vec<Event>| source.read(datagram, peer, events);
        let check = async {
            assert_eq!(collected.next().await.body, "one");
            assert_eq!(collected.next().await.headers[STATUS], "Invalid");
            stop.cancel();
        };
        tokio::join!(datagrams::receive_from(&socket, &collector, &stop, read), check);
    }
}
