//! One connection of a client, from its first frame to its end.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use dohle_keeper::jute::decode;
use dohle_keeper::messages::{ConnectRequest, ConnectResponse, framed};
use dohle_keeper::{Code, SessionId};
use dohle_tls::ServerTls;
use dohle_tls::tokio_rustls::server::TlsStream;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;
use uuid::Uuid;

use crate::client::Asked;
use crate::config::{KeeperConfig, in_zookeepers_words};
use crate::incoming::{First, Incoming, Source};
use crate::limits;
use crate::outgoing::{Outgoing, outgoing};
use crate::question::{Question, Verdict};
use crate::service::{Flow, Service, Ticket};
use crate::words::{self, Word};

/// Returns when the connection has ended. An error says why the client was not served; it is `PermissionDenied` for a handshake of TLS that is refused.
pub(crate) async fn serve(
    service: &Service,
    config: &KeeperConfig,
    mut stream: TcpStream,
    from: IpAddr,
    tls: Option<Arc<ServerTls>>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let from = SocketAddr::new(from, stream.peer_addr()?.port());
    let Some(tls) = tls else {
        let (reader, writer) = stream.split();
        return converse(service, config, from, Source::Plain(reader), writer).await;
    };
    // In a box, so that connections in plain text need no memory for it.
    Box::pin(async move {
        let stream = timeout(limits::FIRST_FRAME_TIMEOUT, encrypt(stream, tls)).await??;
        let (mut reader, writer) = tokio::io::split(stream);
        converse(service, config, from, Source::Encrypted(&mut reader), writer).await
    })
    .await
}

async fn encrypt(stream: TcpStream, tls: Arc<ServerTls>) -> io::Result<TlsStream<TcpStream>> {
    if tls.has_changed() {
        let changed = Arc::clone(&tls);
        match tokio::task::spawn_blocking(move || changed.renew()).await? {
            Ok(()) => tracing::info!("certificates have been read again, for their files have changed"),
            Err(error) => tracing::warn!("the certificates stay as they were: {}", in_zookeepers_words(error)),
        }
    }
    tls.acceptor()
        .accept(stream)
        .await
        .map_err(|error| match dohle_tls::explain(&error) {
            Some(failure) => io::Error::new(io::ErrorKind::PermissionDenied, in_zookeepers_words(failure.reason)),
            None => error,
        })
}

async fn converse(
    service: &Service,
    config: &KeeperConfig,
    from: SocketAddr,
    source: Source<'_>,
    mut writer: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut incoming = Incoming::of(source);
    let first = timeout(limits::FIRST_FRAME_TIMEOUT, incoming.first()).await??;
    let frame = match first {
        Some(First::Frame(frame)) => frame,
        Some(First::Word(letters)) => {
            let word = Word::from_bytes(letters).ok_or_else(|| invalid(format!("there is no word {}", letters.escape_ascii())))?;
            return timeout(
                limits::FIRST_FRAME_TIMEOUT,
                answer(service, config, from, word, &mut incoming, &mut writer),
            )
            .await?;
        }
        None => return Ok(()),
    };
    let request: ConnectRequest = decode(frame).map_err(invalid)?;
    let room = Arc::<Notify>::default();
    let (sender, frames) = outgoing(Arc::clone(&room));
    let greeted = timeout(config.sync_limit, greet(service, &request, from, sender));
    let Some(ticket) = greeted.await?? else {
        return frames.write_to(&mut writer).await;
    };
    let ended = tokio::select! {
        ended = receive(service, config, ticket, &mut incoming, &room) => ended,
        ended = frames.write_to(&mut writer) => ended,
    };
    service.disconnect(ticket);
    ended
}

/// Answers somebody who asks about this member.
async fn answer(
    service: &Service,
    config: &KeeperConfig,
    from: SocketAddr,
    word: Word,
    incoming: &mut Incoming<'_>,
    writer: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let operand = if word == Word::Stmk { incoming.operand().await? } else { 0 };
    if let Some(counters) = word.resets().filter(|_| config.words.has(word)) {
        service.reset(counters);
    }
    let mut report = service.overview(config, word.details());
    report.add_asker(from);
    writer.write_all(words::answer(word, operand, &report, config).as_bytes()).await?;
    writer.shutdown().await
}

/// Opens or resumes the session, and answers. `None` if the client is told that there is no such session.
async fn greet(service: &Service, request: &ConnectRequest, from: SocketAddr, outgoing: Outgoing) -> io::Result<Option<Ticket>> {
    if service.is_outside() {
        return Err(io::Error::other("this is not a member of the ensemble"));
    }
    if request.last_zxid_seen > service.zxid() {
        see_everything(service, request).await?;
    }
    let password = request.password.clone().unwrap_or_default();
    let is_new = request.session == SessionId(0);
    let verdict = service.ask(if is_new {
        Question::Open {
            timeout_ms: request.timeout_ms,
            password: Uuid::new_v4().into_bytes(),
        }
    } else {
        Question::Resume {
            session: request.session,
            timeout_ms: request.timeout_ms,
            password: &password,
        }
    });
    let attached = match verdict.await {
        Verdict::Committed(zxid) => zxid,
        Verdict::Settled {
            response: Err(Code::SessionExpired),
            ..
        } => {
            outgoing.send(framed_response(request, &ConnectResponse::default()));
            return Ok(None);
        }
        Verdict::Settled { .. } => {
            return Err(io::Error::other(
                "no further sessions are opened: there are too many, or the disk is full",
            ));
        }
        Verdict::Lost => return Err(io::Error::other("the leader was lost")),
    };
    service.reaches(attached).await;
    let session = if is_new { SessionId(attached.0) } else { request.session };
    let ticket = Ticket { session, attached };
    let connected = service.connect(ticket, from, outgoing, |outgoing, session| {
        let response = ConnectResponse {
            timeout_ms: session.timeout_ms,
            session: ticket.session,
            password: *session.password(),
            ..ConnectResponse::default()
        };
        outgoing.send(framed_response(request, &response));
    });
    if connected {
        Ok(Some(ticket))
    } else {
        Err(io::Error::other(
            "the session was closed, or resumed elsewhere, before it was answered",
        ))
    }
}

/// A client never goes back in time. It may know more than this member does yet.
async fn see_everything(service: &Service, request: &ConnectRequest) -> io::Result<()> {
    if let Verdict::Settled { after, .. } = service.ask(Question::End).await {
        service.reaches(after).await;
    }
    let (seen, zxid) = (request.last_zxid_seen, service.zxid());
    if seen > zxid {
        return Err(io::Error::other(format!(
            "the client has seen transaction {seen}, but the last one here is {zxid}: it belongs to another ensemble, or the data here are older"
        )));
    }
    Ok(())
}

fn framed_response(request: &ConnectRequest, response: &ConnectResponse) -> Bytes {
    let read_only = request.read_only.map(|_| false);
    framed(&ConnectResponse { read_only, ..*response }, |_| {})
}

/// Reads until the client leaves.
async fn receive(service: &Service, config: &KeeperConfig, ticket: Ticket, incoming: &mut Incoming<'_>, room: &Notify) -> io::Result<()> {
    loop {
        let mut flow = tokio::select! {
            frames = incoming.frames(config.request_bytes_max) => {
                let frames = frames?;
                if frames.is_empty() {
                    return Ok(());
                }
                let requests: Option<Vec<Asked>> = frames.into_iter().map(Asked::read).collect();
                service.receive(ticket, requests.ok_or_else(|| invalid("a frame without a header"))?)
            }
            () = room.notified() => service.go_on(ticket),
        };
        while flow == Flow::Full {
            room.notified().await;
            flow = service.go_on(ticket);
        }
        if flow == Flow::Over {
            // What the client is still to get leaves first, and then the connection is closed.
            return std::future::pending().await;
        }
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
