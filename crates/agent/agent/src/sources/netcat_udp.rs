//! `netcatudp`: each line that comes in a datagram is an event.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::datagrams;
use super::listener::Address;
use super::pieces::{ByLine, Framing};
use crate::charset::Charset;
use crate::event::Event;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::source::{Collector, Source};

struct NetcatUdp {
    address: Address,
    /// Gets the address of the sender.
    peer_header: Option<String>,
    charset: Charset,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    // The manual and the program of Flume do not agree on the name.
    let names = ["remoteAddress", "remoteAddressHeader"].map(|key| settings.optional(key));
    Some(Box::new(NetcatUdp {
        address: Address::read(settings, "bind"),
        peer_header: names.into_iter().flatten().next(),
        charset: Charset::of_source(settings, "inputCharset"),
    }))
}

impl Source for NetcatUdp {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let read = |datagram: &Bytes, peer, events: &mut Vec<Event>| self.read(datagram, peer, events);
            datagrams::receive(&self.address, &collector, &stop, read).await
        })
    }
}

impl NetcatUdp {
    fn read(&self, datagram: &Bytes, peer: SocketAddr, events: &mut Vec<Event>) {
        let mut lines = Vec::new();
        ByLine {
            line_bytes_max: usize::MAX,
        }
        .cut(datagram, 0, true, &mut lines);
        // In the form in which Java prints it.
        let headers: BTreeMap<String, String> = self.peer_header.iter().map(|name| (name.clone(), format!("/{peer}"))).collect();
        events.extend(lines.into_iter().map(|line| {
            let mut event = self.charset.event(datagram.slice(line.range));
            event.headers.extend(headers.clone());
            event
        }));
    }
}
