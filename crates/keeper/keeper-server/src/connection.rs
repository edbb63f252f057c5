//! One connection of a client, from its first frame to its end.

pub(crate) mod refusals;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use dohle_keeper::jute::decode;
use dohle_keeper::messages::{ConnectRequest, ConnectResponse, framed};
use dohle_keeper::{Code, SessionId};
use dohle_service::handshake_gate::HandshakeGate;
use dohle_tls::tokio_rustls::server::TlsStream;
use dohle_tls::{Revocable, ServerTls};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use uuid::Uuid;

use crate::client::ClientRequest;
use crate::config::{KeeperConfig, in_zookeepers_words};
use crate::incoming::{First, Incoming, Source};
use crate::leader_request::{LeaderRequest, LeaderResponse};
use crate::limits;
use crate::listening::{Open, accept};
use crate::outgoing::{Outgoing, outgoing};
use crate::service::{Flow, Origin, Service, Ticket};
use crate::words::{self, Word};

use refusals::Kind;

#[derive(Debug)]
enum Failure {
    /// This member has ended it, for this reason.
    Refused(Kind, String),
    /// The client has left, or is silent.
    Lost(io::Error),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match error.kind() {
            io::ErrorKind::InvalidData => Failure::Refused(Kind::Protocol, error.to_string()),
            _ => Failure::Lost(error),
        }
    }
}

impl From<Elapsed> for Failure {
    fn from(elapsed: Elapsed) -> Failure {
        Failure::Lost(elapsed.into())
    }
}

fn no_session(reason: impl Into<String>) -> Failure {
    Failure::Refused(Kind::Session, reason.into())
}

/// Serves the clients of one port, and logs those that are refused.
pub(crate) async fn serve_clients(
    listener: TcpListener,
    tls: Option<Arc<ServerTls>>,
    service: Arc<Service>,
    config: Arc<KeeperConfig>,
    open: Arc<Open>,
) {
    // Raft shares the runtime with these connections, and must not wait behind a burst of handshakes.
    let tls = tls.map(|tls| (tls, Arc::new(HandshakeGate::for_current_runtime())));
    accept(listener, |stream: TcpStream, host: IpAddr| {
        let (service, config, tls) = (Arc::clone(&service), Arc::clone(&config), tls.clone());
        let counted = open.count(host, config.connections_per_address_max, config.connections_max);
        let from = SocketAddr::new(host, stream.peer_addr().map_or(0, |peer| peer.port()));
        async move {
            if counted.is_none() {
                let reason = "there are as many connections as maxClientCnxns or maxCnxns allows";
                return service.refusals.record(from, Kind::ConnectionLimit, reason);
            }
            match serve(&service, &config, stream, from, tls).await {
                Ok(()) => {}
                Err(Failure::Refused(kind, reason)) => service.refusals.record(from, kind, reason),
                Err(Failure::Lost(error)) => tracing::debug!("the connection from {from} was closed: {error}"),
            }
        }
    })
    .await;
}

/// Returns when the connection has ended.
async fn serve(
    service: &Service,
    config: &KeeperConfig,
    mut stream: TcpStream,
    address: SocketAddr,
    tls: Option<(Arc<ServerTls>, Arc<HandshakeGate>)>,
) -> Result<(), Failure> {
    stream.set_nodelay(true)?;
    let Some((tls, gate)) = tls else {
        let (reader, writer) = stream.split();
        let from = Origin { address, subject: None };
        return converse(service, config, from, Source::Plain(reader), writer).await;
    };
    // In a box, so that connections in plain text need no memory for it.
    Box::pin(async move {
        let stream = gate
            .accept(stream, limits::FIRST_FRAME_TIMEOUT, |stream| encrypt(stream, Arc::clone(&tls)))
            .await??;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let subject = certificate.and_then(dohle_tls::subject_of);
        let from = Origin {
            address,
            subject: subject.as_deref(),
        };
        let revocation = tls.revocation_check(stream.get_ref().1);
        let (reader, writer) = tokio::io::split(stream);
        let mut reader = Revocable::new(reader, revocation);
        converse(service, config, from, Source::Encrypted(&mut reader), writer).await
    })
    .await
}

async fn encrypt(stream: TcpStream, tls: Arc<ServerTls>) -> Result<TlsStream<TcpStream>, Failure> {
    if tls.has_changed() {
        let changed = Arc::clone(&tls);
        match tokio::task::spawn_blocking(move || changed.renew())
            .await
            .map_err(io::Error::from)?
        {
            Ok(()) => tracing::info!("reloaded the TLS certificates, because their files changed"),
            Err(error) => tracing::warn!("keeping the previous certificates: {}", in_zookeepers_words(error)),
        }
    }
    tls.accept(stream).await.map_err(|error| match dohle_tls::explain(&error) {
        Some(failure) => Failure::Refused(Kind::Tls, in_zookeepers_words(failure.reason)),
        None => error.into(),
    })
}

async fn converse(
    service: &Service,
    config: &KeeperConfig,
    from: Origin<'_>,
    source: Source<'_>,
    mut writer: impl AsyncWrite + Unpin,
) -> Result<(), Failure> {
    let mut incoming = Incoming::of(source);
    let first = timeout(limits::FIRST_FRAME_TIMEOUT, incoming.first()).await??;
    let frame = match first {
        Some(First::Frame(frame)) => frame,
        Some(First::Word(letters)) => {
            let word = Word::from_bytes(letters).ok_or_else(|| invalid(format!("unknown four-letter word {}", letters.escape_ascii())))?;
            let result = respond(service, config, from.address, word, &mut incoming, &mut writer);
            return Ok(timeout(limits::FIRST_FRAME_TIMEOUT, result).await??);
        }
        None => return Ok(()),
    };
    let request: ConnectRequest = decode(frame).map_err(|error| invalid(format!("malformed connect request: {error}")))?;
    let capacity_freed = Arc::<Notify>::default();
    let (sender, frames) = outgoing(Arc::clone(&capacity_freed));
    let greeted = timeout(config.sync_limit, greet(service, &request, from, sender));
    let Some(ticket) = greeted
        .await
        .map_err(|_| no_session("no leader has responded within syncLimit"))??
    else {
        frames.write_to(&mut writer).await?;
        return Err(no_session(format!(
            "session {} has expired, or its password is wrong",
            request.session
        )));
    };
    let ended = tokio::select! {
        ended = receive(service, config, ticket, &mut incoming, &capacity_freed) => ended,
        ended = frames.write_to(&mut writer) => ended,
    };
    service.disconnect(ticket);
    Ok(ended?)
}

/// Answers somebody who asks about this member.
async fn respond(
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
    writer.write_all(words::respond(word, operand, &report, config).as_bytes()).await?;
    writer.shutdown().await
}

/// Opens or resumes the session, and answers. `None` if the client is told that there is no such session.
async fn greet(service: &Service, request: &ConnectRequest, from: Origin<'_>, outgoing: Outgoing) -> Result<Option<Ticket>, Failure> {
    if service.is_outside() {
        return Err(no_session("this server is not a member of the ensemble"));
    }
    if service.is_suspended() {
        return Err(no_session("this member cannot write its log"));
    }
    if request.last_zxid_seen > service.zxid() {
        see_everything(service, request).await?;
    }
    let password = request.password.clone().unwrap_or_default();
    let is_new = request.session == SessionId(0);
    let outcome = service.ask_timed(if is_new {
        LeaderRequest::Open {
            timeout_ms: request.timeout_ms,
            password: Uuid::new_v4().into_bytes(),
        }
    } else {
        LeaderRequest::Resume {
            session: request.session,
            timeout_ms: request.timeout_ms,
            password: &password,
        }
    });
    let (sent_ms, outcome) = outcome.await;
    let attached = match outcome {
        LeaderResponse::Committed(zxid) => zxid,
        LeaderResponse::Settled {
            response: Err(Code::SessionExpired),
            ..
        } => {
            outgoing.send(framed_response(request, &ConnectResponse::default()));
            return Ok(None);
        }
        LeaderResponse::Settled { .. } => {
            return Err(no_session("cannot create a session: there are too many, or the disk is full"));
        }
        LeaderResponse::Lost => return Err(no_session("the leader was lost")),
    };
    service.reaches(attached).await;
    let session = if is_new { SessionId(attached.0) } else { request.session };
    let ticket = Ticket { session, attached };
    let connected = service.connect(ticket, sent_ms, from, outgoing, |outgoing, session| {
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
        Err(no_session(
            "the session was closed, timed out or moved to another member before the response was sent",
        ))
    }
}

/// A client never goes back in time. It may know more than this member does yet.
async fn see_everything(service: &Service, request: &ConnectRequest) -> Result<(), Failure> {
    if let LeaderResponse::Settled { after, .. } = service.ask(LeaderRequest::End).await {
        service.reaches(after).await;
    }
    let (seen, zxid) = (request.last_zxid_seen, service.zxid());
    if seen > zxid {
        return Err(no_session(format!(
            "it has seen zxid {seen}, but the last zxid here is {zxid}: it belongs to another ensemble, or the data here is older"
        )));
    }
    Ok(())
}

fn framed_response(request: &ConnectRequest, response: &ConnectResponse) -> Bytes {
    let read_only = request.read_only.map(|_| false);
    framed(&ConnectResponse { read_only, ..*response }, |_| {})
}

/// Reads until the client leaves.
async fn receive(
    service: &Service,
    config: &KeeperConfig,
    ticket: Ticket,
    incoming: &mut Incoming<'_>,
    capacity_freed: &Notify,
) -> io::Result<()> {
    loop {
        let mut flow = tokio::select! {
            frames = incoming.frames(config.request_bytes_max) => {
                let frames = frames?;
                if frames.is_empty() {
                    return Ok(());
                }
                let requests: Option<Vec<ClientRequest>> = frames.into_iter().map(ClientRequest::read).collect();
                service.receive(ticket, requests.ok_or_else(|| invalid("a frame without a header"))?)
            }
            () = capacity_freed.notified() => service.go_on(ticket),
        };
        while flow == Flow::Full {
            capacity_freed.notified().await;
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
