//! `netcat`: each line that comes over TCP is an event.
//!
//! Lines are bytes: what is not UTF-8 stays as it is. A full channel slows the sender down. `OK` says that the channels have a line.

mod replies;

use std::sync::Arc;

use dohle_tls::ServerTls;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::listener::{self, Address, Arrival};
use super::pieces::{ByLine, Inbox, Piece};
use super::retry::put_or_record_loss;
use crate::charset::Charset;
use crate::failure::Failure;
use crate::limits::LINE_BYTES_MAX;
use crate::settings::Settings;
use crate::source::{Collector, Source};
use replies::{Replies, Reply};

#[derive(Debug, Clone)]
struct Netcat {
    address: Address,
    line_bytes_max: usize,
    acknowledges: bool,
    charset: Charset,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    Some(Box::new(Netcat::read(settings)))
}

impl Source for Netcat {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let listener = self.address.listen().await?;
            self.serve(listener, None, collector, stop).await;
            Ok(())
        })
    }
}

impl Netcat {
    fn read(settings: &mut Settings) -> Netcat {
        Netcat {
            address: Address::read(settings, "bind"),
            line_bytes_max: settings.number("max-line-length", LINE_BYTES_MAX, 1..=LINE_BYTES_MAX),
            acknowledges: settings.flag("ack-every-event", true),
            charset: Charset::of_source(settings, "encoding"),
        }
    }

    async fn serve(self: Box<Self>, listener: TcpListener, tls: Option<Arc<ServerTls>>, collector: Collector, stop: CancellationToken) {
        let converse = |incoming: Arrival, _| {
            let (netcat, collector, stop) = (Netcat::clone(&self), collector.clone(), stop.clone());
            async move {
                let Some(stream) = incoming.open().await else { return };
                let (reader, writer) = stream.into_split();
                netcat.converse(reader, writer, &collector, &stop).await;
            }
        };
        listener::serve(listener, tls, &collector, &stop, converse).await;
    }

    /// Reads lines while answers are on their way: a sender that never reads them is not held up by them.
    async fn converse(
        &self,
        mut reader: impl AsyncRead + Unpin,
        writer: impl AsyncWrite + Unpin,
        collector: &Collector,
        stop: &CancellationToken,
    ) {
        let replies = Replies::default();
        let reading = async {
            let mut lines = Inbox::new(ByLine {
                line_bytes_max: self.line_bytes_max,
            });
            let mut is_in_refused_line = false;
            while let Some(read) = stop.run_until_cancelled(lines.fill(&mut reader)).await {
                // A connection that breaks has ended, too: what had come of it counts.
                let is_end = !read.is_ok_and(|count| count > 0);
                let mut bodies = Vec::new();
                let mut new_replies = Vec::new();
                for Piece { bytes, is_whole } in lines.take(is_end) {
                    if !is_in_refused_line {
                        new_replies.push(if is_whole { Reply::Accepted } else { Reply::TooLong });
                    }
                    if is_whole && !is_in_refused_line {
                        bodies.push(bytes);
                    }
                    is_in_refused_line = !is_whole;
                }
                let events = || bodies.iter().map(|body| self.charset.event(body.clone())).collect();
                if put_or_record_loss(collector, stop, "a connection", events).await.is_err() {
                    break;
                }
                replies.add(
                    new_replies
                        .into_iter()
                        .filter(|reply| self.acknowledges || *reply == Reply::TooLong),
                );
                if is_end {
                    break;
                }
            }
            replies.close();
        };
        tokio::join!(reading, replies.write(writer, self.line_bytes_max));
    }
}

/// Listens on a port of its own.
#[cfg(test)]
pub(crate) async fn serve_for_tests(tls: Option<Arc<ServerTls>>, collector: Collector) -> u16 {
    let listener = TcpListener::bind("localhost:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let netcat = Box::new(Netcat::read(&mut Settings::of_pairs("a1.sources.r1", &[])));
    tokio::spawn(netcat.serve(listener, tls, collector, CancellationToken::new()));
    port
}

#[cfg(test)]
mod tests;
